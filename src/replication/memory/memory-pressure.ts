/**
 * Memory pressure: keeps a member within its memory limit. The member cannot simply evict from the
 * copies that it keeps as a replica, because only the primary of a slot may evict.
 *
 * A member keeps some memory free for writes that are on their way, called the headroom. When
 * writes have used a part of it, the member samples victims among all its entries, and asks their
 * primaries to evict. So the primaries with the coldest entries free the most memory. Snapshots may
 * fill the headroom without an eviction: a restarted member must hold the same entries as before.
 *
 * If nothing can be evicted, the member gives up whole copies:
 *
 * - Stand-in copies, which only replace those of an absent member, are emptied when writes need
 *   their memory. They keep receiving new writes, so `ack=replica` still works. The writes that
 *   they have acknowledged are removed last.
 * - Any other copy is given up if it does not fit although the member may exceed its limit a
 *   little.
 */
import { coalesced } from '../../lib/clock.ts'
import { SLOT_COUNT, SLOT_ENTRIES_PER_TURN } from '../../model/slot.ts'
import { forEachRange, type RangeEnd } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../core/context.ts'
import { bytesOf } from '../core/slot-store.ts'
import { GIVE_UP_LOG_MS, ROUND_MS, ROUND_SHARE, ROUND_VICTIMS, SNAPSHOT_EXCESS_SHARE, TICK_MS } from '../options.ts'
import type { ReplicationReceiver } from '../stream/receiver.ts'
import type { MemoryReport } from '../stream/replica-memory.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import type { Evictions } from './evictions.ts'

export class MemoryPressure {
  /** Number of times that a copy was given up or declined for lack of memory. */
  refusedTotal = 0
  readonly #context: Context
  readonly #streams: SlotStreams
  readonly #evictions: Pick<Evictions, 'request'>
  /**
   * The slots whose primary can free memory on this member by evicting entries. They include the
   * slots that this member itself is primary of.
   */
  readonly #evictable = new SlotSet()
  /**
   * The stand-in copies, kept only for an absent member. They are emptied when writes need their
   * memory.
   */
  #yielding = new SlotSet()
  /**
   * The stand-in copies (kept only in place of an absent member) that have received at least a part
   * of a snapshot.
   */
  readonly #filled = new SlotSet()
  /**
   * The bytes in copies that are about to be deleted or replaced. They count as free memory, so
   * that no live entries are evicted to make up for them.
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
   * The state of this member's memory, which the next acknowledgement reports to a primary. O(1).
   */
  get report(): MemoryReport {
    const { epochs, freeBytes, headroomBytes, isOverLimit, roomBytes } = this.#context.store
    // The memory that evictions could still free. A snapshot must wait for these evictions, and may
    // exceed the memory limit only as far as they do not suffice.
    const evictableBytes = roomBytes + headroomBytes - freeBytes
    return {
      freeBytes: this.#freeBytes,
      roomBytes,
      snapshotBytes: this.#freeBytes + Math.max(0, this.#excessBytes - evictableBytes),
      isOverLimit,
      previousEpochMs: epochs.previousMs,
    }
  }

