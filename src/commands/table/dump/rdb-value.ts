/**
 * Values in the format of Redis' DUMP and RESTORE (`rdb.c`):
 *
 *     u8 type | value | u16 version, little-endian | u64 CRC-64 of everything before
 *
 * DUMP writes only the plain RDB types, which Redis can read since version 4.0. A dumped stream
 * needs Redis 5.0, or 7.0 if it has consumer groups. RESTORE reads the RDB types of Redis 2.6 to
 * 7.2, except for those of modules.
 */

import {
  type BuiltCollection,
  buildChecked,
  Collection,
  Groups,
  ItemBuffer,
  MAX_COLLECTION_BYTES,
  Stream,
  StreamBuilder,
  StringReader,
  stringEnd,
} from '../../../collections/index.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../lib/bytes.ts'
import { tableOf } from '../../../lib/codes.ts'
import { budget, Cost } from '../../../model/command-budget.ts'
import { type Entry, isCollection, ValueKind } from '../../../model/entry.ts'
import { CacheError, ERRORS, overLimit } from '../../../model/errors.ts'
import type { CollectionKind } from '../../../model/item.ts'
import { type Each, readIntset, readListpack, readZiplist } from '../../../rdb/compact-lists.ts'
import { Crc64, crc64 } from '../../../rdb/crc64.ts'
import {
  readStreamEnd,
  readStreamEntries,
  STREAM_TYPES,
  writeConsumerStart,
  writeGroupStart,
  writePendingEntry,
  writeStreamEnd,
  writeStreamNode,
} from '../../../rdb/stream.ts'
import { readLength, readString, SHORT_STRING_BYTES, writeLength, writeRdbString } from '../../../rdb/strings.ts'
import { ReplyError } from '../../reply-error.ts'
import { LOWEST_ID } from '../arguments/stream-id-argument.ts'

const VERSION = 8
const STREAM_VERSION = 9
const GROUPS_VERSION = 10
const CHECKSUM_BYTES = 8
const FOOTER_BYTES = 2 + CHECKSUM_BYTES

/**
 * A payload may hold one item per byte, plus this many. Only compression can exceed that, and it
 * would let a small request use the whole command budget.
 */
const MAX_EXTRA_ITEMS = 250_000
const TOO_MANY_ITEMS = overLimit(
  `the value is over the limit of one item per byte plus ${MAX_EXTRA_ITEMS} items for RESTORE: dump it with rdbcompression no`,
)

const TYPE_STRING = 0
const TYPE_LIST = 1
const TYPE_SET = 2
/** The RDB type of a sorted set whose scores are stored as text. */
const TYPE_OLD_SORTED_SET = 3
const TYPE_HASH = 4
const TYPE_SORTED_SET = 5
const TYPE_LIST_ZIPLIST = 10
const TYPE_SET_INTSET = 11
const TYPE_SORTED_SET_ZIPLIST = 12
const TYPE_HASH_ZIPLIST = 13
const TYPE_QUICKLIST = 14
const TYPE_STREAM = 15
const TYPE_HASH_LISTPACK = 16
const TYPE_SORTED_SET_LISTPACK = 17
const TYPE_QUICKLIST_2 = 18
const TYPE_STREAM_2 = 19
const TYPE_SET_LISTPACK = 20

/** Marks a node of a `TYPE_QUICKLIST_2` that is a single element instead of a listpack. */
const PLAIN_NODE = 1

const WRITTEN_TYPES = tableOf(ValueKind, {
  String: TYPE_STRING,
  Json: TYPE_STRING,
  List: TYPE_LIST,
  Set: TYPE_SET,
  Hash: TYPE_HASH,
  SortedSet: TYPE_SORTED_SET,
  Stream: TYPE_STREAM,
})

/**
 * A long value is serialized in parts of this many bytes (`dumpInParts`). Only the last part can be
 * larger.
 */
export const PART_BYTES: number = 16 * 1024

/**
 * Returns the value of an entry as DUMP does. The bytes belong to the command budget, and are valid
 * until the command ends. O(n).
 */
export function dumpValue(entry: Entry): Buffer {
  const dumped = new ItemBuffer(entry.bytes + 2 * FOOTER_BYTES)
  for (const part of dumpInParts(entry)) {
    budget.reserve(part.length * 2 * Cost.byte)
    dumped.addEncoded(part, 0, part.length)
  }
  return dumped.view()
}

/**
 * Serializes a value as DUMP does, and yields the result in parts. Producing one part takes
 * O(`PART_BYTES`), plus copying one item. The entry must not change during the iteration.
 */
