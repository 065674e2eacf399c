/**
 * Exchange: the object through which a route sees the current request of a connection and sends its
 * response. The exchange checks the request, logs the client in, and calls the route. Every
 * response is sent through this class, so that it is counted in the metrics.
 *
 * A connection serves one request at a time and reuses one exchange for all of them. So once a
 * route has responded, it must no longer use the exchange, the exchange's `Operation`, or the
 * request body.
 */
import type { User } from '../../access/index.ts'
import { type Op, Operation, type Requester } from '../../cache/operation.ts'
import {
  ClientLogin,
  type ClientLoginParts,
  EACH_COMMAND,
  type Grant,
  type LoginDone,
} from '../../connections/client-login.ts'
import type { Room } from '../../connections/room-queue.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Logger } from '../../lib/logger.ts'
import type { Entry } from '../../model/entry.ts'
import { CacheError, type Done, type ErrorCode, publicCode } from '../../model/errors.ts'
import { Timing } from '../../model/timing.ts'
import type { FinishedRequest, RequestLog } from '../../observability/request-log.ts'
import { ErrorBoundary, rethrowIfFatal } from '../../requests/error-boundary.ts'
import type { UserCache } from '../../requests/user-cache.ts'
import type { HttpConnection } from './connection.ts'
import { commandErrorBody, errorBody, toCacheError } from './error-response.ts'
import type { HttpCounters, HttpRoute } from './http-stats.ts'
import { isPlainString, valueAsJson } from './json/json-text.ts'
import { JSON_TYPE, TEXT_TYPE } from './request/media-type.ts'
import { DATABASE, KEY_IN_QUERY, type Parameter, TTL } from './request/parameter.ts'
import { RequestGuard } from './request/request-guard.ts'
import { checkedKey, keyOf, localTarget, pathOf, Query } from './request/request-target.ts'
import { bodyOf, type CheckedRoute, refusalOfHead } from './request/route-check.ts'
import type { HttpRequest } from './wire/request.ts'

/**
 * The `WWW-Authenticate` header of a 401 response. `Basic` makes browsers ask for user and password
 * (RFC 7617), also for requests that the page `/docs` sends.
 */
const CHALLENGE = 'Basic realm="Jackdaw", charset="UTF-8"'
/**
 * A request is refused because of overload only after this time. Lower: clients that ignore
 * `Retry-After` send their bodies more often, and reading them takes time from useful work.
 */
const REFUSAL_DELAY_MS = 2000
const RETRY_AFTER_S = 1
const OVERLOAD_CODES: ReadonlySet<ErrorCode> = new Set(['BUSY', 'TOO_MUCH_INPUT'])
const UNKNOWN_HOST =
  'without a login, browsers are served only under an IP address, localhost and the names in the allowedHosts option: add this host name to it, or set a password'
const PUBLIC_NAME =
  'protected mode: without a password, this member is not served under a public name. Use localhost or an IP address, ' +
  'set a password (--password-file or --acl-file), or allow all clients with --protected-mode=off'

/**
 * The cost of a request in the work limit (`requests/work-limit.ts`):
 *
 * - `constant`: it uses at most one key, and never waits.
 * - A function returns an upper bound for the keys in the body. The handler is called once the
 *   limit has admitted them.
 * - `each step`: it runs commands, or requests to all members, and the limit admits each of them.
 */
export type RouteWork = 'constant' | 'each step' | ((body: Buffer) => number)

/** The fields of a route that an `Exchange` needs to check a request and call its handler. */
export interface ServedRoute extends CheckedRoute {
  /** The part of the path before its parameter. */
  readonly prefix: string
  readonly work: RouteWork
  readonly handle: (exchange: Exchange, body: Buffer) => void | Promise<void>
}

/** The services and settings that the exchanges of all connections of a server share. */
export interface ExchangeContext extends ClientLoginParts {
  readonly logger: Logger
  readonly counters: HttpCounters
  readonly requests: RequestLog
  readonly maxBodyBytes: number
  /**
   * Returns the route of a request. If no route matches, this function sends the response itself
   * and returns `null`.
   */
  readonly routeOf: (exchange: Exchange) => ServedRoute | null
}

