/**
 * Slot streams: which replication stream updates each copy of this member, and under which term.
 *
 * A stream covers a slot from the primary's follow frame until a gap or the end of the replication.
 */
import { SLOT_COUNT } from '../../model/slot.ts'
import { sameNumberUntil, sameUntil } from '../../model/slot-runs.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { type Stamp, ZERO_STAMP } from '../../model/version.ts'
import { sameTerm, type Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import type { ReplicationReceiver } from './receiver.ts'

export class SlotStreams {
  /** Copies that ignore the rest of their present snapshot, or have lost entries since it began. */
  readonly declined = new SlotSet()
  /** Copies that are not in sync, and may have entries that their primary has removed. */
  readonly stale = new SlotSet()
  /** Stale copies that a snapshot could not repair without a discard. */
  readonly differing = new SlotSet()
  readonly #context: Pick<Context, 'discards' | 'store' | 'table'>
  readonly #streams: (ReplicationReceiver | null)[] = new Array(SLOT_COUNT).fill(null)
  /** By slot: the term under which the stream covers it. */
  readonly #terms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  /** By slot: the position at which its last stream ended. */
  readonly #endedAt: Stamp[] = new Array(SLOT_COUNT).fill(ZERO_STAMP)
  /** By slot: the entries with these ms or more have come from the stream. */
  readonly #streamedFromMs = new Float64Array(SLOT_COUNT)
  /** By slot: when it became in sync through a transfer whose new owner has not streamed yet. */
  readonly #transferredMs = new Float64Array(SLOT_COUNT)

  constructor(context: Pick<Context, 'discards' | 'store' | 'table'>) {
    this.#context = context
  }

  cover(slot: number, stream: ReplicationReceiver, term: Term): void {
    const { store } = this.#context
    if (this.last(slot) !== stream) {
      const storedMs = store.slotEntries(slot) === 0 ? 0 : store.highestStamp.ms + 1
      this.#streamedFromMs[slot] = Math.max(stream.position.ms, storedMs)
      if (storedMs > 0) this.stale.add(slot)
    }
    this.#streams[slot] = stream
    this.#terms[slot] = term
  }

  /** The copy has no entry that its primary lacks. */
  markCurrent(slot: number): void {
    this.stale.delete(slot)
    this.differing.delete(slot)
  }

  /**
   * Removes the entries of the copy, with `keepsStreamed` only those from before its stream began.
   * The stream goes on.
   */
  discard(slot: number, keepsStreamed: boolean = false): void {
    const { discards, store, table } = this.#context
    table.markIncomplete(slot)
    table.restored.delete(slot)
    if (!keepsStreamed) this.markCurrent(slot)
    if (store.slotEntries(slot) === 0) return
    if (store.log !== null) {
      // On disk, the copy must not claim the changes that it no longer has.
      store.log.checkpoints[slot] = 0
      store.log.writeCheckpoint(slot)
    }
    const keptFromMs = keepsStreamed ? (this.#streamedFromMs[slot] as number) : Number.POSITIVE_INFINITY
    discards.begin(slot, ({ ms }) => ms < keptFromMs)
  }

  /** Ignores the rest of the slot's snapshot, and tells the primary. */
  decline(slot: number): void {
    this.declined.add(slot)
    this.last(slot)?.decline(SlotSet.of([slot]))
  }

  /** No stream covers the slot, and this member has no copy of another member's slot. */
  release(slot: number): void {
    this.#streams[slot] = null
    this.#terms[slot] = null
    this.#endedAt[slot] = ZERO_STAMP
  }

  /**
   * The stream of the slot has ended. The copy keeps its position, because it may have confirmed
   * writes that have not reached the other replicas. A failover then fetches them.
   */
  end(slot: number): void {
    const position = this.position(slot)
    this.release(slot)
    this.#endedAt[slot] = position
  }

  /** The stream that covers the slot, perhaps under an earlier term. */
  last(slot: number): ReplicationReceiver | null {
    return this.#streams[slot] ?? null
  }

  lastTerm(slot: number): Term | null {
    return this.#terms[slot] ?? null
  }

  /** Whether the stream has covered the slot without a gap under `term`, and no other is known. */
  covers(slot: number, stream: ReplicationReceiver, term: Term): boolean {
    return (
      this.last(slot) === stream &&
      sameTerm(this.lastTerm(slot), term) &&
      sameTerm(this.#context.table.term(slot), term)
    )
  }

  /** The stream of the slot's owner, if it covers the slot under the present term. */
  of(slot: number): ReplicationReceiver | null {
    const stream = this.last(slot)
    const term = this.#context.table.term(slot)
    return stream !== null && stream.peer.name === term?.name && sameTerm(this.lastTerm(slot), term) ? stream : null
  }

  /** For runs with the same term, role, stream and time of transfer. */
  runEnd(from: number, to: number): number {
    const { table } = this.#context
    const end = table.roleRunEnd(from, table.termRunEnd(from, to))
    return sameNumberUntil(this.#transferredMs, from, sameUntil(this.#terms, from, sameUntil(this.#streams, from, end)))
  }

  /** The copy has every entry below this stamp that its last stream has covered. */
  position(slot: number): Stamp {
    return this.last(slot)?.position ?? (this.#endedAt[slot] as Stamp)
  }

  /**
   * The copy has seen every deletion until `untilMs` of its entries with these ms or more, even if
   * it is not in sync. Infinite if that is not known of any entry.
   */
  currentFromMs(slot: number, untilMs: number): number {
    const isCurrent = (this.of(slot)?.position.ms ?? 0) > untilMs && !this.declined.has(slot)
    return isCurrent && !this.#context.table.needsMerge(slot)
      ? (this.#streamedFromMs[slot] as number)
      : Number.POSITIVE_INFINITY
  }

  /** A transfer has put these copies in sync. Their new owner has some time to begin its stream. */
  transferred(slots: Iterable<number>, nowMs: number): void {
    for (const slot of slots) this.#transferredMs[slot] = nowMs
  }

  /** When the owner was last heard, or the slot was transferred to it, in ms of the clock. */
  lastHeardMs(slot: number): number {
    return this.of(slot)?.lastHeardMs ?? (this.#transferredMs[slot] as number)
  }
}
