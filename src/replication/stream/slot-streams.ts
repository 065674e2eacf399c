/**
 * Slot streams: which replication stream updates each copy of this member, and under which term.
 *
 * A stream begins to update (cover) a slot when the primary tells this member to follow the slot.
 * It stops in three cases: the stream loses messages, the primary stops replicating the slot, or
 * the slot has a failover. The copy then keeps the replication position that it has reached.
 */
import { SLOT_COUNT } from '../../model/slot.ts'
import { forEachRange, type RangeEnd, sameNumberUntil, sameUntil } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { type Stamp, ZERO_STAMP } from '../../model/version.ts'
import { sameTerm, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import type { Copy } from '../core/messages.ts'
import { OldCopies, type OldCopyContext } from './old-copies.ts'
import type { ReplicationReceiver } from './receiver.ts'

export class SlotStreams {
  /**
   * The slots for which this member ignores the snapshot that is currently being sent. Either this
   * member has declined the snapshot, or it has lost entries of the slot since the snapshot began.
   */
  readonly declined = new SlotSet()
  readonly old: OldCopies
  readonly #context: Pick<Context, 'clock' | 'discards' | 'hybrid' | 'table'>
  readonly #streams: (ReplicationReceiver | null)[] = new Array(SLOT_COUNT).fill(null)
  /**
   * By slot: the replication position at which this member's copy stopped. It applies while no
   * stream of the slot's primary updates the copy.
   */
  readonly #endedAt: Stamp[] = new Array(SLOT_COUNT).fill(ZERO_STAMP)
  /**
   * By slot: the primary's timestamp, in ms, at which the current replication stream began to
   * update the slot. Entries with a later timestamp arrived as new writes, not in a snapshot.
   */
  readonly #streamedFromStampMs = new Float64Array(SLOT_COUNT)
  /**
   * By slot: when the slot last moved to a new primary in a planned transfer, with this member's
   * copy staying in sync. In monotonic ms. Until the new primary's stream begins, this time counts
   * as the last contact with the new primary.
   */
  readonly #transferredMs = new Float64Array(SLOT_COUNT)
  /** By slot: when the latest replication stream began to update the slot, in monotonic ms. */
  readonly followedMs: Float64Array = new Float64Array(SLOT_COUNT).fill(Number.POSITIVE_INFINITY)
  /** The last result of `slotPerStream`, and the `copyVersion` for which it holds. */
  #slotPerStream: { readonly version: number; readonly slots: readonly number[] | null } | null = null

  constructor(context: OldCopyContext) {
    this.old = new OldCopies(context, this)
    this.#context = context
  }

  cover(slot: number, stream: ReplicationReceiver, term: Term): void {
    if (this.last(slot) !== stream) {
      this.#streamedFromStampMs[slot] = stream.position.ms
      this.followedMs[slot] = this.#context.clock.cachedNow()
    }
    this.#streams[slot] = stream
    // If `term` names another member than the stream's sender, the slot has been transferred, and
    // this stream will carry no more writes for it. The copy's replication position then stays at
    // the timestamp of the current message.
    this.#endedAt[slot] = stream.messageStamp
    this.#context.table.copyFollows(slot, term)
  }

  /** Deletes the copy of the slot and its entries, and its old copy. */
  discard(slot: number): void {
    this.end(slot)
    this.#context.table.copyDeleted(slot)
    this.#context.discards.begin(slot)
    this.old.release(slot)
  }

  /**
   * Removes the entries from this member's copy of the slot. The copy keeps receiving new writes
   * from its primary. If `keepsStreamed` is true, the entries that arrived as new writes in the
   * current replication stream are kept.
   */
  empty(slot: number, keepsStreamed: boolean = false): void {
    if (this.old.returning.has(slot)) return
    const keptFromStampMs = this.#streamedFromStampMs[slot] as number
    this.#context.table.copyIncomplete(slot)
    this.#context.discards.begin(slot, keepsStreamed ? { selects: ({ ms }) => ms < keptFromStampMs } : null)
  }

  /**
   * Makes this member ignore the rest of the slot's snapshot, and tells the primary to stop sending
   * it.
   */
  decline(slot: number): void {
    this.declined.add(slot)
    this.last(slot)?.decline(SlotSet.of([slot]))
  }

  /**
   * Detaches the slot from its replication stream. The position of the copy no longer advances, and
   * stays at `position`.
   */
  end(slot: number, position: Stamp = this.#position(slot)): void {
    this.#streams[slot] = null
    this.#endedAt[slot] = position
    // The copy's final replication position must be recorded on disk. Otherwise, after a restart,
    // the position would be inferred from the newest entry that the same stream delivered for any
    // slot, and the copy would seem more current than it is.
    this.#context.table.changedCopies.add(slot)
    this.#context.table.copyVersion++
  }

  /** The copy that this member offers in a failover: its old copy, or else its current one. */
  copyOf(slot: number): Copy | null {
    return this.old.of(slot) ?? this.currentCopyOf(slot)
  }

  currentCopyOf(slot: number): Copy | null {
    const { hybrid, table } = this.#context
    const term = table.copyTerm(slot)
    if (term === null) return null
    const position = table.isPrimary(slot) ? hybrid.current() : this.#position(slot)
    return { term, position, isComplete: table.isCopyComplete(slot), isRestored: table.restored.has(slot) }
  }

  /**
   * Returns the replication stream that last updated the slot, or `null` if the slot is attached to
   * none. Unlike the method `of`, this may return the stream of a former primary.
   */
  last(slot: number): ReplicationReceiver | null {
    return this.#streams[slot] ?? null
  }

  /**
   * Whether `stream` has updated the slot without a gap under `term`, and `term` is still the
   * highest known.
   */
  covers(slot: number, stream: ReplicationReceiver, term: Term): boolean {
    const { table } = this.#context
    return this.last(slot) === stream && sameTerm(table.copyTerm(slot), term) && sameTerm(table.term(slot), term)
  }

  /**
   * Returns the replication stream of the slot's owner, if that stream updates this member's copy
   * under the current term. Otherwise returns `null`.
   */
  of(slot: number): ReplicationReceiver | null {
    const stream = this.last(slot)
    const term = this.#context.table.term(slot)
    return stream !== null && stream.peer.name === term?.name && this.covers(slot, stream, term) ? stream : null
  }

  /**
   * Returns one slot of each stream that updates this member, or `null` unless this member is
   * primary or in-sync replica of every slot. O(slots) after a change, and otherwise O(1).
   */
  slotPerStream(): readonly number[] | null {
    const { copyVersion, inSyncSlots, migrating, primarySlots } = this.#context.table
    if (inSyncSlots < SLOT_COUNT || migrating > 0) return null
    if (this.#slotPerStream?.version !== copyVersion) {
      const slots = new Map<ReplicationReceiver | null, number>()
      const endOf: RangeEnd = (from, to) => this.rangeEnd(from, to)
      forEachRange(SlotSet.all().removeAll(primarySlots), endOf, (slot) => slots.set(this.of(slot), slot))
      this.#slotPerStream = { version: copyVersion, slots: slots.has(null) ? null : [...slots.values()] }
    }
    return this.#slotPerStream.slots
  }

  /**
   * Returns the end of the range of slots that are in the same state as slot `from`. They must
   * agree in their term, this member's role, the state of the copy, the replication stream, and the
   * time of the last transfer. The end is exclusive, and at most `to`.
   */
  rangeEnd(from: number, to: number): number {
    const { table } = this.#context
    const end = table.roleRangeEnd(from, table.copyRangeEnd(from, table.termRangeEnd(from, to)))
    return sameNumberUntil(this.#transferredMs, from, sameUntil(this.#streams, from, end))
  }

  /**
   * Records that these slots have just been transferred to a new primary, and that this member's
   * copies are in sync with it. The new primary then has `PRIMARY_SILENCE_MS` to start streaming
   * before the copies count as out of sync.
   */
  transferred(slots: Iterable<number>, nowMs: number): void {
    for (const slot of slots) this.#transferredMs[slot] = nowMs
  }

  /**
   * Returns when this member last heard from the slot's primary, in monotonic ms. If that primary
   * does not stream the slot to this member yet, returns the time of the slot's last transfer.
   */
  lastHeardMs(slot: number): number {
    return this.of(slot)?.lastHeardMs ?? (this.#transferredMs[slot] as number)
  }

  #position(slot: number): Stamp {
    const stream = this.last(slot)
    const isUpdated = stream !== null && stream.peer.name === this.#context.table.copyTerm(slot)?.name
    return isUpdated ? stream.position : (this.#endedAt[slot] as Stamp)
  }
}
