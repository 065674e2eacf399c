/**
 * Converts a `CacheError` to a gRPC status: its code and message, with the stable error code in the
 * trailing metadata.
 */
import { Metadata, type StatusObject } from '@grpc/grpc-js'
import { CacheError, publicCode } from '../../model/errors.ts'

export const CODE_KEY = 'jackdaw-code'

/**
 * Returns the gRPC status for a `CacheError`. Any other value becomes INTERNAL, whose details are
 * hidden from the client.
 */
export function statusOf(error: unknown): StatusObject {
  const known = error instanceof CacheError ? error : new CacheError('INTERNAL', 'internal error')
  const metadata = new Metadata()
  metadata.set(CODE_KEY, publicCode(known.code))
  return { code: known.row.grpc, details: known.message, metadata }
}
