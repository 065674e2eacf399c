/**
 * Bytes: comparison, and reading and writing of binary messages.
 *
 * All numbers are big-endian. A `ByteReader` throws a `MalformedError` when it would read past the
 * end, and for text that is not UTF-8. Decoders therefore need no checks of their own. A
 * `ByteWriter` doubles its buffer when necessary, and should be reused with `reset` or `recycle`.
 */
import { isUtf8 } from 'node:buffer'
import { buffers, MAX_IDLE_BYTES } from './buffer-pool.ts'
import { garbage } from './garbage.ts'

export type Bytes = Uint8Array

export const NO_BYTES: Buffer = Buffer.alloc(0)

/**
 * The number of free bytes to leave before a message, so that a transport can prepend its header
 * without copying the message.
 */
export const MESSAGE_HEADROOM = 8

/**
 * Received bytes do not have the expected layout. The rest of the stream or packet must not be
 * read.
 */
export class MalformedError extends Error {}

/** From this length on, native code compares bytes faster than a loop. */
export const LONG_COMPARISON_BYTES = 256

/**
 * Compares two byte ranges like `memcmp`. If one is a prefix of the other, the shorter one comes
 * first.
 */
export function compareBytes(a: Bytes, aStart: number, aEnd: number, b: Bytes, bStart: number, bEnd: number): number {
  const length = Math.min(aEnd - aStart, bEnd - bStart, LONG_COMPARISON_BYTES)
  for (let i = 0; i < length; i++) {
    const difference = (a[aStart + i] as number) - (b[bStart + i] as number)
    if (difference !== 0) return difference
  }
  if (length === LONG_COMPARISON_BYTES) return Buffer.compare(a.subarray(aStart, aEnd), b.subarray(bStart, bEnd))
  return aEnd - aStart - (bEnd - bStart)
}

export function startsWith(bytes: Bytes, start: number, end: number, prefix: Bytes): boolean {
  if (end - start < prefix.length) return false
  for (let i = 0; i < prefix.length; i++) if (bytes[start + i] !== prefix[i]) return false
  return true
}

export function endsWith(bytes: Bytes, start: number, end: number, suffix: Bytes): boolean {
  const from = end - suffix.length
  if (from < start) return false
  for (let i = 0; i < suffix.length; i++) if (bytes[from + i] !== suffix[i]) return false
  return true
}

/** Up to this length, copying byte by byte is faster than a call into Node's native code. */
const SHORT_BYTES = 32

/** Copies `from[start, end)` to `to[at]`. The target must be long enough. Allocates nothing. */
export function copyBytes(from: Buffer, start: number, end: number, to: Buffer, at: number): void {
  if (end - start > SHORT_BYTES) {
    from.copy(to, at, start, end)
    return
  }
  // `| 0` spares the compiler its checks for overflow.
  const last = end | 0
  for (let i = start | 0, j = at | 0; i < last; i = (i + 1) | 0, j = (j + 1) | 0) to[j] = from[i] as number
}

/** Returns a copy of `bytes[start, end)`. */
export function copyOf(bytes: Buffer, start: number, end: number): Buffer {
  if (start === end) return NO_BYTES
  const copy = Buffer.allocUnsafe(end - start)
  copyBytes(bytes, start, end, copy, 0)
  return copy
}

/** Whether a text is ASCII, and so short that `putAscii` is faster than `Buffer.write`. */
export function isShortAscii(text: string): boolean {
  if (text.length > SHORT_BYTES) return false
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) return false
  return true
}

/** Writes an ASCII text to `to[at]`, and returns the position after it. */
export function putAscii(text: string, to: Buffer, at: number): number {
  for (let i = 0; i < text.length; i++) to[at + i] = text.charCodeAt(i)
  return at + text.length
}

/**
 * Decodes `length` bytes at `start` as UTF-8, and throws a `MalformedError` if they are invalid.
 * Invalid bytes are not replaced by U+FFFD, because that could triple the length of the text, which
 * might then no longer fit into its field when it is encoded again.
 */
export function textAt(buffer: Buffer, start: number, length: number): string {
  const end = start + length
  let at = start
  while (at < end && (buffer[at] as number) < 0x80) at++
  if (at === end) return buffer.toString('latin1', start, end)
  if (!isUtf8(buffer.subarray(at, end))) throw new MalformedError(`a text of ${length} bytes is not UTF-8`)
  return buffer.toString('utf8', start, end)
}

