/**
 * Parameters of requests, in the query, in headers or in the path. Each object defines both the
 * parser and the description in the OpenAPI document, so that they agree.
 *
 * Unknown query parameters are refused where a typo would change the result. If `?TTL=5` were
 * ignored, for example, the value would never expire.
 */

import { ACK_MODES, type AckMode, MAX_STALE_MS } from '../../../cache/operation.ts'
import type { Bytes } from '../../../lib/bytes.ts'
import { CacheError, type ErrorCode } from '../../../model/errors.ts'
import { DATABASES } from '../../../model/stored-key.ts'
import { MAX_TAG_BYTES, MAX_TAGS, tagList } from '../../../model/tags.ts'
import { keyOfCursor } from '../../../requests/search-cursor.ts'
import { type EntityTags, parseEntityTags } from './entity-tag.ts'
import { DURATION_PATTERN, MAX_TTL_MS, parseDurationMs, parseTtlMs, TTL_PATTERN } from './ttl.ts'

/** JSON Schema 2020-12, which OpenAPI 3.1 uses. */
export type Schema = Readonly<Record<string, unknown>>

export interface Parameter<T> {
  readonly name: string
  readonly in: 'path' | 'query' | 'header'
  /**
   * Whether the OpenAPI document marks the parameter as required. By default, only parameters in
   * the path are.
   */
  readonly required?: boolean
  readonly description: string
  readonly schema: Schema
  readonly example?: string | number | boolean
  /** The error code that the OpenAPI document lists for an invalid value. */
  readonly error: ErrorCode
  /**
   * Converts the text of the parameter to its value. Throws `CacheError` if the text is invalid.
   */
  parse(text: string): T
}

/** Maximum value of the query parameter `limit`, the number of entries in one page of a search. */
const MAX_LIMIT = 10_000

export const TTL: Parameter<number> = {
  name: 'ttl',
  in: 'query',
  description: `Time to live: seconds, or a number with the unit ms, s, m, h or d. From 1 ms to ${MAX_TTL_MS / 86_400_000} days. Default: the value does not expire.`,
  schema: { type: 'string', pattern: TTL_PATTERN },
  error: 'TTL_INVALID',
  parse: parseTtlMs,
}

/**
 * The `ttl` of a `PATCH` request, parsed to milliseconds. The value `none` is parsed to `null`,
 * which removes the TTL.
 */
export const NEW_TTL: Parameter<number | null> = {
  name: 'ttl',
  in: 'query',
  required: true,
  description: 'The new time to live, as in `PUT`. `none`: the value does not expire.',
  schema: { type: 'string', pattern: `^none$|${TTL_PATTERN}` },
  example: '5m',
  error: 'TTL_INVALID',
  parse: (text) => (text === 'none' ? null : parseTtlMs(text)),
}

const INTEGER_PATTERN = '^-?\\d{1,19}$'
const INTEGER = new RegExp(INTEGER_PATTERN)

/**
 * The amount of an increment. The value stays a string, because a JavaScript number cannot hold
 * every 64-bit integer.
 */
export const BY: Parameter<string> = {
  name: 'by',
  in: 'query',
  description: 'The number to add, a 64-bit integer. It can be negative.',
  schema: { type: 'integer', format: 'int64', default: 1 },
  error: 'QUERY_INVALID',
  parse: (text) => {
    if (!INTEGER.test(text)) throw new CacheError('QUERY_INVALID', 'by must be a 64-bit integer')
    return text
  },
}

/**
 * The parameter that selects the database of a request. A route only declares this parameter and
 * never reads it, because `Exchange` selects the database before it calls the route.
 */
export const DATABASE = integerParameter(
  'database',
  'The database, like `SELECT` in Redis. Default: 0. Others need the `select` permission.',
  0,
  DATABASES - 1,
)

export const ACK: Parameter<AckMode> = {
  name: 'ack',
  in: 'query',
  description:
    'When the write is acknowledged: when the primary (`local`), one replica (`replica`) or all replicas (`all`) have stored it. Default: the `ack` option of the server.',
  schema: { type: 'string', enum: [...ACK_MODES.keys()] },
  error: 'QUERY_INVALID',
  parse: (text) => {
    const ack = ACK_MODES.get(text)
    if (ack === undefined) throw new CacheError('QUERY_INVALID', 'ack must be local, replica or all')
    return ack
  },
}

/** The staleness that a read accepts from a replica, parsed to milliseconds. */
export const MAX_STALE: Parameter<number> = {
  name: 'max-stale',
  in: 'query',
  description:
    'How old the data may be: seconds, or a number with the unit ms, s, m or h, at most one day. A replica that is fresh enough may serve the read. With 0, the primary serves it. Default: the maxStaleMs option of the server.',
  schema: { type: 'string', pattern: DURATION_PATTERN },
  error: 'QUERY_INVALID',
  parse: (text) => {
    const ms = parseDurationMs(text)
    if (ms === null || ms > MAX_STALE_MS) {
      throw new CacheError(
        'QUERY_INVALID',
        'max-stale must be a number of seconds, or a number with ms, s, m or h, of at most a day',
      )
    }
    return ms
  },
}

export const PREFIX = bytesParameter('prefix', 'The beginning of the key.')
export const SUFFIX = bytesParameter('suffix', 'The end of the key.')
/** The key of a route whose path has no parameter. `Exchange.key()` reads it. */
export const KEY_IN_QUERY = bytesParameter('key', 'The key.')

const TAG_LIMITS = `Up to ${MAX_TAGS} tags of up to ${MAX_TAG_BYTES} bytes, separated by commas.`

