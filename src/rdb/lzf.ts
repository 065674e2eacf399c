/**
 * Decompression of LZF (Marc Lehmann), which Redis uses for long strings. A control byte begins
 * each part:
 *
 *     000LLLLL                      L + 1 bytes follow
 *     LLLooooo [LLLLLLLL] oooooooo  copies L + 2 bytes from o + 1 bytes before. If the first L is 7,
 *                                   the next byte is added to it.
 */
import { MalformedError } from '../lib/bytes.ts'

const LONG = 7
/**
 * The highest compression ratio of LZF: a back reference of three bytes copies up to 7 + 255 + 2
 * bytes.
 */
const MOST_FOR_EACH_BYTE = (LONG + 255 + 2) / 3

/** Decompresses `bytes[start, end)` to exactly `length` bytes. Throws `MalformedError`. */
export function decompress(bytes: Buffer, start: number, end: number, length: number): Buffer {
  // Reject an impossible length before memory is allocated for it.
  if (length > (end - start) * MOST_FOR_EACH_BYTE) throw new MalformedError('LZF data are too short')
  const result = Buffer.allocUnsafe(length)
  let to = 0
  for (let at = start; at < end; ) {
    const control = bytes[at++] as number
    const code = control >>> 5
    let count = code === 0 ? control + 1 : code + 2
    let from = -1
    if (code !== 0) {
      if (code === LONG) count += bytes[at++] as number
      from = to - 1 - (((control & 0x1f) << 8) | (bytes[at++] as number))
    }
    if (at > end || to + count > length || (code === 0 ? at + count > end : from < 0))
      throw new MalformedError('LZF data are damaged')
    // Copy byte by byte, because a back reference may overlap the bytes that it produces.
    if (code === 0) for (; count > 0; count--) result[to++] = bytes[at++] as number
    else for (; count > 0; count--) result[to++] = result[from++] as number
  }
  if (to !== length) throw new MalformedError('LZF data are too short')
  return result
}
