/**
 * Record layout: reads and writes entries in blocks of the arena.
 *
 * A record begins with six 32-bit words:
 *
 * - 0: the header of the block.
 * - 1: the access mark (last-access time and reuse count).
 * - 2: the low 32 bits of the version's timestamp.
 * - 3: the high 16 bits of that timestamp, and the version's counter.
 * - 4: the length of the value, and flags.
 * - 5: the length of the key, and the id of the member that wrote the entry.
 *
 * A tombstone or an entry with an expiry has four more words: two for the expiry time, and two for
 * its neighbours in the expiry wheel. A long value always has space for them, so that EXPIRE and
 * PERSIST need not move it. The bytes of key and value follow.
 *
 * Tags come last. One word has their number and their encoded length. It is followed by one link of
 * the tag index for each tag, and then by the encoded tags.
 */

import { type Bytes, compareBytes, copyBytes } from '../../lib/bytes.ts'
import { type Entry, NEVER, type ValueKind } from '../../model/entry.ts'
import { countTags } from '../../model/tags.ts'
import type { Arena } from './arena.ts'
import { SIZE_SHIFT } from './free-lists.ts'
import { GRANULE_BYTES } from './segments.ts'
import type { WriterIds } from './writer-ids.ts'

export const MAX_VALUE_BYTES = 2 ** 26 - 1

const LAST_ACCESS = 1
const MS_LOW = 2
const MS_HIGH = 3
const VALUE = 4
const KEY = 5
const EXPIRY_LOW = 6
const EXPIRY_HIGH = 7
const NEXT = 8
const PREVIOUS = 9

/**
 * The positions of the two 32-bit words of a record that `prefetch` reads to load the record into
 * the CPU cache. Both are inside the memory segment even for the shortest entry, because at least 8
 * more bytes follow every entry.
 */
const HEAD_WORD = 4
const KEY_WORD = 9

const GRANULE_SHIFT = Math.log2(GRANULE_BYTES)
const HEADER_BYTES = 24
const TEMPORARY_BYTES = 16

/** The mask for the three bits that hold the kind of the value, such as string or list. */
const KIND_BITS = 7
const TOMBSTONE_BIT = 8
const TEMPORARY_BIT = 16
const TAGGED_BIT = 32
const LENGTH_SHIFT = 6
/** From this length on, a value has space for an expiry. Must be a power of two. */
const LONG_VALUE_BYTES = 16 * 1024
/** A record has the words for an expiry if one of these bits of its word `VALUE` is set. */
const LONG_HEADER_BITS = TEMPORARY_BIT | (-LONG_VALUE_BYTES << LENGTH_SHIFT)

/**
 * The id of the member that wrote the entry is in the upper 16 bits of the record's word `KEY`. The
 * lower 16 bits are the length of the key.
 */
const WRITER_SHIFT = 16

export const TAG_LINK_WORDS = 3

/** A mutable version stamp (timestamp and counter), which a function fills in for its caller. */
export interface Stamped {
  ms: number
  counter: number
}

export class RecordLayout {
  readonly #arena: Arena
  readonly #writers: WriterIds
  /** Stores the prefetched words, so that the compiler does not remove the reads. */
  readonly #fetched = new Int32Array(1)

  constructor(arena: Arena, writers: WriterIds) {
    this.#arena = arena
    this.#writers = writers
  }

  /** Size of the block for an entry. */
  granulesFor(entry: Entry): number {
    const fixed = headerBytesFor(entry)
    if (entry.tagsLength > 0) {
      const words = Math.ceil((fixed + entry.bytes - entry.tagsLength) / 4) + 1 + TAG_LINK_WORDS * countTags(entry)
      return Math.ceil((4 * words + entry.tagsLength) / GRANULE_BYTES)
    }
    return Math.ceil((fixed + entry.bytes) / GRANULE_BYTES)
  }

  /**
   * Returns the largest block size that an entry without tags needs, if its key and value have
   * `bytes` together.
   */
  mostGranulesFor(bytes: number): number {
    return Math.ceil((HEADER_BYTES + TEMPORARY_BYTES + bytes) / GRANULE_BYTES)
  }

