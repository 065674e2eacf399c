/**
 * The ID of an entry of a stream: milliseconds and a sequence number, with 64 bits each. It is
 * stored big-endian, as in Redis, so IDs are compared as bytes.
 */

import { putAscii } from '../lib/bytes.ts'

const DASH = 0x2d

export const STREAM_ID_BYTES = 16
export const MAX_ID_PART: bigint = 2n ** 64n - 1n

/** Encodes an ID. Both parts must be from 0 to `MAX_ID_PART`. */
export function streamId(ms: bigint, sequence: bigint): Buffer {
  const id = Buffer.allocUnsafe(STREAM_ID_BYTES)
  id.writeBigUInt64BE(sequence, id.writeBigUInt64BE(ms))
  return id
}

/** The ID at `bytes[at]` as clients see it: `1700000000000-0`. */
export function formatStreamId(bytes: Buffer, at: number = 0): string {
  return `${partAt(bytes, at)}-${partAt(bytes, at + 8)}`
}

/** Writes the text of `formatStreamId` to `to[0]`, and returns its length, which is at most 41. */
export function putStreamId(bytes: Buffer, at: number, to: Buffer): number {
  const dashAt = putAscii(String(partAt(bytes, at)), to, 0)
  to[dashAt] = DASH
  return putAscii(String(partAt(bytes, at + 8)), to, dashAt + 1)
}

/** A `bigint` is slow, and needed only for a part with more than 48 bits. */
function partAt(bytes: Buffer, at: number): number | bigint {
  return bytes[at] === 0 && bytes[at + 1] === 0 ? bytes.readUIntBE(at + 2, 6) : bytes.readBigUInt64BE(at)
}
