/**
 * Commands on streams, without consumer groups. An approximate trim (`~`) removes as many entries
 * as an exact one, up to its LIMIT.
 */
import { Operation } from '../../../../cache/operation.ts'
import { MAX_RESULT_BYTES, StreamCommand, StringReader, TrimBy } from '../../../../collections/index.ts'
import { CacheError, ERRORS } from '../../../../model/errors.ts'
import { formatStreamId } from '../../../../model/stream-id.ts'
import { executeInParallel } from '../../../requests/parallel-operations.ts'
import { type Arguments, argumentsOf } from '../../wire/arguments.ts'
import { ReplyError, SYNTAX_ERROR, wrongNumberOfArguments } from '../../wire/reply-error.ts'
import type { ReplyWriter } from '../../wire/reply-writer.ts'
import { integerArgument, parseInteger } from '../arguments/integer-argument.ts'
import {
  adjacentId,
  boundArgument,
  HIGHEST_ID,
  idArgument,
  LOWEST_ID,
  newIdArgument,
} from '../arguments/stream-id-argument.ts'
import { COUNTED_KEYS, ONE_KEY, probes, reads, writes } from '../builders.ts'
import type { AtomicCommand, CommandRow, OneOperation } from '../command.ts'
import { firstStreamAt } from '../key-positions.ts'
import {
  collectionAction,
  MAX_TIMEOUT_MS,
  prepareList,
  prepareStrings,
  replyCount,
  resultsOf,
  runCommand,
  writeStrings,
} from './actions.ts'

const ALL = Number.MAX_SAFE_INTEGER
/** An approximate trim without LIMIT removes at most this many entries, as in Redis. */
const DEFAULT_LIMIT = 10_000

interface WriteOptions {
  /** The arguments for `StreamCommand.Trim`. */
  readonly trim: readonly (Buffer | number | bigint)[]
  readonly mayCreate: boolean
  /** For XADD: the ID, and the argument after it. */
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

function notNegative(args: Arguments, i: number, option: string): number | bigint {
  const value = integerArgument(args, i)
  if (value < 0) throw new ReplyError(`ERR The ${option} argument must be >= 0.`)
  return value
}

function prepareAdd(args: Arguments, operation: Operation): void {
  const { trim, mayCreate, id, fieldsAt } = writeOptions(args, true)
  const words = args.count - fieldsAt
  if (id === null || words === 0 || words % 2 !== 0) throw new ReplyError(wrongNumberOfArguments('xadd'))
  if (id.equals(LOWEST_ID)) throw new ReplyError('ERR The ID specified in XADD must be greater than 0-0')
  prepareList(args, operation, 1, mayCreate ? StreamCommand.Add : StreamCommand.Extend, [id, ...trim], fieldsAt)
}

function prepareDelete(args: Arguments, operation: Operation): void {
  const ids = Array.from({ length: args.count - 2 }, (_, i) => idArgument(args, i + 2))
  prepareList(args, operation, 1, StreamCommand.Delete, ids)
}

/** Writes each item as its ID and an array of fields and values. */
function writeEntries(reply: ReplyWriter, items: StringReader): void {
  const fields = new StringReader()
  reply.array(items.count() / 2)
  while (items.hasMore) {
    reply.array(2)
    reply.text(formatStreamId(items.buffer, items.next().start))
    const { buffer, start, end } = items.next()
    writeStrings(reply, fields.over(buffer, start, end))
  }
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

interface ReadOptions {
  readonly count: number | bigint
  readonly timeoutMs: number | undefined
  readonly keysAt: number
  /** The number of keys. Their IDs follow them. */
  readonly streams: number
}

function readOptions(args: Arguments): ReadOptions {
  const keysAt = firstStreamAt(args)
  let count: number | bigint = ALL
  let timeoutMs: number | undefined
  for (let i = 1; i + 1 !== keysAt; i += 2) {
    if (i + 1 >= args.count) throw new ReplyError(SYNTAX_ERROR)
    if (args.is(i, 'COUNT')) count = integerArgument(args, i + 1)
    else if (args.is(i, 'BLOCK')) timeoutMs = blockArgument(args, i + 1)
    else throw new ReplyError(SYNTAX_ERROR)
  }
  const streams = (args.count - keysAt) / 2
  if (!Number.isInteger(streams))
    throw new ReplyError("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
  return { count: count > 0 ? count : ALL, timeoutMs, keysAt, streams }
}

function blockArgument(args: Arguments, i: number): number {
  const ms = parseInteger(args.buffer, args.start(i), args.end(i))
  if (ms === null) throw new ReplyError('ERR timeout is not an integer or out of range')
  if (ms < 0) throw new ReplyError('ERR timeout is negative')
  if (ms >= MAX_TIMEOUT_MS) throw new ReplyError('ERR timeout is out of range')
  return Number(ms)
}

const read: AtomicCommand = {
  kind: 'atomic',
  run: (args, execute, reply) => {
    const { count, keysAt, streams } = readOptions(args)
    const found: [keyAt: number, items: Buffer][] = []
    let bytes = 0
    for (let i = keysAt; i < keysAt + streams; i++) {
      // Redis checks the type of a key before its ID.
      const last = runCommand(execute, args, i, StreamCommand.LastId).bytes()
      const first = adjacentId(args.is(i + streams, '$') ? last : idArgument(args, i + streams), 1n)
      const items = first && runCommand(execute, args, i, StreamCommand.Range, first, HIGHEST_ID, count)
      if (!items?.hasMore) continue
      bytes += items.remainingBytes
      if (bytes > MAX_RESULT_BYTES) throw new CacheError('MESSAGE_TOO_LARGE', ERRORS.MESSAGE_TOO_LARGE.meaning)
      found.push([i, Buffer.from(items.rest())])
    }
    if (found.length === 0) reply.nilArray()
    else if (reply.protocol === 2) reply.array(found.length)
    else reply.map(found.length)
    for (const [i, items] of found) {
      if (reply.protocol === 2) reply.array(2)
      reply.bulk(args.buffer, args.start(i), args.end(i))
      writeEntries(reply, new StringReader(items))
    }
  },
  timeoutMs: (args) => readOptions(args).timeoutMs,
  pin: (args, { cache, clock }, done) => {
    const { keysAt, streams } = readOptions(args)
    const words = args.words()
    const open = [...words.keys()].filter((i) => i >= keysAt + streams && args.is(i, '$'))
    if (open.length === 0) return done(null, args)
    executeInParallel(
      cache,
      clock,
      open.map((i) => prepareStrings(args, new Operation(), i - streams, StreamCommand.LastId)),
      (index, outcome) => {
        words[open[index] as number] = Buffer.from(formatStreamId(resultsOf(outcome).bytes()))
      },
      (error) => (error === null ? done(null, argumentsOf(words)) : done(error, null)),
    )
  },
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
        if (results.hasMore) reply.text(formatStreamId(results.bytes()))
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
    complexity: 'O(N) with the number of removed entries.',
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
    summary: 'Removes entries of a stream. Returns the number of removed entries.',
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
    summary: 'Returns the number of entries of a stream.',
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
    name: 'XREAD',
    arity: -4,
    flags: ['readonly', 'blocking', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    readsStreams: true,
    group: 'stream',
    summary:
      'Returns the entries of streams after the given IDs. With BLOCK, waits for one. `$` is the latest ID of a stream.',
    since: '5.0.0',
    complexity: 'O(log N + M) for each stream, with M returned entries.',
    syntax: '[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]',
    action: read,
  },
]
