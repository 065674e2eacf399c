/**
 * Volume: records on disk what each copy is: its term, its position, and whether it is complete.
 * After a restart, the copies take part in a failover like any others (`ownership/failover.ts`).
 *
 * A change of a copy is written to the log in the same batch as its entries. Positions are recorded
 * every few seconds and at a stop. After a crash, the position of a copy is derived from the newest
 * entry that its replication stream had delivered.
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
   * The latest stamp time at which the previous process of this member saw its slots in use, as
   * recorded on disk.
   */
  #restoredSeenStampMs = 0
  #recordedMs = 0

  constructor(context: Context, streams: SlotStreams) {
    this.#context = context
    this.#streams = streams
  }

  /** The latest stamp time at which this member knows that the slot was in use, or 0. */
  seenStampMs(slot: number): number {
    return this.#context.table.term(slot) === null ? this.#restoredSeenStampMs : this.#context.hybrid.stampMs()
  }

  /** Registers the copies that the store has loaded from disk. An empty copy counts too. */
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
      // All these slots were updated by the same replication stream, and the log on disk keeps the
      // order of that stream. So the newest entry in any of the slots shows how far all of them had
      // got.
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
   * Records the positions of all copies if `RECORD_COPIES_MS` has passed. Called once a second.
   * O(slots).
   */
  review(nowMs: number): void {
    if (nowMs - this.#recordedMs < RECORD_COPIES_MS) return
    this.#recordedMs = nowMs
    this.#record(SlotSet.all())
  }

  /**
   * Records the state of the copies on disk at a planned stop. If other members keep running, they
   * will accept writes that these copies lack. The slots are then recorded as in use until some
   * time after the stop, so that the copies count as outdated after a restart.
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
