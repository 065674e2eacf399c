/**
 * Maintenance: removes expired entries and old tombstones in the background.
 *
 * It runs ten times a second in slices of a few milliseconds, so that requests do not wait for
 * long. If a slice is not enough, the next one follows after a pause of the same length. Half of
 * the processor time is left for requests until the backlog is gone. Removing an entry costs no
 * more than writing one, so expiry keeps up with any constant rate of writes.
 */

import { type Clock, type Timer, untilNext } from '../lib/clock.ts'
import { SWEEP_INTERVAL_MS, SWEEP_SLICE_MS } from './options.ts'
import type { DropReason, Store } from './store.ts'

/** The number of entries that a sweep examines between two readings of the clock. */
const STEPS = 50

export interface MaintenanceParts {
  readonly clock: Clock
  readonly store: Pick<Store, 'sweep'>
  /** Returns the current time in ms since 1970, with which expiry times are compared. */
  readonly nowMs: () => number
  readonly mayDrop: (slot: number, reason: DropReason) => boolean
}

export class Maintenance {
  readonly #parts: MaintenanceParts
  #timer: Timer | null = null

  constructor(parts: MaintenanceParts) {
    this.#parts = parts
  }

  start(): void {
    this.#timer = this.#parts.clock.after(SWEEP_INTERVAL_MS, this.#run)
  }

  close(): void {
    this.#timer?.cancel()
  }

  readonly #run = (): void => {
    const { clock, store, nowMs, mayDrop } = this.#parts
    const startedMs = clock.now()
    let more = true
    let spentMs = 0
    while (more && spentMs < SWEEP_SLICE_MS) {
      more = store.sweep(nowMs(), STEPS, mayDrop)
      spentMs = clock.now() - startedMs
    }
    this.#timer = clock.after(more ? spentMs : untilNext(clock, SWEEP_INTERVAL_MS), this.#run)
  }
}
