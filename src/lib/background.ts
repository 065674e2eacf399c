/**
 * Background: the one time budget for the work of a member that nobody waits for, such as
 * sweeps, search indexes and snapshots on disk.
 *
 * The work comes in short steps, which run in the order of their arrival. A member without requests
 * runs them in every turn of the event loop. While requests arrive, a token bucket limits all steps
 * together to a tenth of the time. No load reduces the budget to zero, so the work always ends.
 *
 * A step that overruns the budget leaves no debt. So work that must keep pace with writes can take
 * larger steps, and a pause of the process is not charged to the work.
 */
import type { Clock } from './clock.ts'

/** The time for steps in one turn of the event loop. Higher: requests wait longer. */
const SLICE_MS = 0.5
/** A busy member has long turns. It may save up to this much of the budget for one slice. */
const MAX_SLICE_MS = 2
/** Requests get this many times as much time as the steps. Higher: the work takes longer. */
const REQUEST_WEIGHT = 9
/** The budget applies until no request has arrived for this time. */
const QUIET_MS = 100

/** A step that can choose its length should end at `untilMs`, in monotonic ms. */
type Step = (untilMs: number) => void

export class Background {
  readonly #clock: Clock
  readonly #countRequests: () => number
  readonly #steps = new Set<Step>()
  #isScheduled = false
  /** The time that was left for steps at `#endedMs`, the end of the last slice. */
  #creditMs = 0
  #endedMs = Number.NEGATIVE_INFINITY
  #requests = 0
  #quietFromMs = Number.NEGATIVE_INFINITY

  /** `countRequests` returns the number of requests that the member has served so far. */
  constructor(clock: Clock, countRequests: () => number = () => 0) {
    this.#clock = clock
    this.#countRequests = countRequests
  }

  /** Calls `step` once, never synchronously. Does nothing if this step is already waiting. */
  run(step: Step): void {
    this.#steps.add(step)
    if (!this.#isScheduled) this.#schedule()
  }

  #schedule(): void {
    const nowMs = this.#clock.now()
    const requests = this.#countRequests()
    if (requests !== this.#requests) this.#quietFromMs = nowMs + QUIET_MS
    this.#requests = requests
    this.#isScheduled = true
    const missingMs = SLICE_MS - this.#creditAt(nowMs)
    if (missingMs <= 0 || nowMs >= this.#quietFromMs) this.#clock.soon(this.#runSlice)
    else this.#clock.after(Math.ceil(missingMs * REQUEST_WEIGHT), this.#runSlice)
  }

  #creditAt(nowMs: number): number {
    return Math.min(MAX_SLICE_MS, this.#creditMs + (nowMs - this.#endedMs) / REQUEST_WEIGHT)
  }

  readonly #runSlice = (): void => {
    const beganMs = this.#clock.now()
    const sliceMs = Math.max(SLICE_MS, this.#creditAt(beganMs))
    for (const step of [...this.#steps]) {
      this.#steps.delete(step)
      step(beganMs + sliceMs)
      this.#endedMs = this.#clock.now()
      this.#creditMs = Math.max(0, sliceMs - (this.#endedMs - beganMs))
      if (this.#creditMs < SLICE_MS) break
    }
    this.#isScheduled = false
    if (this.#steps.size > 0) this.#schedule()
  }
}
