/**
 * Evictor: provides free memory by evicting entries and by moving others together.
 *
 * A part of the memory stays free, so that entries can be moved and deleted even if nothing may be
 * evicted. If less is free, entries are evicted one at a time. If enough is free but no block is
 * large enough, the compactor joins free blocks (`compactor.ts`).
 *
 * A nearly full store that may evict all entries has a cheaper way. The evictor clears consecutive
 * blocks, starting with the best victim. Neighbours that are as evictable are removed too, and
 * others are moved. The cost is proportional to the requested size.
 *
 * A large value may need the memory of thousands of entries. `prepare` clears its blocks in steps,
 * between which other requests are executed. A collection cannot wait for that in the command that
 * makes it grow, so it announces its growth, and `prepareExpected` runs in the background and in
 * the commands before that one.
 *
 * Only entries of `ownSlots` are evicted. The other slots are copies, whose primaries decide.
 * Expired entries, and those that a rule has hidden, are removed first under every policy.
 *
 * Tombstones are evicted last, because a repeated write must find them. If they take more than
 * 5 % of the memory, they are evicted before all live entries. Every policy evicts them, including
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
  EVICTION_SAMPLES,
  EXPECTED_MS,
  FEW_OWN_SHARE,
  RESERVE_SHARE,
  ROOMY_SHARE,
  TOMBSTONE_SHARE,
} from '../options.ts'
import { type DropReason, MAKE_ROOM_BYTES, type StoreOptions } from '../store.ts'
import { EntrySampler } from './entry-sampler.ts'
import type { EvictionRanking } from './eviction-policy.ts'
import type { SizeAdvisor } from './size-advisor.ts'

/** Samples for one victim, at most. If none may be evicted, the evictor asks the expiry wheels. */
const MAX_SAMPLES = 64
/** Number of due entries to examine for an expired one. The sweeper handles the rest. */
const MAX_PENDING_LOOKS = 16
/**
 * If the reserve is not free, as after a lower limit, a write evicts this much more than it needs.
 * `shrink` and later writes do the rest.
 */
const CATCH_UP_GRANULES = 4096 / GRANULE_BYTES
/**
 * Number of blocks to clear at a time. Their entries move to the reserve, which is restored
 * afterwards.
 */
const CLEARED_TOGETHER = 16
const MAKE_ROOM_GRANULES = MAKE_ROOM_BYTES / GRANULE_BYTES

export class Evictor {
  readonly #indexes: Indexes
  readonly #options: StoreOptions
  readonly #eviction: EvictionRanking
  readonly #advisor: SizeAdvisor
  readonly #random: Random
  readonly #compactor: Compactor
  /** Removes the next few hidden entries, and returns their number. */
  readonly #removeHidden: () => number
  /** Passed to `onDrop`. */
  readonly #dropped = new Entry()
  /**
   * The block of the current write: the entry that is about to be overwritten, or the new block. It
   * is not evicted. If it is moved, this address follows it.
   */
  pinned = 0
  /** See `Store.ownSlots`. */
  ownSlots: SlotSet = SlotSet.all()
  /** See `Store.yieldingBytes`. */
  yieldingGranules = 0
  readonly #samplers = new WeakMap<SlotSet, EntrySampler>()
  #reserveGranules = 0
  /** The part of the reserve that the current write must leave free. */
  #keptGranules = 0
  /**
   * The victim whose blocks are being cleared, and whether its neighbours may be evicted too. They
   * may not for a tombstone or an expired entry.
   */
  #victim = 0
  #takesCold = false
  #nowMs = 0
  /** The samples and their access values. */
  readonly #sampled = new Uint32Array(EVICTION_SAMPLES)
  readonly #marks = new Uint32Array(EVICTION_SAMPLES)
  /** The block for the next large value, as far as it is cleared. 0: none. */
  #prepared = 0
  /** The largest block that a collection will need soon, and when it was announced. 0: none. */
  #expectedGranules = 0
  #expectedMs = 0
  /** Number of blocks that may still be cleared. Below 0, the limit was exceeded. */
  #clearingsLeft = Number.POSITIVE_INFINITY
  /** The average eviction rank of the last victims. */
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

  /** Memory that the arena counts as used, although it is free for the next entries. */
  get heldGranules(): number {
    return this.#compactor.gapGranules + (this.#prepared === 0 ? 0 : this.#indexes.arena.sizeOf(this.#prepared))
  }

  /**
   * Sets the time and the entry that must stay (0: none) for the following calls. `isCopy`: the
   * entry of another primary may use half of the reserve.
   */
  begin(nowMs: number, pinned: number, isCopy: boolean = false): void {
    this.#nowMs = nowMs
    this.pinned = pinned
    this.#reserveGranules = Math.floor(this.#indexes.arena.limitGranules * RESERVE_SHARE)
    const catchUpGranules = this.isShared ? 0 : CATCH_UP_GRANULES
    this.#keptGranules = Math.min(this.#reserveGranules >>> (isCopy ? 1 : 0), this.freeGranules + catchUpGranules)
  }

