/**
 * Request: one or more commands that are sent together, until their promise is settled.
 *
 * One time limit and one `AbortSignal` cover all attempts of a request. The request also tracks
 * whether the server may have executed it. That is so while it waits for a reply, and after a lost
 * connection if the operating system may have accepted a whole command. The server never executes a
 * command that it has received only in part. A cancelled request keeps its place in the queue of
 * its connection, so that later replies match their requests.
 *
 * The router decides about retries.
 */
import type { Clock, Timer } from './clock.ts'
import { AbortError, JackdawError, OutcomeUnknownError, ServerError, TimeoutError, type Touched } from './errors.ts'
import type { Payload, Reply } from './resp.ts'

/**
 * The effect of a request, which decides whether it may be retried. A `read` changes nothing, a
 * `repeatable` request is an idempotent write, and a `once` request is a write that is not
 * idempotent.
 */
export type Effect = 'read' | 'repeatable' | 'once'

export interface RequestOptions {
  readonly payload: Payload
  /** Number of expected replies. */
  readonly replies: number
  readonly effect: Effect
  readonly clock: Clock
  /** Time limit for all attempts together. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /**
   * The key by which the request is routed. It is set only if all commands of the request use this
   * one key.
   */
  readonly key?: string | Uint8Array | undefined
  /** If true, the request fails immediately instead of waiting for an unresponsive member. */
  readonly impatient?: boolean | undefined
  /** True for an internal request of the client, which does not keep the process running. */
  readonly background?: boolean
}

export class Request {
  readonly payload: Payload
  readonly effect: Effect
  readonly key: string | Uint8Array | undefined
  readonly impatient: boolean
  readonly promise: Promise<Reply[]>
  /** Number of failed attempts. Updated by the router. */
  failures = 0
  /**
   * The error of the last failed attempt. If the request times out, the timeout error mentions it.
   */
  lastError: Error | null = null
  /** True once the request has been redirected with MOVED or ASK. */
  redirected = false
  /** The position in `PendingRequests`. */
  pendingIndex = -1
  /** Called once when the promise is settled. */
  onSettled: (() => void) | null = null

  readonly #expected: number
  readonly #signal: AbortSignal | undefined
  readonly #timer: Timer
  readonly #onAbort = (): void => this.fail(new AbortError(this.#signal?.reason, this.touched))
  #replies: Reply[] = []
  /** True while the request was sent and waits for its reply. */
  #sent = false
  /** True once the operating system may have accepted a whole command of this attempt. */
  #flushed = false
  /** True if an earlier attempt may have been executed. */
  #mayHaveRun = false
  #settled = false
  #resolve!: (replies: Reply[]) => void
  #reject!: (error: Error) => void

  constructor(options: RequestOptions) {
    const { clock, timeoutMs, signal } = options
    this.payload = options.payload
    this.effect = options.effect
    this.key = options.key
    this.impatient = options.impatient ?? false
    this.#expected = options.replies
    this.#signal = signal
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    const expire = (): void => {
      const waitingFor = this.#sent ? 'the response' : 'a connection'
      this.fail(new TimeoutError(timeoutMs, waitingFor, this.touched, this.lastError ?? undefined))
    }
    // Only the timer of a request keeps the process running; sockets do not. So the process can
    // exit when no call is in progress, even with open connections.
    this.#timer = clock.after(timeoutMs, expire, options.background !== true)
    if (signal?.aborted) this.#onAbort()
    else signal?.addEventListener('abort', this.#onAbort, { once: true })
  }

  get settled(): boolean {
    return this.#settled
  }

  /** Whether the request may have changed something if it fails now. */
  get touched(): Touched {
    return this.effect !== 'read' && (this.#mayHaveRun || this.#sent) ? 'maybe' : 'no'
  }

  /**
   * True if the request can be retried safely: it is idempotent, or no earlier attempt can have
   * been executed.
   */
  get repeatable(): boolean {
    return this.effect !== 'once' || !this.#mayHaveRun
  }

  get hasSeveralCommands(): boolean {
    return this.#expected > 1
  }

  get replies(): readonly Reply[] {
    return this.#replies
  }

  sent(): void {
    this.#sent = true
    this.#flushed = false
    this.#replies = []
  }

  flushed(): void {
    this.#flushed = true
  }

  /**
   * Stores the reply to the request's next command. Returns true if all its commands now have a
   * reply.
   */
  take(reply: Reply): boolean {
    this.#replies.push(reply)
    if (this.#replies.length < this.#expected) return false
    this.#sent = false
    return true
  }

  /** Records that the connection was lost before the last reply. */
  interrupted(): void {
    this.#sent = false
    this.#mayHaveRun ||= this.#flushed
  }

  /**
   * Records that this attempt may have been executed, because the server has replied that it does
   * not know the outcome.
   */
  doubted(): void {
    this.#mayHaveRun = true
  }

  succeed(): void {
    if (this.#settle()) this.#resolve(this.#replies)
  }

  /**
   * Rejects the request with `error`. If the request is a write that may have been executed, the
   * caller must learn that. So the error is wrapped in an `OutcomeUnknownError`, unless it already
   * says that data may have changed.
   */
  fail(error: Error): void {
    const saysSo =
      error instanceof JackdawError &&
      (error.touched === 'yes' || (error.touched === 'maybe' && !(error instanceof ServerError)))
    const doubt = this.touched === 'maybe' && !saysSo
    if (this.#settle()) this.#reject(doubt ? new OutcomeUnknownError(error) : error)
  }

  #settle(): boolean {
    if (this.#settled) return false
    this.#settled = true
    this.#timer.cancel()
    this.#signal?.removeEventListener('abort', this.#onAbort)
    this.onSettled?.()
    return true
  }
}
