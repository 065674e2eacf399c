/**
 * Call limit: bounds the gRPC calls of all connections together. Each call takes memory from its
 * first frame on, before the work limit or any handler can refuse it.
 *
 * While too many calls are open, a connection that starts another call is limited to its share of
 * the calls, through `SETTINGS_MAX_CONCURRENT_STREAMS`. Clients queue the rest. A call that is
 * already on its way is refused by HTTP/2 itself, and the client may repeat it (RFC 9113, sections
 * 5.1.2 and 8.7).
 */
import type { Http2Session, ServerHttp2Stream } from 'node:http2'
import type { ServerInterceptingCall, ServerInterceptor } from '@grpc/grpc-js'
import { type Clock, coalesced } from '../../lib/clock.ts'
import { CALL_BYTES } from './call-memory.ts'

/** Maximum number of calls at a time on one connection. Clients queue further calls. */
export const MAX_CONCURRENT_CALLS = 100
/** The limits per connection are lifted once usage has stayed at or below half for this long. */
const CALM_MS = 2000

/**
 * Returns an interceptor that only observes calls. It must be the first interceptor, because only
 * that one gets grpc-js's own call object. The calls take at most about `limitBytes`: half of it
 * before connections are limited, and half divided among the connections.
 */
export function callLimitInterceptor(clock: Clock, limitBytes: number, connections: () => number): ServerInterceptor {
  const maxCalls = limitBytes / 2 / CALL_BYTES
  /** Streams such as `Watch` may never end, so they do not use up a connection's share. */
  const streams = new WeakMap<Http2Session, number>()
  const limited = new Set<Http2Session>()
  let calls = 0
  let peakCalls = 0
  const checkLater = coalesced(clock, CALM_MS, () => {
    for (const session of limited) {
      if (!session.destroyed && peakCalls > maxCalls / 2) continue
      limited.delete(session)
      if (!session.destroyed) session.settings({ maxConcurrentStreams: MAX_CONCURRENT_CALLS })
    }
    peakCalls = calls
    if (limited.size > 0) checkLater()
  })
  return (method, observed) => {
    const call = observed as ServerInterceptingCall & { readonly stream: ServerHttp2Stream }
    const { session } = call.stream
    if (session === undefined) return call
    const count = (delta: number): void => {
      calls += delta
      if (method.responseStream) streams.set(session, (streams.get(session) ?? 0) + delta)
    }
    count(1)
    call.stream.once('close', () => count(-1))
    peakCalls = Math.max(peakCalls, calls)
    if (calls <= maxCalls || limited.has(session)) return call
    const share = Math.ceil(maxCalls / connections()) + (streams.get(session) ?? 0)
    session.settings({ maxConcurrentStreams: Math.min(share, MAX_CONCURRENT_CALLS) })
    limited.add(session)
    checkLater()
    return call
  }
}
