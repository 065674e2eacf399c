/**
 * Volume: records the state of each of this member's slot copies on disk. The state consists of the
 * copy's term, its replication position, and whether it is complete. After a restart, the copies
 * take part in a failover like any others (`ownership/failover.ts`).
 *
 * A change of a copy's state is written to the log on disk in the same batch as the copy's entries.
 * Positions are recorded every few seconds and at a stop. After a crash, the position of a copy is
 * derived from the newest entry that its replication stream had delivered.
 */
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { CURRENT_ON_DISK_MS, RECORD_COPIES_MS } from '../options.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import type { Context } from './context.ts'
import { type Copy, decodeSlotStatus, encodeSlotStatus, type SlotStatus } from './messages.ts'
import { addToGroup } from './slot-table.ts'

export class Volume {
  readonly #context: Context
  readonly #streams: SlotStreams
  /**
   * The latest time at which the previous process of this member knew its slots to have a primary,
   * as recorded on disk. In ms of the hybrid logical clock.
   */
  #restoredSeenStampMs = 0
  #recordedMs = 0

  constructor(context: Context, streams: SlotStreams) {
    this.#context = context
    this.#streams = streams
  }

  /**
   * Returns the latest time at which the slot is known to have had a primary, in ms of the hybrid
   * logical clock, or 0. A failover uses it to judge whether a copy from disk is outdated.
   */
  seenStampMs(slot: number): number {
    return this.#context.table.term(slot) === null ? this.#restoredSeenStampMs : this.#context.hybrid.stampMs()
  }

  /**
   * Enters the copies of slots that the store has loaded from disk into the slot table. A copy is
   * entered even if it has no entries.
   */
  restore(): void {
    const { hybrid, store, table } = this.#context
    const { log } = store
    if (log === null) return
    const copies = new Array<Copy | null>(SLOT_COUNT).fill(null)
    for (const statuses of log.copies.map(decodeSlotStatus)) {
      for (const { seenStampMs } of statuses.all)
        this.#restoredSeenStampMs = Math.max(this.#restoredSeenStampMs, seenStampMs)
      for (let slot = 0; slot < SLOT_COUNT; slot++) {
        const status = statuses.get(slot)
        if (status !== undefined) copies[slot] = status.copy
      }
    }
    const byCopy = new Map<Copy | null, SlotSet>()
    for (const [slot, copy] of copies.entries()) addToGroup(byCopy, copy, slot)
    for (const slot of byCopy.get(null) ?? []) if (store.slotEntries(slot) > 0) table.copyRestored(slot, null, false)
    for (const [copy, slots] of byCopy) {
      if (copy === null) continue
      // The copies of these slots were all updated by one replication stream, and the log on disk
      // keeps the order of that stream. So all of the copies are up to date as of the newest entry
      // in any of them.
      const newestMs = Math.max(...Array.from(slots, (slot) => store.slotNewestMs(slot)))
      const position = newestMs < copy.position.ms ? copy.position : { ms: newestMs + 1, counter: 0 }
      hybrid.observe(position)
      for (const slot of slots) {
        table.copyRestored(slot, copy.term, copy.isComplete && log.wasIntact)
        this.#streams.end(slot, position)
      }
    }
    this.#record(SlotSet.all())
    log.beforeBatch = () => this.#record(table.changedCopies)
  }

  /**
   * Records the replication position of every slot copy on disk, at most once in
   * `RECORD_COPIES_MS`. Called once a second. O(slots).
   */
  review(nowMs: number): void {
    if (nowMs - this.#recordedMs < RECORD_COPIES_MS) return
    this.#recordedMs = nowMs
    this.#record(SlotSet.all())
  }

  /**
   * Records the state of the slot copies on disk at a planned stop. If other members keep running,
   * they will accept writes that these copies lack. In that case, the record claims that the slots
   * were still being written some time after the stop. After a restart, the copies then count as
   * outdated.
   */
  onLeft(): void {
    const { hybrid, self, view } = this.#context
    const othersStay = [...view().present()].some(({ name, leaving }) => name !== self().name && !leaving)
    this.#record(SlotSet.all(), othersStay ? hybrid.stampMs() + 2 * CURRENT_ON_DISK_MS : 0)
  }

  #record(slots: SlotSet, leastSeenStampMs: number = 0): void {
    const { discards, store, table } = this.#context
    if (store.log === null || slots.size === 0) return
    const statusOf = (slot: number): SlotStatus => ({
      term: null,
      copy: discards.slots.has(slot) && !table.isCopyComplete(slot) ? null : this.#streams.copyOf(slot),
      seenStampMs: Math.max(leastSeenStampMs, this.seenStampMs(slot)),
    })
    const record = encodeSlotStatus(slots, statusOf)
    store.log.writeCopies(record, slots.size === SLOT_COUNT)
    table.changedCopies.removeAll(slots.copy())
  }
}
