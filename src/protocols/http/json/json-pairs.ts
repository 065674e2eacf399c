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
import { ValueKind } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import {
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

/**
 * The memory, in bytes, that one parsed key-value pair uses while its request runs. That is many
 * times the size of a short pair in the JSON body.
 */
const PAIR_BYTES = 450

/** Maximum number of keys in the array that `POST /get` and `POST /delete` receive. */
export const MAX_KEYS = 10_000

const BASE64_NAME = Buffer.from('$base64')
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/

/**
 * One call of `PairReader.read` parses at most this many key-value pairs, or at most `SLICE_BYTES`
 * bytes. That is about 2 ms of work, after which other requests are served. A single value is never
 * split between calls.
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
   * The index of each key in `requests`, to find duplicate keys. The map is only created when a
   * second pair is found, so that a body with one pair needs none.
   */
  #indexes: Map<string, number> | null = null
  #begun = false
  /**
   * The parsed writes, complete once `read` has returned true. Their keys and values may be views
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
   * An upper bound for the memory, in bytes, that the unparsed key-value pairs of the body will
   * need. The number of pairs is estimated by counting the colons in the rest of the body.
   * O(pairs).
   */
  get unreadPairBytes(): number {
    const body = this.#body
    let pairs = 0
    for (let at = body.indexOf(COLON, this.#scanner.at); at !== -1 && pairs < MAX_PAIRS; pairs++)
      at = body.indexOf(COLON, at + 1)
    return pairs * PAIR_BYTES
  }

  /**
   * Parses the next few hundred pairs. Returns true at the end of the body. Throws `CacheError` if
   * the body is not JSON or exceeds a limit.
   */
  read(): boolean {
    const scanner = this.#scanner
    if (!this.#begun) {
      this.#begun = true
      scanner.expect(OPEN_BRACE, 'a JSON object such as {"key":"value"}')
      if (scanner.take(CLOSE_BRACE)) return this.#ended()
    }
    const untilByte = scanner.at + SLICE_BYTES
    for (let left = SLICE_PAIRS; left > 0 && scanner.at < untilByte; left--) {
      this.#pair()
      if (scanner.take(COMMA)) continue
      scanner.expect(CLOSE_BRACE, 'the end of the object')
      return this.#ended()
    }
    return false
  }

  #pair(): void {
    const scanner = this.#scanner
    const key = readKey(scanner, this.#limits.maxKeyBytes)
    scanner.expect(COLON, 'a colon')
    const { value, kind } = readValue(scanner, this.#body, this.#limits.maxValueBytes, key)
    const index = this.#indexOf(key)
    if (index === MAX_PAIRS) throw new CacheError('BODY_TOO_LARGE', `the body has more than ${MAX_PAIRS} pairs`)
    this.requests[index] = { key, value, kind, ttlMs: this.#ttlMs, ack: this.#ack, requester: this.#requester }
  }

  /**
   * Returns the index in `requests` of an earlier pair with the same key, or else the next free
   * index.
   */
  #indexOf(key: Buffer): number {
    const first = this.requests[0]
    if (first === undefined) return 0
    this.#indexes ??= new Map([[first.key.toString('latin1'), 0]])
    const name = key.toString('latin1')
    const index = this.#indexes.get(name) ?? this.requests.length
    this.#indexes.set(name, index)
    return index
  }

  #ended(): true {
    if (this.#scanner.peek() !== -1) throw this.#scanner.error('unexpected data after the object')
    return true
  }
}

/** Reads a JSON string as a cache key. Throws `KEY_INVALID` if the key is empty or too long. */
export function readKey(scanner: JsonScanner, maxKeyBytes: number): Buffer {
  scanner.string('a key')
  const key = scanner.text()
  if (key.length === 0) throw new CacheError('KEY_INVALID', 'a key of the body is empty')
  if (key.length > maxKeyBytes) {
    throw new CacheError('KEY_INVALID', `a key of the body has ${key.length} bytes, over maxKeyBytes (${maxKeyBytes})`)
  }
  return key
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
  const first = scanner.peek()
  const start = scanner.at
  let value: Buffer
  let kind: ValueKind = ValueKind.String
  if (first === QUOTE) {
    scanner.string('a value')
    value = scanner.text()
  } else {
    scanner.value(2)
    const decoded = first === OPEN_BRACE ? decodeObject(body, start, scanner.at) : null
    if (decoded === null) kind = ValueKind.Json
    value = decoded ?? body.subarray(start, scanner.at)
  }
  checkLength(value, maxValueBytes, key)
  return { value, kind }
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
  if (value.length <= maxValueBytes) return
  throw CacheError.quoting(
    'VALUE_TOO_LARGE',
    key.toString(),
    (quoted) => `the value of ${quoted} has ${value.length} bytes, over maxValueBytes (${maxValueBytes})`,
  )
}

/**
 * Decodes the string that the scanner has just read as base64 (RFC 4648, section 4, with padding).
 */
export function decodeBase64(scanner: JsonScanner): Buffer {
  const text = scanner.text().toString('latin1')
  if (text.length % 4 !== 0 || !BASE64.test(text)) throw scanner.error('expected standard base64 with padding')
  return Buffer.from(text, 'base64')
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
