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
 * Number of blocks to try in the list that may also have shorter blocks, before a list with larger
 * blocks is used.
 */
const TRIES = 4

/** The first word of a block has its length above some flags. */
export const SIZE_SHIFT = 5
const NEXT = 1
const PREVIOUS = 2

export class FreeLists {
  readonly #segments: Segments
  readonly #heads = new Uint32Array(LIST_COUNT)
  readonly #bitmap = new Uint32Array(LIST_COUNT / 32)
  /** Total length of all free blocks. */
  units = 0
  /** The same by segment. */
  #unitsIn = new Uint32Array(0)

  constructor(segments: Segments) {
    this.#segments = segments
  }

  /** Must be called before the first block of a segment is added. */
  addSegment(segment: number): void {
    if (segment < this.#unitsIn.length) return
    const longer = new Uint32Array(2 * (segment + 1))
    longer.set(this.#unitsIn)
    this.#unitsIn = longer
  }

  unitsIn(segment: number): number {
    return this.#unitsIn[segment] as number
  }

  add(block: number, units: number): void {
    const words = this.#segments.wordsOf(block)
    const at = this.#segments.wordAt(block)
    const list = listOf(units)
    const head = this.#heads[list] as number
    words[at + NEXT] = head
    words[at + PREVIOUS] = 0
    if (head !== 0) this.#segments.wordsOf(head)[this.#segments.wordAt(head) + PREVIOUS] = block
    this.#heads[list] = block
    this.#bitmap[list >>> 5] = (this.#bitmap[list >>> 5] as number) | (1 << (list & 31))
    this.#count(block, units)
  }

  remove(block: number, units: number): void {
    const words = this.#segments.wordsOf(block)
    const at = this.#segments.wordAt(block)
    const next = words[at + NEXT] as number
    const previous = words[at + PREVIOUS] as number
    if (next !== 0) this.#segments.wordsOf(next)[this.#segments.wordAt(next) + PREVIOUS] = previous
    if (previous !== 0) {
      this.#segments.wordsOf(previous)[this.#segments.wordAt(previous) + NEXT] = next
    } else {
      const list = listOf(units)
      this.#heads[list] = next
      if (next === 0) this.#bitmap[list >>> 5] = (this.#bitmap[list >>> 5] as number) & ~(1 << (list & 31))
    }
    this.#count(block, -units)
  }

  /** A block of at least `units`, which stays in its list, or 0. */
  find(units: number): number {
    const list = listOf(units)
    let block = this.#heads[list] as number
    for (let tries = 0; block !== 0 && tries < TRIES; tries++) {
      if ((this.#segments.wordsOf(block)[this.#segments.wordAt(block)] as number) >>> SIZE_SHIFT >= units) return block
      block = this.#segments.wordsOf(block)[this.#segments.wordAt(block) + NEXT] as number
    }
    // All blocks of the following lists are large enough.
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
    this.#unitsIn.fill(0)
    this.units = 0
  }

  #count(block: number, units: number): void {
    const segment = block >>> this.#segments.shift
    this.#unitsIn[segment] = (this.#unitsIn[segment] as number) + units
    this.units += units
  }
}

/**
 * Blocks below 16 units have a list for each length, larger ones 16 lists for each power of two. In
 * ascending order.
 */
function listOf(units: number): number {
  if (units < 16) return units
  const log = 31 - Math.clz32(units)
  return (log - 3) * 16 + ((units >>> (log - 4)) & 15)
}
