/**
 * User shares: a quota per user and time period, so that one user cannot use up a shared resource.
 * Each member counts only the requests that it receives itself.
 */
import type { Clock } from '../lib/clock.ts'

export class UserShares {
  readonly #clock: Clock
  readonly #periodMs: number
  /** By user name: the items that have counted against the user's quota in the current period. */
  readonly #taken = new Map<string, Set<string | number>>()
  #untilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, periodMs: number) {
    this.#clock = clock
    this.#periodMs = periodMs
  }

  /**
   * Counts one item, such as an invalidated prefix, against the user's quota. Returns false if the
   * user has already used `limit` other items in this period. Items with the same `name` count
   * once.
   */
  take(user: string, limit: number, name?: string): boolean {
    const nowMs = this.#clock.now()
    if (nowMs >= this.#untilMs) {
      this.#taken.clear()
      this.#untilMs = nowMs + this.#periodMs
    }
    const items = this.#taken.get(user) ?? new Set()
    this.#taken.set(user, items)
    const item = name ?? items.size
    if (items.size < limit) items.add(item)
    return items.has(item)
  }
}
