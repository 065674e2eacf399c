/**
 * Memory pressure: keeps a member within its memory limit. The member cannot simply evict from the
 * copies that it keeps as a replica, because only the primary of a slot may evict.
 *
 * A member keeps some memory free (the headroom) for writes that are on their way. When writes have
 * used a part of the headroom, the member samples candidates for eviction among all its entries,
 * and asks the primaries of those entries to evict. So the primaries with the coldest entries free
 * the most memory. Snapshots may fill the headroom without an eviction: a restarted member must
 * hold the same entries as before.
 *
 * A stand-in copy is one that this member keeps only in place of an absent member. For the first
 * `maxAbsenceMs` of the absence, the copy is optional: its snapshot uses only free memory, and is
 * dropped before any key is evicted. New writes are stored as in any copy, for `ack=replica`.
 *
 * If nothing can be evicted, the member gives up whole copies:
 *
 * - A stand-in copy is emptied when writes need its memory, but it keeps receiving new writes. The
 *   writes that this member has acknowledged are removed last.
 * - Any other copy may make the member exceed its memory limit a little. If the copy does not fit
 *   even then, it is given up.
 * - A leaving primary may have the only copy of its slot. So its snapshot displaces the replicas of
 *   primaries that stay.
 */
import { coalesced } from '../../lib/clock.ts'
import { MAX_OVERDRAFT_BYTES } from '../../model/atomic-unit.ts'
import { isAnySharded, SLOT_COUNT, SLOT_ENTRIES_PER_TURN } from '../../model/slot.ts'
import { forEachRange, type RangeEnd } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { Ring } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import { bytesOf } from '../core/slot-store.ts'
import {
  GIVE_UP_LOG_MS,
  ROUND_MS,
  ROUND_SHARE,
  ROUND_VICTIMS,
  SNAPSHOT_EXCESS_SHARE,
  STORE_EXCESS_BYTES,
  TICK_MS,
} from '../options.ts'
import type { ReplicationReceiver } from '../stream/receiver.ts'
import type { MemoryReport } from '../stream/replica-memory.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import type { Evictions } from './evictions.ts'

export class MemoryPressure {
  /**
   * Counts how often this member has emptied its copy of a slot, or declined a snapshot, for lack
   * of memory.
   */
  refusedTotal = 0
  readonly #context: Context
  readonly #streams: SlotStreams
  readonly #evictions: Pick<Evictions, 'request'>
  /**
   * The slots in which evictions can free memory on this member. These are the slots that it is
   * primary of, and the slots whose primary it can ask to evict.
   */
  readonly #evictable = new SlotSet()
  /**
   * The slots that this member replicates only in place of an absent member (stand-in copies).
   * These copies are emptied when writes need their memory.
   */
  #yielding = new SlotSet()
  /** The stand-in copies for whose snapshots no key may be evicted. */
  #optional = new SlotSet()
  /**
   * The slots that this member replicates only in place of an absent member, and for which it has
   * received at least a part of a snapshot.
   */
  readonly #filled = new SlotSet()
  /**
   * The memory used by slot copies that are about to be deleted or replaced, in bytes. It is
   * treated as free, so that no useful entries are evicted for memory that will be freed anyway.
   */
  #obsoleteBytes = 0
  /**
   * Whether writes have used up part of the memory that this member keeps free (the headroom), and
   * evictions have not yet freed it again.
   */
  #isRestoring = false
  #measuredMs = Number.NEGATIVE_INFINITY
  #loggedMs = Number.NEGATIVE_INFINITY
  #closed = false
  readonly #roundLater: () => void

  constructor(context: Context, streams: SlotStreams, evictions: Pick<Evictions, 'request'>) {
    this.#context = context
    this.#streams = streams
    this.#evictions = evictions
    this.#roundLater = coalesced(context.clock, ROUND_MS, () => this.#round())
  }

