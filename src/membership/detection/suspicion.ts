/**
 * Suspicion: how long a suspect has time to refute before it is declared dead.
 *
 * The time is short if a second member also suspects it, and long otherwise, because the one member
 * that suspects it may have a problem itself (Lifeguard, arXiv 1707.00788, LHA-Suspicion, with one
 * confirmation). In small clusters, where nobody could confirm, it is short from the start. The
 * suspect ends the suspicion with a higher incarnation. The class has no timer: callers pass
 * `nowMs` and read `deadlineMs`.
 */
import { PROBE_INTERVAL_MS, SUSPICION_MAX_MULTIPLIER, SUSPICION_MULTIPLIER } from '../options.ts'

/**
 * In a cluster with fewer members than this, a suspected member gets the short timeout for its
 * refutation from the start. In larger clusters, it gets a long timeout until a second member also
 * suspects it.
 */
const MIN_MEMBERS_TO_CONFIRM = 4

export class Suspicion {
  readonly #startMs: number
  readonly #shortestMs: number
  readonly #suspectedBy: string
  #isConfirmed: boolean
  /**
   * The suspect is not declared dead before this time, in monotonic ms. It is set after a pause of
   * the local process, so that the suspect has time to refute.
   */
  #notBeforeMs = 0

  /** `members` is the size of the cluster, including the suspect and this member. */
  constructor(members: number, suspectedBy: string, nowMs: number) {
    this.#startMs = nowMs
    this.#shortestMs = SUSPICION_MULTIPLIER * Math.log10(Math.max(10, members)) * PROBE_INTERVAL_MS
    this.#suspectedBy = suspectedBy
    this.#isConfirmed = members < MIN_MEMBERS_TO_CONFIRM
  }

  /**
   * Records that another member also suspects the suspect, which shortens the deadline. Returns
   * false if this changes nothing, so that the update need not be gossiped.
   */
  confirm(suspectedBy: string): boolean {
    if (this.#isConfirmed || suspectedBy === this.#suspectedBy) return false
    this.#isConfirmed = true
    return true
  }

  /**
   * Called after the local process was paused, and may have missed the suspect's refutation. Gives
   * the suspect at least the shortest suspicion timeout from now on.
   */
  extendDeadline(nowMs: number): void {
    this.#notBeforeMs = nowMs + this.#shortestMs
  }

  /**
   * Whether the suspicion is so recent that the suspected member cannot have heard of it and
   * refuted it yet. That is assumed for the first half of the shortest suspicion timeout.
   */
  isTooYoung(nowMs: number): boolean {
    return nowMs - this.#startMs < this.#shortestMs / 2
  }

  get deadlineMs(): number {
    return Math.max(
      this.#notBeforeMs,
      this.#startMs + this.#shortestMs * (this.#isConfirmed ? 1 : SUSPICION_MAX_MULTIPLIER),
    )
  }
}
