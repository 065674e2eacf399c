/**
 * Random numbers. Code that needs them gets a `Random` as an argument, so that tests can repeat a
 * run. `src/main.ts` creates the `SystemRandom`.
 */
import { randomFillSync } from 'node:crypto'

export interface Random {
  /** Returns a uniformly distributed number in [0, 1). */
  next(): number
  /** A cheaper generator for hot paths, if there is one. Its numbers are predictable. */
  readonly fast?: Random
}

/** Returns an integer in [0, below). `below` must be at least 1. */
export function randomBelow(random: Random, below: number): number {
  return Math.floor(random.next() * below)
}

/** Shuffles an array in place (Fisher-Yates), and returns it. */
export function shuffle<T extends { [i: number]: unknown; readonly length: number }>(random: Random, items: T): T {
  for (let i = items.length - 1; i > 0; i--) {
    const j = randomBelow(random, i + 1)
    const swapped = items[i]
    items[i] = items[j]
    items[j] = swapped
  }
  return items
}

/** Returns up to `count` distinct elements in random order. Does not change `items`. O(items). */
export function sample<T>(random: Random, items: readonly T[], count: number): T[] {
  return shuffle(random, [...items]).slice(0, count)
}

/**
 * The generator mulberry32 (Tommy Ettinger), with 32 bits of state. For simulations and jitter, not
 * for secrets.
 */
export class SeededRandom implements Random {
  #state: number

  constructor(seed: number) {
    this.#state = seed >>> 0
  }

  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0
    let t = this.#state
    t = Math.imul(t ^ (t >>> 15), t | 1)
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61)
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32
  }
}

/** Number of words that are read from the operating system at a time. */
const POOL_WORDS = 1024

/**
 * Random numbers from the operating system. They are unpredictable, so they are suitable as the
 * secret key of a hash function. They are fetched in blocks, so that one number costs only
 * nanoseconds.
 */
export class SystemRandom implements Random {
  readonly #pool = new Uint32Array(POOL_WORDS)
  #used = POOL_WORDS
  readonly fast: Random = new SeededRandom(this.next() * 2 ** 32)

  next(): number {
    if (this.#used === POOL_WORDS) {
      randomFillSync(this.#pool)
      this.#used = 0
    }
    return (this.#pool[this.#used++] as number) / 2 ** 32
  }
}
