/**
 * Commands on the entries of streams. An approximate trim (`~`) removes as many entries as an exact
 * one, up to its LIMIT.
 */
import type { Operation } from '../../../cache/operation.ts'
import { StreamCommand, StreamRefusal, TrimBy } from '../../../collections/index.ts'
import { Cost } from '../../../model/command-budget.ts'
import type { Arguments } from '../../arguments.ts'
import { checkWork, NO_SUCH_KEY, ReplyError, SYNTAX_ERROR, wrongNumberOfArguments } from '../../reply-error.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { boundArgument, idArgument, LOWEST_ID, newIdArgument } from '../arguments/stream-id-argument.ts'
import { ONE_KEY, probes, reads, replyOk, writes } from '../builders.ts'
import { collectionAction, prepareList, prepareStrings, replyCount, resultsOf } from '../collections/actions.ts'
import type { CommandRow, OneOperation } from '../command.ts'
import { refusable, writeEntries, writeId } from './replies.ts'

/** A count or limit that stands for "no limit". */
export const ALL: number = Number.MAX_SAFE_INTEGER
const ID_TOO_SMALL = 'ERR The ID specified in XSETID is smaller than'
/** An approximate trim without LIMIT removes at most this many entries, as in Redis. */
const DEFAULT_LIMIT = 10_000

interface WriteOptions {
  /** The arguments for `StreamCommand.Trim`. */
  readonly trim: readonly (Buffer | number | bigint)[]
  readonly mayCreate: boolean
  /** For XADD: the ID of the new entry. `fieldsAt` is the index of the argument after it. */
  readonly id: Buffer | null
  readonly fieldsAt: number
}

/** Parses the options of XADD up to its ID, or those of XTRIM. */
function writeOptions(args: Arguments, isAdd: boolean): WriteOptions {
  let threshold: Buffer | number | bigint | null = null
  let limit: number | bigint | null = null
  let isApproximate = false
  let mayCreate = true
  let id: Buffer | null = null
  let i = 2
  for (; i < args.count && id === null; i++) {
    const hasMore = i + 1 < args.count
    const isLength = args.is(i, 'MAXLEN')
    if (hasMore && (isLength || args.is(i, 'MINID'))) {
      if (threshold !== null)
        throw new ReplyError('ERR syntax error, MAXLEN and MINID options at the same time are not compatible')
      if (i + 2 < args.count && (args.is(i + 1, '~') || args.is(i + 1, '='))) isApproximate = args.is(++i, '~')
      threshold = isLength ? notNegative(args, ++i, 'MAXLEN') : idArgument(args, ++i)
    } else if (hasMore && args.is(i, 'LIMIT')) limit = notNegative(args, ++i, 'LIMIT')
    else if (!isAdd) throw new ReplyError(SYNTAX_ERROR)
    else if (args.is(i, 'NOMKSTREAM')) mayCreate = false
    else id = newIdArgument(args, i)
  }
  if (threshold === null && limit)
    throw new ReplyError('ERR syntax error, LIMIT cannot be used without specifying a trimming strategy')
  if (threshold === null && !isAdd)
    throw new ReplyError('ERR syntax error, XTRIM must be called with a trimming strategy')
  if (limit !== null && !isApproximate)
    throw new ReplyError('ERR syntax error, LIMIT cannot be used without the special ~ option')
  const most = threshold === null ? 0 : (limit ?? (isApproximate ? DEFAULT_LIMIT : 0)) || ALL
  const trim = [Buffer.isBuffer(threshold) ? TrimBy.Id : TrimBy.Length, threshold ?? 0, most]
  return { trim, mayCreate, id, fieldsAt: i }
}

/** Clamps an integer to ±(2^53 - 1), the range of the counters and times of streams. */
export function safeInteger(value: number | bigint): number {
  return Math.max(-ALL, Math.min(ALL, Number(value)))
}

function notNegative(args: Arguments, i: number, option: string): number | bigint {
  const value = integerArgument(args, i)
  if (value < 0) throw new ReplyError(`ERR The ${option} argument must be >= 0.`)
  return value
}

function prepareAdd(args: Arguments, operation: Operation): void {
  const { trim, mayCreate, id, fieldsAt } = writeOptions(args, true)
  const words = args.count - fieldsAt
  if (id === null || words === 0 || words % 2 !== 0) throw new ReplyError(wrongNumberOfArguments('xadd'))
  if (id.length > 0 && id.equals(LOWEST_ID))
    throw new ReplyError('ERR The ID specified in XADD must be greater than 0-0')
  prepareList(args, operation, 1, mayCreate ? StreamCommand.Add : StreamCommand.Extend, [id, ...trim], fieldsAt)
}

function prepareDelete(args: Arguments, operation: Operation): void {
  checkWork(args.count * Cost.id)
  const ids = Array.from({ length: args.count - 2 }, (_, i) => idArgument(args, i + 2))
  prepareList(args, operation, 1, StreamCommand.Delete, ids)
}

