/**
 * Reads a request body that is a JSON object of keys and values to set.
 *
 * A value keeps the bytes that the client sent, without the white space around it. Strings are
 * unescaped, so that other protocols return their text. `{"$base64":"..."}` is a string of bytes
 * that JSON cannot represent. If a key occurs twice, the last value wins, as in `JSON.parse`. The
 * whole body is validated before the first key is set.
 */
import { isUtf8 } from 'node:buffer'
import type { Limits, SetRequest } from '../../../cache/cache.ts'
import { AckMode, type Requester } from '../../../cache/operation.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { hashOf } from '../../../lib/hash.ts'
import { type Entry, ValueKind } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import {
  BACKSLASH,
  CLOSE_BRACE,
  CLOSE_BRACKET,
  COLON,
  COMMA,
  JsonScanner,
  OPEN_BRACE,
  OPEN_BRACKET,
  QUOTE,
} from '../../../requests/json-scanner.ts'

/** Maximum number of pairs in a body. */
export const MAX_PAIRS = 100_000

/** Maximum number of keys in the array that `POST /get` and `POST /delete` receive. */
export const MAX_KEYS = 10_000

const BASE64_NAME = Buffer.from('$base64')

/**
 * One call of `PairReader.read` parses at most this many key-value pairs, or at most `SLICE_BYTES`
 * bytes. Other requests are served between calls. A single value is never split.
 */
const SLICE_PAIRS = 500
const SLICE_BYTES = 64 * 1024

/**
 * Parses the key-value pairs of one request body, a limited number in each call of `read`. The
 * reader must not be used after an error.
 */
export class PairReader {
  readonly #body: Buffer
  readonly #ttlMs: number | null
  readonly #limits: Limits
  readonly #ack: AckMode
  readonly #requester: Requester | null
  readonly #scanner: JsonScanner
  /**
   * The index of each key in `requests`, to find duplicate keys. A key is listed by its hash, or by
   * its text if another key has that hash. A body with one pair needs no map.
   */
  #indexes: Map<number | string, number> | null = null
  #begun = false
  /**
   * The parsed writes, complete once `read` has returned true. Their keys and values may be ranges
   * of the body.
   */
  readonly requests: SetRequest[] = []

  /**
   * Creates a reader for `body`. `ttlMs`, `ack` and `requester` apply to each pair. Throws
   * `CacheError` if the body is not UTF-8.
   */
  constructor(
    body: Buffer,
    ttlMs: number | null,
    limits: Limits,
    ack: AckMode = AckMode.Local,
    requester: Requester | null = null,
  ) {
    if (!isUtf8(body)) throw new CacheError('BODY_INVALID', 'the body is not valid UTF-8')
    this.#body = body
    this.#ttlMs = ttlMs
    this.#limits = limits
    this.#ack = ack
    this.#requester = requester
    this.#scanner = new JsonScanner(body)
  }

  /**
   * Parses the next `pairs` pairs. Returns true at the end of the body. Throws `CacheError` if the
   * body is not JSON or exceeds a limit.
   */
  read(pairs: number = SLICE_PAIRS): boolean {
    const scanner = this.#scanner
    if (!this.#begun) {
      this.#begun = true
      scanner.expect(OPEN_BRACE, 'a JSON object such as {"key":"value"}')
      if (scanner.take(CLOSE_BRACE)) return this.#ended()
    }
    const untilByte = scanner.at + SLICE_BYTES
    for (let left = pairs; left > 0 && scanner.at < untilByte; left--) {
      this.#pair()
      if (scanner.take(COMMA)) continue
      scanner.expect(CLOSE_BRACE, 'the end of the object')
      return this.#ended()
    }
    return false
  }

  #pair(): void {
    const scanner = this.#scanner
    const { maxKeyBytes, maxValueBytes } = this.#limits
    scanner.string('a key')
    const { stringEscaped } = scanner
    const key = stringEscaped ? scanner.text() : this.#body
    const request = {
      key,
      keyStart: stringEscaped ? 0 : scanner.stringStart,
      keyEnd: stringEscaped ? key.length : scanner.stringEnd,
      value: NO_BYTES,
      valueStart: 0,
      valueEnd: 0,
      kind: ValueKind.String,
      ttlMs: this.#ttlMs,
      ack: this.#ack,
      requester: this.#requester,
    }
    checkKeyLength(request.keyEnd - request.keyStart, maxKeyBytes)
    scanner.expect(COLON, 'a colon')
    readValueInto(request, scanner, this.#body)
    const valueBytes = request.valueEnd - request.valueStart
    if (valueBytes > maxValueBytes)
      throw tooLarge(valueBytes, maxValueBytes, key.subarray(request.keyStart, request.keyEnd))
    const index = this.#indexOf(request)
    if (index === MAX_PAIRS) throw new CacheError('BODY_TOO_LARGE', `the body has more than ${MAX_PAIRS} pairs`)
    this.requests[index] = request
  }

