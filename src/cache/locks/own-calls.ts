/**
 * Own calls: the calls between a holder and the primaries of its keys. A call to this member itself
 * reaches its handler at once, without an encoding, so that no caller needs a second path.
 */
import type { Context } from '../context.ts'
import { type Call, type CallDone, MemberCalls } from '../remote/member-calls.ts'

/** `from` is the name of the caller. */
type Handler<Q, R> = (request: Q, respond: (response: R) => void, from: string) => void

export class OwnCalls {
  readonly #context: Context
  readonly #calls: MemberCalls
  readonly #handlers = new Map<number, unknown>()

  constructor(context: Context) {
    this.#context = context
    this.#calls = new MemberCalls(context.calls)
  }

  /** If `isGated` is true for a request of another member, the response passes the reply gate. */
  handle<Q, R>(call: Call<Q, R>, handler: Handler<Q, R>, isGated?: (request: Q) => boolean): void {
    const { calls, ownership } = this.#context
    this.#handlers.set(call.kind, handler)
    calls.handle(call.kind, (from, body, respond) => {
      const request = call.request.decode(body)
      const answer = (response: R): void => {
        const send = (): void => respond?.(call.response.encode(response))
        if (isGated?.(request)) ownership.replyGate.after(send)
        else send()
      }
      handler(request, answer, from.name)
    })
  }

  /** `done` may be called synchronously. */
  call<Q, R>(name: string, call: Call<Q, R>, request: Q, timeoutMs: number, done: CallDone<R>): void {
    if (name !== this.#context.name()) this.#calls.call(name, call, request, timeoutMs, done)
    else (this.#handlers.get(call.kind) as Handler<Q, R>)(request, (response) => done(null, response), name)
  }
}