const INITIAL_CAPACITY = 1024
/** A `ByteWriter` that needs more than this many bytes takes its buffer from the buffer pool. */
const MAX_OWN_CAPACITY = 512 * 1024
/**
 * A shared scratch writer keeps its buffer between requests only up to this size. Lower: the writer
 * has to grow its buffer again more often.
 */
const MAX_SCRATCH_CAPACITY = 2 * 1024 * 1024

export class ByteWriter {
  #buffer: Buffer
  #length = 0
  #isScratch = false

  constructor(capacity: number = INITIAL_CAPACITY) {
    this.#buffer = allocate(Math.max(capacity, 16))
  }

  /**
   * Returns a writer that is meant to be shared by all requests. Its content is valid only until
   * the current synchronous code has returned. The writer then releases its buffer if that has
   * grown large, so that one large request does not hold memory forever.
   */
  static scratch(): ByteWriter {
    const writer = new ByteWriter()
    writer.#isScratch = true
    return writer
  }

  get length(): number {
    return this.#length
  }

  /**
   * The underlying buffer, whose first `length` bytes are written. The next write may replace it.
   */
  get buffer(): Buffer {
    return this.#buffer
  }

  /**
   * Makes space for `length` bytes and returns their position. The caller must write all of them
   * into `buffer`.
   */
  claim(length: number): number {
    const at = this.#length
    this.#reserve(length)
    this.#length = at + length
    return at
  }

  /** Removes the content and keeps the memory. Earlier views become invalid. */
  reset(): void {
    this.#length = 0
  }

  /** Forgets the bytes after the first `length`. */
  truncate(length: number): void {
    this.#length = Math.min(this.#length, length)
  }

