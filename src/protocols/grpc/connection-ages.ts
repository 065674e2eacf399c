/**
 * Connection ages: the first call on a connection that has reached its age makes the server send
 * GOAWAY, so that the client opens a new connection. Calls in progress continue. A call that
 * crosses the GOAWAY is not executed, and the client repeats it (RFC 9113, section 6.8).
 *
 * Node.js cannot announce a GOAWAY and still accept calls, and it cannot ping after one. So some
 * connections stay:
 *
 * - Proxies cannot repeat a call, so their connections get no GOAWAY.
 * - Libraries cannot repeat a large call, so each one restarts the age of its connection.
 * - grpc-js drops a connection when a ping fails, also in a client. So a connection gets no GOAWAY
 *   during a call that can last long. The option `grpc.max_connection_age_ms` would cut such calls.
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2'
import type { Metadata, ServerInterceptingCall, ServerInterceptor } from '@grpc/grpc-js'
import type { Clock } from '../../lib/clock.ts'

/** The libraries for Go and C keep 256 KiB of a call, including its headers, to repeat it. */
const MAX_REPEATABLE_BYTES = 200 * 1024
const PROXY_HEADERS = ['x-forwarded-for', 'x-forwarded-proto']
const WAITING_METHOD = '/jackdaw.cache.v1.Cache/GetLease'

export interface CallInternals extends ServerInterceptingCall {
  readonly stream: ServerHttp2Stream
  readonly metadata: Metadata
}

interface Age {
  endMs: number
  longCalls: number
}

/**
 * Returns an interceptor that only observes calls. It must be the first one, which gets the call of
 * grpc-js. The age of a connection counts from its first call.
 */
export function ageInterceptor(clock: Clock, ageMs: () => number): ServerInterceptor {
  const ages = new WeakMap<Http2Session, Age>()
  const newAge = (): Age => ({ endMs: clock.now() + ageMs(), longCalls: 0 })
  return (method, observed) => {
    const call = observed as CallInternals
    const { stream, metadata } = call
    const { session } = stream
    if (session === undefined) return call
    const age = ages.getOrInsertComputed(session, newAge)
    let requestBytes = 0
    stream.on('data', (frame: Buffer) => {
      requestBytes += frame.length
      if (requestBytes > MAX_REPEATABLE_BYTES) age.endMs = clock.now() + ageMs()
    })
    if (method.responseStream || method.path === WAITING_METHOD) {
      age.longCalls++
      stream.once('close', () => age.longCalls--)
    }
    if (age.longCalls > 0 || clock.now() < age.endMs) return call
    if (PROXY_HEADERS.some((name) => metadata.get(name).length > 0)) return call
    session.ping = pretendPing
    session.close()
    return call
  }
}

/** Reports success to grpc-js, which would otherwise cut the last calls of a closed session. */
function pretendPing(done: unknown): boolean {
  queueMicrotask(() => (done as (error: null) => void)(null))
  return true
}
