/**
 * Converts a `CacheError` to a gRPC status: its code and message, with the stable error code in the
 * trailing metadata.
 */
import { Metadata, type StatusObject } from '@grpc/grpc-js'
import { CacheError, publicCode } from '../../model/errors.ts'

export const CODE_KEY = 'jackdaw-code'

/** Any other error, and `null`, is an internal error. Clients receive no details of it. */
export function statusOf(error: unknown): StatusObject {
  const known = error instanceof CacheError ? error : new CacheError('INTERNAL', 'internal error')
  const metadata = new Metadata()
  metadata.set(CODE_KEY, publicCode(known.code))
  return { code: known.row.grpc, details: known.message, metadata }
}
