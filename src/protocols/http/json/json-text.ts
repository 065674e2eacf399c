/**
 * Formats entries as JSON.
 *
 * A JSON value is returned with the bytes that the client sent. A string is quoted. A string that
 * is not UTF-8 becomes `{"$base64":"..."}`, which `POST /set` accepts. Keys and values are not
 * converted to JavaScript strings.
 */
import { isUtf8 } from 'node:buffer'
import { ByteWriter } from '../../../lib/bytes.ts'
import { type Entry, ValueKind } from '../../../model/entry.ts'

const QUOTE = 0x22
const BACKSLASH = 0x5c
const BASE64_OPEN = Buffer.from('{"$base64":"')
const BASE64_CLOSE = Buffer.from('"}')

/** The escape sequence of each byte inside a string. Undefined if the byte needs none. */
const ESCAPED: readonly (Buffer | undefined)[] = Array.from({ length: 256 }, (_, byte) =>
  byte < 0x20 || byte === QUOTE || byte === BACKSLASH
    ? Buffer.from(JSON.stringify(String.fromCharCode(byte)).slice(1, -1))
    : undefined,
)

/** After this many bytes without an escape, the search continues in blocks. */
const SHORT_RUN_BYTES = 512
const MAX_BLOCK_BYTES = 16 * 1024
/** A larger buffer is not kept between two values. */
const MAX_KEPT_BYTES = 4 * 1024 * 1024

let reused = new ByteWriter()

/** Returns the value of an entry as JSON. The bytes are valid until the next call. */
export function valueAsJson(entry: Entry): Buffer {
  if (entry.kind === ValueKind.Json) return entry.valueBytes()
  const out = reused
  out.reset()
  appendValue(out, entry)
  if (out.capacity > MAX_KEPT_BYTES) reused = new ByteWriter()
  return out.view()
}

/** Returns the position of the first byte that needs an escape, or `end`. */
function firstEscaped(bytes: Buffer, start: number, end: number): number {
  for (let at = start; at < end; at++) {
    if (at === start + SHORT_RUN_BYTES) at = skipPlainBlocks(bytes, at, end - 1)
    const byte = bytes[at] as number
    if (byte < 0x20 || byte === QUOTE || byte === BACKSLASH) return at
  }
  return end
}

/**
 * Skips blocks that need no escape, and returns a position of at most `end`. No block is larger
 * than the plain bytes before it, so a block that has an escape at most doubles the work.
 */
function skipPlainBlocks(bytes: Buffer, start: number, end: number): number {
  // Words must be aligned. The bytes just before `start` are plain.
  let at = start - ((bytes.byteOffset + start) % 4)
  for (let size = SHORT_RUN_BYTES; at + size <= end; size = Math.min(2 * size, MAX_BLOCK_BYTES)) {
    const block = bytes.subarray(at, at + size)
    if (block.includes(QUOTE) || block.includes(BACKSLASH)) break
    if (hasControlByte(new Int32Array(block.buffer, block.byteOffset, size / 4))) break
    at += size
  }
  return Math.max(start, at)
}

/**
 * "Bit Twiddling Hacks": determine if a word has a byte less than n. Reads four words at a time.
 */
function hasControlByte(words: Int32Array): boolean {
  let found = 0
  for (let i = 0; i < words.length; i += 4) {
    const a = words[i] as number
    const b = words[i + 1] as number
    const c = words[i + 2] as number
    const d = words[i + 3] as number
    found |= ((a - 0x20202020) & ~a) | ((b - 0x20202020) & ~b) | ((c - 0x20202020) & ~c) | ((d - 0x20202020) & ~d)
  }
  return (found & 0x80808080) !== 0
}

/** Appends valid UTF-8 as a JSON string. */
export function appendString(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  out.u8(QUOTE)
  let copied = start
  for (let at = firstEscaped(bytes, start, end); at < end; at = firstEscaped(bytes, at + 1, end)) {
    if (at > copied) out.raw(bytes, copied, at)
    out.raw(ESCAPED[bytes[at] as number] as Buffer)
    copied = at + 1
  }
  if (end > copied) out.raw(bytes, copied, end)
  out.u8(QUOTE)
}

/** Appends the value of an entry. */
export function appendValue(out: ByteWriter, entry: Entry): void {
  const { value, valueStart, valueEnd } = entry
  if (entry.kind === ValueKind.Json) {
    out.raw(value, valueStart, valueEnd)
  } else if (isUtf8(entry.valueBytes())) {
    appendString(out, value, valueStart, valueEnd)
  } else {
    out
      .raw(BASE64_OPEN)
      .raw(Buffer.from(value.toString('base64', valueStart, valueEnd), 'latin1'))
      .raw(BASE64_CLOSE)
  }
}
