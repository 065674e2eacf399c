/**
 * Checkpoints: say up to when a copy has every change. They decide which entries of a restored copy
 * count, and whether a primary can know that a key is absent.
 *
 * The checkpoint of a slot is the time up to which the copy on disk has every change. A restored
 * copy is behind, so the owner of the slot is right: an entry that the owner lacks was deleted,
 * expired or evicted. The restored copy discards its entries when the owner's snapshot arrives.
 *
 * An owner may lack entries itself, if it took over without an in-sync copy, is in a minority, or
 * was fenced. Its checkpoint is then *held*: it does not advance, and the replicas are told.
 * What the owner derives from an absent key is only a guess (`model/creation.ts`). A restored copy
 * keeps its entries above a held checkpoint and merges them (`sync/copy-merge.ts`). Checkpoints
 * advance again when all expected members have returned. On disk, a held checkpoint follows the
 * purge watermark, because older entries may have been deleted (`tombstones/purge-watermark.ts`).
 *
 * If all copies of a slot are restored, the one with the latest checkpoint takes over
 * (`ownership/failover.ts`).
 */

import type { Clock } from '../../lib/clock.ts'
import type { HybridClock } from '../../model/hybrid-clock.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { Stamp } from '../../model/version.ts'
import type { ClusterView } from '../../placement/index.ts'
import { CHECKPOINT_MS, CHECKPOINT_STEP_MS, HOLD_CHECKPOINT_MS, RESTORED_MERGE_MS, VERSION_LAG_MS } from '../options.ts'
import type { Discards } from './discards.ts'
import type { SlotStore } from './slot-store.ts'
import type { SlotTable } from './slot-table.ts'
import type { WatermarkTable } from './watermark-table.ts'

/** The part of `Context` that checkpoints need. */
interface CheckpointOptions {
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly store: SlotStore
  readonly discards: Discards
  readonly members: { isAnyAbsent(): boolean; unknown(): readonly string[] }
}

export class Checkpoints {
  readonly #options: CheckpointOptions
  readonly #table: SlotTable
  /** By slot: the held checkpoint of its owner, in ms since 1970. */
  readonly #held = new Map<number, number>()
  /** No restored entry has a later version, in ms since 1970. */
  #newestRestoredMs = 0
  /** In ms of the clock. */
  #holdUntilMs = 0
  #mergeUntilMs = 0
  #writtenMs = 0

  constructor(options: CheckpointOptions, table: SlotTable) {
    this.#options = options
    this.#table = table
  }

  /**
   * Whether entries from a disk may still be merged. Until then, the deletion of a missing key
   * needs a tombstone, and invalidation rules do not end because of their age.
   */
  get expectsMerge(): boolean {
    return this.#table.restored.size > 0 || this.#options.clock.turn() < this.#mergeUntilMs
  }

