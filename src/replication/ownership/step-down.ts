/**
 * Step-down: what a primary does when it learns that another member owns one of its slots under a
 * higher term. It stops streaming the slot, and tells the new primary under which term it has
 * stepped down. `conflicts.ts` handles the writes that the new owner lacks.
 */

import { CallKind } from '../../generated/peer.ts'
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
  /**
   * The slots of which this member has been deposed as primary in this turn of the event loop,
   * grouped by the term of the new primary.
   */
  #deposed = new Map<Term, SlotSet>()

  constructor(context: Context, replicas: Pick<Replicas, 'release'>, lostSlots: LostSlots) {
    this.#context = context
    this.#replicas = replicas
    this.#lostSlots = lostSlots
  }

  /**
   * Called when this member has been deposed as primary of the slot: the slot table has replaced
   * its term `before` with another member's term `by`.
   */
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
      // Tell the new primary the term under which this member has stepped down. The new primary may
      // have replaced that term with a lower-ranking one in the meantime. Without this message,
      // each of the two members could then believe that the other one is the primary.
      calls.tell(term.name, CallKind.TERMS, encodeTerms(new Map([[term, slots]])))
    }
  }
}
