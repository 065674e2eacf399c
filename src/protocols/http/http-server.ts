/**
 * The HTTP server: all routes (see routes/route.ts) on one port. `HttpListener` has the sockets,
 * and each connection has an `Exchange` that calls the routes.
 */
import type { AccessControl } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import type { ClientMemory } from '../../connections/client-memory.ts'
import type { ClientTls } from '../../connections/client-tls.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError } from '../../model/errors.ts'
import { RequestLog } from '../../observability/request-log.ts'
import { KeyWatches } from '../../requests/key-watches.ts'
import { LeaseReads } from '../../requests/lease-reads.ts'
import { Exchange, type ServedRoute } from './exchange.ts'
import { HttpCounters, type HttpStats, type ObserveRequest } from './http-stats.ts'
import { HttpListener } from './listener.ts'
import { JSON_TYPE } from './request/media-type.ts'
import type { ReadyState, RouteParts } from './routes/route.ts'
import { RouteTable } from './routes/route-table.ts'

export interface HttpServerOptions {
  readonly access: AccessControl
  readonly cache: Cache
  readonly commandRoutes: RouteParts['commandRoutes']
  readonly clock: Clock
  readonly logger: Logger
  /**
   * The slow log, traces and log of refused commands that all protocol servers of a member share.
   * Default: a log for this server alone.
   */
  readonly requests?: RequestLog
  readonly observe: ObserveRequest
  /** Returns the readiness for `/ready` and `/v1/readiness`. Must be fast and must not throw. */
  readonly ready: () => ReadyState
  /** Provides the state of the cluster for the first page of the console. */
  readonly overview: RouteParts['overview']
  readonly top: RouteParts['top']
  /** Version of Jackdaw, for `/openapi.json`. */
  readonly version: string
  /**
   * The number of the admin port. If a client requests a path such as `/metrics` on the client
   * port, the 404 response points it to the admin port.
   */
  readonly adminPort: number
  /**
   * Maximum size of a request body. A larger one is rejected with 413. A value in base64 needs 4/3
   * of its size.
   */
  readonly maxBodyBytes: number
  readonly clientMemory: ClientMemory
  readonly tls?: ClientTls | undefined
  /** Maximum number of connections. Further ones receive a 503 response and are closed. */
  readonly maxClients: number
  /**
   * How long a connection without a request stays open, in ms. It should exceed the idle timeout of
   * proxies, commonly up to 90 s. Otherwise a proxy may send a request on a connection that this
   * server closes.
   */
  readonly idleTimeoutMs: number
  /** Returns the age after which a new connection ends with its next response. Default: never. */
  readonly connectionAgeMs?: () => number
  /** Maximum size of the response that a search or a read of several keys builds in memory. */
  readonly outputBufferLimitBytes: number
}

/**
 * The bytes that a request head may use in addition to the key, for the headers and the rest of the
 * request line.
 */
const HEADER_BYTES = 16 * 1024
/** Percent-encoding turns one byte of a key into at most this many bytes. */
const PERCENT_ENCODED_BYTES = 3
/** Paths of metrics and probes that are often requested on the client port by mistake. */
const ADMIN_PATH = /^\/(metrics|healthz?|livez|readyz|startupz)$/

/** The clients of Upstash show the error of these paths only if it is a string. */
const UPSTASH_SUBSCRIPTION = /^\/p?subscribe\//

export class HttpServer {
  readonly #adminPort: number
  readonly #counters: HttpCounters
  readonly #leases: LeaseReads
  readonly #watches: KeyWatches
  readonly #routes: RouteTable
  readonly #listener: HttpListener

  constructor(options: HttpServerOptions) {
    const { cache, clock, requests = new RequestLog(clock) } = options
    this.#adminPort = options.adminPort
    this.#counters = new HttpCounters(options.observe)
    this.#leases = new LeaseReads(cache, clock, options.logger)
    this.#watches = new KeyWatches(options)
    this.#routes = new RouteTable({ ...options, leases: this.#leases, watches: this.#watches }, options.version)
    const context = { ...options, requests, counters: this.#counters, routeOf: this.#routeOf }
    this.#listener = new HttpListener({
      ...options,
      maxHeadBytes: HEADER_BYTES + cache.limits.maxKeyBytes * PERCENT_ENCODED_BYTES,
      handlerOf: (connection) => new Exchange(context, connection).begin,
    })
    options.access.onChange(() => this.#listener.renewUsers())
  }

  /**
   * Starts listening and returns the port. Port 0 selects a free one. Rejects if the port is taken.
   */
  listen(host: string, port: number): Promise<number> {
    return this.#listener.listen(host, port)
  }

  /** Closes connections after their next response. New connections are still accepted. */
  drain(): void {
    this.#listener.drain()
  }

  /** Accepts no more connections, finishes current requests, and aborts them after `graceMs`. */
  close(graceMs: number): Promise<void> {
    this.drain()
    this.#leases.close()
    this.#watches.close()
    return this.#listener.close(graceMs)
  }

  /** Returns the counters since the start of the server. */
  stats(): HttpStats {
    return { ...this.#counters.stats(), ...this.#listener.stats() }
  }

  /** The total bytes of responses that clients have not read yet. O(connections). */
  get outputBytes(): number {
    return this.#listener.outputBytes
  }

  readonly #routeOf = (exchange: Exchange): ServedRoute | null => {
    const { method } = exchange.request
    const found = this.#routes.find(exchange.path)
    const route = found?.methods.get(method === 'HEAD' ? 'GET' : method)
    if (route !== undefined) return route
    if (found === undefined && UPSTASH_SUBSCRIPTION.test(exchange.path)) {
      exchange.send(404, JSON_TYPE, '{"error":"ERR subscriptions are not supported over HTTP: use the Redis port"}')
    } else if (found === undefined) {
      exchange.fail(new CacheError('ROUTE_NOT_FOUND', `there is no such path. ${this.#hintFor(exchange)}`))
    } else if (method === 'OPTIONS') {
      exchange.header('allow', found.allow).sendNothing(204)
    } else {
      const { allow } = found
      const reason = `this path supports ${allow}. ${this.#hintFor(exchange)}`
      exchange.header('allow', allow).fail(new CacheError('METHOD_NOT_ALLOWED', reason))
    }
    return null
  }

  /** Returns advice for a request that matches no route. */
  #hintFor({ path, request }: Exchange): string {
    if (request.method === 'DELETE' || path.startsWith('/delete/')) return 'To delete one key, use DELETE /v1/{key}'
    if (path === '/get') return 'To read one key, use GET /get/{key}'
    if (!ADMIN_PATH.test(path)) return '/docs lists all routes'
    const port = this.#adminPort || 'see the log'
    return `This port has /live and /ready, and the admin port (${port}) has /metrics, /livez and /readyz`
  }
}
