/**
 * Key routes: a key and its value as properties of a JSON object. `/keys` uses JSON values,
 * `/v1/keys` base64.
 */

import type { Limits } from '../../../cache/cache.ts'
import { ExpiryMode, Op, Operation, type Outcome } from '../../../cache/operation.ts'
import { run } from '../../../cache/promises.ts'
import { ByteWriter, NO_BYTES } from '../../../lib/bytes.ts'
import { Entry, ValueKind } from '../../../model/entry.ts'
import type { JsonScanner } from '../../../requests/json-scanner.ts'
import { KEY_NOT_FOUND } from '../../../requests/user-cache.ts'
import type { Exchange } from '../exchange.ts'
import { checkLength, decodeBase64, readKey, readValue } from '../json/json-pairs.ts'
import { type ObjectSchema, readProperties, readText } from '../json/json-properties.ts'
import { appendString, appendValue } from '../json/json-text.ts'
import { JSON_FORM, JSON_TYPE } from '../request/media-type.ts'
import { ACK, CACHE_TAG, DATABASE, keyParameter, MAX_STALE, TTL } from '../request/parameter.ts'
import { ANY_JSON, BODY_ERRORS, CACHE_ERRORS, type Route, type RouteParts, WRITE_ERRORS } from './route.ts'

const OPEN_KEY = Buffer.from('{"key":')
const OPEN_VALUE = Buffer.from(',"value":')
const CLOSE = Buffer.from('}')

const RECORD = { key: 'abc-1', value: { n: 1 } }
const BASE64_RECORD = { value: 'dGhyZWU=' }

/** A longer `Location` is left out, because nginx accepts only 4 KiB of response headers. */
const MAX_LOCATION_BYTES = 3500

export function keysRoutes(parts: RouteParts): Route[] {
  const { limits } = parts.cache
  const key = keyParameter(limits.maxKeyBytes)
  const record: ObjectSchema = {
    type: 'object',
    required: ['key', 'value'],
    properties: { key: { type: 'string', minLength: 1, maxLength: limits.maxKeyBytes }, value: ANY_JSON },
    additionalProperties: false,
  }
  const base64: ObjectSchema = {
    type: 'object',
    required: ['value'],
    properties: {
      value: { type: 'string', contentEncoding: 'base64', maxLength: Math.ceil(limits.maxValueBytes / 3) * 4 },
    },
    additionalProperties: false,
  }
  const recordContents = [{ type: JSON_FORM, schema: record, example: RECORD }] as const
  const base64Contents = [{ type: JSON_FORM, schema: base64, example: BASE64_RECORD }] as const
  const writeErrors = ['KEY_INVALID', 'VALUE_TOO_LARGE', 'OUT_OF_MEMORY', ...BODY_ERRORS, ...WRITE_ERRORS] as const
  return [
    {
      method: 'POST',
      path: '/keys',
      permission: 'set',
      operationId: 'createKey',
      tag: 'keys',
      summary: 'Sets a key to a JSON value',
      parameters: [DATABASE, TTL, CACHE_TAG, ACK],
      body: {
        description: 'The key and any JSON value.',
        required: true,
        contents: recordContents,
      },
      responses: [
        {
          status: 201,
          description: 'The key and the value.',
          contents: recordContents,
          headers: { Location: 'The relative URL of the key, unless it is very long.' },
        },
      ],
      errors: writeErrors,
      work: 'constant',
      handle: (exchange, sent) => create(limits, record, exchange, sent),
    },
    {
      method: 'GET',
      path: '/keys/{key}',
      permission: 'get',
      operationId: 'getKey',
      tag: 'keys',
      summary: 'Returns a key and its JSON value',
      parameters: [key, DATABASE, MAX_STALE],
      responses: [{ status: 200, description: 'The key and the value.', contents: recordContents }],
      errors: ['KEY_NOT_FOUND', ...CACHE_ERRORS],
      work: 'constant',
      handle: (exchange) => read(exchange, recordOf),
    },
    {
      method: 'DELETE',
      path: '/keys/{key}',
      permission: 'del',
      operationId: 'deleteKey',
      tag: 'keys',
      summary: 'Deletes a key',
      parameters: [key, DATABASE, ACK],
      responses: [{ status: 204, description: 'The key no longer exists.', contents: [] }],
      errors: WRITE_ERRORS,
      work: 'constant',
      handle: async (exchange) => {
        await remove(exchange)
        exchange.sendNothing(204)
      },
    },
    {
      method: 'POST',
      path: '/v1/keys/{key}',
      permission: 'set',
      operationId: 'setBase64',
      tag: 'base64',
      summary: 'Sets a key to bytes, given in base64',
      parameters: [key, DATABASE, TTL, CACHE_TAG, ACK],
      body: {
        description: 'The value in base64, with padding.',
        required: true,
        contents: base64Contents,
      },
      responses: [
        {
          status: 200,
          description: 'The value was stored.',
          contents: [
            {
              type: JSON_FORM,
              schema: { type: 'object', required: ['set'], properties: { set: { type: 'integer' } } },
              example: { set: 1 },
            },
          ],
        },
      ],
      errors: writeErrors,
      work: 'constant',
      handle: (exchange, sent) => setBase64(limits, base64, exchange, sent),
    },
    {
      method: 'GET',
      path: '/v1/keys/{key}',
      permission: 'get',
      operationId: 'getBase64',
      tag: 'base64',
      summary: 'Returns a value in base64',
      parameters: [key, DATABASE, MAX_STALE],
      responses: [{ status: 200, description: 'The value in base64.', contents: base64Contents }],
      errors: ['KEY_NOT_FOUND', ...CACHE_ERRORS],
      work: 'constant',
      handle: (exchange) => read(exchange, base64Of),
    },
    {
      method: 'DELETE',
      path: '/v1/keys/{key}',
      permission: 'del',
      operationId: 'deleteBase64',
      tag: 'base64',
      summary: 'Deletes a key',
      parameters: [key, DATABASE, ACK],
      responses: [
        {
          status: 200,
          description: 'The key no longer exists. `deleted` is `true` if it existed.',
          contents: [
            {
              type: JSON_FORM,
              schema: { type: 'object', required: ['deleted'], properties: { deleted: { type: 'boolean' } } },
              example: { deleted: true },
            },
          ],
        },
      ],
      errors: WRITE_ERRORS,
      work: 'constant',
      handle: async (exchange) => {
        const { existed } = await remove(exchange)
        exchange.send(200, JSON_TYPE, `{"deleted":${existed}}`)
      },
    },
  ]
}

