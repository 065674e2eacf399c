/**
 * Node: consecutive entries of a stream in one item. As in Redis, they share the names of their
 * fields and the leading bytes of their IDs. The base ID of a node, which is in its key, is the ID
 * of the first entry that was added to it.
 *
 *     node    u8 entries | u32 sum of `plainBytesOf` | string with the names, as strings | entries
 *     entry   u8 with two lengths | that many last bytes of the milliseconds and of the sequence
 *             number | size | words: the values, or names and values if the size is marked
 *     word    size | bytes, or 4 bits for each character of a number if the size is marked
 *     size    2 x length + mark, in groups of 7 bits from the lowest on
 *
 * No entry depends on another one, so an entry is removed by cutting out its bytes.
 */
import { ByteWriter, compareBytes, copyBytes, NO_BYTES } from '../../lib/bytes.ts'
import { budget, Cost } from '../../model/command-budget.ts'
import { STREAM_ID_BYTES } from '../../model/stream-id.ts'
import { contentStart, int32At, putUint32, StringReader, stringEnd, writeString } from '../item-encoding.ts'

/**
 * The limits for one node (a block of consecutive stream entries), as in Redis. Higher: less
 * memory, but searching and changing a node take longer.
 */
const MAX_ENTRIES = 100
const MAX_BYTES = 4096

const PLAIN_BYTES_AT = 1
const NAMES_AT = 5
const HALF_ID_BYTES = STREAM_ID_BYTES / 2
/**
 * Numeric text in a stream entry is stored with 4 bits per character. These are the first and the
 * last character code that can be packed this way. The range has `-`, `.`, `/` and the digits.
 */
const FIRST_NUMERAL = 0x2d
const LAST_NUMERAL = 0x39
const MAX_NUMBER_LENGTH = 32

const strings = new StringReader()
const names = ByteWriter.scratch()
const words = ByteWriter.scratch()
const decoded = ByteWriter.scratch()

/**
 * Returns the approximate size of a stream entry without compression. `fields` has the entry's
 * field names and values as encoded strings.
 */
export function plainBytesOf(fields: { readonly length: number }): number {
  return STREAM_ID_BYTES + 8 + fields.length
}

/**
 * Returns an upper bound for the bytes that an entry with `fieldBytes` of fields adds to a stream.
 */
export function mostBytesOf(fieldBytes: number): number {
  return 48 + fieldBytes + (fieldBytes >>> 6)
}

/** A cursor over the entries of a node. It is valid until the collection changes. */
export class StreamNode {
  /** The ID of the entry at the cursor. */
  readonly id: Buffer = Buffer.alloc(STREAM_ID_BYTES)
  /** The position of the entry at the cursor in the buffer. */
  at = 0
  #buffer: Buffer = NO_BYTES
  #baseAt = 0
  #start = 0
  #end = 0
  #wordsAt = 0
  #next = 0
  #hasNames = false
  /** The position after the size field that `#readSize` has last read. */
  #afterSize = 0

  /**
   * Opens the node (a block of stream entries) in `buffer[start, end)`, with the cursor before its
   * first entry. `baseAt` is the position of the node's base ID, relative to which the IDs of the
   * entries are stored.
   */
  open(buffer: Buffer, baseAt: number, start: number, end: number): this {
    this.#buffer = buffer
    this.#baseAt = baseAt
    this.#start = start
    this.#end = end
    this.#next = this.#entriesAt
    return this
  }

  get entries(): number {
    return this.#buffer[this.#start] as number
  }

