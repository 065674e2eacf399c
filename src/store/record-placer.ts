/**
 * RecordPlacer: finds a block of the arena for an entry, writes its record, and updates the
 * indexes.
 *
 * An overwrite stays in place if the new record fits, else it gets a new block. A patch
 * (`model/patch.ts`) or a new expiry leaves the other bytes of the value where they are. The
 * evictor frees the memory for a block, and may move other records meanwhile.
 *
 * `slab-store.ts` decides whether an entry is stored, and logs it. Before `insert` or `overwrite`,
 * it calls `Evictor.begin` and acquires the ID of the entry's writer.
 */
import { NO_BYTES } from '../lib/bytes.ts'
import type { Delta } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import { OWN_BUFFER_BYTES, takeOver } from '../model/own-buffer.ts'
import { applyPatch, isPatch } from '../model/patch.ts'
import type { Evictor } from './eviction/evictor.ts'
import type { Indexes } from './indexes/indexes.ts'
import { GRANULE_BYTES } from './memory/segments.ts'
import { SPARE_SHARE } from './options.ts'

/**
 * The store caches the last buffers that it found to be outside the arena, but only up to this
 * length. The cached reference would keep a longer buffer from being garbage collected.
 */
const MAX_OUTSIDER_BYTES = 64 * 1024

/**
 * A very large entry has a memory segment of its own. If the entry shrinks to less than this share
 * of the segment, it is moved to a smaller block.
 */
const MIN_OWN_USE = 7 / 8

export class RecordPlacer {
  /** The growth in bytes that the last `insert` or `overwrite` has caused. The store resets it. */
  growthBytes = 0
  readonly #indexes: Indexes
  readonly #evictor: Evictor
  /**
   * A cache of the last two buffers that were found to be outside the arena. There are two because
   * a write often has its key and its value in different buffers.
   */
  #outsider: Buffer = NO_BYTES
  #earlierOutsider: Buffer = NO_BYTES

  constructor(indexes: Indexes, evictor: Evictor) {
    this.#indexes = indexes
    this.#evictor = evictor
  }

  /** Stores an entry whose key has no record. Returns false if there is not enough memory. */
  insert(entry: Entry, slot: number, hash: number, writer: number, mark: number): boolean {
    const { arena, records } = this.#indexes
    const granules = records.granulesFor(entry)
    if (!this.#evictor.makeSpace(granules)) return false
    this.#evictor.pinned = this.#evictor.allocate(granules)
    if (this.#evictor.pinned === 0) return false
    const isReserved = this.#indexes.reserve(entry, slot, hash, this.#evictor.allocate)
    const block = this.#evictor.pinned
    this.#evictor.pinned = 0
    if (!isReserved) {
      arena.free(block)
      return false
    }
    this.#write(block, entry, writer)
    records.setLastAccess(block, mark)
    this.#indexes.account(block, slot)
    this.#indexes.index(block, slot, hash)
    this.growthBytes = this.#indexes.bytesFor(entry)
    return true
  }

  /** The fast path of an overwrite. Returns false, without a change, if it does not apply. */
  overwriteInPlace(address: number, entry: Entry, slot: number, edit: Delta | null): boolean {
    if (edit === null) return this.#indexes.overwriteInPlace(address, entry, slot)
    const { records } = this.#indexes
    const start = records.valueStart(address)
    const length = records.valueLength(address)
    if (entry.valueEnd - entry.valueStart !== length) return false
    entry.setValue(records.bytesOf(address), start, start + length)
    if (!this.#indexes.overwriteInPlace(address, entry, slot)) return false
    if (isPatch(edit)) applyPatch(edit, entry.value, start, length)
    return true
  }

  /**
   * Overwrites a stored entry with `entry`. The address of the stored entry is in
   * `#evictor.pinned`, which protects it from eviction. Returns false if there is not enough
   * memory.
   */
  overwrite(entry: Entry, slot: number, writer: number, mark: number, edit: Delta | null): boolean {
    const { arena, records } = this.#indexes
    const granules = records.granulesFor(entry)
    const oldGranules = arena.sizeOf(this.#evictor.pinned)
    const withSpare = edit === null ? granules : granules + Math.floor(granules * SPARE_SHARE)
    const wantsSpare = edit !== null && isPatch(edit) && granules > oldGranules
    let block = edit !== null && granules <= oldGranules ? this.#evictor.pinned : 0
    if (wantsSpare) block = this.#blockFor(withSpare, entry, slot)
    if (block === 0) block = this.#blockFor(granules, entry, slot)
    if (block === 0) return false
    const old = this.#evictor.pinned
    this.#indexes.unaccount(old, slot)
    if (edit === null) this.#write(block, entry, writer)
    else this.#writeEdited(old, block, entry, writer, edit)
    records.setLastAccess(block, mark)
    if (block === old) {
      arena.shrink(old, withSpare)
    } else {
      this.#indexes.redirect(old, block)
      arena.free(old)
    }
    this.#indexes.account(block, slot)
    this.growthBytes = ((edit === null ? arena.chargeOf(granules) : arena.sizeOf(block)) - oldGranules) * GRANULE_BYTES
    return true
  }

  /**
   * Writes an entry whose value results from the record at `old` and the delta. `block` may be that
   * record. The old bytes are copied only if their position changes.
   */
  #writeEdited(old: number, block: number, entry: Entry, writer: number, edit: Delta): void {
    const { records } = this.#indexes
    const bytes = records.bytesOf(block)
    const from = records.valueStart(old)
    const to = records.valueStartFor(block, entry)
    const oldLength = records.valueLength(old)
    if (block !== old || from !== to) records.bytesOf(old).copy(bytes, to, from, from + oldLength)
    if (isPatch(edit)) applyPatch(edit, bytes, to, oldLength)
    records.write(block, entry.setValue(bytes, to, to + entry.valueEnd - entry.valueStart), writer)
  }

  /**
   * Writes an entry into a block. For a very large value (`OWN_BUFFER_BYTES` or more), a copy to
   * another buffer is avoided in two cases: the value is already in the block's buffer, or the
   * caller has handed the value's buffer over to the store. The value is then only shifted within
   * its buffer.
   */
  #write(block: number, entry: Entry, writer: number): void {
    const { arena, records } = this.#indexes
    const { value, valueStart, valueEnd } = entry
    if (valueEnd - valueStart >= OWN_BUFFER_BYTES) {
      const isInBlock = value === records.bytesOf(block)
      if (isInBlock || this.#mayAdopt(value, records.bytesOf(block).length)) {
        const start = records.valueStartFor(block, entry)
        Buffer.from(value.buffer).copyWithin(start, valueStart, valueEnd)
        if (!isInBlock) arena.adopt(block, value.buffer)
        entry.setValue(records.bytesOf(block), start, start + valueEnd - valueStart)
      }
    }
    records.write(block, entry, writer)
  }

  /**
   * Whether the store may use the buffer of a value as a memory segment of `bytes`, instead of
   * copying the value. The caller must have handed the buffer over, and the buffer must not be much
   * larger than the segment.
   */
  #mayAdopt(value: Buffer, bytes: number): boolean {
    const { byteLength } = value.buffer
    const fits = value.byteOffset === 0 && bytes <= byteLength && bytes > byteLength * MIN_OWN_USE
    return takeOver(value) && fits && !this.#indexes.arena.owns(value)
  }

  /**
   * Returns the block in which to write the new version of an entry: its current block, or a new
   * one. Returns 0 if there is not enough memory. Only the difference in size is freed by eviction,
   * because the store always keeps enough memory free to hold both blocks during the write.
   */
  #blockFor(granules: number, entry: Entry, slot: number): number {
    const { arena, records } = this.#indexes
    const evictor = this.#evictor
    if (arena.isOwn(evictor.pinned)) return this.#blockForOwn(granules)
    const oldGranules = arena.sizeOf(evictor.pinned)
    if (granules <= oldGranules) return evictor.pinned
    // A tombstone needs no check for free memory. It may use all of the memory that is normally
    // kept free, so that keys can be deleted even from a full store.
    if (!entry.tombstone) {
      const isLarger = entry.valueEnd - entry.valueStart > records.valueLength(evictor.pinned) || entry.tagsLength > 0
      if (!(isLarger ? evictor.makeSpace(granules, oldGranules) : evictor.makeSpaceInReserve(granules - oldGranules)))
        return 0
    }
    const old = evictor.pinned
    return this.#indexes.grow(old, slot, granules) ? old : evictor.allocate(granules)
  }

