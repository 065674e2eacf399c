/**
 * The HTTP server: all routes (see route.ts) on Fastify, over the connections that `Listener`
 * accepts. It parses requests, calls the cache and formats responses.
 *
 * Handlers use callbacks instead of promises, and values are copied once. Fastify's parsers for
 * queries, bodies and parameters are not used, because keys and values may be any bytes.
 *
 * A stop has two steps. After `drain()`, all requests are still served, but each response says
 * `Connection: close`, so that clients and proxies reconnect elsewhere. `close()` accepts no more
 * connections and finishes the current requests.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import type { AccessControl } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError } from '../../model/errors.ts'
import { RequestLog } from '../../observability/request-log.ts'
import type { ClientMemory } from '../connections/client-memory.ts'
import type { ClientTls } from '../connections/client-tls.ts'
import { stopListening } from '../connections/stop-listening.ts'
import { KeyWatches } from '../requests/key-watches.ts'
import { LeaseReads } from '../requests/lease-reads.ts'
import { connectionOf, loginOf } from './connection.ts'
import { errorResponse, toCacheError, toParseError } from './error-response.ts'
import { Exchange, type ExchangeContext } from './exchange.ts'
import { HttpCounters, type HttpStats, type ObserveRequest } from './http-stats.ts'
import { Listener } from './listener.ts'
import { BodyReader } from './request/body-reader.ts'
import { LEASE, LEASE_TOKEN } from './request/lease.ts'
import { DEFAULT_BODY_TYPES, JSON_FORM, mediaTypeOf } from './request/media-type.ts'
import { CACHE_TAG, IF_MATCH, IF_NONE_MATCH } from './request/parameter.ts'
import { isPublicName, refusalOf } from './request/request-guard.ts'
import { pathOf } from './request/request-target.ts'
import { patternOf, type ReadyState, type Route, type RouteBody, type RouteParts } from './routes/route.ts'
import { RouteTable } from './routes/route-table.ts'

export interface HttpServerOptions {
  readonly access: AccessControl
  readonly cache: Cache
  readonly clock: Clock
  readonly logger: Logger
  /** Shared by the protocol servers of a member. Default: a log for this server alone. */
  readonly requests?: RequestLog
  readonly observe: ObserveRequest
  /** Called by `/ready` and `/v1/readiness`. Must be fast and must not throw. */
  readonly ready: () => ReadyState
  /** See `RouteParts.overview`. */
  readonly overview: RouteParts['overview']
  readonly top: RouteParts['top']
  /** Version of Jackdaw, for `/openapi.json`. */
  readonly version: string
  /** Requests for the paths of the admin port are told its number. */
  readonly adminPort: number
  /** Larger bodies are rejected with 413. In base64, a value takes 4/3 of its size. */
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
  /**
   * If this many bytes of responses wait for a client that does not read, its requests are not
   * executed. One more response may be added.
   */
  readonly outputBufferLimitBytes: number
}

/**
 * Time limit for the head of a request and for the whole request, as a multiple of the idle
 * timeout. Node uses the smaller of its two settings for the head and the larger one for the
 * request. It measures the first one from the start of the connection, so the limit must exceed the
 * idle timeout of proxies, which keep unused connections.
 */
const REQUEST_SHARE = 1.05
/**
 * Time limit without any traffic on a connection, as a multiple of the idle timeout. It applies to
 * clients that do not read. It is longer than the detection of late requests, so that their clients
 * receive an error.
 */
const INACTIVITY_SHARE = 1.2
/**
 * Interval of the checks for late requests: this value, or a share of the idle timeout if that is
 * shorter.
 */
const TIMEOUT_CHECK_MS = 5_000
const CHECK_SHARE = 0.05
/** After the listener is closed, requests may still arrive on idle connections. */
const LINGER_MS = 500
/** For the other headers and the rest of the request line. */
const HEADER_BYTES = 16 * 1024
/** Maximum length of a percent-encoded byte. */
const PERCENT_ENCODED_BYTES = 3

const PUBLIC_NAME =
  'protected mode: without a password, this member is not served under a public name. Use localhost or an IP address, ' +
  'set a password (--password-file or --acl-file), or let everybody in with --protected-mode=off'