  /**
   * Writes an entry to a block, which must be large enough. The entry's access mark and its links
   * in the expiry wheel are not written. The source bytes must lie outside the block. The only
   * exception is a value that is already at its final position (`valueStartFor`).
   */
  write(address: number, entry: Entry, writer: number): void {
    const arena = this.#arena
    const words = arena.words[address >>> arena.shift] as Uint32Array
    const granule = address & arena.mask
    const at = granule << 1
    const keyLength = entry.keyEnd - entry.keyStart
    const valueLength = entry.valueEnd - entry.valueStart
    const temporary = isTemporary(entry)
    words[at + MS_LOW] = entry.ms
    words[at + MS_HIGH] = Math.floor(entry.ms / 2 ** 32) | (entry.counter << 16)
    words[at + VALUE] =
      (valueLength << LENGTH_SHIFT) |
      entry.kind |
      (entry.tagsLength === 0 ? 0 : TAGGED_BIT) |
      (entry.tombstone ? TOMBSTONE_BIT : 0) |
      (temporary ? TEMPORARY_BIT : 0)
    words[at + KEY] = keyLength | (writer << WRITER_SHIFT)
    const to = granule * GRANULE_BYTES + headerBytesFor(entry)
    if (temporary) {
      words[at + EXPIRY_LOW] = entry.expiresAtMs
      words[at + EXPIRY_HIGH] = Math.floor(entry.expiresAtMs / 2 ** 32)
    }
    const bytes = arena.bytes[address >>> arena.shift] as Buffer
    copyBytes(entry.key, entry.keyStart, entry.keyEnd, bytes, to)
    if (entry.value !== bytes || entry.valueStart !== to + keyLength)
      copyBytes(entry.value, entry.valueStart, entry.valueEnd, bytes, to + keyLength)
    if (entry.tagsLength === 0) return
    const { tags, tagsStart, tagsLength } = entry
    const link = this.firstTagLink(address)
    const count = countTags(entry)
    words[link - 1] = (count << 16) | tagsLength
    copyBytes(tags, tagsStart, tagsStart + tagsLength, bytes, 4 * (link + TAG_LINK_WORDS * count))
  }

  /**
   * The fast path for replacing an entry in place. The old and the new entry must have the same
   * writer, both or neither must expire, and neither may have tags or be a tombstone. The new entry
   * must need a block of the same size, or its value must already be in the block. If any condition
   * fails, returns false and changes nothing. On success, the stamp of the old entry is written to
   * `replaced`.
   */
  overwrite(address: number, entry: Entry, writer: number, replaced: Stamped): boolean {
    const arena = this.#arena
    const words = arena.words[address >>> arena.shift] as Uint32Array
    const at = (address & arena.mask) << 1
    const key = words[at + KEY] as number
    const { valueStart, valueEnd } = entry
    const keyLength = key & 0xffff
    const valueLength = valueEnd - valueStart
    const expires = entry.expiresAtMs !== NEVER
    const header = headerBytesFor(entry)
    const granules = (header + keyLength + valueLength + GRANULE_BYTES - 1) >>> GRANULE_SHIFT
    const hasValue = this.hasValue(address, entry)
    if (
      key >>> WRITER_SHIFT !== writer ||
      (!hasValue && ((words[at] as number) >>> SIZE_SHIFT !== granules || granules > arena.sharedGranules)) ||
      ((words[at + VALUE] as number) & (TEMPORARY_BIT | TOMBSTONE_BIT | TAGGED_BIT)) !==
        (expires ? TEMPORARY_BIT : 0) ||
      headerBytesOf(words[at + VALUE] as number) !== header ||
      entry.tagsLength > 0 ||
      entry.tombstone
    )
      return false
    const high = words[at + MS_HIGH] as number
    replaced.ms = (high & 0xffff) * 2 ** 32 + (words[at + MS_LOW] as number)
    replaced.counter = high >>> 16
    words[at + MS_LOW] = entry.ms
    words[at + MS_HIGH] = Math.floor(entry.ms / 2 ** 32) | (entry.counter << 16)
    words[at + VALUE] = (valueLength << LENGTH_SHIFT) | entry.kind | (expires ? TEMPORARY_BIT : 0)
    if (expires) {
      words[at + EXPIRY_LOW] = entry.expiresAtMs
      words[at + EXPIRY_HIGH] = Math.floor(entry.expiresAtMs / 2 ** 32)
    }
    if (!hasValue)
      copyBytes(
        entry.value,
        valueStart,
        valueEnd,
        arena.bytes[address >>> arena.shift] as Buffer,
        4 * at + header + keyLength,
      )
    return true
  }

