/**
 * Call interceptor: wraps every gRPC call. It authorizes, counts and times the call, reports its
 * memory, and ends it if its request does not arrive in time.
 */

import {
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status,
} from '@grpc/grpc-js'
import { ABANDONED } from '../../cache/requester.ts'
import type { ResponseRoom } from '../../cache/response-room.ts'
import type { Clock } from '../../lib/clock.ts'
import { CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import type { RefusalLog } from '../../observability/refusal-log.ts'
import type { KeyOrder } from '../../requests/key-order.ts'
import type { WorkTicket } from '../../requests/work-limit.ts'
import type { AuthorizedCall, CallLogins } from './call-logins.ts'
import { CallMemory } from './call-memory.ts'
import type { Connection, Connections } from './connection.ts'
import { type GrpcCounters, methodOf } from './grpc-stats.ts'
import { CODE_KEY, statusOf } from './status.ts'

export interface InterceptorContext {
  readonly counters: GrpcCounters
  readonly clock: Clock
  readonly connections: Connections
  readonly logins: CallLogins
  readonly refusals: RefusalLog
  /**
   * How long a client may take to send the request of a call. Calls with a stream of requests have
   * no limit.
   */
  readonly requestTimeoutMs: number
}

type Method = Parameters<ServerInterceptor>[0]
type Listener = Parameters<ServerInterceptingCall['start']>[0]
type Status = Parameters<ServerInterceptingCall['sendStatus']>[0]

/**
 * The unary gRPC methods that only read. The distinction matters when a call is aborted because its
 * user has lost a permission: a read fails with the permission error, whereas a call that may have
 * written fails with `OUTCOME_UNKNOWN`.
 */
const READS = new Set(['/jackdaw.cache.v1.Cache/Get', '/jackdaw.cache.v1.Cache/GetMany'])
const DELETIONS = new Set(
  ['Delete', 'DeleteMany', 'DeleteLease', 'Invalidate', 'Flush'].map((name) => `/jackdaw.cache.v1.Cache/${name}`),
)

export function callInterceptor(context: InterceptorContext): ServerInterceptor {
  return (method, call) => new InterceptedCall(call, method, context)
}

class InterceptedCall extends ServerInterceptingCall implements AuthorizedCall {
  readonly #path: string
  readonly #isRequestStream: boolean
  readonly #isResponseStream: boolean
  readonly #mayWrite: boolean
  readonly #context: InterceptorContext
  readonly #connection: Connection | null
  readonly #memory: CallMemory
  readonly #startMs: number
  timing: Timing | null = null
  #stopWaiting = (): void => {}
  #metadata: Metadata | null = null
  #isExecuted = false
  #ended = false
  /** True while a response message is being sent to the client. */
  #sending = false
  /**
   * True if reading the next request of a stream waits until the previous response has been sent
   * (backpressure).
   */
  #readWaits = false

  constructor(call: ServerInterceptingCallInterface, method: Method, context: InterceptorContext) {
    super(call)
    this.#path = method.path
    this.#isRequestStream = method.requestStream
    this.#isResponseStream = method.responseStream
    this.#mayWrite = !method.responseStream && !READS.has(method.path)
    this.#context = context
    this.#connection = context.connections.get(call.getPeer())
    this.#memory = new CallMemory(call, this.#connection, method.responseStream)
    this.#startMs = context.clock.now()
    this.#connection?.callBegan(this.#startMs)
    if (!method.requestStream) this.#expectRequest()
  }

  get room(): ResponseRoom | null {
    return this.#memory.room
  }

  get order(): KeyOrder | null {
    return this.#connection?.order ?? null
  }

  get ticket(): WorkTicket | null {
    return this.#memory.ticket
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
        if (!this.#mayWrite || this.#connection === null) this.#execute(listener)
        else
          this.#connection.beforeWrite(DELETIONS.has(this.#path), (isAbandoned) => {
            if (isAbandoned) this.sendStatus(statusOf(ABANDONED))
            else this.#execute(listener)
          })
      },
      // grpc-js calls `onCancel` at the end of every call. If no status was sent before, the
      // client, the deadline or a closed connection has cancelled the call.
      onCancel: () => {
        this.#end(status.CANCELLED)
        listener.onCancel()
      },
    })
  }

  #execute(listener: Listener): void {
    this.#memory.execute(() => {
      if (this.#ended) return
      this.#isExecuted = true
      listener.onReceiveHalfClose()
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
    if (!this.#isResponseStream) this.ticket?.finish()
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
    this.ticket?.finish()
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
    // A watch of keys or of health stays open on purpose, so none of its time is latency.
    const ms = this.#path.endsWith('/Watch') ? 0 : clock.now() - this.#startMs - (this.timing?.blockedMs ?? 0)
    counters.count(methodOf(this.#path), code, ms / 1000)
  }
}
