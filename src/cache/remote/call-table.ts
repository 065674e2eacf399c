/**
 * Call table: the calls of the cache to other members. `peer.proto` describes each call, and this
 * file checks its messages and converts them from and to the types of the cache.
 *
 * The calls of transactions over several slots are in `lock-calls.ts`. Those that forward
 * operations are in `operation-messages.ts`, `batch-messages.ts` and `atomic-requests.ts`.
 */

import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { ByteReader, type ByteWriter, MalformedError, NO_BYTES } from '../../lib/bytes.ts'
import { atMost, type Codec, decode, encodeWithBulk, type MessageType, mapped } from '../../lib/protobuf.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import {
  NOTHING,
  NUMBER,
  ruleFromProto,
  ruleToProto,
  slotsFromProto,
  slotsToProto,
  stampFromProto,
  tagRuleFromProto,
  tagRuleToProto,
} from '../../model/proto-values.ts'
import type { Removal } from '../../model/removal-reason.ts'
import { REMOVAL_REASONS } from '../../model/removal-reason.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import { DATABASES } from '../../model/stored-key.ts'
import type { TagRule } from '../../model/tags.ts'
import type { Stamp } from '../../model/version.ts'
import type { ScannedKey } from '../cache.ts'
import { IMAGE_PIECE_BYTES, MAX_IMAGE_PAGE_BYTES, MAX_PART_ENTRIES } from '../options.ts'
import type { MemberStats } from '../topology/topology.ts'
import { call, type Reply, reply } from './call-codecs.ts'
import type { Call } from './member-calls.ts'

/**
 * A query about the slots that the receiver is primary of (see `fan-out.ts`). `primaryVersion` is
 * the version of the receiver's routing table that the caller knows. The receiver refuses the query
 * if its table has changed since.
 */
export type FanOutCall<Query, Response> = Call<
  { readonly primaryVersion: number; readonly query: Query },
  Reply<Response>
>

function fanOut<Query, Message extends { readonly primaryVersion: number }, Response>(
  kind: CallKind,
  type: MessageType<Message>,
  to: (query: Query) => Omit<Message, 'primaryVersion'>,
  from: (message: Message) => NoInfer<Query>,
  result: Codec<Response>,
): FanOutCall<Query, Response> {
  return {
    kind,
    request: mapped(
      type,
      ({ primaryVersion, query }) => ({ ...to(query), primaryVersion }) as Message,
      (message) => ({ primaryVersion: message.primaryVersion, query: from(message) }),
    ),
    response: reply(result),
  }
}

const checkedDatabase = (database: number): number => atMost(database, DATABASES - 1, 'a database')

/** The query for one member's part of a page of an ordered scan. */
export interface PartQuery {
  readonly prefix: Buffer
  readonly suffix: Buffer
  readonly after: Buffer | null
  readonly values: boolean
  /** The most entries of the part. */
  readonly limit: number
  /** If true, the part ends before the entry that would take it over `MAX_FIRST_PART_BYTES`. */
  readonly isSmall: boolean
  /** A random number that is the same for all pages of a scan. */
  readonly scanId: number
  /** If set, the part covers only those of the member's primary slots that are in this set. */
  readonly slots?: SlotSet
}

/** One member's part of a page of an ordered scan. */
export interface ScanPart {
  /** Encoded entries without their tags, in the order of their keys. */
  readonly entries: Buffer
  /** The last key that the member has examined, or `null` if it has no more keys. */
  readonly scannedTo: Buffer | null
  /** The slots that the part covers. Set if the query has `slots`. */
  readonly slots?: SlotSet | undefined
}

const scanPart: Codec<ScanPart | null> = {
  encode: (part) => {
    const slots = part?.slots && slotsToProto(part.slots)
    const message = { hasPart: part !== null, scannedTo: part?.scannedTo ?? undefined, slots, entries: NO_BYTES }
    return encodeWithBulk(proto.ScanResponse, message, [(writer) => writer.raw(part?.entries ?? NO_BYTES)])
  },
  decode: (bytes) => {
    const { hasPart, scannedTo = null, slots, entries } = decode(proto.ScanResponse, bytes)
    return hasPart ? { entries, scannedTo, ...(slots && { slots: slotsFromProto(slots) }) } : null
  },
}

