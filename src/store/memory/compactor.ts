/**
 * Compactor: joins scattered free memory by moving blocks. It removes nothing.
 *
 * The compactor keeps one empty block, the gap, and pushes it through the segment with the highest
 * share of free memory. The gap absorbs the free blocks that it meets. A used block in the way
 * moves to a free block elsewhere. If none is large enough, the used block slides to the other side
 * of the gap, which needs no free memory. New blocks are cut from the gap. When the gap reaches the
 * end of the segment, the segment is shortened by the gap, so that this memory can become part of a
 * new segment. If the caller needs only a small block and the gap has already provided one, the gap
 * is simply freed instead.
 *
 * A block of any size can therefore be provided if that much memory is free in total. Only segments
 * that are almost full (see `MIN_FREE_SHARE`) do not contribute their free memory. The work can be
 * interrupted after each block.
 *
 * When the work pauses, a minimal part of the gap stays allocated to mark the position. Without
 * that mark, the work would restart at the beginning of a segment and move the same blocks again.
 */
import { type Arena, type BlockType, MIN_GRANULES } from './arena.ts'
import { PAGE_GRANULES } from './segments.ts'

/**
 * A segment is compacted only if more than this share of it is free. Must be below `RESERVE_SHARE`.
 */
const MIN_FREE_SHARE = 1 / 256

/**
 * Copies a block to one that is at least as long, and updates all references to it. Frees neither
 * block.
 */
type Move = (from: number, to: number, type: BlockType) => void

export class Compactor {
  readonly #arena: Arena
  readonly #move: Move
  /**
   * The address of the gap, the block that collects the free memory of a segment. Valid only if
   * `gapGranules` is not 0.
   */
  #gap = 0
  /**
   * The size of the gap in which the compactor collects free memory. New blocks can be cut from the
   * gap, although the arena counts it as used.
   */
  gapGranules = 0
  /**
   * Whether a block was allocated from the gap (the collected free memory) during the current pass
   * over a segment.
   */
  #hasServed = false
  /**
   * To slide a block to the other side of the collected free memory (the gap), the compactor first
   * copies it to a temporary place. This is the address of that copy. Valid while `#liftedType` is
   * not null.
   */
  #lifted = 0
  #liftedType: BlockType | null = null
  /**
   * The work done in the current compaction step: 1 for the step itself, plus 1 for each copied
   * page.
   */
  #cost = 0

  constructor(arena: Arena, move: Move) {
    this.#arena = arena
    this.#move = move
  }

  /** Whether `allocate` would succeed. */
  hasBlock(granules: number): boolean {
    return this.#isInGap(granules) || this.#arena.hasBlock(granules)
  }

  /**
   * Allocates a block like `Arena.allocate`, but may also cut it from the gap, the free memory that
   * the compactor has collected.
   */
  allocate(granules: number): number {
    if (!this.#isInGap(granules)) return this.#arena.allocate(granules)
    const free = this.#arena.allocateFree(granules)
    if (free !== 0) return free
    this.#hasServed = true
    return this.#cut(granules)
  }

  /**
   * Does one step of compaction: moves the next block out of the way of the collected free memory
   * (the gap), or finishes the current segment. Returns the work done: 1 for the step, plus 1 for
   * each copied page. Returns 0 if no segment is worth compacting. Set `isForSmall` if only a small
   * block is needed.
   */
  step(isForSmall: boolean): number {
    const arena = this.#arena
    this.#cost = 1
    if (this.gapGranules === 0) return this.#begin() ? this.#cost : 0
    if (!arena.isLast(this.#gap)) this.#advance()
    else if (isForSmall && this.#hasServed) this.release(this.#gap)
    else {
      this.#cost += arena.truncate(this.#gap) / PAGE_GRANULES
      this.gapGranules = 0
    }
    return this.#cost
  }

  /**
   * Returns the collected free memory (the gap) to the arena, except for a minimal block that marks
   * where compaction continues.
   */
  pause(): void {
    if (this.gapGranules === 0) return
    this.#arena.shrink(this.#gap, MIN_GRANULES)
    this.gapGranules = this.#arena.sizeOf(this.#gap)
  }

  /**
   * If `block` is the gap in which the compactor collects free memory, frees it, ends the pass over
   * its segment and returns true. Otherwise returns false.
   */
  release(block: number): boolean {
    if (this.gapGranules === 0 || block !== this.#gap) return false
    this.#arena.free(block)
    this.gapGranules = 0
    return true
  }

  /** Forgets the free memory that the compactor has collected. Called after the arena was reset. */
  reset(): void {
    this.gapGranules = 0
  }

  #isInGap(granules: number): boolean {
    return granules + MIN_GRANULES <= this.gapGranules && granules <= this.#arena.sharedGranules
  }

  /**
   * Starts to compact the emptiest segment, at its first block that is free or can be moved to a
   * free block. Returns false if no segment is worth compacting.
   */
  #begin(): boolean {
    const arena = this.#arena
    this.#gap = arena.emptiestSegment(MIN_FREE_SHARE)
    if (this.#gap === 0) return false
    this.#hasServed = false
    for (this.#advance(); this.gapGranules === 0; this.#advance()) this.#gap += arena.sizeOf(this.#gap)
    return true
  }

  #advance(): void {
    const arena = this.#arena
    this.gapGranules = arena.lengthen(this.#gap, this.gapGranules, this.gapGranules + 1, this.#evacuate)
    if (this.#liftedType === null) return
    this.#move(this.#lifted, this.#cut(arena.sizeOf(this.#lifted)), this.#liftedType)
    this.#liftedType = null
  }

  readonly #evacuate = (address: number, type: BlockType): boolean => {
    const arena = this.#arena
    const granules = arena.sizeOf(address)
    let to = arena.allocateFree(granules)
    if (to === 0) {
      if (this.gapGranules === 0) return false
      // No free block is large enough, so the block slides to the other side of the collected free
      // memory. Copy it to a scratch block first, because its old and new places may overlap, and
      // the indexes read both during a move.
      to = this.#lifted = arena.scratch(granules)
      this.#liftedType = type
    }
    this.#move(address, to, type)
    arena.free(address)
    this.#cost += granules / PAGE_GRANULES
    return true
  }

  /**
   * Allocates a block from the start of the free memory that the compactor has collected (the gap).
   */
  #cut(granules: number): number {
    const block = this.#gap
    const taken = this.#arena.split(block, granules)
    this.#gap += taken
    this.gapGranules -= taken
    return block
  }
}
