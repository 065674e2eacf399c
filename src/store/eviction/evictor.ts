/**
 * Evictor: provides free memory by evicting entries and by compacting the others.
 *
 * A part of the memory, the reserve, stays free, so that entries can be moved and deleted even if
 * nothing may be evicted. If less than the reserve is free, entries are evicted one at a time. If
 * enough memory is free but no single block is large enough, the compactor joins free blocks
 * (`compactor.ts`).
 *
 * If the store is nearly full and may evict any entry, there is a cheaper way to get a large block.
 * The evictor evicts the most evictable entry, and then empties the adjacent blocks. Neighbouring
 * entries that are about as evictable are evicted too, and the others are moved. The cost is
 * proportional to the requested size.
 *
 * A large value may need the memory of thousands of entries. `prepare` clears its blocks in steps,
 * between which other requests are executed. A command that enlarges a collection cannot be paused
 * in this way. So the collection announces its growth early, and `prepareExpected` frees the block
 * in the background and during the preceding commands.
 *
 * Only entries of `ownSlots` are evicted. For the other slots, this member is a replica, and their
 * primaries decide what to evict. Expired entries, and those that an invalidation rule has hidden,
 * are removed first under every policy.
 *
 * Tombstones are evicted last, because a repeated write must find them. If they take more than 5 %
 * of the memory, they are evicted before all live entries. Every policy evicts them, including
 * `noeviction`. Otherwise a full store would stay full for `tombstoneMs` after all entries were
 * deleted.
 */

import type { Random } from '../../lib/random.ts'
import { Entry } from '../../model/entry.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { databaseOf, LEASES } from '../../model/stored-key.ts'
import type { ExpiryWheel } from '../indexes/expiry-wheel.ts'
import type { Indexes } from '../indexes/indexes.ts'
import { BlockType } from '../memory/arena.ts'
import { Compactor } from '../memory/compactor.ts'
import { GRANULE_BYTES } from '../memory/segments.ts'
import {
  COMPACTION_FREE_SHARE,
  EVICTION_SAMPLES,
  EXPECTED_MS,
  FEW_OWN_SHARE,
  RESERVE_SHARE,
  TOMBSTONE_SHARE,
} from '../options.ts'
import { type DropReason, MAKE_SPACE_BYTES, type StoreOptions } from '../store.ts'
import { EntrySampler } from './entry-sampler.ts'
import type { EvictionRanking } from './eviction-policy.ts'
import type { SizeAdvisor } from './size-advisor.ts'

/**
 * The most random entries that are examined to choose one entry to evict. If the policy allows none
 * of them to be evicted, an entry is chosen by its expiry time instead.
 */
const MAX_SAMPLES = 64
/**
 * Before it evicts a live entry, the store looks for an expired one. This is the most candidates
 * that it examines for that purpose. Any other expired entries are left to the background sweep.
 */
const MAX_PENDING_LOOKS = 16
/**
 * A fixed share of the memory, the reserve, should always be free. If it is not, for example after
 * the limit was lowered, each write evicts this much more than it needs for itself, so that the
 * reserve is restored gradually.
 */
const CATCH_UP_GRANULES = 4096 / GRANULE_BYTES
/**
 * To make space for a large value, adjacent blocks are emptied in steps of this many blocks. Their
 * entries are evicted, or moved to the memory that is normally kept free. After each step, further
 * evictions free that memory again.
 */
const CLEARED_TOGETHER = 16
const MAKE_SPACE_GRANULES = MAKE_SPACE_BYTES / GRANULE_BYTES

