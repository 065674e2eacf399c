/**
 * Promises: the slots that this member has confirmed to their primaries (`majority-lease.ts`).
 *
 * A confirmed slot is confirmed to no other process for `PROMISE_MS`, or until its primary asks
 * again without it. Requests are numbered, because one through a relay can overtake another.
 */
import type { SlotSet } from '../../model/slot-set.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { PROMISE_MS } from '../options.ts'

interface Holder {
  /** The number of its latest request. */
  number: number
  /** Disjoint sets, each with the end of its promise in ms of the clock. */
  promised: { readonly slots: SlotSet; readonly untilMs: number }[]
  heardMs: number
}

export class Promises {
  /** By name and generation. */
  readonly #holders = new Map<string, Holder>()

  /**
   * A process asks for `claimed`, and no longer writes to other slots. Returns the slots that are
   * promised to it: those of `owned`, the slots that it is known to own, that nobody else holds.
   */
  promise(to: PeerIdentity, number: number, claimed: SlotSet, owned: SlotSet, nowMs: number): SlotSet {
    const id = `${to.name} ${to.generation}`
    const holder = this.#holders.get(id) ?? { number, promised: [], heardMs: nowMs }
    this.#holders.set(id, holder)
    holder.heardMs = nowMs
    const granted = claimed.copy().retainAll(owned)
    if (number < holder.number) {
      granted.clear()
      return granted
    }
    holder.number = number
    for (const [otherId, other] of this.#holders) {
      if (nowMs - other.heardMs >= PROMISE_MS) this.#holders.delete(otherId)
      if (other !== holder)
        for (const { slots, untilMs } of other.promised) if (nowMs < untilMs) granted.removeAll(slots)
    }
    // An earlier promise stays if it is not renewed, because this response may be lost.
    for (const { slots } of holder.promised) slots.retainAll(claimed).removeAll(granted)
    holder.promised = holder.promised.filter(({ slots, untilMs }) => nowMs < untilMs && slots.size > 0)
    holder.promised.push({ slots: granted.copy(), untilMs: nowMs + PROMISE_MS })
    return granted
  }
}
