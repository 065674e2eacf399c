/**
 * Admission: decides whether this member executes a request for a slot, forwards it, or lets it
 * wait.
 *
 * A member executes a request only if it is the primary of the slot, is not fenced (`fence.ts`),
 * does not wait for a majority lease (`majority-lease.ts`), and no transaction has locked the slot.
 * Every request passes these checks, so they allocate nothing.
 */

import type { Context } from '../core/context.ts'
import type { SlotTable } from '../core/slot-table.ts'
import type { Fence } from './fence.ts'
import type { MajorityLease } from './majority-lease.ts'
import type { OwnershipTransfer } from './transfer.ts'

/**
 * The member that serves a slot: this one, or the name of another one. `null` if no live primary is
 * known, or if the term names this member but it may not execute requests for the slot now.
 */
export type Route = 'here' | string | null

export class Admission {
  readonly #context: Context
  readonly #table: SlotTable
  readonly #fence: Fence
  readonly #lease: MajorityLease
  readonly #transfer: OwnershipTransfer

  constructor(context: Context, fence: Fence, lease: MajorityLease, transfer: OwnershipTransfer) {
    this.#context = context
    this.#table = context.table
    this.#fence = fence
    this.#lease = lease
    this.#transfer = transfer
  }

  /** Whether this member may execute requests for the slot now. */
  executes(slot: number): boolean {
    return this.#serves(slot) && !this.#table.lockedSlots.has(slot)
  }

  /**
   * Whether this member may write to the slot now. Unlike `executes`, this ignores whether a
   * transaction has locked the slot.
   */
  acceptsWrites(slot: number): boolean {
    return this.#serves(slot)
  }

  /**
   * Decides whether a request for the slot is executed here, is forwarded, or waits. It waits while
   * the slot has no live primary, or is being transferred to this member. It also waits while this
   * member is the primary but is fenced, lacks the majority lease, or has the slot locked.
   */
  decide(slot: number): 'execute' | 'wait' | 'forward' {
    if (this.executes(slot)) return 'execute'
    return this.route(slot) === null || this.#transfer.isImporting(slot, this.#context.clock.now()) ? 'wait' : 'forward'
  }

  route(slot: number): Route {
    const term = this.#table.term(slot)
    if (term === null) return null
    const self = this.#context.self()
    if (term.name !== self.name && !this.#context.members.isGone(term.name, term.generation)) return term.name
    return this.executes(slot) ? 'here' : null
  }

  /**
   * Returns an upper bound for the staleness of this member's copy, in ms, for a read that this
   * member may not execute as the primary. `replicaMs` is how far a replica is behind its primary.
   * Once the majority lease has ended, another primary can have written, whatever the role here.
   */
  staleMs(slot: number, replicaMs: number): number {
    const table = this.#table
    if (this.#fence.isFenced) return Number.POSITIVE_INFINITY
    const lacksOnlyLease = table.isPrimary(slot) && this.#lease.delays(slot) && !table.lockedSlots.has(slot)
    return Math.max(lacksOnlyLease ? 0 : replicaMs, this.#lease.lapsedMs)
  }

  #serves(slot: number): boolean {
    return this.#table.isPrimary(slot) && !this.#fence.isFenced && !this.#lease.delays(slot)
  }
}
