/**
 * Lost slots: slots that this member has taken over without a complete copy. They count as found
 * if another history replaces the new one while this member is still its primary.
 */
import { SLOT_COUNT } from '../../model/slot.ts'

export class LostSlots {
  lostTotal = 0
  foundTotal = 0
  readonly #lostMs = new Float64Array(SLOT_COUNT)

  lost(slot: number, nowMs: number): void {
    this.lostTotal++
    this.#lostMs[slot] = nowMs
  }

  /** When the slot was last lost, in ms since 1970. 0 if it was not, or was found again. */
  lostMs(slot: number): number {
    return this.#lostMs[slot] as number
  }

  /** This member was deposed as the primary of a history that began at `beganMs`, since 1970. */
  onDeposed(slot: number, beganMs: number): void {
    if (this.lostMs(slot) < beganMs) return
    this.foundTotal++
    this.#lostMs[slot] = 0
  }
}
