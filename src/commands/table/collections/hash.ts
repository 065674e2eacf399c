/** Commands on hashes. */
import { HashCommand, ItemPart } from '../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, wrongNumberOfArguments } from '../../reply-error.ts'
import { parseDouble } from '../arguments/double-argument.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, probes, reads, replyOk, updates, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import {
  collectionAction,
  prepareStrings,
  replyCount,
  replyMap,
  replyPairs,
  replyString,
  replyStrings,
  resultsOf,
} from './actions.ts'
import { randomAction } from './random.ts'
import { scanAction } from './scan.ts'

function checkPairs(command: string): (args: Arguments) => void {
  return (args) => {
    if (args.count % 2 !== 0) throw new ReplyError(wrongNumberOfArguments(command))
  }
}

/** Returns the action of HKEYS or HVALS. `parts` selects the fields or the values. */
function partsAction(parts: number): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) =>
      void prepareStrings(args, operation, 1, HashCommand.Scan, parts, 0, Number.MAX_SAFE_INTEGER),
    writeReply: replyStrings,
  }
}

export const HASH_COMMANDS: readonly CommandRow[] = [
  {
    name: 'HSET',
    arity: -4,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'hash',
    summary: 'Sets hash fields. Returns the number of new fields.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key field value [field value ...]',
    action: collectionAction(HashCommand.Set, replyCount, checkPairs('hset')),
  },
  {
    name: 'HMSET',
    arity: -4,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'hash',
    summary: 'Sets hash fields.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key field value [field value ...]',
    action: collectionAction(HashCommand.Set, replyOk, checkPairs('hmset')),
  },
  {
    name: 'HSETNX',
    arity: 4,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'hash',
    summary: 'Sets a hash field, only if the field does not exist.',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field value',
    action: collectionAction(HashCommand.SetNew, replyCount),
  },
  {
    name: 'HGET',
    arity: 3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary: 'Returns the value of a hash field.',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field',
    action: collectionAction(HashCommand.Get, replyString),
  },
  {
    name: 'HMGET',
    arity: -3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary: 'Returns the values of hash fields.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key field [field ...]',
    action: collectionAction(HashCommand.Get, replyStrings),
  },
  {
    name: 'HEXISTS',
    arity: 3,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'hash',
    summary: 'Returns whether a hash field exists.',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field',
    action: collectionAction(HashCommand.Measure, (reply, { count }) => reply.integer(Math.min(1, count))),
  },
  {
    name: 'HDEL',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'hash',
    summary: 'Deletes hash fields. Returns the number of deleted fields.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key field [field ...]',
    action: collectionAction(HashCommand.Delete, replyCount),
  },
  {
    name: 'HLEN',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'hash',
    summary: 'Returns the number of fields in a hash.',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: collectionAction(HashCommand.Length, replyCount),
  },
  {
    name: 'HGETALL',
    arity: 2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary: 'Returns all fields and values of a hash.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key',
    action: collectionAction(HashCommand.All, replyMap),
  },
  {
    name: 'HKEYS',
    arity: 2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary: 'Returns all fields of a hash.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key',
    action: partsAction(ItemPart.Keys),
  },
  {
    name: 'HVALS',
    arity: 2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary: 'Returns all values of a hash.',
    since: '2.0.0',
    complexity: 'O(N) in the number of fields.',
    syntax: 'key',
    action: partsAction(ItemPart.Values),
  },
  {
    name: 'HSTRLEN',
    arity: 3,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'hash',
    summary: "Returns the length of a field's value in bytes, or 0 if it is missing.",
    since: '3.2.0',
    complexity: 'O(1)',
    syntax: 'key field',
    action: collectionAction(HashCommand.Measure, (reply, { count }) => reply.integer(Math.max(0, count - 1))),
  },
  {
    name: 'HRANDFIELD',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary: 'Returns random fields from a hash. A negative count allows duplicates.',
    since: '6.2.0',
    complexity: 'O(N) in the number of returned fields.',
    syntax: 'key [count [WITHVALUES]]',
    action: randomAction(HashCommand.Random, replyStrings, 'WITHVALUES', replyPairs),
  },
  {
    name: 'HSCAN',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'hash',
    summary:
      'Returns a page of fields and values, and the next cursor. A field that exists during the whole scan is returned at least once.',
    since: '2.8.0',
    complexity: 'O(1) for a call, O(N) for a complete scan.',
    syntax: 'key cursor [MATCH pattern] [COUNT count] [NOVALUES]',
    action: scanAction(HashCommand.Scan),
  },
  {
    name: 'HINCRBY',
    arity: 4,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'hash',
    summary: 'Adds an integer to the value of a field. Returns the sum.',
    since: '2.0.0',
    complexity: 'O(1)',
    syntax: 'key field increment',
    action: collectionAction(
      HashCommand.Increment,
      (reply, outcome) => {
        const { buffer, start, end } = resultsOf(outcome).next()
        reply.integerText(buffer, start, end)
      },
      (args) => void integerArgument(args, 3),
    ),
  },
  {
    name: 'HINCRBYFLOAT',
    arity: 4,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'hash',
    summary: 'Adds a number to the value of a field. Returns the sum.',
    since: '2.6.0',
    complexity: 'O(1)',
    syntax: 'key field increment',
    action: collectionAction(HashCommand.IncrementFloat, replyString, (args) => {
      if (Math.abs(parseDouble(args.buffer, args.start(3), args.end(3)) ?? 0) === Infinity)
        throw new ReplyError('ERR value is NaN or Infinity')
    }),
  },
]
