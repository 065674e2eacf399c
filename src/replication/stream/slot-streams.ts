/**
 * Slot streams: which replication stream updates each copy of this member, and under which term.
 *
 * A stream covers a slot from the primary's follow frame until a gap, the end of the replication,
 * or a term of another history. The copy then keeps the position that it has reached.
 */
import { SLOT_COUNT } from '../../model/slot.ts'
import { sameNumberUntil, sameUntil } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { type Stamp, ZERO_STAMP } from '../../model/version.ts'
import { sameTerm, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import type { Copy } from '../core/messages.ts'
import type { ReplicationReceiver } from './receiver.ts'

export class SlotStreams {
  /**
   * The slots whose current snapshot this member ignores, because it has declined it or has lost
   * entries since it began.
   */
  readonly declined = new SlotSet()
  readonly #context: Pick<Context, 'discards' | 'hybrid' | 'table'>
  readonly #streams: (ReplicationReceiver | null)[] = new Array(SLOT_COUNT).fill(null)
  /** By slot: the position of the copy while no stream of its primary updates it. */
  readonly #endedAt: Stamp[] = new Array(SLOT_COUNT).fill(ZERO_STAMP)
  /**
   * By slot: the stamp time at which its current replication stream began to update it. Entries
   * with a later stamp arrived as new writes, not in a snapshot.
   */
  readonly #streamedFromStampMs = new Float64Array(SLOT_COUNT)
  /**
   * By slot: when an ownership transfer last put this member's copy in sync, in monotonic ms. Until
   * the new owner's stream begins, this time counts as the last contact with the new owner.
   */
  readonly #transferredMs = new Float64Array(SLOT_COUNT)

  constructor(context: Pick<Context, 'discards' | 'hybrid' | 'table'>) {
    this.#context = context
  }

  cover(slot: number, stream: ReplicationReceiver, term: Term): void {
    if (this.last(slot) !== stream) this.#streamedFromStampMs[slot] = stream.position.ms
    this.#streams[slot] = stream
    // If `term` comes from a transfer to another member, this stream will carry no more writes for
    // the slot. The copy's position then stays at the stamp of the current message.
    this.#endedAt[slot] = stream.messageStamp
    this.#context.table.copyFollows(slot, term)
  }

  /** Deletes the copy of the slot and its entries. */
  discard(slot: number): void {
    this.end(slot)
    this.#context.table.copyDeleted(slot)
    this.#context.discards.begin(slot)
  }

  /**
   * Removes the entries of the copy, which keeps following its stream. With `keepsStreamed`, the
   * entries written since the stream began are kept.
   */
  empty(slot: number, keepsStreamed: boolean = false): void {
    const keptFromStampMs = this.#streamedFromStampMs[slot] as number
    this.#context.table.copyIncomplete(slot)
    this.#context.discards.begin(slot, keepsStreamed ? { selects: ({ ms }) => ms < keptFromStampMs } : null)
  }

  /** Ignores the rest of the slot's snapshot, and tells the primary. */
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
    // The final position must be recorded on disk. Otherwise a restart would derive the copy's
    // position from later entries that the stream has delivered for other slots.
    this.#context.table.changedCopies.add(slot)
  }

  copyOf(slot: number): Copy | null {
    const { hybrid, table } = this.#context
    const term = table.copyTerm(slot)
    if (term === null) return null
    const position = table.isPrimary(slot) ? hybrid.current() : this.#position(slot)
    return { term, position, isComplete: table.isCopyComplete(slot), isRestored: table.restored.has(slot) }
  }

  /**
   * Returns the replication stream that the slot is attached to, or `null`. Unlike `of`, this may
   * be the stream of a former owner.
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
   * Returns the first slot after `from` that differs from it in its term, role, copy, stream or
   * time of the last transfer. Returns `to` if there is none before `to`.
   */
  rangeEnd(from: number, to: number): number {
    const { table } = this.#context
    const end = table.roleRangeEnd(from, table.copyRangeEnd(from, table.termRangeEnd(from, to)))
    return sameNumberUntil(this.#transferredMs, from, sameUntil(this.#streams, from, end))
  }

  /**
   * Records that a transfer has put these copies in sync. Their new owner does not count as silent
   * before `PRIMARY_SILENCE_MS` has passed.
   */
  transferred(slots: Iterable<number>, nowMs: number): void {
    for (const slot of slots) this.#transferredMs[slot] = nowMs
  }

  /** When the owner was last heard, or the slot was transferred to it, in monotonic ms. */
  lastHeardMs(slot: number): number {
    return this.of(slot)?.lastHeardMs ?? (this.#transferredMs[slot] as number)
  }

  #position(slot: number): Stamp {
    const stream = this.last(slot)
    const isUpdated = stream !== null && stream.peer.name === this.#context.table.copyTerm(slot)?.name
    return isUpdated ? stream.position : (this.#endedAt[slot] as Stamp)
  }
}
