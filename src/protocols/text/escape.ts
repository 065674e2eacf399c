/**
 * Escaping of keys and values, so that each fits into one line.
 *
 * A line feed is written `\n` and a carriage return `\r`. A backslash is written twice only before
 * `n`, `r`, another backslash or a line break, where it would otherwise begin an escape sequence.
 * So `C:\temp` needs no escaping, and the four characters `a\nb` are written `a\\nb`. Reading is
 * the exact inverse: `\n`, `\r` and `\\` each become one byte, and any other backslash stays. All
 * other bytes are unchanged.
 */
import type { Bytes, ByteWriter } from '../../lib/bytes.ts'

const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d
const BACKSLASH = 0x5c
const LETTER_N = 0x6e
const LETTER_R = 0x72
const SPACE = 0x20

/**
 * For each byte after a backslash, the byte that this escape sequence stands for, or 0 if there is
 * no such sequence.
 */
const MEANINGS = new Uint8Array(256)
MEANINGS[LETTER_N] = LINE_FEED
MEANINGS[LETTER_R] = CARRIAGE_RETURN
MEANINGS[BACKSLASH] = BACKSLASH

const ESCAPED_LINE_FEED = Buffer.from('\\n')
const ESCAPED_CARRIAGE_RETURN = Buffer.from('\\r')

/** Unescapes a range in place and returns its new end. The result is never longer. */
export function unescapeInPlace(bytes: Buffer, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== BACKSLASH) at++
  let to = at
  while (at < end) {
    const byte = bytes[at++] as number
    const decoded = byte === BACKSLASH && at < end ? (MEANINGS[bytes[at] as number] as number) : 0
    if (decoded !== 0) at++
    bytes[to++] = decoded === 0 ? byte : decoded
  }
  return to
}

/**
 * Appends `bytes[start, end)` with its line breaks escaped, which at most doubles its length.
 * `unescapeInPlace` is the inverse.
 */
export function appendEscaped(out: ByteWriter, bytes: Bytes, start: number, end: number): void {
  let from = start
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    if (byte !== BACKSLASH && byte !== LINE_FEED && byte !== CARRIAGE_RETURN) continue
    if (byte === BACKSLASH) {
      // Write the backslash twice: copy the bytes up to and including it now, and start the next
      // copy at the same backslash.
      if (at + 1 < end && needsDoubleBackslash(bytes[at + 1] as number)) out.raw(bytes, from, at + 1)
      else continue
      from = at
    } else {
      out.raw(bytes, from, at).raw(byte === LINE_FEED ? ESCAPED_LINE_FEED : ESCAPED_CARRIAGE_RETURN)
      from = at + 1
    }
  }
  out.raw(bytes, from, end)
}

/**
 * Appends JSON text as one line, with spaces in place of its line breaks. Nothing needs escaping,
 * because JSON has line breaks only between tokens.
 */
export function appendJson(out: ByteWriter, bytes: Bytes, start: number, end: number): void {
  let from = start
  for (let at = start; at < end; at++) {
    if (bytes[at] !== LINE_FEED && bytes[at] !== CARRIAGE_RETURN) continue
    out.raw(bytes, from, at).u8(SPACE)
    from = at + 1
  }
  out.raw(bytes, from, end)
}

/** Whether a backslash before this byte must be written twice. */
function needsDoubleBackslash(byte: number): boolean {
  return MEANINGS[byte] !== 0 || byte === LINE_FEED || byte === CARRIAGE_RETURN
}
