/** XREAD and XREADGROUP: commands that read several streams, and can wait for entries. */

import type { Execute } from '../../../cache/cache.ts'
import { executeMany } from '../../../cache/many-operations.ts'
import { Operation, type Outcome } from '../../../cache/operation.ts'
import { GroupCommand, MAX_RESULT_BYTES, refusalOf, StreamCommand, StringReader } from '../../../collections/index.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { budget, TOO_COSTLY } from '../../../model/command-budget.ts'
import { CacheError, ERRORS } from '../../../model/errors.ts'
import { formatStreamId } from '../../../model/stream-id.ts'
import { type Arguments, argumentsOf } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument, parseInteger } from '../arguments/integer-argument.ts'
import { adjacentId, HIGHEST_ID, idArgument, LOWEST_ID } from '../arguments/stream-id-argument.ts'
import { COUNTED_KEYS, reads, updates } from '../builders.ts'
import { MAX_TIMEOUT_MS, prepareStrings, resultsOf } from '../collections/actions.ts'
import type { AtomicCommand, CommandRow, Steps } from '../command.ts'
import { firstStreamAt } from '../key-positions.ts'
import { ALL } from './entries.ts'
import { writeEntries } from './replies.ts'

interface ReadOptions {
  readonly count: number | bigint
  readonly timeoutMs: number | undefined
  /** The index of the argument with the group name, followed by the consumer. 0 for XREAD. */
  readonly groupAt: number
  readonly isAcknowledged: boolean
  readonly keysAt: number
  /** The number of stream keys. One ID for each key follows the keys. */
  readonly streams: number
}

/** For each stream with a result: the index of its key argument, and its encoded entries. */
type Found = [keyAt: number, entries: Buffer][]

function readOptions(args: Arguments): ReadOptions {
  const isGroup = args.is(0, 'XREADGROUP')
  const keysAt = firstStreamAt(args)
  let count: number | bigint = ALL
  let timeoutMs: number | undefined
  let groupAt = 0
  let isAcknowledged = false
  const isGroupOption = (i: number, option: string): boolean => {
    if (args.is(i, option) && !isGroup)
      throw new ReplyError(`ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`)
    return args.is(i, option)
  }
  for (let i = 1; i + 1 !== keysAt; i++) {
    if (i + 1 >= args.count) throw new ReplyError(SYNTAX_ERROR)
    if (args.is(i, 'COUNT')) count = integerArgument(args, ++i)
    else if (args.is(i, 'BLOCK')) timeoutMs = blockArgument(args, ++i)
    else if (isGroupOption(i, 'NOACK')) isAcknowledged = true
    else if (isGroupOption(i, 'GROUP')) {
      groupAt = i + 1
      i += 2
    } else throw new ReplyError(SYNTAX_ERROR)
  }
  const streams = (args.count - keysAt) / 2
  if (!Number.isInteger(streams)) {
    const [name, id] = isGroup ? ['xreadgroup', '>'] : ['xread', '$']
    throw new ReplyError(
      `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${id}' must be specified.`,
    )
  }
  if (isGroup && groupAt === 0) throw new ReplyError('ERR Missing GROUP option for XREADGROUP')
  return { count: count > 0 ? count : ALL, timeoutMs, groupAt, isAcknowledged, keysAt, streams }
}

function blockArgument(args: Arguments, i: number): number {
  const ms = parseInteger(args.buffer, args.start(i), args.end(i))
  if (ms === null) throw new ReplyError('ERR timeout is not an integer or out of range')
  if (ms < 0) throw new ReplyError('ERR timeout is negative')
  if (ms >= MAX_TIMEOUT_MS) throw new ReplyError('ERR timeout is out of range')
  return Number(ms)
}