  /**
   * Returns the block for the new version of an entry that has a segment of its own, or 0 if there
   * is not enough memory. The write releases the old segment, so the memory limit is raised by that
   * segment's size during the allocation. A smaller value is never refused.
   */
  #blockForOwn(granules: number): number {
    const { arena } = this.#indexes
    const evictor = this.#evictor
    const old = evictor.pinned
    const oldGranules = arena.sizeOf(old)
    if (granules <= oldGranules && granules > oldGranules * MIN_OWN_USE) return old
    if (granules > oldGranules && !evictor.fits(granules)) return 0
    const { limitGranules } = arena
    arena.limitGranules =
      (granules <= oldGranules ? Math.max(limitGranules, arena.takenGranules) : limitGranules) + oldGranules
    let block: number
    if (granules <= oldGranules) block = arena.allocate(granules) || old
    else block = evictor.makeSpace(granules) ? evictor.allocate(granules) : 0
    arena.limitGranules = limitGranules
    return block
  }

  /**
   * Returns the entry itself, or a copy if its bytes are in the arena, where the coming write could
   * move or overwrite them. A very large value is not copied, because it has a separate buffer that
   * the write leaves intact.
   */
  outside(entry: Entry): Entry {
    const hasTagsOutside = entry.tagsLength === 0 || this.#isOutside(entry.tags)
    if (!hasTagsOutside || !this.#isOutside(entry.key)) return entry.copy()
    const isLarge = entry.valueEnd - entry.valueStart >= OWN_BUFFER_BYTES
    return entry.value === entry.key || isLarge || this.#isOutside(entry.value) ? entry : entry.copy()
  }

  /**
   * Whether a buffer is outside the store's own memory (the arena). The check costs half as much as
   * a whole write, so the last two buffers that were found to be outside are cached. The cache
   * cannot go stale, because a buffer always refers to the same memory.
   */
  #isOutside(bytes: Buffer): boolean {
    if (bytes === this.#outsider || bytes === this.#earlierOutsider) return true
    if (this.#indexes.arena.owns(bytes)) return false
    if (bytes.length <= MAX_OUTSIDER_BYTES) {
      this.#earlierOutsider = this.#outsider
      this.#outsider = bytes
    }
    return true
  }
}
