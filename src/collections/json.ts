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
import { type Entry, isCollection, ValueKind } from '../model/entry.ts'
import { formatStreamId } from '../model/stream-id.ts'
import { Collection } from './collection.ts'
import { StringReader } from './item-encoding.ts'
import { Stream } from './streams/stream.ts'

/**
 * Estimated bytes of JSON for each stored byte, including quotes and commas. It sets the initial
 * size of the output buffer.
 */
const TEXT_PER_STORED_BYTE = 1.1

const collection = new Collection()

/** Replaces a collection in `entry` by its JSON form. Has no effect on other values. O(n). */
export function showAsJson(entry: Entry): Entry {
  const { kind, value, valueStart, valueEnd } = entry
  if (!isCollection(kind)) return entry
  const { items } = collection.open(value, valueStart, valueEnd)
  // Write the JSON into a buffer, because the text of a large collection would not fit into the
  // JavaScript heap as one string.
  const out = new ByteWriter(Math.ceil((valueEnd - valueStart) * TEXT_PER_STORED_BYTE))
  const write = (part: string): void => {
    const at = out.claim(Buffer.byteLength(part))
    out.buffer.write(part, at)
  }
  const add = (item: string): void => write(out.length === 1 ? item : `,${item}`)
  write(kind === ValueKind.Hash ? '{' : '[')
  if (kind === ValueKind.Stream) {
    const stream = new Stream().open(collection)
    for (let more = stream.first(); more; more = stream.next()) add(entryText(stream))
  } else for (let more = items.first(); more; more = items.next()) add(itemText())
  write(kind === ValueKind.Hash ? '}' : ']')
  entry.kind = ValueKind.Json
  return entry.setValue(out.view())
}

function itemText(): string {
  const { buffer, kind } = collection
  const { keyStart, keyEnd, valueStart, valueEnd } = collection.items
  switch (kind) {
    case ValueKind.Hash:
      return `${JSON.stringify(buffer.toString('utf8', keyStart, keyEnd))}:${text(buffer, valueStart, valueEnd)}`
    case ValueKind.SortedSet:
      return `{"member":${text(buffer, keyStart, keyEnd)},"score":${scoreText(buffer.readDoubleLE(valueStart))}}`
    default:
      return text(buffer, keyStart, keyEnd)
  }
}

function entryText({ entry }: Stream): string {
  const fields = new StringReader(entry.fields()).all().map((word) => text(word, 0, word.length))
  return `{"id":"${formatStreamId(entry.id)}","fields":[${fields.join()}]}`
}

function text(buffer: Buffer, start: number, end: number): string {
  const bytes = buffer.subarray(start, end)
  return isUtf8(bytes) ? JSON.stringify(bytes.toString()) : `{"$base64":"${bytes.toString('base64')}"}`
}

function scoreText(score: number): string {
  return Number.isFinite(score) ? String(score) : score > 0 ? '"inf"' : '"-inf"'
}
