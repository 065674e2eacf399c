/** Commands on the elements of sorted sets. */

import { Op, type Operation, type Outcome } from '../../../cache/operation.ts'
import {
  AddOption,
  RangeBy,
  RangeOption,
  SortedSetCommand,
  type StringReader,
  stringBytes,
} from '../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR, wrongNumberOfArguments } from '../../reply-error.ts'
import { doubleText, type ReplyWriter } from '../../reply-writer.ts'
import { doubleArgument } from '../arguments/double-argument.ts'
import { countArgument } from '../arguments/integer-argument.ts'
import { ONE_KEY, on, probes, reads, updates, writes } from '../builders.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { collectionAction, commandWriter, prepareStrings, replyCount, replyStrings, resultsOf } from './actions.ts'
import { INTEGER_BYTES, SCORE_BYTES } from './command-writer.ts'
import { randomAction } from './random.ts'
import { scanAction } from './scan.ts'

const KEY_AT = 1
const OPTIONS_AT = 2

/** Prepares ZADD or ZINCRBY. The pairs of score and element begin at argument `at`. */
function prepareAdd(args: Arguments, operation: Operation, options: number, at: number): void {
  let bytes = INTEGER_BYTES
  for (let i = at; i < args.count; i += 2) bytes += stringBytes(args.length(i + 1)) + SCORE_BYTES
  commandWriter.begin(SortedSetCommand.Add, bytes).integer(options)
  for (let i = at; i < args.count; i += 2) {
    commandWriter.string(args.buffer, args.start(i + 1), args.end(i + 1)).double(doubleArgument(args, i))
  }
  commandWriter.end(on(operation, Op.WriteCollection, args, KEY_AT))
}

function addOption(args: Arguments, i: number): number {
  if (args.is(i, 'NX')) return AddOption.IfNew
  if (args.is(i, 'XX')) return AddOption.IfExists
  if (args.is(i, 'GT')) return AddOption.IfGreater
  if (args.is(i, 'LT')) return AddOption.IfLess
  if (args.is(i, 'CH')) return AddOption.CountChanges
  return args.is(i, 'INCR') ? AddOption.Increment : 0
}

function checkOptions(options: number, pairs: number): void {
  const has = (option: number): boolean => (options & option) !== 0
  if (has(AddOption.IfNew) && has(AddOption.IfExists))
    throw new ReplyError('ERR XX and NX options at the same time are not compatible')
  if (
    (has(AddOption.IfGreater) && has(AddOption.IfLess)) ||
    (has(AddOption.IfNew) && has(AddOption.IfGreater | AddOption.IfLess))
  )
    throw new ReplyError('ERR GT, LT, and/or NX options at the same time are not compatible')
  if (has(AddOption.Increment) && pairs > 1)
    throw new ReplyError('ERR INCR option supports a single increment-element pair')
}

const ADD: OneOperation = {
  kind: 'one',
  prepare: (args, operation) => {
    let options = 0
    let at = OPTIONS_AT
    for (; at < args.count; at++) {
      const option = addOption(args, at)
      if (option === 0) break
      options |= option
    }
    const pairs = (args.count - at) / 2
    if (pairs === 0 || !Number.isInteger(pairs)) throw new ReplyError(SYNTAX_ERROR)
    if (options !== 0) checkOptions(options, pairs)
    prepareAdd(args, operation, options, at)
  },
  writeReply: (reply, outcome) => {
    const results = resultsOf(outcome)
    if (results.hasMore) writeScore(reply, results)
    else reply.integer(outcome.count)
  },
}

/** Replies with the next result of a sorted set command, which is a score or null. */
export function writeScore(reply: ReplyWriter, results: StringReader): void {
  results.next()
  if (results.isNull) reply.nil()
  else reply.double(results.buffer.readDoubleLE(results.start))
}

function replyScore(reply: ReplyWriter, outcome: Outcome): void {
  writeScore(reply, resultsOf(outcome))
}

/** Replies with elements and their scores, as pairs or as a flat array. */
export function writeScored(reply: ReplyWriter, results: StringReader, isFlat: boolean): void {
  const strings = results.count()
  reply.array(isFlat ? strings : strings / 2)
  while (results.hasMore) {
    if (!isFlat) reply.array(2)
    const { start, end } = results.next()
    reply.bulk(results.buffer, start, end)
    writeScore(reply, results)
  }
}

/** Replies with elements and their scores: pairs in RESP3, a flat array in RESP2. */
export function replyScored(reply: ReplyWriter, outcome: Outcome): void {
  writeScored(reply, resultsOf(outcome), reply.protocol === 2)
}

/**
 * Writes the elements and scores of a ZSCAN page. The scores are strings even in RESP3, which has a
 * type for doubles.
 */
function writeScanned(reply: ReplyWriter, results: StringReader): void {
  reply.array(results.count())
  while (results.hasMore) {
    const { start, end } = results.next()
    reply.bulk(results.buffer, start, end)
    reply.text(doubleText(results.double()))
  }
}

