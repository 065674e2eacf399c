/**
 * Tags: names that a client gives to a value when it writes it, and by which it can invalidate the
 * value (docs/decisions/storage.md#tags). Entries and operations encode their tags like this:
 *
 *     stamp | 1 to 64 x (u8 length | name)
 *
 * The stamp says when the tags were given. Unlike the version, it stays when the value is changed
 * or renamed. So an invalidation that arrives after such a change still covers the value.
 */

import { type ByteReader, type ByteWriter, MalformedError, NO_BYTES } from '../lib/bytes.ts'
import { CacheError } from './errors.ts'
import { type Item, isCollection } from './item.ts'
import { checkedMs, decodeStamp, encodeStamp } from './stamp-codec.ts'
import { databaseOf } from './stored-key.ts'
import type { Stamp } from './version.ts'

/** The maximum number of tags of one value, and of one invalidation request. */
export const MAX_TAGS = 64
export const MAX_TAG_BYTES = 255
const MS_BYTES = 6
const STAMP_BYTES = 8

/**
 * A rule that invalidates the entries that were given a certain tag at or before the rule's stamp.
 */
export interface TagRule extends Stamp {
  /** The hash of the tag, from `hashTag`. */
  readonly hash: number
}

/** Returns why a client cannot use these tags, or `null`. */
export function refusalOfTags(names: readonly Buffer[]): CacheError | null {
  if (
    names.length > 0 &&
    names.length <= MAX_TAGS &&
    names.every(({ length }) => length > 0 && length <= MAX_TAG_BYTES)
  )
    return null
  return new CacheError('TAG_INVALID', `there must be 1 to ${MAX_TAGS} tags of 1 to ${MAX_TAG_BYTES} bytes each`)
}

/**
 * Encodes tag names for `Item.setTags`. Returns an empty buffer if there are no names. Throws
 * `TAG_INVALID`.
 */
export function tagList(names: readonly Buffer[]): Buffer {
  if (names.length === 0) return NO_BYTES
  const refusal = refusalOfTags(names)
  if (refusal !== null) throw refusal
  const list = Buffer.allocUnsafe(names.reduce((sum, { length }) => sum + 1 + length, STAMP_BYTES)).fill(0)
  let at = STAMP_BYTES
  for (const name of names) {
    list[at++] = name.length
    at += name.copy(list, at)
  }
  return list
}

/** Returns the names of an item's tags, as views of its bytes. */
export function tagNames({ tags, tagsStart, tagsLength }: Item): Buffer[] {
  const names: Buffer[] = []
  for (let at = tagsStart + STAMP_BYTES; at < tagsStart + tagsLength; at = nextTag(tags, at))
    names.push(tags.subarray(at + 1, nextTag(tags, at)))
  return names
}

export function countTags({ tags, tagsStart, tagsLength }: Item): number {
  let count = 0
  for (let at = tagsStart + STAMP_BYTES; at < tagsStart + tagsLength; at = nextTag(tags, at)) count++
  return count
}

/** Writes the hashes of the tags to `hashes`, and returns their number. */
export function hashTags({ key, keyStart, tags, tagsStart, tagsLength }: Item, hashes: Float64Array): number {
  let count = 0
  for (let at = tagsStart + STAMP_BYTES; at < tagsStart + tagsLength; at = nextTag(tags, at))
    hashes[count++] = hashTag(databaseOf(key, keyStart), tags, at + 1, nextTag(tags, at))
  return count
}

/**
 * Returns a 53-bit hash (cyrb53) of a database and a tag name, which identifies the tag in messages
 * and on disk. If two tags have the same hash, invalidating one also invalidates the entries of the
 * other.
 */
export function hashTag(database: number, name: Buffer, start: number = 0, end: number = name.length): number {
  let low = Math.imul(0xdeadbeef ^ database, 2654435761)
  let high = Math.imul(0x41c6ce57 ^ database, 1597334677)
  for (let at = start; at < end; at++) {
    low = Math.imul(low ^ (name[at] as number), 2654435761)
    high = Math.imul(high ^ (name[at] as number), 1597334677)
  }
  low = Math.imul(low ^ (low >>> 16), 2246822507) ^ Math.imul(high ^ (high >>> 13), 3266489909)
  high = Math.imul(high ^ (high >>> 16), 2246822507) ^ Math.imul(low ^ (low >>> 13), 3266489909)
  return (high & 0x1fffff) * 2 ** 32 + (low >>> 0)
}

/** Returns the stamp at which the item got its tags. The item must have tags. */
export function tagStamp({ tags, tagsStart }: Item): Stamp {
  return { ms: tags.readUIntBE(tagsStart, MS_BYTES), counter: tags.readUInt16BE(tagsStart + MS_BYTES) }
}

/** Overwrites the stamp in the item's encoded tags, in place. */
export function setTagStamp({ tags, tagsStart }: Item, { ms, counter }: Stamp): void {
  tags.writeUInt16BE(counter, tags.writeUIntBE(ms, tagsStart, MS_BYTES))
}

export function encodeTags(writer: ByteWriter, { tags, tagsStart, tagsLength }: Item): void {
  writer.block(tags, tagsStart, tagsStart + tagsLength)
}

/**
 * Decodes tags into an item, which then refers to the bytes of the reader. Throws `MalformedError`.
 */
export function decodeTags(reader: ByteReader, into: Item): void {
  const length = reader.u32()
  const start = reader.skip(length)
  let at = start + STAMP_BYTES
  for (let count = 0; count < MAX_TAGS && at < start + length; count++) at = nextTag(reader.buffer, at)
  if (at !== start + length || length === STAMP_BYTES) throw new MalformedError('an invalid list of tags')
  if (isCollection(into.kind)) throw new MalformedError('a collection with tags')
  checkedMs(tagStamp(into.setTags(reader.buffer, start, length)).ms)
}

/** Encodes rules for tags as `u32 n | n x (stamp | f64 hash)`. */
export function encodeTagRules(writer: ByteWriter, rules: readonly TagRule[]): ByteWriter {
  writer.u32(rules.length)
  for (const rule of rules) encodeStamp(writer, rule).f64(rule.hash)
  return writer
}

/** Reads the result of `encodeTagRules`. Throws `MalformedError`. */
export function decodeTagRules(reader: ByteReader): TagRule[] {
  const rules: TagRule[] = []
  for (let left = reader.u32(); left > 0; left--) {
    const { ms, counter } = decodeStamp(reader)
    rules.push({ ms, counter, hash: reader.f64() })
  }
  return rules
}

function nextTag(tags: Buffer, at: number): number {
  return at + 1 + (tags[at] as number)
}
