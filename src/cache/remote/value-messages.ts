/**
 * Value messages: the compact response to a GET that has found a string.
 *
 *     u8 status | u8 flags (1 JSON, 4 expires) | stamp | text writer |
 *     [u48 expiry, ms since 1970] | u32 length | value
 */
import type { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { type Entry, NEVER, ValueKind } from '../../model/entry.ts'
import { encodeStamp } from '../../model/stamp-codec.ts'
import type { Outcome, Result } from '../operation.ts'
import { ResponseStatus, readVersion } from './operation-messages.ts'

const JSON_VALUE = 1
const EXPIRES = 4

export function writeValue(writer: ByteWriter, entry: Entry): void {
  const expires = entry.expiresAtMs !== NEVER
  writer.u8(ResponseStatus.Value).u8((entry.kind === ValueKind.Json ? JSON_VALUE : 0) | (expires ? EXPIRES : 0))
  encodeStamp(writer, entry).text(entry.writer)
  if (expires) writer.u48(entry.expiresAtMs)
  writer.block(entry.value, entry.valueStart, entry.valueEnd)
}

/**
 * Reads the compact response to a GET, which follows the byte `ResponseStatus.Value`. The caller
 * must have set the requested key in `entry`. The value of `entry` then points into the reader's
 * buffer.
 */
export function readValue(reader: ByteReader, entry: Entry, into: Result): Outcome {
  const flags = reader.u8()
  readVersion(reader, into.clear())
  entry.kind = (flags & JSON_VALUE) !== 0 ? ValueKind.Json : ValueKind.String
  entry.expiresAtMs = (flags & EXPIRES) !== 0 ? reader.u48() : NEVER
  into.existed = true
  into.length = reader.u32()
  const start = reader.skip(into.length)
  into.entry = entry.setValue(reader.buffer, start, start + into.length).setVersion(into.ms, into.counter, into.writer)
  return into
}
