/**
 * Group pace: decides how long locked requests collect before they form a wave of groups.
 *
 * A group costs several messages between members, however few requests it has. So the next group
 * collects while the previous one runs. Afterwards it waits a moment for as many requests as were
 * under way, because the clients that got a response usually send their next request. A client that
 * is alone never waits. On a busy machine, groups and clients are slower, and both waits grow.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { GROUP_RETURN_MS, MAX_HELD_MS } from '../../options.ts'

/** The two waits in usual times of a group, if that is longer than their fixed limits. */
const HELD_GROUPS = 3
const RETURN_GROUPS = 1 / 2
const LATEST_WEIGHT = 1 / 8

export class GroupPace {
  readonly #clock: Clock
  readonly #retry: () => void
  /** The group that began last, until it has ended. */
  #running: object | null = null
  /** Requests collect until `#untilMs`, by `Clock.now`, or until there are `#expected` of them. */
  #untilMs = Number.NEGATIVE_INFINITY
  #expected = 0
  #startedMs = 0
  /** A moving average of the time that a group takes. A slow one counts as `MAX_HELD_MS`. */
  #usualMs = 0
  #timer: Timer | null = null

  /** `retry` is called when the time is over after `mayBegin` has returned false. */
  constructor(clock: Clock, retry: () => void) {
    this.#clock = clock
    this.#retry = retry
  }

  mayBegin(waiting: number): boolean {
    const leftMs = this.#untilMs - this.#clock.cachedNow()
    if (leftMs <= 0 || waiting >= this.#expected) return true
    this.#timer ??= this.#clock.after(leftMs, () => {
      this.#collect(0, 0)
      this.#retry()
    })
    return false
  }

  started(group: object): void {
    this.#running = group
    this.#startedMs = this.#clock.cachedNow()
    this.#collect(Math.max(MAX_HELD_MS, HELD_GROUPS * this.#usualMs), Number.POSITIVE_INFINITY)
  }

  /**
   * `underWay` counts the requests of the group, and those that wait. The caller must ask
   * `mayBegin` again for these.
   */
  ended(group: object, underWay: number): void {
    if (group !== this.#running) return
    this.#running = null
    const tookMs = Math.min(MAX_HELD_MS, this.#clock.cachedNow() - this.#startedMs)
    this.#usualMs += (tookMs - this.#usualMs) * LATEST_WEIGHT
    this.#collect(Math.max(GROUP_RETURN_MS, RETURN_GROUPS * this.#usualMs), underWay)
  }

  #collect(forMs: number, expected: number): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#untilMs = this.#clock.cachedNow() + forMs
    this.#expected = expected
  }
}
