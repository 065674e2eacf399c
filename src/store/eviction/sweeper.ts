/**
 * Sweeper: removes expired entries and old tombstones, a few at a time. The expiry wheels find the
 * due ones (`expiry-wheel.ts`). An entry that is due but may not be removed yet is set aside, and
 * is checked again when nothing else is due.
 */
import type { ExpiryWheel } from '../indexes/expiry-wheel.ts'
import type { Indexes } from '../indexes/indexes.ts'
import type { DropReason } from '../store.ts'
import type { Evictor } from './evictor.ts'

/**
 * The sweeper rechecks expired entries and old tombstones that it was not allowed to remove at
 * first. If more than one in this many rechecks removes an entry, the sweeper reports that it has
 * more work.
 */
const WORTHWHILE = 4

type MayDrop = (slot: number, reason: DropReason) => boolean

export class Sweeper {
  readonly #indexes: Indexes
  readonly #evictor: Evictor
  #stepsLeft = 0
  #removed = 0

  constructor(indexes: Indexes, evictor: Evictor) {
    this.#indexes = indexes
    this.#evictor = evictor
  }

  /**
   * Implements `Store.sweep`. Expiry times are compared with `nowMs`. The age of tombstones is
   * measured against `stampMs`, the current time on the scale of version timestamps.
   */
  sweep(nowMs: number, stampMs: number, maxSteps: number, mayDrop: MayDrop): boolean {
    const { volatile, tombstones } = this.#indexes
    this.#stepsLeft = maxSteps
    this.#removeDue(volatile, 'expired', nowMs, mayDrop)
    this.#removeDue(tombstones, 'tombstone-collected', stampMs, mayDrop)
    const forReview = this.#stepsLeft
    if (forReview === 0) return true
    this.#removed = 0
    this.#review(volatile, 'expired', nowMs, mayDrop)
    this.#review(tombstones, 'tombstone-collected', stampMs, mayDrop)
    return this.#removed * WORTHWHILE > forReview
  }

  #removeDue(wheel: ExpiryWheel, reason: DropReason, nowMs: number, mayDrop: MayDrop): void {
    for (; this.#stepsLeft > 0; this.#stepsLeft--) {
      const address = wheel.pending(nowMs)
      if (address === 0) return
      if (!wheel.isDue(address, nowMs)) wheel.reschedule(address)
      else if (!this.#dropIfAllowed(address, reason, mayDrop)) wheel.setAside(address)
    }
  }

  #review(wheel: ExpiryWheel, reason: DropReason, nowMs: number, mayDrop: MayDrop): void {
    /**
     * The address of the first entry that this loop has checked and may not remove. The list of
     * entries is circular, so all of them have been checked when that address comes up again.
     */
    let first = 0
    for (; this.#stepsLeft > 0; this.#stepsLeft--) {
      const address = wheel.aside()
      if (address === 0 || address === first) return
      // An entry that was due when it was set aside is no longer due if the clock was set back.
      if (!wheel.isDue(address, nowMs)) wheel.reschedule(address)
      else if (this.#dropIfAllowed(address, reason, mayDrop)) this.#removed++
      else if (first === 0) first = address
    }
  }

  #dropIfAllowed(address: number, reason: DropReason, mayDrop: MayDrop): boolean {
    const slot = this.#indexes.slotOfEntry(address)
    if (!mayDrop(slot, reason)) return false
    this.#evictor.drop(address, slot, reason)
    return true
  }
}
