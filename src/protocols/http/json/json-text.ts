/**
 * Formats entries as JSON.
 *
 * A JSON value is returned with the bytes that the client sent. A string is quoted. A string that
 * is not UTF-8 becomes `{"$base64":"..."}`, which `POST /set` accepts. A key or value never
 * becomes a JavaScript string as a whole, unless it is short or becomes base64.
 */
import { isAscii, isUtf8 } from 'node:buffer'
import { ByteWriter, copyBytes } from '../../../lib/bytes.ts'
import { type Entry, ValueKind } from '../../../model/entry.ts'

const QUOTE = 0x22
const BACKSLASH = 0x5c
export const BASE64_OPEN = Buffer.from('{"$base64":"')
export const BASE64_CLOSE = Buffer.from('"}')

/** Up to this length, a loop finds a byte faster than a call into native code. */
const SHORT_BYTES = 128

/**
 * A fixed buffer into which long strings are copied, block by block, to be scanned for bytes that
 * need escaping. V8 compiles a loop over a constant array without bounds checks, which saves more
 * time than the copy costs.
 */
const BLOCK_BYTES = 16 * 1024
const BLOCK_WORDS = new Int32Array(BLOCK_BYTES / 4)
const BLOCK = Buffer.from(BLOCK_WORDS.buffer)

const reused = ByteWriter.scratch()

/** Returns the value of an entry as JSON. The bytes are valid until the next call. */
export function valueAsJson(entry: Entry): Buffer {
  if (entry.kind === ValueKind.Json) return entry.valueBytes()
  const out = reused
  out.reset()
  appendStringValue(out, entry.value, entry.valueStart, entry.valueEnd)
  return out.view()
}

/**
 * Whether a value is an ASCII string that needs no escaping, so that it becomes valid JSON just by
 * adding quotes.
 */
export function isPlainString({ kind, value, valueStart, valueEnd }: Entry): boolean {
  return kind !== ValueKind.Json && isPlain(value, valueStart, valueEnd)
}

/** Whether the bytes are ASCII and need no escaping. */
export function isPlain(value: Buffer, valueStart: number, valueEnd: number): boolean {
  let at = valueStart
  for (; at + BLOCK_BYTES <= valueEnd; at += BLOCK_BYTES) {
    value.copy(BLOCK, 0, at, at + BLOCK_BYTES)
    if (!isAscii(BLOCK) || BLOCK.includes(QUOTE) || BLOCK.includes(BACKSLASH) || blockHasControlByte()) return false
  }
  for (; at < valueEnd; at++) {
    const byte = value[at] as number
    if (byte >= 0x80 || needsEscape(byte)) return false
  }
  return true
}

/**
 * Whether `BLOCK`, which must be ASCII, has a byte below 0x20. The loop tests four bytes at a time:
 * adding 0x60 sets the highest bit of exactly those bytes that are at least 0x20.
 */
function blockHasControlByte(): boolean {
  let all = -1
  for (let i = 0; i < BLOCK_BYTES / 4; i += 4) {
    all &=
      ((BLOCK_WORDS[i] as number) + 0x60606060) &
      ((BLOCK_WORDS[i + 1] as number) + 0x60606060) &
      ((BLOCK_WORDS[i + 2] as number) + 0x60606060) &
      ((BLOCK_WORDS[i + 3] as number) + 0x60606060)
  }
  return (~all & 0x80808080) !== 0
}

function needsEscape(byte: number): boolean {
  return byte < 0x20 || byte === QUOTE || byte === BACKSLASH
}

/** Appends bytes for which `isPlain` is true as a JSON string. */
export function appendPlain(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  const at = out.claim(end - start + 2)
  const { buffer } = out
  buffer[at] = QUOTE
  copyBytes(bytes, start, end, buffer, at + 1)
  buffer[at + 1 + end - start] = QUOTE
}

/** Appends valid UTF-8 as a JSON string. */
export function appendString(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  appendEscaped(out.u8(QUOTE), bytes, start, end)
  out.u8(QUOTE)
}

/** Appends a part of a JSON string, without quotes. The part may end within a character. */
export function appendEscaped(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  let at = start
  while (at < end && at - start < SHORT_BYTES && !needsEscape(bytes[at] as number)) at++
  out.raw(bytes, start, at)
  for (; at < end; at += BLOCK_BYTES) {
    // As Latin-1, the bytes of multi-byte characters pass through unchanged.
    const text = JSON.stringify(bytes.toString('latin1', at, Math.min(end, at + BLOCK_BYTES))).slice(1, -1)
    const to = out.claim(text.length)
    out.buffer.write(text, to, 'latin1')
  }
}

/** Appends the value of an entry to `out` as JSON. */
export function appendValue(out: ByteWriter, entry: Entry): void {
  const { value, valueStart, valueEnd } = entry
  if (entry.kind === ValueKind.Json) out.raw(value, valueStart, valueEnd)
  else appendBytes(out, value, valueStart, valueEnd)
}

/** Appends any bytes: as a string if they are UTF-8, otherwise as `{"$base64":"..."}`. */
export function appendBytes(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  if (isPlain(bytes, start, end)) appendPlain(out, bytes, start, end)
  else appendStringValue(out, bytes, start, end)
}

/**
 * Appends a string value as JSON: quoted and escaped if it is UTF-8, otherwise as
 * `{"$base64":"..."}`.
 */
function appendStringValue(out: ByteWriter, value: Buffer, valueStart: number, valueEnd: number): void {
  if (isUtf8(value.subarray(valueStart, valueEnd))) {
    appendString(out, value, valueStart, valueEnd)
  } else {
    out
      .raw(BASE64_OPEN)
      .raw(Buffer.from(value.toString('base64', valueStart, valueEnd), 'latin1'))
      .raw(BASE64_CLOSE)
  }
}
