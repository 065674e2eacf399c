/** XINFO: reports about a stream, its groups and their consumers, with the fields of Redis 7.2. */
import { Operation } from '../../../cache/operation.ts'
import {
  type CommandCode,
  GroupCommand,
  MAX_RESULT_BYTES,
  refusalOf,
  StreamCommand,
  StringReader,
} from '../../../collections/index.ts'
import { budget } from '../../../model/command-budget.ts'
import { CacheError, ERRORS } from '../../../model/errors.ts'
import { formatStreamId } from '../../../model/stream-id.ts'
import type { Arguments } from '../../arguments.ts'
import { NO_SUCH_KEY, ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { HIGHEST_ID, LOWEST_ID } from '../arguments/stream-id-argument.ts'
import { containerRow, helpRow, reads, SUBCOMMAND_KEY } from '../builders.ts'
import { prepareList, resultsOf } from '../collections/actions.ts'
import type { AtomicCommand, CommandRow, OneOperation } from '../command.ts'
import { ALL } from './entries.ts'
import { refusable, refusalsOfSubcommand, subcommandSyntaxError, writeEntries, writeEntry } from './replies.ts'

const KEY_AT = 2
const DEFAULT_COUNT = 10
/** The number of result strings for a group or a consumer, and for a pending entry. */
const LISTED_STRINGS = 6
const PENDING_STRINGS = 5

/**
 * A reply as a tree of values. An object becomes a RESP map, and a function is called to write its
 * part of the reply.
 */
type Report = null | number | string | Buffer | Report[] | { readonly [field: string]: Report } | WritePart
type WritePart = (reply: ReplyWriter) => void

/** Executes a command on the stream, and returns a copy of its results. */
type Ask = (code: CommandCode, ...list: readonly (Buffer | number | bigint)[]) => StringReader

function writeReport(reply: ReplyWriter, report: Report): void {
  if (report === null) reply.nil()
  else if (typeof report === 'number') reply.integer(report)
  else if (typeof report === 'string') reply.text(report)
  else if (typeof report === 'function') report(reply)
  else if (Buffer.isBuffer(report)) reply.bulk(report)
  else if (Array.isArray(report)) {
    reply.array(report.length)
    for (const part of report) writeReport(reply, part)
  } else {
    reply.map(Object.keys(report).length)
    for (const field in report) {
      reply.text(field)
      writeReport(reply, report[field] as Report)
    }
  }
}

function* rowsOf<T>(results: StringReader, read: (results: StringReader) => T): Generator<T, void, undefined> {
  while (results.hasMore) yield read(results)
}

/** Returns a list whose rows are read only when they are written. A row has `width` strings. */
function lazyRows(results: StringReader, width: number, read: (results: StringReader) => Report): WritePart {
  return (reply) => {
    reply.array(results.count() / width)
    while (results.hasMore) writeReport(reply, read(results))
  }
}

const idOf = (results: StringReader): string => formatStreamId(results.bytes())
const knownOrNull = (number: number): number | null => (number === -1 ? null : number)

const readGroup = (results: StringReader) => ({
  name: results.bytes(),
  lastId: idOf(results),
  consumers: results.integer(),
  pending: results.integer(),
  counts: { 'entries-read': knownOrNull(results.integer()), lag: knownOrNull(results.integer()) },
})

const readConsumer = (results: StringReader) => ({
  name: results.bytes(),
  pending: results.integer(),
  times: { 'seen-time': results.integer(), 'active-time': results.integer() },
  ages: { idle: results.integer(), inactive: results.integer() },
})

const readPending = (results: StringReader) => ({
  id: idOf(results),
  consumer: results.bytes(),
  deliveredMs: results.integer(),
  idleMs: results.integer(),
  deliveries: results.integer(),
})

function listing(code: GroupCommand, read: (results: StringReader) => Report): OneOperation {
  return refusable(
    refusalsOfSubcommand(),
    (args, operation) => void prepareList(args, operation, KEY_AT, code, [], KEY_AT + 1),
    (reply, outcome) => lazyRows(resultsOf(outcome), LISTED_STRINGS, read)(reply),
  )
}

/** Returns the COUNT of XINFO STREAM FULL, which limits each list, or `null` without FULL. */
function fullCount(args: Arguments): number | bigint | null {
  if (args.count === 3) return null
  if (!args.is(3, 'FULL') || (args.count !== 4 && (args.count !== 6 || !args.is(4, 'COUNT'))))
    throw subcommandSyntaxError(args)
  const count = args.count === 6 ? integerArgument(args, 5) : DEFAULT_COUNT
  return count < 0 ? DEFAULT_COUNT : count || ALL
}

function describeGroups(ask: Ask, count: number | bigint): Report {
  return Array.from(rowsOf(ask(GroupCommand.List), readGroup), ({ name, lastId, pending, counts }) => {
    const pendingOf = (...owner: Buffer[]): Report =>
      lazyRows(
        ask(GroupCommand.Pending, name, LOWEST_ID, HIGHEST_ID, count, 0, ...owner),
        PENDING_STRINGS,
        (results) => {
          const { id, consumer, deliveredMs, deliveries } = readPending(results)
          return owner.length === 0 ? [id, consumer, deliveredMs, deliveries] : [id, deliveredMs, deliveries]
        },
      )
    return {
      name,
      'last-delivered-id': lastId,
      ...counts,
      'pel-count': pending,
      pending: pendingOf(),
      consumers: Array.from(rowsOf(ask(GroupCommand.Consumers, name), readConsumer), (consumer) => ({
        name: consumer.name,
        ...consumer.times,
        'pel-count': consumer.pending,
        pending: pendingOf(consumer.name),
      })),
    }
  })
}

const describeStream: AtomicCommand['run'] = (args, execute, reply) => {
  let bytes = 0
  const ask: Ask = (code, ...list) => {
    const outcome = execute(prepareList(args, new Operation(), KEY_AT, code, list))
    if (refusalOf(outcome) !== null) throw new ReplyError(NO_SUCH_KEY)
    const results = resultsOf(outcome).rest()
    bytes += results.length
    if (bytes > MAX_RESULT_BYTES) throw new CacheError('MESSAGE_TOO_LARGE', ERRORS.MESSAGE_TOO_LARGE.meaning)
    return new StringReader(budget.copyForReply(results))
  }
  const head = ask(StreamCommand.Describe)
  const count = fullCount(args)
  const [lastId, maxDeletedId, firstId] = [idOf(head), idOf(head), idOf(head)]
  const [length, nodes, entriesAdded, groups] = [head.integer(), head.integer(), head.integer(), head.integer()]
  const common = {
    length,
    'radix-tree-keys': nodes,
    'radix-tree-nodes': nodes,
    'last-generated-id': lastId,
    'max-deleted-entry-id': maxDeletedId,
    'entries-added': entriesAdded,
    'recorded-first-entry-id': firstId,
  }
  const end = (code: StreamCommand): Report => {
    const entry = ask(code, LOWEST_ID, HIGHEST_ID, 1)
    return entry.hasMore ? () => writeEntry(reply, entry) : null
  }
  if (count === null) {
    const ends = { 'first-entry': end(StreamCommand.Range), 'last-entry': end(StreamCommand.ReverseRange) }
    return writeReport(reply, { ...common, groups, ...ends })
  }
  const entries = ask(StreamCommand.Range, LOWEST_ID, HIGHEST_ID, count)
  writeReport(reply, { ...common, entries: () => writeEntries(reply, entries), groups: describeGroups(ask, count) })
}

const OF_XINFO = { flags: ['readonly'], keys: reads(SUBCOMMAND_KEY), group: 'stream', since: '5.0.0' } as const

export const XINFO: CommandRow = containerRow('XINFO', 'stream', '5.0.0', 'Container for reports about a stream.', [
  {
    ...OF_XINFO,
    name: 'STREAM',
    arity: -3,
    summary: 'Describes a stream. FULL adds its entries, groups, consumers and pending entries.',
    complexity: 'O(log N). With FULL, O(log N) for each returned item.',
    syntax: 'key [FULL [COUNT count]]',
    action: { kind: 'atomic', run: describeStream },
  },
  {
    ...OF_XINFO,
    name: 'GROUPS',
    arity: 3,
    summary: 'Lists the consumer groups of a stream, with their pending entries and their lag.',
    complexity: 'O(log N) for each group.',
    syntax: 'key',
    action: listing(GroupCommand.List, (results) => {
      const { name, consumers, pending, lastId, counts } = readGroup(results)
      return { name, consumers, pending, 'last-delivered-id': lastId, ...counts }
    }),
  },
  {
    ...OF_XINFO,
    name: 'CONSUMERS',
    arity: 4,
    summary: 'Lists the consumers of a group, with their pending entries and idle times.',
    complexity: 'O(log N) for each consumer.',
    syntax: 'key group',
    action: listing(GroupCommand.Consumers, (results) => {
      const { name, pending, ages } = readConsumer(results)
      return { name, pending, ...ages }
    }),
  },
  helpRow('XINFO', 'stream', '5.0.0', [
    'CONSUMERS <key> <group>',
    '    List the consumers of the group.',
    'GROUPS <key>',
    '    List the consumer groups of the stream.',
    'STREAM <key> [FULL [COUNT <count>]]',
    '    Describe the stream.',
  ]),
])
