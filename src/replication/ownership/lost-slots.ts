/**
 * Lost slots: slots that this member has taken over without a complete copy. They count as found
 * if another history replaces the new one while this member is still its primary.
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
   * Counts the slot as found if this member is deposed from the history that began with its loss.
   * `beganStampMs` is the start of that history.
   */
  onDeposed(slot: number, beganStampMs: number): void {
    if (this.lostStampMs(slot) < beganStampMs) return
    this.foundTotal++
    this.#lostStampMs[slot] = 0
  }
}
