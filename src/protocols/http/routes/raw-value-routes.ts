/**
 * Value routes: `/v1/{key}` reads and writes one value as the body of a message, and `/flush`
 * deletes all keys.
 *
 * The content type of a write only says whether the value is JSON, and is not stored. If a stored
 * value could be served as HTML or SVG, it could run scripts in the origin of the web console, with
 * the login of the console's user.
 *
 * The entity tag is the version of the value (see entity-tag.ts), so clients can make conditional
 * reads and writes.
 */

import { isUtf8 } from 'node:buffer'
import type { FlushResult } from '../../../cache/cache.ts'
import { Condition, ExpiryMode, Flag, Op, Operation } from '../../../cache/operation.ts'
import { promised } from '../../../cache/promises.ts'
import { releaseOf } from '../../../cache/stampede-leases.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { type Entry, NEVER, ValueKind } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import { formatVersion } from '../../../model/version.ts'
import type { LeaseDone } from '../../../requests/lease-reads.ts'
import { KEY_NOT_FOUND } from '../../../requests/user-cache.ts'
import type { Exchange } from '../exchange.ts'
import { readBodyValue } from '../json/json-pairs.ts'
import { writeIf } from '../request/conditional-write.ts'
import { formatEntityTag, meetsIfMatch, meetsIfNoneMatch, type Preconditions } from '../request/entity-tag.ts'
import { LEASE, LEASE_TOKEN } from '../request/lease.ts'
import { JSON_FORM, JSON_TYPE, mediaTypeOf, OCTETS_TYPE, TEXT_TYPE } from '../request/media-type.ts'
import {
  ACK,
  CACHE_TAG,
  DATABASE,
  IF_MATCH,
  IF_NONE_MATCH,
  KEEP,
  keyParameter,
  MAX_STALE,
  NEW_TTL,
  TTL,
} from '../request/parameter.ts'
import {
  ANY_JSON,
  BINARY,
  BODY_ERRORS,
  CHANGE_ERRORS,
  type Content,
  type Method,
  type Route,
  type RouteParts,
  type RouteResponse,
  WRITE_ERRORS,
} from './route.ts'

const OK: Content = { type: 'text/plain', schema: { type: 'string' }, example: 'OK' }
const TAG = { ETag: 'The version of the value: `"ms-counter-writer"`.' }
/**
 * The note in the OpenAPI document about keys that `/v1/{key}` cannot address, because their URL
 * belongs to another route.
 */
const RESERVED_PATHS_NOTE =
  'Encode a slash as `%2F`, because paths below `/v1/keys/` are other routes. The keys `ping` and `readiness` are at `/get/{key}` and `/keys/{key}`.'
const TTL_HEADER = 'x-jackdaw-ttl-ms'
const GONE: RouteResponse = { status: 204, description: 'The key no longer exists.', contents: [] }

