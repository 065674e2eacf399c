/**
 * Sweeper: removes expired entries and old tombstones, a few at a time. The expiry wheels find the
 * due ones (`expiry-wheel.ts`). Due entries that must stay for now are set aside and reviewed when
 * nothing else is due.
 */
import type { ExpiryWheel } from '../indexes/expiry-wheel.ts'
import type { Indexes } from '../indexes/indexes.ts'
import type { DropReason } from '../store.ts'
import type { Evictor } from './evictor.ts'

/**
 * Due entries that could not be removed at first are checked again later. If more than one in this
 * many checks removes an entry, the sweep continues without a pause.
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
     * The first entry in this review that had to stay. The list of entries is circular, so all have
     * been reviewed when this entry comes up again.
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
