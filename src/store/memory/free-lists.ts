/**
 * Free lists: the free blocks of the arena by length, as in TLSF (Masmano, Ripoll, Crespo and Real,
 * 2004). There are 16 lists for each power of two, and a bitmap of the lists that are not empty.
 * Adding, removing and finding are O(1).
 *
 * The second word of a free block is the next one in its list, the third the previous one.
 */
import type { Segments } from './segments.ts'

const LIST_COUNT = 512
/**
 * The free list for a requested length covers a range of lengths, so some of its blocks may be too
 * short. `find` tries this many of them before it takes a block from a list of longer ones.
 */
const TRIES = 4

/** The first word of a block has flags in this many low bits, and the block's length above them. */
export const SIZE_SHIFT = 5
const NEXT = 1
const PREVIOUS = 2

export class FreeLists {
  readonly #segments: Segments
  readonly #heads = new Uint32Array(LIST_COUNT)
  readonly #bitmap = new Uint32Array(LIST_COUNT / 32)
  /** Total length of all free blocks. */
  granules = 0
  /** The total length of the free blocks of each segment. */
  #granulesIn = new Uint32Array(0)

  constructor(segments: Segments) {
    this.#segments = segments
  }

  /**
   * Enlarges the array of per-segment counters of free memory, if necessary. Must be called before
   * the segment's first free block is added.
   */
  addSegment(segment: number): void {
    if (segment < this.#granulesIn.length) return
    const longer = new Uint32Array(2 * (segment + 1))
    longer.set(this.#granulesIn)
    this.#granulesIn = longer
  }

  granulesIn(segment: number): number {
    return this.#granulesIn[segment] as number
  }

  add(block: number, granules: number): void {
    const words = this.#segments.wordsOf(block)
    const at = this.#segments.wordAt(block)
    const list = listOf(granules)
    const head = this.#heads[list] as number
    words[at + NEXT] = head
    words[at + PREVIOUS] = 0
    if (head !== 0) this.#segments.wordsOf(head)[this.#segments.wordAt(head) + PREVIOUS] = block
    this.#heads[list] = block
    this.#bitmap[list >>> 5] = (this.#bitmap[list >>> 5] as number) | (1 << (list & 31))
    this.#count(block, granules)
  }

  remove(block: number, granules: number): void {
    const words = this.#segments.wordsOf(block)
    const at = this.#segments.wordAt(block)
    const next = words[at + NEXT] as number
    const previous = words[at + PREVIOUS] as number
    if (next !== 0) this.#segments.wordsOf(next)[this.#segments.wordAt(next) + PREVIOUS] = previous
    if (previous !== 0) {
      this.#segments.wordsOf(previous)[this.#segments.wordAt(previous) + NEXT] = next
    } else {
      const list = listOf(granules)
      this.#heads[list] = next
      if (next === 0) this.#bitmap[list >>> 5] = (this.#bitmap[list >>> 5] as number) & ~(1 << (list & 31))
    }
    this.#count(block, -granules)
  }

  /** Returns a free block of at least `granules`, or 0. The block stays in its list. */
  find(granules: number): number {
    const list = listOf(granules)
    let block = this.#heads[list] as number
    for (let tries = 0; block !== 0 && tries < TRIES; tries++) {
      if ((this.#segments.wordsOf(block)[this.#segments.wordAt(block)] as number) >>> SIZE_SHIFT >= granules)
        return block
      block = this.#segments.wordsOf(block)[this.#segments.wordAt(block) + NEXT] as number
    }
    // Take a block from the next non-empty list of longer blocks. Every block in such a list is
    // large enough.
    let word = (list + 1) >>> 5
    let bits = (this.#bitmap[word] as number) & (-1 << ((list + 1) & 31))
    while (bits === 0) {
      if (++word === this.#bitmap.length) return 0
      bits = this.#bitmap[word] as number
    }
    return this.#heads[32 * word + 31 - Math.clz32(bits & -bits)] as number
  }

  reset(): void {
    this.#heads.fill(0)
    this.#bitmap.fill(0)
    this.#granulesIn.fill(0)
    this.granules = 0
  }

  #count(block: number, granules: number): void {
    const segment = block >>> this.#segments.shift
    this.#granulesIn[segment] = (this.#granulesIn[segment] as number) + granules
    this.granules += granules
  }
}

/**
 * Returns the index of the free list for a block length. Blocks below 16 granules have a list for
 * each length, larger ones 16 lists for each power of two.
 */
function listOf(granules: number): number {
  if (granules < 16) return granules
  const log = 31 - Math.clz32(granules)
  return (log - 3) * 16 + ((granules >>> (log - 4)) & 15)
}