/** Paths that people and tools try on this port. */
const ADMIN_PATH = /^\/(metrics|healthz?|livez|readyz|startupz)$/
const BYTE_ORDER_MARK = Buffer.from('\ufeff')
/** Some libraries send this with every POST. */
const EMPTY_JSON = /^(?:\{\}|null)?$/

export class HttpServer {
  readonly #options: HttpServerOptions
  readonly #clock: Clock
  readonly #context: ExchangeContext
  readonly #counters: HttpCounters
  readonly #leases: LeaseReads
  readonly #watches: KeyWatches
  readonly #routes: RouteTable
  readonly #listener: Listener
  readonly #app: FastifyInstance

  constructor(options: HttpServerOptions) {
    const { clock, logger, clientMemory, maxClients, tls, requests = new RequestLog(clock) } = options
    this.#options = options
    this.#clock = clock
    this.#counters = new HttpCounters(options.observe)
    this.#context = { clock, logger, requests, counters: this.#counters, draining: false }
    this.#leases = new LeaseReads(options.cache, clock)
    this.#watches = new KeyWatches(options)
    this.#routes = new RouteTable({ ...options, leases: this.#leases, watches: this.#watches }, options.version)
    this.#listener = new Listener({ context: this.#context, loginParts: options, clientMemory, maxClients, tls })
    this.#app = this.#build()
  }

