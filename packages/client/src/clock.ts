/** Time and randomness of the client. Tests pass their own. */
import { randomInt } from 'node:crypto'

export interface Timer {
  /** Cancels the timer. It is safe to call this twice, or after the timer has fired. */
  cancel(): void
}

export interface Clock {
  /** Monotonic time in ms. The origin is arbitrary. */
  now(): number
  /**
   * Calls `fn` once after at least `ms`, never synchronously. The pending timer keeps the Node.js
   * process from exiting only if `holdsProcess` is true.
   */
  after(ms: number, fn: () => void, holdsProcess?: boolean): Timer
}

/** Returns a uniformly distributed number in [0, 1). */
export type Random = () => number

/** The longest delay of a timer in Node. A longer one would fire immediately. */
export const MAX_TIMER_MS = 2 ** 31 - 1

export const systemClock: Clock = {
  now: () => performance.now(),
  after(ms, fn, holdsProcess = false) {
    const handle = setTimeout(fn, Math.min(ms, MAX_TIMER_MS))
    if (!holdsProcess) handle.unref()
    return { cancel: () => clearTimeout(handle) }
  },
}

export const systemRandom: Random = () => randomInt(2 ** 32) / 2 ** 32
