/**
 * Stores a dumped collection item by item (RPUSH, SADD and so on) if the server refuses RESTORE,
 * because the dump is larger than an argument may be or has an unknown format. Other clients can
 * see a part of the collection until the last command.
 */
import { type Argument, type JackdawClient, ServerError } from '../../../packages/client/src/index.ts'
import { ByteReader, MalformedError } from '../../lib/bytes.ts'
import { SeededRandom, shuffle } from '../../lib/random.ts'
import { formatStreamId, STREAM_ID_BYTES } from '../../model/stream-id.ts'
import { readIntset, readListpack, readZiplist, readZipmap } from '../../rdb/compact-lists.ts'
import { crc64 } from '../../rdb/crc64.ts'
import {
  type PendingEntry,
  readStreamEnd,
  readStreamEntries,
  STREAM_TYPES,
  type StreamConsumer,
  type StreamCounters,
  type StreamEntry,
  type StreamGroup,
} from '../../rdb/stream.ts'
import { readLength, readString } from '../../rdb/strings.ts'
import { isTooLarge } from '../foreign-server.ts'
import type { DumpEntry } from './dump-line.ts'
import { FOOTER_BYTES } from './rdb-types.ts'

/** The command arguments that add one item, such as a field and its value. */
type Words = readonly (Buffer | string)[]
/**
 * One item of a collection. `null` stands for a hash field that is left out because it has its own
 * expiry.
 */
type Item = Words | null
type ReadItems = (reader: ByteReader) => Iterable<Item>

interface WholeGroup extends StreamGroup {
  readonly consumers: (StreamConsumer & { readonly pending: PendingEntry[] })[]
}

interface StreamEnd extends StreamCounters {
  readonly groups: readonly WholeGroup[]
}

const CHECKSUM_BYTES = 8
const PLAIN_NODE = 1
/**
 * Limits for the size and the number of the items that are added with one command. The server
 * executes a command without interruption, so a larger command would delay other clients.
 */
const BYTES_AT_A_TIME = 128 * 1024
const ITEMS_AT_A_TIME = 1000

const string = (reader: ByteReader): Buffer => readString(reader, () => {})

/** Returns a reader that reads a count, and then calls `read` that many times. */
function counted(read: ReadItems): ReadItems {
  return function* (reader) {
    for (let left = readLength(reader); left > 0; left--) yield* read(reader)
  }
}

/**
 * Returns a reader that reads a count and then that many items, and yields the items in random
 * order. A dump lists the elements of sets and hashes sorted by their hash values. The server keeps
 * the elements in a tree with the same order. Inserting them sorted would leave all its leaves half
 * full, and the collection would need 40 % more memory.
 */
function shuffled(read: (reader: ByteReader) => readonly Item[]): ReadItems {
  return function* (reader) {
    const starts: number[] = []
    for (let left = readLength(reader); left > 0; left--) {
      starts.push(reader.at)
      read(reader)
    }
    for (const start of shuffle(new SeededRandom(1), starts)) yield* read(new ByteReader(reader.buffer, start))
  }
}

/**
 * Returns a reader for a compact encoding (listpack, ziplist, zipmap or intset) in one string. Each
 * item consists of `width` elements.
 */
function compact(read: typeof readListpack, width = 1, itemOf = (words: Buffer[]): Item => words): ReadItems {
  return function* (reader) {
    const words: Buffer[] = []
    read(string(reader), (bytes, start, end) => words.push(bytes.subarray(start, end)))
    if (words.length % width !== 0) throw new MalformedError('its last item is incomplete')
    for (let at = 0; at < words.length; at += width) yield itemOf(words.slice(at, at + width))
  }
}

/**
 * Returns a reader that skips 8 bytes and then calls `read`. In a Redis dump, a hash with expiring
 * fields begins with 8 bytes that hold the earliest expiry of its fields.
 */
function afterExpiry(read: ReadItems): ReadItems {
  return (reader) => {
    reader.skip(8)
    return read(reader)
  }
}

const plain = (reader: ByteReader): Item[] => [[string(reader)]]
const scoreFirst = (words: Buffer[]): Item => words.reverse()

function scored(readScore: (reader: ByteReader) => string): ReadItems {
  return counted((reader) => {
    const element = string(reader)
    return [[readScore(reader), element]]
  })
}

function binaryScore(reader: ByteReader): string {
  const score = reader.buffer.readDoubleLE(reader.skip(8))
  return Object.is(score, -0) ? '-0' : String(score).replace('Infinity', 'inf')
}

function textScore(reader: ByteReader): string {
  const length = reader.u8()
  return length === 254 ? 'inf' : length === 255 ? '-inf' : reader.raw(length).toString('latin1')
}

const valkeyExpiringField: ReadItems = (reader) => {
  const item = [string(reader), string(reader)]
  return [reader.buffer.readBigInt64LE(reader.skip(8)) === -1n ? item : null]
}

