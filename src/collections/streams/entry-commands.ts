/**
 * Commands on the entries of streams. In the results of a command, an entry is two strings. The
 * first is its ID, and the second packs all its fields and values. An ID has 16 bytes: milliseconds
 * and a sequence number, both big-endian, so the order of the bytes is that of the entries.
 *
 * A command that trims the stream has three arguments for that: a `TrimBy`, the threshold (a
 * maximum length or a minimum ID), and the most entries to remove.
 */
import { copyBytes, MalformedError } from '../../lib/bytes.ts'
import { type CodeOf, codes, tableOf } from '../../lib/codes.ts'
import { budget, Cost } from '../../model/command-budget.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { ValueKind } from '../../model/item.ts'
import { EventCode } from '../../model/key-event.ts'
import { MAX_ID_PART, STREAM_ID_BYTES, streamId } from '../../model/stream-id.ts'
import { type Call, type CollectionCommand, readRow, writeRow } from '../call.ts'
import { StringReader, writeDecimal, writeString } from '../item-encoding.ts'
import { mostBytesOf, plainBytesOf } from './node.ts'
import { compareIds, HEAD_BYTES, LOWEST_ID, MAX_PLAIN_BYTES, Stream } from './stream.ts'

export const StreamCommand = codes('StreamCommand', {
  /**
   * Adds an entry and returns its ID. Arguments: the ID, three arguments for trimming (see `Trim`),
   * and the fields with their values. If the given ID has only milliseconds, the sequence number is
   * generated. If the ID is empty, it is generated from the current time.
   */
  Add: 110,
  /**
   * Adds an entry like `Add`, but only if the stream exists (NOMKSTREAM). Otherwise returns
   * nothing.
   */
  Extend: 111,
  /**
   * Removes the oldest entries. Arguments: a `TrimBy`, the maximum length or minimum ID, and the
   * most entries to remove. `count` is the number of removed entries.
   */
  Trim: 112,
  /** Removes the entries with the given IDs. `count` is the number of removed entries. */
  Delete: 113,
  /** Returns the number of entries in `count`. */
  Length: 114,
  /**
   * Returns a range of entries. Arguments: lowest ID, highest ID, the most entries to return.
   * `count` is 1 if the key exists.
   */
  Range: 115,
  /** Like `Range`, from the highest ID down. */
  ReverseRange: 116,
  /** Returns the highest ID that the stream has ever had. */
  LastId: 117,
  /**
   * Implements XSETID. Arguments: the stream's new last ID, its highest deleted ID (0-0 for no
   * change), and the number of entries ever added (-1 for no change).
   */
  SetId: 118,
  /**
   * Describes the stream for XINFO. Returns three IDs: the highest so far, the highest deleted, and
   * the first. Four counts follow: entries, nodes, entries ever added, and groups.
   */
  Describe: 119,
})
export type StreamCommand = CodeOf<typeof StreamCommand>

/**
 * How a stream is trimmed: to a maximum number of entries (MAXLEN), or by removing the entries
 * below an ID (MINID).
 */
export const TrimBy = codes('TrimBy', { Length: 0, Id: 1 })

/**
 * The reasons why a stream command was refused. They are not error codes, because the text of the
 * reply depends on the command.
 */
export const StreamRefusal = codes('StreamRefusal', {
  NoStream: 1,
  NoGroup: 2,
  GroupExists: 3,
  BelowDeletedId: 4,
  BelowLastEntry: 5,
  BelowLength: 6,
})
export type StreamRefusal = CodeOf<typeof StreamRefusal>

/**
 * A stream with consumer groups accepts a new entry only if this share of its size remains free for
 * recording pending entries. Otherwise, in a full store, consumers could not read the stream and so
 * could never drain it.
 */
const PENDING_SHARE = 1 / 64

/**
 * A refused stream command reports the reason by setting `count` to this number plus the
 * `StreamRefusal`. No real count is that high.
 */
const REFUSED = 2 ** 31

const stream = new Stream()
const words = new StringReader()

/**
 * Returns the reason for a refusal that a stream command has encoded in its `count`, or `null` if
 * the command was not refused.
 */
