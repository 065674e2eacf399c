/**
 * Memory pressure: keeps a member within its limit, although only the primaries may evict from its
 * copies.
 *
 * A member keeps a headroom free for writes that are on their way. When writes have used a part of
 * it, the member samples victims among all its entries, and asks their primaries to evict. So the
 * primaries with the coldest entries free the most memory. Snapshots may fill the headroom without
 * an eviction: a restarted member must hold the same entries as before.
 *
 * If nothing can be evicted, the member gives up whole copies:
 *
 * - Stand-in copies, which only replace those of an absent member, are emptied when writes need
 *   their memory. They keep receiving new writes, so `ack=replica` still works. The writes that
 *   they have acknowledged are removed last.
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
  /** Number of times that a copy was given up or declined for lack of memory. */
  refusedTotal = 0
  readonly #context: Context
  readonly #streams: SlotStreams
  readonly #evictions: Pick<Evictions, 'request'>
  /**
   * The slots in which an eviction by their primary, which may be this member, frees memory here.
   */
  readonly #evictable = new SlotSet()
  /**
   * The stand-in copies, kept only for an absent member. They are emptied when writes need their
   * memory.
   */
  #yielding = new SlotSet()
  /** The stand-in copies that have received at least a part of a snapshot. */
  readonly #filled = new SlotSet()
  /**
   * The memory of copies that are about to be deleted or replaced. It counts as free, because no
   * eviction would release it.
   */
  #obsoleteBytes = 0
  /**
   * Whether writes have used part of the memory headroom, and evictions have not yet restored it.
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
    // A snapshot waits for evictions. It may exceed the memory limit only by the part for which
    // evictions cannot make room.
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
   * Starts evictions if a write has used the memory headroom. Called after each write of a client,
   * on the primary and on replicas. O(1).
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

  /** Whether there is memory for more of a snapshot. If not, the snapshot ends. */
  admitsSnapshot(slot: number): boolean {
    const { headroomBytes, roomBytes, yieldingBytes } = this.#context.store
    if (this.#isStandIn(slot)) {
      // A stand-in copy is filled only while the headroom stays free. Otherwise the next write
      // would empty it again.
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

  /** Empties some stand-in copies if writes need their memory. Returns whether they needed it. */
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
    // A copy whose primary is gone or leaving may have to take over, so it is no mere stand-in.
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
    // A store that is less than half full skips the classification.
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