export const SCAN = fanOut(
  CallKind.SCAN,
  proto.ScanRequest,
  (query: PartQuery) => ({
    ...query,
    after: query.after ?? undefined,
    slots: query.slots && slotsToProto(query.slots),
  }),
  ({ prefix, suffix, after = null, values, limit, isSmall, scanId, slots }) => ({
    prefix,
    suffix,
    after,
    values,
    limit: Math.min(limit || MAX_PART_ENTRIES, MAX_PART_ENTRIES),
    isSmall,
    scanId,
    ...(slots && { slots: slotsFromProto(slots) }),
  }),
  scanPart,
)

/**
 * One member's part of a page: the keys that it found in its primary slots, up to but excluding the
 * cursor `end`.
 */
export interface MemberPage<Item = Entry>
  extends Pick<proto.CursorPage, 'end' | 'image' | 'imageFailure' | 'pageBytes'> {
  /**
   * The encoded page of an image, starting at the requested offset. A message to another member
   * carries only the first `IMAGE_PIECE_BYTES` of it.
   */
  readonly piece?: Buffer
  readonly found: readonly Item[]
  readonly positions: readonly number[]
}

export type CursorQuery = Omit<proto.CursorScanRequest, 'primaryVersion'>
export type ExportQuery = Omit<proto.ExportRequest, 'primaryVersion'>

function cursorPage<Item>(toEntry: (item: Item) => Entry, read: (reader: ByteReader) => Item): Codec<MemberPage<Item>> {
  return {
    encode: ({ found, piece = NO_BYTES, ...rest }) => {
      const write = (writer: ByteWriter): void => {
        for (const item of found) encodeEntry(writer, toEntry(item))
        writer.raw(piece.subarray(0, IMAGE_PIECE_BYTES))
      }
      return encodeWithBulk(proto.CursorPage, { ...rest, entries: NO_BYTES }, [write])
    },
    decode: (bytes) => {
      const { entries, ...rest } = decode(proto.CursorPage, bytes)
      if (atMost(rest.pageBytes ?? 0, MAX_IMAGE_PAGE_BYTES, 'a page') > 0) return { ...rest, found: [], piece: entries }
      const reader = new ByteReader(entries)
      return { ...rest, found: rest.positions.map(() => read(reader)) }
    },
  }
}

/** Reused entries for the keys of a scan, which travel without a value and a version. */
const [sentKey, receivedKey] = [new Entry(), new Entry()]

function entryOfKey({ key, keyStart, keyEnd, kind }: ScannedKey): Entry {
  sentKey.kind = kind
  return sentKey.setKey(key, keyStart, keyEnd)
}

function readKey(reader: ByteReader): ScannedKey {
  const { key, keyStart, keyEnd, kind } = decodeEntry(reader, receivedKey)
  return { key, keyStart, keyEnd, kind }
}

export const CURSOR_SCAN = fanOut(
  CallKind.CURSOR_SCAN,
  proto.CursorScanRequest,
  (query: CursorQuery) => query,
  ({ cursor, count, database, prefix }) => ({ cursor, count, database: checkedDatabase(database), prefix }),
  cursorPage(entryOfKey, readKey),
)

export const EXPORT = fanOut(
  CallKind.EXPORT,
  proto.ExportRequest,
  (query: ExportQuery) => query,
  ({ cursor, image, offset }) => ({ cursor, image, offset }),
  cursorPage(
    (entry: Entry) => entry,
    (reader) => decodeEntry(reader, new Entry()),
  ),
)

export const SIZE: FanOutCall<void, readonly proto.DatabaseSize[]> = fanOut(
  CallKind.SIZE,
  proto.SizeRequest,
  () => ({}),
  () => {},
  mapped(
    proto.SizeResponse,
    (databases: readonly proto.DatabaseSize[]) => ({ databases }),
    ({ databases }) => databases,
  ),
)

export const RANDOM_KEY = fanOut(
  CallKind.RANDOM_KEY,
  proto.RandomKeyRequest,
  (database: number) => ({ database }),
  ({ database }) => checkedDatabase(database),
  mapped(
    proto.RandomKeyResponse,
    (key: Buffer | null) => ({ key: key ?? undefined }),
    ({ key }) => key ?? null,
  ),
)

