/**
 * Leaves of a sorted index. A leaf is a block of the arena with up to 254 addresses of entries.
 * Inner nodes store its address, its number of entries, and how many of them are sorted. New
 * entries are appended unsorted, and the leaf is sorted only when their order is needed.
 */
import type { Bytes } from '../../lib/bytes.ts'
import type { Arena } from '../memory/arena.ts'
import type { RecordLayout } from '../memory/record-layout.ts'
import type { InnerNodes } from './inner-nodes.ts'
import type { KeyComparator } from './key-comparator.ts'

export const LEAF_REFERENCES = 254
/**
 * Each leaf stores one of these numbers to say which sorted index it belongs to. A spare leaf,
 * which belongs to neither index yet, stores `Spare` plus its position in the list of spare leaves.
 */
export const LeafOwner = { Forward: 0, Reversed: 1, Spare: 2 } as const
/**
 * The layout of a leaf in 32-bit words: word 1 is the `LeafOwner`, and the addresses of entries
 * start at word 2.
 */
const OWNER = 1
const FIRST = 2
export const LEAF_GRANULES = (FIRST + LEAF_REFERENCES) / 2
const LINE_WORDS = 16
/**
 * Before a leaf is sorted, its entries are prefetched into the CPU cache, unless at most this many
 * are unsorted. With so few, prefetching does not make the sort faster.
 */
const FEW = 4

export class Leaves {
  readonly #arena: Arena
  readonly #records: RecordLayout
  readonly #comparator: KeyComparator
  readonly #directory: InnerNodes
  /** Stores the prefetched words, so that the compiler does not remove the reads. */
  readonly #fetched = new Int32Array(1)

  constructor(arena: Arena, records: RecordLayout, comparator: KeyComparator, directory: InnerNodes) {
    this.#arena = arena
    this.#records = records
    this.#comparator = comparator
    this.#directory = directory
  }

