/**
 * Pipeline size: how large a connection's pipeline counts in the work limit, in keys.
 *
 * The commands that follow are not parsed yet, so the size is an estimate from the past: the keys
 * since the connection was last idle, or those of the pipeline before. But it is at most what the
 * client usually sends at once. So a connection that many callers share stays small, although it is
 * never idle, and even while it has a backlog.
 *
 * The past says nothing about the first pipeline of a bulk job. So a pipeline that has to wait is
 * also measured by its bytes. Otherwise it would queue in each smaller class in turn, and the
 * pipelines of many new connections would hold up small requests for seconds.
 */

/**
 * The number of recent sends over which the usual size is averaged. Lower: a short pause makes a
 * busy connection look like a bulk job. Higher: bulk jobs are noticed later.
 */
const RECENT_SENDS = 256
/** A client that sends this often without becoming idle does not wait for its replies. */
const STEADY_SENDS = 4

export interface PipelineSource {
  /** The bytes that have arrived and whose commands have not begun, if the protocol knows them. */
  readonly inputBytes?: number
}

export class PipelineSize {
  readonly #remembers: boolean
  readonly #source: PipelineSource | null
  /** The keys, the sends and the bytes since the connection was last idle. */
  #busyKeys = 0
  #busySends = 0
  #busyBytes = 0
  /** The result of `lookAhead`. */
  #arrivedKeys = 0
  #previousKeys = 0
  #recentKeys = 0
  #recentSends = 0

  /** `remembers` is false if the previous pipeline says nothing, as behind an HTTP proxy. */
  constructor(remembers: boolean, source: PipelineSource | null) {
    this.#remembers = remembers
    this.#source = source
  }

  get keys(): number {
    if (this.#busyKeys === 0) return 0
    const usual = Math.min(Math.max(this.#busyKeys, this.#previousKeys), this.#recentKeys / (this.#recentSends || 1))
    return this.isSteady ? usual : Math.max(usual, this.#arrivedKeys)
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

  countBytes(bytes: number): void {
    this.#busyBytes += bytes
  }

  /** Estimates the keys of all input, as if the rest were like the commands that have begun. */
  lookAhead(): void {
    const restBytes = this.#source?.inputBytes ?? 0
    const begunBytes = this.#busyBytes - restBytes
    if (restBytes > 0 && begunBytes > 0) this.#arrivedKeys = (this.#busyKeys * this.#busyBytes) / begunBytes
  }

  countKeys(keys: number): void {
    this.#busyKeys += keys
    this.#recentKeys += keys
  }

  resetWhenIdle(): void {
    if (this.#busyKeys > 0 && this.#remembers) this.#previousKeys = this.#busyKeys
    this.#busyKeys = this.#busySends = this.#busyBytes = this.#arrivedKeys = 0
  }
}
