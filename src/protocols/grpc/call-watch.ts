/**
 * Call watch: an interceptor for all calls. It counts and measures them, reports their memory, and
 * ends a call if its request does not arrive in time.
 */
import assert from 'node:assert/strict'
import type { ServerHttp2Stream } from 'node:http2'
import {
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status,
} from '@grpc/grpc-js'
import type { Clock } from '../../lib/clock.ts'
import { CacheError } from '../../model/errors.ts'
import type { CallLogins } from './call-logins.ts'
import type { CallMemory, Connections } from './connection.ts'
import { type GrpcCounters, methodOf } from './grpc-stats.ts'
import { statusOf } from './status.ts'

export interface WatchContext {
  readonly counters: GrpcCounters
  readonly clock: Clock
  readonly connections: Connections
  readonly logins: CallLogins
  /** For calls with a single request message. Streams of requests have no limit. */
  readonly requestTimeoutMs: number
}

type Method = Parameters<ServerInterceptor>[0]
type Listener = Parameters<ServerInterceptingCall['start']>[0]
type Status = Parameters<ServerInterceptingCall['sendStatus']>[0]

export function watchCalls(context: WatchContext): ServerInterceptor {
  return (method, call) => new WatchedCall(call, method, context)
}

class WatchedCall extends ServerInterceptingCall {
  readonly #path: string
  readonly #isRequestStream: boolean
  readonly #context: WatchContext
  readonly #memory: CallMemory
  readonly #startMs: number
  #stopWaiting = (): void => {}
  #ended = false
  /** A message is being sent to the client. */
  #sending = false
  /** The next request of a stream is read when the response to the last one has been sent. */
  #readWaits = false

  constructor(call: ServerInterceptingCallInterface, method: Method, context: WatchContext) {
    super(call)
    // grpc-js has no public API for the amount of unread output.
    const { stream } = call as unknown as { readonly stream?: ServerHttp2Stream }
    assert(stream !== undefined, 'grpc-js keeps the stream of a call elsewhere')
    this.#path = method.path
    this.#isRequestStream = method.requestStream
    this.#context = context
    this.#memory = context.connections.begin(stream, call.getPeer(), method.responseStream)
    this.#startMs = context.clock.now()
    if (!method.requestStream) this.#expectRequest()
  }

  override start(listener: Listener): void {
    super.start({
      onReceiveMetadata: (metadata) => {
        this.#context.logins.authorize(this.#path, this.getPeer(), metadata, (error) => {
          if (this.#ended) return
          if (error === null) listener.onReceiveMetadata(metadata)
          else this.sendStatus(statusOf(error))
        })
      },
      onReceiveMessage: (message) => {
        if (this.#isRequestStream) this.#memory.releaseInput()
        listener.onReceiveMessage(message)
      },
      onReceiveHalfClose: () => {
        this.#stopWaiting()
        this.#memory.execute(() => listener.onReceiveHalfClose())
      },
      // Also called after the status. Called alone if the client, its deadline or its connection
      // ended the call.
      onCancel: () => {
        this.#end(status.CANCELLED)
        listener.onCancel()
      },
    })
  }

  override startRead(): void {
    if (this.#sending && this.#isRequestStream) this.#readWaits = true
    else super.startRead()
  }

  override sendMessage(message: unknown, callback: () => void): void {
    this.#sending = true
    super.sendMessage(message, () => {
      this.#sending = false
      this.#memory.reportOutput()
      callback()
      if (!this.#readWaits) return
      this.#readWaits = false
      super.startRead()
    })
    this.#memory.reportOutput()
  }

  override sendStatus(sent: Status): void {
    this.#end(sent.code)
    this.#memory.releaseInput()
    super.sendStatus(sent)
  }

  #expectRequest(): void {
    const { clock, counters, requestTimeoutMs } = this.#context
    const timer = clock.after(requestTimeoutMs, () => {
      counters.timeoutsTotal++
      this.sendStatus(
        statusOf(new CacheError('REQUEST_TIMEOUT', 'the client did not send the complete request in time')),
      )
    })
    this.#stopWaiting = () => timer.cancel()
  }

  #end(code: number): void {
    if (this.#ended) return
    this.#ended = true
    this.#stopWaiting()
    const { counters, clock } = this.#context
    counters.count(methodOf(this.#path), code, (clock.now() - this.#startMs) / 1000)
  }
}
