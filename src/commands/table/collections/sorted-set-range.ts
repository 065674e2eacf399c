/** Commands on ranges of sorted sets. */
import { type CommandCode, RangeBy, RangeOption, SortedSetCommand } from '../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { doubleBytes, parseDouble } from '../arguments/double-argument.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, reads, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { prepareStrings, replyCount, replyStrings, resultsOf } from './actions.ts'
import { replyScored } from './sorted-set.ts'

const KEY_AT = 1
const MIN_AT = 2

const OPENING = 0x28
const INCLUSIVE = 0x5b
const MINUS = 0x2d
const PLUS = 0x2b

type By = typeof RangeBy.Rank | typeof RangeBy.Score | typeof RangeBy.Lex
type Argument = Buffer | number | bigint
type Limits = readonly [options: number, min: Argument, max: Argument]

function limitsOf(args: Arguments, by: By, minAt: number, maxAt: number): Limits {
  if (by === RangeBy.Rank) return [by, integerArgument(args, minAt), integerArgument(args, maxAt)]
  if (by === RangeBy.Lex) return [by, lexLimit(args, minAt), lexLimit(args, maxAt)]
  const isAbove = args.buffer[args.start(minAt)] === OPENING
  const isBelow = args.buffer[args.start(maxAt)] === OPENING
  const min = parseDouble(args.buffer, args.start(minAt) + (isAbove ? 1 : 0), args.end(minAt))
  const max = parseDouble(args.buffer, args.start(maxAt) + (isBelow ? 1 : 0), args.end(maxAt))
  if (min === null || max === null) throw new ReplyError('ERR min or max is not a float')
  return [
    by | (isAbove ? RangeOption.AboveMin : 0) | (isBelow ? RangeOption.BelowMax : 0),
    doubleBytes(min),
    doubleBytes(max),
  ]
}

function lexLimit(args: Arguments, i: number): Buffer {
  const limit = args.bytes(i)
  const hasElement = limit[0] === OPENING || limit[0] === INCLUSIVE
  if (!hasElement && (limit.length !== 1 || (limit[0] !== MINUS && limit[0] !== PLUS)))
    throw new ReplyError('ERR min or max not valid string range item')
  return limit
}

/**
 * The options that an older command implies by its name. For example, ZREVRANGEBYSCORE implies
 * BYSCORE and REV.
 */
interface Form {
  readonly by?: By
  readonly isReversed?: boolean
}

/**
 * Parses a range of a sorted set and its options, and returns them as the arguments of
 * `SortedSetCommand.Range`. The minimum is in argument `minAt`. Errors are checked in the same
 * order as in Redis. `mayHaveScores` is false for ZRANGESTORE, which has no option WITHSCORES.
 */
export function rangeArguments(
  args: Arguments,
  minAt: number,
  form: Form = {},
  mayHaveScores: boolean = true,
): Argument[] {
  let { by, isReversed } = form
  let hasScores = false
  let skipped: number | bigint = 0
  let count: number | bigint = -1
  for (let i = minAt + 2; i < args.count; i++) {
    if (mayHaveScores && args.is(i, 'WITHSCORES')) hasScores = true
    else if (args.is(i, 'LIMIT') && i + 2 < args.count) {
      skipped = integerArgument(args, ++i)
      count = integerArgument(args, ++i)
    } else if (isReversed === undefined && args.is(i, 'REV')) isReversed = true
    else if (by === undefined && args.is(i, 'BYLEX')) by = RangeBy.Lex
    else if (by === undefined && args.is(i, 'BYSCORE')) by = RangeBy.Score
    else throw new ReplyError(SYNTAX_ERROR)
  }
  by ??= RangeBy.Rank
  if (count !== -1 && by === RangeBy.Rank)
    throw new ReplyError('ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX')
  if (hasScores && by === RangeBy.Lex)
    throw new ReplyError('ERR syntax error, WITHSCORES not supported in combination with BYLEX')
  const isSwapped = isReversed === true && by !== RangeBy.Rank
  const [options, min, max] = limitsOf(args, by, isSwapped ? minAt + 1 : minAt, isSwapped ? minAt : minAt + 1)
  const range = [
    options | (isReversed === true ? RangeOption.Reversed : 0) | (hasScores ? RangeOption.WithScores : 0),
    min,
    max,
  ]
  return by === RangeBy.Rank ? range : [...range, skipped, count]
}