export function* dumpInParts({ kind, value, valueStart, valueEnd }: Entry): Generator<Buffer, void, undefined> {
  const sum = new Crc64()
  const newWriter = (): ByteWriter => new ByteWriter(Math.min(valueEnd - valueStart, PART_BYTES) + 64)
  const stream =
    kind === ValueKind.Stream ? new Stream().open(new Collection().open(value, valueStart, valueEnd)) : null
  const hasGroups = stream !== null && stream.groups > 0
  let writer = newWriter().u8(hasGroups ? TYPE_STREAM_2 : (WRITTEN_TYPES[kind] as number))
  const fullParts = function* (): Generator<Buffer, void, undefined> {
    let rest = writer.view()
    for (; rest.length >= PART_BYTES; rest = rest.subarray(PART_BYTES)) {
      sum.update(rest, 0, PART_BYTES)
      yield rest.subarray(0, PART_BYTES)
    }
    writer = newWriter().raw(rest)
  }
  if (stream !== null) {
    for (const _ of dumpStream(stream, () => writer)) if (writer.length >= PART_BYTES) yield* fullParts()
  } else if (isCollection(kind)) {
    const { buffer, items, length } = new Collection().open(value, valueStart, valueEnd)
    writeLength(writer, length)
    for (let more = items.first(); more; more = items.next()) {
      writeRdbString(writer, buffer, items.keyStart, items.keyEnd)
      if (kind === ValueKind.Hash) writeRdbString(writer, buffer, items.valueStart, items.valueEnd)
      else if (kind === ValueKind.SortedSet) writer.raw(buffer, items.valueStart, items.valueEnd)
      if (writer.length >= PART_BYTES) yield* fullParts()
    }
  } else {
    writeRdbString(writer, value, valueStart, valueEnd)
    if (writer.length >= PART_BYTES) yield* fullParts()
  }
  writer.u8(hasGroups ? GROUPS_VERSION : stream === null ? VERSION : STREAM_VERSION).u8(0)
  yield writer.raw(sum.update(writer.view()).digest()).view()
}

/**
 * Writes a stream in the RDB format. Yields after each item, so that the caller can send what was
 * written and replace the writer.
 */
function* dumpStream(stream: Stream, writer: () => ByteWriter): Generator<void, void, undefined> {
  writeLength(writer(), stream.length)
  const words = new StringReader()
  const visitFields = (each: Each): void => {
    for (words.rewind(); words.hasMore; ) each(words.buffer, words.next().start, words.end)
  }
  for (let more = stream.first(); more; more = stream.next()) {
    const fields = stream.entry.fields()
    yield writeStreamNode(
      writer(),
      { id: stream.entry.id, visitFields },
      words.over(fields, 0, fields.length).count() / 2,
    )
  }
  writeStreamEnd(writer(), stream, stream.first() ? stream.entry.id : LOWEST_ID)
  const groups = new Groups(stream)
  for (const group of groups.all()) {
    yield writeGroupStart(writer(), group, group.pending)
    for (const pending of groups.pendingOf(group)) yield writePendingEntry(writer(), pending)
    writeLength(writer(), groups.countConsumers(group))
    for (const consumer of groups.consumersOf(group)) {
      yield writeConsumerStart(writer(), consumer.name, consumer.seenMs, consumer.pending)
      for (const id of groups.idsOf(consumer)) yield void writer().raw(id)
    }
  }
}

/** Whether the checksum of a dumped value is correct. */
export function hasChecksum(payload: Buffer): boolean {
  const end = payload.length - CHECKSUM_BYTES
  return end > 2 && crc64(payload, end).equals(payload.subarray(end))
}

export interface LoadedValue {
  readonly kind: ValueKind
  /** The encoded value. It is valid until the next call of `loadValue`. */
  readonly value: Buffer
}

/**
 * Parses a value in the format of DUMP. Throws `MalformedError` for invalid data, `ReplyError` if
 * an item is longer than `maxItemBytes`, and `CacheError` if the command budget is exceeded. O(n).
 */
export function loadValue(payload: Buffer, maxItemBytes: number = MAX_COLLECTION_BYTES): LoadedValue {
  const loader = new ValueLoader(new ByteReader(payload, 0, payload.length - FOOTER_BYTES), maxItemBytes)
  const type = loader.reader.u8()
  const loaded: LoadedValue =
    type === TYPE_STRING ? { kind: ValueKind.String, value: loader.string() } : loader.collection(type)
  if (loader.reader.remaining > 0) throw new MalformedError('bytes after the value')
  return loaded
}

class ValueLoader {
  readonly reader: ByteReader
  readonly #items: ItemBuffer
  /**
   * The remaining budget, in bytes, for the decompressed strings of the value being restored.
   * Limiting the size of the payload is not enough, because compressed strings can expand greatly.
   */
  #bytesLeft = MAX_COLLECTION_BYTES
  #itemsLeft: number
  readonly #maxItemBytes: number

  constructor(reader: ByteReader, maxItemBytes: number) {
    this.reader = reader
    // A score of 8 bytes gets a length prefix.
    this.#items = new ItemBuffer(Math.ceil((reader.remaining * 9) / 8))
    this.#itemsLeft = reader.remaining + MAX_EXTRA_ITEMS
    this.#maxItemBytes = maxItemBytes
  }