  /** Returns the position in the block's segment at which `write` puts the value of `entry`. */
  valueStartFor(address: number, entry: Entry): number {
    const header = headerBytesFor(entry)
    return (address & this.#arena.mask) * GRANULE_BYTES + header + entry.keyEnd - entry.keyStart
  }

  /**
   * Whether the value of `entry` points directly at the stored value of the record at `address`,
   * instead of being a copy. That is the case after a command has changed the stored value in
   * place.
   */
  hasValue(address: number, { value, valueStart }: Entry): boolean {
    return value === this.bytesOf(address) && valueStart === this.valueStart(address)
  }

  valueStart(address: number): number {
    return this.keyStart(address) + this.keyLength(address)
  }

  /**
   * Decodes a record into an entry, whose key, value and tags then refer to the memory of the
   * block.
   */
  readInto(address: number, into: Entry): void {
    const arena = this.#arena
    const words = arena.words[address >>> arena.shift] as Uint32Array
    const bytes = arena.bytes[address >>> arena.shift] as Buffer
    const granule = address & arena.mask
    const at = granule << 1
    const value = words[at + VALUE] as number
    const key = words[at + KEY] as number
    const high = words[at + MS_HIGH] as number
    const keyStart = granule * GRANULE_BYTES + headerBytesOf(value)
    into.expiresAtMs = NEVER
    if ((value & TEMPORARY_BIT) !== 0) {
      into.expiresAtMs = (words[at + EXPIRY_HIGH] as number) * 2 ** 32 + (words[at + EXPIRY_LOW] as number)
    }
    const keyEnd = keyStart + (key & 0xffff)
    into.key = bytes
    into.keyStart = keyStart
    into.keyEnd = keyEnd
    into.value = bytes
    into.valueStart = keyEnd
    into.valueEnd = keyEnd + (value >>> LENGTH_SHIFT)
    into.kind = (value & KIND_BITS) as ValueKind
    into.tombstone = (value & TOMBSTONE_BIT) !== 0
    into.ms = (high & 0xffff) * 2 ** 32 + (words[at + MS_LOW] as number)
    into.counter = high >>> 16
    into.writer = this.#writers.nameOf(key >>> WRITER_SHIFT)
    into.tagsLength = 0
    if ((value & TAGGED_BIT) !== 0) this.#readTags(words, into)
  }

  #readTags(words: Uint32Array, into: Entry): void {
    const at = wordAfter(into.valueEnd)
    const sizes = words[at] as number
    into.setTags(into.value, 4 * (at + 1 + TAG_LINK_WORDS * (sizes >>> 16)), sizes & 0xffff)
  }

