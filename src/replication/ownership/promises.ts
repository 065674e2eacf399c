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
  /** The sequence number of the holder's latest request. */
  number: number
  /** The slots promised to the holder, in disjoint sets, each with its expiry in monotonic ms. */
  promised: { readonly slots: SlotSet; readonly untilMs: number }[]
  heardMs: number
}

export class Promises {
  /** The processes that hold promises, by name and generation. */
  readonly #holders = new Map<string, Holder>()

  /**
   * Handles a request of the process `to`, which asks for `claimed` and no longer writes to other
   * slots. Returns the slots that are now promised to it: the claimed ones that it is known to own
   * (`owned`) and that no other process holds a promise for.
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
    // An earlier promise for a claimed slot stays even if it is not renewed, because the holder
    // relies on it if this response is lost.
    for (const { slots } of holder.promised) slots.retainAll(claimed).removeAll(granted)
    holder.promised = holder.promised.filter(({ slots, untilMs }) => nowMs < untilMs && slots.size > 0)
    holder.promised.push({ slots: granted.copy(), untilMs: nowMs + PROMISE_MS })
    return granted
  }
}
