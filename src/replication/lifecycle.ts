/**
 * Lifecycle: decides when a starting member has received all its copies, when a stopping member
 * begins to transfer its slots, and when it has transferred them all. `node.ts` uses this to report
 * readiness and to finish a shutdown.
 */

import { filterRanges } from '../model/slot-ranges.ts'
import { SlotSet } from '../model/slot-set.ts'
import type { Conflicts } from './conflicts/conflicts.ts'
import type { Context } from './core/context.ts'
import type { MemoryPressure } from './memory/memory-pressure.ts'
import { LEAVE_NOTICE_MS } from './options.ts'
import type { Failover } from './ownership/failover.ts'
import type { InSyncSets } from './replicas/in-sync-sets.ts'

export interface LifecycleParts {
  readonly conflicts: Pick<Conflicts, 'isPending'>
  readonly failover: Pick<Failover, 'failedOverTotal'>
  readonly pressure: Pick<MemoryPressure, 'refusedTotal' | 'isPostponed'>
  readonly sets: Pick<InSyncSets, 'awaitsListing'>
}

export class Lifecycle {
  isStopping = false
  /**
   * The earliest time at which this member may offer to transfer its slots to other members, in
   * monotonic ms.
   */
  offersFromMs = 0
  readonly #context: Context
  readonly #parts: LifecycleParts

  constructor(context: Context, parts: LifecycleParts) {
    this.#context = context
    this.#parts = parts
  }

  /** Whether this member has chosen its initial cluster time, and knows a term for every slot. */
  get hasJoined(): boolean {
    return this.#context.hybrid.settled && this.#context.table.unowned.size === 0
  }

  /**
   * Whether all slot copies that are assigned to this member are in sync, so that it can become
   * ready. If this member has taken over slots in a failover and has also
   * refused copies for lack of memory, the copies need not be in sync. Otherwise a
   * cluster whose memory is full would never become ready after all its members have restarted.
   *
   * If any key may be evicted, this member does not wait for optional copies that do not fit. It
   * can still make space for them when their primary stops.
   *
   * In a store, a copy counts only once the in-sync set lists it. Until then, it could not replace
   * the primary.
   */
  hasAssignedCopies(): boolean {
    const { members, store, table } = this.#context
    const { failover, pressure, sets } = this.#parts
    if (table.unowned.size > 0) return false
    if (failover.failedOverTotal > 0 && pressure.refusedTotal > 0) return true
    const [self, { copyCount, ring }] = [this.#context.self().name, this.#context.view()]
    // A primary sends copies according to its own option `replicas`.
    const copies = Math.min(members.fewestReplicas() + 1, copyCount)
    const missing = filterRanges(
      SlotSet.all().removeAll(table.activeSlots).removeAll(table.inSyncSet()),
      (from, to) => ring.rangeEnd(from, to),
      (slot) => ring.rank(slot, self, copies) < copies,
    )
    for (const slot of missing) if (!store.evictsAnyKey || !pressure.isPostponed(slot)) return false
    for (const slot of table.inSyncSet().removeAll(table.activeSlots)) if (sets.awaitsListing(slot)) return false
    return true
  }

  /**
   * Begins a planned stop of this member. The first of its slots are transferred after
   * `LEAVE_NOTICE_MS`.
   */
  leave(): void {
    if (!this.isStopping) this.offersFromMs = this.#context.clock.now() + LEAVE_NOTICE_MS
    this.isStopping = true
  }

  /**
   * Whether this member has transferred all its slots, or no member is left that could take them.
   */
  isDrained(): boolean {
    const { members, table } = this.#context
    if (table.primaries + table.migrating === 0 && !this.#parts.conflicts.isPending()) return true
    if (members.hasSuccessor()) return false
    const [self, view] = [this.#context.self().name, this.#context.view()]
    // Members that are stopping or stopped accept no slots, so there is no point in waiting for
    // them. A crashed member is waited for, because it may restart in time to take slots.
    return view.ring.names.every((name) => name === self || view.isLeaving(name) || view.isConfirmedGone(name))
  }
}
