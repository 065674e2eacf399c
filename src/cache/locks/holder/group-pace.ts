/**
 * Group pace: decides how long locked requests collect before they form a wave of groups.
 *
 * A group costs several messages between members, however few requests it has. So the next group
 * collects while the previous one runs. Afterwards it waits a moment for as many requests as were
 * under way, because the clients that got a response usually send their next request. A client that
 * is alone never waits.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { GROUP_RETURN_MS, MAX_HELD_MS } from '../../options.ts'

export class GroupPace {
  readonly #clock: Clock
  readonly #retry: () => void
  /** The group that began last, until it has ended. */
  #running: object | null = null
  /** Requests collect until `#untilMs`, by `Clock.now`, or until there are `#expected` of them. */
  #untilMs = Number.NEGATIVE_INFINITY
  #expected = 0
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
    this.#collect(MAX_HELD_MS, Number.POSITIVE_INFINITY)
  }

  /**
   * `underWay` counts the requests of the group, and those that wait. The caller must ask
   * `mayBegin` again for these.
   */
  ended(group: object, underWay: number): void {
    if (group !== this.#running) return
    this.#running = null
    this.#collect(GROUP_RETURN_MS, underWay)
  }

  #collect(forMs: number, expected: number): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#untilMs = this.#clock.cachedNow() + forMs
    this.#expected = expected
  }
}
