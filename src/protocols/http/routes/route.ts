/**
 * Route: one path and method as data. The server finds and validates requests with these rows,
 * and generates the `Allow` header and the OpenAPI document from them.
 *
 * Every GET route also supports HEAD, and every path supports OPTIONS, without rows of their own.
 */

import type { Cache } from '../../../cache/cache.ts'
import type { ErrorCode } from '../../../model/errors.ts'
import type { CommandContext } from '../../commands/command-context.ts'
import type { Permission } from '../../connections/client-login.ts'
import type { KeyWatches } from '../../requests/key-watches.ts'
import type { LeaseReads } from '../../requests/lease-reads.ts'
import type { Exchange } from '../exchange.ts'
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
   * The accepted media types in lower case. The first one is the default. `DEFAULT_BODY_TYPES` are
   * accepted, too.
   */
  readonly types: readonly [string, ...string[]]
  /** The documented formats. Generated clients work best with a single one. */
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

/** May throw, or reject with, `CacheError`. `body` is empty for a route without a body. */
export type Handler = (exchange: Exchange, body: Buffer) => void | Promise<void>

export interface Route {
  readonly method: Method
  /** The path template, also used in metrics. `{key}` matches the rest of the path. */
  readonly path: Exclude<HttpRoute, 'other'>
  /** `null`: the route needs no login. */
  readonly permission: Permission | null
  readonly operationId: string
  readonly tag: string
  /** A sentence without a full stop. */
  readonly summary: string
  readonly description?: string
  readonly parameters: readonly Parameter<unknown>[]
  readonly body?: RouteBody
  readonly responses: readonly RouteResponse[]
  /** In addition to `EVERY_ROUTE` and the errors of the parameters. */
  readonly errors: readonly ErrorCode[]
  readonly handle: Handler
}

export interface ReadyState {
  readonly ok: boolean
  /** One sentence for the response. */
  readonly reason: string
}

/** What the handlers use. */
export interface RouteParts {
  /** `Exchange.cache` has the keys, as the user may use them. */
  readonly cache: Pick<Cache, 'limits' | 'topology' | 'nowMs'>
  /** For the routes of Redis commands. */
  readonly commands: CommandContext
  readonly leases: Pick<LeaseReads, 'read'>
  readonly watches: Pick<KeyWatches, 'start'>
  readonly ready: () => ReadyState
  /**
   * Calls `done` with the state of the cluster for the console, within two seconds. The history
   * begins after a step, 0 for all of it.
   */
  readonly overview: (afterStep: number, done: (overview: object) => void) => void
  /** Calls `done` with the report of `GET /top` for the whole cluster. */
  readonly top: (done: (report: object) => void) => void
  /** Maximum size of unread responses for each connection. */
  readonly outputBufferLimitBytes: number
}

/** Errors of every route that reads from the cache. */
export const CACHE_ERRORS: readonly ErrorCode[] = ['TRY_AGAIN', 'BUSY', 'INTERNAL']
/** Errors of every route that changes the cache. */
export const CHANGE_ERRORS: readonly ErrorCode[] = [...CACHE_ERRORS, 'OUTCOME_UNKNOWN', 'PARTITIONED']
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
