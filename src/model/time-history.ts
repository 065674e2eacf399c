/**
 * Time history: tells which stamps were certainly created more than a given duration ago.
 *
 * The time that stamps carry can jump forward (`hybrid-clock.ts`), so a stamp can look older than
 * it is. The history therefore records the lowest value that this time had during the duration. Any
 * lower stamp must have been created earlier. Nothing is known about the time before the first
 * record, so a new process considers no stamp old at first.
 */

interface Period {
  /** The start of the period in monotonic time. It ends where the next period begins. */
  readonly fromMs: number
  /** The offset, in ms, that converts monotonic time into the time of stamps during this period. */
  readonly offsetMs: number
}

export class TimeHistory {
  readonly #longestMs: number
  readonly #periods: Period[] = []

  /** `longestMs` is the longest span that `earliestMs` will be asked for. */
  constructor(longestMs: number) {
    this.#longestMs = longestMs
  }

  /**
   * Records that, from the monotonic time `nowMs` on, every member creates stamps with a time of at
   * least monotonic time plus `offsetMs`.
   */
  record(nowMs: number, offsetMs: number): void {
    const periods = this.#periods
    if (periods.at(-1)?.offsetMs !== offsetMs) periods.push({ fromMs: nowMs, offsetMs })
    while ((periods[1]?.fromMs ?? nowMs) < nowMs - this.#longestMs) periods.shift()
  }

  /**
   * Returns the lowest timestamp that a stamp created in the last `spanMs` can have. `nowMs` is
   * monotonic time. Returns minus infinity if the history does not reach back that far.
   * O(changes of the offset in the span).
   */
  earliestMs(nowMs: number, spanMs: number): number {
    const sinceMs = nowMs - spanMs
    let earliestMs = Number.POSITIVE_INFINITY
    for (let i = this.#periods.length - 1; i >= 0; i--) {
      const { fromMs, offsetMs } = this.#periods[i] as Period
      earliestMs = Math.min(earliestMs, Math.max(fromMs, sinceMs) + offsetMs)
      if (fromMs <= sinceMs) return earliestMs
    }
    return Number.NEGATIVE_INFINITY
  }
}