  /** Marks the copies that the store has loaded from disk. An empty copy counts too. */
  restore(): void {
    const { hybrid, store } = this.#options
    this.#newestRestoredMs = store.highestStamp.ms
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (store.slotEntries(slot) > 0 || this.#msOf(slot) > 0) this.#table.copyRestored(slot)
      hybrid.pass(this.#msOf(slot))
    }
  }

  /** The checkpoint of a restored copy in ms since 1970. 0 for other copies. */
  restoredMs(slot: number): number {
    return this.#table.restored.has(slot) ? this.#msOf(slot) : 0
  }

  isHeld(slot: number): boolean {
    return this.#held.has(slot)
  }

  /** The held checkpoints among these slots, for a replica. */
  heldOf(slots: Iterable<number>): Map<number, Stamp> {
    const held = new Map<number, Stamp>()
    for (const slot of slots) {
      const ms = this.#held.get(slot)
      if (ms !== undefined) held.set(slot, { ms, counter: 0 })
    }
    return held
  }

  /** A primary has sent its held checkpoints. */
  hold(held: ReadonlyMap<number, Stamp>): void {
    for (const [slot, { ms }] of held) {
      // The slot may be transferred to this member, which may not have noticed any absence.
      if (!this.#held.has(slot)) this.keepHolding()
      this.#held.set(slot, ms)
    }
  }

  /** Whether the copy is restored, and may have entries above the held checkpoint of its owner. */
  mayNeedMerge(slot: number): boolean {
    return this.#table.restored.has(slot) && (this.#held.get(slot) ?? Number.POSITIVE_INFINITY) < this.#newestRestoredMs
  }

  /** This member is about to take over slots of which it may lack writes. */
  beforeTakeover(slots: Iterable<number>): void {
    const { members, store } = this.#options
    const table = this.#table
    // A slot without a term has entries only at members that were not asked, or on their disks.
    const hasAskedAll = store.log === null ? members.unknown().length === 0 : !members.isAnyAbsent()
    for (const slot of slots) {
      const isNew = hasAskedAll && table.term(slot) === null && !table.restored.has(slot)
      if (isNew) continue
      this.#held.set(slot, this.restoredMs(slot))
      this.keepHolding()
    }
  }

  /**
   * Holds the checkpoints of all copies that were in sync, because other members may have later
   * writes on their disks. O(slots).
   */
  holdAll(): void {
    if (this.#options.store.log === null) return
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (this.#table.wasInSync(slot) && !this.#held.has(slot)) this.#held.set(slot, this.#msOf(slot))
  }

  /** The held checkpoints stay held for `HOLD_CHECKPOINT_MS` from now. */
  keepHolding(): void {
    this.#holdUntilMs = this.#options.clock.now() + HOLD_CHECKPOINT_MS
  }

  /**
   * This copy has purged a tombstone. The next snapshot lacks it, and must have a checkpoint that
   * protects its key.
   */
  onPurged(slot: number, { ms }: Stamp): void {
    const { log } = this.#options.store
    if (log !== null && this.#table.isInSync(slot)) log.checkpoints[slot] = Math.max(this.#msOf(slot), ms)
  }

  /**
   * This copy has evicted an entry. If the entry is above the checkpoint, another volume could
   * bring back the value that it replaced, so the checkpoint rises at once. The copy is in sync
   * until `inSyncMs`.
   */
  onEvicted(slot: number, { ms }: Stamp, inSyncMs: number): void {
    const { log } = this.#options.store
    if (log === null || ms < this.#msOf(slot) || !this.#table.isInSync(slot)) return
    log.checkpoints[slot] = Math.max(ms, Math.min(stepAfter(ms), Math.floor(inSyncMs)))
    log.writeCheckpoint(slot)
  }

  /** Discards the restored entries for which the owner is right. O(entries of the slot). */
  discardRestored(slot: number): void {
    const heldMs = this.#held.get(slot) ?? Number.POSITIVE_INFINITY
    // Later entries come from the owner's stream.
    const untilMs = Math.min(heldMs, this.#newestRestoredMs)
    if (untilMs > 0) this.#options.discards.begin(slot, (entry) => entry.ms <= untilMs)
    this.#table.restored.delete(slot)
    if (heldMs < this.#newestRestoredMs) this.#table.markMerged(slot, 'none')
  }

  /** Runs once a second. O(slots). */
  review(
    nowMs: number,
    view: ClusterView,
    streams: { position(slot: number): Stamp },
    watermarks: WatermarkTable,
  ): void {
    const { hybrid, members, store } = this.#options
    const table = this.#table
    if (members.isAnyAbsent()) this.keepHolding()
    if (table.restored.size > 0 || (store.log !== null && this.#held.size > 0 && members.isAnyAbsent()))
      this.#mergeUntilMs = nowMs + RESTORED_MERGE_MS
    if (view.quorum() !== 'most') this.holdAll()
    else if (nowMs >= this.#holdUntilMs) {
      for (const slot of this.#held.keys()) if (!table.restored.has(slot)) this.#held.delete(slot)
    }
    if (store.log === null || nowMs - this.#writtenMs < CHECKPOINT_MS) return
    this.#writtenMs = nowMs
    const stampMs = hybrid.stampMs()
    for (const slot of table.inSyncSet()) {
      const currentMs = table.isPrimary(slot) ? stampMs : Math.min(stampMs, streams.position(slot).ms)
      // A write from a slower clock arrives later than its version says.
      const completeMs = Math.floor(currentMs - VERSION_LAG_MS)
      const heldMs = this.#held.get(slot)
      const purgedMs = watermarks.of(slot).ms
      if (heldMs === undefined) store.log.checkpoints[slot] = Math.max(this.#msOf(slot), completeMs)
      else if (purgedMs <= heldMs) store.log.checkpoints[slot] = heldMs
      else {
        // All held slots use the highest watermark, because each checkpoint needs its own failover.
        // One that a later eviction has raised stays.
        const evictedMs = Math.min(this.#msOf(slot), stepAfter(purgedMs))
        store.log.checkpoints[slot] = Math.max(heldMs, evictedMs, Math.min(watermarks.highestMs, completeMs))
      }
    }
    store.log.writeCheckpoints()
  }

  #msOf(slot: number): number {
    return this.#options.store.log?.checkpoints[slot] ?? 0
  }
}

/** Rounds up, because slots with equal checkpoints share a failover. */
function stepAfter(ms: number): number {
  return Math.ceil((ms + 1) / CHECKPOINT_STEP_MS) * CHECKPOINT_STEP_MS
}
