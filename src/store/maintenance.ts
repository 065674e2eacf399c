/**
 * Maintenance: sweeps the store. A sweep removes expired and invalidated entries and old
 * tombstones, compacts memory and builds the search indexes.
 *
 * One short sweep runs ten times a second, or less often while no entry is about to expire. If it
 * leaves work, further sweeps follow within the budget for background work. A write that needs
 * memory removes expired entries itself.
 */

import type { Background } from '../lib/background.ts'
import { type Clock, QUIET_MS, type Timer, untilNext } from '../lib/clock.ts'
import { SWEEP_INTERVAL_MS } from './options.ts'
import type { DropReason, Store } from './store.ts'

/** The number of entries that a sweep examines between two readings of the clock. */
const STEPS = 50

export interface MaintenanceParts {
  readonly clock: Clock
  readonly background: Background
  readonly store: Pick<Store, 'sweep' | 'mayExpireBy'>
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
    this.#timer = null
  }

  readonly #run = (untilMs: number = Number.NEGATIVE_INFINITY): void => {
    if (this.#timer === null) return
    const { background, clock, store, nowMs, mayDrop } = this.#parts
    let more: boolean
    do more = store.sweep(nowMs(), STEPS, mayDrop)
    while (more && clock.now() < untilMs)
    if (more) background.run(this.#run)
    else {
      const intervalMs = store.mayExpireBy(nowMs() + QUIET_MS) ? SWEEP_INTERVAL_MS : QUIET_MS
      this.#timer = clock.after(untilNext(clock, intervalMs), this.#run)
    }
  }
}