export function refusalOf({ count }: { readonly count: number }): StreamRefusal | null {
  return count > REFUSED ? ((count - REFUSED) as StreamRefusal) : null
}

export function refuse(call: Call, refusal: StreamRefusal): null {
  call.count = REFUSED + refusal
  return null
}

/** Returns the argument after checking that it has the length of an ID. Throws `MalformedError`. */
export function idFrom(argument: Buffer): Buffer {
  if (argument.length !== STREAM_ID_BYTES) throw new MalformedError('expected an ID')
  return argument
}

/** Charges the command budget for the time spent parsing the remaining arguments as IDs. */
export function chargeIds({ args }: Call): void {
  budget.reserve((args.count() * Cost.id) / 2)
}

export function addNumbers({ results }: Call, ...numbers: readonly number[]): void {
  budget.reserve(numbers.length * Cost.number)
  for (const number of numbers) writeDecimal(results, number)
}

/**
 * Returns the ID for a new stream entry, which must be above the ID `last`. `given` is the ID that
 * the client has asked for. It is either a whole ID, or only the milliseconds, or empty if the ID
 * is to be generated from the current time.
 */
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

/** The command `Add` with the ID in the results, and the remaining arguments. */
function effectOf({ args, results }: Call): Buffer {
  const effect = Buffer.allocUnsafe(1 + results.length + args.remainingBytes)
  effect[0] = StreamCommand.Add
  copyBytes(results.buffer, 0, results.length, effect, 1)
  copyBytes(args.buffer, args.end, args.end + args.remainingBytes, effect, 1 + results.length)
  return effect
}

