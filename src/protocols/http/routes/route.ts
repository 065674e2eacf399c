/**
 * Route: one path and method as data. The server finds and validates requests with these
 * definitions, and generates the `Allow` header and the OpenAPI document from them.
 *
 * Every GET route also supports HEAD, and every path supports OPTIONS, without rows of their own.
 * URLs in responses are relative, because an ingress may serve the routes under a path prefix.
 */

import type { Cache } from '../../../cache/cache.ts'
import type { Permission } from '../../../connections/client-login.ts'
import type { ErrorCode } from '../../../model/errors.ts'
import type { KeyWatches } from '../../../requests/key-watches.ts'
import type { LeaseReads } from '../../../requests/lease-reads.ts'
import type { Exchange, RouteWork } from '../exchange.ts'
import type { HttpRoute } from '../http-stats.ts'
import type { Parameter, Schema } from '../request/parameter.ts'

export type Method = 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'

/** Media type, schema and example of a body. */
export interface Content {
  readonly type: string
  readonly schema: Schema
  readonly example?: unknown
}

export interface RouteBody {
  readonly description: string
  /**
   * Whether the body is bytes unless its `Content-Type` is JSON. Other bodies are read as JSON
   * whatever their type, because tools such as curl and fortio send a type of their own.
   */
  readonly isRaw?: boolean
  /**
   * The body formats that the OpenAPI document shows. List only one if possible, because code
   * generators handle several formats badly.
   */
  readonly contents: readonly Content[]
  readonly required: boolean
}

export interface RouteResponse {
  readonly status: number
  readonly description: string
  readonly contents: readonly Content[]
  /** Description of each header of this response. */
  readonly headers?: Readonly<Record<string, string>>
}

/**
 * Serves one request. A handler may throw, or reject with, `CacheError`. `body` is empty for a
 * route without a body.
 */
export type Handler = (exchange: Exchange, body: Buffer) => void | Promise<void>

export interface Route {
  readonly method: Method
  /** The path template, also used in metrics. `{key}` matches the rest of the path. */
  readonly path: Exclude<HttpRoute, 'other'>
  /** The permission that the user must have, or `null` if the route needs no login. */
  readonly permission: Permission | null
  readonly operationId: string
  readonly tag: string
  /** Whether the route serves only the console, and so is left out of the documentation. */
  readonly isUnlisted?: boolean
  /** The title of the route in the OpenAPI document: one sentence without a full stop. */
  readonly summary: string
  readonly description?: string
  readonly parameters: readonly Parameter<unknown>[]
  readonly body?: RouteBody
  readonly responses: readonly RouteResponse[]
  /**
   * The errors that are specific to this route, for the OpenAPI document. openapi.ts adds the
   * errors that every route can return, and those of the route's parameters.
   */
  readonly errors: readonly ErrorCode[]
  readonly work: RouteWork
  readonly handle: Handler
}

export interface ReadyState {
  readonly ok: boolean
  /** Why the member is not ready, as one sentence for the body of the response. */
  readonly reason: string
}

/** The services and settings of the member that route handlers depend on. */
export interface RouteParts {
  /**
   * The parts of the cache that hold no keys. Handlers reach keys through `Exchange.cache`, which
   * checks the permissions of the user.
   */
  readonly cache: Pick<Cache, 'limits' | 'topology' | 'nowMs'>
  /** The routes for Redis commands. They are passed in, so HTTP does not import the Redis layer. */
  readonly commandRoutes: readonly Route[]
  readonly leases: Pick<LeaseReads, 'read'>
  readonly watches: Pick<KeyWatches, 'start'>
  readonly ready: () => ReadyState
  /**
   * Calls `done` with the state of the cluster for the console, within two seconds. The result
   * includes the metric samples of the sampling intervals after number `afterStep`, or all samples
   * if it is 0.
   */
  readonly overview: (afterStep: number, done: (overview: object) => void) => void
  /** Calls `done` with the report of `GET /top` for the whole cluster. */
  readonly top: (done: (report: object) => void) => void
  /** Maximum size of the response that a search or a read of several keys builds in memory. */
  readonly outputBufferLimitBytes: number
}

/** Errors of every route that reads from the cache. */
export const CACHE_ERRORS: readonly ErrorCode[] = ['TRY_AGAIN', 'BUSY', 'PARTITIONED', 'INTERNAL']
/** Errors of every route that changes the cache. */
export const CHANGE_ERRORS: readonly ErrorCode[] = [...CACHE_ERRORS, 'OUTCOME_UNKNOWN', 'DISK_FAILING']
/** Errors of every route that writes keys and supports `ack`. */
export const WRITE_ERRORS: readonly ErrorCode[] = [...CHANGE_ERRORS, 'NO_REPLICAS', 'NOT_CONFIRMED']
/** Additional errors of every route with a body. */
export const BODY_ERRORS: readonly ErrorCode[] = [
  'BODY_INVALID',
  'BODY_TOO_LARGE',
  'MEDIA_TYPE_UNSUPPORTED',
  'REQUEST_TIMEOUT',
]

/** References to schemas that openapi.ts defines. */
export const ANY_JSON: Schema = { $ref: '#/components/schemas/Json' }
export const BINARY: Schema = { type: 'string', format: 'binary' }
export const COMMAND: Schema = { $ref: '#/components/schemas/Command' }
export const REPLY: Schema = { $ref: '#/components/schemas/Reply' }
export const PAIRS: Schema = { $ref: '#/components/schemas/Pairs' }

/** Returns the `Allow` header for these methods. */
export function allowOf(methods: Iterable<Method>): string {
  const all = [...methods].flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : [method]))
  return [...all, 'OPTIONS'].join(', ')
}
