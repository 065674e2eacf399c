/**
 * Request queue: the one time budget for long requests, such as searches, imports and pipelines.
 *
 * A long request does its work in short steps, which wait here in the order of their arrival (round
 * robin). A turn of the event loop runs steps until its budget is used up. The next few turns are
 * then left to short requests. So their latency does not depend on the number of long ones.
 *
 * Work that others wait for must not queue here: anything that holds a lock, releases memory or
 * writes the volume, and replication and gossip. Work that nobody waits for has `background.ts`.
 */

/** The time for one step, and the least budget of a turn. Higher: short requests wait longer. */
export const STEP_MS = 0.5
/**
 * How long a request runs before it must queue. If few steps wait, they share this time too. Lower:
 * ordinary pipelines wait behind long requests, and an import sends more and smaller messages.
 */
export const TIME_SLICE_MS = 2
/**
 * If other work makes the turns long, the budget is this share of that work's time, up to
 * `MAX_BUDGET_MS`. Lower: many short requests can slow the long ones down until they time out.
 */
const BUDGET_SHARE = 1 / 4
const MAX_BUDGET_MS = 10
/**
 * After a full budget, this many turns run no steps, unless they take long. A forwarded request
 * needs several turns to be read, batched and written, and would otherwise wait for a budget in
 * each. An idle turn takes microseconds.
 */
const FREE_TURNS = 3

export interface RequestQueue {
  /** When the running step should end, in monotonic ms. `Infinity` outside of a step. */
  readonly stepEndMs: number
  /** Calls `step` once, after all steps that already wait, and never synchronously. */
  add(step: () => void): void
  /**
   * Like `add`, for `async` code. That code continues only after the queue has returned, so its
   * step is the last one of the turn.
   */
  wait(): Promise<void>
}

/** The part of `Clock` that the queue needs. */
interface EventLoop {
  now(): number
  soon(fn: () => void): void
}

export class RoundRobinQueue implements RequestQueue {
  stepEndMs: number = Number.POSITIVE_INFINITY
  readonly #clock: EventLoop
  readonly #steps: (() => void)[] = []
  #isScheduled = false
  #scheduledMs = 0
  #turnEndMs = 0
  #freeTurns = 0

  constructor(clock: EventLoop) {
    this.#clock = clock
  }

  add(step: () => void): void {
    this.#steps.push(step)
    if (!this.#isScheduled) this.#schedule()
  }

  wait(): Promise<void> {
    return new Promise((resolve) =>
      this.add(() => {
        this.#turnEndMs = Number.NEGATIVE_INFINITY
        resolve()
      }),
    )
  }

  #schedule(): void {
    this.#isScheduled = true
    this.#scheduledMs = this.#clock.now()
    this.#clock.soon(this.#runTurn)
  }

  readonly #runTurn = (): void => {
    let nowMs = this.#clock.now()
    if (this.#freeTurns-- > 0 && (nowMs - this.#scheduledMs) * BUDGET_SHARE < MAX_BUDGET_MS) {
      this.#clock.soon(this.#runTurn)
      return
    }
    this.#turnEndMs = nowMs + Math.min(MAX_BUDGET_MS, Math.max(STEP_MS, (nowMs - this.#scheduledMs) * BUDGET_SHARE))
    const stepMs = Math.max(STEP_MS, TIME_SLICE_MS / this.#steps.length)
    // The steps that are added meanwhile wait for the next turn.
    for (let left = this.#steps.length; left > 0 && nowMs < this.#turnEndMs; left--) {
      this.stepEndMs = nowMs + stepMs
      this.#steps.shift()?.()
      nowMs = this.#clock.now()
    }
    this.stepEndMs = Number.POSITIVE_INFINITY
    this.#freeTurns = this.#steps.length > 0 && nowMs >= this.#turnEndMs ? FREE_TURNS : 0
    this.#isScheduled = false
    if (this.#steps.length > 0) this.#schedule()
  }
}