function writeFound(reply: ReplyWriter, args: Arguments, found: Found): void {
  if (found.length === 0) reply.nilArray()
  else if (reply.protocol === 2) reply.array(found.length)
  else reply.map(found.length)
  for (const [i, entries] of found) {
    if (reply.protocol === 2) reply.array(2)
    reply.bulk(args.buffer, args.start(i), args.end(i))
    writeEntries(reply, new StringReader(entries))
  }
}

/**
 * Prepares the read that resolves a special ID of XREAD. For `+`, it reads the last entry of the
 * stream. Otherwise it reads the highest ID so far, which is what `$` stands for.
 */
function prepareLast(args: Arguments, keyAt: number, idAt: number): Operation {
  return args.is(idAt, '+')
    ? prepareStrings(args, new Operation(), keyAt, StreamCommand.ReverseRange, LOWEST_ID, HIGHEST_ID, 1)
    : prepareStrings(args, new Operation(), keyAt, StreamCommand.LastId)
}

/**
 * Returns the stream ID after which XREAD starts to read. For the special IDs `$` and `+`, it is
 * derived from `last`, the result of reading the end of the stream (`prepareLast`).
 */
function startOf(args: Arguments, idAt: number, last: StringReader): Buffer {
  if (args.is(idAt, '$')) return last.bytes()
  if (args.is(idAt, '+')) return (last.hasMore && adjacentId(last.bytes(), -1n)) || LOWEST_ID
  if (!args.is(idAt, '>')) return idArgument(args, idAt)
  throw new ReplyError(
    'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
  )
}

function* readSteps(args: Arguments, reply: ReplyWriter): Steps {
  const { count, keysAt, streams } = readOptions(args)
  const lasts = Array.from({ length: streams }, (_, i) => prepareLast(args, keysAt + i, keysAt + streams + i))
  const lastOf = yield lasts
  const ranges = lasts.map((last, i) => {
    // Read the key before parsing its ID, because Redis reports a wrong type first.
    const first = adjacentId(startOf(args, keysAt + streams + i, resultsOf(lastOf(last))), 1n)
    return first && prepareStrings(args, new Operation(), keysAt + i, StreamCommand.Range, first, HIGHEST_ID, count)
  })
  const outcomeOf = yield ranges.filter((range) => range !== null)
  const found: Found = []
  let bytes = 0
  for (const [i, range] of ranges.entries()) {
    const entries = range && resultsOf(outcomeOf(range))
    if (!entries?.hasMore) continue
    bytes += entries.remainingBytes
    if (bytes > MAX_RESULT_BYTES) throw new CacheError('MESSAGE_TOO_LARGE', ERRORS.MESSAGE_TOO_LARGE.meaning)
    found.push([keysAt + i, budget.copyForReply(entries.rest())])
  }
  writeFound(reply, args, found)
}

const read: AtomicCommand = {
  kind: 'atomic',
  run: (args, execute, reply) => {
    const rest = readSteps(args, reply)
    for (let step = rest.next(); !step.done; ) step = rest.next(execute)
  },
  steps: readSteps,
  timeoutMs: (args) => readOptions(args).timeoutMs,
  pin: (args, { cache, clock }, done) => {
    const { keysAt, streams } = readOptions(args)
    const words = args.words()
    const open = [...words.keys()].filter((i) => i >= keysAt + streams && (args.is(i, '$') || args.is(i, '+')))
    if (open.length === 0) return done(null, args)
    executeMany(
      cache,
      clock,
      open.map((i) => prepareLast(args, i - streams, i)),
      (index, outcome) => {
        const idAt = open[index] as number
        words[idAt] = Buffer.from(formatStreamId(startOf(args, idAt, resultsOf(outcome))))
      },
      (error) => (error === null ? done(null, argumentsOf(words)) : done(error, null)),
    )
  },
}

/**
 * Checks that the stream has the group, and parses the ID of XREADGROUP. Returns `null` for `>`,
 * which reads new entries.
 */
