/**
 * Call watch: an interceptor for all calls. It counts and measures them, reports their memory, and
 * ends a call if its request does not arrive in time.
 */
import {
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status,
} from '@grpc/grpc-js'
import type { ResponseRoom } from '../../cache/response-room.ts'
import type { Clock } from '../../lib/clock.ts'
import { CacheError } from '../../model/errors.ts'
import type { RefusalLog } from '../../observability/refusal-log.ts'
import type { AuthorizedCall, CallLogins } from './call-logins.ts'
import { CallMemory } from './call-memory.ts'
import type { Connections } from './connection.ts'
import { type GrpcCounters, methodOf } from './grpc-stats.ts'
import { CODE_KEY, statusOf } from './status.ts'

export interface InterceptorContext {
  readonly counters: GrpcCounters
  readonly clock: Clock
  readonly connections: Connections
  readonly logins: CallLogins
  readonly refusals: RefusalLog
  /** For calls with a single request message. Streams of requests have no limit. */
  readonly requestTimeoutMs: number
}

type Method = Parameters<ServerInterceptor>[0]
type Listener = Parameters<ServerInterceptingCall['start']>[0]
type Status = Parameters<ServerInterceptingCall['sendStatus']>[0]

/** Methods with a single response and without side effects. */
const READS = new Set(['/jackdaw.cache.v1.Cache/Get', '/jackdaw.cache.v1.Cache/GetMany'])

export function callInterceptor(context: InterceptorContext): ServerInterceptor {
  return (method, call) => new InterceptedCall(call, method, context)
}

class InterceptedCall extends ServerInterceptingCall implements AuthorizedCall {
  readonly #path: string
  readonly #isRequestStream: boolean
  readonly #isResponseStream: boolean
  readonly #mayWrite: boolean
  readonly #context: InterceptorContext
  readonly #memory: CallMemory
  readonly #startMs: number
  #stopWaiting = (): void => {}
  #metadata: Metadata | null = null
  #isExecuted = false
  #ended = false
  /** A message is being sent to the client. */
  #sending = false
  /** The next request of a stream is read when the response to the last one has been sent. */
  #readWaits = false

  constructor(call: ServerInterceptingCallInterface, method: Method, context: InterceptorContext) {
    super(call)
    this.#path = method.path
    this.#isRequestStream = method.requestStream
    this.#isResponseStream = method.responseStream
    this.#mayWrite = !method.responseStream && !READS.has(method.path)
    this.#context = context
    this.#memory = new CallMemory(call, context.connections.get(call.getPeer()), method.responseStream)
    this.#startMs = context.clock.now()
    if (!method.requestStream) this.#expectRequest()
  }

  get room(): ResponseRoom | null {
    return this.#memory.room
  }

  override start(listener: Listener): void {
    super.start({
      onReceiveMetadata: (metadata) => {
        if (this.#ended) return
        this.#metadata = metadata
        this.#context.logins.authorize(this, this.#path, this.getPeer(), metadata, (error) => {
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
        this.#memory.execute(() => {
          if (this.#ended) return
          this.#isExecuted = true
          listener.onReceiveHalfClose()
        })
      },
      // Also called after the status. Called alone if the client, its deadline or its connection
      // ended the call.
      onCancel: () => {
        this.#end(status.CANCELLED)
        listener.onCancel()
      },
    })
  }

  revoke(loss: CacheError): void {
    const isInDoubt = this.#isExecuted && this.#mayWrite
    this.sendStatus(statusOf(isInDoubt ? new CacheError('OUTCOME_UNKNOWN', loss.message) : loss))
  }

  override startRead(): void {
    if (this.#sending && this.#isRequestStream) this.#readWaits = true
    else this.#memory.startRead()
  }

  override sendMessage(message: unknown, callback: () => void): void {
    if (this.#ended) return
    this.#sending = true
    super.sendMessage(message, () => {
      this.#sending = false
      this.#memory.reportOutput()
      callback()
      if (!this.#readWaits) return
      this.#readWaits = false
      this.#memory.startRead()
    })
    this.#memory.reportOutput()
    if (!this.#isResponseStream) this.room?.release()
  }

  override sendStatus(sent: Status): void {
    if (this.#ended) return
    this.#end(sent.code)
    if (sent.code !== status.OK) this.#reportRefusal(sent)
    super.sendStatus(sent)
  }

  #reportRefusal({ metadata, details }: Status): void {
    const [code] = metadata?.get(CODE_KEY) ?? []
    if (code === undefined || code === 'key_not_found') return
    this.#context.refusals.add({
      protocol: 'grpc',
      command: methodOf(this.#path),
      code: String(code),
      reason: details,
      isRoutine: code === 'precondition_failed',
      clientAddress: this.getPeer(),
    })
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
    this.#memory.end()
    this.#stopWaiting()
    const { counters, clock, logins } = this.#context
    if (this.#metadata !== null) logins.ended(this.#metadata)
    counters.count(methodOf(this.#path), code, (clock.now() - this.#startMs) / 1000)
  }
}