export const COUNT = fanOut(
  CallKind.COUNT,
  proto.CountRequest,
  (query: Omit<proto.CountRequest, 'primaryVersion'>) => query,
  ({ prefix, hashes }) => {
    atMost(hashes.length, 255, 'the number of tags')
    return { prefix, hashes }
  },
  mapped(
    proto.CountResponse,
    (count: number) => ({ count }),
    ({ count }) => count,
  ),
)

/**
 * A member's clocks: the highest version timestamp that it knows, and the time of its hybrid clock
 * in ms.
 */
export interface Clocks {
  readonly latest: Stamp
  readonly stampMs: number
  /** The member is a primary that refuses writes, because its volume is full or failing. */
  readonly isDiskFailing?: boolean
}

export const CLOCK = call(
  CallKind.CLOCK,
  mapped(
    proto.ClockRequest,
    (rule: InvalidationRule | null) => (rule === null ? {} : { rule: ruleToProto(rule) }),
    ({ rule }) => (rule === undefined ? null : ruleFromProto(rule)),
  ),
  mapped(
    proto.ClockResponse,
    (clocks: Clocks) => clocks,
    ({ latest, stampMs, isDiskFailing }) => ({
      latest: stampFromProto(latest),
      stampMs,
      ...(isDiskFailing && { isDiskFailing }),
    }),
  ),
)

export const FLUSH = call(
  CallKind.FLUSH,
  mapped(
    proto.FlushRequest,
    (request: { stamp: Stamp; database: number }) => request,
    ({ stamp, database }) => ({ stamp: stampFromProto(stamp), database: atMost(database, DATABASES, 'a database') }),
  ),
  NOTHING,
)

export const INVALIDATE = call(CallKind.INVALIDATE, mapped(proto.InvalidationRule, ruleToProto, ruleFromProto), NOTHING)

export const INVALIDATE_TAGS = call(
  CallKind.INVALIDATE_TAGS,
  mapped(
    proto.InvalidateTagsRequest,
    ({ latest, rules }: { latest: Stamp; rules: readonly TagRule[] }) => ({ latest, rules: rules.map(tagRuleToProto) }),
    ({ latest, rules }) => ({ latest: stampFromProto(latest), rules: rules.map(tagRuleFromProto) }),
  ),
  NOTHING,
)

const publication: Codec<proto.PublishRequest> = {
  encode: ({ channel, message }) =>
    encodeWithBulk(proto.PublishRequest, { channel, message: NO_BYTES }, [(writer) => writer.raw(message)]),
  decode: (bytes) => decode(proto.PublishRequest, bytes),
}

export const PUBLISH = call(CallKind.PUBLISH, publication, NUMBER)

export const WAIT = call(
  CallKind.WAIT,
  mapped(
    proto.WaitRequest,
    (request: proto.WaitRequest) => request,
    (request) => ({ ...request, slots: request.slots.map((slot) => atMost(slot, SLOT_COUNT - 1, 'a slot')) }),
  ),
  mapped(
    proto.WaitResponse,
    (spansMs: readonly number[] | null) => ({ isRefused: spansMs === null, spansMs: spansMs ?? [] }),
    ({ isRefused, spansMs }) => (isRefused ? null : spansMs),
  ),
)

const MAX_LAG_MS = 0xffffffff

export const MEMBER_STATS = call(
  CallKind.MEMBER_STATS,
  NOTHING,
  mapped(
    proto.MemberStats,
    (stats: MemberStats) => ({
      ...stats,
      replicas: stats.replicas.map((one) => ({ ...one, lagMs: Math.min(Math.round(one.lagMs), MAX_LAG_MS) })),
    }),
    (stats): MemberStats => {
      if (!/^[0-9a-f]{16}$/.test(stats.digest)) throw new MalformedError('an invalid digest')
      return stats
    },
  ),
)

export const DECOMMISSION = call(CallKind.DECOMMISSION, NOTHING, NOTHING)
export const FORCE_FAILOVER = call(CallKind.FORCE_FAILOVER, NOTHING, NUMBER)

export const REMOVAL = call(
  CallKind.REMOVAL,
  mapped(
    proto.RemovalRequest,
    (key: Buffer) => ({ key }),
    ({ key }) => key,
  ),
  mapped(
    proto.Removal,
    ({ reason, ms }: Removal) => ({ reason: reason ?? '', ms }),
    ({ reason, ms }) => ({ reason: REMOVAL_REASONS.find((known) => known === reason) ?? null, ms }),
  ),
)
