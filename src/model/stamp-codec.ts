/** Encoding of a stamp: 48 bits of milliseconds and 16 bits of counter. */
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { MAX_STAMP_MS, type Stamp } from './version.ts'

export function encodeStamp(writer: ByteWriter, { ms, counter }: Stamp): ByteWriter {
  return writer.u48(ms).u16(counter)
}

/**
 * Decodes a stamp. Throws a `MalformedError` if the bytes end early, or if the stamp is above
 * `MAX_STAMP_MS`.
 */
export function decodeStamp(reader: ByteReader): Stamp {
  return { ms: checkedMs(reader.u48()), counter: reader.u16() }
}

/**
 * Checks the milliseconds of a received stamp. Throws a `MalformedError` if they are above
 * `MAX_STAMP_MS`.
 */
export function checkedMs(ms: number): number {
  if (ms > MAX_STAMP_MS) throw new MalformedError(`a stamp of ${ms} ms since 1970`)
  return ms
}
