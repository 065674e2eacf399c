/**
 * Holds: how the files keep the old copy of a slot while a replica receives a new one.
 *
 * A hold resembles an open transaction in the log of a database. The changes of a held slot are
 * logged as usual, but they count only if a release follows. If the process ends first, recovery
 * skips them, and the slot is as it was before the hold. A snapshot waits at a held slot, so the
 * files with the old entries are not replaced.
 *
 * This class tracks the holds during a recovery. Only a later record shows that a hold was never
 * released, so recovery then reads the files a second time.
 */
import { SlotSet } from '../model/slot-set.ts'

export class Holds {
  /** The slots whose changes must be skipped at the current position in the files. */
  readonly skipped = new SlotSet()
  /** The holds that were never released. Holds are numbered in the order of their records. */
  readonly #abandoned = new Set<number>()
  /** By slot: the number of its hold, if that has not ended at the current position. */
  readonly #open = new Map<number, number>()
  #count = 0

  /** If this number grows during a pass over the files, the pass has applied too many changes. */
  get abandoned(): number {
    return this.#abandoned.size
  }

  beginPass(): void {
    this.#count = 0
    this.forgetOpen()
  }

  held(slot: number): void {
    this.#open.set(slot, ++this.#count)
    if (this.#abandoned.has(this.#count)) this.skipped.add(slot)
  }

  released(slot: number): void {
    this.#open.delete(slot)
  }

  /** Abandons the open holds, at the end of the records of a process. Returns their slots. */
  abandonOpen(): SlotSet {
    const slots = SlotSet.of([...this.#open.keys()])
    for (const number of this.#open.values()) this.#abandoned.add(number)
    this.forgetOpen()
    return slots
  }

  forgetOpen(): void {
    this.#open.clear()
    this.skipped.clear()
  }
}
