/**
 * Commands on streams, without consumer groups. An item is an entry of the stream: its key is the
 * ID, and its value has the fields and their values as strings. An ID has 16 bytes: milliseconds
 * and a sequence number, both big-endian, so the order of the bytes is that of the entries.
 *
 * The first item is the head. Its key is 0-0, which no entry can have, and its value is the highest
 * ID so far. So a stream without entries still exists, as in Redis, and never repeats an ID.
 *
 * A trim is three arguments: a `TrimBy`, its threshold, and the most entries to remove.
 */
import { compareBytes } from '../lib/bytes.ts'
import { type CodeOf, codes, tableOf } from '../lib/codes.ts'
import type { ErrorCode } from '../model/errors.ts'
import { ValueKind } from '../model/item.ts'
import { EventCode } from '../model/key-event.ts'
import { MAX_ID_PART, STREAM_ID_BYTES, streamId } from '../model/stream-id.ts'
import { type Call, readRow, writeRow } from './call.ts'
import type { Collection } from './collection.ts'
import { type StringReader, writeString } from './item-encoding.ts'

export const StreamCommand = codes('StreamCommand', {
  /**
   * Adds an entry: its ID, a trim, and the fields with their values. The ID may be only its
   * milliseconds, or empty for the present time. Returns the whole ID.
   */
  Add: 110,
  /** Like `Add`, but returns nothing if the stream does not exist. */
  Extend: 111,
  /** Removes the first entries: a trim. `count`: removed entries. */
  Trim: 112,
  /** Removes the entries with these IDs. `count`: removed entries. */
  Delete: 113,
  /** `count`: the number of entries. */
  Length: 114,
  /** Returns items: the lowest ID, the highest ID, the most items. `count`: 1 if the key exists. */
  Range: 115,
  /** Like `Range`, from the highest ID down. */
  ReverseRange: 116,
  /** Returns the highest ID so far. */
  LastId: 117,
  /** Creates a stream: the highest ID so far, and all items in order. */
  Create: 118,
})
export type StreamCommand = CodeOf<typeof StreamCommand>

/** A trim keeps a number of entries, or those from an ID on. */
export const TrimBy = codes('TrimBy', { Length: 0, Id: 1 })

const HEAD_ID = streamId(0n, 0n)

/** The highest ID so far, as a view. Moves the cursor to the head. */
export function lastIdOf({ items, buffer }: Collection): Buffer {
  return items.first() ? buffer.subarray(items.valueStart, items.valueEnd) : HEAD_ID
}

function lengthOf({ length }: Collection): number {
  return Math.max(0, length - 1)
}

/** Completes the given ID, which must be above `last`. */
function idAfter(last: Buffer, given: Buffer, nowMs: number): Buffer | ErrorCode {
  const lastMs = last.readBigUInt64BE(0)
  const lastSequence = last.readBigUInt64BE(8)
  const isFull = lastSequence === MAX_ID_PART
  if (isFull && lastMs === MAX_ID_PART) return 'STREAM_EXHAUSTED'
  if (given.length === STREAM_ID_BYTES) return given.compare(last) > 0 ? given : 'STREAM_ID_TOO_SMALL'
  const ms = given.length === 0 ? BigInt(Math.floor(nowMs)) : given.readBigUInt64BE(0)
  if (ms > lastMs) return streamId(ms, 0n)
  if (given.length > 0 && (ms < lastMs || isFull)) return 'STREAM_ID_TOO_SMALL'
  return isFull ? streamId(lastMs + 1n, 0n) : streamId(lastMs, lastSequence + 1n)
}

function add(call: Call): ErrorCode | null {
  const { args, collection, item } = call
  const { items } = collection
  const given = args.bytes()
  if (![0, STREAM_ID_BYTES / 2, STREAM_ID_BYTES].includes(given.length)) return 'INTERNAL'
  const id = idAfter(lastIdOf(collection), given, call.nowMs)
  if (typeof id === 'string') return id
  call.add(id, 0, id.length)
  // Replicas have another time.
  if (given.length === 0) call.effect = Buffer.concat([Buffer.of(StreamCommand.Add), call.results.view(), args.rest()])
  const trim = readTrim(args)
  item.reset()
  writeString(item, HEAD_ID)
  writeString(item, id)
  const headEnd = item.length
  writeString(item, id)
  writeString(item, args.rest())
  // The trim comes first, so that only the trimmed stream has to fit. It may include the new entry.
  const length = lengthOf(collection)
  const trimmed = trimmedCount(collection, trim, id)
  const removed = Math.min(trimmed, length)
  const isKept = trimmed <= length
  let bytes = (isKept ? item.length - headEnd : 0) + (collection.length === 0 ? headEnd : 0)
  if (removed > 0 && !collection.hasRoom(1, bytes)) bytes -= bytesOfFirst(collection, removed)
  collection.edit(1, bytes)
  removeFirst(collection, removed)
  if (items.first()) items.replace(item.buffer, 0, headEnd)
  else items.insert(item.buffer, 0, headEnd)
  if (isKept) {
    items.end()
    items.insert(item.buffer, headEnd, item.length)
  }
  if (trimmed > 0) call.event = EventCode.StreamAddAndTrim
  call.changed = true
  return null
}

