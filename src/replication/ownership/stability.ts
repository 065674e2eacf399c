/**
 * Stability: tracks for how long this member has had a majority and contact with all members, and
 * ends the precautions against a split brain when they are no longer needed.
 *
 * - Terms that have a low rank, because they were taken without a majority, are raised to the
 *   regular rank.
 * - The store may forget old invalidation rules, because no absent member can lack them.
 * - A member that has been alone in the cluster for `CALM_MS` stops logging the keys that it
 *   writes, because no other member can depose it.
 */

import { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../core/context.ts'
import { CALM_MS, QUORUM_TERM_AFTER_MS } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { Failover } from './failover.ts'
import type { OwnershipTransfer } from './transfer.ts'

export interface StabilityParts {
  readonly replicas: Pick<Replicas, 'all'>
  readonly failover: Pick<Failover, 'isUnused'>
  readonly transfer: Pick<OwnershipTransfer, 'takeNewTerm'>
}

export class Stability {
  /**
   * Whether another member could depose this member as primary. False if this member has been alone
   * in the cluster for a long time.
   */
  mayBeDeposed = true
  readonly #context: Context
  readonly #parts: StabilityParts
  /** When this member last saw no majority, in monotonic ms. */
  #minorityMs: number
  /**
   * The last time at which some member was absent that might still have copies of slots, in
   * monotonic ms.
   */
  #absenceMs: number
  /** When this member was last out of contact with any member, in monotonic ms. */
  #troubleMs: number

  constructor(context: Context, parts: StabilityParts) {
    this.#context = context
    this.#parts = parts
    this.#minorityMs = this.#absenceMs = this.#troubleMs = context.clock.now()
  }

  /**
   * Checks whether this member is in contact with all other members. Returns true if it has been so
   * without interruption for `CALM_MS`.
   */
  checkCalm(nowMs: number): boolean {
    const { isFenced, view } = this.#context
    const isHeard = [...this.#parts.replicas.all()].every((sender) => sender.isInTime(nowMs))
    if (!isHeard || !view().allPresent || isFenced()) this.#noteTrouble()
    const isCalm = nowMs - this.#troubleMs >= CALM_MS
    this.mayBeDeposed = !isCalm || view().size > 1
    return isCalm
  }

  /**
   * Called when gossip reports a live member. `isNew` means that this member has no replication
   * stream to the reported member yet.
   */
  memberPresent(isNew: boolean): void {
    const { store, table } = this.#context
    const { failover, transfer } = this.#parts
    if (isNew) this.#noteTrouble()
    if (!failover.isUnused) return
    failover.isUnused = false
    // A member that starts alone has low-ranking terms. If clients have written to it in that time,
    // it now raises its terms to the rank of a majority. Otherwise the terms of the cluster that it
    // joins would win, and those writes would be lost.
    if (store.highestStamp.ms === 0) return
    for (const [term, slots] of table.primariesByTerm()) transfer.takeNewTerm(slots, { ...term, hasQuorum: true })
  }

  /**
   * Notes missing members, and lets the store forget old invalidation rules. Runs once a second.
   */
  review(nowMs: number): void {
    const { hybrid, members, store, table, view } = this.#context
    if (members.unreachable().length > 0) this.#noteTrouble()
    if (view().quorum() !== 'most') this.#minorityMs = nowMs
    // The volume of a pending pod may have the writes of an earlier majority. Those writes must
    // win when the pod starts, so terms without a quorum are not promoted, and the keys written
    // under them are remembered.
    if (store.log !== null && members.isAnyPending() && this.#knowsMinorityTerm()) {
      this.#minorityMs = nowMs
      this.#noteTrouble()
    }
    if (members.unknown().length > 0 || (store.log !== null && members.isAnyAbsent())) this.#absenceMs = nowMs
    // Old invalidation rules are kept while any member is absent or out of contact, because that
    // member may not have received them yet.
    if (this.#minorityMs < nowMs && table.unowned.size === 0)
      store.forgetRules(hybrid.physicalMs(), nowMs - Math.max(this.#troubleMs, this.#absenceMs) < CALM_MS)
  }

  /**
   * Raises the rank of the terms that were taken without a majority, once this member has had a
   * majority for `QUORUM_TERM_AFTER_MS`. O(slots).
   */
  raiseRanks(nowMs: number): void {
    if (this.#parts.failover.isUnused || nowMs - this.#minorityMs < QUORUM_TERM_AFTER_MS) return
    for (const [term, slots] of this.#context.table.primariesByTerm())
      if (!term.hasQuorum) this.#parts.transfer.takeNewTerm(slots, { ...term, hasQuorum: true })
  }

  #knowsMinorityTerm(): boolean {
    const { table } = this.#context
    return [...table.byTerm(SlotSet.all().removeAll(table.unowned)).keys()].some(({ hasQuorum }) => !hasQuorum)
  }

  #noteTrouble(): void {
    this.#troubleMs = this.#context.clock.now()
    this.mayBeDeposed = true
  }
}
