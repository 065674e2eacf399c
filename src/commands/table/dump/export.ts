/**
 * EXPORT, a command of Jackdaw for backups: the entries of all databases, page by page.
 *
 * A page is a copy of the entries of one or more whole slots, or of a part of a large slot. It may
 * be too large for one reply. This member then keeps the unsent rest of the page, and returns a
 * cursor with which the client fetches that rest. So a value of any size is exported as it was at
 * one moment, and is encoded in short steps.
 */
import { randomUUID } from 'node:crypto'
import type { SlotPage } from '../../../cache/cache.ts'
import type { Clock } from '../../../lib/clock.ts'
import { forEachInSlices } from '../../../lib/time-slice.ts'
import { type Entry, isCollection, NEVER, ValueKind } from '../../../model/entry.ts'
import type { Done } from '../../../model/errors.ts'
import { clientKey, databaseOf } from '../../../model/stored-key.ts'
import { tagNames } from '../../../model/tags.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { cursorArgument } from '../arguments/scan-options.ts'
import { finishWithError, NO_KEY } from '../builders.ts'
import type { Call, CommandRow, DeferredReply } from '../command.ts'
import { NO_PERMISSION } from '../permissions.ts'
import { dumpInParts, PART_BYTES } from './rdb-value.ts'

/** The expiry time of an entry that does not expire, as in the reply of PEXPIRETIME. */
const NO_EXPIRY = -1
/**
 * No further entries are added to a reply of EXPORT once it has this size. It is half of the lowest
 * allowed `outputBufferLimitBytes`.
 */
const REPLY_BYTES = 128 * 1024
/** Upper bounds for the bytes of RESP framing around a part of a value, and around a tag. */
const PART_OVERHEAD_BYTES = 64
const TAG_OVERHEAD_BYTES = 8
/**
 * A page of EXPORT that needs several replies stays in memory until the client has fetched all of
 * it. No new page is read while such pages total this many bytes or more.
 */
const MAX_KEPT_BYTES = 32 * 1024 * 1024
/**
 * If a page of EXPORT does not fit into one reply, the server keeps the remainder for the client's
 * next call. The remainder is dropped if that call does not come within this time.
 */
const KEPT_MS = 10_000
/**
 * The prefix of an EXPORT cursor that refers to the unsent rest of a page. A cursor for a new page
 * is a number.
 */
const REST = 'rest-'
/** The cursor for a page of an image: the ID of the image and the number of the page. */
const IMAGE_CURSOR = /^(\d{10})(\d{10})$/

/** One piece of an exported entry. EXPORT splits a large value into several pieces. */
interface Part {
  readonly entry: Entry
  readonly bytes: Buffer
  readonly isLast: boolean
}

/**
 * The remainder of an EXPORT page: the pieces of values that have not been sent to the client yet.
 */
interface Rest {
  readonly parts: Iterable<Part>
  /** The cursor of the next page, which the client receives after the last part of this page. */
  readonly cursor: string
  readonly pageBytes: number
}

/**
 * For each server, the EXPORT pages that have been sent only in part, by the cursor that continues
 * them.
 */
const kept = new WeakMap<object, Map<string, Rest>>()

function runExport(call: Call): void {
  const { session, cache, args } = call
  // Refuse a user who may not read all keys. Leaving out the forbidden keys would give a backup
  // that looks complete but is not.
  if (session.user?.readsAllKeys !== true) throw new ReplyError(NO_PERMISSION.key(''))
  const { server } = session
  const rests = kept.get(server) ?? new Map<string, Rest>()
  kept.set(server, rests)
  const name = args.bytes(1).toString('latin1')
  if (name.startsWith(REST)) {
    const rest = rests.get(name)
    if (rest === undefined)
      throw new ReplyError('TRYAGAIN the rest of the page is gone: repeat the last numeric cursor')
    rests.delete(name)
    replyWith(rest, rests, session.clock, call.later())
    return
  }
  const [, image = 0, cursor = cursorArgument(args, 1)] = IMAGE_CURSOR.exec(name)?.map(Number) ?? []
  if ([...rests.values()].reduce((sum, { pageBytes }) => sum + pageBytes, 0) >= MAX_KEPT_BYTES)
    throw new ReplyError('TRYAGAIN other exports are reading large values')
  const later = call.later()
  const respond: Done<SlotPage> = (error, page) => {
    if (error !== null) finishWithError(later, error)
    else replyWith(restOf(page), rests, session.clock, later)
  }
  cache.exportSlots(cursor, respond, image)
}

