/**
 * Lifecycle: decides when a starting member has all its copies, and when a stopping member begins
 * and has finished to transfer its slots. `node.ts` derives readiness and the end of a stop from
 * it.
 */

import { SLOT_COUNT } from '../model/slot.ts'
import type { Conflicts } from './conflicts/conflicts.ts'
import type { Context } from './core/context.ts'
import type { MemoryPressure } from './memory/memory-pressure.ts'
import { LEAVE_NOTICE_MS } from './options.ts'
import type { Failover } from './ownership/failover.ts'

export interface LifecycleParts {
  readonly conflicts: Pick<Conflicts, 'isPending'>
  readonly failover: Pick<Failover, 'failedOverTotal'>
  readonly pressure: Pick<MemoryPressure, 'refusedTotal'>
}

export class Lifecycle {
  isStopping = false
  /** This member offers no slots to others before this time, in monotonic ms. */
  offersFromMs = 0
  readonly #context: Context
  readonly #parts: LifecycleParts

  constructor(context: Context, parts: LifecycleParts) {
    this.#context = context
    this.#parts = parts
  }

  /** Whether this member's clock has settled and it knows a term for every slot. */
  get hasJoined(): boolean {
    return this.#context.hybrid.settled && this.#context.table.unowned.size === 0
  }

  /**
   * Whether all copies that are assigned to this member are in sync now. A full member that has
   * taken over slots does not wait for its copies, or no member would be ready after all restart.
   */
  hasAssignedCopies(): boolean {
    const { table } = this.#context
    const [self, view] = [this.#context.self().name, this.#context.view()]
    const waits = this.#parts.failover.failedOverTotal === 0 || this.#parts.pressure.refusedTotal === 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (table.holds(slot)) continue
      if (table.term(slot) === null) return false
      if (waits && view.isAssigned(slot, self) && !table.isInSync(slot)) return false
    }
    return true
  }

  /** Begins a planned stop. The first transfer follows after `LEAVE_NOTICE_MS`. */
  leave(): void {
    if (!this.isStopping) this.offersFromMs = this.#context.clock.now() + LEAVE_NOTICE_MS
    this.isStopping = true
  }

  /**
   * Whether this member has transferred all its slots, or no member is left that could take them.
   */
  isDrained(): boolean {
    const { table } = this.#context
    if (table.primaries + table.migrating === 0 && !this.#parts.conflicts.isPending()) return true
    const [self, view] = [this.#context.self().name, this.#context.view()]
    // Members that are stopping or stopped accept no slots. A crashed member may return in time.
    return view.ring.names.every((name) => name === self || view.isLeaving(name) || view.isConfirmedGone(name))
  }
}
