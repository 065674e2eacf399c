/**
 * Step-down: what a primary does when it learns that another member owns one of its slots under a
 * higher term. It stops streaming the slot, and tells the new owner which term it has accepted.
 * `conflicts.ts` handles the writes that the new owner lacks.
 */

import { ByteWriter } from '../../lib/bytes.ts'
import { CallKind } from '../../model/call-kind.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import type { Term } from '../../placement/index.ts'
import type { Context } from '../core/context.ts'
import { encodeTerms } from '../core/messages.ts'
import { addToGroup } from '../core/slot-table.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { LostSlots } from './lost-slots.ts'

export class StepDown {
  deposedTotal = 0
  readonly #context: Context
  readonly #replicas: Pick<Replicas, 'release'>
  readonly #lostSlots: LostSlots
  /** The slots that this member has lost in this turn, by the term that has won. */
  #deposed = new Map<Term, SlotSet>()

  constructor(context: Context, replicas: Pick<Replicas, 'release'>, lostSlots: LostSlots) {
    this.#context = context
    this.#replicas = replicas
    this.#lostSlots = lostSlots
  }

  /** Called after the slot table has replaced this member's term `before` with the term `by`. */
  onDeposed(slot: number, before: Term, by: Term): void {
    this.deposedTotal++
    this.#lostSlots.onDeposed(slot, before.history.ms)
    this.#replicas.release(slot)
    if (this.#deposed.size === 0) this.#context.clock.soon(() => this.#announce())
    addToGroup(this.#deposed, by, slot)
  }

  #announce(): void {
    const { calls, logger } = this.#context
    const deposed = this.#deposed
    this.#deposed = new Map()
    for (const [term, slots] of deposed) {
      logger.warn({ owner: term.name, slots: slots.size }, 'deposed: another member is primary under a higher term')
      // Tell the new owner under which term this member has accepted it. That owner may have
      // switched to a lower minority term meanwhile. Without this message, each of the two members
      // could then consider the other one the owner.
      calls.tell(term.name, CallKind.Terms, encodeTerms(new ByteWriter(64), new Map([[term, slots]])).toBuffer())
    }
  }
}