function rangeCount(args: Arguments): number | bigint {
  let count: number | bigint = ALL
  for (let i = 4; i < args.count; i += 2) {
    if (!args.is(i, 'COUNT') || i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
    count = integerArgument(args, i + 1)
  }
  return count
}

function rangeAction(code: StreamCommand, startAt: number, endAt: number): OneOperation {
  return {
    kind: 'one',
    prepare: (args, operation) => {
      const bounds = [boundArgument(args, startAt, 'start'), boundArgument(args, endAt, 'end')]
      prepareStrings(args, operation, 1, code, ...bounds, rangeCount(args))
    },
    needsArguments: (args) => args.count > 4,
    writeReply: (reply, outcome, args) => {
      if (outcome.count > 0 && rangeCount(args) <= 0) reply.nilArray()
      else writeEntries(reply, resultsOf(outcome))
    },
  }
}

function prepareSetId(args: Arguments, operation: Operation): void {
  const id = idArgument(args, 2)
  let maxDeletedId = LOWEST_ID
  let entriesAdded = -1
  for (let i = 3; i < args.count; i += 2) {
    if (i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
    if (args.is(i, 'ENTRIESADDED')) {
      entriesAdded = safeInteger(integerArgument(args, i + 1))
      if (entriesAdded < 0) throw new ReplyError('ERR entries_added must be positive')
    } else if (args.is(i, 'MAXDELETEDID')) {
      maxDeletedId = idArgument(args, i + 1)
      if (id.compare(maxDeletedId) < 0) throw new ReplyError(`${ID_TOO_SMALL} the provided max_deleted_entry_id`)
    } else throw new ReplyError(SYNTAX_ERROR)
  }
  prepareList(args, operation, 1, StreamCommand.SetId, [id, maxDeletedId, entriesAdded])
}

function setIdError(refusal: StreamRefusal): string {
  if (refusal === StreamRefusal.NoStream) return NO_SUCH_KEY
  if (refusal === StreamRefusal.BelowDeletedId) return `${ID_TOO_SMALL} current max_deleted_entry_id`
  if (refusal === StreamRefusal.BelowLastEntry) return `${ID_TOO_SMALL} the target stream top item`
  return 'ERR The entries_added specified in XSETID is smaller than the target stream length'
}

const TRIM_SYNTAX = '<MAXLEN | MINID> [= | ~] threshold [LIMIT count]'

export const STREAM_COMMANDS: readonly CommandRow[] = [
  {
    name: 'XADD',
    arity: -5,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'stream',
    summary: 'Adds an entry to a stream, and optionally trims the stream like XTRIM. Returns the ID of the entry.',
    since: '5.0.0',
    complexity: 'O(1), and that of XTRIM.',
    syntax: `key [NOMKSTREAM] [${TRIM_SYNTAX}] <* | id> field value [field value ...]`,
    action: {
      kind: 'one',
      prepare: prepareAdd,
      writeReply: (reply, outcome) => {
        const results = resultsOf(outcome)
        if (results.hasMore) writeId(reply, results)
        else reply.nil()
      },
    },
  },
  {
    name: 'XTRIM',
    arity: -4,
    flags: ['write'],
    keys: writes(ONE_KEY),
    group: 'stream',
    summary:
      'Removes the oldest entries of a stream, and returns their number. With `~`, it removes the same entries, but at most LIMIT (default 10,000).',
    since: '5.0.0',
    complexity: 'O(N) in the number of removed entries.',
    syntax: `key ${TRIM_SYNTAX}`,
    action: {
      kind: 'one',
      prepare: (args, operation) =>
        void prepareList(args, operation, 1, StreamCommand.Trim, writeOptions(args, false).trim),
      writeReply: replyCount,
    },
  },
  {
    name: 'XDEL',
    arity: -3,
    flags: ['write', 'fast'],
    keys: writes(ONE_KEY),
    group: 'stream',
    summary: 'Removes entries from a stream. Returns the number of removed entries.',
    since: '5.0.0',
    complexity: 'O(log N) for each ID.',
    syntax: 'key id [id ...]',
    action: { kind: 'one', prepare: prepareDelete, writeReply: replyCount },
  },
  {
    name: 'XLEN',
    arity: 2,
    flags: ['readonly', 'fast'],
    keys: probes(ONE_KEY),
    group: 'stream',
    summary: 'Returns the number of entries in a stream.',
    since: '5.0.0',
    complexity: 'O(1)',
    syntax: 'key',
    action: collectionAction(StreamCommand.Length, replyCount),
  },
  {
    name: 'XRANGE',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'stream',
    summary: 'Returns the entries of a stream between two IDs. `-` and `+` are the ends, and `(` excludes an ID.',
    since: '5.0.0',
    complexity: 'O(log N + M) with M returned entries.',
    syntax: 'key start end [COUNT count]',
    action: rangeAction(StreamCommand.Range, 2, 3),
  },
  {
    name: 'XREVRANGE',
    arity: -4,
    flags: ['readonly'],
    keys: reads(ONE_KEY),
    group: 'stream',
    summary: 'Same as `XRANGE`, with the latest entry first.',
    since: '5.0.0',
    complexity: 'O(log N + M) with M returned entries.',
    syntax: 'key end start [COUNT count]',
    action: rangeAction(StreamCommand.ReverseRange, 3, 2),
  },
  {
    name: 'XSETID',
    arity: -3,
    flags: ['write', 'denyoom', 'fast'],
    keys: writes(ONE_KEY),
    group: 'stream',
    summary: 'Sets the highest ID that a stream has had, and optionally its counters.',
    since: '5.0.0',
    complexity: 'O(log N)',
    syntax: 'key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]',
    action: refusable(setIdError, prepareSetId, replyOk),
  },
]
