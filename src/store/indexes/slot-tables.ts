/**
 * Slot tables: the hash table, with a separate part for each slot.
 *
 * The entries of a slot are in buckets of at most 1,024: arrays of (hash, address) in the arena,
 * sorted by hash. The hash is keyed and evenly distributed, so a hash value predicts the position
 * of an entry within a few places (interpolation search; Peterson, 1957). A full bucket grows by an
 * eighth or, at the maximum size, is split. The directory of a slot selects the bucket by the top
 * bits of the hash (extendible hashing; Fagin et al., 1979). A write therefore moves at most one
 * bucket, even if all entries are in one slot.
 *
 * The order by hash also makes scans of a slot resumable.
 */
import type { Bytes } from '../../lib/bytes.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { type Arena, BlockType } from '../memory/arena.ts'
import type { RecordLayout } from '../memory/record-layout.ts'
import { GRANULE_BYTES } from '../memory/segments.ts'

const MAX_BUCKET = 1024
const MIN_CAPACITY = 2
/**
 * The layout of a bucket in 32-bit words. Word 1 has the slot and, in its low 5 bits, the depth:
 * the number of leading hash bits that all entries of the bucket share. Word 2 is the number of
 * entries, and word 3 the lowest hash of the bucket's range. The pairs of hash and address start at
 * word 4.
 */
const OWNER = 1
const COUNT = 2
const BASE = 3
export const PAIRS = 4
const DEPTH_BITS = 31
const SLOT_SHIFT = 5
/**
 * A table for interpolation search, indexed by bucket depth (the number of leading hash bits that
 * select a bucket). Each element is 1 divided by the number of hash values that a bucket of that
 * depth covers.
 */
const SHARES = Float64Array.from({ length: 32 }, (_, depth) => 2 ** (depth - 32))

/**
 * Returns a block of the arena of at least `granules`, or 0. May evict or move entries, which
 * changes the hash tables.
 */
export type Allocate = (granules: number) => number

export class SlotTables {
  readonly #arena: Arena
  readonly #records: RecordLayout
  /**
   * Two words for each slot: the address of its only bucket (0 if it has none or several), and its
   * number of entries.
   */
  readonly slots: Uint32Array = new Uint32Array(2 * SLOT_COUNT)
  /**
   * The directories of the slots that have several buckets. A directory maps the top bits of a hash
   * to a bucket. Several positions can have the same bucket.
   */
  readonly #directories = new Map<number, Uint32Array>()
  /** The memory of the bucket directories, which are allocated outside the arena. */
  directoryBytes = 0

  constructor(arena: Arena, records: RecordLayout) {
    this.#arena = arena
    this.#records = records
  }

  count(slot: number): number {
    return this.slots[2 * slot + 1] as number
  }

  /** The address of a key's entry, or 0. */
  find(slot: number, hash: number, key: Bytes, start: number, end: number): number {
    const arena = this.#arena
    let bucket = this.slots[2 * slot] as number
    let words: Uint32Array
    let at: number
    let last: number
    if (bucket !== 0) {
      // The slot has only one bucket. That bucket covers all hashes and has as many entries as the
      // slot, so its header need not be read.
      words = arena.words[bucket >>> arena.shift] as Uint32Array
      const count = this.slots[2 * slot + 1] as number
      at = ((bucket & arena.mask) << 1) + PAIRS
      last = at + 2 * count
      at = seek(words, at, count, hash / 2 ** 32, hash)
    } else {
      bucket = this.#bucketOf(slot, hash)
      if (bucket === 0) return 0
      words = arena.words[bucket >>> arena.shift] as Uint32Array
      const first = (bucket & arena.mask) << 1
      last = first + PAIRS + 2 * (words[first + COUNT] as number)
      at = lowerBound(words, first, hash)
    }
    for (; at < last && words[at] === hash; at += 2) {
      const address = words[at + 1] as number
      if (this.#records.hasKey(address, key, start, end)) return address
    }
    return 0
  }

  /**
   * Returns the address of an entry of the slot, selected by a `position` from 0 (inclusive) to 1
   * (exclusive) in hash order. Returns 0 if the hash bucket at that position is empty. With a
   * random position, all entries of the slot are about equally likely.
   */
  entryAt(slot: number, position: number): number {
    const only = this.slots[2 * slot] as number
    // If the slot has only one bucket, that bucket has as many entries as the slot, so its header
    // need not be read.
    if (only !== 0 && this.count(slot) > 0) return this.#addressIn(only, Math.floor(position * this.count(slot)))
    const bucket = this.#bucketOf(slot, position * 2 ** 32)
    if (bucket === 0) return 0
    const words = this.#arena.wordsOf(bucket)
    const first = this.#arena.wordAt(bucket)
    const count = words[first + COUNT] as number
    const inBucket = (position * (1 << ((words[first + OWNER] as number) & DEPTH_BITS))) % 1
    return count === 0 ? 0 : this.#addressIn(bucket, Math.floor(inBucket * count))
  }

  #addressIn(bucket: number, index: number): number {
    return this.#arena.wordsOf(bucket)[this.#arena.wordAt(bucket) + PAIRS + 2 * index + 1] as number
  }

