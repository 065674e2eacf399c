/**
 * Stability: tracks for how long this member has had a majority and contact with all members, and
 * ends the precautions against a split brain when they are no longer needed.
 *
 * - Minority terms become quorum terms, and provisional terms become regular ones.
 * - The store may forget old invalidation rules, because no absent member can lack them.
 * - A member that has been the only one for `CALM_MS` stops filling its write log.
 */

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
  /** False while this member has long been the only one, so that no other member can depose it. */
  mayBeDeposed = true
  readonly #context: Context
  readonly #parts: StabilityParts
  /** When this member last saw no majority, in monotonic ms. */
  #minorityMs: number
  /** When an absent member could last have had copies, in monotonic ms. */
  #absenceMs: number
  /** When this member was last out of contact with any member, in monotonic ms. */
  #troubleMs: number

  constructor(context: Context, parts: StabilityParts) {
    this.#context = context
    this.#parts = parts
    this.#minorityMs = this.#absenceMs = this.#troubleMs = context.clock.now()
  }

  /** Checks the contact with all members. Returns whether it has been unbroken for `CALM_MS`. */
  checkCalm(nowMs: number): boolean {
    const { isFenced, view } = this.#context
    const isHeard = [...this.#parts.replicas.all()].every((sender) => sender.isInTime(nowMs))
    if (!isHeard || !view().allPresent || isFenced()) this.#noteTrouble()
    const isCalm = nowMs - this.#troubleMs >= CALM_MS
    this.mayBeDeposed = !isCalm || view().size > 1
    return isCalm
  }

  /** Called when gossip reports a live member. `isNew`: this member has no stream to it yet. */
  memberPresent(isNew: boolean): void {
    const { store, table } = this.#context
    const { failover, transfer } = this.#parts
    if (isNew) this.#noteTrouble()
    if (!failover.isUnused) return
    failover.isUnused = false
    // A member that was written to while it ran alone takes quorum terms, to keep those writes.
    if (store.highestStamp.ms === 0) return
    for (const [term, slots] of table.primariesByTerm()) transfer.takeNewTerm(slots, { ...term, hasQuorum: true })
  }

  /**
   * Notes missing members, and lets the store forget old invalidation rules. Runs once a second.
   */
  review(nowMs: number): void {
    const { hybrid, mayCopiesReturn, members, store, table, view } = this.#context
    if (members.unreachable().length > 0) this.#noteTrouble()
    if (view().quorum() !== 'most') this.#minorityMs = nowMs
    if (mayCopiesReturn()) this.#absenceMs = nowMs
    // Old rules are kept while a member is absent or out of contact, because it may lack them.
    if (this.#minorityMs < nowMs && table.unowned.size === 0)
      store.forgetRules(hybrid.physicalMs(), nowMs - Math.max(this.#troubleMs, this.#absenceMs) < CALM_MS)
  }

  /**
   * Replaces minority and provisional terms whose cause has been gone for long enough. O(slots).
   */
  raiseRanks(nowMs: number): void {
    if (this.#parts.failover.isUnused) return
    for (const [term, slots] of this.#context.table.primariesByTerm()) {
      const hasQuorum = term.hasQuorum || nowMs - this.#minorityMs >= QUORUM_TERM_AFTER_MS
      const isProvisional = term.isProvisional && nowMs - this.#absenceMs < QUORUM_TERM_AFTER_MS
      if (hasQuorum !== term.hasQuorum || isProvisional !== term.isProvisional)
        this.#parts.transfer.takeNewTerm(slots, { ...term, hasQuorum, isProvisional })
    }
  }

  #noteTrouble(): void {
    this.#troubleMs = this.#context.clock.now()
    this.mayBeDeposed = true
  }
}