export function rawValueRoutes(parts: RouteParts): Route[] {
  const { limits } = parts.cache
  const key = keyParameter(limits.maxKeyBytes, RESERVED_PATHS_NOTE)
  const shared = { path: '/v1/{key}', tag: 'texts' } as const
  const write = (method: Method, operationId: string, summary: string, content: Content): Route => ({
    ...shared,
    method,
    permission: 'set',
    operationId,
    summary,
    description:
      'The body replaces the old value, its TTL and its tags. With `Content-Type: application/json`, it is stored as JSON, as by `POST /set`. With any other media type, it is stored as bytes, and the type is not kept. `Content-Range` is refused. `PUT` and `POST` do the same. For generated clients, this document has one format for each: JSON for `PUT`, bytes for `POST`.',
    parameters: [key, DATABASE, TTL, CACHE_TAG, KEEP, ACK, IF_MATCH, IF_NONE_MATCH, LEASE_TOKEN],
    body: {
      description: `The value, at most ${limits.maxValueBytes} bytes.`,
      required: false,
      isRaw: true,
      contents: [content],
    },
    responses: [{ status: 200, description: 'The value was stored.', contents: [OK], headers: TAG }],
    errors: ['PRECONDITION_FAILED', 'VALUE_TOO_LARGE', 'OUT_OF_MEMORY', ...BODY_ERRORS, ...WRITE_ERRORS],
    work: 'constant',
    handle: (exchange, body) => put(parts, exchange, body, readBodyValue, writeIf),
  })
  const flushRoute = (method: Method, operationId: string): Route => ({
    method,
    path: '/flush',
    permission: 'flushall',
    operationId,
    tag: 'invalidation',
    summary: 'Deletes all keys in one database',
    parameters: [DATABASE],
    responses: [
      { status: 204, description: 'All keys were deleted.', contents: [] },
      {
        status: 200,
        description: '`unreached` lists members that did not respond. Keys that only they store may come back.',
        contents: [
          {
            type: 'application/json',
            schema: {
              type: 'object',
              required: ['unreached'],
              properties: { unreached: { type: 'array', items: { type: 'string' } } },
            },
            example: { unreached: ['jackdaw-2'] },
          },
        ],
      },
    ],
    errors: [...CHANGE_ERRORS, 'NOT_CONFIRMED'],
    work: 'each step',
    handle: (exchange) => flush(exchange),
  })
  return [
    {
      ...shared,
      method: 'GET',
      permission: 'get',
      operationId: 'getBytes',
      summary: 'Returns a value as it was written',
      description:
        'The content type is `application/json` for JSON, `text/plain` for strings, and `application/octet-stream` for strings that are not UTF-8. So a browser never runs a value as a page or a script.',
      parameters: [key, DATABASE, MAX_STALE, IF_MATCH, IF_NONE_MATCH, LEASE],
      responses: [
        {
          status: 200,
          description: 'The value.',
          contents: [
            { type: OCTETS_TYPE, schema: BINARY },
            { type: 'text/plain', schema: { type: 'string' }, example: 'a value' },
            { type: JSON_FORM, schema: ANY_JSON, example: { price: 6 } },
          ],
          headers: {
            ...TAG,
            [TTL_HEADER]: 'The remaining time to live in milliseconds. Absent if the value does not expire.',
            [LEASE_TOKEN.name]: 'The client has the lease, and should compute a new value.',
          },
        },
        { status: 304, description: 'The value has a version that `If-None-Match` lists.', contents: [], headers: TAG },
      ],
      errors: ['KEY_NOT_FOUND', 'PRECONDITION_FAILED', 'WRONG_TYPE', 'OUT_OF_MEMORY', ...CHANGE_ERRORS],
      work: 'constant',
      handle: (exchange) => get(parts, exchange),
    },
    write('PUT', 'putValue', 'Sets a key to JSON or bytes', {
      type: JSON_FORM,
      schema: ANY_JSON,
      example: { price: 6 },
    }),
    write('POST', 'postBytes', 'Same as `PUT`', { type: OCTETS_TYPE, schema: BINARY }),
    {
      ...shared,
      method: 'PATCH',
      permission: 'pexpire',
      operationId: 'patchTtl',
      summary: 'Changes the time to live of a value',
      parameters: [key, DATABASE, NEW_TTL, ACK, IF_MATCH, IF_NONE_MATCH],
      responses: [{ status: 204, description: 'The time to live was changed.', contents: [], headers: TAG }],
      errors: ['KEY_NOT_FOUND', 'PRECONDITION_FAILED', 'OUT_OF_MEMORY', ...WRITE_ERRORS],
      work: 'constant',
      handle: (exchange) => expire(exchange),
    },
    {
      ...shared,
      method: 'DELETE',
      permission: 'del',
      operationId: 'deleteValue',
      summary: 'Deletes a key',
      parameters: [key, DATABASE, ACK, IF_MATCH, IF_NONE_MATCH, LEASE_TOKEN],
      responses: [GONE],
      errors: ['PRECONDITION_FAILED', ...WRITE_ERRORS],
      work: 'constant',
      handle: (exchange) => remove(exchange),
    },
    flushRoute('DELETE', 'flush'),
    flushRoute('POST', 'postFlush'),
  ]
}

function get({ cache, leases }: RouteParts, exchange: Exchange): void {
  const preconditions = preconditionsOf(exchange)
  const maxStaleMs = exchange.parameter(MAX_STALE) ?? exchange.cache.maxStaleMs
  const lease = exchange.parameter(LEASE)
  if (lease === null) {
    const operation = exchange.operation(Op.Get)
    operation.maxStaleMs = maxStaleMs
    exchange.cache.execute(operation, (error, outcome) => {
      if (error !== null) exchange.fail(error)
      else if (outcome.entry === null) exchange.fail(KEY_NOT_FOUND)
      else sendEntry(cache, exchange, outcome.entry, preconditions)
    })
    return
  }
  const key = exchange.key()
  exchange.cache.checkLease(key)
  const respond: LeaseDone = ({ error, entry, token }) => {
    if (token !== null) exchange.header(LEASE_TOKEN.name, formatVersion(token)).header('cache-control', 'no-store')
    if (entry === null) exchange.fail(error ?? KEY_NOT_FOUND)
    else sendEntry(cache, exchange, entry, preconditions)
  }
  const { database, room, timing } = exchange.cache
  leases.read({ ...lease, database, key, requester: exchange, room, timing }, exchange.boundary.around(respond))
}

