/**
 * Commands on keys that do not depend on the type of the value.
 */
import { Condition, Flag, Op, type Operation } from '../../../cache/operation.ts'
import { DATABASES } from '../../../model/stored-key.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { COPIED_KEYS, MOVED_KEYS, ONE_KEY, on, probes, replyOk, replyWritten, updates, withValue } from '../builders.ts'
import type { CommandRow } from '../command.ts'
import { MULTIPLE_GENERIC_COMMANDS } from '../strings/multiple.ts'
import { EXPIRE_COMMANDS } from './expire.ts'
import { EXPLAIN } from './explain.ts'
import { INVALIDATE } from './invalidate.ts'
import { KEYSPACE_COMMANDS } from './keyspace.ts'
import { MEMORY } from './memory.ts'
import { OBJECT } from './object.ts'
import { SEARCH } from './search.ts'
import { typeName } from './type-name.ts'

const MAX_INT = 2 ** 31 - 1
const COPY_OPTIONS_AT = 3

function transfer(code: Op, args: Arguments, operation: Operation): Operation {
  return withValue(on(operation, code, args, 1), args, 2)
}

function databaseArgument(args: Arguments, i: number): number {
  const database = integerArgument(args, i)
  if (database > MAX_INT || database < -MAX_INT - 1) {
    throw new ReplyError(`ERR value is out of range, value must between ${-MAX_INT - 1} and ${MAX_INT}`)
  }
  if (database < 0 || database >= DATABASES) throw new ReplyError('ERR DB index is out of range')
  return Number(database)
}

/** Prepares MOVE as a rename operation that keeps the key's name but changes its database. */
function prepareMove(args: Arguments, operation: Operation): void {
  withValue(on(operation, Op.Rename, args, 1), args, 1)
  operation.condition = Condition.IfAbsent
  operation.flags = Flag.MayBeMissing
  operation.targetDatabase = databaseArgument(args, 2)
}

function prepareCopy(args: Arguments, operation: Operation): void {
  transfer(Op.Copy, args, operation).condition = Condition.IfAbsent
  for (let i = COPY_OPTIONS_AT; i < args.count; i++) {
    if (args.is(i, 'REPLACE')) operation.condition = Condition.Always
    else if (args.is(i, 'DB') && i + 1 < args.count) operation.targetDatabase = databaseArgument(args, ++i)
    else throw new ReplyError(SYNTAX_ERROR)
  }
}

const SINGLE: readonly CommandRow[] = [
  {
    name: 'TYPE',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'generic',
    summary:
      'Returns the type of the value: `string`, `list`, `set`, `zset`, `hash`, `stream`, or `none` for a missing key.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        on(operation, Op.Get, args, 1).flags = Flag.NoValue | Flag.NoTouch
      },
      writeReply: (reply, { entry }) => reply.simple(entry === null ? 'none' : typeName(entry.kind)),
    },
  },
  {
    name: 'RENAME',
    arity: 3,
    flags: ['write'],
    keys: MOVED_KEYS,
    group: 'generic',
    summary: 'Renames a key and keeps its TTL. An existing `newkey` is overwritten.',
    since: '1.0.0',
    complexity: 'O(N) in the length of the value.',
    syntax: 'key newkey',
    action: {
      kind: 'one',
      prepare: (args, operation) => void transfer(Op.Rename, args, operation),
      writeReply: replyOk,
    },
  },
  {
    name: 'RENAMENX',
    arity: 3,
    flags: ['write', 'fast'],
    keys: MOVED_KEYS,
    group: 'generic',
    summary: 'Renames a key and keeps its TTL, only if `newkey` does not exist.',
    since: '1.0.0',
    complexity: 'O(N) in the length of the value.',
    syntax: 'key newkey',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        transfer(Op.Rename, args, operation).condition = Condition.IfAbsent
      },
      writeReply: replyWritten,
    },
  },
  {
    name: 'MOVE',
    arity: 3,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'generic',
    summary: 'Moves a key to another database, unless it exists there.',
    since: '1.0.0',
    complexity: 'O(N) in the length of the value.',
    syntax: 'key db',
    action: { kind: 'one', prepare: prepareMove, writeReply: replyWritten },
  },
  {
    name: 'COPY',
    arity: -3,
    flags: ['write', 'denyoom'],
    keys: COPIED_KEYS,
    group: 'generic',
    summary: 'Copies a value and its TTL to another key.',
    since: '6.2.0',
    complexity: 'O(N) in the length of the value.',
    syntax: 'source destination [DB destination-db] [REPLACE]',
    action: { kind: 'one', prepare: prepareCopy, writeReply: replyWritten },
  },
]

export const GENERIC_COMMANDS: readonly CommandRow[] = [
  ...MULTIPLE_GENERIC_COMMANDS,
  ...SINGLE,
  ...EXPIRE_COMMANDS,
  ...KEYSPACE_COMMANDS,
  INVALIDATE,
  SEARCH,
  EXPLAIN,
  OBJECT,
  MEMORY,
]
