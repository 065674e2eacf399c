/**
 * Memory pressure: keeps a member within its limit, although it may not evict from its replicas.
 *
 * A member keeps a headroom free for writes that are on their way. When writes have used a part of
 * it, the member samples victims among all its entries, and asks their primaries to evict. So each
 * primary gives up memory as far as it has the coldest entries. Snapshots may fill the headroom
 * without an eviction: a restarted member must hold the same entries as before.
 *
 * If nothing can be evicted, the member gives up whole copies:
 *
 * - Copies that only stand in for an absent member yield to writes. They keep receiving new writes,
 *   so `ack=replica` still works. The writes that they have confirmed go last.
 * - Any other copy is given up if it does not fit even with some memory above the limit.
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
  /** Copies that were given up or not begun. */
  refusedTotal = 0
  readonly #context: Context
  readonly #streams: SlotStreams
  readonly #evictions: Pick<Evictions, 'request'>
  /** The slots whose primaries, including this member, can free memory here. */
  readonly #evictable = new SlotSet()
  /** The copies that yield to writes. */
  #yielding = new SlotSet()
  /** Those of them that have received at least a part of a snapshot. */
  readonly #filled = new SlotSet()
  /**
   * The memory of copies that are about to be deleted or replaced. It counts as free, because no
   * eviction would release it.
   */
  #obsoleteBytes = 0
  /** A write has used the headroom, and it has not been restored since. */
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

  /** For the next acknowledgement. O(1). */
  get report(): MemoryReport {
    const { epochs, freeBytes, headroomBytes, isOverLimit, roomBytes } = this.#context.store
    // A snapshot waits for evictions, and exceeds the limit only as far as these cannot make room.
    const evictableBytes = roomBytes + headroomBytes - freeBytes
    return {
      freeBytes: this.#freeBytes,
      roomBytes,
      snapshotBytes: this.#freeBytes + Math.max(0, this.#excessBytes - evictableBytes),
      isOverLimit,
      previousEpochMs: epochs.previousMs,
    }
  }

  /** The store has applied a write of a client, as its primary or as a replica. O(1). */
  onWrite(): void {
    const { store } = this.#context
    if (this.#isRestoring || store.freeBytes >= store.headroomBytes) return
    this.#isRestoring = true
    this.#roundLater()
  }

  /** The store has applied a part of a snapshot. */
  onSnapshot(): void {
    if (this.#context.store.freeBytes <= 0) this.#roundLater()
  }

  /** Whether there is memory for more of a snapshot. If not, the snapshot ends. */
  admitsSnapshot(slot: number): boolean {
    const { headroomBytes, roomBytes, yieldingBytes } = this.#context.store
    if (this.#isStandIn(slot)) {
      // Some room must remain, or the copy would yield to the next write.
      if (roomBytes - yieldingBytes >= headroomBytes) {
        this.#filled.add(slot)
        return true
      }
      this.#noteRefusal()
      // The other stand-ins would not fit either.
      this.#streams.of(slot)?.decline(this.#yielding)
      return false
    }
    // Whether the copy is within the allowed excess once everything removable is gone.
    if (roomBytes + headroomBytes + this.#obsoleteBytes + this.#excessBytes > 0) return true
    this.giveUp(slot)
    return false
  }

  /** The copy of a slot does not fit. `keepsStreamed`: see `SlotStreams.empty`. */
  giveUp(slot: number, keepsStreamed: boolean = false): void {
    this.#noteRefusal()
    this.#streams.empty(slot, keepsStreamed)
    if (!keepsStreamed) this.#streams.last(slot)?.refuse(slot)
    this.#streams.decline(slot)
  }

  /** `hasChanged`: slots, copies or members have changed lately. Then O(slots), else O(1). */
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

  /** Returns false if nothing can be evicted. */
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

  /** Gives up some copies that stand in, if writes need their memory. Returns whether it did. */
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

  /** Whether this member has the copy only because another one is absent or silent. */
  #isStandIn(slot: number): boolean {
    const { self, view } = this.#context
    const primary = this.#streams.of(slot)?.peer.name
    // A copy must stay if its primary is gone or leaving.
    if (primary === undefined || !view().isAvailable(primary)) return false
    return !view().isAssignedIfAllReturn(slot, self().name)
  }

  /** Sorts the slots by what can free their memory. */
  #measure(): void {
    const { clock, discards, store, table, view } = this.#context
    const streams = this.#streams
    this.#measuredMs = clock.now()
    const obsolete = new SlotSet()
    this.#yielding = new SlotSet()
    this.#evictable.clear()
    const endOf: RangeEnd = (from, to) =>
      discards.slots.sameUntil(from, streams.rangeEnd(from, view().fullRing.rangeEnd(from, to)))
    // A store with much free memory needs no numbers.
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
