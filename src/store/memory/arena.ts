/**
 * Arena: the memory allocator of the store.
 *
 * It is a two-level segregated fit allocator (Masmano, Ripoll, Crespo and Real, "TLSF", 2004) over
 * any number of segments (`segments.ts`). Blocks are measured in granules of 8 bytes. Their first
 * word has their length and some flags. A free block also has its length in the last word, so that
 * neighbours are merged at once, and is in a list of blocks of similar size (`free-lists.ts`).
 * Allocating and freeing are O(1). A block of more than half a segment gets a segment of its own.
 *
 * Entries and indexes are allocated here, so `limitBytes` limits all of them together. Empty
 * segments are released, except for one. If no free block is large enough although there is enough
 * free memory, `clear` creates one: it asks the owners of consecutive blocks to move or free them.
 * `compactor.ts` does the same, but only moves blocks.
 *
 * The address of a block is that of its first granule. 0 means none. Everything after a block's
 * first word belongs to the code that allocated the block.
 */
import { type CodeOf, codes } from '../../lib/codes.ts'
import { FreeLists, SIZE_SHIFT } from './free-lists.ts'
import { GRANULE_BYTES, PAGE_GRANULES, Segments } from './segments.ts'

/**
 * The kind of content of a block, which decides how it is moved. A `Held` block is allocated but
 * has no content yet.
 */
export const BlockType = codes('BlockType', {
  Entry: 0,
  Bucket: 1,
  Leaf: 2,
  Held: 3,
})
export type BlockType = CodeOf<typeof BlockType>

const FREE = 1
const PREVIOUS_FREE = 2
const TYPE_SHIFT = 2
const TYPE_BITS = 3 << TYPE_SHIFT
const FLAG_BITS = (1 << SIZE_SHIFT) - 1
/**
 * The block header in the last granule of a segment that holds many blocks. This sentinel looks
 * like a used block, so code that merges or empties adjacent blocks stops there.
 */
const END = (1 << SIZE_SHIFT) | (BlockType.Held << TYPE_SHIFT)

/**
 * The smallest block. A free block needs four words: length and flags, the next and the previous
 * block in its list, and its length again.
 */
export const MIN_GRANULES = 2
/**
 * A very large block gets a memory segment of its own, with this many extra granules at the end.
 * The entry in the block can then be given an expiry without being moved.
 */
const OWN_SLACK_GRANULES = 2

export class Arena extends Segments {
  readonly #free = new FreeLists(this)
  #emptySegments = 0
  /**
   * The used block that `lengthen` is currently emptying in order to add it to a larger cleared
   * region. When this block is passed to `free`, it is not put on a free list. Only
   * `#condemnedFreed` is set, which tells `lengthen` that it can take the block.
   */
  #condemned = 0
  #condemnedFreed = false

  /** The size of all segments. It exceeds the limit only after the limit was lowered. */
  get takenBytes(): number {
    return this.takenGranules * GRANULE_BYTES
  }

  /** Size of the free blocks in the segments. */
  get freeBytes(): number {
    return this.#free.granules * GRANULE_BYTES
  }

