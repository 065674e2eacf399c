/**
 * Unassigned copies: deletes the copies that are neither assigned nor streamed to this member, as
 * soon as their owner reports that all its replicas are in sync. Such a copy misses new writes,
 * so it could bring old values back if all other copies were lost.
 */
import { coalesced } from '../lib/clock.ts'
import { CallKind } from '../model/call-kind.ts'
import { filterRanges, type RangeEnd } from '../model/slot-ranges.ts'
import type { SlotSet } from '../model/slot-set.ts'
import type { Context } from './core/context.ts'
import { decodeSlotSet, encodeSlotSet } from './core/messages.ts'
import { Role } from './core/slot-table.ts'
import { CALL_TIMEOUT_MS } from './options.ts'
import type { SlotStreams } from './stream/slot-streams.ts'

export class UnassignedCopies {
  /** Whether the last review has found any. */
  exist = false
  /** Calls `review` at the end of this turn. */
  readonly reviewSoon: () => void
  readonly #context: Context
  readonly #streams: SlotStreams
  readonly #isClaimed: (slot: number) => boolean

  /** `isClaimed`: this member may take the slot over with its copy. */
  constructor(context: Context, streams: SlotStreams, isClaimed: (slot: number) => boolean) {
    this.#context = context
    this.#streams = streams
    this.#isClaimed = isClaimed
    this.reviewSoon = coalesced(context.clock, 'soon', () => this.review())
  }

  /** O(slots). */
  review(): void {
    const { members, self, table, view } = this.#context
    const endOf: RangeEnd = (from, to) => this.#streams.runEnd(from, view().ring.runEnd(from, to))
    this.exist = false
    for (const owner of table.owners()) {
      if (owner.name === self().name || members.isGone(owner.name, owner.generation)) continue
      const unassigned = filterRanges(owner.slots, endOf, (slot) => this.#isUnassigned(slot))
      if (unassigned.size > 0) this.#offer(unassigned, owner.name)
    }
  }

  #offer(slots: SlotSet, owner: string): void {
    const { calls } = this.#context
    this.exist = true
    calls.call(owner, CallKind.MayDeleteCopy, encodeSlotSet(slots), CALL_TIMEOUT_MS, (_failure, body) => {
      for (const slot of body === null ? [] : decodeSlotSet(body)) {
        if (this.#isUnassigned(slot) && !this.#isClaimed(slot)) this.#streams.discard(slot)
      }
    })
  }

  #isUnassigned(slot: number): boolean {
    const { self, table, view } = this.#context
    if (table.term(slot) === null || !table.hasCopy(slot) || table.role(slot) !== Role.None) return false
    return this.#streams.of(slot) === null && !view().isAssigned(slot, self().name)
  }
}