interface Trim {
  readonly threshold: number | Buffer
  readonly limit: number
}

function readTrim(args: StringReader): Trim {
  const threshold = args.integer() === TrimBy.Id ? args.bytes() : args.integer()
  return { threshold, limit: args.integer() }
}

/** The number of entries that a trim removes, after one with the ID `added` has been added. */
function trimmedCount(collection: Collection, { threshold, limit }: Trim, added: Buffer | null): number {
  const length = lengthOf(collection) + (added === null ? 0 : 1)
  if (typeof threshold === 'number') return Math.max(0, Math.min(limit, length - threshold))
  if (added !== null && added.compare(threshold) < 0) return Math.min(limit, length)
  seekId(collection, threshold)
  return Math.max(0, Math.min(limit, collection.items.index - 1))
}

/** The size of the first `count` entries. */
function bytesOfFirst({ items }: Collection, count: number): number {
  items.first()
  const headBytes = items.itemBytes
  items.seek(1 + count)
  return items.offset - headBytes
}

function removeFirst(collection: Collection, count: number): void {
  if (count === 0) return
  collection.edit(0, 0)
  collection.items.seek(1)
  collection.items.remove(count)
}

/** The sign of the difference between the ID at the cursor and `id`. */
function compareId({ items, buffer }: Collection, id: Buffer): number {
  return compareBytes(buffer, items.keyStart, items.keyEnd, id, 0, id.length)
}

/** Moves to the first entry from `id` on. Returns false, at the end, if there is none. */
function seekId(collection: Collection, id: Buffer): boolean {
  return collection.items.seekFirst(() => compareId(collection, id) < 0 || compareId(collection, HEAD_ID) === 0)
}

function removeEntries(call: Call): null {
  const { args, collection } = call
  while (args.hasMore) {
    const id = args.bytes()
    if (!seekId(collection, id) || compareId(collection, id) !== 0) continue
    collection.edit(0, 0)
    collection.items.remove()
    call.count++
  }
  call.changed = call.count > 0
  return null
}

function range(call: Call, isReversed: boolean): null {
  const { args, collection, results } = call
  const { buffer, items } = collection
  const low = args.bytes()
  const high = args.bytes()
  call.count = Math.min(1, collection.length)
  if (isReversed) items.seekFirst(() => compareId(collection, high) <= 0)
  let more = isReversed ? items.previous() : seekId(collection, low)
  for (let left = args.integer(); more && left > 0; left--) {
    const isOutside = isReversed
      ? compareId(collection, low) < 0 || compareId(collection, HEAD_ID) === 0
      : compareId(collection, high) > 0
    if (isOutside) break
    results.raw(buffer, items.at, items.at + items.itemBytes)
    more = isReversed ? items.previous() : items.next()
  }
  return null
}

function create(call: Call): ErrorCode | null {
  const { args, collection, item } = call
  const last = args.bytes()
  if (collection.length > 0 || last.length !== STREAM_ID_BYTES) return 'INTERNAL'
  item.reset()
  writeString(item, HEAD_ID)
  writeString(item, last)
  collection.edit(1 + args.count(), item.length + args.remainingBytes)
  collection.items.first()
  collection.items.insert(item.buffer, 0, item.length)
  for (let previous = HEAD_ID; args.hasMore; ) {
    const id = args.bytes()
    if (id.length !== STREAM_ID_BYTES || id.compare(previous) <= 0 || id.compare(last) > 0) return 'INTERNAL'
    const { at } = args
    collection.items.end()
    collection.items.insert(args.buffer, at, args.next().end)
    previous = id
  }
  call.changed = true
  return null
}

export const STREAM_COMMANDS = tableOf(StreamCommand, {
  Add: writeRow(ValueKind.Stream, EventCode.StreamAdd, add),
  Extend: writeRow(ValueKind.Stream, EventCode.StreamAdd, (call) => (call.collection.length === 0 ? null : add(call))),
  Trim: writeRow(ValueKind.Stream, EventCode.StreamTrim, (call) => {
    call.count = trimmedCount(call.collection, readTrim(call.args), null)
    removeFirst(call.collection, call.count)
    call.changed = call.count > 0
    return null
  }),
  Delete: writeRow(ValueKind.Stream, EventCode.StreamDelete, removeEntries),
  Length: readRow(ValueKind.Stream, (call) => {
    call.count = lengthOf(call.collection)
    return null
  }),
  Range: readRow(ValueKind.Stream, (call) => range(call, false)),
  ReverseRange: readRow(ValueKind.Stream, (call) => range(call, true)),
  LastId: readRow(ValueKind.Stream, (call) => {
    writeString(call.results, lastIdOf(call.collection))
    return null
  }),
  Create: writeRow(ValueKind.Stream, EventCode.StreamAdd, create),
})
