/**
 * Encoding of an entry in messages between members and on disk:
 *
 *     u8 flags | stamp | text writer | [u48 expiry, Unix time in ms] | u16 key length | key
 *     | u32 value length | value | [u32 length | tags, see tags.ts]
 *
 *     flags: 2 tombstone, 4 expires, 128 has tags, and the kind of the value: 0 string, 16 JSON,
 *     32 list, 48 set, 64 hash, 80 sorted set, 96 stream. `collections/` has the format of values.
 *
 * The decoded entry refers to the received bytes, so nothing is copied until the store needs it.
 *
 * Every write is encoded once for each replica and decoded there. So both functions check the
 * bounds once for all fields of fixed size, and allocate nothing.
 */

import { type ByteReader, type ByteWriter, copyBytes } from '../lib/bytes.ts'
import { NameCache } from '../lib/name-cache.ts'
import { type Entry, NEVER, ValueKind } from './entry.ts'
import { checkedMs } from './stamp-codec.ts'
import { decodeTags, encodeTags } from './tags.ts'

const FLAG_TOMBSTONE = 2
const FLAG_EXPIRES = 4
/** Three bits of the flags byte hold the `ValueKind`. */
const KIND_SHIFT = 4
const KIND_BITS = 7 << KIND_SHIFT
const FLAG_TAGS = 128

const STAMP_BYTES = 8
const EXPIRY_BYTES = 6
/** The size of the field with the length of the value. */
const LENGTH_BYTES = 4
/**
 * The size of the fields that every encoded entry has: the flags, the version's stamp, and the
 * lengths of the writing member's name, of the key and of the value.
 */
const FIXED_BYTES = 1 + STAMP_BYTES + 1 + 2 + LENGTH_BYTES
const MAX_NAME_BYTES = 255
export const MAX_KEY_BYTES = 0xffff
const HIGH = 2 ** 32

/**
 * The most bytes that an encoded entry without tags takes in addition to its key, its value and the
 * name of the member that wrote it.
 */
export const ENTRY_OVERHEAD = 22

const NAMES = new NameCache()

/**
 * Appends the encoding of an entry to `writer`. Throws a `RangeError` if the key, or the name of
 * the member that wrote the entry, is too long for its length field.
 */
export function encodeEntry(
  writer: ByteWriter,
  entry: Entry,
  withValue: boolean = true,
  withTags: boolean = withValue,
): void {
  const { key, keyStart, keyEnd, expiresAtMs } = entry
  const name = NAMES.bytesOf(entry.writer)
  const expires = expiresAtMs !== NEVER
  const keyLength = keyEnd - keyStart
  const valueLength = withValue ? entry.valueEnd - entry.valueStart : 0
  if (name.length > MAX_NAME_BYTES)
    throw new RangeError(`a name of ${name.length} bytes does not fit a field of ${MAX_NAME_BYTES}`)
  if (keyLength > MAX_KEY_BYTES)
    throw new RangeError(`a key of ${keyLength} bytes does not fit a field of ${MAX_KEY_BYTES}`)
  let at = writer.claim(FIXED_BYTES + name.length + (expires ? EXPIRY_BYTES : 0) + keyLength + valueLength)
  const { buffer } = writer
  const hasTags = withTags && entry.tagsLength > 0
  buffer[at] = (entry.kind << KIND_SHIFT) | (entry.tombstone ? FLAG_TOMBSTONE : 0) | (expires ? FLAG_EXPIRES : 0)
  if (hasTags) buffer[at] = (buffer[at] as number) | FLAG_TAGS
  putMs(buffer, at + 1, entry.ms)
  buffer[at + 7] = entry.counter >>> 8
  buffer[at + 8] = entry.counter
  buffer[at + 9] = name.length
  at += 10
  for (let i = 0; i < name.length; i++) buffer[at + i] = name[i] as number
  at += name.length
  if (expires) {
    putMs(buffer, at, expiresAtMs)
    at += EXPIRY_BYTES
  }
  buffer[at] = keyLength >>> 8
  buffer[at + 1] = keyLength
  at += 2
  copyBytes(key, keyStart, keyEnd, buffer, at)
  at += keyLength
  buffer[at] = valueLength >>> 24
  buffer[at + 1] = valueLength >>> 16
  buffer[at + 2] = valueLength >>> 8
  buffer[at + 3] = valueLength
  if (valueLength > 0) copyBytes(entry.value, entry.valueStart, entry.valueEnd, buffer, at + 4)
  if (hasTags) encodeTags(writer, entry)
}

