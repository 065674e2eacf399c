/**
 * Copy merge: brings the entries that only a local copy has to the owner of the slot, and deletes
 * copies that are no longer needed.
 *
 * A copy needs a merge if it was streamed by a former owner, or if this member was the owner
 * itself, for example during a partition (`SlotTable.needsMerge`). The whole copy is sent to the
 * present owner, and for each key the newest entry wins. The merge counts only if the owner still
 * owns the slot afterwards. If that owner dies before it has passed the entries on, the next owner
 * receives the copy again. An assigned replica is compared with its owner first, because most have
 * nothing to merge.
 *
 * Before a copy is sent, it discards the entries that may have been deleted (`purge-watermark.ts`).
 *
 * A copy that is not assigned to this member and needs no merge is deleted as soon as its owner
 * agrees. It counts as deleted at once. Its entries are removed a few at a time, because a slot may
 * have millions.
 */

import { CallKind } from '../../model/call-kind.ts'
import { forEachRun, type RunEnd } from '../../model/slot-runs.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { ZERO_STAMP } from '../../model/version.ts'
import type { Context } from '../core/context.ts'
import { CopyState, decodeDeletable, encodeSlotSet } from '../core/messages.ts'
import { type PeerIdentity, sameProcess } from '../core/peers.ts'
import { querySlotStatus } from '../core/slot-query.ts'
import { Role } from '../core/slot-table.ts'
import { CALL_TIMEOUT_MS, DELETED_ENTRIES_PER_TURN, FULL_OWNER_MS, RESTORED_ENTRIES_PER_REVIEW } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { SlotStreams } from '../stream/slot-streams.ts'
import type { PurgeWatermarks } from '../tombstones/purge-watermark.ts'

export interface CopyMergeParts {
  readonly replicas: Pick<Replicas, 'snapshotSender'>
  readonly streams: SlotStreams
  readonly watermarks: Pick<PurgeWatermarks, 'onDeposed' | 'discardBelowWatermark'>
}

export class CopyMerge {
  readonly #context: Context
  readonly #parts: CopyMergeParts
  /**
   * Slots that needed a merge at the last review. A transfer record that was on its way then has
   * arrived by the next one, and makes the merge unnecessary.
   */
  #due = new SlotSet()
  /** Slots that are being sent, or whose owner had no memory for them. */
  readonly #busy = new SlotSet()
  /** Slots whose copies were deleted and that still have entries. */
  readonly #deleted = new Set<number>()
  #removing = false
  #hasUnassigned = false
  #closed = false

  constructor(context: Context, parts: CopyMergeParts) {
    this.#context = context
    this.#parts = parts
  }

  close(): void {
    this.#closed = true
  }

  /** Whether this member may have entries that the owners of their slots lack. */
  get isPending(): boolean {
    return this.#due.size > 0
  }

  /** Whether the next review has something to merge or to delete. */
  get needsReview(): boolean {
    return this.isPending || this.#hasUnassigned
  }