  /**
   * Whether some slots have other primaries. A write then evicts only for itself: catching up would
   * take all the missing memory from `ownSlots`.
   */
  get isShared(): boolean {
    return this.ownSlots.size < SLOT_COUNT
  }

  /** Whether other members can free `granules` by evicting, or copies can yield them. */
  othersMayFree(granules: number): boolean {
    return this.isShared && this.fits(granules) && this.#mayFree(granules)
  }

  /** Evicts an entry of the slots, or an expired one. Returns its memory in bytes, or 0. */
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

  /** The policy has changed, so earlier ranks and a prepared block are useless. */
  onPolicyChanged(): void {
    this.#release()
    this.#averageRank = null
  }

  /**
   * After a lower limit: evicts entries, then moves the others together and releases the empty
   * segments, in about `steps` steps of O(log n). Returns whether it must be called again.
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

  /** The entry at `address` will soon be replaced by one that is about `moreGranules` longer. */
  expect(address: number, moreGranules: number, nowMs: number): void {
    const { arena } = this.#indexes
    // The write releases a segment of its own, so only the growth is needed, outside all segments.
    const granules = arena.isOwn(address)
      ? Math.max(moreGranules, arena.sharedGranules + 1)
      : arena.sizeOf(address) + moreGranules
    // With a margin, so that the block is not prepared again for each slightly higher estimate.
    if (granules > this.#expectedGranules) this.#expectedGranules = granules + (granules >>> 3)
    if (2 * granules > this.#expectedGranules) this.#expectedMs = nowMs
  }

  /** `prepare` for what was announced to `expect`. Returns whether it must be called again. */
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

  /** A large collection is being copied. Others announce their growth again. */
  endExpectation(): void {
    this.#expectedGranules = 0
  }

  /** Whether a block of this size is possible in addition to the segment for the indexes. */
  fits(granules: number): boolean {
    const { arena } = this.#indexes
    const forIndexes = granules > arena.sharedGranules ? arena.segmentGranules : 0
    return arena.chargeOf(granules) + forIndexes + this.#reserveGranules <= arena.limitGranules
  }

  /**
   * Evicts entries until `granules` and the reserve are free, less `creditGranules`. If that is
   * impossible, returns false and has evicted only expired entries.
   */
  makeRoom(granules: number, creditGranules: number = 0): boolean {
    if (!this.fits(granules)) return false
    if (granules >= MAKE_ROOM_GRANULES) {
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

  /** False if `makeRoom` would certainly fail. */
  mayProvide(granules: number): boolean {
    return this.#mayFree(granules) || this.#indexes.invisible.length > 0 || this.#chooseExpired() !== 0
  }

  /** `makeRoom` for an entry that grows by metadata only. It may use half of the reserve. */
  makeRoomInReserve(moreGranules: number): boolean {
    return this.makeRoom(moreGranules, this.#reserveGranules >>> 1)
  }

  /**
   * Clears memory for a large value that will be stored next, in about `steps` steps of O(log n).
   * Returns false if it must be called again. Storing the value is O(its length) afterwards, unless
   * there is no memory for it.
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

  /** `prepare` that evicts no more than the size of the value requires. */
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

  /** Whether a block of this size is provided by evicting neighbours, instead of moving them. */
  #clearsExtents(granules: number): boolean {
    const { arena } = this.#indexes
    if (this.#eviction.scope !== 'all') return false
    // Clearing begins by evicting from `ownSlots`, which may have only a few hot keys.
    if (this.isShared && this.#samplerOf(this.ownSlots).entries < this.#indexes.entries * FEW_OWN_SHARE) return false
    return this.freeGranules < arena.chargeOf(granules) + arena.limitGranules * ROOMY_SHARE
  }

  /** One step of the compactor for a block. Returns its work, or 0 if there is nothing to do. */
  #compact(granules: number): number {
    // The compactor can move all other held blocks.
    this.#release()
    return this.#compactor.step(granules < MAKE_ROOM_GRANULES)
  }

  /** Removes entries that no client can see. Returns the work, or 0 if there are none. */
  #removeDead(): number {
    if (this.#indexes.invisible.length > 0) return 1 + this.#removeHidden()
    const expired = this.#chooseExpired()
    if (expired !== 0) this.#evict(expired)
    return expired === 0 ? 0 : 1
  }

  /** Removes the next victim, or some hidden entries. Returns their number. */
  #evictOne(): number {
    const hidden = this.#indexes.invisible.length === 0 ? 0 : this.#removeHidden()
    if (hidden > 0) return hidden
    const victim = this.#choose()
    if (victim === 0) return 0
    this.#evict(victim)
    return 1
  }

  /** The store was cleared. */
  reset(): void {
    this.#prepared = 0
    this.#expectedGranules = 0
    this.#compactor.reset()
    this.#advisor.reset()
  }

  get freeGranules(): number {
    return this.#indexes.arena.spareGranules + this.heldGranules
  }

  /** Free memory without the block that is prepared for a large value. */
  get #spareGranules(): number {
    return this.#indexes.arena.spareGranules + this.#compactor.gapGranules
  }

  /**
   * The memory that is free once everything evictable is removed, by this member or another one.
   * Negative above the limit.
   */
  get availableGranules(): number {
    const { arena, tombstones, volatile } = this.#indexes
    const { scope } = this.#eviction
    if (scope === 'all') return arena.limitGranules
    return (
      this.freeGranules + this.yieldingGranules + tombstones.granules + (scope === 'volatile' ? volatile.granules : 0)
    )
  }

  /** Whether `granules` and the reserve are free once everything evictable is removed. */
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
   * Clears the next blocks for a large value. A value with a segment of its own needs a whole
   * segment that was cleared and released. Returns false without progress.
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
    // Each attempt must make progress.
    return this.#evictOne() > 0
  }

  /** The start of blocks with old entries and enough memory after them. */
  #startOfExtent(granules: number): number {
    const { arena } = this.#indexes
    const address = this.#choose()
    if (address === 0 || arena.isOwn(address)) return 0
    return arena.extentStart(address, !arena.reaches(address, granules))
  }

  /** A block of at least `granules`, or 0 if neither evicting nor moving provides one. */
  readonly allocate = (granules: number): number => {
    const { arena } = this.#indexes
    if (granules >= MAKE_ROOM_GRANULES && this.#isPrepared(granules)) {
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

  /** Whether the free memory is enough for a block. */
  #mayJoin(granules: number): boolean {
    const { arena } = this.#indexes
    const free =
      granules > arena.sharedGranules
        ? arena.spareGranules
        : Math.max(arena.spareGranules, arena.freeBytes / GRANULE_BYTES)
    return free + this.heldGranules >= arena.chargeOf(granules)
  }

  /** Removes an entry and reports the reason. */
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

  /** There is no room for the entry, here or at its primary. */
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
    // The victim is removed even if the cleared blocks have not reached it, so that each attempt
    // makes progress.
    if (this.#victim !== 0) this.#evict(victim)
    this.#victim = 0
    return block
  }

  /**
   * Clears blocks from an entry on. A value with a segment of its own needs the whole segment of
   * the entry.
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
    const { records } = this.#indexes
    if (this.#eviction.scope === 'none' || records.isTombstone(address)) return false
    return this.#eviction.scope === 'all' || records.isTemporary(address)
  }

  #rankOf(address: number): number {
    const { records } = this.#indexes
    return this.#eviction.evictionRank(records.lastAccessOf(address), records.expiryOf(address), this.#nowMs)
  }

  #isIn(slots: SlotSet, address: number): boolean {
    return slots.size === SLOT_COUNT || slots.has(this.#indexes.slotOfEntry(address))
  }

  /** The next victim, or 0. */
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
   * The most evictable of a few random entries, or 0. If few entries expire, approximately the one
   * that expires first.
   */
  #chooseLive(slots: SlotSet): number {
    const { volatile, records } = this.#indexes
    const { scope } = this.#eviction
    if (scope === 'none' || (scope === 'volatile' && volatile.size === 0)) return 0
    const sampler = this.#samplerOf(slots)
    const sampled = this.#sampled
    let best = 0
    let most = Number.NEGATIVE_INFINITY
    // Only evictable samples count. Among many tombstones, a hot key could be the only candidate.
    let candidates = 0
    for (let drawn = 0; candidates < EVICTION_SAMPLES && drawn < MAX_SAMPLES; drawn += EVICTION_SAMPLES) {
      // Samples all entries first, then reads them, then compares them, so that the processor can
      // overlap the memory accesses.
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
    if (best === 0) return scope === 'all' ? 0 : this.#earliest(volatile, slots)
    this.#learn(most)
    this.#eviction.onChoice(this.#marks, records.lastAccessOf(best), this.#nowMs, sampler.entries)
    return best
  }

  #samplerOf(slots: SlotSet): EntrySampler {
    let sampler = this.#samplers.get(slots)
    if (sampler === undefined) {
      sampler = new EntrySampler(this.#indexes.tables, slots, this.#random)
      this.#samplers.set(slots, sampler)
    }
    return sampler
  }

  #learn(rank: number): void {
    this.#averageRank = this.#averageRank === null ? rank : this.#averageRank + (rank - this.#averageRank) / 16
  }
}