/**
 * Decodes an entry into `into`. Throws a `MalformedError` if the bytes end before the entry does,
 * if the name of the member that wrote it is not UTF-8, or if its timestamp is impossibly far in
 * the future.
 */
export function decodeEntry(reader: ByteReader, into: Entry): Entry {
  const { buffer } = reader
  const at = reader.skip(STAMP_BYTES + 2)
  const flags = buffer[at] as number
  into.kind = Math.min((flags & KIND_BITS) >>> KIND_SHIFT, ValueKind.Stream) as ValueKind
  into.tombstone = (flags & FLAG_TOMBSTONE) !== 0
  into.ms = checkedMs(msAt(buffer, at + 1))
  into.counter = ((buffer[at + 7] as number) << 8) | (buffer[at + 8] as number)
  const nameLength = buffer[at + 9] as number
  into.writer = NAMES.nameAt(buffer, reader.skip(nameLength), nameLength)
  into.expiresAtMs = (flags & FLAG_EXPIRES) !== 0 ? msAt(buffer, reader.skip(EXPIRY_BYTES)) : NEVER
  const keyAt = reader.skip(2)
  const keyLength = ((buffer[keyAt] as number) << 8) | (buffer[keyAt + 1] as number)
  const keyStart = reader.skip(keyLength)
  into.setKey(buffer, keyStart, keyStart + keyLength)
  const valueLength = reader.u32()
  const valueStart = reader.skip(valueLength)
  into.setValue(buffer, valueStart, valueStart + valueLength)
  if ((flags & FLAG_TAGS) === 0) into.tagsLength = 0
  else decodeTags(reader, into)
  return into
}

/**
 * Returns the position of the key within the encoded entry in `buffer[start, end)`, or -1 if the
 * bytes end before the key does.
 */
export function keyStartAt(buffer: Buffer, start: number, end: number): number {
  if (end - start < FIXED_BYTES) return -1
  const expires = ((buffer[start] as number) & FLAG_EXPIRES) !== 0
  const at = start + FIXED_BYTES - LENGTH_BYTES + (buffer[start + 9] as number) + (expires ? EXPIRY_BYTES : 0)
  return keyEndAt(buffer, at) <= end - LENGTH_BYTES ? at : -1
}

/** Returns the end of the key that begins at `keyStart`. */
export function keyEndAt(buffer: Buffer, keyStart: number): number {
  return keyStart + (((buffer[keyStart - 2] as number) << 8) | (buffer[keyStart - 1] as number))
}

function putMs(buffer: Buffer, at: number, ms: number): void {
  const high = (ms / HIGH) | 0
  const low = ms >>> 0
  buffer[at] = high >>> 8
  buffer[at + 1] = high
  buffer[at + 2] = low >>> 24
  buffer[at + 3] = low >>> 16
  buffer[at + 4] = low >>> 8
  buffer[at + 5] = low
}

function msAt(buffer: Buffer, at: number): number {
  const high = ((buffer[at] as number) << 8) | (buffer[at + 1] as number)
  const low =
    ((buffer[at + 2] as number) << 24) |
    ((buffer[at + 3] as number) << 16) |
    ((buffer[at + 4] as number) << 8) |
    (buffer[at + 5] as number)
  return high * HIGH + (low >>> 0)
}
