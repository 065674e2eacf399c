/**
 * Probe routes: liveness and readiness on the client port. Kubernetes uses the admin port instead.
 */
import type { Exchange } from '../exchange.ts'
import type { Content, Route, RouteParts } from './route.ts'

const text = (example: string): Content => ({ type: 'text/plain', schema: { type: 'string' }, example })

export function probeRoutes({ ready }: RouteParts): Route[] {
  const alive = (path: '/live' | '/v1/ping', operationId: string): Route => ({
    method: 'GET',
    path,
    permission: null,
    operationId,
    tag: 'probes',
    summary: 'Checks whether this member responds',
    parameters: [],
    responses: [{ status: 200, description: 'The member responds.', contents: [text('OK')] }],
    errors: [],
    work: 'constant',
    handle: (exchange) => exchange.sendText(200, 'OK'),
  })
  const readiness = (path: '/ready' | '/v1/readiness', operationId: string): Route => ({
    method: 'GET',
    path,
    permission: null,
    operationId,
    tag: 'probes',
    summary: 'Checks whether this member is ready',
    parameters: [],
    responses: [
      {
        status: 200,
        description:
          'The assigned slots are in sync, as far as they fit after a failover, and the member is not stopping.',
        contents: [text('OK')],
      },
      {
        status: 503,
        description: 'The member is not ready. The body has the reason.',
        contents: [text('draining: this member is stopping')],
      },
    ],
    errors: [],
    work: 'constant',
    handle: (exchange) => sendReadiness(exchange, ready),
  })
  return [
    alive('/live', 'live'),
    alive('/v1/ping', 'ping'),
    readiness('/ready', 'ready'),
    readiness('/v1/readiness', 'readiness'),
  ]
}

function sendReadiness(exchange: Exchange, ready: RouteParts['ready']): void {
  const { ok, reason } = ready()
  if (ok) exchange.sendText(200, 'OK')
  else exchange.sendText(503, reason)
}
