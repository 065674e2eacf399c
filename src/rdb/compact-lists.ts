/**
 * Reads the compact formats in which Redis stores the items of small collections: listpacks
 * (`listpack.c`), ziplists (`ziplist.c`, until Redis 6), zipmaps (`zipmap.c`, until Redis 2.4) and
 * intsets (`intset.c`). Each reader calls `each` with the strings in order, and with integers as
 * text. All throw `MalformedError`.
 */
import { ByteReader, ByteWriter, MalformedError } from '../lib/bytes.ts'

export type Each = (bytes: Buffer, start: number, end: number) => void

const END = 0xff
const LISTPACK_HEADER_BYTES = 6
const ZIPLIST_HEADER_BYTES = 10
const LONG_LENGTH = 0xfe

function eachInteger(each: Each, value: number | bigint): void {
  const text = Buffer.from(String(value))
  each(text, 0, text.length)
}

/** Reads a little-endian integer of 1 to 8 bytes. */
function integer(reader: ByteReader, bytes: number): number | bigint {
  const at = reader.skip(bytes)
  return bytes === 8 ? reader.buffer.readBigInt64LE(at) : reader.buffer.readIntLE(at, bytes)
}

function eachString(each: Each, reader: ByteReader, length: number): void {
  const start = reader.skip(length)
  each(reader.buffer, start, start + length)
}

export function readListpack(bytes: Buffer, each: Each): void {
  for (const items = new ListpackReader(bytes); items.hasMore; ) items.next().give(each)
}

/** A cursor over the items of a listpack. */
export class ListpackReader {
  /** The current item if it is an integer. Otherwise `null`. */
  integer: number | bigint | null = null
  readonly #reader: ByteReader
  #start = 0
  #end = 0

  /** `at` is the position of the first item to read. */
  constructor(bytes: Buffer, at: number = LISTPACK_HEADER_BYTES) {
    this.#reader = new ByteReader(bytes)
    this.#reader.skip(at)
  }

  /** The position of the next item. */
  get at(): number {
    return this.#reader.at
  }

  get hasMore(): boolean {
    return this.#reader.peek() !== END
  }

  /** Calls `each` with the current item. */
  give(each: Each): void {
    if (this.integer === null) each(this.#reader.buffer, this.#start, this.#end)
    else eachInteger(each, this.integer)
  }

  next(): this {
    const reader = this.#reader
    const start = reader.at
    const first = reader.u8()
    this.integer = null
    if (first < 0x80) this.integer = first
    else if (first < 0xc0) this.#start = reader.skip(first & 0x3f)
    else if (first < 0xe0) this.integer = ((((first & 0x1f) << 8) | reader.u8()) << 19) >> 19
    else if (first < 0xf0) this.#start = reader.skip(((first & 0x0f) << 8) | reader.u8())
    else if (first === 0xf0) this.#start = reader.skip(reader.buffer.readUInt32LE(reader.skip(4)))
    else if (first <= 0xf4) this.integer = integer(reader, [2, 3, 4, 8][first - 0xf1] as number)
    else throw new MalformedError(`a listpack has no encoding ${first}`)
    this.#end = reader.at
    // Skip the field that follows each listpack item and repeats the item's length, with 7 bits per
    // byte (`backlen` in Redis). If the length exactly fills those bytes, Redis may write an extra
    // zero byte before them, while Valkey does not. Both forms are accepted.
    const length = reader.at - start
    reader.skip(length < 2 ** 7 ? 1 : groupsOf(length) + (reader.peek() === 0 ? 1 : 0))
    return this
  }
}

function groupsOf(length: number): number {
  return Math.ceil((32 - Math.clz32(length)) / 7)
}

/** Encodes listpacks that Redis 7.0 can read. */
export class ListpackWriter {
  readonly #writer = ByteWriter.scratch()
  #count = 0

  begin(): this {
    this.#writer.reset()
    this.#writer.claim(LISTPACK_HEADER_BYTES)
    this.#count = 0
    return this
  }

  /** Adds an integer from 0 to 2^31 - 1. */
  integer(value: number): this {
    const at = this.#writer.length
    if (value < 0x80) this.#writer.u8(value)
    else this.#long(0xf3, value)
    return this.#endItem(at)
  }

  string(bytes: Buffer, start: number, end: number): this {
    const writer = this.#writer
    const at = writer.length
    const length = end - start
    if (length < 2 ** 6) writer.u8(0x80 | length)
    else if (length < 2 ** 12) writer.u16(0xe000 | length)
    else this.#long(0xf0, length)
    writer.raw(bytes, start, end)
    return this.#endItem(at)
  }

  /** Returns the listpack, which is valid until the next one begins. */
  end(): Buffer {
    const bytes = this.#writer.u8(END).view()
    bytes.writeUInt16LE(Math.min(this.#count, 0xffff), bytes.writeUInt32LE(bytes.length))
    return bytes
  }

  #long(encoding: number, value: number): void {
    const at = this.#writer.u8(encoding).claim(4)
    this.#writer.buffer.writeUInt32LE(value, at)
  }

  #endItem(start: number): this {
    const length = this.#writer.length - start
    const last = length < 2 ** 7 ? 0 : groupsOf(length + 1) - 1
    for (let i = last; i >= 0; i--) this.#writer.u8(((length >>> (7 * i)) & 0x7f) | (i === last ? 0 : 0x80))
    this.#count++
    return this
  }
}

export function readZiplist(bytes: Buffer, each: Each): void {
  const reader = new ByteReader(bytes)
  reader.skip(ZIPLIST_HEADER_BYTES)
  for (let previous = reader.u8(); previous !== END; previous = reader.u8()) {
    if (previous === LONG_LENGTH) reader.skip(4)
    const first = reader.u8()
    if (first < 0x40) eachString(each, reader, first)
    else if (first < 0x80) eachString(each, reader, ((first & 0x3f) << 8) | reader.u8())
    else if (first < 0xc0) eachString(each, reader, reader.u32())
    else if (first === 0xc0) eachInteger(each, integer(reader, 2))
    else if (first === 0xd0) eachInteger(each, integer(reader, 4))
    else if (first === 0xe0) eachInteger(each, integer(reader, 8))
    else if (first === 0xf0) eachInteger(each, integer(reader, 3))
    else if (first === 0xfe) eachInteger(each, integer(reader, 1))
    else if (first > 0xf0 && first < 0xfe) eachInteger(each, first - 0xf1)
    else throw new MalformedError(`a ziplist has no encoding ${first}`)
  }
}

/** Reads a zipmap, in which fields and values alternate. Unused bytes can follow each value. */
export function readZipmap(bytes: Buffer, each: Each): void {
  const reader = new ByteReader(bytes)
  const lengthOf = (first: number): number => (first < LONG_LENGTH ? first : bytes.readUInt32LE(reader.skip(4)))
  reader.skip(1)
  for (let first = reader.u8(); first !== END; first = reader.u8()) {
    eachString(each, reader, lengthOf(first))
    const length = lengthOf(reader.u8())
    const unused = reader.u8()
    eachString(each, reader, length)
    reader.skip(unused)
  }
}

export function readIntset(bytes: Buffer, each: Each): void {
  const reader = new ByteReader(bytes)
  const width = reader.buffer.readUInt32LE(reader.skip(4))
  if (width !== 2 && width !== 4 && width !== 8) throw new MalformedError(`an intset has no integers of ${width} bytes`)
  for (let left = reader.buffer.readUInt32LE(reader.skip(4)); left > 0; left--)
    eachInteger(each, integer(reader, width))
}