  /** Returns the port. Port 0 selects a free one. Rejects if the port is taken. */
  async listen(host: string, port: number): Promise<number> {
    await this.#app.listen({ host, port })
    return (this.#app.server.address() as AddressInfo).port
  }

  /** Closes connections after their next response. New connections are still accepted. */
  drain(): void {
    this.#context.draining = true
  }

  /**
   * Accepts no more connections, finishes current requests, and aborts the rest after `graceMs`.
   */
  async close(graceMs: number): Promise<void> {
    this.drain()
    this.#leases.close()
    this.#watches.close()
    const deadline = this.#clock.after(graceMs, () => this.#app.server.closeAllConnections())
    await this.#answerLast(Math.min(LINGER_MS, graceMs / 2))
    await this.#app.close()
    deadline.cancel()
  }

  /**
   * Stops listening, and serves open connections until all have closed or `lingerMs` has passed.
   */
  #answerLast(lingerMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.after(lingerMs, resolve)
      void stopListening(this.#app.server).then(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  /** Counters since the start. */
  stats(): HttpStats {
    return this.#counters.stats()
  }

  /** Size of the responses that clients have not read. O(connections). */
  get outputBytes(): number {
    return this.#listener.outputBytes
  }

  get #requestMs(): number {
    return Math.ceil(this.#options.idleTimeoutMs * REQUEST_SHARE)
  }

  get #inactivityMs(): number {
    return Math.ceil(this.#options.idleTimeoutMs * INACTIVITY_SHARE)
  }

  get #checkMs(): number {
    return Math.min(TIMEOUT_CHECK_MS, Math.ceil(this.#options.idleTimeoutMs * CHECK_SHARE))
  }

  #build(): FastifyInstance {
    const { cache, maxBodyBytes } = this.#options
    const app: FastifyInstance = fastify({
      serverFactory: (handler) => this.#server(handler as (request: IncomingMessage, response: ServerResponse) => void),
      bodyLimit: maxBodyBytes,
      return503OnClosing: false,
      exposeHeadRoutes: false,
      routerOptions: {
        maxParamLength: cache.limits.maxKeyBytes * PERCENT_ENCODED_BYTES,
        querystringParser: () => ({}),
      },
      clientErrorHandler: (error, socket) => this.#refuseInput(error, socket),
      frameworkErrors: (error, _request, reply) => new Exchange(this.#context, null, reply).fail(error),
    })
    app.server.on('checkContinue', (request, response) => continueUnlessTooLarge(app, maxBodyBytes, request, response))
    app.server.on('checkExpectation', (request, response) => app.server.emit('request', request, response))
    app.removeAllContentTypeParsers()
    app.addContentTypeParser('*', (request, _payload, done) =>
      new BodyReader(request.raw, connectionOf(request.raw.socket), maxBodyBytes, done).start(),
    )
    app.addHook('onRequest', (request, reply, next) => {
      const refusal = refusalOf(request.raw)
      if (refusal !== null) this.#refuse(refusal, reply)
      else if (request.is404) this.#refuseRoute(request, reply)
      else next()
    })
    app.setNotFoundHandler((request, reply) => this.#refuseRoute(request, reply))
    for (const { path, methods, others } of this.#routes.paths) {
      for (const route of methods.values()) this.#register(app, route)
      // Without this route, a request with another method could match a less specific path.
      const refuse = (request: FastifyRequest, reply: FastifyReply): void => this.#refuseRoute(request, reply)
      app.route({ method: others, url: patternOf(path), onRequest: refuse, handler: refuse })
    }
    return app
  }

  #server(handler: (request: IncomingMessage, response: ServerResponse) => void): Server {
    const { cache, idleTimeoutMs } = this.#options
    const options = {
      keepAliveTimeout: idleTimeoutMs,
      // Node's own error response has no body. `refusalOf` checks the header instead.
      requireHostHeader: false,
      requestTimeout: this.#requestMs,
      headersTimeout: this.#requestMs,
      connectionsCheckingInterval: this.#checkMs,
      maxHeaderSize: HEADER_BYTES + cache.limits.maxKeyBytes * PERCENT_ENCODED_BYTES,
    }
    const server = createServer(options, handler)
    server.setTimeout(this.#inactivityMs)
    this.#listener.attach(server)
    return server
  }

  #register(app: FastifyInstance, route: Route): void {
    const unsupported = unsupportedHeadersOf(route)
    app.route({
      method: route.method === 'GET' ? ['GET', 'HEAD'] : [route.method],
      url: patternOf(route.path),
      onRequest: (request, reply, next) => {
        const { raw, headers } = request
        if (route.permission !== null && this.#options.access.isProtected && isPublicName(headers.host ?? '')) {
          new Exchange(this.#context, route, reply).fail(new CacheError('PERMISSION_DENIED', PUBLIC_NAME))
          return
        }
        loginOf(raw.socket).authorize(headers.authorization, route.permission, (error) => {
          const refusal = error ?? (route.body === undefined ? null : refusalOfType(route.body, request))
          if (refusal === null) next()
          else new Exchange(this.#context, route, reply).fail(refusal)
        })
      },
      errorHandler: (error, request, reply) => this.#refuseBody(route, error, request, reply),
      handler: (request, reply) => {
        const exchange = new Exchange(this.#context, route, reply)
        try {
          if (route.permission !== null) exchange.refuseUnknownParameters()
          for (const name of unsupported) {
            if (name in request.headers)
              throw new CacheError('REQUEST_INVALID', `this route does not support the header ${name}: see /docs`)
          }
          const handling = route.handle(exchange, bodyOf(route, request))
          if (handling instanceof Promise) handling.catch((error) => exchange.fail(error))
        } catch (error) {
          exchange.fail(error)
        }
      },
    })
  }

  /**
   * Sends the error of `refusalOf`. After an ambiguous request, the rest of the input is ignored,
   * because it could belong to another client's request.
   */
  #refuse(refusal: CacheError, reply: FastifyReply): void {
    const exchange = new Exchange(this.#context, null, reply)
    if (refusal.code === 'REQUEST_INVALID') exchange.header('connection', 'close')
    exchange.fail(refusal)
  }

  /** Responds if the path or the method does not exist, without waiting for the body. */
  #refuseRoute(request: FastifyRequest, reply: FastifyReply): void {
    const exchange = new Exchange(this.#context, null, reply)
    const allow = this.#routes.allowAt(pathOf(exchange.target))
    const hint = `metrics and health checks are on the admin port (${this.#options.adminPort || 'see the log'}): /metrics, /livez, /readyz`
    if (allow === null)
      exchange.fail(
        new CacheError('ROUTE_NOT_FOUND', ADMIN_PATH.test(exchange.target) ? hint : 'there is no such path'),
      )
    else if (request.method === 'OPTIONS') exchange.header('allow', allow).sendNothing(204)
    else exchange.header('allow', allow).fail(new CacheError('METHOD_NOT_ALLOWED', `this path supports ${allow}`))
  }

  /** Called for errors before the handler runs. Only reading the body can fail there. */
  #refuseBody(route: Route, cause: unknown, request: FastifyRequest, reply: FastifyReply): void {
    const error = toCacheError(cause)
    // If the server closed the connection while the client still sends, the connection would be
    // reset and the response lost. So Node reads and drops the rest of the body, within the
    // request's time limit. A client that waits for `100 Continue` sends no body, so its connection
    // may be closed.
    if ((error.code === 'BODY_TOO_LARGE' || error.code === 'TOO_MUCH_INPUT') && request.headers.expect === undefined)
      reply.removeHeader('connection')
    new Exchange(this.#context, route, reply).fail(error)
  }

  /**
   * Handles input that is not a valid request or arrives too late. Node cannot continue after it,
   * so the connection is closed. The current response is finished first if it needs no more input.
   */
  #refuseInput(cause: Error & { code?: string }, socket: Socket): void {
    const connection = connectionOf(socket)
    const { response } = connection
    connection.ignoreInput()
    if (cause.code === 'ECONNRESET' || !socket.writable || !connection.used) socket.destroy()
    else if (response === null) this.#hangUp(cause, socket)
    else if (response.writableEnded || isRead(response.req)) response.once('close', () => this.#hangUp(cause, socket))
    else if (response.headersSent) socket.destroy()
    else this.#hangUp(cause, socket)
  }

  #hangUp(cause: Error, socket: Socket): void {
    if (!socket.writable) return
    this.#counters.malformedTotal++
    socket.end(errorResponse(toParseError(cause)))
    socket.destroySoon()
  }
}

/**
 * Returns `null` if the body may be read. A request without a content type gets the first type of
 * the route, because Fastify requires one.
 */
function refusalOfType({ types }: RouteBody, { raw, headers }: FastifyRequest): CacheError | null {
  const encoding = headers['content-encoding'] ?? 'identity'
  if (encoding.toLowerCase() !== 'identity')
    return new CacheError('MEDIA_TYPE_UNSUPPORTED', 'send the body as it is, without a content encoding')
  const type = mediaTypeOf(headers['content-type'])
  if (type === '') raw.headers['content-type'] = types[0]
  else if (![...DEFAULT_BODY_TYPES, ...types].includes(type)) {
    return new CacheError('MEDIA_TYPE_UNSUPPORTED', `send ${types.join(' or ')}, or no content type`)
  }
  return null
}

/**
 * Returns the headers that a route must refuse. If it ignored them, a write would lose its
 * condition or its tags. A read may ignore conditions, which browsers and proxies send.
 */
function unsupportedHeadersOf({ method, parameters }: Route): string[] {
  const headers = method === 'GET' ? [LEASE] : [IF_MATCH, IF_NONE_MATCH, LEASE, LEASE_TOKEN, CACHE_TAG]
  return headers.filter((header) => !parameters.includes(header)).map(({ name }) => name.toLowerCase())
}

/**
 * Returns the body without a byte order mark, which some Windows tools write before JSON (RFC 8259,
 * section 8.1). Throws `BODY_INVALID` if the route has no body: `POST /flush` with a prefix in the
 * body would delete all keys.
 */
function bodyOf({ body: expected }: Route, { body, headers }: FastifyRequest): Buffer {
  if (!Buffer.isBuffer(body)) return NO_BYTES
  if (expected === undefined) {
    if (EMPTY_JSON.test(body.toString('latin1', 0, 5))) return NO_BYTES
    throw new CacheError('BODY_INVALID', 'this route has no body: see /docs for its parameters')
  }
  const isJson = expected.types[0] === JSON_FORM || mediaTypeOf(headers['content-type']) === JSON_FORM
  return isJson && BYTE_ORDER_MARK.equals(body.subarray(0, 3)) ? body.subarray(3) : body
}

function continueUnlessTooLarge(
  app: FastifyInstance,
  maxBodyBytes: number,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  if (!(Number(request.headers['content-length']) > maxBodyBytes)) response.writeContinue()
  app.server.emit('request', request, response)
}

/** The response to a GET does not need the request's body. */
function isRead({ complete, method }: IncomingMessage): boolean {
  return complete || method === 'GET' || method === 'HEAD'
}