  /**
   * Changes the memory limit. After the limit was lowered, the callers must free blocks until
   * `isOverLimit` is false.
   */
  setLimit(limitBytes: number): void {
    this.limitGranules = Math.floor(limitBytes / GRANULE_BYTES)
    if (this.isOverLimit && this.#emptySegments > 0) this.#releaseEmpty(this.#anyEmpty())
  }

  get isOverLimit(): boolean {
    return this.takenGranules > this.limitGranules
  }

  /**
   * The total free memory below the limit, which may be fragmented. Negative if the used memory
   * exceeds the limit.
   */
  get spareGranules(): number {
    return this.#free.granules + this.limitGranules - this.takenGranules
  }

  /**
   * The size of the largest block that shares a segment with other blocks. A larger block gets a
   * segment of its own.
   */
  get sharedGranules(): number {
    return this.segmentGranules >>> 1
  }

  /**
   * Returns how much of the memory limit a block of this length uses up. That is its length, except
   * that a very large block gets a segment of its own, which is rounded up to whole pages.
   */
  chargeOf(granules: number): number {
    return granules > this.sharedGranules ? ownGranules(granules) : granules
  }

  /** The length of a used block in granules, which is at least the requested one. */
  sizeOf(address: number): number {
    return (this.wordsOf(address)[this.wordAt(address)] as number) >>> SIZE_SHIFT
  }

  setType(address: number, type: BlockType): void {
    const words = this.wordsOf(address)
    const at = this.wordAt(address)
    words[at] = ((words[at] as number) & ~TYPE_BITS) | (type << TYPE_SHIFT)
  }

  /**
   * Allocates a block of at least `granules`, or returns 0. The block has the type `Held` (no
   * content yet), and its bytes after the header word are undefined.
   */
  allocate(granules: number): number {
    if (granules > this.sharedGranules) return this.#allocateOwn(granules)
    const block = this.allocateFree(granules)
    return block === 0 && this.#addShared(granules) ? this.allocateFree(granules) : block
  }

  /**
   * Allocates a block of at least `granules` from the existing segments, or returns 0. Unlike
   * `allocate`, it never adds a segment.
   */
  allocateFree(granules: number): number {
    const wanted = Math.max(granules, MIN_GRANULES)
    const block = this.#free.find(wanted)
    if (block === 0) return 0
    this.#unlink(block)
    this.#use(block, wanted, this.sizeOf(block))
    return block
  }

  /**
   * Whether a block of `granules` can be allocated, either from a free block or from a new segment
   * within the memory limit.
   */
  hasBlock(granules: number): boolean {
    if (granules > this.sharedGranules) return this.takenGranules + ownGranules(granules) <= this.limitGranules
    return this.#free.find(granules) !== 0 || this.#newSharedGranules(granules) > 0
  }

  /**
   * Returns a temporary block of exactly `granules` that does not count against the limit. It is
   * valid until the next call, and must not be freed.
   */
  scratch(granules: number): number {
    const block = this.scratchBlock
    this.#setSize(block, granules)
    return block
  }

  /** Frees a block and merges it with free neighbours. Its content may be overwritten at once. */
  free(address: number): void {
    if (address === this.#condemned) {
      this.#condemnedFreed = true
      return
    }
    const segment = address >>> this.shift
    if (this.isOwn(address)) {
      this.releaseSegment(segment)
      return
    }
    const words = this.words[segment] as Uint32Array
    const header = words[this.wordAt(address)] as number
    let start = address
    let granules = header >>> SIZE_SHIFT
    const next = address + granules
    if (this.#isFree(next)) {
      this.#unlink(next)
      granules += this.sizeOf(next)
    }
    if ((header & PREVIOUS_FREE) !== 0) {
      start = address - (words[this.wordAt(address) - 1] as number)
      this.#unlink(start)
      granules += this.sizeOf(start)
    }
    this.#link(start, granules)
    if (this.#isWhole(start, granules)) {
      this.#emptySegments++
      if (this.#emptySegments > 1 || this.isOverLimit) this.#releaseEmpty(start)
    }
  }

  /**
   * Shortens a block to `granules` and frees the rest, if the rest is large enough to be a block.
   * Has no effect on a block with a segment of its own.
   */
  shrink(address: number, granules: number): void {
    const size = this.sizeOf(address)
    if (this.isOwn(address)) return
    const kept = this.split(address, granules)
    if (kept < size) this.free(address + kept)
  }

  /**
   * Splits a used block after `granules`, if the rest is large enough to be a block. The rest stays
   * allocated, with the type `Held` (no content). Returns the length of the first part.
   */
  split(address: number, granules: number): number {
    const size = this.sizeOf(address)
    const kept = Math.max(granules, MIN_GRANULES)
    if (size - kept < MIN_GRANULES) return size
    this.#setSize(address, kept)
    const rest = address + kept
    this.wordsOf(rest)[this.wordAt(rest)] = ((size - kept) << SIZE_SHIFT) | (BlockType.Held << TYPE_SHIFT)
    return kept
  }

  /** Whether a block is the last one in its segment. */
  isLast(address: number): boolean {
    return !this.reaches(address, this.sizeOf(address) + 1)
  }

  /**
   * Frees the last block of a segment and shortens the segment. To shorten it, the remaining blocks
   * are copied to a new buffer. Returns the number of copied granules.
   */
  truncate(last: number): number {
    const segment = last >>> this.shift
    const start = this.extentStart(last, false)
    if (start !== last) this.#unlink(start)
    const kept = start & this.mask
    if (kept === 1) {
      this.releaseSegment(segment)
      return 0
    }
    this.wordsOf(start)[this.wordAt(start)] = END
    this.shortenSegment(segment, kept + 1)
    return kept
  }

  /**
   * Finds the segment with the highest share of free memory, and returns the address of its first
   * block. Returns 0 if no segment has a share above `minShare`. O(segments).
   */
  emptiestSegment(minShare: number): number {
    let first = 0
    for (let segment = 0, highest = minShare; segment < this.words.length; segment++) {
      const block = segment * this.segmentGranules + 1
      const share = this.isShared(segment) ? this.#free.granulesIn(segment) / this.blockGranulesAt(block) : 0
      if (share <= highest) continue
      first = block
      highest = share
    }
    return first
  }

  /**
   * Extends a block in place to `granules`. Returns false unless a free block of sufficient size
   * follows it.
   */
  grow(address: number, granules: number): boolean {
    if (this.isOwn(address)) return false
    const size = this.sizeOf(address)
    const next = address + size
    if (!this.#isFree(next)) return false
    const together = size + this.sizeOf(next)
    if (together < granules) return false
    this.#unlink(next)
    this.#setPreviousFree(address + together, false)
    this.#setSize(address, together)
    this.shrink(address, granules)
    return true
  }

  /**
   * Returns the total length of all blocks, used or free, in the segment that contains `address`.
   */
  blockGranulesAt(address: number): number {
    return (this.wordsOf(address).length >>> 1) - 2
  }

  /**
   * Returns the address at which to start emptying a row of adjacent blocks that includes the block
   * at `address`. If a free block lies directly before that block, the row starts there, and
   * otherwise at `address`. If `fromStart` is set, the row starts at the first block of the
   * segment.
   */
  extentStart(address: number, fromStart: boolean): number {
    const segment = address >>> this.shift
    if (fromStart) return segment * this.segmentGranules + 1
    const words = this.words[segment] as Uint32Array
    const at = this.wordAt(address)
    return ((words[at] as number) & PREVIOUS_FREE) !== 0 ? address - (words[at - 1] as number) : address
  }

  /** Whether at least `granules` lie between the start of this block and the end of its segment. */
  reaches(address: number, granules: number): boolean {
    return (address & this.mask) - 1 + granules <= this.blockGranulesAt(address)
  }

  /**
   * Creates a block of `granules` at the address `start` by emptying the adjacent blocks there (see
   * `lengthen`), and returns its address. If that is impossible, frees the blocks that were emptied
   * and returns 0.
   */
  clear(start: number, granules: number, evacuate: (address: number, type: BlockType) => boolean): number {
    const cleared = this.lengthen(start, 0, granules, evacuate)
    if (cleared === 0) return 0
    if (cleared < granules) {
      this.free(start)
      return 0
    }
    this.shrink(start, granules)
    return start
  }

  /**
   * Extends a region of emptied blocks, which begins at `start` and has `cleared` granules so far,
   * until it has `granules`. Returns the region's new length, which is shorter than requested if
   * the segment ends or a block cannot be freed. `evacuate` frees a used block, for example by
   * moving its entry, and returns whether it did. The region is one block of the type
   * `BlockType.Held`, and can be extended again. O(blocks in the way).
   */
  lengthen(
    start: number,
    cleared: number,
    granules: number,
    evacuate: (address: number, type: BlockType) => boolean,
  ): number {
    const segment = start >>> this.shift
    const end = segment * this.segmentGranules + ((this.words[segment] as Uint32Array).length >>> 1) - 1
    let length = cleared
    while (length < granules) {
      const at = start + length
      if (at >= end) break
      if (this.#isFree(at)) {
        if (this.#isWhole(at, this.sizeOf(at))) this.#emptySegments--
        this.#unlink(at)
        this.#setPreviousFree(at + this.sizeOf(at), false)
      } else {
        this.#condemned = at
        this.#condemnedFreed = false
        const type = (((this.wordsOf(at)[this.wordAt(at)] as number) & TYPE_BITS) >>> TYPE_SHIFT) as BlockType
        const gone = evacuate(at, type) && this.#condemnedFreed
        this.#condemned = 0
        if (!gone) break
      }
      length += this.sizeOf(at)
      // Mark the region that was emptied so far as one used block, so that no freed block is merged
      // with it and nothing is moved into it.
      const words = this.wordsOf(start)
      const first = this.wordAt(start)
      words[first] =
        (length << SIZE_SHIFT) | (BlockType.Held << TYPE_SHIFT) | ((words[first] as number) & PREVIOUS_FREE)
    }
    return length
  }

  /** Frees everything and releases all segments. */
  override reset(): void {
    super.reset()
    this.#free.reset()
    this.#emptySegments = 0
  }

  #allocateOwn(granules: number): number {
    const taken = ownGranules(granules)
    if (this.takenGranules + taken > this.limitGranules && this.#emptySegments > 0) this.#releaseEmpty(this.#anyEmpty())
    const segment = this.addSegment(taken, true)
    if (segment < 0) return 0
    const words = this.words[segment] as Uint32Array
    words[2] = ((taken - 1) << SIZE_SHIFT) | (BlockType.Held << TYPE_SHIFT)
    return segment * this.segmentGranules + 1
  }

  /**
   * Returns the length that a new segment for ordinary blocks would have. Returns 0 if too little
   * memory is left below the limit for a segment with a block of `wanted` granules.
   */
  #newSharedGranules(wanted: number): number {
    const granules = Math.min(this.segmentGranules, this.limitGranules - this.takenGranules)
    return granules < PAGE_GRANULES || granules - 2 < wanted ? 0 : granules
  }

  /**
   * Adds a segment for ordinary blocks, which starts out as one free block. The segment's first
   * granule is unused, and its last one is the sentinel `END`.
   */
  #addShared(wanted: number): boolean {
    const granules = this.#newSharedGranules(wanted)
    const segment = granules === 0 ? -1 : this.addSegment(granules, false)
    if (segment < 0) return false
    const words = this.words[segment] as Uint32Array
    words[2 * granules - 2] = END
    this.#free.addSegment(segment)
    this.#emptySegments++
    this.#link(segment * this.segmentGranules + 1, granules - 2)
    return true
  }

  /** Whether a free block covers its whole segment. */
  #isWhole(block: number, granules: number): boolean {
    return granules === (this.wordsOf(block).length >>> 1) - 2
  }

  #releaseEmpty(block: number): void {
    this.#unlink(block)
    this.#emptySegments--
    this.releaseSegment(block >>> this.shift)
  }

