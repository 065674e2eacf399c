/**
 * Streams in the format of Redis (`rdb.c`, `t_stream.c`), for DUMP and RDB files:
 *
 *     stream    number of nodes x (ID | listpack) | number of entries | last ID |
 *               from version 2 on: first ID, highest deleted ID, entries added | number x group
 *     group     name | last ID | from version 2 on: entries read | number x pending entry |
 *               number x consumer | from version 5 on: number x ID without a consumer
 *     pending   ID in 16 bytes | time of the delivery | deliveries
 *     consumer  name | time seen | from version 3 on: time active | number x ID in 16 bytes
 *     listpack  entries | deleted entries | number of common fields | these fields | 0 | entries
 *     entry     flags | ms and sequence number, relative to the node | values of the common
 *               fields, or the number of fields and each with its value | number of its parts
 */
import { ByteReader, type ByteWriter, compareBytes, MalformedError, NO_BYTES } from '../lib/bytes.ts'
import { type Each, ListpackReader, ListpackWriter } from './compact-lists.ts'
import { readLength, readLongLength, readString, writeLength, writeRdbString } from './strings.ts'

/** The RDB value types of streams (`rdb.h`), for the stream format versions 1 to 5. */
export const STREAM_TYPES: readonly number[] = [15, 19, 21, 26, 27]

const ID_BYTES = 16
/** The flags of an entry in the listpack of a stream node. */
const DELETED = 1
const COMMON_FIELDS = 2

const listpack = new ListpackWriter()

/** An entry of a stream. Its ID has 16 bytes, like all IDs in this file. */
export interface StreamEntry {
  readonly id: Buffer
  /** Calls `each` with the names and values of the fields, alternating. */
  readonly visitFields: (each: Each) => void
}

export interface PendingEntry {
  readonly id: Buffer
  readonly deliveredMs: number
  readonly deliveries: number
}

export interface StreamConsumer {
  readonly name: Buffer
  readonly seenMs: number
  readonly activeMs: number
}

export interface StreamGroup {
  readonly name: Buffer
  readonly lastId: Buffer
  /**
   * The number of entries that the group has read, or -1 if unknown. `null` in format version 1,
   * which does not store it.
   */
  readonly entriesRead: number | null
}

export interface StreamCounters {
  /** The highest ID that the stream has ever had, including deleted entries. */
  readonly lastId: Buffer
  readonly maxDeletedId: Buffer
  readonly entriesAdded: number
}

/**
 * Gets what follows the entries of a stream. A consumer belongs to the last group, and a pending
 * entry to the last consumer. The parameter `pending` is the number of such entries.
 */
export interface StreamEndVisitor {
  counters(counters: StreamCounters): void
  group(group: StreamGroup, pending: number): void
  consumer(consumer: StreamConsumer, pending: number): void
  pending(entry: PendingEntry): void
}

/** Gets the length of each string before memory is allocated, and throws if it is too large. */
type Allow = (length: number) => void

/** Reads the entries of a stream. Throws `MalformedError`. Does not check the order of the IDs. */
export function* readStreamEntries(reader: ByteReader, allow: Allow): Generator<StreamEntry, void, undefined> {
  for (let nodes = readLength(reader); nodes > 0; nodes--) {
    const base = readString(reader, allow)
    if (base.length !== ID_BYTES) throw new MalformedError('a node of a stream has no ID')
    const node = readString(reader, allow)
    const words = new ListpackReader(node).next().next()
    const names = Number(nextInteger(words))
    const namesAt = skipWords(words, names)
    while (words.hasMore) {
      // A deleted entry takes time too, but never reaches the caller.
      allow(0)
      const flags = Number(nextInteger(words))
      const id = relativeId(base, nextInteger(words), nextInteger(words))
      const hasCommon = (flags & COMMON_FIELDS) !== 0
      const fields = hasCommon ? names : Number(nextInteger(words))
      const at = skipWords(words, hasCommon ? fields : 2 * fields)
      if ((flags & DELETED) !== 0) continue
      if (fields === 0) throw new MalformedError('an entry of a stream has no fields')
      const visitFields = (each: Each): void => {
        const values = new ListpackReader(node, at)
        const keys = hasCommon ? new ListpackReader(node, namesAt) : values
        for (let left = fields; left > 0; left--) {
          keys.next().give(each)
          values.next().give(each)
        }
      }
      yield { id, visitFields }
    }
  }
}

