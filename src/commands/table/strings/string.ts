/**
 * Commands on the whole value of one key. Writes store strings. Reads return the bytes of the
 * value, whether it was written as a string or as JSON.
 */
import { Condition, Flag, Op, type Operation } from '../../../cache/operation.ts'
import { isCollection } from '../../../model/entry.ts'
import type { Arguments } from '../../arguments.ts'
import { type ExpiryFormat, MILLISECONDS_FROM_NOW, SECONDS_FROM_NOW, setExpiry } from '../arguments/expiry-argument.ts'
import { affectsSetReply, applySetOptions, replySet } from '../arguments/set-options.ts'
import {
  ONE_KEY,
  on,
  probes,
  reads,
  replyLength,
  replyOk,
  replyValue,
  replyWritten,
  sets,
  updates,
  withValue,
  writes,
} from '../builders.ts'
import type { CommandRow } from '../command.ts'
import { failureText } from '../failure-reply.ts'
import { BIT_COMMANDS } from './bits.ts'
import { DELEX } from './delex.ts'
import { mayBeInvalid, prepareGetex, replyGetex } from './getex.ts'
import { LCS } from './lcs.ts'
import { MULTIPLE_STRING_COMMANDS } from './multiple.ts'
import { NUMBER_COMMANDS } from './number.ts'
import { RANGE_COMMANDS } from './range.ts'

const VALUE_AT = 2

function set(args: Arguments, operation: Operation): Operation {
  return withValue(on(operation, Op.Set, args, 1), args, VALUE_AT)
}

/** SETEX and PSETEX have the TTL before the value. */
function setExpiring(format: ExpiryFormat, command: string): (args: Arguments, operation: Operation) => void {
  return (args, operation) => {
    withValue(on(operation, Op.Set, args, 1), args, 3)
    setExpiry(operation, args, 2, format, command)
  }
}

const SINGLE: readonly CommandRow[] = [
  {
    name: 'GET',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'string',
    summary: 'Returns the value of a key.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) => void on(operation, Op.Get, args, 1),
      writeReply: replyValue,
    },
  },
  {
    name: 'SET',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: sets(ONE_KEY),
    group: 'string',
    summary: 'Sets the value of a key, optionally with a TTL or a condition.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax:
      'key value [NX | XX | IFEQ comparison-value | IFVERSION version | IFLEASE token] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] [TAGS numtags tag [tag ...] | KEEPTAGS]',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        set(args, operation)
        if (args.count > 3) applySetOptions(args, operation)
      },
      needsArguments: affectsSetReply,
      writeReply: replySet,
    },
  },
  {
    name: 'SETNX',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Sets the value of a key, only if the key does not exist.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key value',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        set(args, operation).condition = Condition.IfAbsent
      },
      writeReply: (reply, { existed }) => reply.integer(existed ? 0 : 1),
    },
  },
  {
    name: 'SETEX',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Sets the value of a key and its TTL in seconds.',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key seconds value',
    action: { kind: 'one', prepare: setExpiring(SECONDS_FROM_NOW, 'setex'), writeReply: replyOk },
  },
  {
    name: 'PSETEX',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: writes(ONE_KEY),
    group: 'string',
    summary: 'Sets the value of a key and its TTL in milliseconds.',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key milliseconds value',
    action: { kind: 'one', prepare: setExpiring(MILLISECONDS_FROM_NOW, 'psetex'), writeReply: replyOk },
  },
  {
    name: 'GETSET',
    arity: 3,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Sets the value of a key. Returns the old value.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key value',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        set(args, operation).flags = Flag.WantOld
      },
      writeReply: replyValue,
    },
  },
  {
    name: 'GETDEL',
    arity: 2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Deletes a key. Returns its value.',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        on(operation, Op.Delete, args, 1).flags = Flag.WantOld
      },
      writeReply: replyValue,
    },
  },
  {
    name: 'DELIFEQ',
    arity: 3,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Deletes a key if it has this value. Returns 1 if it was deleted.',
    since: '9.0.0',
    complexity: 'O(N) in the length of the value.',
    syntax: 'key value',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        withValue(on(operation, Op.Delete, args, 1), args, VALUE_AT).condition = Condition.IfEqual
        operation.comparedBytes = args.length(VALUE_AT)
      },
      writeReply: replyWritten,
    },
  },
  DELEX,
  {
    name: 'GETEX',
    arity: -2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'string',
    summary: 'Returns the value of a key, and sets or removes its TTL.',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: 'key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]',
    action: { kind: 'one', prepare: prepareGetex, needsArguments: mayBeInvalid, writeReply: replyGetex },
  },
  {
    name: 'STRLEN',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'string',
    summary: 'Returns the length of a value in bytes.',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        on(operation, Op.Get, args, 1).flags = Flag.NoValue
      },
      writeReply: (reply, outcome) => {
        if (outcome.entry !== null && isCollection(outcome.entry.kind)) reply.error(failureText('WRONG_TYPE', Op.Get))
        else replyLength(reply, outcome)
      },
    },
  },
]

export const STRING_COMMANDS: readonly CommandRow[] = [
  ...SINGLE,
  ...MULTIPLE_STRING_COMMANDS,
  ...RANGE_COMMANDS,
  ...BIT_COMMANDS,
  ...NUMBER_COMMANDS,
  LCS,
]