function create(limits: Limits, schema: ObjectSchema, exchange: Exchange, body: Buffer): void {
  const properties = readProperties(body, schema)
  const key = readKey(properties.get('key') as JsonScanner, limits.maxKeyBytes)
  const { value, kind } = readValue(properties.get('value') as JsonScanner, body, limits.maxValueBytes, key)
  store(exchange, key, value, kind, () => {
    const { database } = exchange.cache
    const location = `keys/${encodeURIComponent(key.toString())}${database === 0 ? '' : `?database=${database}`}`
    if (location.length <= MAX_LOCATION_BYTES) exchange.header('location', location)
    exchange.send(201, JSON_TYPE, recordOf(key, entryOf(value, kind)))
  })
}

function setBase64(limits: Limits, schema: ObjectSchema, exchange: Exchange, body: Buffer): void {
  const key = exchange.key()
  const scanner = readProperties(body, schema).get('value') as JsonScanner
  readText(scanner, 'value')
  const value = decodeBase64(scanner)
  checkLength(value, limits.maxValueBytes, key)
  store(exchange, key, value, ValueKind.String, () => exchange.send(200, JSON_TYPE, '{"set":1}'))
}

function store(exchange: Exchange, key: Buffer, value: Buffer, kind: ValueKind, done: () => void): void {
  const operation = new Operation().reset(Op.Set).setKey(key).setValue(value)
  operation.kind = kind
  operation.setTags(exchange.parameter(CACHE_TAG) ?? NO_BYTES)
  const ttlMs = exchange.ttlMs()
  if (ttlMs !== null) operation.setExpiry(ExpiryMode.In, ttlMs)
  operation.ack = exchange.parameter(ACK) ?? exchange.cache.ack
  operation.requester = exchange
  exchange.cache.execute(operation, (error, _) => {
    if (error !== null) exchange.fail(error)
    else done()
  })
}

function read(exchange: Exchange, format: (key: Buffer, entry: Entry) => Buffer): void {
  const key = exchange.key()
  const operation = new Operation().reset(Op.Get).setKey(key)
  operation.maxStaleMs = exchange.parameter(MAX_STALE) ?? exchange.cache.maxStaleMs
  exchange.cache.execute(operation, (error, outcome) => {
    if (error !== null) exchange.fail(error)
    else if (outcome.entry === null) exchange.fail(KEY_NOT_FOUND)
    else exchange.send(200, JSON_TYPE, format(key, outcome.entry))
  })
}

function remove(exchange: Exchange): Promise<Outcome> {
  const operation = exchange.operation(Op.Delete)
  operation.ack = exchange.parameter(ACK) ?? exchange.cache.ack
  operation.requester = exchange
  return run(exchange.cache, operation)
}

function recordOf(key: Buffer, entry: Entry): Buffer {
  const out = new ByteWriter(entry.valueEnd - entry.valueStart + key.length + 32).raw(OPEN_KEY)
  appendString(out, key, 0, key.length)
  out.raw(OPEN_VALUE)
  appendValue(out, entry)
  return out.raw(CLOSE).toBuffer()
}

function base64Of(_key: Buffer, { value, valueStart, valueEnd }: Entry): Buffer {
  return Buffer.from(`{"value":"${value.toString('base64', valueStart, valueEnd)}"}`)
}

function entryOf(value: Buffer, kind: ValueKind): Entry {
  const entry = new Entry().setValue(value)
  entry.kind = kind
  return entry
}
