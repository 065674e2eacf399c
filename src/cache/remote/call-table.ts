/**
 * Call table: the calls of the cache to other members, with the layouts of request and response.
 * The calls that forward operations are in `operation-messages.ts`,
 * `batch-messages.ts` and `atomic-requests.ts`.
 *
 * Members of two releases run together during an update. So new fields may only be appended to a
 * layout.
 */

import type { SpeculatedCommand } from '../../collections/index.ts'
import { CallKind } from '../../generated/peer.ts'
import {
  block,
  bool,
  f64,
  type Layout,
  list,
  nothing,
  nullable,
  rest,
  struct,
  text,
  u8,
  u16,
  u32,
  u48,
  type ValueOf,
} from '../../lib/layout.ts'
import { Delta } from '../../model/delta.ts'
import { decodeDelta, encodeDelta } from '../../model/delta-codec.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import { CacheError, type ErrorCode } from '../../model/errors.ts'
import { decodeRule, encodeRule } from '../../model/invalidation-rule.ts'
import type { EventCode } from '../../model/key-event.ts'
import type { Removal } from '../../model/removal-reason.ts'
import { decodeStamp, encodeStamp } from '../../model/stamp-codec.ts'
import { decodeTagRules, encodeTagRules } from '../../model/tags.ts'
import type { ScanQuery } from '../cache.ts'
import type { Call } from './member-calls.ts'
import { errorCode, ResponseStatus, readError, writeError } from './operation-messages.ts'

function call<Q, R>(kind: CallKind, request: Layout<Q>, response: Layout<R>): Call<Q, R> {
  return { kind, request, response }
}

/** The response to a call that the receiver may refuse or fail. */
export type Reply<T> = T | 'refused' | CacheError

function reply<T>(layout: Layout<T>): Layout<Reply<T>> {
  return {
    write: (writer, value) => {
      if (value === 'refused') writer.u8(ResponseStatus.Refused)
      else if (value instanceof CacheError) writeError(writer, value)
      else layout.write(writer.u8(ResponseStatus.Done), value)
    },
    read: (reader) => {
      const status = reader.u8()
      return status === ResponseStatus.Done
        ? layout.read(reader)
        : status === ResponseStatus.Error
          ? readError(reader)
          : 'refused'
    },
  }
}

/**
 * A query about the slots that the receiver is primary of (see `fan-out.ts`). `primaryVersion` is
 * the version of the receiver's routing table that the caller knows. The receiver refuses the query
 * if its table has changed since.
 */
export type FanOutCall<Query, Response> = Call<
  { readonly primaryVersion: number; readonly query: Query },
  Reply<Response>
>

function fanOut<Query, Response>(
  kind: CallKind,
  query: Layout<Query>,
  result: Layout<Response>,
): FanOutCall<Query, Response> {
  return call(kind, struct({ primaryVersion: u48, query }), reply(result))
}

const stamp = { write: encodeStamp, read: decodeStamp }
const rule = { write: encodeRule, read: decodeRule }
const entry: Layout<Entry> = { write: encodeEntry, read: (reader) => decodeEntry(reader, new Entry()) }
const entryWithoutTags: Layout<Entry> = {
  write: (writer, value) => encodeEntry(writer, value, true, false),
  read: entry.read,
}

/** The query for one member's part of a page of an ordered scan. */
export interface PartQuery extends ScanQuery {
  /** If true, the part ends before the entry that would take it over `MAX_FIRST_PART_BYTES`. */
  readonly isSmall: boolean
}

const WITH_VALUES = 1
const HAS_AFTER = 2
const IS_SMALL = 4
const partQuery: Layout<PartQuery> = {
  write: (writer, { prefix, suffix, after, values, isSmall }) => {
    const flags = (values ? WITH_VALUES : 0) | (after === null ? 0 : HAS_AFTER) | (isSmall ? IS_SMALL : 0)
    writer.block(prefix).block(suffix).u8(flags)
    if (after !== null) writer.block(after)
  },
  read: (reader) => {
    const [prefix, suffix, flags] = [reader.block(), reader.block(), reader.u8()]
    return {
      prefix,
      suffix,
      values: (flags & WITH_VALUES) !== 0,
      isSmall: (flags & IS_SMALL) !== 0,
      after: (flags & HAS_AFTER) !== 0 ? reader.block() : null,
    }
  },
}