function restOf({ entries, cursor: next, image }: SlotPage): Rest {
  const cursor = image ? [image, next].map((part) => String(part).padStart(10, '0')).join('') : String(next)
  return { parts: partsOf(entries), cursor, pageBytes: entries.reduce((sum, { bytes }) => sum + bytes, 0) }
}

function* partsOf(entries: readonly Entry[]): Generator<Part, void, undefined> {
  for (const entry of entries) {
    let bytes: Buffer | null = null
    for (const next of isCollection(entry.kind) ? dumpInParts(entry) : stringInParts(entry.valueBytes())) {
      if (bytes !== null) yield { entry, bytes, isLast: false }
      bytes = next
    }
    yield { entry, bytes: bytes as Buffer, isLast: true }
  }
}

function* stringInParts(value: Buffer): Generator<Buffer, void, undefined> {
  for (let at = 0; at === 0 || at < value.length; at += PART_BYTES) yield value.subarray(at, at + PART_BYTES)
}

/**
 * Writes a reply of EXPORT with as many pieces of the page as fit. If pieces remain, they are
 * stored in the map `rests` under a new cursor, with which the client fetches them.
 */
function replyWith(rest: Rest, rests: Map<string, Rest>, clock: Clock, later: DeferredReply): void {
  const parts: Part[] = []
  let bytes = 0
  const add = (part: Part): boolean => {
    parts.push(part)
    bytes += replyBytes(part)
    return bytes < REPLY_BYTES
  }
  forEachInSlices(clock, rest.parts, add, () => {
    const cursor = bytes < REPLY_BYTES ? rest.cursor : REST + randomUUID()
    if (bytes >= REPLY_BYTES) {
      rests.set(cursor, rest)
      dropLater(rests, cursor, clock)
    }
    const { reply } = later
    reply.array(2)
    reply.text(cursor)
    reply.array(parts.length)
    for (const part of parts) writePart(reply, part)
    later.finish()
  })
}

/**
 * Drops the unsent rest of a page after `KEPT_MS`. This is a separate function so that the timer's
 * closure does not keep the page in memory.
 */
function dropLater(rests: Map<string, Rest>, cursor: string, clock: Clock): void {
  clock.after(KEPT_MS, () => rests.delete(cursor))
}

function replyBytes({ entry, bytes, isLast }: Part): number {
  if (!isLast) return PART_OVERHEAD_BYTES + bytes.length
  const tagBytes = tagNames(entry).reduce((sum, { length }) => sum + TAG_OVERHEAD_BYTES + length, 0)
  return PART_OVERHEAD_BYTES + bytes.length + entry.keyEnd - entry.keyStart + tagBytes
}

function writePart(reply: ReplyWriter, { entry, bytes, isLast }: Part): void {
  if (!isLast) {
    reply.bulk(bytes)
    return
  }
  const { kind, expiresAtMs } = entry
  const key = entry.keyBytes()
  const tags = tagNames(entry)
  reply.array(5 + tags.length)
  reply.integer(databaseOf(key, 0))
  reply.bulk(clientKey(key))
  reply.text(isCollection(kind) ? 'dump' : kind === ValueKind.Json ? 'json' : 'string')
  reply.bulk(bytes)
  reply.integer(expiresAtMs === NEVER ? NO_EXPIRY : expiresAtMs)
  for (const tag of tags) reply.bulk(tag)
}

export const EXPORT_COMMAND: CommandRow = {
  name: 'EXPORT',
  arity: 2,
  flags: ['readonly'],
  keys: NO_KEY,
  group: 'server',
  categories: ['keyspace', 'dangerous'],
  summary:
    'Returns the next cursor and a page of the entries of all databases: database, key, kind (`string`, `json` or `dump`), value (that of DUMP for collections), expiry in ms since 1970 (-1: none), and any tags. Strings before an entry, also in earlier replies, are the first parts of its value. A non-numeric cursor is valid once, for 10 s, on the same member. Unsharded databases are exported as of the first call, or a later call fails. The user must be allowed to read all keys.',
  since: '0.1.0',
  complexity: 'O(1) for a call, O(N) for a complete scan.',
  syntax: 'cursor',
  action: { kind: 'direct', run: runExport },
}