  hasTags(address: number): boolean {
    return (this.#word(address, VALUE) & TAGGED_BIT) !== 0
  }

  /**
   * Returns the index of the record's first tag link among the 32-bit words of its segment. The
   * entry must have tags.
   */
  firstTagLink(address: number): number {
    return this.#afterValue(address) + 1
  }

  tagCount(address: number): number {
    return (this.wordsOf(address)[this.firstTagLink(address) - 1] as number) >>> 16
  }

  wordsOf(address: number): Uint32Array {
    return this.#arena.words[address >>> this.#arena.shift] as Uint32Array
  }

  /**
   * Reads one word of the header and one of the key of each entry in `addresses[from, to)`, to load
   * them into the CPU cache. The CPU overlaps these independent reads. Without them, the following
   * key comparisons would wait for memory one by one, which takes ten times as long.
   */
  prefetch(addresses: Uint32Array, from: number, to: number): void {
    const { words: segments, shift, mask } = this.#arena
    let sum = 0
    for (let at = from; at < to; at++) {
      const address = addresses[at] as number
      const entry = segments[address >>> shift] as Uint32Array
      const head = (address & mask) << 1
      sum = (sum + (entry[head + HEAD_WORD] as number) + (entry[head + KEY_WORD] as number)) | 0
    }
    this.#fetched[0] = sum
  }

  isTombstone(address: number): boolean {
    return (this.#word(address, VALUE) & TOMBSTONE_BIT) !== 0
  }

  isTemporary(address: number): boolean {
    return (this.#word(address, VALUE) & TEMPORARY_BIT) !== 0
  }

  valueLength(address: number): number {
    return this.#word(address, VALUE) >>> LENGTH_SHIFT
  }

  writerOf(address: number): number {
    return this.#word(address, KEY) >>> WRITER_SHIFT
  }

  /** Returns the timestamp of the entry's version, in ms since 1970. */
  msOf(address: number): number {
    return (this.#word(address, MS_HIGH) & 0xffff) * 2 ** 32 + this.#word(address, MS_LOW)
  }

  /** Returns the counter of the entry's version, which orders versions within one millisecond. */
  counterOf(address: number): number {
    return this.#word(address, MS_HIGH) >>> 16
  }

  /**
   * Returns the index of the first word after the record's value, among the 32-bit words of its
   * segment.
   */
  #afterValue(address: number): number {
    const words = this.wordsOf(address)
    const at = (address & this.#arena.mask) << 1
    const value = words[at + VALUE] as number
    const header = headerBytesOf(value)
    return at + wordAfter(header + ((words[at + KEY] as number) & 0xffff) + (value >>> LENGTH_SHIFT))
  }

  expiryOf(address: number): number {
    if (!this.isTemporary(address)) return NEVER
    return this.#expiry(address)
  }

  /** Whether an entry has reached its expiry. Always false for a tombstone. */
  isExpired(address: number, nowMs: number): boolean {
    const flags = this.#word(address, VALUE) & (TEMPORARY_BIT | TOMBSTONE_BIT)
    if (flags !== TEMPORARY_BIT) return false
    return this.#expiry(address) <= nowMs
  }

  #expiry(address: number): number {
    return this.#word(address, EXPIRY_HIGH) * 2 ** 32 + this.#word(address, EXPIRY_LOW)
  }

  isLive(address: number, nowMs: number): boolean {
    const flags = this.#word(address, VALUE)
    if ((flags & (TEMPORARY_BIT | TOMBSTONE_BIT)) === 0) return true
    return (flags & TOMBSTONE_BIT) === 0 && !this.isExpired(address, nowMs)
  }

  /** Compares the version of a stored entry with the given one, like `compareVersions`. */
  compareVersion(address: number, ms: number, counter: number, writer: string): number {
    const ours = this.msOf(address)
    if (ours !== ms) return ours - ms
    const ourCounter = this.counterOf(address)
    if (ourCounter !== counter) return ourCounter - counter
    const name = this.#writers.nameOf(this.writerOf(address))
    return name < writer ? -1 : name > writer ? 1 : 0
  }

  /** Returns the access mark of an entry: the time of its last access and its reuse count. */
  lastAccessOf(address: number): number {
    return this.#word(address, LAST_ACCESS)
  }

  setLastAccess(address: number, mark: number): void {
    this.#set(address, LAST_ACCESS, mark)
  }

  /**
   * Returns the next entry in the same circular list of the expiry wheel. Only tombstones and
   * entries with an expiry are in such a list.
   */
  nextOf(address: number): number {
    return this.#word(address, NEXT)
  }

  setNext(address: number, next: number): void {
    this.#set(address, NEXT, next)
  }

  previousOf(address: number): number {
    return this.#word(address, PREVIOUS)
  }

  setPrevious(address: number, previous: number): void {
    this.#set(address, PREVIOUS, previous)
  }

  bytesOf(address: number): Buffer {
    return this.#arena.bytes[address >>> this.#arena.shift] as Buffer
  }

  /** Returns the position of the key in the buffer that `bytesOf` returns. */
  keyStart(address: number): number {
    const header = headerBytesOf(this.#word(address, VALUE))
    return (address & this.#arena.mask) * GRANULE_BYTES + header
  }

  keyLength(address: number): number {
    return this.#word(address, KEY) & 0xffff
  }

  /** A copy of the key. */
  keyOf(address: number): Buffer {
    const start = this.keyStart(address)
    return Buffer.from(this.bytesOf(address).subarray(start, start + this.keyLength(address)))
  }

  hasKey(address: number, key: Bytes, start: number, end: number): boolean {
    const arena = this.#arena
    const words = arena.words[address >>> arena.shift] as Uint32Array
    const at = (address & arena.mask) << 1
    if (((words[at + KEY] as number) & 0xffff) !== end - start) return false
    const bytes = arena.bytes[address >>> arena.shift] as Buffer
    const from = 4 * at + headerBytesOf(words[at + VALUE] as number) - start
    for (let i = start; i < end; i++) if (bytes[from + i] !== key[i]) return false
    return true
  }

  keyBeginsWith(address: number, bytes: Bytes): boolean {
    if (bytes.length === 0) return true
    const words = this.wordsOf(address)
    const granule = address & this.#arena.mask
    if (bytes.length > ((words[(granule << 1) + KEY] as number) & 0xffff)) return false
    const start = granule * GRANULE_BYTES + headerBytesOf(words[(granule << 1) + VALUE] as number)
    return this.#holdsAt(address, start, bytes)
  }

  keyEndsWith(address: number, bytes: Bytes): boolean {
    const from = this.keyLength(address) - bytes.length
    return from >= 0 && this.#holdsAt(address, this.keyStart(address) + from, bytes)
  }

  /** Compares the stored key with another one in byte order. */
  compareKey(address: number, key: Bytes, start: number, end: number): number {
    const arena = this.#arena
    const words = arena.words[address >>> arena.shift] as Uint32Array
    const bytes = arena.bytes[address >>> arena.shift] as Buffer
    const at = (address & arena.mask) << 1
    const from = 4 * at + headerBytesOf(words[at + VALUE] as number)
    return compareBytes(bytes, from, from + ((words[at + KEY] as number) & 0xffff), key, start, end)
  }

  /** Compares the stored key with another one, from the last byte to the first. */
  compareReversedKey(address: number, key: Bytes, start: number, end: number): number {
    const arena = this.#arena
    const words = arena.words[address >>> arena.shift] as Uint32Array
    const bytes = arena.bytes[address >>> arena.shift] as Buffer
    const at = (address & arena.mask) << 1
    const from = 4 * at + headerBytesOf(words[at + VALUE] as number)
    let i = from + ((words[at + KEY] as number) & 0xffff)
    let j = end
    while (i > from && j > start) {
      const difference = (bytes[--i] as number) - (key[--j] as number)
      if (difference !== 0) return difference
    }
    return i - from - (j - start)
  }

  #holdsAt(address: number, from: number, bytes: Bytes): boolean {
    const stored = this.bytesOf(address)
    // Keys tend to begin alike, so the last bytes differ first.
    for (let i = bytes.length - 1; i >= 0; i--) if (stored[from + i] !== bytes[i]) return false
    return true
  }

  #word(address: number, word: number): number {
    const arena = this.#arena
    return (arena.words[address >>> arena.shift] as Uint32Array)[((address & arena.mask) << 1) + word] as number
  }

  #set(address: number, word: number, value: number): void {
    const arena = this.#arena
    ;(arena.words[address >>> arena.shift] as Uint32Array)[((address & arena.mask) << 1) + word] = value
  }
}

function headerBytesOf(valueWord: number): number {
  return valueWord & LONG_HEADER_BITS ? HEADER_BYTES + TEMPORARY_BYTES : HEADER_BYTES
}

function headerBytesFor(entry: Entry): number {
  const isLong = isTemporary(entry) || entry.valueEnd - entry.valueStart >= LONG_VALUE_BYTES
  return isLong ? HEADER_BYTES + TEMPORARY_BYTES : HEADER_BYTES
}

function wordAfter(byte: number): number {
  return (byte + 3) >>> 2
}

/**
 * Whether the entry is a tombstone or has an expiry. Its record is then linked into an expiry
 * wheel.
 */
function isTemporary(entry: Entry): boolean {
  return entry.tombstone || entry.expiresAtMs !== NEVER
}
