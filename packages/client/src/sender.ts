/**
 * Sender: creates requests from commands and passes them to the router. It rejects invalid
 * arguments and options before anything is sent.
 */
import { MAX_TIMER_MS } from './clock.ts'
import type { ServerError } from './errors.ts'
import { checkKey, checkObject, checkSignal, checkWhole, refuseUnknown, type Settings } from './options.ts'
import { type Effect, Request } from './request.ts'
import { type Argument, encodeCommands, type Reply } from './resp.ts'
import { Router } from './router.ts'

/** Options of every call. */
export interface CallOptions {
  /**
   * Cancels the call, which rejects with `AbortError`. A command that was already sent may still be
   * executed.
   */
  readonly signal?: AbortSignal | undefined
  /** Time limit of the whole call. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined
}

export interface TtlOptions extends CallOptions {
  /** Milliseconds until the value expires. Default: it does not expire. */
  readonly ttlMs?: number | undefined
}

export interface WriteOptions extends TtlOptions {
  /**
   * The tags of the value, for `invalidateTags`: up to 64 tags of 1 to 255 bytes. They replace
   * those of the old value. Default: none.
   */
  readonly tags?: readonly (string | Uint8Array)[] | undefined
}

export type Command = readonly Argument[]

/** The properties of a request that the router needs. */
export interface Nature {
  readonly effect: Effect
  /**
   * The key by which the request is routed. It is set only if all commands of the request use this
   * one key.
   */
  readonly key?: string | Uint8Array
  /** If true, the request fails immediately instead of waiting for an unresponsive member. */
  readonly impatient?: boolean
}

export const READ: Nature = { effect: 'read' }

/** Maximum number of commands in one request. */
const MAX_COMMANDS = 65_536

export class Sender {
  readonly router: Router
  readonly #settings: Settings

  constructor(settings: Settings) {
    this.#settings = settings
    this.router = new Router(settings)
  }

  /** Returns the reply to one command. Rejects with `ServerError` if the reply is an error. */
  async one(command: Command, nature: Nature, options: CallOptions): Promise<Exclude<Reply, ServerError>> {
    const [reply] = await this.several([command], nature, options)
    return reply as Exclude<Reply, ServerError>
  }

  /**
   * Returns the replies to commands on one connection, in order. If there are several commands,
   * errors are part of the result. An error of a single command rejects the call.
   */
  async several(commands: readonly Command[], nature: Nature, options: CallOptions): Promise<Reply[]> {
    const { signal, timeoutMs = this.#settings.requestTimeoutMs, ...unknown } = checkObject(options)
    refuseUnknown(unknown)
    checkSignal(signal)
    if (nature.key !== undefined) checkKey(nature.key)
    checkWhole('timeoutMs', timeoutMs, 1, MAX_TIMER_MS)
    if (commands.length === 0) return []
    checkWhole('the number of commands', commands.length, 1, MAX_COMMANDS)
    const payload = encodeCommands(commands)
    const request = new Request({
      effect: nature.effect,
      key: nature.key,
      impatient: nature.impatient,
      payload,
      replies: commands.length,
      clock: this.#settings.clock,
      timeoutMs,
      signal,
    })
    this.router.submit(request)
    this.#report(String(commands[0]?.[0]), request)
    return request.promise
  }

  /** Tells `onCall` about a command that was not sent, because the server would refuse it. */
  reportUnsent(command: string, error: Error): void {
    const { onCall } = this.#settings
    // As for other calls, an exception of `onCall` does not reach the caller.
    void Promise.resolve().then(() => onCall?.({ command, durationMs: 0, error, retries: 0, retriedAfter: null }))
  }

  #report(command: string, request: Request): void {
    const { clock, onCall } = this.#settings
    if (onCall === null) return
    const startedMs = clock.now()
    const report = (error: Error | null): void =>
      onCall({
        command,
        durationMs: clock.now() - startedMs,
        error,
        retries: request.failures,
        retriedAfter: request.lastError,
      })
    request.promise.then(() => report(null), report)
  }
}