  /**
   * Returns one entry's share of the hash table in bytes: the memory of the bucket for this hash,
   * divided by the bucket's number of entries. The bucket must not be empty.
   */
  bytesOfPair(slot: number, hash: number): number {
    const bucket = this.#bucketOf(slot, hash)
    return (this.#arena.sizeOf(bucket) * GRANULE_BYTES) / this.#countOf(bucket)
  }

  /** Whether an entry with this hash can be inserted without an allocation. */
  hasSpace(slot: number, hash: number): boolean {
    const bucket = this.#bucketOf(slot, hash)
    return bucket !== 0 && this.#countOf(bucket) < this.#capacityOf(bucket)
  }

  /**
   * Reserves space for the next `insert` with this hash. Returns false if there is not enough
   * memory.
   */
  makeSpace(slot: number, hash: number, allocate: Allocate): boolean {
    while (!this.hasSpace(slot, hash)) {
      const bucket = this.#bucketOf(slot, hash)
      const count = bucket === 0 ? 0 : this.#countOf(bucket)
      if (bucket !== 0 && count < MAX_BUCKET && this.#arena.grow(bucket, granulesFor(grown(count)))) continue
      const splits = count >= MAX_BUCKET
      const block = allocate(granulesFor(bucket === 0 ? MIN_CAPACITY : splits ? MAX_BUCKET : grown(count)))
      if (block === 0) return false
      // The allocation may have evicted entries or moved the bucket. In that case, start again.
      if (this.#bucketOf(slot, hash) !== bucket || (bucket !== 0 && this.#countOf(bucket) !== count)) {
        this.#arena.free(block)
      } else if (bucket === 0) {
        this.#begin(block, slot, 0, 0)
        this.slots[2 * slot] = block
      } else if (splits) {
        this.#split(bucket, block)
      } else {
        this.#copy(bucket, block)
        this.#redirect(bucket, block)
        this.#arena.free(bucket)
      }
    }
    return true
  }

  /** Adds an entry to the table. Its key must be new, and `makeSpace` must have succeeded. */
  insert(slot: number, hash: number, address: number): void {
    const bucket = this.#bucketOf(slot, hash)
    const words = this.#arena.wordsOf(bucket)
    const first = this.#arena.wordAt(bucket)
    const last = first + PAIRS + 2 * (words[first + COUNT] as number)
    const at = lowerBound(words, first, hash)
    words.copyWithin(at + 2, at, last)
    words[at] = hash
    words[at + 1] = address
    words[first + COUNT] = (words[first + COUNT] as number) + 1
    this.slots[2 * slot + 1] = (this.slots[2 * slot + 1] as number) + 1
  }

  /** Removes an entry, which must be in the table. Shrinks or frees its bucket if possible. */
  remove(slot: number, hash: number, address: number): void {
    const bucket = this.#bucketOf(slot, hash)
    const words = this.#arena.wordsOf(bucket)
    const first = this.#arena.wordAt(bucket)
    const count = words[first + COUNT] as number
    const at = this.#placeOf(words, first, hash, address)
    words.copyWithin(at, at + 2, first + PAIRS + 2 * count)
    words[first + COUNT] = count - 1
    const left = (this.slots[2 * slot + 1] as number) - 1
    this.slots[2 * slot + 1] = left
    if (left === 0) this.#freeSlot(slot)
    else if (this.#capacityOf(bucket) > 2 * count + 8) this.#arena.shrink(bucket, granulesFor(grown(count - 1)))
  }

  /** Replaces the address `from` of the entry with this hash by `to`. */
  replace(slot: number, hash: number, from: number, to: number): void {
    const bucket = this.#bucketOf(slot, hash)
    const words = this.#arena.wordsOf(bucket)
    words[this.#placeOf(words, this.#arena.wordAt(bucket), hash, from) + 1] = to
  }

  /**
   * Visits the entries of a slot in ascending order of their hashes, starting at `hash`, until the
   * visitor returns false. The visitor must not change the tables.
   */
  visit(slot: number, hash: number, visitor: (hash: number, address: number) => boolean): void {
    for (let from = hash; from < 2 ** 32; ) {
      const bucket = this.#bucketOf(slot, from)
      if (bucket === 0) return
      const words = this.#arena.wordsOf(bucket)
      const first = this.#arena.wordAt(bucket)
      const last = first + PAIRS + 2 * (words[first + COUNT] as number)
      for (let at = from === 0 ? first + PAIRS : lowerBound(words, first, from); at < last; at += 2) {
        if (!visitor(words[at] as number, words[at + 1] as number)) return
      }
      const depth = (words[first + OWNER] as number) & DEPTH_BITS
      if (depth === 0) return
      from = (words[first + BASE] as number) + 1 / (SHARES[depth] as number)
    }
  }

  /** Writes the addresses of a slot's entries to the start of `into`, and returns their number. */
  listAddresses(slot: number, into: number[]): number {
    const count = this.count(slot)
    const only = this.slots[2 * slot] as number
    if (only === 0) this.#listAll(slot, into)
    else for (let i = 0; i < count; i++) into[i] = this.#addressIn(only, i)
    return count
  }

  #listAll(slot: number, into: number[]): void {
    into.length = 0
    this.visit(slot, 0, (_hash, address) => into.push(address) > 0)
  }

  /** Whether a bucket belongs to these tables, and not to others in the same arena. */
  owns(bucket: number): boolean {
    const words = this.#arena.wordsOf(bucket)
    const first = this.#arena.wordAt(bucket)
    return this.#bucketOf((words[first + OWNER] as number) >>> SLOT_SHIFT, words[first + BASE] as number) === bucket
  }

  /**
   * Updates the references to a bucket after it was copied to the block `to`, which is at least as
   * long.
   */
  moveBucket(bucket: number, to: number): void {
    this.#arena.setType(to, BlockType.Bucket)
    this.#redirect(bucket, to)
  }

  clear(): void {
    this.slots.fill(0)
    this.#directories.clear()
    this.directoryBytes = 0
  }

  #bucketOf(slot: number, hash: number): number {
    const root = this.slots[2 * slot] as number
    if (root !== 0) return root
    const directory = this.#directories.get(slot)
    if (directory === undefined) return 0
    return directory[Math.floor((hash / 2 ** 32) * directory.length)] as number
  }

  #begin(block: number, slot: number, depth: number, base: number): void {
    const words = this.#arena.wordsOf(block)
    const first = this.#arena.wordAt(block)
    words[first + OWNER] = (slot << SLOT_SHIFT) | depth
    words[first + COUNT] = 0
    words[first + BASE] = base
    this.#arena.setType(block, BlockType.Bucket)
  }

  /**
   * Splits a bucket: the entries in the upper half of its hash range move to a new bucket in
   * `block`.
   */
  #split(bucket: number, block: number): void {
    const words = this.#arena.wordsOf(bucket)
    const first = this.#arena.wordAt(bucket)
    const owner = words[first + OWNER] as number
    const slot = owner >>> SLOT_SHIFT
    const depth = (owner & DEPTH_BITS) + 1
    const middle = (words[first + BASE] as number) + 2 ** (32 - depth)
    const count = words[first + COUNT] as number
    const at = lowerBound(words, first, middle)
    const kept = (at - first - PAIRS) / 2
    this.#begin(block, slot, depth, middle)
    const target = this.#arena.wordAt(block)
    const targetWords = this.#arena.wordsOf(block)
    targetWords.set(words.subarray(at, first + PAIRS + 2 * count), target + PAIRS)
    targetWords[target + COUNT] = count - kept
    words[first + OWNER] = (slot << SLOT_SHIFT) | depth
    words[first + COUNT] = kept
    this.#deepen(slot, depth)
    this.#redirect(bucket, bucket)
    this.#redirect(block, block)
    this.#arena.shrink(bucket, granulesFor(grown(kept)))
    this.#arena.shrink(block, granulesFor(grown(count - kept)))
  }

