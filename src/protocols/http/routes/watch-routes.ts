/** Watch routes: `/watch` sends the changes of keys as server-sent events (HTML standard, 9.2). */
import { isUtf8 } from 'node:buffer'
import { NO_BYTES } from '../../../lib/bytes.ts'
import type { Change } from '../../../requests/key-watches.ts'
import type { Exchange } from '../exchange.ts'
import { PREFIX } from '../request/parameter.ts'
import type { Route, RouteParts } from './route.ts'

const EVENT_STREAM = 'text/event-stream'
/** The heartbeat that keeps an idle stream open: a comment line, which `EventSource` ignores. */
const HEARTBEAT = ':\n'

export function watchRoutes(parts: RouteParts): Route[] {
  return [
    {
      method: 'GET',
      path: '/watch',
      permission: 'search',
      operationId: 'watch',
      tag: 'invalidation',
      summary: 'Streams key changes as server-sent events',
      description:
        'Each event has a `cause`: `set`, `delete`, `expire` or `evict` with a `key`, `invalidate` with a `prefix`, or `reset`. After `reset`, which is also the first event, any key may have changed. The response ends when the member stops or its users change. Then send the request again.',
      parameters: [PREFIX],
      responses: [
        {
          status: 200,
          description: 'The events. Read them as a stream.',
          contents: [
            { type: EVENT_STREAM, schema: { type: 'string' }, example: eventOf({ cause: 'set', key: 'user:7' }) },
          ],
        },
      ],
      errors: ['TRY_AGAIN'],
      work: 'constant',
      handle: (exchange) => watch(parts, exchange),
    },
  ]
}

function watch({ watches }: RouteParts, exchange: Exchange): void {
  const stop = watches.start(Buffer.from(exchange.parameter(PREFIX) ?? NO_BYTES), exchange.cache.user, {
    boundary: exchange.boundary,
    write: (changes, sent) => stream.write(Buffer.from(changes.map(eventOf).join('') || HEARTBEAT), sent),
    end: () => stream.endStream(),
  })
  exchange.onAbort(stop)
  // Close the connection when the event stream ends, so that the client's next request can reach
  // another member. The header `x-accel-buffering` stops nginx from buffering the events.
  exchange.request.keepAlive = false
  const stream = exchange
    .header('x-accel-buffering', 'no')
    .header('cache-control', 'no-store')
    .beginStream(EVENT_STREAM)
  if (!exchange.isHead) return
  stop()
  stream.endStream()
}

/**
 * Formats a change as a server-sent event. A key that is not UTF-8 produces no event, just as
 * searches leave it out. An invalidated prefix that is not UTF-8 is sent as the event `reset`,
 * because the prefix may end in the middle of a character and still match valid keys.
 */
function eventOf({ cause, key }: Change): string {
  const bytes = Buffer.from(key, 'latin1')
  const isText = isUtf8(bytes)
  if (cause === 'reset' || (cause === 'invalidate' && !isText)) return 'data: {"cause":"reset"}\n\n'
  return isText
    ? `data: ${JSON.stringify({ cause, [cause === 'invalidate' ? 'prefix' : 'key']: bytes.toString() })}\n\n`
    : ''
}
