/**
 * Encodes the responses of cache.proto that contain entries, directly from the bytes of the store.
 * proto-loader would create several objects for each field, and collecting them costs more than the
 * search itself. proto-loader encodes all other responses.
 *
 * The format is that of https://protobuf.dev/programming-guides/encoding/. Concatenated fields are
 * a message, and a list is a repeated field.
 */
import { copyBytes } from '../../lib/bytes.ts'
import { type Entry, ValueKind } from '../../model/entry.ts'
import type { Version } from '../../model/version.ts'

const VARINT = 0
const BYTES = 2
/** The values of the enum `Kind`. */
const KIND_STRING = 1
const KIND_JSON = 2

/** Fills a buffer of a known size with fields. Their numbers must be below 16. */
class Fields {
  readonly buffer: Buffer
  #at = 0

  constructor(bytes: number) {
    this.buffer = Buffer.allocUnsafe(bytes)
  }

  integer(field: number, value: number): this {
    return this.#head(field, VARINT, value)
  }

  /** Begins a field whose `length` bytes follow. */
  begin(field: number, length: number): this {
    return this.#head(field, BYTES, length)
  }

  bytes(field: number, source: Buffer, start: number, end: number): this {
    this.begin(field, end - start)
    copyBytes(source, start, end, this.buffer, this.#at)
    this.#at += end - start
    return this
  }

  version(field: number, version: Version): this {
    const writer = bytesOfWriter(version)
    this.begin(field, sizeOfVersion(version)).integer(1, version.ms).integer(2, version.counter)
    return this.bytes(3, writer, 0, writer.length)
  }

  /** Writes the fields that `Entry` and `GetResponse` share. `first` is the number of `value`. */
  content(first: number, entry: Entry): this {
    return this.bytes(first, entry.value, entry.valueStart, entry.valueEnd)
      .integer(first + 1, entry.kind === ValueKind.Json ? KIND_JSON : KIND_STRING)
      .version(first + 2, entry)
      .integer(first + 3, entry.expiresAtMs)
  }

  #head(field: number, type: number, value: number): this {
    const { buffer } = this
    buffer[this.#at++] = (field << 3) | type
    let rest = value
    // A time has more bits than a shift keeps.
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) buffer[this.#at++] = (rest & 0x7f) | 0x80
    buffer[this.#at++] = rest
    return this
  }
}

/** The names of the members that have written entries, as bytes. */
const writers = new Map<string, Buffer>()
/** Pods can have new names at each start, so `writers` is emptied at this size. */
const MAX_WRITERS = 256

function bytesOfWriter({ writer }: Version): Buffer {
  let bytes = writers.get(writer)
  if (bytes === undefined) {
    if (writers.size === MAX_WRITERS) writers.clear()
    // A slice of Node's pool would keep the whole pool.
    bytes = Buffer.alloc(Buffer.byteLength(writer), writer)
    writers.set(writer, bytes)
  }
  return bytes
}

/** The size of a field with an integer, including its tag. */
function sizeOfInteger(value: number): number {
  let size = 2
  for (let limit = 0x80; value >= limit; limit *= 0x80) size++
  return size
}

function sizeOfBytes(length: number): number {
  return sizeOfInteger(length) + length
}

function sizeOfVersion(version: Version): number {
  return sizeOfInteger(version.ms) + sizeOfInteger(version.counter) + sizeOfBytes(bytesOfWriter(version).length)
}

function sizeOfContent(entry: Entry): number {
  const value = sizeOfBytes(entry.valueEnd - entry.valueStart)
  return value + sizeOfInteger(KIND_JSON) + sizeOfBytes(sizeOfVersion(entry)) + sizeOfInteger(entry.expiresAtMs)
}

export function encodeGetResponse(entry: Entry): Buffer {
  return new Fields(sizeOfContent(entry)).content(1, entry).buffer
}

/**
 * Encodes an `Entry` as the first field of a `GetLeaseResponse`, a `GetManyResponse` or a
 * `SearchResponse`. The result is a copy, so it stays valid when `entry` is reused.
 */
export function encodeEntry(entry: Entry, key: Buffer, keyStart: number = 0, keyEnd: number = key.length): Buffer {
  const size = sizeOfBytes(keyEnd - keyStart) + sizeOfContent(entry)
  return new Fields(sizeOfBytes(size)).begin(1, size).bytes(1, key, keyStart, keyEnd).content(2, entry).buffer
}

/** Encodes the `token` of a `GetLeaseResponse`. */
export function encodeToken(token: Version): Buffer {
  return new Fields(sizeOfBytes(sizeOfVersion(token))).version(2, token).buffer
}

/** Encodes the `cursor` of a `SearchResponse`. */
export function encodeCursor(cursor: Buffer): Buffer {
  return new Fields(sizeOfBytes(cursor.length)).bytes(2, cursor, 0, cursor.length).buffer
}