function nextInteger(words: ListpackReader): number | bigint {
  const { integer } = words.next()
  if (integer === null) throw new MalformedError('a node of a stream has text in place of a number')
  return integer
}

/** Skips `count` words and the number after them. Returns the position of the first word. */
function skipWords(words: ListpackReader, count: number): number {
  if (count < 0) throw new MalformedError('a node of a stream has a negative count')
  const { at } = words
  for (let left = count; left >= 0; left--) words.next()
  return at
}

function relativeId(base: Buffer, ms: number | bigint, sequence: number | bigint): Buffer {
  if (ms === 0 && sequence === 0) return base
  return idOf(
    BigInt.asUintN(64, base.readBigUInt64BE(0) + BigInt(ms)),
    BigInt.asUintN(64, base.readBigUInt64BE(8) + BigInt(sequence)),
  )
}

/**
 * Reads what follows the entries in a stream of one of `STREAM_TYPES`, up to the end of its
 * consumer groups. Throws `MalformedError`.
 */
export function readStreamEnd(reader: ByteReader, type: number, allow: Allow, visitor: StreamEndVisitor): void {
  const version = STREAM_TYPES.indexOf(type) + 1
  const length = readCount(reader)
  const lastId = readId(reader)
  if (version > 1) readId(reader)
  const maxDeletedId = version > 1 ? readId(reader) : idOf(0n, 0n)
  visitor.counters({ lastId, maxDeletedId, entriesAdded: version > 1 ? readCount(reader) : length })
  for (let left = readLength(reader); left > 0; left--) readGroup(reader, version, allow, visitor)
}

function readGroup(reader: ByteReader, version: number, allow: Allow, visitor: StreamEndVisitor): void {
  const name = readString(reader, allow)
  const group = { name, lastId: readId(reader), entriesRead: version > 1 ? readCount(reader) : null }
  const unowned = new PendingEntries(reader)
  visitor.group(group, unowned.count)
  const readOwned = (consumer: StreamConsumer, count: number): void => {
    visitor.consumer(consumer, count)
    for (let left = count; left > 0; left--) visitor.pending(unowned.take(reader.raw(ID_BYTES)))
  }
  for (let left = readLength(reader); left > 0; left--) {
    const name = readString(reader, allow)
    const seenMs = readTime(reader)
    readOwned({ name, seenMs, activeMs: version > 2 ? readTime(reader) : seenMs }, readLength(reader))
  }
  // From format version 5 on, a pending entry can have no consumer. Assign such entries to a
  // consumer with an empty name.
  const returned = version > 4 ? readLength(reader) : 0
  if (returned > 0) readOwned({ name: NO_BYTES, seenMs: 0, activeMs: -1 }, returned)
  if (unowned.count > 0) throw new MalformedError('a pending entry has no consumer')
}

/** The pending entries of a group. They are searched in the dump, which has them sorted by ID. */
class PendingEntries {
  /** The number of entries that have not been taken. */
  count: number
  readonly #buffer: Buffer
  /** The position of each entry. It is negated when the entry is taken. */
  readonly #starts: number[] = []
  #next = 0

  constructor(reader: ByteReader) {
    this.#buffer = reader.buffer
    this.count = readLength(reader)
    for (let left = this.count; left > 0; left--) {
      this.#starts.push(reader.skip(ID_BYTES + 8))
      readLength(reader)
    }
  }

