/**
 * Lost slots: slots that this member took in a failover while no in-sync copy could be reached.
 *
 * The last owner of a lost slot may only have been unreachable. If the same process is back, its
 * copy is back too, and its slots count as found.
 */
import type { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../core/context.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { MAX_LOST_OWNERS } from '../options.ts'

export class LostSlots {
  lostTotal = 0
  foundTotal = 0
  readonly #context: Pick<Context, 'logger' | 'table'>
  /** When each slot was lost, by last owner, oldest owner first. */
  readonly #byOwner = new Map<string, Map<number, number>>()

  constructor(context: Pick<Context, 'logger' | 'table'>) {
    this.#context = context
  }

  /** Must be called while the slot table still has the terms of the last owners. */
  lost(slots: SlotSet, nowMs: number): void {
    for (const slot of slots) {
      const owner = this.#context.table.term(slot)
      if (owner === null) continue
      this.lostTotal++
      const id = idOf(owner)
      this.#byOwner.set(id, (this.#byOwner.get(id) ?? new Map<number, number>()).set(slot, nowMs))
      if (this.#byOwner.size > MAX_LOST_OWNERS) this.#byOwner.delete(this.#byOwner.keys().next().value as string)
    }
  }

  /** When the slot was last lost, in ms since 1970. 0 if it was not, or was found again. */
  lostMs(slot: number): number {
    let latest = 0
    for (const slots of this.#byOwner.values()) latest = Math.max(latest, slots.get(slot) ?? 0)
    return latest
  }

  /** A member is alive. */
  memberPresent(peer: PeerIdentity): void {
    const slots = this.#byOwner.get(idOf(peer))?.size
    if (slots === undefined) return
    this.#byOwner.delete(idOf(peer))
    this.foundTotal += slots
    this.#context.logger.info({ member: peer.name, slots }, 'lost slots recovered: their last primary is back')
  }
}

function idOf({ name, generation }: PeerIdentity): string {
  return `${name} ${generation}`
}
