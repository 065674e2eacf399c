/**
 * Leaves: where the leaves of a large collection are in its value. The value is a slotted page:
 *
 *     header | blocks, up to `used` | gap | directory
 *
 * Each leaf has a block, and an entry in the directory, which grows from the end of the value
 * towards the blocks. A leaf that outgrows its block moves to a free block of the right size, or
 * into the gap. If the gap is too short, the blocks are compacted in place. So a change succeeds
 * whenever the header, the items and the directory fit into the value. `collection.ts` makes sure
 * of that beforehand.
 *
 * The header ends with the position of the first free block of each size class, and each free block
 * begins with the position of the next one. Without these lists, inserts at random places would
 * fill the gap with about ten times their size.
 */
import assert from 'node:assert/strict'
import { NO_BYTES } from '../lib/bytes.ts'
import { budget, Cost } from '../model/command-budget.ts'
import type { UndoLog } from '../model/undo-log.ts'
import { int32At, putUint32 } from './item-encoding.ts'

/**
 * A leaf (a block of items of a large collection) is split when it would exceed this size. Larger
 * leaves are slower, because an average change moves half a leaf, and a lookup steps through the
 * items of a leaf.
 */
export const LEAF_BYTES = 1024
/**
 * The blocks that hold leaves come in size classes. The sizes are multiples of this number of
 * bytes, up to `LEAF_BYTES`.
 */
const CLASS_BYTES = 64

const FREE_LISTS_AT = 28
export const HEADER_BYTES: number = FREE_LISTS_AT + (4 * LEAF_BYTES) / CLASS_BYTES

/** The size of a leaf's entry in the directory, and the offsets of its 32-bit fields. */
export const ENTRY_BYTES = 20
export const AT = 0
export const LENGTH = 4
export const CAPACITY = 8
export const ITEMS = 12
export const HASH = 16

/** An upper bound for the number of leaves in a collection. */
const MAX_LEAVES = 2 ** 24

/**
 * A scratch array for sorting leaves by position. Each number packs two values: (position of the
 * leaf's block) x `MAX_LEAVES` + (index of the leaf).
 */
let blockOrder = new Float64Array(0)

/** Returns the padding that rounds `bytes` up to the next size class. */
export function restOfClass(bytes: number): number {
  return -bytes & (CLASS_BYTES - 1)
}

export class Leaves {
  /**
   * The undo log, which is set while commands are executed speculatively. It saves the bytes of a
   * large collection before they change, so that the changes can be undone.
   */
  undoLog: UndoLog | null = null
  /** The value is `buffer[start, end)`. */
  buffer: Buffer = NO_BYTES
  start = 0
  end = 0
  /** The end of the last block, relative to the start of the value. */
  used = 0
  /** The total size of all items, in bytes. */
  content = 0
  /** The number of leaves. Each leaf has one entry in the directory. */
  leaves = 0

  /** The size that the value would have without any unused bytes: header, items and directory. */
  get packedBytes(): number {
    return HEADER_BYTES + this.content + this.leaves * ENTRY_BYTES
  }

  /** The start of the directory, relative to the start of the value. */
  get directoryAt(): number {
    return this.end - this.start - this.leaves * ENTRY_BYTES
  }

  /** Returns the position of a leaf's directory entry in `buffer`. */
  entryAt(leaf: number): number {
    return this.end - (leaf + 1) * ENTRY_BYTES
  }

