/** Commands on several sorted sets. Sets can be sources too: their elements have the score 1. */
import type { Execute } from '../../../cache/cache.ts'
import {
  type Aggregate,
  type Combine,
  contentStart,
  countCommon,
  differenceOf,
  doubleAt,
  type ElementSource,
  intersectionOf,
  RangeBy,
  RangeOption,
  SortedSetCommand,
  type StringReader,
  sortedPositions,
  stringEnd,
  unionOf,
} from '../../../collections/index.ts'
import { budget, Cost } from '../../../model/command-budget.ts'
import { ValueKind } from '../../../model/item.ts'
import { EventCode } from '../../../model/key-event.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { doubleArgument } from '../arguments/double-argument.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { COUNTED_KEYS, KEYS_BEFORE_LAST, ONE_KEY, reads, TWO_KEYS, updates } from '../builders.ts'
import type { AtomicCommand, CommandRow } from '../command.ts'
import { affordReply, blocks, replyNext, runCommand, sourceAt, storeCollection } from './actions.ts'
import { SCORE_BYTES } from './command-writer.ts'
import { limitOption, popFirst, popOptions } from './several-keys.ts'
import { writeScore, writeScored } from './sorted-set.ts'
import { rangeArguments } from './sorted-set-range.ts'

/** Extra time to sort and index a stored result. Valkey too needs a second for 500,000 members. */
const INDEX_NS = 600e6

const AGGREGATES: Readonly<Record<string, Aggregate>> = {
  // As in Redis, +inf plus -inf is 0 instead of NaN.
  SUM: (one, other) => one + other || 0,
  MIN: Math.min,
  MAX: Math.max,
}

/** Reads the number of sources in argument `countAt`, and the sources after it. */
function sourcesAt(args: Arguments, execute: Execute, countAt: number, command: string): ElementSource[] {
  const count = integerArgument(args, countAt)
  if (count < 1) throw new ReplyError(`ERR at least 1 input key is needed for '${command}' command`)
  if (count > args.count - countAt - 1) throw new ReplyError(SYNTAX_ERROR)
  return Array.from({ length: Number(count) }, (_, i) =>
    sourceAt(args, execute, countAt + 1 + i, [ValueKind.Set, ValueKind.SortedSet]),
  )
}

interface Combination {
  /** The encoded elements and scores, in no particular order. */
  readonly elements: Buffer
  readonly hasScores: boolean
}

/**
 * Parses the options of ZUNION, ZINTER or ZDIFF, and computes the result. Argument `countAt` is
 * `numkeys`: 1, or 2 for the variants that store the result.
 */
function combinationOf(
  args: Arguments,
  execute: Execute,
  countAt: number,
  combine: Combine,
  command: string,
): Combination {
  const sources = sourcesAt(args, execute, countAt, command)
  const hasAggregate = combine !== differenceOf
  let aggregate = AGGREGATES['SUM'] as Aggregate
  let hasScores = false
  for (let i = countAt + 1 + sources.length; i < args.count; i++) {
    if (hasAggregate && args.is(i, 'WEIGHTS') && i + sources.length < args.count) {
      for (const source of sources) source.weight = doubleArgument(args, ++i, 'ERR weight value is not a float')
    } else if (hasAggregate && args.is(i, 'AGGREGATE') && i + 1 < args.count) {
      const named = AGGREGATES[args.text(++i).toUpperCase()]
      if (named === undefined) throw new ReplyError(SYNTAX_ERROR)
      aggregate = named
    } else if (countAt === 1 && args.is(i, 'WITHSCORES')) hasScores = true
    else throw new ReplyError(SYNTAX_ERROR)
  }
  return { elements: combine(sources, aggregate), hasScores }
}

function replies(combine: Combine, command: string): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const { elements, hasScores } = combinationOf(args, execute, 1, combine, command)
    const isFlat = !hasScores || reply.protocol === 2
    const positions = sortedPositions(elements, true)
    const count = positions.length
    budget.reserve(count * (Cost.probe + (hasScores ? Cost.number : 0)))
    affordReply(count, elements.length - count * SCORE_BYTES)
    reply.array(hasScores && isFlat ? 2 * count : count)
    for (const at of positions) {
      const end = stringEnd(elements, at)
      if (!isFlat) reply.array(2)
      reply.bulk(elements, contentStart(elements, at), end)
      if (hasScores) reply.double(doubleAt(elements, end))
    }
  }
}

