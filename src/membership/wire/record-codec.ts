/**
 * The record of a member as bytes, for gossip and push/pull.
 *
 * The length of a record is sent before it. Fields of later versions are kept and passed on, so
 * that members of that version get the whole record.
 */

import type { MemberState } from '../../model/member-state.ts'
import { MAX_META_BYTES, type MemberMeta } from '../membership.ts'
import { MAX_ORDINAL, type MemberRecord } from '../record.ts'
import { checked, decode, encode, type Layout, rest, struct, text, u8, u16, u32, u48 } from './layout.ts'

export const MAX_NAME_BYTES = 128
/**
 * Limit for the fields that later versions append to a record, so that the largest record still
 * fits into a packet.
 */
const MAX_EXTRA_BYTES = 256

/**
 * The member states. A state is encoded as its index in this list, so new states must be added at
 * the end.
 */
const STATES: readonly MemberState[] = ['alive', 'suspect', 'dead', 'left']
const FLAG_CONFIRMED_GONE = 1
const FLAG_LEAVING = 1
const FLAG_DECOMMISSIONED = 2
const FLAG_PASSES_DATA = 4
const FLAG_WITHDRAWN = 8

export const name = checked(text, 'a name', (value) => value !== '' && Buffer.byteLength(value) <= MAX_NAME_BYTES)
export const ordinal = checked(u48, 'a generation or incarnation', (value) => value < MAX_ORDINAL)
/** The wire layout of a byte string with a 16-bit length prefix. */
export const shortBlock: Layout<Buffer> = {
  write: (writer, bytes) => writer.u16(bytes.length).raw(bytes),
  read: (reader) => reader.raw(reader.u16()),
}

const META = struct({
  peerAddress: text,
  uid: text,
  zone: text,
  flags: u8,
  tableVersion: u48,
  protocolMin: u8,
  protocolMax: u8,
  protocolPorts: struct({ http: u16, resp: u16, cluster: u16, text: u16, grpc: u16 }),
  replicas: u16,
  featureLevel: u8,
  maxFeatureLevel: u8,
})

const RECORD = struct<Omit<MemberRecord, 'meta'>>({
  name,
  generation: ordinal,
  processId: u32,
  incarnation: ordinal,
  // A state that only a newer version knows is decoded as `alive`. Rejecting the record instead
  // would keep that member from joining.
  state: {
    write: (writer, state) => writer.u8(STATES.indexOf(state)),
    read: (reader) => STATES[reader.u8()] ?? 'alive',
  },
  confirmedGone: {
    write: (writer, isGone) => writer.u8(isGone ? FLAG_CONFIRMED_GONE : 0),
    read: (reader) => (reader.u8() & FLAG_CONFIRMED_GONE) !== 0,
  },
  address: text,
  suspectedBy: checked(text, 'the name of a suspecting member', (value) => Buffer.byteLength(value) <= MAX_NAME_BYTES),
  metaBytes: checked(shortBlock, 'the size of a meta', ({ length }) => length <= MAX_META_BYTES),
  extra: checked(rest, 'the size of unknown fields', ({ length }) => length <= MAX_EXTRA_BYTES),
})

/** Throws a `RangeError` if the meta exceeds 512 bytes. */
export function encodeMeta(meta: MemberMeta): Buffer {
  const bytes = encode(META, {
    ...meta,
    flags:
      (meta.leaving ? FLAG_LEAVING : 0) |
      (meta.decommissioned ? FLAG_DECOMMISSIONED : 0) |
      (meta.passesData ? FLAG_PASSES_DATA : 0) |
      (meta.withdrawn ? FLAG_WITHDRAWN : 0),
  })
  if (bytes.length > MAX_META_BYTES)
    throw new RangeError(`a meta of ${bytes.length} bytes is over the limit of ${MAX_META_BYTES}`)
  return bytes
}

export function encodeRecord(record: MemberRecord): Buffer {
  return encode(RECORD, record)
}

/** Throws a `MalformedError` if the bytes are invalid. The result shares no memory with `bytes`. */
export function decodeRecord(bytes: Buffer): MemberRecord {
  const record = decode(RECORD, bytes)
  const { flags, ...meta } = decode(META, record.metaBytes)
  return {
    ...record,
    meta: {
      ...meta,
      leaving: (flags & FLAG_LEAVING) !== 0,
      decommissioned: (flags & FLAG_DECOMMISSIONED) !== 0,
      passesData: (flags & FLAG_PASSES_DATA) !== 0,
      withdrawn: (flags & FLAG_WITHDRAWN) !== 0,
    },
  }
}
