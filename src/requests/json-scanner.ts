/**
 * JSON scanner: finds the start and end of JSON values (RFC 8259) without parsing them to objects.
 *
 * The cache does not need the content of a value, and JavaScript numbers would change it: `1.0`,
 * `1e400` and `12345678901234567890` have no exact equivalent. The bytes must be valid UTF-8, which
 * the caller checks once for the whole body. The depth of nesting is limited, because the scanner
 * is recursive. Invalid JSON throws `CacheError` BODY_INVALID with the offset.
 */
import { isUtf8 } from 'node:buffer'
import { CacheError } from '../model/errors.ts'

/** Maximum depth of nested arrays and objects, including the outermost one. */
export const MAX_DEPTH = 128

export const QUOTE = 0x22
export const COMMA = 0x2c
export const COLON = 0x3a
export const OPEN_BRACKET = 0x5b
export const CLOSE_BRACKET = 0x5d
export const OPEN_BRACE = 0x7b
export const CLOSE_BRACE = 0x7d
export const BACKSLASH = 0x5c
const MINUS = 0x2d
const PLUS = 0x2b
const DOT = 0x2e
const ZERO = 0x30
const NINE = 0x39
const LOWER_U = 0x75

const LITERALS: ReadonlyMap<number, Buffer> = new Map(
  ['true', 'false', 'null'].map((word) => [word.charCodeAt(0), Buffer.from(word)]),
)

/** For each byte, 1 if it makes an escape sequence of two bytes after a backslash. */
const SHORT_ESCAPES = Uint8Array.from({ length: 256 }, (_, byte) => Number(Buffer.from('"\\/bfnrt').includes(byte)))
/** The length of an escape sequence such as `\u00e9`. */
const UNICODE_ESCAPE_BYTES = 6
/** A string is decoded in pieces of about this size, so that a long one does not fill the heap. */
const PIECE_BYTES = 16 * 1024

/**
 * Whether the bytes are one JSON value in UTF-8, nested no deeper than `MAX_DEPTH`. White space
 * around it is allowed. O(bytes).
 */
export function isJson(bytes: Buffer): boolean {
  if (!isUtf8(bytes)) return false
  const scanner = new JsonScanner(bytes)
  try {
    scanner.value(1)
    return scanner.peek() === -1
  } catch (error) {
    if (error instanceof CacheError) return false
    throw error
  }
}

export class JsonScanner {
  readonly #bytes: Buffer
  #at: number
  /**
   * The result of the last `string()`: the range between the quotes, and whether it has escape
   * sequences.
   */
  stringStart = 0
  stringEnd = 0
  stringEscaped = false

  constructor(bytes: Buffer, at: number = 0) {
    this.#bytes = bytes
    this.#at = at
  }

  get at(): number {
    return this.#at
  }

  /** Returns the next byte that is not white space, or -1 at the end. */
  peek(): number {
    const bytes = this.#bytes
    while (this.#at < bytes.length) {
      const byte = bytes[this.#at] as number
      if (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09) return byte
      this.#at++
    }
    return -1
  }

  /** Skips white space, and then `byte` if it is next. Returns whether `byte` was skipped. */
  take(byte: number): boolean {
    if (this.peek() !== byte) return false
    this.#at++
    return true
  }

  expect(byte: number, what: string): void {
    if (!this.take(byte)) throw this.error(`expected ${what}`)
  }

  /** Skips a string and stores its position. */
  string(what: string): void {
    if (!this.take(QUOTE)) throw this.error(`expected ${what} in double quotes`)
    const bytes = this.#bytes
    this.stringStart = this.#at
    this.stringEscaped = false
    for (;;) {
      let at = this.#at
      let byte = bytes[at]
      while (byte !== undefined && byte >= 0x20 && byte !== QUOTE && byte !== BACKSLASH) byte = bytes[++at]
      this.#at = at
      if (byte === undefined) throw this.error('unterminated string')
      if (byte === QUOTE) break
      if (byte < 0x20) throw this.error('control character in a string')
      this.#skipEscape()
    }
    this.stringEnd = this.#at++
  }

  /** Skips one value of any type, and white space before it. */
  value(depth: number): void {
    const byte = this.peek()
    if (byte === QUOTE) this.string('a value')
    else if (byte === OPEN_BRACE) this.#object(depth)
    else if (byte === OPEN_BRACKET) this.#array(depth)
    else if (byte === MINUS || (byte >= ZERO && byte <= NINE)) this.#number()
    else this.#literal(byte)
  }

  /**
   * Returns the decoded text of the string that `string()` has last skipped. The result is a view
   * of the input if the string has no escape sequences, and otherwise a new buffer. Throws for an
   * incomplete surrogate pair, which UTF-8 cannot represent.
   */
  text(): Buffer {
    const { stringStart: start, stringEnd: end } = this
    return this.stringEscaped ? this.#unescape(start, end) : this.#bytes.subarray(start, end)
  }

  error(what: string): CacheError {
    return new CacheError('BODY_INVALID', `the body is invalid: ${what} at byte ${this.#at}`)
  }

  #object(depth: number): void {
    this.#enter(depth)
    if (this.take(CLOSE_BRACE)) return
    do {
      this.string('a member name')
      this.expect(COLON, 'a colon')
      this.value(depth + 1)
    } while (this.take(COMMA))
    this.expect(CLOSE_BRACE, 'the end of an object')
  }

