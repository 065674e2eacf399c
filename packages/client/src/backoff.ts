/**
 * Backoff: the delay before the next attempt. It doubles with every failure up to a maximum. A
 * random part of up to half of it is subtracted, so that clients that failed together do not retry
 * together.
 */
import type { Random } from './clock.ts'

export interface BackoffOptions {
  /** The longest delay, in ms, after the first failure. It doubles with each further failure. */
  readonly baseMs: number
  readonly maxMs: number
}

export class Backoff {
  readonly #options: BackoffOptions
  readonly #random: Random

  constructor(options: BackoffOptions, random: Random) {
    this.#options = options
    this.#random = random
  }

  /** Returns the delay after `failures` consecutive failures, which must be at least 1. */
  delayMs(failures: number): number {
    const { baseMs, maxMs } = this.#options
    const full = Math.min(maxMs, baseMs * 2 ** (failures - 1))
    return full / 2 + (full / 2) * this.#random()
  }
}
