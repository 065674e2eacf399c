/**
 * JSON form of collections, for protocols without types of their own:
 *
 *     list, set    ["a", "b"]
 *     hash         {"field": "value"}
 *     sorted set   [{"member": "a", "score": 1}], in order of the scores
 *     stream       [{"id": "1-0", "fields": ["field", "value"]}], as a field can occur twice
 *
 * Strings that are not UTF-8 become `{"$base64": "..."}`, as everywhere in JSON responses. In the
 * names of fields, invalid bytes become U+FFFD. Infinite scores are "inf" and "-inf".
 */
import { isUtf8 } from 'node:buffer'
import { ByteWriter } from '../lib/bytes.ts'
import { budget, Cost, TOO_COSTLY } from '../model/command-budget.ts'
import { type Entry, isCollection, ValueKind } from '../model/entry.ts'
import type { CacheError } from '../model/errors.ts'
import { formatStreamId } from '../model/stream-id.ts'
import { Collection } from './collection.ts'
import { StringReader } from './item-encoding.ts'
import { Stream } from './streams/stream.ts'

/**
 * Estimated bytes of JSON for each stored byte, including quotes and commas. It sets the initial
 * size of the output buffer.
 */
const TEXT_PER_STORED_BYTE = 1.1
/** A long string is converted in pieces, to keep it off the heap. A multiple of 3, for base64. */
const PIECE_BYTES = 48 * 1024
/** The limit for the JSON of a collection, which escapes can make six times as large. */
const MAX_JSON_BYTES = 96 * 1024 * 1024
const QUOTE = 0x22
const BACKSLASH = 0x5c

const collection = new Collection()

/**
 * Replaces a collection in `entry` by its JSON form. Has no effect on other values. Returns an
 * error if that exceeds the command budget. O(n).
 */
export function showAsJson(entry: Entry): CacheError | null {
  const { kind, value, valueStart, valueEnd } = entry
  if (!isCollection(kind)) return null
  const out = new ByteWriter(Math.ceil((valueEnd - valueStart) * TEXT_PER_STORED_BYTE))
  collection.open(value, valueStart, valueEnd)
  const convert = (): void => {
    budget.reserve((valueEnd - valueStart) * Cost.sentByte)
    if (kind === ValueKind.Stream) writeEntries(out)
    else writeItems(out)
  }
  if (budget.attempt(convert) === TOO_COSTLY) {
    out.recycle()
    return TOO_COSTLY
  }
  entry.setValue(out.view()).kind = ValueKind.Json
  return null
}

function writeItems(out: ByteWriter): void {
  const { buffer, items, kind } = collection
  write(out, kind === ValueKind.Hash ? '{' : '[')
  for (let more = items.first(); more; more = items.next()) {
    const { keyStart, keyEnd, valueStart, valueEnd } = items
    if (out.length > 1) write(out, ',')
    if (kind === ValueKind.SortedSet) write(out, '{"member":')
    writeText(out, buffer, keyStart, keyEnd, kind === ValueKind.Hash)
    if (kind === ValueKind.SortedSet) write(out, `,"score":${scoreText(buffer.readDoubleLE(valueStart))}}`)
    else if (kind === ValueKind.Hash) {
      write(out, ':')
      writeText(out, buffer, valueStart, valueEnd)
    }
  }
  write(out, kind === ValueKind.Hash ? '}' : ']')
}

function writeEntries(out: ByteWriter): void {
  const stream = new Stream().open(collection)
  write(out, '[')
  for (let more = stream.first(); more; more = stream.next()) {
    write(out, `${out.length > 1 ? ',' : ''}{"id":"${formatStreamId(stream.entry.id)}","fields":[`)
    for (const words = new StringReader(stream.entry.fields()); words.hasMore; ) {
      writeText(out, words.buffer, words.next().start, words.end)
      write(out, words.hasMore ? ',' : ']}')
    }
  }
  write(out, ']')
}

function writeText(out: ByteWriter, buffer: Buffer, start: number, end: number, isName: boolean = false): void {
  if (isPlain(buffer, start, end)) {
    budget.spend(Cost.probe + (end - start) * Cost.byte)
    out.u8(QUOTE).raw(buffer, start, end).u8(QUOTE)
    return
  }
  budget.spend(Cost.record)
  let bytes = buffer.subarray(start, end)
  const isValid = isUtf8(bytes)
  if (isName && !isValid) bytes = Buffer.from(bytes.toString())
  const isText = isName || isValid
  write(out, isText ? '"' : '{"$base64":"')
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    // As latin1, the bytes of a character stay as they are, even if it spans two pieces.
    const piece = bytes.toString(isText ? 'latin1' : 'base64', at, at + PIECE_BYTES)
    write(out, isText ? JSON.stringify(piece).slice(1, -1) : piece)
  }
  write(out, isText ? '"' : '"}')
}

/** Whether the bytes are ASCII and need no escapes. */
function isPlain(buffer: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at++) {
    const byte = buffer[at] as number
    if (byte < 0x20 || byte >= 0x80 || byte === QUOTE || byte === BACKSLASH) return false
  }
  return true
}

function write(out: ByteWriter, latin1: string): void {
  if (out.length > MAX_JSON_BYTES) throw TOO_COSTLY
  budget.spend(latin1.length * Cost.byte)
  const at = out.claim(latin1.length)
  if (latin1.length === 1) out.buffer[at] = latin1.charCodeAt(0)
  else out.buffer.write(latin1, at, 'latin1')
}

function scoreText(score: number): string {
  return Number.isFinite(score) ? String(score) : score > 0 ? '"inf"' : '"-inf"'
}
