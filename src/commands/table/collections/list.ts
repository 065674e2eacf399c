/** Commands on lists. */

import type { Outcome } from '../../../cache/operation.ts'
import { type CommandCode, ListCommand } from '../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR, wrongNumberOfArguments } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { countArgument, integerArgument, MAX_INTEGER, MIN_INTEGER } from '../arguments/integer-argument.ts'
import { ONE_KEY, probes, reads, replyOk, updates, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { collectionAction, prepareStrings, replyCount, replyNext, replyStrings, resultsOf } from './actions.ts'

const NEGATIVE = 'ERR value is out of range, must be positive'
const RANK_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"

/** Returns a function that checks that arguments `from` to `to` are integers. */
function checkIntegers(from: number, to: number): (args: Arguments) => void {
  return (args) => {
    for (let i = from; i <= to; i++) integerArgument(args, i)
  }
}

/**
 * Returns the action of LPOP or RPOP, which reply with one element, or an array if given a count.
 */
function pops(code: CommandCode, name: string): OneOperation {
  const action = collectionAction(
    code,
    (reply, outcome, args) => {
      if (args.count > 2 && outcome.existed) replyStrings(reply, outcome)
      else if (args.count > 2) reply.nilArray()
      else replyFirst(reply, outcome)
    },
    (args) => {
      if (args.count > 3) throw new ReplyError(wrongNumberOfArguments(name))
      if (args.count === 3) countArgument(args, 2, NEGATIVE)
    },
  )
  return { ...action, needsArguments: (args) => args.count > 2 }
}

/** Replies with the first string, or null if there is none. */
function replyFirst(reply: ReplyWriter, outcome: Outcome): void {
  const results = resultsOf(outcome)
  if (results.hasMore) replyNext(reply, results)
  else reply.nil()
}

/**
 * The action of LPOS. It parses the options RANK, COUNT and MAXLEN, and passes their values to the
 * internal command `ListCommand.Positions`.
 */
const POSITIONS: OneOperation = {
  kind: 'one',
  prepare: (args, operation) => {
    let rank: number | bigint = 1
    let count: number | bigint = 1
    let longest: number | bigint = 0
    for (let i = 3; i < args.count; i += 2) {
      if (i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
      if (args.is(i, 'RANK')) {
        rank = integerArgument(args, i + 1)
        if (rank === MIN_INTEGER)
          throw new ReplyError(`ERR value is out of range, value must between ${-MAX_INTEGER} and ${MAX_INTEGER}`)
        if (rank === 0) throw new ReplyError(RANK_ZERO)
      } else if (args.is(i, 'COUNT')) {
        count = countArgument(args, i + 1, "ERR COUNT can't be negative")
      } else if (args.is(i, 'MAXLEN')) {
        longest = countArgument(args, i + 1, "ERR MAXLEN can't be negative")
      } else throw new ReplyError(SYNTAX_ERROR)
    }
    prepareStrings(args, operation, 1, ListCommand.Positions, args.bytes(2), rank, count, longest)
  },
  needsArguments: wantsPositions,
  writeReply: (reply, outcome, args) => {
    const results = resultsOf(outcome)
    const isArray = wantsPositions(args)
    if (isArray) reply.array(results.count())
    else if (!results.hasMore) reply.nil()
    while (results.hasMore) {
      const { buffer, start, end } = results.next()
      reply.integerText(buffer, start, end)
    }
  },
}

/** Whether LPOS has the option COUNT. */
function wantsPositions(args: Arguments): boolean {
  for (let i = 3; i < args.count; i += 2) if (args.is(i, 'COUNT')) return true
  return false
}

export const LIST_COMMANDS: readonly CommandRow[] = [
  {
    name: 'LPUSH',
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Prepends elements to a list, one by one. Returns the length.',
    since: '1.0.0',
    complexity: 'O(N) in the number of added elements.',
    syntax: 'key element [element ...]',
    action: collectionAction(ListCommand.PushLeft, replyCount),
  },
  {
    name: 'RPUSH',
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Appends elements to a list. Returns the length.',
    since: '1.0.0',
    complexity: 'O(N) in the number of added elements.',
    syntax: 'key element [element ...]',
    action: collectionAction(ListCommand.PushRight, replyCount),
  },
  {
    name: 'LPUSHX',
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Same as `LPUSH`, only if the list exists.',
    since: '2.2.0',
    complexity: 'O(N) in the number of added elements.',
    syntax: 'key element [element ...]',
    action: collectionAction(ListCommand.ExtendLeft, replyCount),
  },
  {
    name: 'RPUSHX',
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Same as `RPUSH`, only if the list exists.',
    since: '2.2.0',
    complexity: 'O(N) in the number of added elements.',
    syntax: 'key element [element ...]',
    action: collectionAction(ListCommand.ExtendRight, replyCount),
  },
  {
    name: 'LPOP',
    arity: -2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'list',
    summary: 'Removes and returns the first element of a list, or the given number of elements.',
    since: '1.0.0',
    complexity: 'O(N) in the number of returned elements.',
    syntax: 'key [count]',
    action: pops(ListCommand.PopLeft, 'lpop'),
  },
  {
    name: 'RPOP',
    arity: -2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'list',
    summary: 'Removes and returns the last element of a list, or the given number of elements from the end.',
    since: '1.0.0',
    complexity: 'O(N) in the number of returned elements.',
    syntax: 'key [count]',
    action: pops(ListCommand.PopRight, 'rpop'),
  },
  {
    name: 'LLEN',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'list',
    summary: 'Returns the length of a list.',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: collectionAction(ListCommand.Length, replyCount),
  },
  {
    name: 'LINDEX',
    arity: 3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'list',
    summary: 'Returns a list element by index. Negative indexes count from the end.',
    since: '1.0.0',
    complexity: 'O(N / 100) in the length of the list.',
    syntax: 'key index',
    action: {
      kind: 'one',
      prepare: (args, operation) => {
        const index = integerArgument(args, 2)
        prepareStrings(args, operation, 1, ListCommand.Range, index, index)
      },
      writeReply: replyFirst,
    },
  },
  {
    name: 'LRANGE',
    arity: 4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'list',
    summary: 'Returns a range of elements from a list.',
    since: '1.0.0',
    complexity: 'O(S / 100 + N) for start offset S and N elements.',
    syntax: 'key start stop',
    action: collectionAction(ListCommand.Range, replyStrings, checkIntegers(2, 3)),
  },
  {
    name: 'LSET',
    arity: 4,
    flags: ['write', 'denyoom'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Replaces a list element by index.',
    since: '1.0.0',
    complexity: 'O(N / 100) in the length of the list.',
    syntax: 'key index element',
    action: collectionAction(ListCommand.Set, replyOk, checkIntegers(2, 2)),
  },
  {
    name: 'LINSERT',
    arity: 5,
    flags: ['write', 'denyoom'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Inserts an element before or after another one. Returns the length, or -1 if there is no such element.',
    since: '2.2.0',
    complexity: 'O(N) in the number of elements before the pivot.',
    syntax: 'key <BEFORE | AFTER> pivot element',
    action: collectionAction(
      ListCommand.Insert,
      (reply, { existed, written, count }) => reply.integer(existed && !written ? -1 : count),
      (args) => {
        if (!args.is(2, 'BEFORE') && !args.is(2, 'AFTER')) throw new ReplyError(SYNTAX_ERROR)
      },
    ),
  },
  {
    name: 'LREM',
    arity: 4,
    flags: ['write'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Removes equal elements: the first `count` ones, or the last ones if it is negative, or all if it is 0.',
    since: '1.0.0',
    complexity: 'O(N) in the length of the list.',
    syntax: 'key count element',
    action: collectionAction(ListCommand.Remove, replyCount, checkIntegers(2, 2)),
  },
  {
    name: 'LTRIM',
    arity: 4,
    flags: ['write'],
    keys: writes(ONE_KEY),
    group: 'list',
    summary: 'Trims a list to a range.',
    since: '1.0.0',
    complexity: 'O(N / 100) in the length of the list.',
    syntax: 'key start stop',
    action: collectionAction(ListCommand.Trim, replyOk, checkIntegers(2, 3)),
  },
  {
    name: 'LPOS',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'list',
    summary: 'Returns the position of an element, or the positions of several equal ones.',
    since: '6.0.6',
    complexity: 'O(N) in the length of the list.',
    syntax: 'key element [RANK rank] [COUNT num-matches] [MAXLEN len]',
    action: POSITIONS,
  },
]
