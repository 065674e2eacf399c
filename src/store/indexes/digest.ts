/**
 * Slot digests: a checksum over the entries of each slot. Two members compare their digests to find
 * out whether they have the same entries.
 *
 * The hash of an entry has 64 bits and covers its key, its version, and whether it is a tombstone.
 * Value, kind and expiry need no hashing, because a write never changes them without the version.
 * The invalidation of a tag does, but leaves the digest as it is. The hash of an entry is added
 * to the digest of its slot when the entry is stored, and subtracted when it is removed, each half
 * modulo 2^32. The order of changes has no influence, and a change costs O(key). With exclusive or
 * instead of a sum, two equal errors would cancel each other.
 *
 * The hash is MurmurHash3 (Austin Appleby), reduced to two lanes that both read every word. It is
 * part of the protocol between members, and a test pins its results. It is not cryptographic. That
 * is safe because clients cannot choose versions.
 */
import type { Bytes } from '../../lib/bytes.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { Version } from '../../model/version.ts'
import type { SlotDigest } from '../store.ts'

const SEED_HIGH = 0x9747b28c
const SEED_LOW = 0x3c6ef372
const C1 = 0x239b961b
const C2 = 0xab0e9789 | 0
const C3 = 0x38b34ae5

/** The number of 32-bit words for the longest key (2^16 bytes) and its length. */
const MAX_WORDS = 2 ** 14 + 1
const VERSION_WORDS = 4

/**
 * Computes the hash of one entry. The result is in `high` and `low` (32 bits each, signed) until
 * the next call. The object is reused, and allocates nothing.
 *
 * Two versions of one key share the first part of the computation, which is kept between `takeKey`
 * and `takeVersion`. The name of the writer is hashed separately and cached, because consecutive
 * versions usually have the same writer.
 */
export class EntryHash {
  high = 0
  low = 0
  /** The 32-bit words that the next call of `#mix` will hash. */
  readonly #words = new Int32Array(MAX_WORDS)
  /** The hash state after the last `takeKey`. */
  #keyHigh = 0
  #keyLow = 0
  #writer: string | null = null
  #writerHigh = 0
  #writerLow = 0

  /**
   * Hashes the key in `bytes[start, end)` with its version. O(key), and O(writer) if the writer has
   * changed.
   */
  take(bytes: Bytes, start: number, end: number, version: Version, tombstone: boolean): this {
    this.takeKey(bytes, start, end)
    return this.takeVersion(version, tombstone)
  }

  /** Hashes the key. This first part of the computation is the same for all versions of a key. */
  takeKey(bytes: Bytes, start: number, end: number): void {
    const words = this.#words
    // Hash the length first, so that the zeros that pad the last word cannot be confused with zero
    // bytes of a longer key.
    words[0] = end - start
    let count = 1
    let at = start
    for (; at + 4 <= end; at += 4) {
      words[count++] =
        (bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24)
    }
    if (at < end) {
      let tail = 0
      for (let shift = 0; at < end; at++, shift += 8) tail |= (bytes[at] as number) << shift
      words[count++] = tail
    }
    this.#mix(SEED_HIGH | 0, SEED_LOW | 0, count)
    this.#keyHigh = this.high
    this.#keyLow = this.low
  }

  /**
   * Completes the hash of an entry by adding its version to the key that was last passed to
   * `takeKey`.
   */
  takeVersion({ ms, counter, writer }: Version, tombstone: boolean): this {
    if (writer !== this.#writer) this.#takeWriter(writer)
    const words = this.#words
    words[0] = ms
    words[1] = (Math.floor(ms / 2 ** 32) << 16) | counter
    words[2] = this.#writerHigh
    words[3] = this.#writerLow + (tombstone ? 1 : 0)
    this.#mix(this.#keyHigh, this.#keyLow, VERSION_WORDS)
    const sum = (this.high + this.low) | 0
    const high = avalanche(sum)
    const low = avalanche((this.low + sum) | 0)
    this.high = (high + low) | 0
    this.low = (low + this.high) | 0
    return this
  }

  #takeWriter(writer: string): void {
    const words = this.#words
    words[0] = writer.length
    for (let i = 0; i < writer.length; i++) words[1 + i] = writer.charCodeAt(i)
    this.#mix(SEED_HIGH | 0, SEED_LOW | 0, 1 + writer.length)
    this.#writer = writer
    this.#writerHigh = this.high
    this.#writerLow = this.low
  }

  #mix(fromHigh: number, fromLow: number, count: number): void {
    const words = this.#words
    let high = fromHigh
    let low = fromLow
    for (let i = 0; i < count; i++) {
      const word = words[i] as number
      high ^= Math.imul(rotate(Math.imul(word, C1), 15), C2)
      high = (Math.imul(rotate(high, 19) + low, 5) + 0x561ccd1b) | 0
      low ^= Math.imul(rotate(Math.imul(word, C2), 16), C3)
      low = (Math.imul(rotate(low, 17) + high, 5) + 0x0bcaa747) | 0
    }
    this.high = high
    this.low = low
  }
}

/** The digests of all slots, which take 128 KiB. An empty slot has (0, 0). */
export class SlotDigests {
  /** Two words for each slot: the high and the low half of its digest. */
  readonly #sums = new Uint32Array(2 * SLOT_COUNT)
  readonly #hash = new EntryHash()

  of(slot: number): SlotDigest {
    return { high: this.#sums[2 * slot] as number, low: this.#sums[2 * slot + 1] as number }
  }

  /** Reads a word of the slot's digest, only to load the digest into the CPU cache. */
  prefetch(slot: number): number {
    return this.#sums[2 * slot] as number
  }

  add(slot: number, key: Bytes, start: number, end: number, version: Version, tombstone: boolean): void {
    const { high, low } = this.#hash.take(key, start, end, version, tombstone)
    this.#move(slot, high, low)
  }

  /**
   * Removes an entry from the digest of its slot. The arguments must be exactly those that were
   * passed to `add` for the entry.
   */
  subtract(slot: number, key: Bytes, start: number, end: number, version: Version, tombstone: boolean): void {
    const { high, low } = this.#hash.take(key, start, end, version, tombstone)
    this.#move(slot, -high, -low)
  }

  /**
   * Updates the digest of a slot for a key whose version changes from `from` to `to`. Neither
   * version may be a tombstone. Faster than `subtract` and `add`, because the key is hashed only
   * once.
   */
  replace(slot: number, key: Bytes, start: number, end: number, from: Version, to: Version): void {
    const hash = this.#hash
    hash.takeKey(key, start, end)
    const { high, low } = hash.takeVersion(from, false)
    const next = hash.takeVersion(to, false)
    this.#move(slot, next.high - high, next.low - low)
  }

  clear(): void {
    this.#sums.fill(0)
  }

  #move(slot: number, high: number, low: number): void {
    const sums = this.#sums
    sums[2 * slot] = (sums[2 * slot] as number) + high
    sums[2 * slot + 1] = (sums[2 * slot + 1] as number) + low
  }
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits))
}

/** The 32-bit finalizer of MurmurHash3: every input bit affects every output bit. */
function avalanche(word: number): number {
  let h = word
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
  return h ^ (h >>> 16)
}
