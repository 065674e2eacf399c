/**
 * Promises: the slots that this member has confirmed to their primaries (`majority-lease.ts`).
 *
 * After this member has confirmed a slot, it confirms the slot to no other process for
 * `PROMISE_MS`, or until the primary sends a request that omits the slot. Requests are numbered,
 * because a relayed request and a direct one can arrive out of order.
 */
import type { SlotSet } from '../../model/slot-set.ts'
import type { PeerIdentity } from '../core/peers.ts'
import { PROMISE_MS } from '../options.ts'

interface Holder {
  /** The sequence number of the latest lease request from this primary. */
  number: number
  /**
   * The slots that the local member has confirmed to this primary, and will confirm to no other.
   * They are kept in disjoint sets, each with the time at which the promise expires, in monotonic
   * ms.
   */
  promised: { readonly slots: SlotSet; readonly untilMs: number }[]
  heardMs: number
}

export class Promises {
  /** The primaries to which this member has confirmed slots, by member name and generation. */
  readonly #holders = new Map<string, Holder>()

  /** Whether the process has recently sent a request. */
  hasHeard(from: PeerIdentity): boolean {
    return this.#holders.has(idOf(from))
  }

  /**
   * Handles a primary's request to confirm its slots. `to` is that primary, and `claimed` lists all
   * slots that it still writes to. `owned` are its slots according to this member's slot table.
   * Returns the slots that are now promised to the primary: those that are both claimed and owned,
   * and not promised to another process.
   */
  promise(to: PeerIdentity, number: number, claimed: SlotSet, owned: SlotSet, nowMs: number): SlotSet {
    const id = idOf(to)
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
    // If the primary still claims a slot but the slot is not confirmed again, the earlier promise
    // for that slot is kept until it expires. The reason is that this response may get lost, and
    // the primary would then keep relying on the earlier promise.
    for (const { slots } of holder.promised) slots.retainAll(claimed).removeAll(granted)
    holder.promised = holder.promised.filter(({ slots, untilMs }) => nowMs < untilMs && slots.size > 0)
    holder.promised.push({ slots: granted.copy(), untilMs: nowMs + PROMISE_MS })
    return granted
  }
}

function idOf({ name, generation }: PeerIdentity): string {
  return `${name} ${generation}`
}