  /**
   * Enlarges the bucket directory of a slot, if necessary, so that it selects buckets by the top
   * `depth` bits of a hash.
   */
  #deepen(slot: number, depth: number): void {
    const old = this.#directories.get(slot)
    if (old !== undefined && old.length >= 2 ** depth) return
    const directory = new Uint32Array(2 ** depth)
    const root = this.slots[2 * slot] as number
    for (let i = 0; i < directory.length; i++)
      directory[i] = old === undefined ? root : (old[Math.floor((i * old.length) / directory.length)] as number)
    this.#directories.set(slot, directory)
    this.directoryBytes += directory.byteLength - (old?.byteLength ?? 0)
    this.slots[2 * slot] = 0
  }

  /**
   * Replaces all references to a bucket by references to the bucket `to`, which covers the same
   * range of hashes.
   */
  #redirect(bucket: number, to: number): void {
    const words = this.#arena.wordsOf(bucket)
    const first = this.#arena.wordAt(bucket)
    const owner = words[first + OWNER] as number
    const slot = owner >>> SLOT_SHIFT
    const directory = this.#directories.get(slot)
    if (directory === undefined) {
      this.slots[2 * slot] = to
      return
    }
    const share = directory.length / 2 ** (owner & DEPTH_BITS)
    const from = Math.floor(((words[first + BASE] as number) / 2 ** 32) * directory.length)
    directory.fill(to, from, from + share)
  }

  #copy(bucket: number, block: number): void {
    const first = this.#arena.wordAt(bucket)
    const words = this.#arena.wordsOf(bucket)
    const used = words.subarray(first + 1, first + PAIRS + 2 * (words[first + COUNT] as number))
    this.#arena.wordsOf(block).set(used, this.#arena.wordAt(block) + 1)
    this.#arena.setType(block, BlockType.Bucket)
  }

  #freeSlot(slot: number): void {
    const directory = this.#directories.get(slot)
    if (directory === undefined) {
      this.#arena.free(this.slots[2 * slot] as number)
    } else {
      let freed = 0
      for (const bucket of directory) {
        if (bucket !== freed) this.#arena.free(bucket)
        freed = bucket
      }
      this.#directories.delete(slot)
      this.directoryBytes -= directory.byteLength
    }
    this.slots[2 * slot] = 0
  }

  /** Returns the position in `words` of the pair with this hash and address, which must exist. */
  #placeOf(words: Uint32Array, first: number, hash: number, address: number): number {
    let at = lowerBound(words, first, hash)
    while (words[at + 1] !== address) at += 2
    return at
  }

  #countOf(bucket: number): number {
    return this.#arena.wordsOf(bucket)[this.#arena.wordAt(bucket) + COUNT] as number
  }

  #capacityOf(bucket: number): number {
    return this.#arena.sizeOf(bucket) - PAIRS / 2
  }
}

