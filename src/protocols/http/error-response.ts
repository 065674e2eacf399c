/**
 * Error responses: `{"error":{"code","message"}}`, with the status from the table in
 * model/errors.ts. Errors of Fastify and of Node's parser are translated to rows of this table.
 */

import { STATUS_CODES } from 'node:http'
import { CacheError, type ErrorCode, publicCode } from '../../model/errors.ts'
import { JSON_TYPE } from './request/media-type.ts'

/** Codes of Fastify and Node for client errors. All other codes are internal errors. */
const CLIENT_ERRORS: ReadonlyMap<string, readonly [ErrorCode, string]> = new Map([
  ['FST_ERR_CTP_BODY_TOO_LARGE', ['BODY_TOO_LARGE', 'the body is over maxBodyBytes']],
  ['FST_ERR_CTP_INVALID_MEDIA_TYPE', ['MEDIA_TYPE_UNSUPPORTED', 'the content type is invalid']],
  ['FST_ERR_CTP_INVALID_CONTENT_LENGTH', ['BODY_INVALID', 'the length of the body differs from its content-length']],
  ['ECONNRESET', ['BODY_INVALID', 'the connection ended before the body did']],
  ['FST_ERR_BAD_URL', ['KEY_INVALID', 'the path is not percent-encoded UTF-8']],
  ['FST_ERR_MAX_PARAM_LENGTH', ['KEY_INVALID', 'the key is over maxKeyBytes']],
  ['ERR_HTTP_REQUEST_TIMEOUT', ['REQUEST_TIMEOUT', 'the client did not send the complete request in time']],
])

/**
 * Translates any error that a request caused. Returns `INTERNAL`, with the cause, if the client did
 * nothing wrong.
 */
export function toCacheError(error: unknown): CacheError {
  if (error instanceof CacheError) return error
  const known = CLIENT_ERRORS.get(codeOf(error))
  if (known !== undefined) return new CacheError(known[0], known[1], { cause: error })
  return new CacheError('INTERNAL', 'internal error: the server log has the cause', { cause: error })
}

/** Translates the error for input that is not a valid request. */
export function toParseError(error: unknown): CacheError {
  if (codeOf(error) === 'HPE_HEADER_OVERFLOW') {
    return new CacheError('REQUEST_INVALID', 'the request line and headers are too long', { cause: error })
  }
  const known = toCacheError(error)
  return known.code === 'INTERNAL'
    ? new CacheError('REQUEST_INVALID', 'this is not an HTTP/1.1 request', { cause: error })
    : known
}

/** Returns a complete HTTP response that closes its connection, for use without a server. */
export function errorResponse(error: CacheError): string {
  const body = errorBody(error)
  const { http } = error.row
  return `HTTP/1.1 ${http} ${STATUS_CODES[http]}\r\nConnection: close\r\nContent-Type: ${JSON_TYPE}\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`
}

export function errorBody(error: CacheError): string {
  return `{"error":${errorObject(error)}}`
}

export function errorObject(error: CacheError): string {
  return JSON.stringify({ code: publicCode(error.code), message: error.message })
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : ''
}
