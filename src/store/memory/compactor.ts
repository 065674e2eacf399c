/**
 * Compactor: joins scattered free memory by moving blocks. It removes nothing.
 *
 * A gap passes through the segment with the highest share of free memory, and absorbs its free
 * blocks. A used block in the way moves to a free block elsewhere. If none is large enough, the
 * block slides to the other side of the gap, which needs no free memory. New blocks are cut from
 * the gap. A gap that reaches the end is cut off its segment, so that its memory can become part of
 * a new one. That is not done for small blocks while passes provide them.
 *
 * So any block can be provided if that much memory is free, apart from `MIN_FREE_SHARE` of each
 * segment. The work can be interrupted after each block.
 *
 * A rest of the gap stays in its place until the pass ends. A new pass begins at the start of a
 * segment, and would slide all blocks again that the last one has moved together.
 */
import { type Arena, type BlockType, MIN_GRANULES } from './arena.ts'
import { PAGE_GRANULES } from './segments.ts'

/** A segment with less free memory is not worth the moves. Below the reserve of the store. */
const MIN_FREE_SHARE = 1 / 256

/** Copies a block to one that is at least as long, and updates all references. Frees neither. */
type Move = (from: number, to: number, type: BlockType) => void

export class Compactor {
  readonly #arena: Arena
  readonly #move: Move
  /** A held block, unless `gapGranules` is 0. */
  #gap = 0
  /** Free memory that the arena counts as used. */
  gapGranules = 0
  /** Whether a block was cut from the gap since it entered its segment. */
  #hasServed = false
  /** The block that is sliding, outside its segment. 0: none. */
  #lifted = 0
  #liftedType: BlockType | null = null
  /** The work of the current step. */
  #cost = 0

  constructor(arena: Arena, move: Move) {
    this.#arena = arena
    this.#move = move
  }

  /** Whether `allocate` would succeed. */
  hasBlock(granules: number): boolean {
    return this.#isInGap(granules) || this.#arena.hasBlock(granules)
  }

  /** Like `Arena.allocate`, but also uses the gap. */
  allocate(granules: number): number {
    if (!this.#isInGap(granules)) return this.#arena.allocate(granules)
    const free = this.#arena.allocateFree(granules)
    if (free !== 0) return free
    this.#hasServed = true
    return this.#cut(granules)
  }

  /**
   * Moves the gap past one block, or ends its pass. Returns the work: 1, and 1 for each page that
   * was copied. Returns 0 if there is no free memory to join.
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

  /** Returns the gap to the arena, except for the rest from which the pass continues. */
  pause(): void {
    if (this.gapGranules === 0) return
    this.#arena.shrink(this.#gap, MIN_GRANULES)
    this.gapGranules = this.#arena.sizeOf(this.#gap)
  }

  /** If `block` is the gap: frees it, ends the pass and returns true. */
  release(block: number): boolean {
    if (this.gapGranules === 0 || block !== this.#gap) return false
    this.#arena.free(block)
    this.gapGranules = 0
    return true
  }

  /** The arena was reset. */
  reset(): void {
    this.gapGranules = 0
  }

  #isInGap(granules: number): boolean {
    return granules + MIN_GRANULES <= this.gapGranules && granules <= this.#arena.sharedGranules
  }

  /** Opens the gap at the first block that is free or can move to a free one. */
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
      // The old and the new place may overlap, and the indexes read both during a move.
      to = this.#lifted = arena.scratch(granules)
      this.#liftedType = type
    }
    this.#move(address, to, type)
    arena.free(address)
    this.#cost += granules / PAGE_GRANULES
    return true
  }

  /** Takes a block from the start of the gap. */
  #cut(granules: number): number {
    const block = this.#gap
    const taken = this.#arena.split(block, granules)
    this.#gap += taken
    this.gapGranules -= taken
    return block
  }
}