function stores(combine: Combine, command: string, event: EventCode): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const { elements } = combinationOf(args, execute, 2, combine, command)
    budget.extend(INDEX_NS)
    reply.integer(storeCollection(execute, args, 1, ValueKind.SortedSet, elements, event))
  }
}

const storeRange: AtomicCommand['run'] = (args, execute, reply) => {
  const [options, ...range] = rangeArguments(args, 3, {}, false)
  const elements = runCommand(
    execute,
    args,
    2,
    SortedSetCommand.Range,
    Number(options) | RangeOption.WithScores,
    ...range,
  )
  budget.extend(INDEX_NS)
  reply.integer(storeCollection(execute, args, 1, ValueKind.SortedSet, elements.rest(), EventCode.SortedSetRange))
}

const countIntersection: AtomicCommand['run'] = (args, execute, reply) => {
  const sources = sourcesAt(args, execute, 1, 'zintercard')
  reply.integer(countCommon(sources, limitOption(args, 2 + sources.length)))
}

/**
 * ZMPOP and BZMPOP: pops from the first sorted set with elements. Argument `countAt` is `numkeys`.
 */
function popsSeveral(countAt: number): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const { keysEnd, isSecond, count } = popOptions(args, countAt, ['MIN', 'MAX'])
    const options = RangeBy.Rank | RangeOption.WithScores | (isSecond ? RangeOption.Reversed : 0)
    const pop = (i: number): StringReader =>
      runCommand(execute, args, i, SortedSetCommand.Pop, options, 0, -1, 0, count)
    popFirst(args, reply, [countAt + 1, keysEnd], 2, pop, (elements) => writeScored(reply, elements, false))
  }
}

/** BZPOPMIN and BZPOPMAX: pops an element from the first sorted set that is not empty. */
function popsFirst(options: number): AtomicCommand['run'] {
  return (args, execute, reply) => {
    const pop = (i: number): StringReader =>
      runCommand(execute, args, i, SortedSetCommand.Pop, RangeBy.Rank | RangeOption.WithScores | options, 0, 0)
    popFirst(args, reply, [1, args.count - 1], 3, pop, (elements) => {
      replyNext(reply, elements)
      writeScore(reply, elements)
    })
  }
}