  /**
   * Returns the figures about this member's free memory that it sends to its primaries with each
   * acknowledgement. O(1).
   */
  get report(): MemoryReport {
    const { epochs, freeBytes, headroomBytes, isOverdrawn, availableBytes } = this.#context.store
    // The bytes that evictions could still free. They are subtracted below from the amount by which
    // a snapshot may exceed the memory limit, because a snapshot should wait for evictions instead
    // of exceeding the limit.
    const evictableBytes = availableBytes + headroomBytes - freeBytes
    return {
      freeBytes: this.#freeBytes,
      availableBytes,
      snapshotBytes:
        this.#freeBytes + Math.max(this.#isStore ? STORE_EXCESS_BYTES : 0, this.#excessBytes - evictableBytes),
      isOverLimit: isOverdrawn,
      previousEpochMs: epochs.previousMs,
    }
  }

  /**
   * Starts evictions if less memory is free than this member keeps in reserve (the headroom).
   * Called after each write of a client, on the primary and on replicas. O(1).
   */
  onWrite(): void {
    this.#streams.old.yieldMemory()
    const { store } = this.#context
    if (this.#isRestoring || store.freeBytes >= store.headroomBytes) return
    this.#isRestoring = true
    this.#roundLater()
  }

  /** Starts evictions if the store is full. Called after each entry of a snapshot. */
  onSnapshot(): void {
    this.#streams.old.yieldMemory()
    if (this.#context.store.freeBytes <= 0) this.#roundLater()
  }

  /**
   * Whether this member has memory for the next part of the slot's snapshot. If not, the rest of
   * the snapshot is declined.
   */
  admitsSnapshot(slot: number): boolean {
    const { self, store, table, view } = this.#context
    const { headroomBytes, availableBytes, yieldingBytes } = store
    if (this.#isStandIn(slot)) {
      // This member replicates the slot only in place of an absent member. It accepts the snapshot
      // only as long as the memory reserved for incoming writes (the headroom) stays free.
      // Otherwise the next write would need that memory, and the copy would be emptied again.
      const hasSpace = availableBytes - yieldingBytes >= headroomBytes
      if (hasSpace && !this.isPostponed(slot)) {
        this.#filled.add(slot)
        return true
      }
      this.#noteRefusal()
      // The snapshots of the other slots that this member replicates in place of an absent member
      // would not fit either, so all of them are declined.
      this.#streams.of(slot)?.decline(hasSpace ? this.#optional : this.#yielding)
      return false
    }
    // A copy from a leaving primary becomes a stand-in copy when that member has returned.
    if (!view().isAssigned(slot, self().name, view().fullRing)) this.#filled.add(slot)
    // The snapshot is accepted if memory can be found for it. That includes the memory of all
    // evictable entries and of copies that are about to be deleted, and a small allowance above the
    // memory limit.
    if (availableBytes + headroomBytes + this.#obsoleteBytes + this.#excessBytes > 0) return true
    if (view().isLeaving(table.knownTerm(slot).name) && this.#displaceReplicas()) return true
    this.giveUp(slot)
    return false
  }

  /** Whether the slot's copy is optional, and this member has no free memory for its snapshot. */
  isPostponed(slot: number): boolean {
    const { store, view } = this.#context
    return store.freeBytes < 2 * store.headroomBytes && this.#isStandIn(slot, view().awaitedRing)
  }

  /**
   * Empties this member's copy of a slot because it does not fit into memory, and declines the
   * slot's snapshot. If `keepsStreamed` is true, the entries that arrived as new writes in the
   * current replication stream are kept.
   */
  giveUp(slot: number, keepsStreamed: boolean = false): void {
    this.#noteRefusal()
    this.#streams.empty(slot, keepsStreamed)
    if (!keepsStreamed) this.#streams.last(slot)?.refuse(slot)
    this.#streams.decline(slot)
  }

  /**
   * Starts evictions if memory is short. `hasChanged` must be true if slots, copies or members have
   * changed recently. The memory use of all slot copies is then measured again.
   */
  tick(hasChanged: boolean): void {
    this.#streams.old.tick()
    const { store } = this.#context
    if (hasChanged || store.yieldingBytes + this.#obsoleteBytes > 0) this.#measure()
    if (store.freeBytes <= 0 || store.availableBytes < store.yieldingBytes) this.#roundLater()
  }

  close(): void {
    this.#closed = true
  }

  get #freeBytes(): number {
    return this.#context.store.freeBytes + this.#obsoleteBytes
  }

  get #excessBytes(): number {
    const shareBytes = Math.floor(this.#context.store.capacityBytes * SNAPSHOT_EXCESS_SHARE)
    return this.#isStore ? Math.max(shareBytes, MAX_OVERDRAFT_BYTES) : shareBytes
  }

  /**
   * A store has one slot. Its replicas must accept everything that scripts have written at the
   * primary.
   */
  get #isStore(): boolean {
    return !isAnySharded() && !this.#context.store.evictsAnyKey
  }

  #round(): void {
    if (this.#closed) return
    const { clock, store, table } = this.#context
    if (clock.now() - this.#measuredMs >= TICK_MS) this.#measure()
    const hasCopies = this.#evictable.size > table.primaries
    const wantedBytes = this.#isRestoring && hasCopies ? store.headroomBytes : 0
    const isShort = (): boolean => store.ownSlots.size < SLOT_COUNT && this.#freeBytes <= wantedBytes
    if (this.#yield() || (isShort() && (this.#dropOptional(isShort) || this.#requestEvictions()))) this.#roundLater()
    else this.#isRestoring = false
  }

  /**
   * Samples candidates for eviction among this member's entries, and asks the primaries of their
   * slots to evict. Returns false if no memory can be freed.
   */
  #requestEvictions(): boolean {
    const { hybrid, store, table } = this.#context
    const bytesForEach = Math.ceil(((store.capacityBytes - store.freeBytes) * ROUND_SHARE) / ROUND_VICTIMS)
    const requests = new Map<ReplicationReceiver | null, number>()
    for (let i = 0; i < ROUND_VICTIMS; i++) {
      const slot = store.victimSlot(this.#evictable, hybrid.physicalMs())
      if (slot < 0) break
      const stream = table.isPrimary(slot) ? null : this.#streams.of(slot)
      requests.set(stream, (requests.get(stream) ?? 0) + bytesForEach)
    }
    for (const [stream, bytes] of requests) {
      if (stream === null) this.#evictions.request(store.ownSlots, bytes)
      else stream.requestEviction(bytes)
    }
    return requests.size > 0 || store.hasHiddenEntries
  }

  /**
   * Frees memory for writes by emptying some of the copies that this member keeps only in place of
   * an absent member. Returns false if writes do not need that memory, or if there are no such
   * copies.
   */
  #yield(): boolean {
    const { store, table } = this.#context
    const isShort = (): boolean => store.availableBytes < store.yieldingBytes
    if (!isShort() || store.yieldingBytes === 0) return false
    const filled = table.inSyncSet().addAll(this.#filled).retainAll(this.#yielding)
    this.#giveUpWhile(isShort, this.#standIns(filled.size > 0 ? filled : this.#yielding), filled.size > 0)
    return true
  }

  /**
   * Frees memory by removing the entries that some optional copies have received in snapshots.
   * Returns false if all such entries are gone.
   */
  #dropOptional(isShort: () => boolean): boolean {
    const filled = this.#filled.copy().addAll(this.#context.discards.slots).retainAll(this.#optional)
    if (filled.size > 0) this.#giveUpWhile(isShort, this.#standIns(filled), true)
    return filled.size > 0
  }

  /**
   * Frees memory by giving up some in-sync replicas whose primaries stay. Returns false if this
   * member has no such replicas.
   */
  #displaceReplicas(): boolean {
    const { store, table, view } = this.#context
    const replicas = new SlotSet()
    for (const { name, generation, leaving } of view().present())
      if (!leaving) replicas.addAll(table.ownedBy(name, generation))
    replicas.retainAll(table.inSyncSet()).removeAll(table.activeSlots)
    const spare = [...replicas].filter((slot) => store.slotEntries(slot) > 0)
    this.#giveUpWhile(() => this.#freeBytes < 0, spare, false)
    return spare.length > 0
  }

  /**
   * Yields those of the slots that are still stand-in copies. Since the last measurement, this
   * member may have become the primary, or the primary may have failed.
   */
  *#standIns(slots: SlotSet): Iterable<number> {
    for (const slot of slots) {
      if (this.#isStandIn(slot)) yield slot
      else this.#filled.delete(slot)
    }
  }

  /**
   * Gives up copies while memory is short, but only as many as one turn of the event loop allows.
   */
  #giveUpWhile(isShort: () => boolean, slots: Iterable<number>, keepsStreamed: boolean): void {
    const { discards, store, table } = this.#context
    let entries = 0
    for (const slot of slots) {
      if (!isShort() || discards.slots.size > 0 || entries > SLOT_ENTRIES_PER_TURN) break
      this.#filled.delete(slot)
      if (store.slotEntries(slot) === 0 && !table.isInSync(slot)) continue
      entries += 1 + store.slotEntries(slot)
      this.giveUp(slot, keepsStreamed)
    }
    this.#measure()
  }

  /**
   * Whether this member has a copy of the slot only because another member is absent or does not
   * respond. `ring` includes the absent members that count.
   */
  #isStandIn(slot: number, ring: Ring = this.#context.view().fullRing): boolean {
    const { self, store, view } = this.#context
    const peer = this.#streams.of(slot)?.peer
    if (peer === undefined) return false
    const primary = peer.name
    // Stand-in copies are emptied when memory is short. A copy is not a stand-in if its primary is
    // gone, restarted or leaving, because this member may need it to take the slot over. The
    // exception is a leaving primary that brings the slot back on its volume. It does not apply
    // without replicas, where every rolling update depends on these failovers.
    if (view().generationOf(primary) !== peer.generation) return false
    const returnsWithSlot = store.log !== null && view().replicas > 0
    if (view().isLeaving(primary) && !returnsWithSlot) return false
    return !view().isAssigned(slot, self().name, ring)
  }

  /**
   * Sorts the slot copies on this member into three kinds: copies in which the primary can evict,
   * copies that only stand in for an absent member, and copies that are about to be deleted or
   * replaced. Also adds up the memory of the last two kinds. O(slots).
   */
  #measure(): void {
    const { clock, discards, store, table, view } = this.#context
    const streams = this.#streams
    this.#measuredMs = clock.now()
    const obsolete = new SlotSet()
    this.#yielding = new SlotSet()
    this.#optional = new SlotSet()
    this.#evictable.clear()
    for (const slot of this.#filled) if (!table.hasCopy(slot)) this.#filled.delete(slot)
    const { awaitedRing, fullRing } = view()
    const endOf: RangeEnd = (from, to) =>
      discards.slots.sameUntil(from, streams.rangeEnd(from, fullRing.rangeEnd(from, awaitedRing.rangeEnd(from, to))))
    // If the store is less than half full, memory is not short, so no slots are classified.
    const slots = store.freeBytes < store.capacityBytes / 2 ? SlotSet.all() : new SlotSet()
    forEachRange(slots.removeAll(table.activeSlots), endOf, (from, to) => {
      const isStandIn = this.#isStandIn(from)
      if (isStandIn) this.#yielding.addRange(from, to)
      if (this.#isStandIn(from, awaitedRing)) this.#optional.addRange(from, to)
      if (streams.of(from) !== null && (isStandIn || !discards.slots.has(from))) this.#evictable.addRange(from, to)
      else obsolete.addRange(from, to)
    })
    this.#evictable.addAll(store.ownSlots)
    this.#obsoleteBytes = bytesOf(store, obsolete.removeAll(table.inSyncSet()))
    store.yieldingBytes = bytesOf(store, this.#yielding)
  }

  #noteRefusal(): void {
    const { clock, logger, store } = this.#context
    this.refusedTotal++
    if (clock.now() - this.#loggedMs < GIVE_UP_LOG_MS) return
    this.#loggedMs = clock.now()
    logger.warn(
      { freeBytes: store.freeBytes },
      'no memory for some replicas, and nothing may be evicted for them: their slots have one fewer copy',
    )
  }
}