function sendEntry(cache: RouteParts['cache'], exchange: Exchange, entry: Entry, preconditions: Preconditions): void {
  const tag = formatEntityTag(entry)
  exchange.header('etag', tag)
  if (entry.expiresAtMs !== NEVER)
    exchange.header(TTL_HEADER, String(Math.max(1, Math.ceil(entry.expiresAtMs - cache.nowMs))))
  if (!meetsIfMatch(preconditions, tag)) {
    exchange.fail(new CacheError('PRECONDITION_FAILED', `the value has the version ${tag}`))
  } else if (!meetsIfNoneMatch(preconditions, tag)) {
    exchange.sendNothing(304)
  } else {
    const value = entry.valueBytes()
    const type = entry.kind === ValueKind.Json ? JSON_TYPE : isUtf8(value) ? TEXT_TYPE : OCTETS_TYPE
    exchange.send(200, type, value)
  }
}

/**
 * Stores the body of a request. `readJson` converts a JSON body. `write` checks the preconditions
 * and executes the operation.
 */
export async function put(
  { cache }: RouteParts,
  exchange: Exchange,
  body: Buffer,
  readJson: typeof readBodyValue,
  write: typeof writeIf,
): Promise<void> {
  const { maxValueBytes } = cache.limits
  // Allocate a new `Operation` instead of using the exchange's reusable one, which would keep the
  // value in memory while the connection is idle.
  const operation = new Operation().reset(Op.Set).setKey(exchange.key()).setValue(body)
  if (mediaTypeOf(exchange.request.header('content-type')) === JSON_FORM) {
    const { value, kind } = readJson(body, maxValueBytes, operation.key)
    operation.setValue(value).kind = kind
  }
  operation.setTags(exchange.parameter(CACHE_TAG) ?? NO_BYTES)
  const ttlMs = exchange.ttlMs()
  if (ttlMs !== null) operation.setExpiry(ExpiryMode.In, ttlMs)
  for (const kept of exchange.parameter(KEEP) ?? []) {
    if (kept === 'ttl' && ttlMs === null) operation.setExpiry(ExpiryMode.Keep)
    else if (kept === 'tags' && operation.tagsLength === 0) operation.flags |= Flag.KeepTags
    else throw new CacheError('QUERY_INVALID', `a request cannot both keep and set the ${kept}`)
  }
  operation.ack = exchange.parameter(ACK) ?? exchange.cache.ack
  operation.requester = exchange
  const preconditions = preconditionsOf(exchange)
  const token = exchange.parameter(LEASE_TOKEN)
  if (token !== null) operation.setVersion(token.ms, token.counter, token.writer).condition = Condition.IfLease
  if (body.length > maxValueBytes) {
    throw new CacheError('VALUE_TOO_LARGE', `the value has ${body.length} bytes, over maxValueBytes (${maxValueBytes})`)
  }
  const tag = await write(exchange.cache, operation, preconditions)
  exchange.header('etag', tag ?? '').sendText(200, 'OK')
}

async function expire(exchange: Exchange): Promise<void> {
  const operation = exchange.operation(Op.Expire)
  if (exchange.text(NEW_TTL) === null) throw new CacheError('TTL_INVALID', 'ttl is missing: send a duration, or none')
  const ttlMs = exchange.parameter(NEW_TTL)
  if (ttlMs !== null) operation.setExpiry(ExpiryMode.In, ttlMs)
  operation.ack = exchange.parameter(ACK) ?? exchange.cache.ack
  operation.requester = exchange
  const tag = await writeIf(exchange.cache, operation, preconditionsOf(exchange))
  exchange.header('etag', tag ?? '').sendNothing(204)
}

async function remove(exchange: Exchange): Promise<void> {
  const token = exchange.parameter(LEASE_TOKEN)
  const operation = token === null ? exchange.operation(Op.Delete) : releaseOf(exchange.key(), token)
  operation.ack = exchange.parameter(ACK) ?? exchange.cache.ack
  operation.requester = exchange
  await writeIf(exchange.cache, operation, preconditionsOf(exchange))
  exchange.sendNothing(204)
}

async function flush(exchange: Exchange): Promise<void> {
  const { unreached } = await promised<FlushResult>((done) => exchange.cache.flush(done))
  if (unreached.length === 0) exchange.sendNothing(204)
  else exchange.send(200, JSON_TYPE, JSON.stringify({ unreached }))
}

function preconditionsOf(exchange: Exchange): Preconditions {
  return { ifMatch: exchange.parameter(IF_MATCH), ifNoneMatch: exchange.parameter(IF_NONE_MATCH) }
}
