/**
 * ReplyWriter: writes RESP2 or RESP3 replies into one reused buffer.
 *
 * When the buffer is full, it is passed to a sink, usually the connection. If the sink cannot send
 * the bytes at once, it keeps the buffer, and the writer allocates a new one. For a value that does
 * not fit, the writer takes a larger buffer from the buffer pool. So a reply costs one copy of its
 * bytes, and no allocation as long as the client keeps reading.
 *
 * RESP3 types that RESP2 lacks (maps, sets, doubles, ...) are written as arrays and bulk strings if
 * the writer's `protocol` is 2.
 */
import { buffers } from '../lib/buffer-pool.ts'
import { copyBytes, copyOf, isShortAscii, NO_BYTES, putAscii } from '../lib/bytes.ts'

export type Protocol = 2 | 3

/** Counts error replies. */
export interface ErrorCounter {
  /** Counts one error reply. `isOfScript` is true if a script has returned it. */
  countError(text: string, isOfScript: boolean): void
}

export interface ReplySink {
  /** Counts the error replies. Absent or `null` for replies that no client gets. */
  readonly errors?: ErrorCounter | null
  /**
   * Receives the reply bytes `buffer[0, end)`. Returns true if the writer may overwrite the buffer
   * at once. Returns false if the sink keeps the buffer, which the sink may later release to the
   * buffer pool.
   */
  take(buffer: Buffer, end: number): boolean
}

const CR = 0x0d
const LF = 0x0a
const ZERO = 0x30
const DASH = 0x2d

const DOLLAR = 0x24
const STAR = 0x2a
const COLON = 0x3a
const PLUS = 0x2b
const PERCENT = 0x25
const TILDE = 0x7e
const GREATER = 0x3e
const COMMA = 0x2c
const EQUALS = 0x3d
const OPEN_PAREN = 0x28
const NUMBER_SIGN = 0x23
const UNDERSCORE = 0x5f

/** The space to reserve for a line with a number: a type byte, a sign, 20 digits and CR LF. */
const NUMBER_BYTES = 24
/**
 * The method `adopt` copies another writer's buffer if it has up to this many bytes. A larger
 * buffer always comes from the buffer pool and is not that writer's own, so `adopt` can pass it on
 * without a copy.
 */
const MAX_COPIED_BYTES = 64 * 1024
const MAX_ERROR_BYTES = 4096

export class ReplyWriter {
  protocol: Protocol = 2
  #ownSlab: Buffer
  /**
   * The buffer into which replies are currently written: the writer's own buffer (`#ownSlab`), or a
   * larger one that is borrowed from the buffer pool.
   */
  #slab: Buffer
  #at = 0
  #sink: ReplySink

  /** The text of the latest error reply. A caller may reset it. */
  lastError: string | null = null

  constructor(sink: ReplySink, slabBytes: number) {
    this.#sink = sink
    this.#ownSlab = Buffer.allocUnsafeSlow(slabBytes)
    this.#slab = this.#ownSlab
  }

  get errors(): ErrorCounter | null {
    return this.#sink.errors ?? null
  }

  /** Bytes in the buffer that were not flushed yet. */
  get length(): number {
    return this.#at
  }

  /** Changes the sink and the protocol. The buffer must be empty. */
  attach(sink: ReplySink, protocol: Protocol): void {
    this.#sink = sink
    this.protocol = protocol
  }