export class Exchange implements Requester {
  readonly context: ExchangeContext
  readonly request: HttpRequest
  /** The path of the request, still percent-encoded. */
  path = ''
  /**
   * Catches exceptions in the callbacks of a route, so that they end only this request. The methods
   * of `cache` already wrap their callbacks in this boundary.
   */
  readonly boundary = new ErrorBoundary((error) => {
    // An unexpected exception closes the connection, because the route may still be using this
    // exchange and the body, which the next request would reuse.
    if (error instanceof CacheError) this.fail(error)
    else this.#connection.fail(error)
  })
  readonly #connection: HttpConnection
  readonly #login: ClientLogin
  readonly #guard = new RequestGuard()
  readonly #timing: Timing
  readonly #operation = new Operation()
  #route: ServedRoute | null = null
  #query: Query | null = null
  #cache: UserCache | null = null
  /**
   * The login result (user and permissions) that `#cache` was created for. `#cache` is the wrapper
   * of the cache that checks those permissions.
   */
  #grant: Grant | null = null
  #usesCache = false

  constructor(context: ExchangeContext, connection: HttpConnection) {
    this.context = context
    this.request = connection.request
    this.#connection = connection
    this.#login = new ClientLogin(context, 'http', connection.socket, this.boundary)
    this.#timing = new Timing(context.clock)
    connection.lossOfRights = () => (this.#route?.permission == null ? null : (this.#grant?.loss() ?? null))
  }

  /**
   * Starts handling a request. The connection calls this function when the request line and headers
   * have arrived.
   */
  readonly begin = (): void => {
    const { request, context } = this
    if (this.#connection.requests++ === 0) this.#connection.name = request.header('user-agent') ?? ''
    request.target = localTarget(request.target)
    this.path = pathOf(request.target)
    this.#route = this.#query = null
    this.#usesCache = false
    this.#timing.start()
    const refusal = this.#guard.refusalOf(request)
    if (refusal !== null) {
      // The connection closes after an ambiguous request, because the start of the next request is
      // unknown (request smuggling).
      if (refusal.code === 'REQUEST_INVALID') request.keepAlive = false
      this.fail(refusal)
      return
    }
    const route = context.routeOf(this)
    this.#route = route
    if (route === null) return
    if (route.permission !== null && context.access.isProtected && this.#guard.isPublicName) {
      this.fail(new CacheError('PERMISSION_DENIED', PUBLIC_NAME))
      return
    }
    const browserHost = this.#guard.browserHostOf(request)
    if (browserHost !== null && !context.access.servesBrowsersAt(browserHost)) {
      this.fail(new CacheError('FORBIDDEN', UNKNOWN_HOST))
      return
    }
    this.#login.authorize(request.header('authorization'), route.permission, this.#onLogin)
  }

  readonly #onLogin: LoginDone = (error) => {
    const route = this.#served
    const refusal = error ?? refusalOfHead(route, this.request)
    if (refusal !== null) {
      this.fail(refusal)
      return
    }
    if (route.permission !== null) this.#useLogin()
    if (route.method === 'GET') this.#handle(NO_BYTES)
    else this.#connection.readBody(this.context.maxBodyBytes, this.#onBody)
  }

  #useLogin(): void {
    const { grant } = this.#login
    if (grant === this.#grant && this.#cache?.database === 0) return
    this.#cache = grant.cache.forRequest(this.#timing, this.boundary, this.room, this.#connection.ticket)
    this.#grant = grant
  }

  readonly #onBody: Done<Buffer> = (error, body) => {
    // Restart the request's timer now that the body has arrived, so that a slow upload does not
    // count as a slow request.
    this.#timing.start()
    if (error === null) this.#handle(body)
    else this.fail(error)
  }

  #handle(body: Buffer): void {
    const route = this.#served
    try {
      if (route.permission !== null && this.path !== this.request.target) {
        this.#query = new Query(this.request.target, route.parameters)
        const database = this.#query.text(DATABASE.name)
        if (database !== null) this.#cache = this.cache.select(DATABASE.parse(database))
      }
      const content = bodyOf(route, this.request, body)
      if (typeof route.work !== 'function') this.#callRoute(content)
      else this.cache.whenAdmitted(route.work(content), () => this.#callRoute(content))
    } catch (error) {
      this.fail(error)
    }
  }

