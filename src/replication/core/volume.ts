/**
 * Volume: records on disk what this member knows about each slot: the term, the in-sync set, and
 * the state of its copy. After a restart, a failover gets the same answers from this member as it
 * would have got from the earlier process (`ownership/failover.ts`).
 *
 * A change of a copy's state is written to the log on disk in the same batch as the copy's entries.
 * Positions are recorded every few seconds and at a stop. After a crash, the position of a copy is
 * derived from the newest entry that its replication stream had delivered.
 */

import { raiseAbove } from '../../model/hybrid-clock.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { laterStamp, type Stamp } from '../../model/version.ts'
import { ballotOf } from '../../placement/index.ts'
import { RECORD_COPIES_MS } from '../options.ts'
import type { InSyncSets } from '../replicas/in-sync-sets.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import type { Context } from './context.ts'
import { type Copy, decodeSlotStatus, encodeSlotStatus, type SlotStatus } from './messages.ts'
import { addToGroup } from './slot-table.ts'

export class Volume {
  readonly #context: Context
  readonly #streams: SlotStreams
  readonly #sets: Pick<InSyncSets, 'of' | 'since' | 'restored'>
  #recordedMs = 0

  constructor(context: Context, streams: SlotStreams, sets: Pick<InSyncSets, 'of' | 'since' | 'restored'>) {
    this.#context = context
    this.#streams = streams
    this.#sets = sets
  }

  statusOf(slot: number): SlotStatus {
    const term = this.#context.table.term(slot)
    const since = this.#sets.since(slot)
    return { term, copy: this.#streams.copyOf(slot), inSync: this.#sets.of(slot), since }
  }

  /**
   * Enters the copies of slots that the store has loaded from disk into the slot table. A copy is
   * entered even if it has no entries.
   */
  restore(): void {
    const { store, table } = this.#context
    const { log } = store
    if (log === null) return
    const records = log.copies.map(decodeSlotStatus)
    const groups = new Map<SlotStatus | undefined, SlotSet>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      addToGroup(groups, records.findLast((record) => record.get(slot))?.get(slot), slot)
      if (store.slotEntries(slot) > 0) table.copyRestored(slot, null, false)
    }
    table.batch(() => {
      for (const [status, slots] of groups) if (status !== undefined) this.#restore(status, slots, log.wasIntact)
    })
    this.#record(SlotSet.all())
    log.beforeBatch = () => this.recordChanges()
  }

  #restore({ term, copy, inSync, since }: SlotStatus, slots: SlotSet, isIntact: boolean): void {
    const { hybrid, partition, table } = this.#context
    // The recorded primary may have ended long ago, but a store must still follow no lower term.
    const ballot = term !== null && partition === 'refuse' ? ballotOf(term) : null
    for (const slot of slots) {
      if (ballot !== null) table.adopt(slot, ballot)
      this.#sets.restored(slot, inSync, since === 'running' ? 'crashed' : since)
    }
    if (copy === null) return
    // No stream has updated a copy that is recorded as restored, so its position is exact.
    const position = copy.isRestored ? copy.position : this.#positionOf(slots, copy.position)
    hybrid.observe(position)
    for (const slot of slots) {
      table.copyRestored(slot, copy.term, copy.isComplete && isIntact)
      this.#streams.end(slot, position)
    }
  }

  /**
   * The copies of these slots were all updated by one replication stream, and the log on disk keeps
   * the order of that stream. So all of them are up to date as of the newest entry in any of them.
   */
  #positionOf(slots: SlotSet, recorded: Stamp): Stamp {
    const { store } = this.#context
    const newestMs = Math.max(...Array.from(slots, (slot) => store.slotNewestMs(slot)))
    const position = { ...laterStamp(recorded, { ms: newestMs, counter: 0 }) }
    const visit = (entry: Stamp): boolean => {
      raiseAbove(position, entry)
      return true
    }
    // Two copies can differ by a write within one millisecond, so the counter matters too.
    for (const slot of slots) if (store.slotNewestMs(slot) >= position.ms) store.scanSlot(slot, null, visit)
    return position
  }

  recordChanges(): void {
    this.#record(this.#context.table.changedCopies)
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
   * Records a planned stop, after which the other members may go on without a majority. A slot that
   * has only waited since an earlier stop keeps the record of that one.
   */
  onLeft(): void {
    const since = this.#context.view().areAllLeaving ? 'stopped' : 'left'
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (!['left', 'stopped'].includes(this.#sets.since(slot))) this.#sets.restored(slot, this.#sets.of(slot), since)
    this.#record(SlotSet.all())
  }

  /** The copy of the slot that a restart would load. */
  #copyOnDisk(slot: number): Copy | null {
    const { discards, store, table } = this.#context
    if (store.log?.held.has(slot)) return { ...(this.#streams.old.of(slot) as Copy), isRestored: true }
    return discards.slots.has(slot) && !table.isCopyComplete(slot) ? null : this.#streams.currentCopyOf(slot)
  }

  #record(slots: SlotSet): void {
    const { store, table } = this.#context
    if (store.log === null || slots.size === 0) return
    const statusOf = (slot: number): SlotStatus => ({ ...this.statusOf(slot), copy: this.#copyOnDisk(slot) })
    const record = encodeSlotStatus(slots, statusOf)
    store.log.writeCopies(record, slots.size === SLOT_COUNT)
    table.changedCopies.removeAll(slots.copy())
  }
}