/** The tags of a write, parsed to the encoded list that `Operation.setTags` takes. */
export const CACHE_TAG: Parameter<Buffer> = {
  name: 'Cache-Tag',
  in: 'header',
  description: `Tags for \`POST /invalidate\`. They replace those of the old value. ${TAG_LIMITS}`,
  schema: { type: 'string' },
  error: 'TAG_INVALID',
  // The HTTP parser decodes headers as Latin-1, so the same encoding restores their bytes.
  parse: (text) => tagList(splitTags(text, 'latin1')),
}

const KEPT = ['ttl', 'tags', 'ttl,tags']

export const KEEP: Parameter<string[]> = {
  name: 'keep',
  in: 'query',
  description:
    'The new value keeps the remaining time to live of the old one, its tags, or both. Default: it has those of the request.',
  schema: { type: 'string', enum: KEPT },
  error: 'QUERY_INVALID',
  parse: (text) => {
    if (!KEPT.includes(text)) throw new CacheError('QUERY_INVALID', 'keep must be "ttl", "tags" or "ttl,tags"')
    return text.split(',')
  },
}

export const TAGS: Parameter<Buffer[]> = {
  name: 'tags',
  in: 'query',
  description: `Selects the keys with any of these tags. ${TAG_LIMITS}`,
  schema: { type: 'string' },
  error: 'TAG_INVALID',
  parse: (text) => splitTags(text, 'utf8'),
}

export const VALUES = booleanParameter(
  'values',
  '`true` returns an object of keys and values instead of an array of keys.',
)
export const DRY_RUN = booleanParameter(
  'dryrun',
  '`true` counts the keys and deletes nothing. This reads all of them, and can take seconds.',
)

export const LIMIT = integerParameter(
  'limit',
  'Maximum number of entries. The `Link` header has the URL of the next page. A page also ends at 4 MiB.',
  1,
  MAX_LIMIT,
)

/** Returns the parameter `cursor` of a paginated search. */
export function cursorParameter(maxKeyBytes: number): Parameter<Buffer> {
  return {
    name: 'cursor',
    in: 'query',
    description: 'Start of the page, from the `Link` header of the previous page.',
    schema: { type: 'string', pattern: '^[A-Za-z0-9_-]+$', maxLength: Math.ceil((maxKeyBytes * 4) / 3) },
    error: 'QUERY_INVALID',
    parse: (text) => {
      const key = keyOfCursor(text)
      if (key === null || key.length > maxKeyBytes) {
        throw new CacheError('QUERY_INVALID', 'cursor must come from the Link header of an earlier response')
      }
      return key
    },
  }
}

export const IF_MATCH = tagsParameter(
  'If-Match',
  'Execute only if the key has one of these versions. `*`: only if the key exists. A tag that a compressing proxy has changed (`W/`, `-gzip`) counts as the original.',
)
export const IF_NONE_MATCH = tagsParameter(
  'If-None-Match',
  'Execute only if the key has none of these versions. `*`: only if the key does not exist.',
)

/**
 * Describes the key in a path for the OpenAPI document. Routes read the key as bytes with
 * `Exchange.key()`, so `parse` is never called.
 */
export function keyParameter(maxKeyBytes: number, slash: string = 'A slash may be encoded or not.'): Parameter<never> {
  return {
    name: 'key',
    in: 'path',
    description: `1 to ${maxKeyBytes} bytes of UTF-8, percent-encoded once. ${slash}`,
    schema: { type: 'string', minLength: 1, maxLength: maxKeyBytes },
    example: 'abc-1',
    error: 'KEY_INVALID',
    parse: () => {
      throw new TypeError('keys are read from the path')
    },
  }
}

export function integerParameter(
  name: string,
  description: string,
  minimum: number,
  maximum: number,
): Parameter<number> {
  return {
    name,
    in: 'query',
    description,
    schema: { type: 'integer', minimum, maximum },
    error: 'QUERY_INVALID',
    parse: (text) => {
      const number = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN
      if (!(number >= minimum && number <= maximum)) {
        throw new CacheError('QUERY_INVALID', `${name} must be a whole number from ${minimum} to ${maximum}`)
      }
      return number
    },
  }
}

function booleanParameter(name: string, description: string): Parameter<boolean> {
  return {
    name,
    in: 'query',
    description,
    schema: { type: 'boolean', default: false },
    error: 'QUERY_INVALID',
    parse: (text) => {
      if (text !== 'true' && text !== 'false') throw new CacheError('QUERY_INVALID', `${name} must be true or false`)
      return text === 'true'
    },
  }
}

function bytesParameter(name: string, description: string): Parameter<Bytes> {
  return {
    name,
    in: 'query',
    description,
    schema: { type: 'string' },
    error: 'QUERY_INVALID',
    parse: (text) => Buffer.from(text),
  }
}

function tagsParameter(name: string, description: string): Parameter<EntityTags> {
  return {
    name,
    in: 'header',
    description,
    schema: { type: 'string' },
    error: 'REQUEST_INVALID',
    parse: (text) => parseEntityTags(name, text),
  }
}

/**
 * Splits a comma-separated list of tags. Empty elements and surrounding spaces are ignored (RFC
 * 9110, section 5.6.1).
 */
function splitTags(text: string, encoding: BufferEncoding): Buffer[] {
  return (text.match(/[^, \t](?:[^,]*[^, \t])?/g) ?? []).map((tag) => Buffer.from(tag, encoding))
}

/** Returns a warning if the client seems to take the parameter `prefix` for a pattern. */
export function hintForPrefix(prefix: Uint8Array | null): string | undefined {
  return prefix?.at(-1) === '*'.charCodeAt(0)
    ? 'a prefix is not a pattern, so * matches only itself: omit it'
    : undefined
}
