/**
 * Lengths and strings in the format of Redis (`rdb.c`), for DUMP and RDB files. The two highest
 * bits of the first byte tell the encoding:
 *
 *     00  length in 6 bits                     10  length in 4 or 8 bytes
 *     01  length in 14 bits                    11  integer, or LZF: both lengths, compressed bytes
 */
import { type ByteReader, type ByteWriter, MalformedError } from '../lib/bytes.ts'
import { decompress } from './lzf.ts'

/** A shorter string has one byte with its length before it. */
export const SHORT_STRING_BYTES: number = 2 ** 6
const LENGTH_14 = 1
const LENGTH_32 = 0x80
const LENGTH_64 = 0x81
const INTEGER = 0xc0
const COMPRESSED = 0xc3

export function readLength(reader: ByteReader): number {
  const first = reader.u8()
  const kind = first >>> 6
  if (kind === 0) return first
  if (kind === LENGTH_14) return ((first & 0x3f) << 8) | reader.u8()
  if (first === LENGTH_32) return reader.u32()
  if (first === LENGTH_64) return Number(reader.buffer.readBigUInt64BE(reader.skip(8)))
  throw new MalformedError(`${first} begins no length`)
}

/** Like `readLength`, but returns a `bigint`, which is exact above 2^53. */
export function readLongLength(reader: ByteReader): bigint {
  if (reader.peek() !== LENGTH_64) return BigInt(readLength(reader))
  return reader.buffer.readBigUInt64BE(reader.skip(9) + 1)
}

export function writeLength(writer: ByteWriter, length: number | bigint): void {
  if (length < 2 ** 6) writer.u8(Number(length))
  else if (length < 2 ** 14) writer.u16((LENGTH_14 << 14) | Number(length))
  else if (length < 2 ** 32) writer.u8(LENGTH_32).u32(Number(length))
  else {
    const at = writer.u8(LENGTH_64).claim(8)
    writer.buffer.writeBigUInt64BE(BigInt(length), at)
  }
}

export function writeRdbString(writer: ByteWriter, bytes: Buffer, start: number = 0, end: number = bytes.length): void {
  writeLength(writer, end - start)
  writer.raw(bytes, start, end)
}

/**
 * Skips the length or encoding prefix of a string, and returns the number of encoded bytes that
 * follow.
 */
export function skipStringHead(reader: ByteReader): number {
  const first = reader.peek()
  if (first < INTEGER) return readLength(reader)
  reader.u8()
  if (first < COMPRESSED) return 1 << (first & 3)
  const compressed = readLength(reader)
  readLength(reader)
  return compressed
}

/**
 * Reads a string in any encoding. `allow` gets the length before memory is allocated, and throws if
 * it is too large.
 */
export function readString(reader: ByteReader, allow: (length: number) => void): Buffer {
  const first = reader.peek()
  if (first >= INTEGER && first < COMPRESSED) {
    const bytes = 1 << (reader.u8() & 3)
    return Buffer.from(String(reader.buffer.readIntLE(reader.skip(bytes), bytes)))
  }
  if (first !== COMPRESSED) {
    const length = readLength(reader)
    allow(length)
    return reader.raw(length)
  }
  reader.u8()
  const compressed = readLength(reader)
  const length = readLength(reader)
  allow(length)
  const start = reader.skip(compressed)
  return decompress(reader.buffer, start, start + compressed, length)
}
