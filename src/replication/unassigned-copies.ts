/**
 * Unassigned copies: deletes this member's copies of slots that it no longer replicates. Such a
 * copy misses new writes, so it could bring old values back if all other copies were lost. A copy
 * is deleted as soon as the slot's primary reports that all its replicas are in sync.
 */

import { CallKind } from '../generated/peer.ts'
import { coalesced } from '../lib/clock.ts'
import { filterRanges, type RangeEnd } from '../model/slot-ranges.ts'
import { SlotSet } from '../model/slot-set.ts'
import type { Context } from './core/context.ts'
import { decodeSlotSet, encodeSlotSet } from './core/messages.ts'
import { Role } from './core/slot-table.ts'
import { CALL_TIMEOUT_MS, IN_SYNC_BEFORE_DELETE_MS } from './options.ts'
import type { AckWaiters } from './replicas/ack-waiters.ts'
import type { InSyncSets } from './replicas/in-sync-sets.ts'
import type { Replicas } from './replicas/replicas.ts'
import { IN_SYNC_SPAN_MS } from './stream/sender.ts'
import type { SlotStreams } from './stream/slot-streams.ts'

export interface UnassignedCopyParts {
  readonly streams: SlotStreams
  readonly replicas: Pick<Replicas, 'isFullyReplicated'>
  readonly sets: Pick<InSyncSets, 'lists'>
  readonly ackWaiters: Pick<AckWaiters, 'spans'>
  /**
   * Whether this member may use its copy to take the slot over, and must therefore keep the copy.
   */
  readonly isClaimed: (slot: number) => boolean
}

export class UnassignedCopies {
  /**
   * Whether the last call of `review` has found copies of slots that this member no longer
   * replicates.
   */
  exist = false
  /** Calls `review` at the end of this turn. */
  readonly reviewSoon: () => void
  readonly #context: Context
  readonly #parts: UnassignedCopyParts

  constructor(context: Context, parts: UnassignedCopyParts) {
    this.#context = context
    this.#parts = parts
    this.reviewSoon = coalesced(context.clock, 'soon', () => this.review())
    context.calls.handle(CallKind.MAY_DELETE_COPY, (from, body, respond) =>
      this.#chooseDeletable(from.name, decodeSlotSet(body), (slots) => respond?.(encodeSlotSet(slots))),
    )
  }

  /**
   * Finds this member's copies of slots that it no longer replicates, and asks the primaries of
   * those slots whether the copies may be deleted. O(slots).
   */
  review(): void {
    const { members, self, table, view } = this.#context
    const endOf: RangeEnd = (from, to) => this.#parts.streams.rangeEnd(from, view().ring.rangeEnd(from, to))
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
    calls.call(owner, CallKind.MAY_DELETE_COPY, encodeSlotSet(slots), CALL_TIMEOUT_MS, (_failure, body) => {
      for (const slot of body === null ? [] : decodeSlotSet(body)) {
        if (this.#isUnassigned(slot) && !this.#parts.isClaimed(slot)) this.#parts.streams.discard(slot)
      }
    })
  }

  /**
   * Runs on the primary, when a former replica asks whether it may delete its copies of `slots`.
   * Passes the permitted slots to `done`. A copy may be deleted if the slot's assigned replicas are
   * in sync and have acknowledged all writes, and the in-sync set no longer lists the copy.
   */
  #chooseDeletable(name: string, slots: SlotSet, done: (deletable: SlotSet) => void): void {
    const nowMs = this.#context.clock.now()
    const deletable = new SlotSet()
    for (const slot of slots) {
      if (this.#parts.sets.lists(slot, name)) continue
      if (this.#context.table.isPrimary(slot) && this.#parts.replicas.isFullyReplicated(slot, nowMs))
        deletable.add(slot)
    }
    const wanted = this.#context.view().copyCount - 1
    this.#parts.ackWaiters.spans([...deletable], wanted, IN_SYNC_SPAN_MS, IN_SYNC_BEFORE_DELETE_MS, (spansMs) => {
      const replicas = spansMs?.filter((spanMs) => spanMs === IN_SYNC_SPAN_MS).length ?? 0
      done(replicas >= wanted ? deletable : new SlotSet())
    })
  }

  #isUnassigned(slot: number): boolean {
    const { self, table, view } = this.#context
    if (table.term(slot) === null || !table.hasCopy(slot) || table.role(slot) !== Role.None) return false
    return this.#parts.streams.of(slot) === null && !view().isAssigned(slot, self().name)
  }
}