function add(call: Call): ErrorCode | null {
  const { args, collection } = call
  const given = args.bytes()
  if (![0, STREAM_ID_BYTES / 2, STREAM_ID_BYTES].includes(given.length)) return 'INTERNAL'
  const id = idAfter(stream.open(collection).lastId, given, call.nowMs)
  if (typeof id === 'string') return id
  call.add(id, 0, id.length)
  // Replicate the command with the generated ID, because a replica would generate a different ID
  // from its own clock.
  if (given.length === 0) call.effect = effectOf(call)
  const trim = readTrim(args)
  const fields = args.rest()
  // Work out the trim (MAXLEN or MINID) before adding the entry, so that only the trimmed stream
  // has to fit into memory. The trim may remove the new entry too.
  const trimmed = trimmedCount(trim, id)
  const removed = Math.min(trimmed, stream.length)
  const isKept = trimmed === removed
  let bytes = (isKept ? mostBytesOf(fields.length) : 0) + (collection.length === 0 ? HEAD_BYTES : 0)
  let plainBytes = stream.plainBytes + (isKept ? plainBytesOf(fields) : 0)
  if (
    removed > 0 &&
    (plainBytes > MAX_PLAIN_BYTES || call.needsDrainReserve(bytes) || !collection.hasSpace(1, bytes))
  ) {
    const freed = stream.sizeOfFirst(removed)
    bytes -= freed.bytes
    plainBytes -= freed.plainBytes
  }
  call.plainBytes = stream.plainBytes
  if (plainBytes > MAX_PLAIN_BYTES || call.needsDrainReserve(bytes)) return 'COLLECTION_TOO_LARGE'
  if (stream.groups > 0 && removed === 0 && collection.isLarge) bytes += Math.floor(collection.content * PENDING_SHARE)
  collection.edit(collection.length === 0 ? 2 : 1, bytes)
  stream.removeFirst(removed)
  if (isKept) stream.append(id, fields)
  else stream.entriesAdded++
  copyBytes(id, 0, STREAM_ID_BYTES, stream.lastId, 0)
  stream.save()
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

/**
 * Returns the number of entries that a trim removes. If `added` is not null, counts as if an entry
 * with that ID had been added.
 */
function trimmedCount({ threshold, limit }: Trim, added: Buffer | null): number {
  const length = stream.length + (added === null ? 0 : 1)
  if (typeof threshold === 'number') return Math.max(0, Math.min(limit, length - threshold))
  if (added !== null && compareIds(added, threshold) < 0) return Math.min(limit, length)
  let count = 0
  let more = stream.first()
  for (; more && count < limit && compareIds(stream.entry.id, threshold) < 0; more = stream.next()) count++
  return count
}

function trimEntries(call: Call): null {
  stream.open(call.collection)
  call.count = trimmedCount(readTrim(call.args), null)
  if (call.count === 0) return null
  call.collection.edit(0, 0)
  stream.removeFirst(call.count)
  stream.save()
  call.changed = true
  return null
}

function removeEntries(call: Call): null {
  const { args, collection } = call
  stream.open(collection)
  chargeIds(call)
  while (args.hasMore) {
    const id = args.bytes()
    if (!stream.find(id)) continue
    if (call.count++ === 0) {
      collection.edit(0, 0)
      // Find the entry again, because `edit` may have copied the collection to another buffer.
      stream.find(id)
    }
    stream.remove()
  }
  call.changed = call.count > 0
  if (call.changed) stream.save()
  return null
}

function range({ args, collection, results }: Call, isReversed: boolean): void {
  const low = args.bytes()
  const high = args.bytes()
  const { entry } = stream.open(collection)
  let left = args.integer()
  const visit = (): boolean => {
    if (left-- <= 0 || (isReversed ? compareIds(entry.id, low) < 0 : compareIds(entry.id, high) > 0)) return false
    writeString(results, entry.id)
    const { buffer, length } = entry.decodeFields()
    budget.reserve(2 * Cost.number + words.over(buffer, 0, length).count() * Cost.reply)
    writeString(results, buffer, 0, length)
    return true
  }
  if (isReversed) stream.visitBackwards(high, visit)
  else for (let more = stream.seek(low); more && visit(); ) more = stream.next()
}

function rangeRow(isReversed: boolean): CollectionCommand {
  return readRow(ValueKind.Stream, (call) => {
    call.count = Math.min(1, call.collection.length)
    range(call, isReversed)
    return null
  })
}

function setId(call: Call): null {
  const { args, collection } = call
  const [lastId, maxDeletedId] = [idFrom(args.bytes()), idFrom(args.bytes())]
  const entriesAdded = args.integer()
  if (collection.length === 0) return refuse(call, StreamRefusal.NoStream)
  stream.open(collection)
  if (compareIds(lastId, stream.maxDeletedId) < 0) return refuse(call, StreamRefusal.BelowDeletedId)
  if (stream.seekAfter(lastId)) return refuse(call, StreamRefusal.BelowLastEntry)
  if (entriesAdded >= 0 && entriesAdded < stream.length) return refuse(call, StreamRefusal.BelowLength)
  collection.edit(0, 0)
  lastId.copy(stream.lastId)
  if (compareIds(maxDeletedId, LOWEST_ID) > 0) maxDeletedId.copy(stream.maxDeletedId)
  if (entriesAdded >= 0) stream.entriesAdded = entriesAdded
  stream.save()
  call.changed = true
  return null
}

function describe(call: Call): null {
  if (call.collection.length === 0) return refuse(call, StreamRefusal.NoStream)
  const { lastId, maxDeletedId, entry } = stream.open(call.collection)
  for (const id of [lastId, maxDeletedId, stream.first() ? entry.id : LOWEST_ID]) writeString(call.results, id)
  addNumbers(call, stream.length, stream.nodes, stream.entriesAdded, stream.groups)
  return null
}

export const STREAM_COMMANDS = tableOf(StreamCommand, {
  Add: writeRow(ValueKind.Stream, EventCode.StreamAdd, add),
  Extend: writeRow(ValueKind.Stream, EventCode.StreamAdd, (call) => (call.collection.length === 0 ? null : add(call))),
  Trim: writeRow(ValueKind.Stream, EventCode.StreamTrim, trimEntries),
  Delete: writeRow(ValueKind.Stream, EventCode.StreamDelete, removeEntries),
  Length: readRow(ValueKind.Stream, (call) => {
    call.count = stream.open(call.collection).length
    return null
  }),
  Range: rangeRow(false),
  ReverseRange: rangeRow(true),
  LastId: readRow(ValueKind.Stream, (call) => {
    writeString(call.results, stream.open(call.collection).lastId)
    return null
  }),
  SetId: writeRow(ValueKind.Stream, EventCode.StreamSetId, setId),
  Describe: readRow(ValueKind.Stream, describe),
})
