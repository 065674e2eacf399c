/**
 * Time history: tells which stamps were certainly created more than a given duration ago.
 *
 * The clock from which stamps get their time can jump forward (`hybrid-clock.ts`), so a stamp can
 * look older than it is. The history therefore records how that clock has moved, and can return the
 * lowest time that the clock showed during the given duration. Any stamp below that time must have
 * been created earlier. Nothing is known about the time before the first record, so a new process
 * considers no stamp old at first.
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
   * Records a lower bound for the timestamps of new stamps. From the monotonic time `nowMs` on, no
   * member creates a stamp whose timestamp is below monotonic time plus `offsetMs`.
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
