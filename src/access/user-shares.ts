/**
 * User shares: limits how much of something each user takes in a period, so that one user cannot
 * use up what all share. Only this member is counted.
 */
import type { Clock } from '../lib/clock.ts'

export class UserShares {
  readonly #clock: Clock
  readonly #periodMs: number
  /** By user: the items of the present period. */
  readonly #taken = new Map<string, Set<string | number>>()
  #untilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, periodMs: number) {
    this.#clock = clock
    this.#periodMs = periodMs
  }

  /** Returns false if the user already has `limit` items. Items with the same name count once. */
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
