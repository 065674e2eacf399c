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

  /** When the slot was last lost, in ms since 1970. 0 if it was not, or was found again. */
  lostStampMs(slot: number): number {
    return this.#lostStampMs[slot] as number
  }

  /** This member was deposed as the primary of a history that began at `beganStampMs`, since 1970. */
  onDeposed(slot: number, beganStampMs: number): void {
    if (this.lostStampMs(slot) < beganStampMs) return
    this.foundTotal++
    this.#lostStampMs[slot] = 0
  }
}