export class Evictor {
  readonly #indexes: Indexes
  readonly #options: StoreOptions
  readonly #eviction: EvictionRanking
  readonly #advisor: SizeAdvisor
  readonly #random: Random
  readonly #compactor: Compactor
  /**
   * Removes a few of the entries that an invalidation rule has hidden, and returns their number.
   */
  readonly #removeHidden: () => number
  /** A reused object for the removed entry that is passed to `onDrop`. */
  readonly #dropped = new Entry()
  /**
   * The address of the block that the current write uses: the entry that will be overwritten, or
   * the new block. This block is never evicted. If it is moved, the address is updated.
   */
  pinned = 0
  /** The slots from which this member may evict, because it is their primary. */
  ownSlots: SlotSet = SlotSet.all()
  /**
   * The memory taken by replicas of other members' slots that this member would give up if writes
   * needed the memory. See `Store.yieldingBytes`.
   */
  yieldingGranules = 0
  readonly #samplers = new WeakMap<SlotSet, EntrySampler>()
  #reserveGranules = 0
  /**
   * How much memory must still be free after the current write. This is at most the share of the
   * memory that normally stays free (`RESERVE_SHARE`).
   */
  #keptGranules = 0
  /**
   * To make space for a large value, one entry is chosen for eviction and the blocks next to it are
   * emptied. `#victim` is the address of the chosen entry. `#takesCold` says whether rarely used
   * live neighbours may be evicted too. `#clearAt` sets it to false if the chosen entry is a
   * tombstone or has expired. `#clearMore` always sets it to true.
   */
  #victim = 0
  #takesCold = false
  #nowMs = 0
  /**
   * The addresses of the random candidates for eviction, and their access marks (last-access time
   * and reuse count).
   */
  readonly #sampled = new Uint32Array(EVICTION_SAMPLES)
  readonly #marks = new Uint32Array(EVICTION_SAMPLES)
  /** The address of the block that is being emptied in advance for the next large value, or 0. */
  #prepared = 0
  /**
   * A growing collection announces the block that it will soon need by calling `expect`. These are
   * the size of the largest announced block (0 if there is none), and the time of the last
   * announcement.
   */
  #expectedGranules = 0
  #expectedMs = 0
  /**
   * How many more blocks the current step may empty for a large value. Negative if the step had to
   * stop because it reached this limit.
   */
  #clearingsLeft = Number.POSITIVE_INFINITY
  /** The moving average of the eviction ranks of the recently evicted entries. */
  #averageRank: number | null = null
  evictedTotal = 0
  expiredTotal = 0