  get plainBytes(): number {
    return int32At(this.#buffer, this.#start + PLAIN_BYTES_AT)
  }

  get #entriesAt(): number {
    return stringEnd(this.#buffer, this.#start + NAMES_AT)
  }

  /** Moves to the next entry. Returns false if there is none. */
  next(): boolean {
    if (this.#next >= this.#end) return false
    this.moveTo(this.#next)
    return true
  }

  /**
   * Moves the cursor to the entry that starts at the byte position `at`. The position must be one
   * at which this cursor has been before.
   */
  moveTo(at: number): void {
    const { id } = this
    const buffer = this.#buffer
    const lengths = buffer[at] as number
    budget.spend(Cost.probe)
    let from = at + 1
    copyBytes(buffer, this.#baseAt, this.#baseAt + STREAM_ID_BYTES, id, 0)
    for (let i = HALF_ID_BYTES - (lengths >>> 4); i < HALF_ID_BYTES; i++) id[i] = buffer[from++] as number
    for (let i = STREAM_ID_BYTES - (lengths & 15); i < STREAM_ID_BYTES; i++) id[i] = buffer[from++] as number
    const size = this.#readSize(from)
    this.at = at
    this.#hasNames = (size & 1) === 1
    this.#wordsAt = this.#afterSize
    this.#next = this.#afterSize + (size >>> 1)
  }

  /**
   * Returns the names and values of the entry at the cursor, as encoded strings. The buffer is
   * reused by the next call.
   */
  fields(): Buffer {
    return this.decodeFields().view()
  }

  /** Like `fields`, but returns the reused writer, which is cheaper than a view. */
  decodeFields(): ByteWriter {
    const buffer = this.#buffer
    let nameAt = contentStart(buffer, this.#start + NAMES_AT)
    decoded.recycle()
    for (let at = this.#wordsAt; at < this.#next; ) {
      budget.spend(Cost.probe)
      if (!this.#hasNames) {
        const nameEnd = stringEnd(buffer, nameAt)
        decoded.raw(buffer, nameAt, nameEnd)
        nameAt = nameEnd
      }
      const size = this.#readSize(at)
      const length = size >>> 1
      at = this.#afterSize
      if ((size & 1) === 0) {
        writeString(decoded, buffer, at, at + length)
        at += length
        continue
      }
      decoded.u8(length)
      for (let i = 0; i < length; i++)
        decoded.u8(FIRST_NUMERAL + (((buffer[at + (i >>> 1)] as number) >>> (4 * (i & 1))) & 15))
      at += (length + 1) >>> 1
    }
    return decoded
  }

  /**
   * Writes a copy of this node (a block of stream entries) to the writer `node`, with one entry
   * appended. Returns false, and writes nothing, if this node is full.
   */
  writeWith(node: ByteWriter, id: Buffer, fields: Buffer): boolean {
    if (isFull(this.entries, this.#end - this.#start, fields)) return false
    return extendNode(node.raw(this.#buffer, this.#start, this.#end), this.#buffer, this.#baseAt, id, fields)
  }

  /**
   * Writes a copy of this node to `node`, leaving out `count` entries from the cursor on. Those
   * entries must exist. Returns their total uncompressed size.
   */
  writeWithout(node: ByteWriter, count: number): number {
    const { at } = this
    let plainBytes = plainBytesOf(this.decodeFields())
    for (let left = count - 1; left > 0 && this.next(); left--) plainBytes += plainBytesOf(this.decodeFields())
    writeHeader(node, this.entries - count, this.plainBytes - plainBytes)
    node.raw(this.#buffer, this.#start + NAMES_AT, at).raw(this.#buffer, this.#next, this.#end)
    return plainBytes
  }

  #readSize(at: number): number {
    let size = 0
    let end = at
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      byte = this.#buffer[end++] as number
      size |= (byte & 0x7f) << shift
    }
    this.#afterSize = end
    return size
  }
}

/** Writes a node with one entry. */
export function writeNode(node: ByteWriter, id: Buffer, fields: Buffer): void {
  collectNames(fields)
  writeHeader(node, 1, plainBytesOf(fields))
  writeString(node, names.buffer, 0, names.length)
  writeEntry(node, id, 0, id, fields, false)
}

/**
 * Appends an entry to the node that the writer holds, unless the node is full. The base ID of the
 * node is at `base[baseAt]`.
 */
export function extendNode(node: ByteWriter, base: Buffer, baseAt: number, id: Buffer, fields: Buffer): boolean {
  const { buffer } = node
  const entries = buffer[0] as number
  if (isFull(entries, node.length, fields)) return false
  collectNames(fields)
  const namesAt = contentStart(buffer, NAMES_AT)
  const hasNames = compareBytes(names.buffer, 0, names.length, buffer, namesAt, stringEnd(buffer, NAMES_AT)) !== 0
  buffer[0] = entries + 1
  putUint32(buffer, PLAIN_BYTES_AT, int32At(buffer, PLAIN_BYTES_AT) + plainBytesOf(fields))
  writeEntry(node, base, baseAt, id, fields, hasNames)
  return true
}

function isFull(entries: number, nodeBytes: number, fields: Buffer): boolean {
  return entries >= MAX_ENTRIES || nodeBytes >= MAX_BYTES || fields.length >= MAX_BYTES
}

function writeHeader(node: ByteWriter, entries: number, plainBytes: number): void {
  const at = node.u8(entries).claim(NAMES_AT - PLAIN_BYTES_AT)
  putUint32(node.buffer, at, plainBytes)
}

function collectNames(fields: Buffer): void {
  names.recycle()
  for (strings.over(fields, 0, fields.length); strings.hasMore; strings.next())
    names.raw(fields, strings.next().at, strings.end)
}

function writeEntry(
  node: ByteWriter,
  base: Buffer,
  baseAt: number,
  id: Buffer,
  fields: Buffer,
  hasNames: boolean,
): void {
  let ms = 0
  let sequence = HALF_ID_BYTES
  while (ms < HALF_ID_BYTES && id[ms] === base[baseAt + ms]) ms++
  while (sequence < STREAM_ID_BYTES && id[sequence] === base[baseAt + sequence]) sequence++
  node.u8(((HALF_ID_BYTES - ms) << 4) | (STREAM_ID_BYTES - sequence))
  node.raw(id, ms, HALF_ID_BYTES).raw(id, sequence, STREAM_ID_BYTES)
  for (strings.over(fields, 0, fields.length); strings.hasMore; ) {
    if (!hasNames) strings.next()
    writeWord(fields, strings.next().start, strings.end)
  }
  writeSize(node, words.length, hasNames)
  node.raw(words.buffer, 0, words.length)
  words.recycle()
}

function writeWord(bytes: Buffer, start: number, end: number): void {
  let isNumber = end - start <= MAX_NUMBER_LENGTH
  for (let at = start; isNumber && at < end; at++)
    isNumber = (bytes[at] as number) >= FIRST_NUMERAL && (bytes[at] as number) <= LAST_NUMERAL
  writeSize(words, end - start, isNumber)
  if (!isNumber) words.raw(bytes, start, end)
  for (let at = start; isNumber && at < end; at += 2) {
    const second = at + 1 < end ? (bytes[at + 1] as number) - FIRST_NUMERAL : 0
    words.u8(((bytes[at] as number) - FIRST_NUMERAL) | (second << 4))
  }
}

function writeSize(writer: ByteWriter, length: number, isMarked: boolean): void {
  let rest = 2 * length + (isMarked ? 1 : 0)
  for (; rest >= 0x80; rest >>>= 7) writer.u8(0x80 | (rest & 0x7f))
  writer.u8(rest)
}