  #array(depth: number): void {
    this.#enter(depth)
    if (this.take(CLOSE_BRACKET)) return
    do this.value(depth + 1)
    while (this.take(COMMA))
    this.expect(CLOSE_BRACKET, 'the end of an array')
  }

  #enter(depth: number): void {
    if (depth > MAX_DEPTH) throw this.error(`nesting deeper than ${MAX_DEPTH}`)
    this.#at++
  }

  #number(): void {
    const bytes = this.#bytes
    if (bytes[this.#at] === MINUS) this.#at++
    if (bytes[this.#at] === ZERO) this.#at++
    else this.#digits()
    if (bytes[this.#at] === DOT) {
      this.#at++
      this.#digits()
    }
    // Matches the exponent marker `e` or `E`, which differ only in bit 0x20.
    if (((bytes[this.#at] ?? 0) | 0x20) === 0x65) {
      this.#at++
      const sign = bytes[this.#at]
      if (sign === PLUS || sign === MINUS) this.#at++
      this.#digits()
    }
  }

  #digits(): void {
    const bytes = this.#bytes
    const start = this.#at
    while ((bytes[this.#at] ?? 0) >= ZERO && (bytes[this.#at] as number) <= NINE) this.#at++
    if (this.#at === start) throw this.error('expected a digit')
  }

  #literal(byte: number): void {
    const word = LITERALS.get(byte)
    if (
      word === undefined ||
      this.#bytes.compare(word, 0, word.length, this.#at, Math.min(this.#at + word.length, this.#bytes.length)) !== 0
    ) {
      throw this.error('expected a value')
    }
    this.#at += word.length
  }

  #skipEscape(): void {
    const letter = this.#bytes[this.#at + 1] ?? 0
    this.stringEscaped = true
    if (letter === LOWER_U) {
      if (this.#hex(this.#at + 2) === -1) throw this.error('invalid escape sequence')
      this.#at += UNICODE_ESCAPE_BYTES
    } else {
      if (SHORT_ESCAPES[letter] === 0) throw this.error('invalid escape sequence')
      this.#at += 2
    }
  }

  /** Parses four hexadecimal digits. Returns -1 if they are invalid. */
  #hex(at: number): number {
    let number = 0
    for (let i = at; i < at + 4; i++) {
      const byte = this.#bytes[i] ?? 0
      const letter = byte | 0x20
      if (byte >= ZERO && byte <= NINE) number = number * 16 + byte - ZERO
      else if (letter >= 0x61 && letter <= 0x66) number = number * 16 + letter - 0x61 + 10
      else return -1
    }
    return number
  }

  /**
   * Decodes the escape sequences of a string into a new buffer. A buffer as long as the source is
   * large enough, because an escape sequence is never shorter than its character in UTF-8.
   */
  #unescape(start: number, end: number): Buffer {
    const out = Buffer.allocUnsafe(end - start)
    let length = 0
    for (let at = start; at < end; ) {
      const pieceEnd = at + PIECE_BYTES < end ? this.#boundaryNear(at + PIECE_BYTES, at) : end
      const text: string = JSON.parse(`"${this.#bytes.toString('utf8', at, pieceEnd)}"`)
      if (!text.isWellFormed()) throw this.error('incomplete surrogate pair in a string before')
      length += out.write(text, length)
      at = pieceEnd
    }
    return out.subarray(0, length)
  }

  /**
   * Returns a position near `at` that divides no character, escape sequence or surrogate pair.
   * `start` is an earlier such position in the same string.
   */
  #boundaryNear(at: number, start: number): number {
    const bytes = this.#bytes
    while (((bytes[at] as number) & 0xc0) === 0x80) at--
    let last = at - 1
    while (last >= at - UNICODE_ESCAPE_BYTES && bytes[last] !== BACKSLASH) last--
    if (last < at - UNICODE_ESCAPE_BYTES) return at
    // In a run of backslashes, every second one begins an escape sequence.
    let first = last
    while (first > start && bytes[first - 1] === BACKSLASH) first--
    if ((last - first) % 2 === 1) return at
    const isLowSurrogate = bytes[last + 1] === LOWER_U && (this.#hex(last + 2) & 0xfc00) === 0xdc00
    return isLowSurrogate ? last + UNICODE_ESCAPE_BYTES : last
  }
}
