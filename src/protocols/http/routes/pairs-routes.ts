/**
 * Pair routes: keys with JSON values. `/get/{key}`, `/set`, `/search`, and `/`, which returns
 * everything.
 */

import type { SetManyResult, SetRequest } from '../../../cache/cache.ts'
import { ExpiryMode, Flag, Op } from '../../../cache/operation.ts'
import { run } from '../../../cache/promises.ts'
import { ABANDONED } from '../../../cache/requester.ts'
import { ByteWriter, NO_BYTES } from '../../../lib/bytes.ts'
import type { Entry } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import { COMMA } from '../../../requests/json-scanner.ts'
import { cursorAfter } from '../../../requests/search-cursor.ts'
import { KEY_NOT_FOUND } from '../../../requests/user-cache.ts'
import { errorObject } from '../error-response.ts'
import type { Exchange } from '../exchange.ts'
import { maxElements, PairReader } from '../json/json-pairs.ts'
import { appendString } from '../json/json-text.ts'
import { preferred } from '../request/accept.ts'
import { JSON_FORM, JSON_TYPE, OCTETS_TYPE, TEXT_TYPE, VALUE_FORMS } from '../request/media-type.ts'
import {
  ACK,
  BY,
  CACHE_TAG,
  cursorParameter,
  DATABASE,
  hintForPrefix,
  keyParameter,
  LIMIT,
  MAX_STALE,
  type Parameter,
  PREFIX,
  type Schema,
  SUFFIX,
  TTL,
  VALUES,
} from '../request/parameter.ts'
import {
  ANY_JSON,
  BINARY,
  BODY_ERRORS,
  CACHE_ERRORS,
  type Content,
  PAIRS,
  type Route,
  type RouteParts,
  WRITE_ERRORS,
} from './route.ts'
import { ScanResponse, SKIPPED_KEYS_HEADER } from './scan-response.ts'

const HINT_HEADER = 'x-jackdaw-hint'
const PAGE_FORMS = [JSON_FORM, 'text/html'] as const

const EXAMPLE = { 'abc-1': 1, 'abc-2': 2, 'xyz-1': 'three', 'xyz-2': 4 }
const KEYS: Schema = { type: 'array', items: { type: 'string' } }
const FOUND: Content = { type: JSON_FORM, schema: { oneOf: [KEYS, PAIRS] }, example: ['abc-1', 'abc-2'] }
const ALL: Content = { type: JSON_FORM, schema: PAIRS, example: EXAMPLE }
const SKIPPED = {
  [SKIPPED_KEYS_HEADER]:
    'Number of omitted keys that are not UTF-8. Absent if there are none. A trailer if the response is streamed.',
}