function rangeAction(form?: Form): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) =>
      void prepareStrings(args, operation, KEY_AT, SortedSetCommand.Range, ...rangeArguments(args, MIN_AT, form)),
    writeReply: (reply, outcome) => {
      const hasScores = resultsOf(outcome).count() > outcome.count
      if (hasScores) replyScored(reply, outcome)
      else replyStrings(reply, outcome)
    },
  }
}

/** Returns the action of a command that takes a range and replies with a count, such as ZCOUNT. */
function countAction(code: CommandCode, by: By): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) =>
      prepareStrings(args, operation, KEY_AT, code, ...limitsOf(args, by, MIN_AT, MIN_AT + 1)),
    writeReply: replyCount,
  }
}

export const SORTED_SET_RANGE_COMMANDS: readonly CommandRow[] = [
  {
    name: 'ZRANGE',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the members in a range of ranks, of scores, or in byte order.',
    since: '1.2.0',
    complexity: 'O(M) in the number of returned members.',
    syntax: 'key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]',
    action: rangeAction(),
  },
  {
    name: 'ZREVRANGE',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the members in a range of ranks, beginning with the highest score.',
    since: '1.2.0',
    complexity: 'O(M) in the number of returned members.',
    syntax: 'key start stop [WITHSCORES]',
    action: rangeAction({ by: RangeBy.Rank, isReversed: true }),
  },
  {
    name: 'ZRANGEBYSCORE',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the members in a range of scores.',
    since: '1.0.5',
    complexity: 'O(M) in the number of returned members.',
    syntax: 'key min max [WITHSCORES] [LIMIT offset count]',
    action: rangeAction({ by: RangeBy.Score, isReversed: false }),
  },
  {
    name: 'ZREVRANGEBYSCORE',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the members in a range of scores, beginning with the highest.',
    since: '2.2.0',
    complexity: 'O(M) in the number of returned members.',
    syntax: 'key max min [WITHSCORES] [LIMIT offset count]',
    action: rangeAction({ by: RangeBy.Score, isReversed: true }),
  },
  {
    name: 'ZRANGEBYLEX',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the members between two others in byte order, if all have the same score.',
    since: '2.8.9',
    complexity: 'O(M) in the number of returned members.',
    syntax: 'key min max [LIMIT offset count]',
    action: rangeAction({ by: RangeBy.Lex, isReversed: false }),
  },
  {
    name: 'ZREVRANGEBYLEX',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'The same as ZRANGEBYLEX, beginning with the last member.',
    since: '2.8.9',
    complexity: 'O(M) in the number of returned members.',
    syntax: 'key max min [LIMIT offset count]',
    action: rangeAction({ by: RangeBy.Lex, isReversed: true }),
  },
  {
    name: 'ZCOUNT',
    arity: 4,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the number of members in a range of scores.',
    since: '2.0.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key min max',
    action: countAction(SortedSetCommand.Count, RangeBy.Score),
  },
  {
    name: 'ZLEXCOUNT',
    arity: 4,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the number of members between two others in byte order, if all have the same score.',
    since: '2.8.9',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key min max',
    action: countAction(SortedSetCommand.Count, RangeBy.Lex),
  },
  {
    name: 'ZREMRANGEBYRANK',
    arity: 4,
    flags: ['write'],
    keys: writes(ONE_KEY),
    group: 'sortedset',
    summary: 'Removes the members in a range of ranks. Returns the count.',
    since: '2.0.0',
    complexity: 'O(M) in the number of removed members.',
    syntax: 'key start stop',
    action: countAction(SortedSetCommand.RemoveRange, RangeBy.Rank),
  },
  {
    name: 'ZREMRANGEBYSCORE',
    arity: 4,
    flags: ['write'],
    keys: writes(ONE_KEY),
    group: 'sortedset',
    summary: 'Removes the members in a range of scores. Returns the count.',
    since: '1.2.0',
    complexity: 'O(M) in the number of removed members.',
    syntax: 'key min max',
    action: countAction(SortedSetCommand.RemoveRange, RangeBy.Score),
  },
  {
    name: 'ZREMRANGEBYLEX',
    arity: 4,
    flags: ['write'],
    keys: writes(ONE_KEY),
    group: 'sortedset',
    summary: 'Removes the members between two others in byte order, if all have the same score. Returns the count.',
    since: '2.8.9',
    complexity: 'O(M) in the number of removed members.',
    syntax: 'key min max',
    action: countAction(SortedSetCommand.RemoveRange, RangeBy.Lex),
  },
]
