/** Request counters of the HTTP server. */
const HTTP_ROUTES = [
  '/',
  '/pipeline',
  '/multi-exec',
  '/get',
  '/get/{key}',
  '/set',
  '/search',
  '/delete',
  '/incr/{key}',
  '/v1/{key}',
  '/flush',
  '/invalidate',
  '/watch',
  '/keys',
  '/keys/{key}',
  '/v1/keys/{key}',
  '/v1/ping',
  '/v1/readiness',
  '/ready',
  '/live',
  '/cluster',
  '/register',
  '/register/{address}',
  '/openapi.json',
  '/docs',
  '/docs/{file}',
  '/console',
  '/console/{file}',
  '/console/overview',
  '/console/keys',
  '/console/value',
  '/console/explain',
  '/explain/{key}',
  '/top',
  'other',
] as const
/**
 * The label of a route in metrics: its path template, never the path of a request. `other` means
 * that no route matched.
 */
export type HttpRoute = (typeof HTTP_ROUTES)[number]

const STATUS_CLASSES = ['2xx', '3xx', '4xx', '5xx'] as const
export type StatusClass = (typeof STATUS_CLASSES)[number]

/**
 * Called once for each response, when its head is sent. `seconds` is the time since the request had
 * arrived completely, without its wait for a lease.
 */
export type ObserveRequest = (route: HttpRoute, status: number, seconds: number) => void

export interface HttpStats {
  readonly requestsTotal: Readonly<Record<HttpRoute, Readonly<Record<StatusClass, number>>>>
  /** Requests that were not valid HTTP or did not arrive in time. */
  readonly malformedTotal: number
  /**
   * The number of streamed responses that were aborted midway because the scan of the keys failed.
   */
  readonly brokenStreamsTotal: number
  readonly connections: number
  /** Connections rejected because of `maxClients`. */
  readonly refusedConnectionsTotal: number
}

export class HttpCounters {
  readonly #observe: ObserveRequest
  readonly #requests = Object.fromEntries(
    HTTP_ROUTES.map((route) => [route, { '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 }]),
  ) as Record<HttpRoute, Record<StatusClass, number>>
  brokenStreamsTotal = 0

  constructor(observe: ObserveRequest) {
    this.#observe = observe
  }

  count(route: HttpRoute, status: number, seconds: number): void {
    this.#requests[route][classOf(status)]++
    this.#observe(route, status, seconds)
  }

  stats(): Pick<HttpStats, 'requestsTotal' | 'brokenStreamsTotal'> {
    return { requestsTotal: this.#requests, brokenStreamsTotal: this.brokenStreamsTotal }
  }
}

function classOf(status: number): StatusClass {
  return status < 300 ? '2xx' : status < 400 ? '3xx' : status < 500 ? '4xx' : '5xx'
}