  /** A binary search that first tries the entry after the last one taken. */
  take(id: Buffer): PendingEntry {
    const starts = this.#starts
    for (let low = 0, high = starts.length, i = Math.min(this.#next, high - 1); low < high; i = (low + high) >>> 1) {
      const at = Math.abs(starts[i] as number)
      const order = compareBytes(this.#buffer, at, at + ID_BYTES, id, 0, ID_BYTES)
      if (order < 0) low = i + 1
      else if (order > 0 || starts[i] !== at) high = i
      else {
        starts[i] = -at
        this.#next = i + 1
        this.count--
        const rest = new ByteReader(this.#buffer, at + ID_BYTES)
        return { id, deliveredMs: readTime(rest), deliveries: readCount(rest) }
      }
    }
    throw new MalformedError('a consumer has an entry that is not pending in its group')
  }
}

function readId(reader: ByteReader): Buffer {
  return idOf(readLongLength(reader), readLongLength(reader))
}

function readCount(reader: ByteReader): number {
  return safeNumber(BigInt.asIntN(64, readLongLength(reader)))
}

function readTime(reader: ByteReader): number {
  return safeNumber(reader.buffer.readBigInt64LE(reader.skip(8)))
}

function safeNumber(value: bigint): number {
  return Math.max(-1, Math.min(Number.MAX_SAFE_INTEGER, Number(value)))
}

function idOf(ms: bigint, sequence: bigint): Buffer {
  const id = Buffer.allocUnsafe(ID_BYTES)
  id.writeBigUInt64BE(sequence, id.writeBigUInt64BE(ms))
  return id
}

/** Writes a stream node that contains one entry, which has `fields` fields. */
export function writeStreamNode(writer: ByteWriter, { id, visitFields }: StreamEntry, fields: number): void {
  let isWanted = false
  const addEveryOther: Each = (bytes, start, end) => {
    isWanted = !isWanted
    if (isWanted) listpack.string(bytes, start, end)
  }
  listpack.begin().integer(1).integer(0).integer(fields)
  visitFields(addEveryOther)
  listpack.integer(0).integer(COMMON_FIELDS).integer(0).integer(0)
  isWanted = true
  visitFields(addEveryOther)
  writeRdbString(writer, id)
  writeRdbString(writer, listpack.integer(fields + 3).end())
}

/**
 * Writes the part of a stream that follows its entries. The last field written is the number of
 * consumer groups. A stream with groups is written in format version 2, which has the counters from
 * which Redis computes a group's lag. Any other stream is written in version 1.
 */
export function writeStreamEnd(
  writer: ByteWriter,
  stream: StreamCounters & { readonly length: number; readonly groups: number },
  firstId: Buffer,
): void {
  writeLength(writer, stream.length)
  writeId(writer, stream.lastId)
  if (stream.groups > 0) {
    writeId(writer, firstId)
    writeId(writer, stream.maxDeletedId)
    writeLength(writer, stream.entriesAdded)
  }
  writeLength(writer, stream.groups)
}

/**
 * Writes the start of a consumer group in stream format version 2, up to and including the number
 * of its pending entries.
 */
export function writeGroupStart(writer: ByteWriter, group: StreamGroup, pending: number): void {
  writeRdbString(writer, group.name)
  writeId(writer, group.lastId)
  writeLength(writer, BigInt.asUintN(64, BigInt(group.entriesRead ?? -1)))
  writeLength(writer, pending)
}

export function writePendingEntry(writer: ByteWriter, { id, deliveredMs, deliveries }: PendingEntry): void {
  writeTime(writer.raw(id), deliveredMs)
  writeLength(writer, BigInt.asUintN(64, BigInt(deliveries)))
}

/**
 * Writes the start of a consumer in stream format version 2, up to and including the number of its
 * pending entries.
 */
export function writeConsumerStart(writer: ByteWriter, name: Buffer, seenMs: number, pending: number): void {
  writeRdbString(writer, name)
  writeTime(writer, seenMs)
  writeLength(writer, pending)
}

function writeId(writer: ByteWriter, id: Buffer): void {
  writeLength(writer, id.readBigUInt64BE(0))
  writeLength(writer, id.readBigUInt64BE(8))
}

function writeTime(writer: ByteWriter, ms: number): void {
  const at = writer.claim(8)
  writer.buffer.writeBigInt64LE(BigInt(ms), at)
}