function checkedStart(args: Arguments, checked: Outcome, keyAt: number, options: ReadOptions): Buffer | null {
  const { groupAt, streams } = options
  const idAt = keyAt + streams
  if (refusalOf(checked) !== null) {
    const [key, group] = [args.text(keyAt, 'latin1'), args.text(groupAt, 'latin1')]
    const text = `NOGROUP No such key '${key}' or consumer group '${group}' in XREADGROUP with GROUP option`
    throw new ReplyError(text, 'latin1')
  }
  const id = ['$', '+'].find((one) => args.is(idAt, one))
  if (id === undefined) return args.is(idAt, '>') ? null : idArgument(args, idAt)
  throw new ReplyError(
    `ERR The ${id} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The ${id} ID would just return an empty result set.`,
  )
}

function readAsGroup(args: Arguments, execute: Execute, reply: ReplyWriter): void {
  const options = readOptions(args)
  const { count, groupAt, isAcknowledged, keysAt, streams } = options
  const checks = Array.from({ length: streams }, (_, i) =>
    prepareStrings(args, new Operation(), keysAt + i, GroupCommand.Check, args.bytes(groupAt)),
  )
  const starts = checks.map((check, i) => checkedStart(args, execute(check), keysAt + i, options))
  const common = [NO_BYTES, args.bytes(groupAt), args.bytes(groupAt + 1), count]
  const operations = starts.map((start, i) => {
    const [code, last] = start === null ? [GroupCommand.Read, Number(isAcknowledged)] : [GroupCommand.ReadAgain, start]
    return prepareStrings(args, new Operation(), keysAt + i, code, ...common, last)
  })
  const found: Found = []
  let leftBytes = MAX_RESULT_BYTES
  let failure: CacheError | null = null
  for (const [i, operation] of operations.entries()) {
    if (budget.isOverdrawn) {
      failure ??= TOO_COSTLY
      break
    }
    if (leftBytes < MAX_RESULT_BYTES) operation.maxResultBytes = leftBytes
    try {
      const entries = resultsOf(execute(operation))
      if (starts[i] === null && !entries.hasMore) continue
      leftBytes -= entries.remainingBytes
      found.push([keysAt + i, budget.copyForReply(entries.rest())])
    } catch (error) {
      if (!(error instanceof CacheError)) throw error
      failure ??= error
    }
  }
  // If entries of other streams are marked as delivered, reply with those instead of the error.
  // Otherwise the consumer would never see them.
  if (failure !== null && leftBytes === MAX_RESULT_BYTES) throw failure
  writeFound(reply, args, found)
}

const readGroup: AtomicCommand = {
  kind: 'atomic',
  run: readAsGroup,
  timeoutMs: (args) => readOptions(args).timeoutMs,
  group: (args) => args.text(readOptions(args).groupAt, 'latin1'),
}

export const STREAM_READ_COMMANDS: readonly CommandRow[] = [
  {
    name: 'XREAD',
    arity: -4,
    flags: ['readonly', 'blocking', 'movablekeys'],
    keys: reads(COUNTED_KEYS),
    readsStreams: true,
    group: 'stream',
    summary:
      'Returns the entries of streams after the given IDs. With BLOCK, waits for one. `$` is the latest ID of a stream, and `+` reads its last entry.',
    since: '5.0.0',
    complexity: 'O(log N + M) for each stream, with M returned entries.',
    syntax: '[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]',
    action: read,
  },
  {
    name: 'XREADGROUP',
    arity: -7,
    flags: ['write', 'blocking', 'movablekeys'],
    keys: updates(COUNTED_KEYS),
    readsStreams: true,
    group: 'stream',
    summary:
      'With the ID `>`, delivers the entries that the group has not read, and with BLOCK waits for one. With another ID, returns the later pending entries of the consumer.',
    since: '5.0.0',
    complexity: 'O(log N) for each returned entry.',
    syntax: 'GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]',
    action: readGroup,
  },
]