export function pairsRoutes(parts: RouteParts): Route[] {
  const { limits } = parts.cache
  const cursor = cursorParameter(limits.maxKeyBytes)
  return [
    {
      method: 'GET',
      path: '/get/{key}',
      permission: 'get',
      operationId: 'getValue',
      tag: 'pairs',
      summary: 'Returns the value of a key as JSON',
      description:
        'A value that is not UTF-8 is returned as `{"$base64":"..."}`. With `Accept: text/plain` or `application/octet-stream`, the response is the raw bytes.',
      parameters: [keyParameter(limits.maxKeyBytes), DATABASE, MAX_STALE],
      responses: [
        {
          status: 200,
          description: 'The value.',
          contents: [
            { type: JSON_FORM, schema: ANY_JSON, example: 'three' },
            { type: 'text/plain', schema: { type: 'string' }, example: 'three' },
            { type: OCTETS_TYPE, schema: BINARY },
          ],
        },
      ],
      errors: ['KEY_NOT_FOUND', ...CACHE_ERRORS],
      work: 'constant',
      handle: (exchange) => get(exchange),
    },
    {
      method: 'POST',
      path: '/set',
      permission: 'set',
      operationId: 'setPairs',
      tag: 'pairs',
      summary: 'Sets one or more keys to JSON values',
      description:
        'Numbers keep their digits. `{"$base64":"..."}` sets bytes. Up to 100 pairs are written together or not at all. More are validated first, and then written one by one. An error lists the keys that were not written or acknowledged.',
      parameters: [DATABASE, TTL, CACHE_TAG, ACK],
      body: { description: 'Keys and values.', required: true, contents: [ALL] },
      responses: [
        {
          status: 200,
          description: 'The number of keys that were set.',
          contents: [
            {
              type: JSON_FORM,
              schema: { type: 'object', required: ['set'], properties: { set: { type: 'integer' } } },
              example: { set: 4 },
            },
          ],
        },
      ],
      errors: ['KEY_INVALID', 'VALUE_TOO_LARGE', 'OUT_OF_MEMORY', ...BODY_ERRORS, ...WRITE_ERRORS],
      work: maxElements,
      handle: (exchange, body) => set(parts, exchange, body),
    },
    {
      method: 'GET',
      path: '/search',
      permission: 'search',
      operationId: 'search',
      tag: 'pairs',
      summary: 'Returns keys by prefix and suffix, in byte order',
      description:
        'A key must match both `prefix` and `suffix`. Without either, all keys match. The response is streamed unless `limit` is given.',
      parameters: [DATABASE, PREFIX, SUFFIX, LIMIT, cursor, VALUES, MAX_STALE],
      responses: [
        {
          status: 200,
          description: 'An array of keys. With `values=true`, an object of keys and values.',
          contents: [FOUND],
          headers: {
            Link: 'With `limit`, if there are more keys: `<search?...>; rel="next"`.',
            [HINT_HEADER]: 'Warns of a prefix that ends in `*`.',
            ...SKIPPED,
          },
        },
      ],
      errors: CACHE_ERRORS,
      work: 'each step',
      handle: (exchange) => search(parts, cursor, exchange),
    },
    {
      method: 'GET',
      path: '/',
      permission: 'search',
      operationId: 'getAll',
      tag: 'pairs',
      summary: 'Returns all keys and values as one JSON object',
      description:
        'The response is streamed. With `Accept: text/html`, as browsers send it, the response redirects to the web console.',
      parameters: [DATABASE, MAX_STALE],
      responses: [
        {
          status: 200,
          description: 'All keys and values.',
          contents: [ALL],
          headers: SKIPPED,
        },
        {
          status: 302,
          description: 'Redirects browsers to the console.',
          contents: [],
          headers: { Location: 'The URL of the console.' },
        },
      ],
      errors: CACHE_ERRORS,
      work: 'each step',
      handle: (exchange) => all(parts, exchange),
    },
    {
      method: 'POST',
      path: '/incr/{key}',
      permission: 'incrby',
      operationId: 'increment',
      tag: 'pairs',
      summary: 'Adds a number to the value of a key',
      description:
        'A missing key counts as 0. `ttl` applies only if the value has no TTL, so the counter restarts when it expires.',
      parameters: [keyParameter(limits.maxKeyBytes), DATABASE, BY, TTL, ACK],
      responses: [
        {
          status: 200,
          description: 'The sum. It can have more digits than a JavaScript number.',
          contents: [{ type: JSON_FORM, schema: { type: 'integer', format: 'int64' }, example: 5 }],
        },
      ],
      errors: ['NOT_AN_INTEGER', 'OVERFLOW', 'WRONG_TYPE', 'OUT_OF_MEMORY', ...WRITE_ERRORS],
      work: 'constant',
      handle: (exchange) => increment(exchange),
    },
  ]
}

function maxStaleMsOf(exchange: Exchange): number {
  return exchange.parameter(MAX_STALE) ?? exchange.cache.maxStaleMs
}

function get(exchange: Exchange): void {
  const operation = exchange.operation(Op.Get)
  operation.maxStaleMs = maxStaleMsOf(exchange)
  exchange.header('vary', 'accept')
  exchange.cache.execute(operation, (error, outcome) => {
    if (error !== null) exchange.fail(error)
    else if (outcome.entry === null) exchange.fail(KEY_NOT_FOUND)
    else sendValue(exchange, outcome.entry)
  })
}

function set({ cache }: RouteParts, exchange: Exchange, body: Buffer): void {
  const ttlMs = exchange.ttlMs()
  const ack = exchange.parameter(ACK) ?? exchange.cache.ack
  const tags = exchange.parameter(CACHE_TAG)
  if (body.length === 0) throw new CacheError('BODY_INVALID', 'the body is empty: send a JSON object of pairs')
  readAndSet(exchange, new PairReader(body, ttlMs, cache.limits, ack, exchange), tags)
}

/** Parses the body in parts, each as a step of the request queue, and then sets the pairs. */
function readAndSet(exchange: Exchange, reader: PairReader, tags: Buffer | null): void {
  const { boundary, connection, context } = exchange
  if (reader.read()) setPairs(exchange, reader.requests, tags)
  else if (connection.isClosed) throw ABANDONED
  else context.clock.queue.add(boundary.around(() => readAndSet(exchange, reader, tags)))
}