  /**
   * Splits a leaf and its block after the first `items` items, which take `bytes` bytes. The second
   * part becomes the next leaf, with `hash` as its lowest hash. Other blocks may move. O(leaves).
   */
  split(leaf: number, bytes: number, items: number, hash: number): void {
    if (this.used + ENTRY_BYTES > this.directoryAt) this.compact(ENTRY_BYTES)
    const { buffer } = this
    const first = this.entryAt(leaf)
    const last = this.entryAt(this.leaves++)
    this.undoLog?.save(buffer, last, first + ENTRY_BYTES)
    buffer.copyWithin(last, last + ENTRY_BYTES, first)
    const second = first - ENTRY_BYTES
    putUint32(buffer, second + AT, int32At(buffer, first + AT) + bytes)
    putUint32(buffer, second + LENGTH, int32At(buffer, first + LENGTH) - bytes)
    putUint32(buffer, second + CAPACITY, int32At(buffer, first + CAPACITY) - bytes)
    putUint32(buffer, second + ITEMS, int32At(buffer, first + ITEMS) - items)
    putUint32(buffer, second + HASH, hash)
    putUint32(buffer, first + LENGTH, bytes)
    putUint32(buffer, first + CAPACITY, bytes)
    putUint32(buffer, first + ITEMS, items)
  }

  /** Adds an empty leaf after all others, in a value that is being built. */
  append(hash: number): void {
    const entry = this.entryAt(this.leaves++)
    putUint32(this.buffer, entry + AT, this.used)
    putUint32(this.buffer, entry + HASH, hash)
  }

  /** Removes the leaves from `from` to before `to`. O(leaves). */
  remove(from: number, to: number): void {
    for (let leaf = from; leaf < to; leaf++) this.#free(this.entryAt(leaf))
    const last = this.entryAt(this.leaves - 1)
    this.undoLog?.save(this.buffer, last, this.entryAt(from - 1))
    this.buffer.copyWithin(last + (to - from) * ENTRY_BYTES, last, this.entryAt(to - 1))
    this.leaves -= to - from
  }

  /** Removes the empty leaves from `from` to before `to`, and returns their number. O(leaves). */
  removeEmpty(from: number, to: number): number {
    const { buffer } = this
    const last = this.entryAt(this.leaves - 1)
    this.undoLog?.save(buffer, last, this.entryAt(from - 1))
    let removed = 0
    for (let leaf = from; leaf < to; leaf++) {
      const entry = this.entryAt(leaf)
      if (int32At(buffer, entry + ITEMS) > 0)
        buffer.copyWithin(this.entryAt(leaf - removed), entry, entry + ENTRY_BYTES)
      else {
        this.#free(entry)
        removed++
      }
    }
    buffer.copyWithin(last + removed * ENTRY_BYTES, last, this.entryAt(to - 1))
    this.leaves -= removed
    return removed
  }

  /**
   * Enlarges the block of a leaf so that `bytes` more fit. Adds at most `extraBytes` of spare space
   * as well, as far as the value has unused bytes. Other blocks may move.
   */
  grow(leaf: number, bytes: number, extraBytes: number): void {
    const { buffer, start } = this
    const entry = this.entryAt(leaf)
    const at = int32At(buffer, entry + AT)
    const length = int32At(buffer, entry + LENGTH)
    const isLast = at + int32At(buffer, entry + CAPACITY) === this.used
    let capacity = length + bytes + extraBytes
    let to = isLast ? 0 : this.#takeFree(capacity)
    if (to === 0) {
      to = isLast ? at : this.used
      if (to + length + bytes > this.directoryAt) {
        this.#makeLast(entry, bytes)
        this.grow(leaf, bytes, extraBytes)
        return
      }
      capacity = Math.min(capacity, this.directoryAt - to)
      this.used = to + capacity
    }
    this.undoLog?.save(buffer, start + to, start + to + capacity)
    if (to !== at) {
      buffer.copyWithin(start + to, start + at, start + at + length)
      this.#free(entry)
    }
    putUint32(buffer, entry + AT, to)
    putUint32(buffer, entry + CAPACITY, capacity)
  }

