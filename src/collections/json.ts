/**
 * JSON form of collections, for protocols without types of their own:
 *
 *     list, set    ["a", "b"]
 *     hash         {"field": "value"}
 *     sorted set   [{"member": "a", "score": 1}], in order of the scores
 *
 * Strings that are not UTF-8 become `{"$base64": "..."}`, as everywhere in JSON responses. In the
 * names of fields, invalid bytes become U+FFFD. Infinite scores are "inf" and "-inf".
 */
import { isUtf8 } from 'node:buffer'
import { type Entry, isCollection, ValueKind } from '../model/entry.ts'
import { Collection } from './collection.ts'

const collection = new Collection()

/** Replaces a collection in `entry` by its JSON form. Has no effect on other values. O(n). */
export function showAsJson(entry: Entry): Entry {
  const { kind, value, valueStart, valueEnd } = entry
  if (!isCollection(kind)) return entry
  const { buffer, items } = collection.open(value, valueStart, valueEnd)
  const parts: string[] = []
  for (let more = items.first(); more; more = items.next()) {
    const key = text(buffer, items.keyStart, items.keyEnd)
    if (kind === ValueKind.Hash)
      parts.push(
        `${JSON.stringify(buffer.toString('utf8', items.keyStart, items.keyEnd))}:${text(buffer, items.valueStart, items.valueEnd)}`,
      )
    else
      parts.push(
        kind === ValueKind.SortedSet
          ? `{"member":${key},"score":${scoreText(buffer.readDoubleLE(items.valueStart))}}`
          : key,
      )
  }
  entry.kind = ValueKind.Json
  return entry.setValue(Buffer.from(kind === ValueKind.Hash ? `{${parts.join()}}` : `[${parts.join()}]`))
}

function text(buffer: Buffer, start: number, end: number): string {
  const bytes = buffer.subarray(start, end)
  return isUtf8(bytes) ? JSON.stringify(bytes.toString()) : `{"$base64":"${bytes.toString('base64')}"}`
}

function scoreText(score: number): string {
  return Number.isFinite(score) ? String(score) : score > 0 ? '"inf"' : '"-inf"'
}