  /** O(slots). */
  review(): void {
    const { members, self, table, view } = this.#context
    const { streams, watermarks } = this.#parts
    const endOf: RunEnd = (from, to) => table.copyRunEnd(from, streams.runEnd(from, view().ring.runEnd(from, to)))
    const due = new SlotSet()
    this.#hasUnassigned = false
    for (const owner of table.owners()) {
      if (owner.name === self().name || members.isGone(owner.name, owner.generation)) continue
      const slots = owner.slots.copy().removeAll(table.activeSlots)
      const merged = new SlotSet()
      const unassigned = new SlotSet()
      forEachRun(slots, endOf, (from, to) => {
        if (this.#isUnassigned(from)) unassigned.addRange(from, to)
        if (!table.needsMerge(from)) return
        due.addRange(from, to)
        for (let slot = from; slot < to; slot++) {
          if (!this.#due.has(slot)) watermarks.onDeposed(slot, owner)
          else if (!this.#isAwaitingSnapshot(slot)) merged.add(slot)
        }
      })
      this.merge(merged, owner)
      this.#offer(unassigned, owner.name)
      this.#hasUnassigned ||= unassigned.size > 0
    }
    this.#due = due
  }

  /** Sends the copies of these slots to their owner. What fails is repeated by `review`. */
  merge(slots: SlotSet, owner: PeerIdentity): void {
    const { calls, clock, table } = this.#context
    const { replicas, watermarks } = this.#parts
    const snapshots = replicas.snapshotSender(owner)
    const sent = slots.copy().removeAll(this.#busy)
    this.#due.addAll(sent)
    if (sent.size === 0 || snapshots?.isOpen !== true || this.#closed) return
    this.#busy.addAll(sent)
    querySlotStatus(calls, owner.name, sent, CALL_TIMEOUT_MS, (statuses) => {
      // Slots that have another owner by now are sent to it after the next review.
      const current = sent.copy().retainAll(table.ownedBy(owner.name, owner.generation))
      if (statuses === null || current.size === 0) {
        this.#busy.removeAll(sent)
        return
      }
      const arrived = new SlotSet()
      const refused = new SlotSet()
      let open = current.size
      for (const slot of sent) this.#context.watermarks.raise(slot, statuses.get(slot)?.watermark ?? ZERO_STAMP)
      for (const slot of current) {
        watermarks.discardBelowWatermark(slot)
        const done = (isDelivered: boolean, isRefused: boolean): void => {
          if (isRefused) refused.add(slot)
          else if (isDelivered) arrived.add(slot)
          if (--open > 0) return
          this.#busy.removeAll(sent).addAll(refused)
          for (const full of refused) table.markMerged(full, 'none')
          if (refused.size > 0) clock.after(FULL_OWNER_MS, () => this.#busy.removeAll(refused))
          if (arrived.size > 0) this.#confirm(arrived, owner)
        }
        snapshots.send({ slot, since: ZERO_STAMP, done })
      }
    })
  }

  /** The owner may have transferred the slots before the entries arrived. */
  #confirm(slots: SlotSet, owner: PeerIdentity): void {
    const { calls, table } = this.#context
    querySlotStatus(calls, owner.name, slots, CALL_TIMEOUT_MS, (statuses) => {
      for (const slot of slots) {
        const status = statuses?.get(slot)
        const known = table.term(slot)
        if (status?.copy === CopyState.Primary && sameProcess(status.term, owner) && sameProcess(known, owner))
          table.markMerged(slot, owner)
      }
    })
  }

  /** Asks the owner which of these copies may be deleted. */
  #offer(slots: SlotSet, owner: string): void {
    if (slots.size === 0) return
    const { calls, checkpoints, logger, table } = this.#context
    calls.call(owner, CallKind.MayDeleteCopy, encodeSlotSet(slots), CALL_TIMEOUT_MS, (failure, body) => {
      if (failure !== null || body === null || this.#closed) return
      const { slots: deletable, held } = decodeDeletable(body)
      checkpoints.hold(held)
      this.#reviewRestored(slots)
      let deleted = 0
      for (const slot of deletable) {
        if (!this.#isUnassigned(slot) || checkpoints.mayNeedMerge(slot)) continue
        table.copyDeleted(slot)
        this.#parts.streams.release(slot)
        this.#deleted.add(slot)
        deleted++
      }
      if (deleted === 0) return
      logger.debug({ slots: deleted }, 'deleted unassigned copies')
      if (!this.#removing) this.#remove()
    })
  }

  /** Unassigned copies get no snapshot, which would decide about their restored entries. */
  #reviewRestored(slots: SlotSet): void {
    const { checkpoints, store } = this.#context
    let most = RESTORED_ENTRIES_PER_REVIEW
    for (const slot of slots) {
      if (most <= 0) break
      if (!checkpoints.mayNeedMerge(slot) || !this.#isUnassigned(slot)) continue
      most -= store.slotEntries(slot)
      checkpoints.discardRestored(slot)
    }
  }

  /** Removes entries of deleted copies, `DELETED_ENTRIES_PER_TURN` in this turn. */
  #remove(): void {
    const { clock, store, table } = this.#context
    let most = DELETED_ENTRIES_PER_TURN
    for (const slot of this.#deleted) {
      if (most <= 0) break
      // If the slot has a copy again, new entries cannot be told from old ones.
      const isUsed = table.hasCopy(slot) || table.role(slot) !== Role.None
      if (!isUsed) most -= 1 + store.dropSlot(slot, most)
      if (isUsed || store.slotEntries(slot) === 0) this.#deleted.delete(slot)
    }
    this.#removing = this.#deleted.size > 0 && !this.#closed
    if (this.#removing) clock.soon(() => this.#remove())
  }

  /** Whether the copy is neither assigned nor streamed to this member, and has nothing to merge. */
  #isUnassigned(slot: number): boolean {
    const { self, table, view } = this.#context
    if (table.term(slot) === null || !table.hasCopy(slot) || table.role(slot) !== Role.None || table.needsMerge(slot))
      return false
    return this.#parts.streams.of(slot) === null && !view().isAssigned(slot, self().name)
  }

  /** Whether the owner will send a snapshot of the slot that may make the copies equal. */
  #isAwaitingSnapshot(slot: number): boolean {
    const { self, table, view } = this.#context
    const { streams } = this.#parts
    return (
      !table.isInSync(slot) &&
      !streams.declined.has(slot) &&
      !streams.differing.has(slot) &&
      view().isAssigned(slot, self().name) &&
      !view().isLeaving(self().name) &&
      streams.of(slot) !== null
    )
  }
}
