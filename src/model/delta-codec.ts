/**
 * Encoding of a delta, for replicas and the log on disk. The delta follows an entry that is encoded
 * without its value:
 *
 *     stamp and text writer of the previous version | u32 length | command
 */
import type { ByteReader, ByteWriter } from '../lib/bytes.ts'
import type { Delta } from './delta.ts'
import { decodeStamp, encodeStamp } from './stamp-codec.ts'

export function encodeDelta(writer: ByteWriter, delta: Delta): void {
  encodeStamp(writer, delta).text(delta.writer).block(delta.command, delta.start, delta.end)
}

/** Decodes a delta, whose command refers to the bytes of the reader. Throws `MalformedError`. */
export function decodeDelta(reader: ByteReader, into: Delta): Delta {
  const { ms, counter } = decodeStamp(reader)
  const writer = reader.text()
  const length = reader.u32()
  const start = reader.skip(length)
  return into.set({ ms, counter, writer }, reader.buffer, start, start + length)
}
