/**
 * Streams in the format of Redis (`rdb.c`, `t_stream.c`), for DUMP and RDB files:
 *
 *     stream    number of nodes x (ID | listpack) | number of entries | last ID |
 *               from version 2 on: 5 further numbers | number of consumer groups | ...
 *     listpack  entries | deleted entries | number of common fields | these fields | 0 | entries
 *     entry     flags | ms and sequence number, relative to the node | values of the common
 *               fields, or the number of fields and each with its value | number of its parts
 */
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { listpackOf, readListpack } from './compact-lists.ts'
import { readLength, readLongLength, readString, writeLength, writeRdbString } from './strings.ts'

/** The types of `rdb.h`, from version 1 on. */
export const STREAM_TYPES: readonly number[] = [15, 19, 21, 26, 27]

const ID_BYTES = 16
/** Flags of an entry. */
const DELETED = 1n
const COMMON_FIELDS = 2n

export interface StreamId {
  readonly ms: bigint
  readonly sequence: bigint
}

export interface StreamEntry extends StreamId {
  /** Fields and values alternate. */
  readonly fields: readonly Buffer[]
}

export interface StreamEnd {
  /** The highest ID so far, also of deleted entries. */
  readonly last: StreamId
  readonly groups: number
}

/** Both functions throw if a value is too large. They are called before memory is allocated. */
export interface StreamLimits {
  readonly allowBytes: (length: number) => void
  readonly allowItem: () => void
}

/**
 * Reads a stream of one of `STREAM_TYPES`, and stops before its first consumer group. Throws
 * `MalformedError`. Does not check the order of the IDs.
 */
export function* readStream(
  reader: ByteReader,
  type: number,
  { allowBytes, allowItem }: StreamLimits = { allowBytes: () => {}, allowItem: () => {} },
): Generator<StreamEntry, StreamEnd, undefined> {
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
  readLength(reader)
  const last = { ms: readLongLength(reader), sequence: readLongLength(reader) }
  for (let left = type === STREAM_TYPES[0] ? 0 : 5; left > 0; left--) readLength(reader)
  return { last, groups: readLength(reader) }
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
    yield { ms, sequence, fields: hasCommon ? own.flatMap((value, i) => [common[i] as Buffer, value]) : own }
  }
}

/** Writes a node with one entry. `id` has 16 bytes. Fields and values alternate. */
export function writeStreamNode(writer: ByteWriter, id: Buffer, fields: readonly Buffer[]): void {
  const names = fields.filter((_, i) => i % 2 === 0)
  const values = fields.filter((_, i) => i % 2 === 1)
  writeRdbString(writer, id)
  const entry = [Number(COMMON_FIELDS), 0, 0, ...values, values.length + 3]
  writeRdbString(writer, listpackOf([1, 0, names.length, ...names, 0, ...entry]))
}

/** Writes what follows the nodes of a stream of version 1. `lastId` has 16 bytes. */
export function writeStreamEnd(writer: ByteWriter, entries: number, lastId: Buffer): void {
  writeLength(writer, entries)
  writeLength(writer, lastId.readBigUInt64BE(0))
  writeLength(writer, lastId.readBigUInt64BE(8))
  writeLength(writer, 0)
}