/**
 * Asks a member for its part of an ordered scan. The response has the member's entries after the
 * query's key `after`, and the last key that the member examined (`null` if it has reached the
 * end).
 */
export const SCAN = fanOut(
  CallKind.SCAN,
  partQuery,
  nullable(struct({ scannedTo: nullable(block), entries: list(u32, entryWithoutTags) })),
)

/**
 * One member's part of a page of a cursor scan: the entries that it found, each with its cursor
 * position, and the cursor `end` at which it stopped.
 */
const cursorPage = struct({ end: u32, found: list(u32, struct({ position: u32, entry })) })
/** Asks for about `count` keys of one database, starting at a cursor, for SCAN. */
export const CURSOR_SCAN = fanOut(CallKind.CURSOR_SCAN, struct({ cursor: u32, count: u32, database: u8 }), cursorPage)
/** Asks for the entries of all databases, starting at a cursor, from consecutive slots. */
export const EXPORT = fanOut(CallKind.EXPORT, u32, cursorPage)

/** Asks a member for the size of each database, counting only its primary slots. */
export const SIZE = fanOut(CallKind.SIZE, nothing, list(u8, struct({ keys: f64, expiring: f64 })))
/** Asks a member for a random key of one database from its primary slots. */
export const RANDOM_KEY = fanOut(CallKind.RANDOM_KEY, u8, nullable(block))
/**
 * Asks a member to count its keys that begin with `prefix`, which includes the database prefix. If
 * `hashes` is not empty, only keys with one of these hashed tags are counted.
 */
export const COUNT = fanOut(CallKind.COUNT, struct({ prefix: block, hashes: list(u8, f64) }), f64)

/**
 * A member's clocks: the highest version timestamp that it knows, and the time of its hybrid clock
 * in ms.
 */
const clocks = struct({ latest: stamp, stampMs: u48 })
export type Clocks = ValueOf<typeof clocks>

/**
 * Asks for a member's clocks before a flush or invalidation. The request may include an
 * invalidation rule. The receiver then immediately invalidates all its existing entries that match
 * the rule.
 */
export const CLOCK = call(CallKind.CLOCK, nullable(rule), clocks)
/**
 * Deletes the entries of a database whose version timestamp is at most `stamp`. If `database`
 * equals `DATABASES`, all databases are flushed.
 */
export const FLUSH = call(CallKind.FLUSH, struct({ stamp, database: u8 }), nothing)
export const INVALIDATE = call(CallKind.INVALIDATE, rule, nothing)
/**
 * Invalidates tags. `latest` is the highest version timestamp that any member has reported. The
 * timestamps in `rules` may be later, because they include a safety margin if a member was not
 * reached.
 */
export const INVALIDATE_TAGS = call(
  CallKind.INVALIDATE_TAGS,
  struct({ latest: stamp, rules: { write: encodeTagRules, read: decodeTagRules } }),
  nothing,
)

/** Delivers a message to the receiver's subscribers of a channel. Returns their number. */
export const PUBLISH = call(CallKind.PUBLISH, struct({ channel: block, message: block }), u32)
/**
 * For WAIT: asks a primary how far back each of its replicas has all writes to the slots. The
 * response has one duration in ms per replica (see `wait-for-replicas.ts`). The response `null`
 * means that the caller must look up the primaries again and repeat the call.
 */
export const WAIT = call(
  CallKind.WAIT,
  struct({ wanted: u32, timeoutMs: u32, slots: list(u32, u16), generation: u48, ageMs: f64 }),
  nullable(list(u16, f64)),
)

const locked = struct({
  entries: list(u32, entry),
  /**
   * Large collections that stay at the primary: each entry without its value, and the value's size.
   */
  remote: list(u32, struct({ entry, bytes: u32 })),
  leases: list(u32, entry),
  /** The versions of watched keys that do not exist. */
  missing: list(u32, struct({ key: block, ms: u48, counter: u16, writer: text })),
  /** The primary, or a replica of one of the slots, has no memory for a further value. */
  isFull: bool,
})
export type Locked = ValueOf<typeof locked>

/**
 * Locks the slots of `keys` for the transaction `id`, and returns the existing entries and stampede
 * leases of these keys. Refused if the receiver is not the primary, or if the slots stay locked for
 * `waitMs`. `id` includes the caller's member name, because the call may be relayed by a third
 * member, and the receiver then cannot tell the caller from the connection.
 */
