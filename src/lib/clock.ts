/**
 * Clock: time and timers. All code that depends on time gets a `Clock` as an argument, so that
 * tests can control the time. `src/main.ts` and the tools in `bench/` create the system clock, and
 * `test/support/fake-clock.ts` has the virtual one.
 */
import { type RequestQueue, RoundRobinQueue } from './request-queue.ts'

export interface Timer {
  /** Cancels the timer. May be called twice, and after the timer has fired. */
  cancel(): void
}

export interface Clock {
  /** Monotonic time in ms with a fraction. The origin is arbitrary. Never decreases. */
  now(): number
  /**
   * Returns `now()`, cached until the current callback of the event loop ends. Cheap enough to call
   * for every request.
   */
  cachedNow(): number
  /**
   * The CPU time of this thread in ms, accurate to a few ms. It does not advance while the process
   * is suspended or throttled. About as cheap as `now()`.
   */
  cpuMs(): number
  /**
   * Milliseconds since 1970 by the wall clock of this machine, which may be changed. Use the hybrid
   * logical clock for times that several members compare.
   */
  wallMs(): number
  /**
   * Calls `fn` once after at least `ms`, never synchronously. Timers with equal times fire in
   * order.
   */
  after(ms: number, fn: () => void): Timer
  /**
   * Calls `fn` at the end of this turn of the event loop, after available input was handled. Cannot
   * be cancelled.
   */
  soon(fn: () => void): void
  /** Where the long requests of this event loop take turns. */
  readonly queue: RequestQueue
}

/**
 * Returns a function that schedules a call of `fn`, unless one is already scheduled. The call
 * happens after `delay` ms, or at the end of this turn of the event loop if `delay` is `soon`.
 */
export function coalesced(clock: Clock, delay: number | 'soon', fn: () => void): () => void {
  let isPending = false
  const run = (): void => {
    isPending = false
    fn()
  }
  return () => {
    if (isPending) return
    isPending = true
    if (delay === 'soon') clock.soon(run)
    else clock.after(delay, run)
  }
}

/**
 * The period of all frequent tasks while they have nothing to do, so that they share one wake-up.
 */
export const QUIET_MS = 250

/**
 * Returns the delay until the next multiple of `periodMs`, but skips a multiple that is less than a
 * tenth of the period away. Periodic tasks that use this delay fire together, so an idle process
 * wakes up less often.
 */
export function untilNext(clock: Clock, periodMs: number): number {
  const leftMs = periodMs - (clock.now() % periodMs)
  return leftMs < periodMs / 10 ? leftMs + periodMs : leftMs
}

/**
 * The longest delay of a timer in Node.js (2^31 - 1 ms, 24.8 days). A longer one would fire at
 * once.
 */
const MAX_TIMER_MS = 2 ** 31 - 1

/** The CPU time needs a system call. For this long after one, the thread is assumed to run. */
const CPU_SAMPLE_MS = 1

const RESOLVED = Promise.resolve()

/** The clock of the machine. Its timers do not keep the process running. */
export class SystemClock implements Clock {
  readonly queue: RequestQueue = new RoundRobinQueue(this)
  #cachedNow = 0
  #fresh = false
  #sampledCpuMs = 0
  #sampledAtMs = Number.NEGATIVE_INFINITY
  // Invalidates the cached time. It runs as a microtask, after the current callback of the event
  // loop.
  readonly #expire = (): void => {
    this.#fresh = false
  }

  now(): number {
    return performance.now()
  }

  cachedNow(): number {
    if (!this.#fresh) {
      this.#cachedNow = performance.now()
      this.#fresh = true
      // A promise is used because `queueMicrotask` creates an `AsyncResource`, and costs several
      // times as much.
      void RESOLVED.then(this.#expire)
    }
    return this.#cachedNow
  }

  cpuMs(): number {
    const nowMs = performance.now()
    if (nowMs - this.#sampledAtMs >= CPU_SAMPLE_MS) {
      this.#sampledAtMs = nowMs
      this.#sampledCpuMs = threadCpuNs() / 1e6
    }
    return this.#sampledCpuMs + nowMs - this.#sampledAtMs
  }

  wallMs(): number {
    return Date.now()
  }

  after(ms: number, fn: () => void): Timer {
    const handle = setTimeout(fn, Math.min(Math.max(ms, 0), MAX_TIMER_MS))
    handle.unref()
    return { cancel: () => clearTimeout(handle) }
  }

  soon(fn: () => void): void {
    setImmediate(fn)
  }
}

/** The CPU time that this thread has used. A call takes about a microsecond. */
export function threadCpuNs(): number {
  const { user, system } = process.threadCpuUsage()
  return 1000 * (user + system)
}