/**
 * Searches a hash bucket, which is a sorted array of (hash, address) pairs. Returns the position of
 * the first pair whose hash is at or above `hash`, or else the position after the last pair.
 */
function lowerBound(words: Uint32Array, first: number, hash: number): number {
  const count = words[first + COUNT] as number
  const share =
    (hash - (words[first + BASE] as number)) * (SHARES[(words[first + OWNER] as number) & DEPTH_BITS] as number)
  return seek(words, first + PAIRS, count, share, hash)
}

/**
 * Searches `count` sorted (hash, address) pairs that start at `words[begin]`. Returns the position
 * of the first pair whose hash is at or above `hash`. The search starts at `share`, an estimate of
 * that position as a fraction from 0 to 1.
 */
export function seek(words: Uint32Array, begin: number, count: number, share: number, hash: number): number {
  const end = begin + 2 * count
  let at = begin + 2 * Math.floor(share * count)
  if (at > end) at = end
  while (at > begin && (words[at - 2] as number) >= hash) at -= 2
  while (at < end && (words[at] as number) < hash) at += 2
  return at
}

function granulesFor(capacity: number): number {
  return capacity + PAIRS / 2
}

/**
 * Returns the capacity to allocate for a hash bucket with `count` entries. A small bucket gets
 * about a quarter more than it needs, and a large one an eighth more.
 */
function grown(count: number): number {
  return Math.min(MAX_BUCKET, count + Math.max(2, Math.min(8, count >>> 2), count >>> 3))
}
