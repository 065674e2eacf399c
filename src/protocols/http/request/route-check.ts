/** Route check: refuses headers and bodies that the route of a request cannot honour. */

import type { Permission } from '../../../connections/client-login.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { CacheError } from '../../../model/errors.ts'
import type { HttpRoute } from '../http-stats.ts'
import type { HttpRequest } from '../wire/request.ts'
import { LEASE, LEASE_TOKEN } from './lease.ts'
import { JSON_FORM, mediaTypeOf } from './media-type.ts'
import { CACHE_TAG, IF_MATCH, IF_NONE_MATCH, type Parameter } from './parameter.ts'

/** The part of a `Route` against which requests are checked. */
export interface CheckedRoute {
  readonly method: string
  readonly path: HttpRoute
  readonly permission: Permission | null
  readonly parameters: readonly Parameter<unknown>[]
  readonly body?: { readonly isRaw?: boolean }
}

/**
 * The headers that change the meaning of a read or a write. A request is refused if it has one that
 * its route does not support, because ignoring it would, for example, drop the condition or the
 * tags of a write. `If-None-Match` is not listed for reads, because browsers and proxies add it on
 * their own, and a full response is correct too.
 */
const READ_HEADERS: readonly Parameter<unknown>[] = [IF_MATCH, LEASE]
const WRITE_HEADERS: readonly Parameter<unknown>[] = [IF_MATCH, IF_NONE_MATCH, LEASE, LEASE_TOKEN, CACHE_TAG]

const BYTE_ORDER_MARK = Buffer.from('\ufeff')
/**
 * Matches the bodies that count as empty, because some HTTP libraries send `{}` or `null` with
 * every POST.
 */
const EMPTY_JSON = /^(?:\{\}|null)?$/

/**
 * Returns the error for request headers that the route cannot honour, or `null` if the request may
 * proceed.
 */
export function refusalOfHead(route: CheckedRoute, request: HttpRequest): CacheError | null {
  const { method, parameters, body } = route
  for (const header of method === 'GET' ? READ_HEADERS : WRITE_HEADERS) {
    if (request.header(header.name) === undefined || parameters.includes(header)) continue
    const name = header.name.toLowerCase()
    return new CacheError('REQUEST_INVALID', `this route does not support the ${name} header: see /docs`)
  }
  if (body === undefined) return null
  if ((request.header('content-encoding')?.toLowerCase() ?? 'identity') !== 'identity') {
    return new CacheError('MEDIA_TYPE_UNSUPPORTED', 'send the body without a content encoding')
  }
  // A partial write is refused (RFC 9110, section 14.5), because the part would replace the whole
  // value.
  if (request.header('content-range') !== undefined) {
    return new CacheError('REQUEST_INVALID', 'Content-Range is not supported: send the whole value in one request')
  }
  return null
}

/**
 * Returns the body without a byte order mark, which some Windows tools write before JSON (RFC 8259,
 * section 8.1). Throws `BODY_INVALID` if a route that takes no body has received one. Ignoring it
 * would be dangerous: a client could send a prefix to `POST /flush`, and lose all keys.
 */
export function bodyOf({ body: expected }: CheckedRoute, request: HttpRequest, body: Buffer): Buffer {
  if (body.length === 0) return body
  if (expected === undefined) {
    if (EMPTY_JSON.test(body.toString('latin1', 0, 5))) return NO_BYTES
    throw new CacheError('BODY_INVALID', 'this route takes no body: see /docs for its parameters')
  }
  if (body[0] !== BYTE_ORDER_MARK[0] || !BYTE_ORDER_MARK.equals(body.subarray(0, 3))) return body
  const isJson = expected.isRaw !== true || mediaTypeOf(request.header('content-type')) === JSON_FORM
  return isJson ? body.subarray(3) : body
}