function setPairs(exchange: Exchange, pairs: readonly SetRequest[], tags: Buffer | null): void {
  const requests = tags === null ? pairs : pairs.map((request) => ({ ...request, tags }))
  exchange.cache.setMany(requests, (error, result) => {
    if (error !== null) exchange.fail(error)
    else sendResult(exchange, result)
  })
}

async function increment(exchange: Exchange): Promise<void> {
  const by = Buffer.from(exchange.parameter(BY) ?? '1')
  const operation = exchange.operation(Op.Increment).setValue(by)
  const ttlMs = exchange.ttlMs()
  if (ttlMs !== null) operation.setExpiry(ExpiryMode.In, ttlMs).flags = Flag.KeepOldExpiry
  operation.ack = exchange.parameter(ACK) ?? exchange.cache.ack
  operation.requester = exchange
  const { entry } = await run(exchange.cache, operation)
  if (entry === null) throw new Error('an increment has returned no value')
  exchange.send(200, JSON_TYPE, entry.valueBytes().toString())
}

function search({ outputBufferLimitBytes }: RouteParts, cursor: Parameter<Buffer>, exchange: Exchange): void {
  const values = exchange.parameter(VALUES) ?? false
  const limit = exchange.parameter(LIMIT) ?? undefined
  const prefix = exchange.parameter(PREFIX) ?? NO_BYTES
  const suffix = exchange.parameter(SUFFIX) ?? NO_BYTES
  const after = exchange.parameter(cursor)
  const hint = hintForPrefix(prefix)
  if (hint !== undefined) exchange.header(HINT_HEADER, hint)
  const linkAfter = (key: Buffer): string => linkTo(exchange, cursor, key)
  const query = { prefix, suffix, after, values, limit, maxStaleMs: maxStaleMsOf(exchange) }
  new ScanResponse(exchange, query, { linkAfter, maxBytes: outputBufferLimitBytes }).start()
}

function all({ outputBufferLimitBytes }: RouteParts, exchange: Exchange): void {
  exchange.header('vary', 'accept')
  if (preferred(exchange.request.header('accept'), PAGE_FORMS) === 'text/html') {
    exchange.header('location', consoleUrl(exchange)).sendNothing(302)
    return
  }
  const query = { prefix: NO_BYTES, suffix: NO_BYTES, after: null, values: true, maxStaleMs: maxStaleMsOf(exchange) }
  new ScanResponse(exchange, query, { linkAfter: () => '', maxBytes: outputBufferLimitBytes }).start()
}

/**
 * A proxy maps both `/cache` and `/cache/` to `/`, but a relative URL is right only for the second.
 * So the prefix is used if the proxy names it, and if it cannot lead to another host.
 */
function consoleUrl({ request }: Exchange): string {
  const prefix = request.header('x-forwarded-prefix') ?? ''
  return /^(?:\/[\w.~-]+)+$/.test(prefix) ? `${prefix}/console` : 'console'
}

function sendValue(exchange: Exchange, entry: Entry): void {
  const form = preferred(exchange.request.header('accept'), VALUE_FORMS)
  if (form === JSON_FORM) exchange.sendJson(entry)
  else exchange.send(200, form === 'text/plain' ? TEXT_TYPE : form, entry.valueBytes())
}

function sendResult(exchange: Exchange, result: SetManyResult): void {
  const { set, failed, unconfirmed, error } = result
  if (error === null) {
    exchange.send(200, JSON_TYPE, `{"set":${set}}`)
    return
  }
  const written = unconfirmed.length === 0 ? '' : `,"unconfirmed":${keyList(unconfirmed)}`
  const body = `{"error":${errorObject(error)},"set":${set},"failed":${keyList(failed)}${written}}`
  exchange.sendError(error, body)
}

function keyList(keys: readonly Buffer[]): string {
  const text = new ByteWriter()
  keys.forEach((key, i) => {
    if (i > 0) text.u8(COMMA)
    appendString(text, key, 0, key.length)
  })
  return `[${text.toBuffer().toString()}]`
}

/** Returns a link to the same search, starting after `key`. */
function linkTo(exchange: Exchange, cursor: Parameter<Buffer>, key: Buffer): string {
  const parameters = new URLSearchParams()
  for (const parameter of [DATABASE, PREFIX, SUFFIX, VALUES, LIMIT, MAX_STALE]) {
    const text = exchange.text(parameter)
    if (text !== null) parameters.set(parameter.name, text)
  }
  parameters.set(cursor.name, cursorAfter(key))
  return `<search?${parameters}>; rel="next"`
}