  /** Returns the free block of a completely empty segment. There must be such a segment. */
  #anyEmpty(): number {
    for (let segment = 0; ; segment++) {
      const block = segment * this.segmentGranules + 1
      if (this.isShared(segment) && this.#isFree(block) && this.#isWhole(block, this.sizeOf(block))) return block
    }
  }

  /** Marks a free block as used and frees the part that is not needed. */
  #use(block: number, granules: number, size: number): void {
    if (this.#isWhole(block, size)) this.#emptySegments--
    const at = this.wordAt(block)
    const words = this.wordsOf(block)
    const rest = size - granules
    if (rest < MIN_GRANULES) {
      words[at] = (size << SIZE_SHIFT) | (BlockType.Held << TYPE_SHIFT)
      this.#setPreviousFree(block + size, false)
      return
    }
    words[at] = (granules << SIZE_SHIFT) | (BlockType.Held << TYPE_SHIFT)
    this.#link(block + granules, rest)
  }

  #link(block: number, granules: number): void {
    const words = this.wordsOf(block)
    const at = this.wordAt(block)
    words[at] = (granules << SIZE_SHIFT) | FREE
    words[at + 2 * granules - 1] = granules
    this.#free.add(block, granules)
    this.#setPreviousFree(block + granules, true)
  }

  /** Removes a free block from its list. */
  #unlink(block: number): void {
    this.#free.remove(block, this.sizeOf(block))
  }

  #isFree(address: number): boolean {
    return ((this.wordsOf(address)[this.wordAt(address)] as number) & FREE) !== 0
  }

  #setSize(address: number, granules: number): void {
    const words = this.wordsOf(address)
    const at = this.wordAt(address)
    words[at] = (granules << SIZE_SHIFT) | ((words[at] as number) & FLAG_BITS)
  }

  #setPreviousFree(address: number, free: boolean): void {
    const words = this.wordsOf(address)
    const at = this.wordAt(address)
    words[at] = free ? (words[at] as number) | PREVIOUS_FREE : (words[at] as number) & ~PREVIOUS_FREE
  }
}

function ownGranules(granules: number): number {
  return Math.ceil((granules + 1 + OWN_SLACK_GRANULES) / PAGE_GRANULES) * PAGE_GRANULES
}