  constructor(
    indexes: Indexes,
    options: StoreOptions,
    eviction: EvictionRanking,
    advisor: SizeAdvisor,
    random: Random,
    removeHidden: () => number,
  ) {
    this.#removeHidden = removeHidden
    this.#indexes = indexes
    this.#options = options
    this.#eviction = eviction
    this.#advisor = advisor
    this.#random = random
    this.#compactor = new Compactor(indexes.arena, (from, to, type) => {
      indexes.move(from, to, type)
      if (from === this.pinned) this.pinned = to
    })
  }

  /**
   * Memory that the arena counts as used although new entries can take it: the free space that the
   * compactor has collected, and the block that was emptied for a large value.
   */
  get heldGranules(): number {
    return this.#compactor.gapGranules + (this.#prepared === 0 ? 0 : this.#indexes.arena.sizeOf(this.#prepared))
  }

  /**
   * Prepares the evictor for a write: sets the current time, and the address of a block that must
   * not be evicted (0 for none). `isCopy` means that the write is replicated from another member.
   * Such a write may use up half of the memory that is normally kept free.
   */
  begin(nowMs: number, pinned: number, isCopy: boolean = false): void {
    this.#nowMs = nowMs
    this.pinned = pinned
    this.#reserveGranules = Math.floor(this.#indexes.arena.limitGranules * RESERVE_SHARE)
    const catchUpGranules = this.isShared ? 0 : CATCH_UP_GRANULES
    this.#keptGranules = Math.min(this.#reserveGranules >>> (isCopy ? 1 : 0), this.freeGranules + catchUpGranules)
  }

  /**
   * Whether other members are the primaries of some slots. If so, a write evicts only as much as it
   * needs for itself, and does not restore the memory that is normally kept free. This member can
   * evict only from its own slots, so restoring that memory would cost those slots too many
   * entries.
   */
  get isShared(): boolean {
    return this.ownSlots.size < SLOT_COUNT
  }

  /**
   * Whether this much memory can become free later. That can happen in two ways: other primaries
   * evict entries of which this member has copies, or this member gives up its replicas of some
   * slots.
   */
  othersMayFree(granules: number): boolean {
    return this.isShared && this.fits(granules) && this.#mayFree(granules)
  }

  /**
   * Removes an expired entry, or evicts an entry of `slots`. Returns the freed bytes, or 0 if there
   * is no victim.
   */
  evictFrom(slots: SlotSet): number {
    const victim = this.#choose(slots)
    if (victim === 0 || (slots !== this.ownSlots && !this.#isIn(this.ownSlots, victim))) return 0
    this.#indexes.records.readInto(victim, this.#dropped)
    const bytes = this.#indexes.bytesFor(this.#dropped)
    this.#evict(victim)
    return bytes
  }

  /** The slot of the entry that would be evicted from these slots, or -1. */
  victimSlot(slots: SlotSet): number {
    const victim = this.#chooseUnexpired(slots)
    return victim === 0 ? -1 : this.#indexes.slotOfEntry(victim)
  }

  /**
   * Forgets the average eviction rank and frees the block that was emptied for a large value. Both
   * resulted from the previous eviction policy.
   */
  onPolicyChanged(): void {
    this.#release()
    this.#averageRank = null
  }

  /**
   * Shrinks the store after its memory limit was lowered: evicts entries, compacts the remaining
   * ones and releases empty segments. Takes about `steps` steps of O(log n). Returns whether it
   * must be called again.
   */
  shrink(nowMs: number, steps: number): boolean {
    const { arena } = this.#indexes
    if (!arena.isOverLimit) return false
    this.begin(nowMs, 0)
    for (let left = steps; left > 0 && arena.isOverLimit; ) {
      const isShort = this.#spareGranules < this.#reserveGranules
      if (isShort && this.isShared) return false
      const work = isShort ? this.#evictOne() : this.#compact(arena.segmentGranules)
      if (work === 0) return false
      left -= work
    }
    return arena.isOverLimit
  }

  /**
   * Announces that the entry at `address` will soon grow by about `moreGranules`, so that memory
   * can be prepared in advance.
   */
  expect(address: number, moreGranules: number, nowMs: number): void {
    const { arena } = this.#indexes
    // If the entry has a memory segment of its own, rewriting the entry releases that segment, so
    // only the additional bytes must be freed. Still ask for more than `sharedGranules`, because
    // only a size above that is treated as a separate segment.
    const granules = arena.isOwn(address)
      ? Math.max(moreGranules, arena.sharedGranules + 1)
      : arena.sizeOf(address) + moreGranules
    // Expect an eighth more than announced. Otherwise each slightly higher estimate would restart
    // the work of emptying a block.
    if (granules > this.#expectedGranules) this.#expectedGranules = granules + (granules >>> 3)
    if (2 * granules > this.#expectedGranules) this.#expectedMs = nowMs
  }

  /**
   * Continues to free a block for a collection that will soon grow, as announced by `expect`.
   * Returns whether it must be called again.
   */
  prepareExpected(nowMs: number, steps: number, pinned: number = 0): boolean {
    if (this.#expectedGranules === 0) return false
    if (Math.abs(nowMs - this.#expectedMs) > EXPECTED_MS) {
      this.endExpectation()
      this.#release()
      return false
    }
    this.begin(nowMs, pinned)
    return !this.prepare(this.#expectedGranules, steps)
  }

  /**
   * Stops freeing memory in advance for a growing collection. Called when a large collection is
   * being copied to its larger block. Any other growing collection announces its growth again with
   * its next command.
   */
  endExpectation(): void {
    this.#expectedGranules = 0
  }

  /**
   * Whether a block of this size would fit into an empty store, allowing for the indexes and for
   * the memory that is always kept free.
   */
  fits(granules: number): boolean {
    const { arena } = this.#indexes
    const forIndexes = granules > arena.sharedGranules ? arena.segmentGranules : 0
    return arena.chargeOf(granules) + forIndexes + this.#reserveGranules <= arena.limitGranules
  }

  /**
   * Evicts entries until `granules` are free, in addition to the memory that is always kept free.
   * `creditGranules` is memory to count as already free, such as the block that the write replaces.
   * Returns false if not enough can be freed. Live entries may have been evicted even then, if the
   * missing memory is in slots of other primaries.
   */
  makeSpace(granules: number, creditGranules: number = 0): boolean {
    if (!this.fits(granules)) return false
    if (granules >= MAKE_SPACE_GRANULES) {
      if (this.#clearsExtents(granules)) this.prepare(granules, Number.POSITIVE_INFINITY)
      if (this.#isPrepared(granules)) return true
      this.#release()
    }
    const needed = this.#indexes.arena.chargeOf(granules) - creditGranules
    if (this.#eviction.scope !== 'all') {
      while (!this.#mayFree(needed) && this.#spareGranules < needed + this.#keptGranules && this.#removeDead() > 0);
      if (!this.#mayFree(needed)) return false
    }
    while (this.#spareGranules < needed + this.#keptGranules) if (this.#evictOne() === 0) return false
    return true
  }

  /** Whether `makeSpace` has a chance of freeing this much memory. Removes nothing. */
  mayProvide(granules: number): boolean {
    return this.#mayFree(granules) || this.#indexes.invisible.length > 0 || this.#chooseExpired() !== 0
  }

  /**
   * Frees memory for an entry whose value stays the same size but whose metadata grows, for example
   * by an expiry. Such a write may use up half of the memory that is normally kept free.
   */
  makeSpaceInReserve(moreGranules: number): boolean {
    return this.makeSpace(moreGranules, this.#reserveGranules >>> 1)
  }

  /**
   * Frees a block for a large value that will be stored next, in about `steps` steps of O(log n).
   * Returns false if it must be called again. If the block could be freed, storing the value
   * afterwards costs only the copy of its bytes.
   */
  prepare(granules: number, steps: number): boolean {
    const { arena } = this.#indexes
    if (!this.fits(granules)) return true
    if (!this.#clearsExtents(granules)) return this.#prepareByMoving(granules, steps)
    this.#compactor.pause()
    const isOwn = granules > arena.sharedGranules
    if (this.#prepared !== 0 && arena.isOwn(this.#prepared) && !this.#isPrepared(granules)) this.#release()
    const wanted = arena.chargeOf(granules) + this.#keptGranules
    for (let left = steps; left > 0; left--) {
      const done = this.#isPrepared(granules)
      const isShort = arena.spareGranules < (isOwn && !done ? wanted : this.#keptGranules)
      if (done && !isShort) return true
      const victim = isShort ? this.#choose() : this.#chooseExpired()
      if (victim !== 0) {
        this.#evict(victim)
        continue
      }
      if (done) return true
      const free = arena.spareGranules >= wanted ? arena.allocate(granules) : 0
      if (free !== 0) {
        this.#release()
        this.#prepared = free
        return true
      }
      if (!this.#clearMore(granules)) return true
      left -= CLEARED_TOGETHER
    }
    return false
  }

  /**
   * Frees a block for a large value by compaction, and evicts no more entries than the size of the
   * value requires. Returns false if it must be called again.
   */
  #prepareByMoving(granules: number, steps: number): boolean {
    this.#release()
    const needed = this.#indexes.arena.chargeOf(granules)
    for (let left = steps; left > 0; ) {
      let work: number
      if (!this.#mayFree(needed)) work = this.#removeDead()
      else if (this.#spareGranules < needed + this.#keptGranules) work = this.#evictOne()
      else work = this.#compactor.hasBlock(granules) ? 0 : this.#compact(granules)
      if (work === 0) return true
      left -= work
    }
    return false
  }

  /**
   * Whether a block of this size is provided by evicting an extent of adjacent entries, instead of
   * by compaction.
   */
  #clearsExtents(granules: number): boolean {
    const { arena } = this.#indexes
    if (this.#eviction.scope !== 'all') return false
    // Use compaction if few of the stored entries are in slots of which this member is the primary.
    // The alternative, emptying adjacent blocks, begins by evicting one of those few entries, which
    // may well be a hot key.
    if (this.isShared && this.#samplerOf(this.ownSlots).entries < this.#indexes.entries * FEW_OWN_SHARE) return false
    return this.freeGranules < arena.chargeOf(granules) + arena.limitGranules * COMPACTION_FREE_SHARE
  }

  /**
   * Runs one step of the compactor towards a free block of this size. Returns the work done, or 0
   * if there is nothing to compact.
   */
  #compact(granules: number): number {
    // First free the block that was emptied for a large value, because the compactor cannot move
    // that block.
    this.#release()
    return this.#compactor.step(granules < MAKE_SPACE_GRANULES)
  }

  /**
   * Removes some entries that an invalidation rule has hidden, or else one expired entry. Returns
   * the number of steps that this took, or 0 if there are no such entries.
   */
  #removeDead(): number {
    if (this.#indexes.invisible.length > 0) return 1 + this.#removeHidden()
    const expired = this.#chooseExpired()
    if (expired !== 0) this.#evict(expired)
    return expired === 0 ? 0 : 1
  }

  /**
   * Removes some entries that an invalidation rule has hidden. If there are none, evicts one entry.
   * Returns the number of removed entries.
   */
  #evictOne(): number {
    const hidden = this.#indexes.invisible.length === 0 ? 0 : this.#removeHidden()
    if (hidden > 0) return hidden
    const victim = this.#choose()
    if (victim === 0) return 0
    this.#evict(victim)
    return 1
  }

  /** Forgets all state about the content of the store, after the store was cleared. */
  reset(): void {
    this.#prepared = 0
    this.#expectedGranules = 0
    this.#compactor.reset()
    this.#advisor.reset()
  }

  get freeGranules(): number {
    return this.#indexes.arena.spareGranules + this.heldGranules
  }

  /** The free memory, not counting the block that was emptied in advance for a large value. */
  get #spareGranules(): number {
    return this.#indexes.arena.spareGranules + this.#compactor.gapGranules
  }

  /**
   * The memory that would be free if this member and the other primaries removed everything
   * evictable. Negative if the remaining entries exceed the limit.
   */
  get availableGranules(): number {
    const { arena, tombstones } = this.#indexes
    if (this.#eviction.scope === 'all') return arena.limitGranules
    return this.freeGranules + this.yieldingGranules + tombstones.granules + this.#evictableGranules
  }

  /** The memory of the entries that the policy may evict, if it protects others. */
  get #evictableGranules(): number {
    const { evictable, volatile } = this.#indexes
    return this.#eviction.scope === 'volatile' ? volatile.granules : (evictable?.granules ?? 0)
  }

  /**
   * Whether removing every evictable entry would free `granules`, in addition to the memory that is
   * always kept free.
   */
  #mayFree(granules: number): boolean {
    if (this.#eviction.scope === 'all') return true
    const { arena, records } = this.#indexes
    const pinned = this.pinned
    const isCounted = pinned !== 0 && (records.isTombstone(pinned) || this.#mayEvict(pinned))
    return this.availableGranules - (isCounted ? arena.sizeOf(pinned) : 0) >= granules + this.#reserveGranules
  }

  #isPrepared(granules: number): boolean {
    const { arena } = this.#indexes
    const block = this.#prepared
    if (block === 0) return false
    if (granules > arena.sharedGranules)
      return arena.isOwn(block) && arena.sizeOf(block) === arena.chargeOf(granules) - 1
    return !arena.isOwn(block) && arena.sizeOf(block) >= granules
  }

  #release(): void {
    if (this.#prepared !== 0) this.#indexes.arena.free(this.#prepared)
    this.#prepared = 0
  }

  /**
   * Extends the free block that is being prepared for a large value, by emptying the next few
   * adjacent blocks. If the value needs a segment of its own, a whole shared segment is emptied and
   * released instead. Returns false if no progress is possible.
   */
  #clearMore(granules: number): boolean {
    const { arena } = this.#indexes
    const isOwn = granules > arena.sharedGranules
    const cleared = this.#prepared === 0 ? 0 : arena.sizeOf(this.#prepared)
    const start = this.#prepared === 0 ? this.#startOfExtent(granules) : this.#prepared
    if (start === 0) return this.#evictOne() > 0
    const wanted = isOwn ? arena.blockGranulesAt(start) : granules
    this.#takesCold = true
    this.#clearingsLeft = CLEARED_TOGETHER
    const length = arena.lengthen(start, cleared, wanted, this.#evacuate)
    const hasEnded = length < wanted && this.#clearingsLeft >= 0
    this.#clearingsLeft = Number.POSITIVE_INFINITY
    this.#prepared = length === 0 ? 0 : start
    if (!hasEnded && !(isOwn && length >= wanted)) return true
    this.#release()
    // The free block cannot be extended any further. Evict one entry, so that the next attempt does
    // not start from the same state.
    return this.#evictOne() > 0
  }

  /**
   * Returns the address at which to start emptying adjacent blocks for a large value, or 0 if there
   * is none. Usually this is the position of the next entry to evict. If that entry is too near the
   * end of its memory segment for the value to fit, it is the start of the segment.
   */
  #startOfExtent(granules: number): number {
    const { arena } = this.#indexes
    const address = this.#choose()
    if (address === 0 || arena.isOwn(address)) return 0
    return arena.extentStart(address, !arena.reaches(address, granules))
  }

  /**
   * Allocates a block of at least `granules`. Returns 0 if neither eviction nor compaction provides
   * one.
   */
  readonly allocate = (granules: number): number => {
    const { arena } = this.#indexes
    if (granules >= MAKE_SPACE_GRANULES && this.#isPrepared(granules)) {
      const prepared = this.#prepared
      this.#prepared = 0
      arena.shrink(prepared, granules)
      return prepared
    }
    let block = this.#compactor.allocate(granules)
    while (block === 0) {
      const victim = this.#clearsExtents(granules) ? this.#choose() : 0
      if (victim !== 0) {
        this.#compactor.pause()
        block = this.#clearAt(victim, granules)
      } else if (!this.#mayJoin(granules) || this.#compact(granules) === 0) {
        if (this.#evictOne() === 0) return 0
      }
      if (block === 0) block = this.#compactor.allocate(granules)
    }
    return block
  }

  /** Whether the free memory would be enough for a block of this size after compaction. */
  #mayJoin(granules: number): boolean {
    const { arena } = this.#indexes
    const free =
      granules > arena.sharedGranules
        ? arena.spareGranules
        : Math.max(arena.spareGranules, arena.freeBytes / GRANULE_BYTES)
    return free + this.heldGranules >= arena.chargeOf(granules)
  }

  /** Removes an entry, counts it in the statistics, and reports it to `onDrop`. */
  drop(address: number, slot: number, reason: DropReason): void {
    const { arena, records } = this.#indexes
    const hash = this.#indexes.remove(address)
    records.readInto(address, this.#dropped)
    if (reason === 'evicted') {
      this.evictedTotal++
      this.remember(this.#dropped, hash, records.lastAccessOf(address), this.#nowMs)
    } else if (reason === 'expired' && databaseOf(this.#dropped.key, this.#dropped.keyStart) !== LEASES)
      this.expiredTotal++
    this.#options.onDrop?.(this.#dropped, slot, reason)
    arena.free(address)
  }

  /**
   * Tells the eviction policy and the size advisor that an entry was evicted, or was refused for
   * lack of memory. That may have happened on this member or on the primary of the entry's slot.
   */
  remember(entry: Entry, hash: number, mark: number, nowMs: number): void {
    if (!entry.isLive(nowMs)) return
    const { arena, entries } = this.#indexes
    this.#eviction.onEvicted(hash, mark, nowMs, entries)
    if (!this.#advisor.onEvicted(hash, entries, nowMs)) return
    const bytes = this.#indexes.bytesFor(entry)
    const key = { bytes, writtenMs: entry.ms, expiresAtMs: entry.expiresAtMs }
    this.#advisor.add(hash, key, arena.limitGranules * GRANULE_BYTES, nowMs)
  }

  #evict(address: number): void {
    const expired = this.#indexes.records.isExpired(address, this.#nowMs)
    this.drop(address, this.#indexes.slotOfEntry(address), expired ? 'expired' : 'evicted')
  }

  #clearAt(victim: number, granules: number): number {
    this.#victim = victim
    this.#takesCold = this.#indexes.records.isLive(victim, this.#nowMs)
    const block = this.#clearExtent(victim, granules)
    // Evict the chosen entry even if emptying the adjacent blocks stopped before reaching it, so
    // that each attempt makes progress.
    if (this.#victim !== 0) this.#evict(victim)
    this.#victim = 0
    return block
  }

  /**
   * Empties adjacent blocks, starting at the entry at `address`, and returns them as one block of
   * `granules`. Returns 0 on failure. A block of more than `sharedGranules` needs a new memory
   * segment of its own. In that case, this method frees the entry's whole segment instead, and also
   * returns 0.
   */
  #clearExtent(address: number, granules: number): number {
    const { arena } = this.#indexes
    if (arena.isOwn(address)) return 0
    if (granules <= arena.sharedGranules)
      return arena.clear(arena.extentStart(address, false), granules, this.#evacuate)
    const whole = arena.clear(arena.extentStart(address, true), arena.blockGranulesAt(address), this.#evacuate)
    if (whole !== 0) arena.free(whole)
    return 0
  }

  readonly #evacuate = (address: number, type: BlockType): boolean => {
    const { arena, records } = this.#indexes
    if (type === BlockType.Held) return this.#compactor.release(address)
    if (address === this.pinned || this.#clearingsLeft-- <= 0) return false
    const isOwn = type === BlockType.Entry && this.#isIn(this.ownSlots, address)
    if (isOwn && (address === this.#victim || records.isExpired(address, this.#nowMs))) {
      if (address === this.#victim) this.#victim = 0
      this.#evict(address)
      return true
    }
    const mayGo = isOwn && this.#takesCold && this.#mayEvict(address)
    if (mayGo && this.#eviction.isCold(this.#rankOf(address), this.#averageRank ?? 0)) {
      this.#evict(address)
      return true
    }
    const to = arena.allocate(arena.sizeOf(address))
    if (to === 0) return false
    this.#indexes.move(address, to, type)
    arena.free(address)
    return true
  }

  #mayEvict(address: number): boolean {
    const { evictable, records } = this.#indexes
    const { scope } = this.#eviction
    if (scope === 'none' || records.isTombstone(address)) return false
    return scope === 'all' || (scope === 'volatile' ? records.isTemporary(address) : evictable?.has(address) === true)
  }

  #rankOf(address: number): number {
    const { records } = this.#indexes
    return this.#eviction.evictionRank(records.lastAccessOf(address), records.expiryOf(address), this.#nowMs)
  }

  #isIn(slots: SlotSet, address: number): boolean {
    return slots.size === SLOT_COUNT || slots.has(this.#indexes.slotOfEntry(address))
  }

  /**
   * Returns the address of the next entry to evict, preferably an expired one, or 0 if there is
   * none.
   */
  #choose(slots: SlotSet = this.ownSlots): number {
    return this.#chooseExpired() || this.#chooseUnexpired(slots)
  }

  #chooseUnexpired(slots: SlotSet): number {
    const { tombstones, arena } = this.#indexes
    const tombstonesFirst = tombstones.granules > arena.limitGranules * TOMBSTONE_SHARE
    const oldest = tombstonesFirst ? this.#earliest(tombstones, slots) : 0
    return oldest || this.#chooseLive(slots) || this.#earliest(tombstones, slots)
  }

  #earliest(wheel: ExpiryWheel, slots: SlotSet): number {
    return wheel.earliest((address) => address !== this.pinned && this.#isIn(slots, address))
  }

  #chooseExpired(): number {
    const { volatile } = this.#indexes
    for (let looks = 0; looks < MAX_PENDING_LOOKS; looks++) {
      const address = volatile.pending(this.#nowMs)
      if (address === 0) break
      if (!volatile.isDue(address, this.#nowMs)) volatile.reschedule(address)
      else if (this.#mayRemove(address)) return address
      else volatile.setAside(address)
    }
    for (let looks = 0; looks < 2; looks++) {
      const address = volatile.aside()
      if (address !== 0 && volatile.isDue(address, this.#nowMs) && this.#mayRemove(address)) return address
    }
    return 0
  }

  #mayRemove(address: number): boolean {
    return address !== this.pinned && this.#isIn(this.ownSlots, address)
  }

  /**
   * Returns the most evictable of a few random entries, or 0 if there is none. A `volatile-*`
   * policy may evict only entries with an expiry. If the sample has no such entry, returns one of
   * the entries that expire soonest.
   */
  #chooseLive(slots: SlotSet): number {
    const { volatile, records } = this.#indexes
    const { scope } = this.#eviction
    if (scope !== 'all' && this.#evictableGranules === 0) return 0
    const sampler = this.#samplerOf(slots)
    const sampled = this.#sampled
    let best = 0
    let most = Number.NEGATIVE_INFINITY
    // Count only samples that may be evicted. Otherwise a sample of many tombstones and one hot key
    // would leave the hot key as the only candidate, and it would be evicted.
    let candidates = 0
    for (let drawn = 0; candidates < EVICTION_SAMPLES && drawn < MAX_SAMPLES; drawn += EVICTION_SAMPLES) {
      // Draw all samples, then read them, then compare them, so that the processor can overlap the
      // memory accesses.
      if (!sampler.sample(sampled)) return 0
      for (let i = 0; i < EVICTION_SAMPLES; i++) this.#marks[i] = records.lastAccessOf(sampled[i] as number)
      for (let i = 0; i < EVICTION_SAMPLES; i++) {
        const address = sampled[i] as number
        if (address === this.pinned || !this.#mayEvict(address)) continue
        candidates++
        const rank = this.#rankOf(address)
        if (rank <= most) continue
        best = address
        most = rank
      }
    }
    if (best === 0) return scope === 'volatile' ? this.#earliest(volatile, slots) : 0
    this.#learn(most)
    this.#eviction.onChoice(this.#marks, records.lastAccessOf(best), this.#nowMs, sampler.entries)
    return best
  }

  #samplerOf(slots: SlotSet): EntrySampler {
    let sampler = this.#samplers.get(slots)
    if (sampler === undefined) {
      sampler = new EntrySampler((this.#indexes.evictable ?? this.#indexes).tables, slots, this.#random)
      this.#samplers.set(slots, sampler)
    }
    return sampler
  }

  #learn(rank: number): void {
    this.#averageRank = this.#averageRank === null ? rank : this.#averageRank + (rank - this.#averageRank) / 16
  }
}
