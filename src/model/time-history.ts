/**
 * Time history: tells which stamps are certainly older than a span of monotonic time.
 *
 * Stamp time can jump forward (`hybrid-clock.ts`). A stamp that was created within the span is not
 * below the earliest value that stamp time had in it, so any lower stamp is older than the span.
 * Nothing is known about the time before the first record, so a new process finds no old stamps.
 */

interface Period {
  /** The start of the period in monotonic time. It ends where the next period begins. */
  readonly fromMs: number
  /** Stamp time minus monotonic time. */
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
   * Records that from the monotonic time `nowMs` on, the stamp time of every member is at least
   * monotonic time plus `offsetMs`.
   */
  record(nowMs: number, offsetMs: number): void {
    const periods = this.#periods
    if (periods.at(-1)?.offsetMs !== offsetMs) periods.push({ fromMs: nowMs, offsetMs })
    while ((periods[1]?.fromMs ?? nowMs) < nowMs - this.#longestMs) periods.shift()
  }

  /**
   * Returns the lowest stamp time during the `spanMs` before the monotonic time `nowMs`, or minus
   * infinity if the history is shorter. O(changes of the offset in the span).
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
