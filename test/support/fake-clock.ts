/**
 * Virtual time. `FakeClock` runs timers in order, and time passes only on request. `HostClock` is
 * the clock of one machine: its wall clock may be wrong or jump, and the machine can be suspended,
 * after which it receives all input at once.
 */

import type { Clock, Timer } from '../../src/lib/clock.ts'
import { RoundRobinQueue } from '../../src/lib/request-queue.ts'

interface Due {
  readonly at: number
  readonly order: number
  /** `null` after the timer has run or was cancelled. */
  fn: (() => void) | null
}

/** 2026-01-01T00:00:00Z, the wall clock at virtual time 0. */
export const EPOCH_MS = 1_767_225_600_000

export class FakeClock implements Clock {
  readonly queue = new RoundRobinQueue(this)
  #now = 0
  #order = 0
  /** A binary heap by (at, order). */
  #heap: Due[] = []
  /** Number of cancelled timers that are still in the heap. */
  #cancelled = 0
  /** Called after every event, so that simulations can check invariants. */
  observer: (() => void) | null = null

  now(): number {
    return this.#now
  }

  cpuMs(): number {
    return this.now()
  }

  cachedNow(): number {
    return this.now()
  }

  wallMs(): number {
    return EPOCH_MS + Math.floor(this.#now)
  }

  after(ms: number, fn: () => void): Timer {
    const due: Due = { at: this.#now + Math.max(0, ms), order: this.#order++, fn }
    this.#push(due)
    return { cancel: () => this.#cancel(due) }
  }

  soon(fn: () => void): void {
    this.after(0, fn)
  }

  /** Number of pending timers. */
  get pending(): number {
    return this.#heap.length - this.#cancelled
  }

  /** Runs all timers of the next `ms`. */
  advance(ms: number): void {
    this.runUntil(this.#now + ms)
  }

  runUntil(end: number): void {
    for (;;) {
      const next = this.#heap[0]
      if (next === undefined || next.at > end) break
      this.#pop()
      this.#now = Math.max(this.#now, next.at)
      const { fn } = next
      if (fn === null) {
        this.#cancelled--
        continue
      }
      next.fn = null
      fn()
      this.observer?.()
    }
    this.#now = Math.max(this.#now, end)
  }

  /**
   * Advances in steps of `stepMs` until `done` returns true. Throws after `limitMs` of virtual
   * time.
   */
  runUntilTrue(done: () => boolean, limitMs: number, what: string, stepMs: number = 10): void {
    const end = this.#now + limitMs
    while (!done()) {
      if (this.#now >= end) throw new Error(`${what}: not so after ${limitMs} ms of virtual time`)
      this.advance(stepMs)
    }
  }

  /** Most timers are timeouts that get cancelled. Removing them in bulk keeps the heap small. */
  #cancel(due: Due): void {
    if (due.fn === null) return
    due.fn = null
    if (++this.#cancelled < 0.75 * this.#heap.length) return
    // A sorted array is a heap.
    this.#heap = this.#heap.filter(({ fn }) => fn !== null).sort((a, b) => (before(a, b) ? -1 : 1))
    this.#cancelled = 0
  }

  #push(due: Due): void {
    const heap = this.#heap
    let at = heap.push(due) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!before(due, heap[parent] as Due)) break
      heap[at] = heap[parent] as Due
      at = parent
    }
    heap[at] = due
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop() as Due
    if (heap.length === 0) return
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && before(heap[child + 1] as Due, heap[child] as Due)) child++
      if (!before(heap[child] as Due, last)) break
      heap[at] = heap[child] as Due
      at = child
    }
    heap[at] = last
  }
}

/** For servers on real sockets: time passes only on request, but `soon` follows the event loop. */
export class SteppedClock extends FakeClock {
  override soon(fn: () => void): void {
    setImmediate(fn)
  }
}

function before(a: Due, b: Due): boolean {
  return a.at !== b.at ? a.at < b.at : a.order < b.order
}

export class HostClock implements Clock {
  readonly queue = new RoundRobinQueue(this)
  readonly #base: FakeClock
  readonly #aheadMs: number
  readonly #waiting: (() => void)[] = []
  #paused = false
  #dead = false
  /** Added to the wall clock. May change while the host runs. */
  wallOffsetMs = 0

  /** `aheadMs` is added to the monotonic time, whose origin differs from process to process. */
  constructor(base: FakeClock, aheadMs: number = 0) {
    this.#base = base
    this.#aheadMs = aheadMs
  }

  now(): number {
    return this.#base.now() + this.#aheadMs
  }

  cpuMs(): number {
    return this.now()
  }

  cachedNow(): number {
    return this.now()
  }

  wallMs(): number {
    return this.#base.wallMs() + this.wallOffsetMs
  }

  after(ms: number, fn: () => void): Timer {
    let live = true
    const timer = this.#base.after(ms, () => {
      this.run(() => {
        if (live) fn()
      })
    })
    return {
      cancel: () => {
        live = false
        timer.cancel()
      },
    }
  }

  soon(fn: () => void): void {
    this.after(0, fn)
  }

  /**
   * Runs `fn` now, or when the host resumes, and never after it was killed. All input of a host
   * uses this method.
   */
  run(fn: () => void): void {
    if (this.#dead) return
    if (this.#paused) this.#waiting.push(fn)
    else fn()
  }

  get paused(): boolean {
    return this.#paused
  }

  get dead(): boolean {
    return this.#dead
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    for (const fn of this.#waiting.splice(0)) this.after(0, fn)
  }

  /** SIGKILL: nothing of this host runs again. */
  kill(): void {
    this.#dead = true
  }
}