  #callRoute(body: Buffer): void {
    const handling = this.#served.handle(this, body)
    if (handling instanceof Promise) handling.catch((error) => this.fail(error))
  }

  get #served(): ServedRoute {
    if (this.#route === null) throw new Error('the request has no route')
    return this.#route
  }

  /** The path template of the route, as a label for metrics. `other` if no route matched. */
  get route(): HttpRoute {
    return this.#route?.path ?? 'other'
  }

  /** The part of the path that the parameter of the route matches, still percent-encoded. */
  get pathParameter(): string {
    return this.path.slice(this.#served.prefix.length)
  }

  /**
   * The underlying connection, for a route that reports its own memory use. Such a route must still
   * send its response through the exchange.
   */
  get connection(): HttpConnection {
    return this.#connection
  }

  /**
   * The user whose permissions apply to Redis commands. If no users are configured, only clients on
   * this machine may run administrative commands. A request whose `Host` is a public name counts as
   * remote even if it comes from this machine, because a local proxy or a web page may have sent
   * it.
   */
  get commandUser(): User {
    const { access } = this.context
    const remote = !access.configured && this.#guard.isPublicName ? access.anonymous(false) : null
    return remote ?? this.cache.user
  }

  get #hasCommands(): boolean {
    return this.#route?.permission === EACH_COMMAND
  }

  get gone(): boolean {
    return this.#connection.gone
  }

  hasGivenUp(): boolean {
    return this.#connection.hasGivenUp()
  }

  /**
   * The reservation of client memory for this request. It is released when the response has been
   * sent.
   */
  get room(): Room {
    return this.#connection.room
  }

  get isHead(): boolean {
    return this.request.method === 'HEAD'
  }

  /**
   * The cache, restricted to the permissions of the logged-in user. The object stays the same
   * during a request.
   */
  get cache(): UserCache {
    if (this.#cache === null) throw new Error(`${this.route} has no permission, so it has no user`)
    this.#usesCache = true
    return this.#cache
  }

  /** Returns the key in the path, or in the query if the path has none. Throws `KEY_INVALID`. */
  key(maxBytes: number = this.context.cache.limits.maxKeyBytes): Buffer {
    if (this.#served.prefix === '') return checkedKey(Buffer.from(this.text(KEY_IN_QUERY) ?? ''), maxBytes)
    return keyOf(this.pathParameter, maxBytes)
  }

  /** Returns an operation on the key of the request. Each call reuses the same object. */
  operation(code: Op): Operation {
    return this.#operation.reset(code).setKey(this.key())
  }

  /** Returns a parameter of the route, or `null` if the request does not have it. */
  parameter<T>(parameter: Parameter<T>): T | null {
    const text = this.text(parameter)
    return text === null ? null : parameter.parse(text)
  }

  /**
   * Returns the TTL of a write, or `null`. `Cache-Control: max-age` does not count, because
   * `fetch` and proxies add that header by themselves.
   */
  ttlMs(): number | null {
    return this.parameter(TTL)
  }

  /** Returns the decoded text of a parameter without validating it. */
  text(parameter: Parameter<unknown>): string | null {
    if (!this.#served.parameters.includes(parameter))
      throw new Error(`${parameter.name} is not documented for ${this.route}`)
    if (parameter.in === 'header') return this.request.header(parameter.name) ?? null
    return this.#query?.text(parameter.name) ?? null
  }

  header(name: string, value: string): this {
    this.#connection.header(name, value)
    return this
  }

  /** Sends a complete response. `body` is copied, so the caller may reuse it. */
  send(status: number, type: string, body: Buffer | string): void {
    this.#count(status)
    this.#connection.respond(status, type, typeof body === 'string' ? Buffer.from(body) : body)
  }

  /** Sends the value of an entry as JSON. */
  sendJson(entry: Entry): void {
    this.#count(200)
    if (isPlainString(entry)) this.#connection.respond(200, JSON_TYPE, entry.valueBytes(), '"')
    else this.#connection.respond(200, JSON_TYPE, valueAsJson(entry))
  }

  sendText(status: number, text: string): void {
    this.send(status, TEXT_TYPE, text)
  }

  /** Sends a response without a body, such as 204 or 304. */
  sendNothing(status: number): void {
    this.#count(status)
    this.#connection.respond(status, null, NO_BYTES)
  }

  /** Starts a response of unknown length, which the caller must end or destroy. */
  beginStream(type: string): ResponseStream {
    this.#count(200)
    this.#connection.beginStream(type)
    return this.#connection
  }

  /** `stop` is called if the connection closes before the response has ended. */
  onAbort(stop: () => void): void {
    this.#connection.onAbort = stop
  }

  fail(cause: unknown): void {
    rethrowIfFatal(cause)
    const error = toCacheError(cause)
    if (!OVERLOAD_CODES.has(error.code)) {
      this.sendError(error)
      return
    }
    this.#connection.dropRequest()
    const send = (): void => this.sendError(error)
    this.context.clock.after(REFUSAL_DELAY_MS - this.#timing.update().durationMs, this.boundary.around(send))
  }

  /** Sends an error response at once. Routes call `fail`, unless they build their own `body`. */
  sendError(error: CacheError, body?: string): void {
    if (error.code === 'INTERNAL')
      this.context.logger.error({ err: error.cause ?? error, route: this.route }, 'request failed')
    if (error.code === 'UNAUTHENTICATED') this.header('www-authenticate', CHALLENGE)
    if (OVERLOAD_CODES.has(error.code)) this.header('retry-after', String(RETRY_AFTER_S))
    if (error.code !== 'KEY_NOT_FOUND') this.#reportRefusal(error)
    this.send(error.row.http, JSON_TYPE, body ?? (this.#hasCommands ? commandErrorBody(error) : errorBody(error)))
  }

  #reportRefusal({ code, reason }: CacheError): void {
    const route = this.#route
    const { name } = this.#connection
    // A 404 or 401 response to a browser is routine: browsers request icons that do not exist, and
    // they send a password only after they have received a 401.
    const isBrowsing = (code === 'UNAUTHENTICATED' || code === 'ROUTE_NOT_FOUND') && name.startsWith('Mozilla/')
    this.context.requests.refusals.add({
      protocol: 'http',
      command: route === null ? '' : `${route.method} ${route.path}`,
      isUnknown: route === null,
      code: publicCode(code),
      reason,
      isRoutine: isBrowsing || code === 'PRECONDITION_FAILED',
      clientAddress: this.#login.address,
      clientName: name,
    })
  }

  #count(status: number): void {
    const { counters, requests } = this.context
    const { request, route } = this
    const { durationMs, blockedMs } = this.#timing.update()
    counters.count(route, status, (durationMs - blockedMs) / 1000)
    const key = this.#cache?.firstKey ?? null
    // Drop the reference to the request's first key. The key can be a view of the request body,
    // which would then stay in memory while the connection is idle.
    if (this.#cache !== null) this.#cache.firstKey = null
    // The slow log and traces omit requests that do not use the cache, such as probes. They also
    // omit `/top`, which would fill the slow log that it shows.
    if (!this.#usesCache || route === '/top') return
    const traceparent = requests.isTracing ? request.header('traceparent') : undefined
    if ((durationMs < requests.thresholdMs || this.#hasCommands) && traceparent === undefined) return
    const finished: FinishedRequest = {
      protocol: 'http',
      command: `${request.method} ${route}`,
      key,
      clientAddress: this.#login.address,
      timing: this.#timing,
      status,
      headers: { traceparent, tracestate: request.header('tracestate') },
    }
    // Do not add a request with Redis commands to the slow log, because each of its commands gets
    // its own entry there. Only trace it.
    if (this.#hasCommands) requests.trace(finished)
    else requests.add(finished)
  }
}

export type ResponseStream = Pick<HttpConnection, 'write' | 'endStream' | 'destroy'>
