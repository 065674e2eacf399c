/**
 * Strings: a list of byte strings in a buffer. The arguments and results of collection commands and
 * the items of collections have this form, so that items are copied without another encoding.
 *
 *     string   u8 length, below 254 | bytes
 *              u8 255 | u32 length, little-endian | bytes
 *     null     u8 254, in results only
 */
import { type ByteWriter, copyBytes, MalformedError, NO_BYTES } from '../lib/bytes.ts'

export const NULL_MARK = 0xfe
const LONG_MARK = 0xff
const LONG_HEADER_BYTES = 5
export const DOUBLE_BYTES = 8

const MINUS = 0x2d
const ZERO = 0x30

/**
 * Reads a little-endian 32-bit integer. `Buffer.readInt32LE` is not used because it checks its
 * arguments, which slows down commands on large collections. The result is signed, because V8 would
 * keep unsigned positions as doubles in all fields they reach.
 */
export function int32At(buffer: Buffer, at: number): number {
  return (
    (buffer[at] as number) |
    ((buffer[at + 1] as number) << 8) |
    ((buffer[at + 2] as number) << 16) |
    ((buffer[at + 3] as number) << 24)
  )
}

export function putUint32(buffer: Buffer, at: number, value: number): void {
  buffer[at] = value
  buffer[at + 1] = value >>> 8
  buffer[at + 2] = value >>> 16
  buffer[at + 3] = value >>> 24
}

/** Returns the encoded size of a string of `length` bytes, including its length prefix. */
export function stringBytes(length: number): number {
  return length + (length < NULL_MARK ? 1 : LONG_HEADER_BYTES)
}

/** Returns the position of the first content byte of the length-prefixed string at `at`. */
export function contentStart(buffer: Buffer, at: number): number {
  return buffer[at] === LONG_MARK ? at + LONG_HEADER_BYTES : at + 1
}

/** Returns the position after the length-prefixed string at `at`. */
export function stringEnd(buffer: Buffer, at: number): number {
  const length = buffer[at] as number
  if (length !== LONG_MARK) return at + 1 + length
  const longLength = int32At(buffer, at + 1)
  return at + LONG_HEADER_BYTES + (longLength < 0 ? buffer.length : longLength)
}

export function writeString(writer: ByteWriter, bytes: Buffer, start: number = 0, end: number = bytes.length): void {
  const at = writer.claim(stringBytes(end - start))
  putString(writer.buffer, at, bytes, start, end)
}

/**
 * Writes a length-prefixed string at `buffer[at]`, and returns the position after it. The buffer
 * must be long enough.
 */
export function putString(buffer: Buffer, at: number, bytes: Buffer, start: number, end: number): number {
  const length = end - start
  let to = at + 1
  if (length < NULL_MARK) buffer[at] = length
  else {
    buffer[at] = LONG_MARK
    putUint32(buffer, at + 1, length)
    to = at + LONG_HEADER_BYTES
  }
  copyBytes(bytes, start, end, buffer, to)
  return to + length
}

/** Writes a number as a length-prefixed string whose 8 bytes are a little-endian double. */
export function writeDouble(writer: ByteWriter, value: number): void {
  writer.u8(DOUBLE_BYTES)
  const at = writer.claim(DOUBLE_BYTES)
  writer.buffer.writeDoubleLE(value, at)
}

/** Writes a number as decimal text. */
export function writeDecimal(writer: ByteWriter, value: number): void {
  writer.text(String(value))
}

export function writeNull(writer: ByteWriter): void {
  writer.u8(NULL_MARK)
}

const double = new Float64Array(1)
const doubleWords = new Int32Array(double.buffer)

/** Reads the number in the 8-byte string at `at`, as written by `writeDouble`. */
export function doubleAt(buffer: Buffer, at: number): number {
  doubleWords[0] = int32At(buffer, at + 1)
  doubleWords[1] = int32At(buffer, at + 5)
  return double[0] as number
}

/** Reads a list of strings one by one. Throws `MalformedError` if the last one is incomplete. */
export class StringReader {
  buffer: Buffer = NO_BYTES
  /** The start of the current string, including its length prefix. */
  at = 0
  /** The content of the current string is `buffer[start, end)`. */
  start = 0
  end = 0
  isNull = false
  #limit = 0
  #first = 0

  constructor(buffer: Buffer = NO_BYTES, start: number = 0, end: number = buffer.length) {
    this.over(buffer, start, end)
  }

  over(buffer: Buffer, start: number, end: number): this {
    this.buffer = buffer
    this.end = start
    this.#first = start
    this.#limit = end
    return this
  }

  /** Moves the reader back to the start, so that `next` reads the first string again. */
  rewind(): void {
    this.end = this.#first
  }

  get hasMore(): boolean {
    return this.end < this.#limit
  }

  /** Size of the remaining strings. */
  get remainingBytes(): number {
    return this.#limit - this.end
  }

  /**
   * Returns a view of the strings that have not been read yet, still with their length prefixes.
   */
  rest(): Buffer {
    return this.buffer.subarray(this.end, this.#limit)
  }

  /** Moves to the next string. */
  next(): this {
    const { buffer, end: at } = this
    this.at = at
    this.isNull = buffer[at] === NULL_MARK
    this.start = contentStart(buffer, at)
    this.end = this.isNull ? this.start : this.start > this.#limit ? this.start : stringEnd(buffer, at)
    if (this.end > this.#limit) throw new MalformedError('a string is incomplete')
    return this
  }

  /** Moves to the next string and returns a view of it. */
  bytes(): Buffer {
    this.next()
    return this.buffer.subarray(this.start, this.end)
  }

  /** Reads the next string as an 8-byte double. */
  double(): number {
    this.next()
    if (this.end - this.start !== DOUBLE_BYTES) throw new MalformedError('expected a double')
    return this.buffer.readDoubleLE(this.start)
  }

  /** Reads the next string as a decimal integer. The result is rounded above 2^53. */
  integer(): number {
    const { buffer, start, end } = this.next()
    const isNegative = buffer[start] === MINUS
    let value = 0
    for (let at = isNegative ? start + 1 : start; at < end; at++) value = 10 * value + (buffer[at] as number) - ZERO
    return isNegative ? -value : value
  }

  /** Number of the remaining strings. O(n). */
  count(): number {
    const { buffer } = this
    let count = 0
    for (let at = this.end; at < this.#limit; count++) at = buffer[at] === NULL_MARK ? at + 1 : stringEnd(buffer, at)
    return count
  }
}