const redisExpiringField: ReadItems = (reader) => {
  const expires = readLength(reader) !== 0
  const item = [string(reader), string(reader)]
  return [expires ? null : item]
}

/**
 * For each type of `rdb-types.ts` that Jackdaw has, except streams: the command that adds items,
 * and the reader of the items.
 */
const TYPES: Readonly<Record<number, readonly [string, ReadItems]>> = {
  1: ['RPUSH', counted(plain)],
  2: ['SADD', shuffled(plain)],
  3: ['ZADD', scored(textScore)],
  4: ['HSET', shuffled((reader) => [[string(reader), string(reader)]])],
  5: ['ZADD', scored(binaryScore)],
  9: ['HSET', compact(readZipmap, 2)],
  10: ['RPUSH', compact(readZiplist)],
  11: ['SADD', compact(readIntset)],
  12: ['ZADD', compact(readZiplist, 2, scoreFirst)],
  13: ['HSET', compact(readZiplist, 2)],
  14: ['RPUSH', counted(compact(readZiplist))],
  16: ['HSET', compact(readListpack, 2)],
  17: ['ZADD', compact(readListpack, 2, scoreFirst)],
  18: ['RPUSH', counted((reader) => (readLength(reader) === PLAIN_NODE ? plain : compact(readListpack))(reader))],
  20: ['SADD', compact(readListpack)],
  22: ['HSET', counted(valkeyExpiringField)],
  24: ['HSET', afterExpiry(counted(redisExpiringField))],
  25: ['HSET', afterExpiry(compact(readListpack, 3, (words) => (`${words[2]}` === '0' ? words.slice(0, 2) : null)))],
}

/**
 * Replaces the key's value with the dumped collection, item by item. Returns the number of stored
 * items, and the number of hash fields that were left out because they have their own expiry. If
 * stored, such fields would never expire. For a damaged dump, throws `MalformedError` before
 * anything is changed.
 */
export async function storeByItems(
  client: JackdawClient,
  entry: DumpEntry,
): Promise<{ readonly stored: number; readonly expiring: number }> {
  const { key, value } = entry
  const [command, read] = TYPES[value[0] as number] as (typeof TYPES)[number]
  const counts = check(value, read)
  if (counts.stored === 0) return counts
  const add = async (items: readonly Words[]): Promise<void> => {
    try {
      await sendPart(client, entry, [[command, key, ...items.flat()]])
    } catch (error) {
      // The server's `maxValueBytes` limits the total size of the items in one command. If the
      // items exceed it, split them into two halves and send each half separately.
      if (items.length === 1 || !isTooLarge(error)) throw error
      await add(items.slice(0, items.length >> 1))
      await add(items.slice(items.length >> 1))
    }
  }
  await replace(client, key, partsOf(read(readerOf(value))), add)
  return counts
}

export function isStream(dumped: Buffer): boolean {
  return STREAM_TYPES.includes(dumped[0] ?? -1)
}

/**
 * Replaces the key by the dumped stream, with its consumer groups. The idle times of consumers
 * start again at 0. Throws `MalformedError` before anything is changed.
 */
export async function storeStream(client: JackdawClient, entry: DumpEntry): Promise<void> {
  const { key, value } = entry
  checkSum(value)
  const commands = streamCommands(
    key,
    readStreamEntries(readerOf(value), () => {}),
    endOfStream(value),
  )
  await replace(client, key, partsOf(commands), (part) => sendPart(client, entry, part))
}

/** Checks a dumped stream, and returns what follows its entries. */
function endOfStream(value: Buffer): StreamEnd {
  const reader = readerOf(value)
  const groups: WholeGroup[] = []
  let end!: StreamEnd
  for (const _ of readStreamEntries(reader, () => {}));
  readStreamEnd(reader, value[0] as number, () => {}, {
    counters: (counters) => {
      end = { ...counters, groups }
    },
    group: (group) => groups.push({ ...group, consumers: [] }),
    consumer: (consumer) => groups.at(-1)?.consumers.push({ ...consumer, pending: [] }),
    pending: (entry) => groups.at(-1)?.consumers.at(-1)?.pending.push(entry),
  })
  return end
}

