/**
 * Lost slots: the slots that this member has taken over without a complete copy, so that entries
 * may be missing. Such a slot counts as found again if another member, which has a better copy,
 * later takes it from this member.
 */
import { SLOT_COUNT } from '../../model/slot.ts'

export class LostSlots {
  lostTotal = 0
  foundTotal = 0
  readonly #lostStampMs = new Float64Array(SLOT_COUNT)

  lost(slot: number, stampMs: number): void {
    this.lostTotal++
    this.#lostStampMs[slot] = stampMs
  }

  /**
   * Returns when this member last took the slot over without a complete copy, in ms of the hybrid
   * logical clock. Returns 0 if it never did, or if a member with a better copy has since taken the
   * slot.
   */
  lostStampMs(slot: number): number {
    return this.#lostStampMs[slot] as number
  }

  /**
   * Called when this member is deposed as primary of the slot. `beganStampMs` is the time of the
   * failover that this member's data went back to. If that failover had no complete copy, the slot
   * now counts as found again, because a member with a better copy has taken it.
   */
  onDeposed(slot: number, beganStampMs: number): void {
    if (this.lostStampMs(slot) < beganStampMs) return
    this.foundTotal++
    this.#lostStampMs[slot] = 0
  }
}
