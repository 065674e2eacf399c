/**
 * Error responses: `{"error":{"code","message"}}`, with the status from the table in
 * model/errors.ts.
 */

import { CacheError, publicCode } from '../../model/errors.ts'
import { KEY_NOT_FOUND } from '../../requests/user-cache.ts'
import { JSON_TYPE } from './request/media-type.ts'
import { statusLine } from './wire/response-head.ts'

/** Returns a `CacheError` unchanged, and wraps any other error in one with the code `INTERNAL`. */
export function toCacheError(error: unknown): CacheError {
  if (error instanceof CacheError) return error
  return new CacheError('INTERNAL', 'internal error: the server log has the cause', { cause: error })
}

/** Returns a complete HTTP error response with `Connection: close`, as a Latin-1 string. */
export function errorResponse(error: CacheError): string {
  const body = errorBody(error)
  return `${statusLine(error.row.http)}Connection: close\r\nContent-Type: ${JSON_TYPE}\r\nContent-Length: ${body.length}\r\n\r\n${body.toString('latin1')}`
}

/**
 * The body of the response to a cache miss is built once, because misses can be as frequent as
 * hits.
 */
const NOT_FOUND_BODY = Buffer.from(`{"error":${errorObject(KEY_NOT_FOUND)}}`)

export function errorBody(error: CacheError): Buffer {
  return error === KEY_NOT_FOUND ? NOT_FOUND_BODY : Buffer.from(`{"error":${errorObject(error)}}`)
}

/**
 * Returns the JSON body of an error for the routes that execute Redis commands, whose clients
 * expect the text of a Redis error.
 */
export function commandErrorBody({ row, message }: CacheError): Buffer {
  return Buffer.from(JSON.stringify({ error: `${row.resp} ${message}` }))
}

export function errorObject(error: CacheError): string {
  return JSON.stringify({ code: publicCode(error.code), message: error.message })
}
