/**
 * The record of a member as bytes, for gossip and push/pull.
 *
 *     record  name text | generation u48 | process id u32 | incarnation u48 | state u8 | flags u8 |
 *             address text | suspected by text | meta length u16, meta | fields of later versions
 *     meta    peer address text | uid text | zone text | flags u8 | table version u48 |
 *             protocol min u8 | protocol max u8 | http port u16 | resp port u16 |
 *             cluster port u16 | text port u16 | grpc port u16 | feature level u8 |
 *             max feature level u8 | fields of later versions
 *
 * The length of a record is sent before it. Fields of later versions are kept and passed on, so
 * that members of that version get the whole record.
 */
import { ByteReader, ByteWriter, MalformedError, NO_BYTES } from '../../lib/bytes.ts'
import { NO_PORTS, type ProtocolPorts } from '../../lib/protocol-ports.ts'
import { MAX_META_BYTES, type MemberMeta, type MemberState } from '../membership.ts'
import { MAX_ORDINAL, type MemberRecord } from '../record.ts'

export const MAX_NAME_BYTES = 128
/** Limit for fields of later versions. The largest record still fits into a packet. */
const MAX_EXTRA_BYTES = 256

/** The index is the number on the wire, so new states must be added at the end. */
const STATES: readonly MemberState[] = ['alive', 'suspect', 'dead', 'left']
const FLAG_CONFIRMED_GONE = 1
const FLAG_LEAVING = 1
const FLAG_DECOMMISSIONED = 2

/** Throws a `RangeError` if the meta exceeds 512 bytes. */
export function encodeMeta(meta: MemberMeta): Buffer {
  const { http, resp, cluster, text, grpc } = meta.protocolPorts
  const bytes = new ByteWriter(128)
    .text(meta.peerAddress)
    .text(meta.uid)
    .text(meta.zone)
    .u8((meta.leaving ? FLAG_LEAVING : 0) | (meta.decommissioned ? FLAG_DECOMMISSIONED : 0))
    .u48(meta.tableVersion)
    .u8(meta.protocolMin)
    .u8(meta.protocolMax)
    .u16(http)
    .u16(resp)
    .u16(cluster)
    .u16(text)
    .u16(grpc)
    .u8(meta.featureLevel)
    .u8(meta.maxFeatureLevel)
    .toBuffer()
  if (bytes.length > MAX_META_BYTES) throw new RangeError(`a meta of ${bytes.length} bytes is over the limit of ${MAX_META_BYTES}`)
  return bytes
}

function decodeMeta(bytes: Buffer): MemberMeta {
  const reader = new ByteReader(bytes)
  const peerAddress = reader.text()
  const uid = reader.text()
  const zone = reader.text()
  const flags = reader.u8()
  return {
    peerAddress,
    uid,
    zone,
    leaving: (flags & FLAG_LEAVING) !== 0,
    decommissioned: (flags & FLAG_DECOMMISSIONED) !== 0,
    tableVersion: reader.u48(),
    protocolMin: reader.u8(),
    protocolMax: reader.u8(),
    // The first version ends here.
    protocolPorts: reader.remaining === 0 ? NO_PORTS : readPorts(reader),
    // The second version ends here.
    featureLevel: reader.remaining === 0 ? 0 : reader.u8(),
    maxFeatureLevel: reader.remaining === 0 ? 0 : reader.u8(),
  }
}

function readPorts(reader: ByteReader): ProtocolPorts {
  return { http: reader.u16(), resp: reader.u16(), cluster: reader.u16(), text: reader.u16(), grpc: reader.u16() }
}

export function encodeRecord(record: MemberRecord): Buffer {
  return new ByteWriter(256)
    .text(record.name)
    .u48(record.generation)
    .u32(record.processId)
    .u48(record.incarnation)
    .u8(STATES.indexOf(record.state))
    .u8(record.confirmedGone ? FLAG_CONFIRMED_GONE : 0)
    .text(record.address)
    .text(record.suspectedBy)
    .u16(record.metaBytes.length)
    .raw(record.metaBytes)
    .raw(record.extra)
    .toBuffer()
}

/** Throws `MalformedError`. The result does not refer to `bytes`. */
export function decodeRecord(bytes: Buffer): MemberRecord {
  const reader = new ByteReader(bytes)
  const name = readName(reader)
  const generation = readOrdinal(reader)
  const processId = reader.u32()
  const incarnation = readOrdinal(reader)
  // An unknown state counts as alive. Ignoring the record would keep the member from joining.
  const state = STATES[reader.u8()] ?? 'alive'
  const flags = reader.u8()
  const address = reader.text()
  const suspectedBy = reader.text()
  const metaLength = reader.u16()
  if (metaLength > MAX_META_BYTES) throw new MalformedError(`a meta of ${metaLength} bytes is over the limit of ${MAX_META_BYTES}`)
  if (Buffer.byteLength(suspectedBy) > MAX_NAME_BYTES) throw new MalformedError('the name of an accuser is too long')
  const metaBytes = Buffer.from(reader.raw(metaLength))
  const meta = decodeMeta(metaBytes)
  if (reader.remaining > MAX_EXTRA_BYTES) throw new MalformedError(`${reader.remaining} unknown bytes at the end of a record`)
  const extra = reader.remaining === 0 ? NO_BYTES : Buffer.from(reader.raw(reader.remaining))
  return {
    name,
    generation,
    processId,
    incarnation,
    state,
    address,
    meta,
    suspectedBy,
    confirmedGone: (flags & FLAG_CONFIRMED_GONE) !== 0,
    metaBytes,
    extra,
  }
}

export function readName(reader: ByteReader): string {
  const name = reader.text()
  if (name === '' || Buffer.byteLength(name) > MAX_NAME_BYTES) throw new MalformedError('a name is empty or too long')
  return name
}

export function readOrdinal(reader: ByteReader): number {
  const ordinal = reader.u48()
  if (ordinal >= MAX_ORDINAL) throw new MalformedError('a generation or incarnation is out of range')
  return ordinal
}
