/**
 * Pipeline size: how large a connection's pipeline counts in the work limit, in keys.
 *
 * The commands that follow are not parsed yet, so the size is an estimate from the past: the keys
 * since the connection was last idle, or those of the pipeline before. But it is at most what the
 * client usually sends at once. So a connection that many callers share stays small, although it is
 * never idle, and even while it has a backlog.
 */

/**
 * The number of recent sends over which the usual size is averaged. Lower: a short pause makes a
 * busy connection look like a bulk job. Higher: bulk jobs are noticed later.
 */
const RECENT_SENDS = 256
/** A client that sends this often without becoming idle does not wait for its replies. */
const STEADY_SENDS = 4

export class PipelineSize {
  readonly #remembers: boolean
  /** The keys and the sends since the connection was last idle. */
  #busyKeys = 0
  #busySends = 0
  #previousKeys = 0
  #recentKeys = 0
  #recentSends = 0

  /** `remembers` is false if the previous pipeline says nothing, as behind an HTTP proxy. */
  constructor(remembers: boolean) {
    this.#remembers = remembers
  }

  get keys(): number {
    if (this.#busyKeys === 0) return 0
    return Math.min(Math.max(this.#busyKeys, this.#previousKeys), this.#recentKeys / (this.#recentSends || 1))
  }

  /** Whether the client keeps sending while its earlier commands are unanswered. */
  get isSteady(): boolean {
    return this.#busySends >= STEADY_SENDS
  }

  countSend(): void {
    this.#busySends++
    if (++this.#recentSends < RECENT_SENDS) return
    this.#recentSends /= 2
    this.#recentKeys /= 2
  }

  countKeys(keys: number): void {
    this.#busyKeys += keys
    this.#recentKeys += keys
  }

  resetWhenIdle(): void {
    if (this.#busyKeys > 0 && this.#remembers) this.#previousKeys = this.#busyKeys
    this.#busyKeys = this.#busySends = 0
  }
}