export const LOCK = call(
  CallKind.LOCK,
  struct({ id: text, waitMs: u32, ack: u8, keys: list(u32, block) }),
  reply(locked),
)

/**
 * Asks the primary to execute `commands` speculatively on a collection. The primary first replays
 * `earlier`, the transaction's previous writes to the collection. If `commands` is empty, asks for
 * the whole collection instead. The version fields hold the collection's version as `LOCK` returned
 * it.
 */
const speculationRequest = struct({
  key: block,
  ms: u48,
  counter: u16,
  writer: text,
  earlier: list(u32, block),
  commands: list(u32, block),
})
export type SpeculationRequest = ValueOf<typeof speculationRequest>

const speculatedCommand = struct<SpeculatedCommand>({
  error: nullable<ErrorCode>({ write: text.write, read: (reader) => errorCode(reader.text()) }),
  count: f64,
  results: block,
  changed: bool,
  event: { write: u8.write, read: (reader) => reader.u8() as EventCode },
  effect: nullable(block),
  emptied: bool,
})
/**
 * The result of speculative execution on one collection. `value` is the whole collection, if that
 * was requested. Otherwise `speculated` has the results of the commands, possibly only of the first
 * few.
 */
const speculationResponse = struct({ value: nullable(block), speculated: list(u32, speculatedCommand) })
export type SpeculationResponse = ValueOf<typeof speculationResponse>

/**
 * Executes commands speculatively on locked collections, without changing them, and renews the
 * locks. The response may cover only the first collections. Refused if the locks have expired or a
 * collection is gone.
 */
export const SPECULATE = call(
  CallKind.SPECULATE,
  struct({ id: text, speculations: list(u32, speculationRequest) }),
  reply(list(u32, speculationResponse)),
)

/**
 * One write of a cross-slot transaction. If the write is a delta (a change to a collection),
 * `entry` is sent without its value.
 */
const lockedWrite = struct({
  entry,
  event: u8,
  origin: text,
  delta: nullable<Delta>({ write: encodeDelta, read: (reader) => decodeDelta(reader, new Delta()) }),
})
export type LockedWrite = ValueOf<typeof lockedWrite>

/**
 * Commits a cross-slot transaction at one primary: writes the entries, releases the locks, and
 * waits up to `ackMs` for the replicas. Refused, without any write, if the locks have expired or a
 * collection that a delta applies to is gone.
 */
export const UNLOCK = call(
  CallKind.UNLOCK,
  struct({ id: text, ack: u8, ackMs: u32, writes: list(u32, lockedWrite), idleKeys: list(u32, block) }),
  reply(nothing),
)

const MAX_LAG_MS = 0xffffffff
const lagMs: Layout<number> = {
  write: (writer, ms) => writer.u32(Math.min(Math.round(ms), MAX_LAG_MS)),
  read: u32.read,
}
const digest: Layout<string> = {
  write: (writer, digits) => writer.raw(Buffer.from(digits, 'hex')),
  read: (reader) => reader.raw(8).toString('hex'),
}
const followers = list(u16, struct({ name: text, lagMs, backlogBytes: u48, incompleteSlots: u16 }))

export const MEMBER_STATS = call(
  CallKind.MEMBER_STATS,
  nothing,
  struct({
    ready: bool,
    primarySlots: u16,
    completeSlots: u16,
    entries: u48,
    bytes: u48,
    maxBytes: u48,
    digest,
    followers,
  }),
)
/** Asks the receiver to leave the cluster permanently. */
export const DECOMMISSION = call(CallKind.DECOMMISSION, nothing, nothing)
/**
 * Makes the receiver force a failover of the slots whose failover is waiting for an absent member.
 * Returns the number of these slots. See `Topology.forceFailover`.
 */
export const FORCE_FAILOVER = call(CallKind.FORCE_FAILOVER, nothing, u32)
/** Asks when and why the receiver has removed a stored key. The response is JSON. */
export const REMOVAL = call<Buffer, Removal>(CallKind.REMOVAL, rest, {
  write: (writer, removal) => writer.raw(Buffer.from(JSON.stringify(removal))),
  read: (reader) => JSON.parse(rest.read(reader).toString()),
})