  /**
   * Empties the writer like `reset`, and returns its buffer to the buffer pool if the buffer is
   * large. Earlier views must not be used afterwards, because the next user of the buffer
   * overwrites them.
   */
  recycle(): void {
    this.#length = 0
    if (this.#buffer.length <= MAX_OWN_CAPACITY) return
    buffers.release(this.#buffer)
    this.#buffer = allocate(INITIAL_CAPACITY)
  }

  /** Empties the writer, and leaves its buffer to the caller. */
  detach(): Buffer {
    const buffer = this.#buffer
    this.#buffer = allocate(INITIAL_CAPACITY)
    this.#length = 0
    return buffer
  }

  /** A view of the content, valid until the next write. */
  view(): Buffer {
    return this.#buffer.subarray(0, this.#length)
  }

  /** The size of the underlying buffer in bytes. */
  get capacity(): number {
    return this.#buffer.length
  }

  /** A copy of the content. */
  toBuffer(): Buffer {
    return Buffer.from(this.#buffer.subarray(0, this.#length))
  }

  u8(value: number): this {
    this.#reserve(1)
    this.#buffer[this.#length++] = value
    return this
  }

  u16(value: number): this {
    this.#reserve(2)
    this.#length = this.#buffer.writeUInt16BE(value, this.#length)
    return this
  }

  u32(value: number): this {
    this.#reserve(4)
    this.#length = this.#buffer.writeUInt32BE(value >>> 0, this.#length)
    return this
  }

  /** Writes a 48-bit integer, such as milliseconds since 1970 or a sequence number. */
  u48(value: number): this {
    this.#reserve(6)
    this.#length = this.#buffer.writeUIntBE(value, this.#length, 6)
    return this
  }

  f64(value: number): this {
    this.#reserve(8)
    this.#length = this.#buffer.writeDoubleBE(value, this.#length)
    return this
  }

  raw(source: Bytes, start: number = 0, end: number = source.length): this {
    const length = end - start
    this.#reserve(length)
    if (Buffer.isBuffer(source)) copyBytes(source, start, end, this.#buffer, this.#length)
    else this.#buffer.set(source.subarray(start, end), this.#length)
    this.#length += length
    return this
  }

  /**
   * Writes a length byte and a string of at most 255 bytes of UTF-8, such as a name or an address.
   */
  text(value: string): this {
    const isShort = isShortAscii(value)
    const length = isShort ? value.length : Buffer.byteLength(value)
    if (length > 255) throw new RangeError(`a text of ${length} bytes does not fit a field of 255`)
    const at = this.u8(length).claim(length)
    if (isShort) putAscii(value, this.#buffer, at)
    else this.#buffer.write(value, at)
    return this
  }

  /** Writes a 32-bit length and then the bytes. */
  block(source: Bytes, start: number = 0, end: number = source.length): this {
    return this.u32(end - start).raw(source, start, end)
  }

  /** Overwrites four bytes that were written earlier, to fill in a count or length afterwards. */
  patchU32(at: number, value: number): void {
    this.#buffer.writeUInt32BE(value >>> 0, at)
  }

  patchU8(at: number, value: number): void {
    this.#buffer[at] = value
  }

  #reserve(extra: number): void {
    const needed = this.#length + extra
    if (needed <= this.#buffer.length) return
    let capacity = this.#buffer.length * 2
    while (capacity < needed) capacity *= 2
    // When a shared scratch writer outgrows the largest size that the buffer pool keeps, give it a
    // much larger buffer in one step. The unwritten pages of that buffer take no memory, whereas
    // each further doubling would leave a fully written buffer behind as garbage.
    if (this.#isScratch && capacity > MAX_IDLE_BYTES) capacity = Math.max(capacity, 4 * MAX_IDLE_BYTES)
    const grown = allocate(capacity)
    this.#buffer.copy(grown, 0, 0, this.#length)
    if (this.#buffer.length > MAX_OWN_CAPACITY) buffers.release(this.#buffer)
    this.#buffer = grown
    if (this.#isScratch && capacity > MAX_SCRATCH_CAPACITY) this.#recycleLater()
  }

  /**
   * Releases the large buffer after the current callback. This is a separate method because a
   * closure inside `#reserve` would make every call of `#reserve` allocate.
   */
  #recycleLater(): void {
    garbage.releaseLater(() => this.recycle())
  }
}

function allocate(capacity: number): Buffer {
  return capacity > MAX_OWN_CAPACITY ? buffers.take(capacity) : Buffer.allocUnsafe(capacity)
}

export class ByteReader {
  #buffer: Buffer
  #at: number
  #end: number

  constructor(buffer: Buffer, start: number = 0, end: number = buffer.length) {
    this.#buffer = buffer
    this.#at = start
    this.#end = end
  }

  /** Points the reader at other bytes, so that one reader can be reused. */
  over(buffer: Buffer, start: number, end: number): this {
    this.#buffer = buffer
    this.#at = start
    this.#end = end
    return this
  }

  get buffer(): Buffer {
    return this.#buffer
  }

  get at(): number {
    return this.#at
  }

  get remaining(): number {
    return this.#end - this.#at
  }

  u8(): number {
    return this.#buffer[this.#take(1)] as number
  }

  /** Returns the next byte without consuming it. */
  peek(): number {
    if (this.#at === this.#end) throw new MalformedError('expected 1 byte, 0 left')
    return this.#buffer[this.#at] as number
  }

  u16(): number {
    return this.#buffer.readUInt16BE(this.#take(2))
  }

  u32(): number {
    return this.#buffer.readUInt32BE(this.#take(4))
  }

  u48(): number {
    return this.#buffer.readUIntBE(this.#take(6), 6)
  }

  f64(): number {
    return this.#buffer.readDoubleBE(this.#take(8))
  }

  /** Reads the result of `ByteWriter.text`. Throws a `MalformedError` if it is not UTF-8. */
  text(): string {
    const length = this.u8()
    return textAt(this.#buffer, this.#take(length), length)
  }

  /** Skips `length` bytes and returns their position in `buffer`. */
  skip(length: number): number {
    return this.#take(length)
  }

  /** Reads `length` bytes and returns them as a view of the buffer. */
  raw(length: number): Buffer {
    const start = this.#take(length)
    return this.#buffer.subarray(start, start + length)
  }

  /** Reads a 32-bit length and that many bytes, and returns them as a view of the buffer. */
  block(maxLength: number = this.remaining): Buffer {
    const length = this.u32()
    if (length > maxLength) throw new MalformedError(`a block of ${length} bytes is over the limit of ${maxLength}`)
    return this.raw(length)
  }

  #take(length: number): number {
    const start = this.#at
    if (length > this.#end - start) throw new MalformedError(`expected ${length} bytes, ${this.#end - start} left`)
    this.#at = start + length
    return start
  }
}