  /**
   * Starts evictions if less memory is free than this member keeps in reserve (the headroom).
   * Called after each write of a client, on the primary and on replicas. O(1).
   */
  onWrite(): void {
    const { store } = this.#context
    if (this.#isRestoring || store.freeBytes >= store.headroomBytes) return
    this.#isRestoring = true
    this.#roundLater()
  }

  /** Starts evictions if the store is full. Called after each entry of a snapshot. */
  onSnapshot(): void {
    if (this.#context.store.freeBytes <= 0) this.#roundLater()
  }

  /**
   * Whether this member has memory for the next part of the slot's snapshot. If not, the rest of
   * the snapshot is declined.
   */
  admitsSnapshot(slot: number): boolean {
    const { headroomBytes, roomBytes, yieldingBytes } = this.#context.store
    if (this.#isStandIn(slot)) {
      // A copy that only stands in for an absent member accepts a snapshot only while the memory
      // reserve (the headroom) stays free. Otherwise the next write would need that memory, and the
      // copy would be emptied again.
      if (roomBytes - yieldingBytes >= headroomBytes) {
        this.#filled.add(slot)
        return true
      }
      this.#noteRefusal()
      // The snapshots of the other stand-in copies would not fit either, so all are declined.
      this.#streams.of(slot)?.decline(this.#yielding)
      return false
    }
    // The snapshot continues if the store would stay within its limit plus the allowed excess after
    // removing all evictable and obsolete entries.
    if (roomBytes + headroomBytes + this.#obsoleteBytes + this.#excessBytes > 0) return true
    this.giveUp(slot)
    return false
  }

  /**
   * Empties the copy of a slot because it does not fit, and declines its snapshot. With
   * `keepsStreamed`, the copy keeps the entries written since its stream began.
   */
  giveUp(slot: number, keepsStreamed: boolean = false): void {
    this.#noteRefusal()
    this.#streams.empty(slot, keepsStreamed)
    if (!keepsStreamed) this.#streams.last(slot)?.refuse(slot)
    this.#streams.decline(slot)
  }

  /**
   * Starts evictions if memory is short. `hasChanged` means that slots, copies or members have
   * changed lately, so all slots are measured again.
   */
  tick(hasChanged: boolean): void {
    const { store } = this.#context
    if (hasChanged || store.yieldingBytes + this.#obsoleteBytes > 0) this.#measure()
    if (store.freeBytes <= 0 || store.roomBytes < store.yieldingBytes) this.#roundLater()
  }

  close(): void {
    this.#closed = true
  }

  get #freeBytes(): number {
    return this.#context.store.freeBytes + this.#obsoleteBytes
  }

  get #excessBytes(): number {
    return Math.floor(this.#context.store.capacityBytes * SNAPSHOT_EXCESS_SHARE)
  }

  #round(): void {
    if (this.#closed) return
    const { clock, store, table } = this.#context
    if (clock.now() - this.#measuredMs >= TICK_MS) this.#measure()
    const hasCopies = this.#evictable.size > table.primaries
    const wantedBytes = this.#isRestoring && hasCopies ? store.headroomBytes : 0
    const isShort = store.ownSlots.size < SLOT_COUNT && this.#freeBytes <= wantedBytes
    if (this.#yield() || (isShort && this.#requestEvictions())) this.#roundLater()
    else this.#isRestoring = false
  }

  /**
   * Samples victims, and asks their primaries to evict. Returns false if no memory can be freed.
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
   * If writes need the memory of stand-in copies (kept only in place of an absent member), empties
   * some of these copies and returns true. Otherwise returns false.
   */
  #yield(): boolean {
    const { discards, store, table } = this.#context
    const isShort = (): boolean => store.roomBytes < store.yieldingBytes
    if (!isShort() || store.yieldingBytes === 0) return false
    const filled = table.inSyncSet().addAll(this.#filled).retainAll(this.#yielding)
    let entries = 0
    for (const slot of filled.size > 0 ? filled : this.#yielding) {
      if (!isShort() || discards.slots.size > 0 || entries > SLOT_ENTRIES_PER_TURN) break
      this.#filled.delete(slot)
      if (store.slotEntries(slot) === 0 && !table.isInSync(slot)) continue
      entries += 1 + store.slotEntries(slot)
      this.giveUp(slot, filled.size > 0)
    }
    this.#measure()
    return true
  }

  /**
   * Whether this member has a copy of the slot only because another member is absent or does not
   * respond.
   */
  #isStandIn(slot: number): boolean {
    const { self, view } = this.#context
    const primary = this.#streams.of(slot)?.peer.name
    // If the slot's primary is gone or leaving, this copy may be needed to take the slot over. So
    // it is not treated as a stand-in copy, which could be emptied.
    if (primary === undefined || !view().isAvailable(primary)) return false
    return !view().isAssignedIfAllReturn(slot, self().name)
  }

  /**
   * Classifies the copies as evictable, stand-in or obsolete, and sums up their memory. O(slots).
   */
  #measure(): void {
    const { clock, discards, store, table, view } = this.#context
    const streams = this.#streams
    this.#measuredMs = clock.now()
    const obsolete = new SlotSet()
    this.#yielding = new SlotSet()
    this.#evictable.clear()
    const endOf: RangeEnd = (from, to) =>
      discards.slots.sameUntil(from, streams.rangeEnd(from, view().fullRing.rangeEnd(from, to)))
    // If the store is less than half full, memory is not short, so no slots are classified.
    const slots = store.freeBytes < store.capacityBytes / 2 ? SlotSet.all() : new SlotSet()
    forEachRange(slots.removeAll(table.activeSlots), endOf, (from, to) => {
      const isStandIn = this.#isStandIn(from)
      if (isStandIn) this.#yielding.addRange(from, to)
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
      'no memory for some replicas, and nothing may be evicted: their slots have a copy less',
    )
  }
}