  /** Passes the written bytes to the sink. */
  flush(): void {
    if (this.#at === 0) return
    const end = this.#at
    this.#at = 0
    if (this.#sink.take(this.#slab, end)) {
      this.#releasePooled()
      return
    }
    if (this.#slab === this.#ownSlab) this.#ownSlab = Buffer.allocUnsafeSlow(this.#ownSlab.length)
    this.#slab = this.#ownSlab
  }

  /** Moves the written bytes to `target`. */
  moveTo(target: ReplyWriter): void {
    if (this.#at === 0) return
    target.raw(this.#slab, 0, this.#at)
    this.#at = 0
    this.#releasePooled()
  }

  /** Removes the written bytes and returns them: a copy, or a view that the next write changes. */
  withdraw(isCopied: boolean = false): Buffer {
    if (this.#at === 0) return NO_BYTES
    const written = isCopied ? copyOf(this.#slab, 0, this.#at) : this.#slab.subarray(0, this.#at)
    this.#at = 0
    this.#slab = this.#ownSlab
    return written
  }

  /** Writes a simple string, `+text`. The text must be ASCII without line breaks. */
  simple(text: string): void {
    this.#line(PLUS, text)
  }

  ok(): void {
    this.#reserve(5)
    const slab = this.#slab
    const at = this.#at
    slab[at] = PLUS
    slab[at + 1] = 0x4f
    slab[at + 2] = 0x4b
    slab[at + 3] = CR
    slab[at + 4] = LF
    this.#at = at + 5
  }

  /**
   * Writes an error reply. `text` includes the error code, as in `ERR syntax error`. Line breaks
   * become spaces, because they would end the reply.
   */
  error(text: string, encoding: 'utf8' | 'latin1' = 'utf8'): void {
    this.lastError = text
    this.errors?.countError(text, false)
    this.#line(DASH, text.replace(/[\r\n]/g, ' '), encoding)
  }

  integer(value: number | bigint): void {
    if (typeof value === 'number' && value >= 0 && value < 0x7fffffff) {
      this.#header(COLON, value)
    } else {
      this.#line(COLON, String(value))
    }
  }

  /** Writes an integer reply whose decimal text is `bytes[start, end)`. */
  integerText(bytes: Buffer, start: number, end: number): void {
    this.#reserve(end - start + 3)
    this.#slab[this.#at++] = COLON
    this.#copy(bytes, start, end)
    this.#lineEnd()
  }

  /** Writes `bytes[start, end)` as a bulk string. */
  bulk(bytes: Buffer, start: number = 0, end: number = bytes.length): void {
    const length = end - start
    this.#reserve(length + NUMBER_BYTES + 2)
    const slab = this.#slab
    const at = putHeader(slab, this.#at, DOLLAR, length)
    copyBytes(bytes, start, end, slab, at)
    this.#at = putLineEnd(slab, at + length)
  }

  /** Writes `text` as a bulk string in UTF-8. */
  text(text: string): void {
    const length = isShortAscii(text) ? text.length : Buffer.byteLength(text)
    this.#reserve(length + NUMBER_BYTES + 2)
    this.#header(DOLLAR, length)
    this.#write(text, 'utf8')
    this.#lineEnd()
  }

  /** Writes null: a null bulk string in RESP2. */
  nil(): void {
    if (this.protocol === 3) this.#null()
    else this.#minusOne(DOLLAR)
  }

  /** Writes null: a null array in RESP2. */
  nilArray(): void {
    if (this.protocol === 3) this.#null()
    else this.#minusOne(STAR)
  }

  /** Writes the header of an array. The caller must then write `count` elements. */
  array(count: number): void {
    this.#header(STAR, count)
  }

  /**
   * Writes the header of a map. The caller must then write `pairs` keys, each followed by its
   * value.
   */
  map(pairs: number): void {
    if (this.protocol === 3) this.#header(PERCENT, pairs)
    else this.#header(STAR, pairs * 2)
  }

  set(count: number): void {
    this.#header(this.protocol === 3 ? TILDE : STAR, count)
  }

  /** Writes the header of a push message, such as a Pub/Sub message. */
  push(count: number): void {
    this.#header(this.protocol === 3 ? GREATER : STAR, count)
  }

  double(value: number): void {
    const text = doubleText(value)
    if (this.protocol === 3) this.#line(COMMA, text)
    else this.text(text)
  }

  boolean(value: boolean): void {
    if (this.protocol === 3) this.#line(NUMBER_SIGN, value ? 't' : 'f')
    else this.integer(value ? 1 : 0)
  }

  /** Writes a RESP3 verbatim string. `format` is its three-letter format, `txt` or `mkd`. */
  verbatim(format: string, text: string): void {
    if (this.protocol !== 3) {
      this.text(text)
      return
    }
    const length = Buffer.byteLength(text) + 4
    this.#reserve(length + NUMBER_BYTES + 2)
    this.#header(EQUALS, length)
    this.#at += this.#slab.write(`${format}:${text}`, this.#at, 'utf8')
    this.#lineEnd()
  }

  bigNumber(value: bigint): void {
    if (this.protocol === 3) this.#line(OPEN_PAREN, String(value))
    else this.text(String(value))
  }

  /** Writes bytes that are already encoded as RESP. */
  raw(bytes: Buffer, start: number = 0, end: number = bytes.length): void {
    this.#reserve(end - start)
    this.#copy(bytes, start, end)
  }

  /**
   * Appends the encoded RESP bytes `buffer[0, end)`, which another writer has flushed. A large
   * buffer is passed to this writer's sink without a copy, so the caller must not use the buffer
   * afterwards.
   */
  adopt(buffer: Buffer, end: number): void {
    if (end <= MAX_COPIED_BYTES) {
      this.raw(buffer, 0, end)
      return
    }
    this.flush()
    if (this.#sink.take(buffer, end)) buffers.release(buffer)
  }

  /** Writes one reply that is already encoded, and counts it if it is an error. */
  encoded(reply: Buffer, isOfScript: boolean): void {
    this.raw(reply)
    const error = errorOf(reply)
    if (error === null) return
    this.lastError = error
    this.errors?.countError(error, isOfScript)
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#slab.length) return
    this.flush()
    if (bytes > this.#slab.length) this.#slab = buffers.take(bytes)
  }

  #releasePooled(): void {
    if (this.#slab === this.#ownSlab) return
    buffers.release(this.#slab)
    this.#slab = this.#ownSlab
  }

  /** Writes a line with a type byte and an integer from 0 to 2^31 - 1. */
  #header(type: number, value: number): void {
    this.#reserve(NUMBER_BYTES)
    this.#at = putHeader(this.#slab, this.#at, type, value)
  }

  #line(type: number, text: string, encoding: 'utf8' | 'latin1' = 'utf8'): void {
    this.#reserve(text.length * 3 + 3)
    this.#slab[this.#at++] = type
    this.#write(text, encoding)
    this.#lineEnd()
  }

  #write(text: string, encoding: 'utf8' | 'latin1'): void {
    if (isShortAscii(text)) this.#at = putAscii(text, this.#slab, this.#at)
    else this.#at += this.#slab.write(text, this.#at, encoding)
  }

  #null(): void {
    this.#reserve(3)
    this.#slab[this.#at++] = UNDERSCORE
    this.#lineEnd()
  }

  #minusOne(type: number): void {
    this.#reserve(5)
    this.#slab[this.#at++] = type
    this.#slab[this.#at++] = DASH
    this.#slab[this.#at++] = ZERO + 1
    this.#lineEnd()
  }

  #lineEnd(): void {
    this.#at = putLineEnd(this.#slab, this.#at)
  }

  #copy(bytes: Buffer, start: number, end: number): void {
    copyBytes(bytes, start, end, this.#slab, this.#at)
    this.#at += end - start
  }
}

/** Writes a line with a type byte and an integer, and returns the position after it. */
function putHeader(slab: Buffer, at: number, type: number, value: number): number {
  slab[at] = type
  let end = at + 2
  for (let rest = value; rest >= 10; rest = (rest / 10) | 0) end++
  for (let rest = value, i = end - 1; i > at; rest = (rest / 10) | 0) slab[i--] = ZERO + (rest % 10)
  return putLineEnd(slab, end)
}

function putLineEnd(slab: Buffer, at: number): number {
  slab[at] = CR
  slab[at + 1] = LF
  return at + 2
}

/** The text of an encoded reply, up to 4 KiB, if the reply is an error. Otherwise `null`. */
export function errorOf(reply: Buffer): string | null {
  return reply[0] === DASH ? reply.toString('utf8', 1, Math.min(reply.length - 2, MAX_ERROR_BYTES)) : null
}

/** Formats a double as the shortest text that parses to it, or as `inf`, `-inf` or `nan`. */
export function doubleText(value: number): string {
  if (Number.isFinite(value)) return Object.is(value, -0) ? '-0' : String(value)
  return Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf'
}
