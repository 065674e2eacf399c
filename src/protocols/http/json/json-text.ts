/**
 * Formats entries as JSON.
 *
 * A JSON value is returned with the bytes that the client sent. A string is quoted. A string that
 * is not UTF-8 becomes `{"$base64":"..."}`, which `POST /set` accepts. Keys and values are not
 * converted to JavaScript strings.
 */
import { isUtf8 } from 'node:buffer'
import type { ByteWriter } from '../../../lib/bytes.ts'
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

/** Appends valid UTF-8 as a JSON string. */
export function appendString(out: ByteWriter, bytes: Buffer, start: number, end: number): void {
  out.u8(QUOTE)
  let copied = start
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    if (byte >= 0x20 && byte !== QUOTE && byte !== BACKSLASH) continue
    if (at > copied) out.raw(bytes, copied, at)
    out.raw(ESCAPED[byte] as Buffer)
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