export const SORTED_SET_COMBINATION_COMMANDS: readonly CommandRow[] = [
  {
    name: 'ZUNION',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'sortedset',
    summary: 'Returns the union of the sets.',
    since: '6.2.0',
    complexity: 'O(N log N) in the number of all members.',
    syntax: 'numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>] [WITHSCORES]',
    action: { kind: 'atomic', run: replies(unionOf, 'zunion') },
  },
  {
    name: 'ZUNIONSTORE',
    arity: -4,
    flags: ['write', 'denyoom', 'movablekeys'],
    keys: reads(ONE_KEY),
    keyCountAt: 2,
    writesFirst: true,
    group: 'sortedset',
    summary: 'Stores the union in a new sorted set. Returns its size.',
    since: '2.0.0',
    complexity: 'O(N log N) in the number of all members.',
    syntax: 'destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>]',
    action: { kind: 'atomic', run: stores(unionOf, 'zunionstore', EventCode.SortedSetUnion) },
  },
  {
    name: 'ZINTER',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'sortedset',
    summary: 'Returns the intersection of the sets.',
    since: '6.2.0',
    complexity: 'O(N K) where N is the size of the smallest set and K the number of sets.',
    syntax: 'numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>] [WITHSCORES]',
    action: { kind: 'atomic', run: replies(intersectionOf, 'zinter') },
  },
  {
    name: 'ZINTERSTORE',
    arity: -4,
    flags: ['write', 'denyoom', 'movablekeys'],
    keys: reads(ONE_KEY),
    keyCountAt: 2,
    writesFirst: true,
    group: 'sortedset',
    summary: 'Stores the intersection in a new sorted set. Returns its size.',
    since: '2.0.0',
    complexity: 'O(N K) where N is the size of the smallest set and K the number of sets.',
    syntax: 'destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>]',
    action: { kind: 'atomic', run: stores(intersectionOf, 'zinterstore', EventCode.SortedSetIntersection) },
  },
  {
    name: 'ZINTERCARD',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'sortedset',
    summary: 'Returns the size of the intersection, up to a limit.',
    since: '7.0.0',
    complexity: 'O(N K) where N is the size of the smallest set and K the number of sets.',
    syntax: 'numkeys key [key ...] [LIMIT limit]',
    action: { kind: 'atomic', run: countIntersection },
  },
  {
    name: 'ZDIFF',
    arity: -3,
    flags: ['readonly', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'sortedset',
    summary: 'Returns the difference between the first set and the others.',
    since: '6.2.0',
    complexity: 'O(N K) where N is the size of the first set and K the number of sets.',
    syntax: 'numkeys key [key ...] [WITHSCORES]',
    action: { kind: 'atomic', run: replies(differenceOf, 'zdiff') },
  },
  {
    name: 'ZDIFFSTORE',
    arity: -4,
    flags: ['write', 'denyoom', 'movablekeys'],
    keys: reads(ONE_KEY),
    keyCountAt: 2,
    writesFirst: true,
    group: 'sortedset',
    summary: 'Stores the difference in a new sorted set. Returns its size.',
    since: '6.2.0',
    complexity: 'O(N K) where N is the size of the first set and K the number of sets.',
    syntax: 'destination numkeys key [key ...]',
    action: { kind: 'atomic', run: stores(differenceOf, 'zdiffstore', EventCode.SortedSetDifference) },
  },
  {
    name: 'ZRANGESTORE',
    arity: -5,
    flags: ['write', 'denyoom'],
    keys: reads(TWO_KEYS),
    writesFirst: true,
    group: 'sortedset',
    summary: 'Stores the members in a range of another sorted set. Returns its size.',
    since: '6.2.0',
    complexity: 'O(M) in the number of stored members.',
    syntax: 'dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]',
    action: { kind: 'atomic', run: storeRange },
  },
  {
    name: 'ZMPOP',
    arity: -4,
    flags: ['write', 'movablekeys'],
    keys: updates(COUNTED_KEYS),
    keyCountAt: 1,
    group: 'sortedset',
    summary: 'Removes and returns members of the first sorted set that is not empty, with its key.',
    since: '7.0.0',
    complexity: 'O(K + M log N) for K keys and M removed members.',
    syntax: 'numkeys key [key ...] <MIN | MAX> [COUNT count]',
    action: { kind: 'atomic', run: popsSeveral(1) },
  },
  {
    name: 'BZPOPMIN',
    arity: -3,
    flags: ['write', 'fast', 'blocking'],
    keys: updates(KEYS_BEFORE_LAST),
    group: 'sortedset',
    summary:
      'Removes and returns the member with the lowest score of the first sorted set that is not empty. Waits for one.',
    since: '5.0.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key [key ...] timeout',
    action: blocks(popsFirst(0), -1),
  },
  {
    name: 'BZPOPMAX',
    arity: -3,
    flags: ['write', 'fast', 'blocking'],
    keys: updates(KEYS_BEFORE_LAST),
    group: 'sortedset',
    summary:
      'Removes and returns the member with the highest score of the first sorted set that is not empty. Waits for one.',
    since: '5.0.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key [key ...] timeout',
    action: blocks(popsFirst(RangeOption.Reversed), -1),
  },
  {
    name: 'BZMPOP',
    arity: -5,
    flags: ['write', 'blocking', 'movablekeys'],
    keys: updates(COUNTED_KEYS),
    keyCountAt: 2,
    group: 'sortedset',
    summary: 'Same as `ZMPOP`. Waits for members.',
    since: '7.0.0',
    complexity: 'O(K + M log N) for K keys and M removed members.',
    syntax: 'timeout numkeys key [key ...] <MIN | MAX> [COUNT count]',
    action: blocks(popsSeveral(2), 1),
  },
]