  /**
   * Returns the index in `requests` of an earlier pair with the same key, or else the next free
   * index.
   */
  #indexOf(request: SetRequest): number {
    const { requests } = this
    if (requests.length === 0) return 0
    this.#indexes ??= new Map([[keyHashOf(requests[0] as SetRequest), 0]])
    const index = this.#indexes.getOrInsert(keyHashOf(request), requests.length)
    if (index === requests.length) return index
    const text = keyTextOf(request)
    return text === keyTextOf(requests[index] as SetRequest) ? index : this.#indexes.getOrInsert(text, requests.length)
  }

  #ended(): true {
    if (this.#scanner.peek() !== -1) throw this.#scanner.error('unexpected data after the object')
    return true
  }
}

/**
 * Returns an upper bound for the pairs of an object or the items of a list, without validating it.
 * Commas inside values count only after `SLICE_BYTES`, so a few documents are a small request.
 */
export function maxElements(body: Buffer): number {
  if (!body.includes(COMMA)) return 1
  let elements = 1
  for (let at = 0, depth = 0; at < body.length; at++) {
    const byte = body[at]
    if (byte === QUOTE) at = endOfString(body, at)
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth++
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) depth--
    else if (byte === COMMA && depth === 1) {
      if (at > SLICE_BYTES) return elements + maxItems(body, MAX_PAIRS, at + 1)
      elements++
    }
  }
  return elements
}

/** Returns the offset of the quote that ends the string at `at`, or the length of the body. */
function endOfString(body: Buffer, at: number): number {
  for (let end = body.indexOf(QUOTE, at + 1); end !== -1; end = body.indexOf(QUOTE, end + 1)) {
    let backslashes = 0
    while (body[end - 1 - backslashes] === BACKSLASH) backslashes++
    if (backslashes % 2 === 0) return end
  }
  return body.length
}

/**
 * Returns an upper bound for the items of the JSON array or object in `body`, from the offset `at`
 * on, without parsing them. The result is at most `limit`.
 */
export function maxItems(body: Buffer, limit: number, at: number = 0): number {
  let items = 1
  for (let comma = body.indexOf(COMMA, at); comma !== -1 && items < limit; items++)
    comma = body.indexOf(COMMA, comma + 1)
  return items
}

/** Reads a JSON string as a cache key. Throws `KEY_INVALID` if the key is empty or too long. */
export function readKey(scanner: JsonScanner, maxKeyBytes: number): Buffer {
  scanner.string('a key')
  const key = scanner.text()
  checkKeyLength(key.length, maxKeyBytes)
  return key
}

function checkKeyLength(bytes: number, maxKeyBytes: number): void {
  if (bytes === 0) throw new CacheError('KEY_INVALID', 'a key in the body is empty')
  if (bytes > maxKeyBytes) {
    throw new CacheError('KEY_INVALID', `a key in the body has ${bytes} bytes, over maxKeyBytes (${maxKeyBytes})`)
  }
}

/** Has few bits, so that no choice of keys can crowd one bucket of a `Map` with many hashes. */
function keyHashOf({ key, keyStart, keyEnd }: SetRequest): number {
  return hashOf(key, keyStart, keyEnd) & 0x3ffff
}

function keyTextOf({ key, keyStart, keyEnd }: SetRequest): string {
  return key.toString('latin1', keyStart, keyEnd)
}

/**
 * Reads a JSON value and returns the bytes to store: a string unescaped, `{"$base64":"..."}`
 * decoded, and anything else as its JSON text. `key` is only used in error messages.
 */
export function readValue(
  scanner: JsonScanner,
  body: Buffer,
  maxValueBytes: number,
  key: Buffer,
): { value: Buffer; kind: ValueKind } {
  const read = { value: NO_BYTES, valueStart: 0, valueEnd: 0, kind: ValueKind.String }
  readValueInto(read, scanner, body)
  const value = read.value.subarray(read.valueStart, read.valueEnd)
  checkLength(value, maxValueBytes, key)
  return { value, kind: read.kind }
}