  /**
   * Moves the blocks of all leaves together, so that the free gap between the blocks and the
   * directory has at least `gapBytes`. If more bytes than that are unused, at most half of the
   * surplus is left as padding in the blocks, and the rest is added to the gap. O(size of the
   * value).
   */
  compact(gapBytes: number): void {
    const { buffer, start, leaves } = this
    const unusedBytes = this.end - start - this.packedBytes - gapBytes
    assert(unusedBytes >= 0, 'a command adds no more to a collection than it has announced')
    budget.spend(this.content * Cost.copiedByte)
    let keptBytes = unusedBytes >>> 1
    this.undoLog?.save(buffer, start, this.end)
    buffer.fill(0, start + FREE_LISTS_AT, start + HEADER_BYTES)
    if (blockOrder.length < leaves) blockOrder = new Float64Array(2 * leaves)
    for (let leaf = 0; leaf < leaves; leaf++)
      blockOrder[leaf] = int32At(buffer, this.entryAt(leaf) + AT) * MAX_LEAVES + leaf
    blockOrder.subarray(0, leaves).sort()
    // Adjacent blocks are moved with a single copy. The blocks collected so far are at
    // `[extentStart, extentEnd)`, and will end at `to` after the move.
    let to = HEADER_BYTES
    let extentStart = to
    let extentEnd = to
    for (let i = 0; i < leaves; i++) {
      const at = Math.floor((blockOrder[i] as number) / MAX_LEAVES)
      const entry = this.entryAt((blockOrder[i] as number) - at * MAX_LEAVES)
      const length = int32At(buffer, entry + LENGTH)
      const capacity = Math.min(int32At(buffer, entry + CAPACITY), length + Math.min(keptBytes, restOfClass(length)))
      keptBytes -= capacity - length
      putUint32(buffer, entry + AT, to)
      putUint32(buffer, entry + CAPACITY, capacity)
      if (capacity === 0) continue
      if (at !== extentEnd) {
        this.#moveExtent(extentStart, extentEnd, to)
        extentStart = at
      }
      extentEnd = at + capacity
      to += capacity
    }
    this.#moveExtent(extentStart, extentEnd, to)
    this.used = to
  }

  /**
   * Compacts the value and moves the block of one leaf behind all other blocks, so that this leaf
   * can grow into the free space that follows.
   */
  #makeLast(entry: number, gapBytes: number): void {
    const { buffer, start } = this
    const at = start + int32At(buffer, entry + AT)
    const items = Buffer.from(buffer.subarray(at, at + int32At(buffer, entry + LENGTH)))
    putUint32(buffer, entry + LENGTH, 0)
    this.compact(gapBytes)
    putUint32(buffer, entry + AT, this.used)
    putUint32(buffer, entry + LENGTH, items.length)
    putUint32(buffer, entry + CAPACITY, items.length)
    this.used += items.copy(buffer, start + this.used)
  }

  /** Puts the block of a leaf on the free list of the largest size class that fits into it. */
  #free(entry: number): void {
    const { buffer, start } = this
    const sizeClass = Math.floor(Math.min(int32At(buffer, entry + CAPACITY), LEAF_BYTES) / CLASS_BYTES)
    if (sizeClass === 0) return
    const list = start + FREE_LISTS_AT + 4 * (sizeClass - 1)
    const at = int32At(buffer, entry + AT)
    this.undoLog?.save(buffer, start + at, start + at + 4)
    putUint32(buffer, start + at, int32At(buffer, list))
    putUint32(buffer, list, at)
  }

  /** Returns the position of a free block with space for `bytes`, or 0. */
  #takeFree(bytes: number): number {
    if (bytes > LEAF_BYTES) return 0
    const { buffer, start } = this
    const list = start + FREE_LISTS_AT + 4 * (Math.ceil(bytes / CLASS_BYTES) - 1)
    const at = int32At(buffer, list)
    if (at !== 0) putUint32(buffer, list, int32At(buffer, start + at))
    return at
  }

  #moveExtent(from: number, end: number, newEnd: number): void {
    const { start } = this
    if (end !== newEnd) this.buffer.copyWithin(start + from + newEnd - end, start + from, start + end)
  }
}