function* streamCommands(key: Buffer, entries: Iterable<StreamEntry>, end: StreamEnd): Generator<Words> {
  const allPending = end.groups.flatMap(({ consumers }) => consumers.flatMap(({ pending }) => pending))
  const pendingIds = allPending.map(({ id }) => id).sort((a, b) => b.compare(a))
  // XCLAIM works only for a stream entry that exists. So if an entry is still pending but was
  // deleted from the stream, a placeholder with its ID is added, claimed, and deleted again.
  const placeholders: string[] = []
  let last: Buffer = Buffer.alloc(STREAM_ID_BYTES)
  const addPlaceholders = function* (before: Buffer | null): Generator<Words> {
    while (pendingIds.length > 0 && (before === null || before.compare(pendingIds.at(-1) as Buffer) > 0)) {
      const id = pendingIds.pop() as Buffer
      if (id.compare(last) <= 0) continue
      last = id
      placeholders.push(formatStreamId(id))
      yield ['XADD', key, formatStreamId(id), '', '']
    }
  }
  for (const { id, visitFields } of entries) {
    const fields: Buffer[] = []
    visitFields((bytes, start, stop) => fields.push(bytes.subarray(start, stop)))
    yield* addPlaceholders(id)
    last = id
    yield ['XADD', key, formatStreamId(id), ...fields]
  }
  yield* addPlaceholders(null)
  if (formatStreamId(last) === '0-0') yield ['XADD', key, 'MAXLEN', '0', '0-1', '', '']
  for (const group of end.groups) yield* groupCommands(key, group)
  for (const id of placeholders) yield ['XDEL', key, id]
  // Redis before 7.0 rejects the XSETID arguments ENTRIESADDED and MAXDELETEDID. So they are sent
  // only if the dump is evidently from 7.0 or later, because a consumer group in it has an
  // `entriesRead` counter.
  const hasCounters = end.groups.some(({ entriesRead }) => entriesRead !== null)
  const counters = ['ENTRIESADDED', String(end.entriesAdded), 'MAXDELETEDID', formatStreamId(end.maxDeletedId)]
  yield ['XSETID', key, formatStreamId(end.lastId), ...(hasCounters ? counters : [])]
}

function* groupCommands(key: Buffer, { name, lastId, entriesRead, consumers }: WholeGroup): Generator<Words> {
  const counter = entriesRead === null ? [] : ['ENTRIESREAD', String(entriesRead)]
  yield ['XGROUP', 'CREATE', key, name, formatStreamId(lastId), ...counter]
  for (const consumer of consumers) {
    yield ['XGROUP', 'CREATECONSUMER', key, name, consumer.name]
    for (const { id, deliveredMs, deliveries } of consumer.pending) {
      const options = ['TIME', String(deliveredMs), 'RETRYCOUNT', String(deliveries), 'FORCE', 'JUSTID']
      yield ['XCLAIM', key, name, consumer.name, '0', formatStreamId(id), ...options]
    }
  }
}

/**
 * Deletes the key, and then stores a collection in several parts. If a part fails, deletes the key
 * again, so that no incomplete collection remains.
 */
async function replace(
  client: JackdawClient,
  key: Buffer,
  parts: Iterable<readonly Words[]>,
  store: (part: readonly Words[]) => Promise<void>,
): Promise<void> {
  await client.delete(key)
  try {
    for (const part of parts) await store(part)
  } catch (error) {
    await client.delete(key)
    throw error
  }
}

async function sendPart(
  client: JackdawClient,
  { key, expiresAtMs }: DumpEntry,
  commands: readonly (readonly Argument[])[],
): Promise<void> {
  // Set the key's expiry with each part of the collection, so that an interrupted import leaves no
  // key without its expiry.
  const expiry = expiresAtMs === null ? [] : [['PEXPIREAT', key, expiresAtMs]]
  const replies = await client.pipeline([...commands, ...expiry])
  const refusal = replies.find((reply) => reply instanceof ServerError)
  if (refusal !== undefined) throw refusal
}

function readerOf(value: Buffer): ByteReader {
  return new ByteReader(value, 1, value.length - FOOTER_BYTES)
}

function checkSum(value: Buffer): void {
  const end = value.length - CHECKSUM_BYTES
  if (value.length <= FOOTER_BYTES || !crc64(value, end).equals(value.subarray(end)))
    throw new MalformedError('its checksum is wrong')
}

function check(value: Buffer, read: ReadItems): { readonly stored: number; readonly expiring: number } {
  checkSum(value)
  const counts = { stored: 0, expiring: 0 }
  const reader = readerOf(value)
  for (const item of read(reader)) counts[item === null ? 'expiring' : 'stored']++
  if (reader.remaining > 0) throw new MalformedError('bytes follow after its end')
  if (counts.stored + counts.expiring === 0) throw new MalformedError('it has no items')
  return counts
}

/** Groups the items into one list for each command. A large item gets a command of its own. */
function* partsOf(items: Iterable<Item>): Generator<Words[], void, undefined> {
  let part: Words[] = []
  let bytes = 0
  for (const item of items) {
    if (item === null) continue
    const itemBytes = item.reduce((sum, word) => sum + word.length, 0)
    if (part.length >= ITEMS_AT_A_TIME || (part.length > 0 && bytes + itemBytes > BYTES_AT_A_TIME)) {
      yield part
      part = []
      bytes = 0
    }
    part.push(item)
    bytes += itemBytes
  }
  yield part
}
