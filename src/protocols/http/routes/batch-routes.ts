/**
 * Batch routes: several keys in one request. `POST /get` returns their values, `POST /delete`
 * deletes them. `POST /set`, which writes several keys, is in pairs-routes.ts.
 *
 * The values are those of one instant. Each key is deleted separately, and other clients can write
 * in between.
 */

import { deleteMany, readMany } from '../../../cache/many-operations.ts'
import type { OnOutcome } from '../../../cache/operation.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import { CacheError } from '../../../model/errors.ts'
import { CLOSE_BRACE, COLON, COMMA, OPEN_BRACE } from '../../../requests/json-scanner.ts'
import type { Exchange } from '../exchange.ts'
import { MAX_KEYS, maxItems, readKeys } from '../json/json-pairs.ts'
import { appendString, appendValue } from '../json/json-text.ts'
import { JSON_FORM, JSON_TYPE } from '../request/media-type.ts'
import { ACK, DATABASE, MAX_STALE } from '../request/parameter.ts'
import { BODY_ERRORS, CACHE_ERRORS, PAIRS, type Route, type RouteBody, type RouteParts, WRITE_ERRORS } from './route.ts'

export function batchRoutes(parts: RouteParts): Route[] {
  const { maxKeyBytes } = parts.cache.limits
  const keys = { type: 'array', maxItems: MAX_KEYS, items: { type: 'string', minLength: 1, maxLength: maxKeyBytes } }
  const body: RouteBody = {
    description: 'The keys.',
    required: true,
    contents: [{ type: JSON_FORM, schema: keys, example: ['abc-1', 'abc-2'] }],
  }
  return [
    {
      method: 'POST',
      path: '/get',
      permission: 'get',
      operationId: 'getPairs',
      tag: 'pairs',
      summary: 'Returns the values of several keys',
      description: 'Keys without a value are omitted.',
      parameters: [DATABASE, MAX_STALE],
      body,
      responses: [
        {
          status: 200,
          description: 'The keys that exist, with their values.',
          contents: [{ type: JSON_FORM, schema: PAIRS, example: { 'abc-1': 1, 'abc-2': 2 } }],
        },
      ],
      errors: ['KEY_INVALID', 'MESSAGE_TOO_LARGE', ...BODY_ERRORS, ...CACHE_ERRORS],
      work: maxKeysOf,
      handle: (exchange, sent) => getPairs(parts, exchange, sent),
    },
    {
      method: 'POST',
      path: '/delete',
      permission: 'del',
      operationId: 'deleteKeys',
      tag: 'pairs',
      summary: 'Deletes several keys',
      description: 'After an error, some of the keys may have been deleted. Send the request again.',
      parameters: [DATABASE, ACK],
      body,
      responses: [
        {
          status: 200,
          description: 'The keys no longer exist. `deleted` counts those that existed.',
          contents: [
            {
              type: JSON_FORM,
              schema: { type: 'object', required: ['deleted'], properties: { deleted: { type: 'integer' } } },
              example: { deleted: 2 },
            },
          ],
        },
      ],
      errors: ['KEY_INVALID', ...BODY_ERRORS, ...WRITE_ERRORS],
      work: maxKeysOf,
      handle: (exchange, sent) => deleteKeys(maxKeyBytes, exchange, sent),
    },
  ]
}

function maxKeysOf(body: Buffer): number {
  return maxItems(body, MAX_KEYS)
}

function getPairs({ cache, outputBufferLimitBytes }: RouteParts, exchange: Exchange, body: Buffer): void {
  const keys = readKeys(body, cache.limits.maxKeyBytes)
  const maxStaleMs = exchange.parameter(MAX_STALE) ?? exchange.cache.maxStaleMs
  const out = new ByteWriter()
  let fits = true
  const append: OnOutcome = (index, { entry }) => {
    const key = keys[index] as Buffer
    if (entry === null || !fits) return
    fits = out.length + key.length + entry.valueEnd - entry.valueStart <= outputBufferLimitBytes
    if (!fits) return
    if (out.length > 1) out.u8(COMMA)
    appendString(out, key, 0, key.length)
    appendValue(out.u8(COLON), entry)
  }
  const collect = (): OnOutcome => {
    out.reset()
    out.u8(OPEN_BRACE)
    fits = true
    return append
  }
  readMany(exchange.cache, exchange.context.clock, keys, maxStaleMs, collect, (error) => {
    if (error !== null) exchange.fail(error)
    else if (fits) exchange.send(200, JSON_TYPE, out.u8(CLOSE_BRACE).toBuffer())
    else
      exchange.fail(
        new CacheError('MESSAGE_TOO_LARGE', `the values are over outputBufferLimitBytes (${outputBufferLimitBytes})`),
      )
  })
}

function deleteKeys(maxKeyBytes: number, exchange: Exchange, body: Buffer): void {
  const ack = exchange.parameter(ACK) ?? exchange.cache.ack
  const keys = readKeys(body, maxKeyBytes)
  deleteMany(exchange.cache, exchange.context.clock, keys, ack, exchange)
    .then((deleted) => exchange.send(200, JSON_TYPE, `{"deleted":${deleted}}`))
    .catch((error) => exchange.fail(error))
}