function rankAction(command: string, options: number): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) => {
      if (args.count > OPTIONS_AT + 2) throw new ReplyError(wrongNumberOfArguments(command))
      if (args.count === OPTIONS_AT + 2 && !args.is(OPTIONS_AT + 1, 'WITHSCORE')) throw new ReplyError(SYNTAX_ERROR)
      commandWriter.begin(SortedSetCommand.Rank, INTEGER_BYTES + stringBytes(args.length(OPTIONS_AT))).integer(options)
      commandWriter.string(args.buffer, args.start(OPTIONS_AT), args.end(OPTIONS_AT))
      commandWriter.end(on(operation, Op.ReadCollection, args, KEY_AT))
    },
    needsArguments: ({ count }) => count > OPTIONS_AT + 1,
    writeReply: (reply, outcome, args) => {
      const hasScore = args.count > OPTIONS_AT + 1
      const results = resultsOf(outcome)
      if (results.next().isNull) {
        if (hasScore) reply.nilArray()
        else reply.nil()
        return
      }
      if (hasScore) reply.array(2)
      reply.integer(outcome.count)
      if (hasScore) replyScore(reply, outcome)
    },
  }
}

function popAction(options: number): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) => {
      if (args.count > OPTIONS_AT + 1) throw new ReplyError(SYNTAX_ERROR)
      const count =
        args.count > OPTIONS_AT ? countArgument(args, OPTIONS_AT, 'ERR value is out of range, must be positive') : 1
      prepareStrings(
        args,
        operation,
        KEY_AT,
        SortedSetCommand.Pop,
        RangeBy.Rank | RangeOption.WithScores | options,
        0,
        -1,
        0,
        count,
      )
    },
    needsArguments: ({ count }) => count > OPTIONS_AT,
    writeReply: (reply, outcome, args) =>
      writeScored(reply, resultsOf(outcome), reply.protocol === 2 || args.count <= OPTIONS_AT),
  }
}

export const SORTED_SET_COMMANDS: readonly CommandRow[] = [
  {
    name: 'ZADD',
    arity: -4,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'sortedset',
    summary: 'Adds members with their scores, or changes scores. Returns the number of new members.',
    since: '1.2.0',
    complexity: 'O(log N) for each member.',
    syntax: 'key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]',
    action: ADD,
  },
  {
    name: 'ZINCRBY',
    arity: 4,
    flags: ['write', 'denyoom', 'fast'],
    keys: updates(ONE_KEY),
    group: 'sortedset',
    summary: 'Adds a number to the score of a member. Returns the sum.',
    since: '1.2.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key increment member',
    action: {
      kind: 'one',
      prepare: (args, operation) => prepareAdd(args, operation, AddOption.Increment, OPTIONS_AT),
      writeReply: replyScore,
    },
  },
  {
    name: 'ZREM',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'sortedset',
    summary: 'Removes members. Returns the number of removed members.',
    since: '1.2.0',
    complexity: 'O(log N) for each member.',
    syntax: 'key member [member ...]',
    action: collectionAction(SortedSetCommand.Remove, replyCount),
  },
  {
    name: 'ZSCORE',
    arity: 3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the score of a member.',
    since: '1.2.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key member',
    action: collectionAction(SortedSetCommand.Scores, replyScore),
  },
  {
    name: 'ZMSCORE',
    arity: -3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the scores of members, null for missing ones.',
    since: '6.2.0',
    complexity: 'O(log N) for each member.',
    syntax: 'key member [member ...]',
    action: collectionAction(SortedSetCommand.Scores, (reply, outcome) => {
      const results = resultsOf(outcome)
      reply.array(results.count())
      while (results.hasMore) writeScore(reply, results)
    }),
  },
  {
    name: 'ZRANK',
    arity: -3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the rank of a member: 0 for the lowest score.',
    since: '2.0.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key member [WITHSCORE]',
    action: rankAction('zrank', 0),
  },
  {
    name: 'ZREVRANK',
    arity: -3,
    flags: ['readonly', 'fast'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the rank of a member: 0 for the highest score.',
    since: '2.0.0',
    complexity: 'O(log N) in the number of members.',
    syntax: 'key member [WITHSCORE]',
    action: rankAction('zrevrank', RangeOption.Reversed),
  },
  {
    name: 'ZCARD',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns the number of members.',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: {
      kind: 'one',
      prepare: (args, operation) =>
        prepareStrings(args, operation, KEY_AT, SortedSetCommand.Count, RangeBy.Rank, 0, -1),
      writeReply: replyCount,
    },
  },
  {
    name: 'ZPOPMIN',
    arity: -2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'sortedset',
    summary: 'Removes and returns the members with the lowest scores.',
    since: '5.0.0',
    complexity: 'O(M log N) in the number of removed members.',
    syntax: 'key [count]',
    action: popAction(0),
  },
  {
    name: 'ZPOPMAX',
    arity: -2,
    flags: ['write', 'fast'],
    keys: updates(ONE_KEY),
    group: 'sortedset',
    summary: 'Removes and returns the members with the highest scores.',
    since: '5.0.0',
    complexity: 'O(M log N) in the number of removed members.',
    syntax: 'key [count]',
    action: popAction(RangeOption.Reversed),
  },
  {
    name: 'ZRANDMEMBER',
    arity: -2,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary: 'Returns random members. A negative count allows duplicates.',
    since: '6.2.0',
    complexity: 'O(N) in the number of returned members.',
    syntax: 'key [count [WITHSCORES]]',
    action: randomAction(SortedSetCommand.Random, replyStrings, 'WITHSCORES', replyScored),
  },
  {
    name: 'ZSCAN',
    arity: -3,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'sortedset',
    summary:
      'Returns a page of members and scores, and the next cursor. A member that exists during the whole scan is returned at least once.',
    since: '2.8.0',
    complexity: 'O(1) for a call, O(N) for a complete scan.',
    syntax: 'key cursor [MATCH pattern] [COUNT count]',
    action: scanAction(SortedSetCommand.Scan, writeScanned),
  },
]