  /** Initializes a block of `LEAF_GRANULES` as a leaf. */
  begin(block: number): void {
    setOwner(this.#arena, block, this.#comparator.reversed ? LeafOwner.Reversed : LeafOwner.Forward)
  }

  /**
   * Returns the address of the entry at position 0 of a leaf. The leaf may be unsorted, so this
   * entry need not have the lowest key.
   */
  firstEntryOf(block: number): number {
    return this.#arena.wordsOf(block)[this.#arena.wordAt(block) + FIRST] as number
  }

  reference(at: number, place: number): number {
    return this.#wordsAt(at)[this.#firstWordAt(at) + place] as number
  }

  append(at: number, address: number): void {
    const count = this.#directory.counts[at] as number
    this.#wordsAt(at)[this.#firstWordAt(at) + count] = address
    this.#directory.counts[at] = count + 1
  }

  /** Removes the entry with this address from the leaf `at`, which must contain it. */
  remove(at: number, address: number): void {
    const { counts, sorted } = this.#directory
    const words = this.#wordsAt(at)
    const first = this.#firstWordAt(at)
    const last = first + (counts[at] as number) - 1
    this.#fetched[0] = touched(words, first, last)
    const place = placeOf(words, first, address)
    if (place - first < (sorted[at] as number)) sorted[at] = (sorted[at] as number) - 1
    for (let to = place; to < last; to++) words[to] = words[to + 1] as number
    counts[at] = last - first
  }

  /**
   * Replaces the entry address `from`, which must be in the leaf, by the address `to` of an entry
   * with the same key.
   */
  replace(at: number, from: number, to: number): void {
    const words = this.#wordsAt(at)
    words[placeOf(words, this.#firstWordAt(at), from)] = to
  }

  /**
   * Moves the last entries of the leaf `at`, starting at position `place`, and appends them to the
   * leaf `target`. That leaf must be empty or have only smaller keys.
   */
  moveFrom(at: number, place: number, target: number): void {
    const { counts, sorted } = this.#directory
    const count = counts[at] as number
    const held = counts[target] as number
    const from = this.#firstWordAt(at)
    this.#wordsAt(target).set(this.#wordsAt(at).subarray(from + place, from + count), this.#firstWordAt(target) + held)
    if (sorted[target] === held) sorted[target] = held + Math.max(0, (sorted[at] as number) - place)
    counts[target] = held + count - place
    counts[at] = place
    sorted[at] = Math.min(place, sorted[at] as number)
  }

  /** Sorts a leaf by inserting its unsorted last entries into the sorted part. */
  sort(at: number): void {
    const count = this.#directory.counts[at] as number
    const sorted = this.#directory.sorted[at] as number
    if (sorted === count) return
    const words = this.#wordsAt(at)
    const first = this.#firstWordAt(at)
    const records = this.#records
    if (count - sorted > FEW) this.prefetch(at)
    for (let next = sorted; next < count; next++) {
      const address = words[first + next] as number
      const start = records.keyStart(address)
      const place = this.lowerBound(at, next, records.bytesOf(address), start, start + records.keyLength(address))
      for (let to = first + next; to > first + place; to--) words[to] = words[to - 1] as number
      words[first + place] = address
    }
    this.#directory.sorted[at] = count
  }

  /**
   * Returns the position of the first entry in a leaf whose key is at or above `key`. Only the
   * first `limit` entries are searched, and they must be sorted. Returns `limit` if there is no
   * such entry.
   */
  lowerBound(at: number, limit: number, key: Bytes, start: number, end: number): number {
    const words = this.#wordsAt(at)
    const first = this.#firstWordAt(at)
    let low = 0
    let high = limit
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#comparator.compare(words[first + middle] as number, key, start, end) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  /**
   * Returns those entries of an unsorted leaf for which `passes` returns true, in key order. Meant
   * for few matches: O(leaf + matches²).
   */
  matchingInOrder(at: number, passes: (address: number) => boolean): number[] {
    const words = this.#wordsAt(at)
    const first = this.#firstWordAt(at)
    const last = first + (this.#directory.counts[at] as number)
    const few: number[] = []
    this.prefetch(at)
    for (let place = first; place < last; place++) {
      const address = words[place] as number
      if (!passes(address)) continue
      let to = few.length
      for (; to > 0 && this.#comparator.compareStored(few[to - 1] as number, address) > 0; to--)
        few[to] = few[to - 1] as number
      few[to] = address
    }
    return few
  }

  /** Loads the header and the start of the key of each entry of a leaf into the CPU cache. */
  prefetch(at: number): void {
    const first = this.#firstWordAt(at)
    this.#records.prefetch(this.#wordsAt(at), first, first + (this.#directory.counts[at] as number))
  }

  #wordsAt(at: number): Uint32Array {
    return this.#arena.words[(this.#directory.addresses[at] as number) >>> this.#arena.shift] as Uint32Array
  }

  /**
   * Returns where a leaf's list of entry addresses begins, as an index into the 32-bit words of its
   * memory segment.
   */
  #firstWordAt(at: number): number {
    return (((this.#directory.addresses[at] as number) & this.#arena.mask) << 1) + FIRST
  }
}

export function ownerOf(arena: Arena, leaf: number): number {
  return arena.wordsOf(leaf)[arena.wordAt(leaf) + OWNER] as number
}

export function setOwner(arena: Arena, leaf: number, owner: number): void {
  arena.wordsOf(leaf)[arena.wordAt(leaf) + OWNER] = owner
}

/** Reads one word of each cache line in the range, to load it into the CPU cache. */
function touched(words: Uint32Array, first: number, last: number): number {
  let sum = 0
  for (let at = first; at <= last; at += LINE_WORDS) sum = (sum + (words[at] as number)) | 0
  return sum
}

/**
 * Returns the position of `address` in `words`, searching from `first`. The address must be there.
 */
function placeOf(words: Uint32Array, first: number, address: number): number {
  let place = first
  while (words[place] !== address) place++
  return place
}