/** Like `readValue`, but the value is a range, which is in `body` unless it had to be decoded. */
function readValueInto(
  into: Pick<Entry, 'value' | 'valueStart' | 'valueEnd' | 'kind'>,
  scanner: JsonScanner,
  body: Buffer,
): void {
  const first = scanner.peek()
  const start = scanner.at
  let decoded: Buffer | null = null
  if (first === QUOTE) {
    scanner.string('a value')
    if (scanner.stringEscaped) decoded = scanner.text()
  } else {
    scanner.value(2)
    if (first === OPEN_BRACE) decoded = decodeObject(body, start, scanner.at)
  }
  const quoteBytes = first === QUOTE ? 1 : 0
  into.kind = first === QUOTE || decoded !== null ? ValueKind.String : ValueKind.Json
  into.value = decoded ?? body
  into.valueStart = decoded === null ? start + quoteBytes : 0
  into.valueEnd = decoded?.length ?? scanner.at - quoteBytes
}

/** Returns the bytes to store for a request body that consists of one JSON value. */
export function readBodyValue(body: Buffer, maxValueBytes: number, key: Buffer): { value: Buffer; kind: ValueKind } {
  if (!isUtf8(body)) throw new CacheError('BODY_INVALID', 'the body is not valid UTF-8')
  const scanner = new JsonScanner(body)
  const read = readValue(scanner, body, maxValueBytes, key)
  if (scanner.peek() !== -1) throw scanner.error('unexpected data after the value')
  return read
}

/** Returns the keys of a body that is an array of strings, each key once. */
export function readKeys(body: Buffer, maxKeyBytes: number): Buffer[] {
  if (!isUtf8(body)) throw new CacheError('BODY_INVALID', 'the body is not valid UTF-8')
  const scanner = new JsonScanner(body)
  const keys = new Map<string, Buffer>()
  scanner.expect(OPEN_BRACKET, 'the array of keys')
  if (!scanner.take(CLOSE_BRACKET)) {
    do {
      const key = readKey(scanner, maxKeyBytes)
      keys.set(key.toString('latin1'), key)
      if (keys.size > MAX_KEYS) throw new CacheError('BODY_TOO_LARGE', `the body has more than ${MAX_KEYS} keys`)
    } while (scanner.take(COMMA))
    scanner.expect(CLOSE_BRACKET, 'the end of the array')
  }
  if (scanner.peek() !== -1) throw scanner.error('unexpected data after the array')
  return [...keys.values()]
}

export function checkLength(value: Buffer, maxValueBytes: number, key: Buffer): void {
  if (value.length > maxValueBytes) throw tooLarge(value.length, maxValueBytes, key)
}

function tooLarge(bytes: number, maxValueBytes: number, key: Buffer): CacheError {
  return CacheError.quoting(
    'VALUE_TOO_LARGE',
    key.toString(),
    (quoted) => `the value of ${quoted} has ${bytes} bytes, over maxValueBytes (${maxValueBytes})`,
  )
}

/**
 * Decodes the string that the scanner has just read as base64 (RFC 4648, section 4, with padding).
 */
export function decodeBase64(scanner: JsonScanner): Buffer {
  const text = scanner.text().toString('latin1')
  const bytes = Buffer.from(text, 'base64')
  // Node.js skips invalid characters, which shortens the result. It also accepts the URL alphabet.
  const isComplete = text.length % 4 === 0 && bytes.length === Buffer.byteLength(text, 'base64')
  if (!isComplete || text.includes('-') || text.includes('_'))
    throw scanner.error('expected standard base64 with padding')
  return bytes
}

/**
 * Decodes a value that is exactly `{"$base64":"..."}`, and returns `null` for other objects. The
 * object must be valid JSON.
 */
function decodeObject(body: Buffer, start: number, end: number): Buffer | null {
  const scanner = new JsonScanner(body, start)
  scanner.take(OPEN_BRACE)
  if (scanner.peek() !== QUOTE) return null
  scanner.string('a name')
  if (!isBase64Name(scanner)) return null
  scanner.take(COLON)
  if (scanner.peek() !== QUOTE) return null
  scanner.string('a value')
  if (!scanner.take(CLOSE_BRACE) || scanner.at !== end) return null
  return decodeBase64(scanner)
}

/**
 * Whether the string that the scanner has just read is `$base64`. To avoid decoding long strings,
 * the length is checked first: an escaped character takes at most 6 bytes.
 */
function isBase64Name(scanner: JsonScanner): boolean {
  return scanner.stringEnd - scanner.stringStart <= BASE64_NAME.length * 6 && scanner.text().equals(BASE64_NAME)
}