  collection(type: number): LoadedValue {
    const { buffer, start, end, kind, length } = STREAM_TYPES.includes(type)
      ? this.#readStream(type)
      : buildChecked(this.#readItems(type), this.#items.view())
    if (length === 0) throw new MalformedError('the collection is empty')
    return { kind, value: buffer.subarray(start, end) }
  }

  string(): Buffer {
    return readString(this.reader, this.#spend)
  }

  /** Reads the items of a collection into `#items`, and returns its kind. */
  #readItems(type: number): CollectionKind {
    switch (type) {
      case TYPE_LIST:
        this.#strings(this.#length())
        return ValueKind.List
      case TYPE_LIST_ZIPLIST:
        readZiplist(this.string(), this.#add)
        return ValueKind.List
      case TYPE_QUICKLIST:
        for (let left = this.#length(); left > 0; left--) readZiplist(this.string(), this.#add)
        return ValueKind.List
      case TYPE_QUICKLIST_2:
        for (let left = this.#length(); left > 0; left--) {
          if (this.#length() === PLAIN_NODE) this.#strings(1)
          else readListpack(this.string(), this.#add)
        }
        return ValueKind.List
      case TYPE_SET:
        this.#strings(this.#length())
        return ValueKind.Set
      case TYPE_SET_INTSET:
        readIntset(this.string(), this.#add)
        return ValueKind.Set
      case TYPE_SET_LISTPACK:
        readListpack(this.string(), this.#add)
        return ValueKind.Set
      case TYPE_HASH:
        this.#strings(2 * this.#length())
        return ValueKind.Hash
      case TYPE_HASH_ZIPLIST:
        readZiplist(this.string(), this.#add)
        return ValueKind.Hash
      case TYPE_HASH_LISTPACK:
        readListpack(this.string(), this.#add)
        return ValueKind.Hash
      default:
        this.#readScored(type)
        return ValueKind.SortedSet
    }
  }

  #readStream(type: number): BuiltCollection {
    const stream = new StreamBuilder()
    for (const { id, visitFields } of readStreamEntries(this.reader, this.#spend)) {
      this.#items.end = 0
      visitFields(this.#add)
      stream.entry(id, this.#items.view())
    }
    readStreamEnd(this.reader, type, this.#spend, stream)
    return stream.finish()
  }

  #readScored(type: number): void {
    let isScore = false
    const add = (bytes: Buffer, start: number, end: number): void => {
      if (isScore) this.#score(bytes.toString('latin1', start, end))
      else this.#add(bytes, start, end)
      isScore = !isScore
    }
    if (type === TYPE_SORTED_SET_LISTPACK) readListpack(this.string(), add)
    else if (type === TYPE_SORTED_SET_ZIPLIST) readZiplist(this.string(), add)
    else if (type === TYPE_SORTED_SET || type === TYPE_OLD_SORTED_SET) {
      for (let left = this.#length(); left > 0; left--) {
        budget.spend(Cost.probe)
        this.#strings(1)
        if (type === TYPE_OLD_SORTED_SET) this.#oldScore()
        else this.#score(this.reader.buffer.readDoubleLE(this.reader.skip(8)))
      }
    } else throw new MalformedError(`there is no type ${type}`)
  }

  #score(score: number | string): void {
    const value = score === 'inf' ? Infinity : score === '-inf' ? -Infinity : Number(score)
    if (Number.isNaN(value)) throw new MalformedError('a score is no number')
    if (typeof score === 'string') budget.spend(Cost.number)
    this.#items.addDouble(value)
  }

  #oldScore(): void {
    const length = this.reader.u8()
    if (length === 254) this.#score(Infinity)
    else if (length === 255) this.#score(-Infinity)
    else this.#score(this.reader.raw(length).toString('latin1'))
  }

  #strings(count: number): void {
    const { reader } = this
    const { buffer } = reader
    const shortBytes = Math.min(SHORT_STRING_BYTES, this.#maxItemBytes)
    for (let left = count; left > 0; ) {
      // Short strings have the same encoding in a collection, so they are copied together.
      let end = reader.at
      for (; left > 0 && (buffer[end] ?? shortBytes) < shortBytes; left--) end = stringEnd(buffer, end)
      this.#items.addEncoded(buffer, reader.skip(end - reader.at), end)
      if (left-- === 0) return
      const bytes = this.string()
      this.#add(bytes, 0, bytes.length)
    }
  }

  readonly #add: Each = (bytes, start, end) => {
    budget.spend(Cost.probe)
    if (--this.#itemsLeft < 0) throw new ReplyError(TOO_MANY_ITEMS)
    this.#checkItem(end - start)
    this.#items.addString(bytes, start, end)
  }

  #checkItem(bytes: number): void {
    if (bytes > this.#maxItemBytes)
      throw new ReplyError(
        overLimit(`an item has ${bytes} bytes, over the limit of ${this.#maxItemBytes} (maxValueBytes)`),
      )
  }

  #length(): number {
    return readLength(this.reader)
  }

  readonly #spend = (length: number): void => {
    this.#bytesLeft -= length
    if (this.#bytesLeft < 0) throw new CacheError('COLLECTION_TOO_LARGE', ERRORS.COLLECTION_TOO_LARGE.meaning)
    budget.spend(Cost.probe + length * Cost.byte)
  }
}
