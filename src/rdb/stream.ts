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
import { type ByteReader, type ByteWriter, MalformedError, NO_BYTES } from '../lib/bytes.ts'
import { listpackOf, readListpack } from './compact-lists.ts'
import { readLength, readLongLength, readString, writeLength, writeRdbString } from './strings.ts'

/** The RDB value types of streams (`rdb.h`), for the stream format versions 1 to 5. */
export const STREAM_TYPES: readonly number[] = [15, 19, 21, 26, 27]

const ID_BYTES = 16
/** The flags of an entry in the listpack of a stream node. */
const DELETED = 1n
const COMMON_FIELDS = 2n

/** An entry of a stream. Its ID has 16 bytes, like all IDs in this file. */
export interface StreamEntry {
  readonly id: Buffer
  /** The names and values of the fields, alternating. */
  readonly fields: readonly Buffer[]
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
  readonly pending: readonly PendingEntry[]
}

export interface StreamGroup {
  readonly name: Buffer
  readonly lastId: Buffer
  /**
   * The number of entries that the group has read, or -1 if unknown. `null` in format version 1,
   * which does not store it.
   */
  readonly entriesRead: number | null
  readonly consumers: readonly StreamConsumer[]
}

export interface StreamCounters {
  /** The highest ID that the stream has ever had, including deleted entries. */
  readonly lastId: Buffer
  readonly maxDeletedId: Buffer
  readonly entriesAdded: number
}

export interface StreamEnd extends StreamCounters {
  readonly groups: readonly StreamGroup[]
}

/**
 * Callbacks that the reader calls before it allocates memory. They throw if the stream is too
 * large.
 */
export interface StreamLimits {
  readonly allowBytes: (length: number) => void
  /** Called for each item in the listpack of a stream node (a block of entries). */
  readonly allowItem: () => void
  /** Called for each group and consumer, and twice for each pending entry. */
  readonly allowGroupPart: () => void
}

/**
 * Reads a stream of one of `STREAM_TYPES`, up to the end of its consumer groups. Throws
 * `MalformedError`. Does not check the order of the IDs.
 */
export function* readStream(
  reader: ByteReader,
  type: number,
  limits: StreamLimits = { allowBytes: () => {}, allowItem: () => {}, allowGroupPart: () => {} },
): Generator<StreamEntry, StreamEnd, undefined> {
  const { allowBytes, allowItem } = limits
  for (let nodes = readLength(reader); nodes > 0; nodes--) {
    const id = readString(reader, allowBytes)
    if (id.length !== ID_BYTES) throw new MalformedError('a node of a stream has no ID')
    const words: Buffer[] = []
    readListpack(readString(reader, allowBytes), (bytes, start, end) => {
      allowItem()
      words.push(bytes.subarray(start, end))
    })
    yield* entriesOf(id, words, allowBytes)
  }
  const version = STREAM_TYPES.indexOf(type) + 1
  const length = readCount(reader)
  const lastId = readId(reader)
  if (version > 1) readId(reader)
  const maxDeletedId = version > 1 ? readId(reader) : idOf(0n, 0n)
  const entriesAdded = version > 1 ? readCount(reader) : length
  return {
    lastId,
    maxDeletedId,
    entriesAdded,
    groups: readAll(reader, limits, () => readGroup(reader, version, limits)),
  }
}

function readGroup(reader: ByteReader, version: number, limits: StreamLimits): StreamGroup {
  const name = readString(reader, limits.allowBytes)
  const lastId = readId(reader)
  const entriesRead = version > 1 ? readCount(reader) : null
  const unowned = new Map<string, PendingEntry>()
  readAll(reader, limits, () => {
    const id = reader.raw(ID_BYTES)
    unowned.set(id.toString('latin1'), { id, deliveredMs: readTime(reader), deliveries: readCount(reader) })
  })
  const takePending = (): PendingEntry => {
    const id = reader.raw(ID_BYTES).toString('latin1')
    const pending = unowned.get(id)
    if (pending === undefined) throw new MalformedError('a consumer has an entry that is not pending in its group')
    unowned.delete(id)
    return pending
  }
  const consumers = readAll(reader, limits, () => {
    const name = readString(reader, limits.allowBytes)
    const seenMs = readTime(reader)
    return {
      name,
      seenMs,
      activeMs: version > 2 ? readTime(reader) : seenMs,
      pending: readAll(reader, limits, takePending),
    }
  })
  // From format version 5 on, a pending entry can have no consumer. Assign such entries to a
  // consumer with an empty name.
  const returned = version > 4 ? readAll(reader, limits, takePending) : []
  if (returned.length > 0) consumers.push({ name: NO_BYTES, seenMs: 0, activeMs: -1, pending: returned })
  if (unowned.size > 0) throw new MalformedError('a pending entry has no consumer')
  return { name, lastId, entriesRead, consumers }
}

/** Reads a count, and then calls `read` that many times. */
function readAll<T>(reader: ByteReader, { allowGroupPart }: StreamLimits, read: () => T): T[] {
  const parts: T[] = []
  for (let left = readLength(reader); left > 0; left--) {
    allowGroupPart()
    parts.push(read())
  }
  return parts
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

function* entriesOf(
  node: Buffer,
  words: readonly Buffer[],
  allowBytes: (length: number) => void,
): Generator<StreamEntry> {
  let at = 0
  const take = (count: number): Buffer[] => {
    if (count < 0 || at + count > words.length) throw new MalformedError('a node of a stream is not complete')
    at += count
    return words.slice(at - count, at)
  }
  const integer = (): bigint => {
    const text = (take(1)[0] as Buffer).toString('latin1', 0, 21)
    if (!/^-?\d{1,19}$/.test(text)) throw new MalformedError('a node of a stream has text in place of a number')
    return BigInt(text)
  }
  take(2)
  const common = take(Number(integer()))
  const commonBytes = common.reduce((sum, { length }) => sum + length, 0)
  take(1)
  while (at < words.length) {
    const flags = integer()
    const ms = BigInt.asUintN(64, node.readBigUInt64BE(0) + integer())
    const sequence = BigInt.asUintN(64, node.readBigUInt64BE(8) + integer())
    const hasCommon = (flags & COMMON_FIELDS) !== 0n
    const own = take(hasCommon ? common.length : 2 * Number(integer()))
    take(1)
    if ((flags & DELETED) !== 0n) continue
    if (own.length === 0) throw new MalformedError('an entry of a stream has no fields')
    if (hasCommon) allowBytes(commonBytes)
    yield { id: idOf(ms, sequence), fields: hasCommon ? own.flatMap((value, i) => [common[i] as Buffer, value]) : own }
  }
}

/**
 * Writes a stream node that contains one entry. `id` has 16 bytes. `fields` has the names and
 * values, alternating.
 */
export function writeStreamNode(writer: ByteWriter, id: Buffer, fields: readonly Buffer[]): void {
  const names = fields.filter((_, i) => i % 2 === 0)
  const values = fields.filter((_, i) => i % 2 === 1)
  writeRdbString(writer, id)
  const entry = [Number(COMMON_FIELDS), 0, 0, ...values, values.length + 3]
  writeRdbString(writer, listpackOf([1, 0, names.length, ...names, 0, ...entry]))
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
export function writeGroupStart(writer: ByteWriter, group: Omit<StreamGroup, 'consumers'>, pending: number): void {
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
