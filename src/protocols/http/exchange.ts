/**
 * Exchange: one request and its response. Every response is sent through this class, which counts
 * it, sets the common headers, and adds `Connection: close` while the server drains.
 */

import * as assert from 'node:assert/strict'
import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { Requester } from '../../cache/operation.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError } from '../../model/errors.ts'
import { Timing } from '../../model/timing.ts'
import type { RequestLog } from '../../observability/request-log.ts'
import type { UserCache } from '../requests/user-cache.ts'
import { connectionOf, loginOf } from './connection.ts'
import { errorBody, toCacheError } from './error-response.ts'
import type { HttpCounters, HttpRoute } from './http-stats.ts'
import { JSON_TYPE, TEXT_TYPE } from './request/media-type.ts'
import type { Parameter } from './request/parameter.ts'
import { keyOf, localTarget, prefixOf, Query } from './request/request-target.ts'

/** Above this size, copying costs more than a second write. */
const SMALL_BYTES = 4096

/** Browsers then ask for user and password, also for requests of `/docs` (RFC 7617). */
const CHALLENGE = 'Basic realm="Jackdaw", charset="UTF-8"'

/** Shared by all exchanges of a server. */
export interface ExchangeContext {
  readonly clock: Clock
  readonly logger: Logger
  readonly counters: HttpCounters
  readonly requests: RequestLog
  /** True after `drain()`. */
  draining: boolean
}

/** The part of a route that an exchange needs. */
export interface ExchangeRoute {
  readonly path: HttpRoute
  readonly parameters: readonly Parameter<unknown>[]
}

export class Exchange implements Requester {
  readonly context: ExchangeContext
  /** The route in metrics. */
  readonly route: HttpRoute
  readonly reply: FastifyReply
  readonly #route: ExchangeRoute | null
  readonly #timing: Timing
  #cache: UserCache | null = null
  #query: Query | null = null

  /** `route` is `null` if no route matched. */
  constructor(context: ExchangeContext, route: ExchangeRoute | null, reply: FastifyReply) {
    this.context = context
    this.route = route?.path ?? 'other'
    this.reply = reply
    this.#route = route
    this.#timing = new Timing(context.clock).start()
  }

  /** Path and query of the request, as the client sent them. */
  get target(): string {
    return localTarget(this.reply.request.raw.url ?? '')
  }

  get gone(): boolean {
    return connectionOf(this.reply.request.raw.socket).gone
  }

  /** The cache as the user may use it. */
  get cache(): UserCache {
    const { cache } = loginOf(this.reply.request.raw.socket)
    if (this.#cache?.user !== cache.user) this.#cache = cache.forRequest(this.#timing)
    return this.#cache
  }

  get isHead(): boolean {
    return this.reply.request.raw.method === 'HEAD'
  }

  /** Returns the key in the path. */
  key(maxKeyBytes: number): Buffer {
    return keyOf(this.target, prefixOf(this.route), maxKeyBytes)
  }

  /** Throws `QUERY_INVALID` if the query has a parameter that the route does not have. */
  refuseUnknownParameters(): void {
    if (!this.target.includes('?')) return
    this.#query ??= new Query(this.target)
    const known = (this.#route?.parameters ?? [])
      .filter((parameter) => parameter.in === 'query')
      .map(({ name }) => name)
    const unknown = this.#query.names.find((name) => !known.includes(name))
    if (unknown === undefined) return
    const hint = known.length === 0 ? 'this path has none' : `this path has ${known.join(', ')}`
    throw new CacheError('QUERY_INVALID', `there is no parameter ${JSON.stringify(unknown)}: ${hint}`)
  }

  /** Returns a parameter of the route, or `null` if the request does not have it. */
  parameter<T>(parameter: Parameter<T>): T | null {
    const text = this.text(parameter)
    return text === null ? null : parameter.parse(text)
  }

  /** Returns the decoded text of a parameter without validating it. */
  text(parameter: Parameter<unknown>): string | null {
    assert.ok(this.#route?.parameters.includes(parameter), `${parameter.name} is not documented for ${this.route}`)
    if (parameter.in === 'header') {
      const header = this.reply.request.headers[parameter.name.toLowerCase()]
      return header === undefined ? null : String(header)
    }
    this.#query ??= new Query(this.target)
    return this.#query.text(parameter.name)
  }

  header(name: string, value: string): this {
    this.reply.header(name, value)
    return this
  }

  send(status: number, type: string, body: Buffer | string): void {
    this.#announceClose()
    // Node writes a string together with the head, which halves the cost of a small response. JSON
    // is always UTF-8.
    const text = type === JSON_TYPE && body.length <= SMALL_BYTES ? body.toString() : body
    this.reply.code(status).header('content-type', type).send(text)
    this.#count(status)
  }

  sendText(status: number, text: string): void {
    this.send(status, TEXT_TYPE, text)
  }

  /** For responses without a body, such as 204 and 304. */
  sendNothing(status: number): void {
    this.#announceClose()
    this.reply.code(status).send()
    this.#count(status)
  }

  /**
   * Starts a response of unknown length. The caller writes the body to `reply.raw`, and ends or
   * destroys it.
   */
  beginStream(type: string): void {
    this.#announceClose()
    const headers = this.reply.header('content-type', type).getHeaders() as OutgoingHttpHeaders
    this.reply.hijack()
    this.reply.raw.writeHead(200, headers)
    this.#count(200)
  }

  fail(cause: unknown): void {
    const error = toCacheError(cause)
    if (error.code === 'INTERNAL')
      this.context.logger.error({ err: error.cause ?? error, route: this.route }, 'request failed')
    if (error.code === 'UNAUTHENTICATED') this.header('www-authenticate', CHALLENGE)
    this.send(error.row.http, JSON_TYPE, errorBody(error))
  }

  #announceClose(): void {
    if (this.context.draining) this.reply.header('connection', 'close')
  }

  #count(status: number): void {
    const { counters, requests } = this.context
    const { durationMs } = this.#timing.update()
    counters.count(this.route, status, durationMs / 1000)
    // Probes and pages do not use the cache. Top must not fill the slow log that it shows.
    if (this.#cache === null || this.route === '/top') return
    const { method, socket, headers } = this.reply.request.raw
    if (durationMs < requests.thresholdMs && !(requests.isTracing && 'traceparent' in headers)) return
    requests.add({
      protocol: 'http',
      command: `${method} ${this.route}`,
      key: this.#cache.firstKey,
      clientAddress: loginOf(socket).address,
      timing: this.#timing,
      status,
      headers,
    })
  }
}
