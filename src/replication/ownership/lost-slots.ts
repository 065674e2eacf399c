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

  /** The stamp time at which the slot was last lost. 0 if it never was, or was found again. */
  lostStampMs(slot: number): number {
    return this.#lostStampMs[slot] as number
  }

  /**
   * Called when this member is deposed as primary of the slot. `beganStampMs` is the start of the
   * history that has lost. If that history began with the loss of the slot's entries, the slot now
   * counts as found.
   */
  onDeposed(slot: number, beganStampMs: number): void {
    if (this.lostStampMs(slot) < beganStampMs) return
    this.foundTotal++
    this.#lostStampMs[slot] = 0
  }
}
