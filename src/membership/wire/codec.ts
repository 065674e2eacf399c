/**
 * The messages of membership as bytes.
 *
 *     head      'JD' | cluster u64 | protocol min u8 | max u8 | current u8
 *     packet    head | receiver u32 | count u8 | count times: type u8, length u16, body    (at most 1400 bytes)
 *     exchange  head | type u8, length u32, body                                           (at most 4 MiB)
 *
 * The field `cluster` is the start of the SHA-256 of the cluster's id. Pod addresses are reused,
 * and a packet that reaches another cluster must not introduce members there. The last 16 bits of
 * the field are XORed with the bit mask of the unsharded databases, because members must agree on
 * the slots of keys. Senders without a common protocol version are rejected. The head and the ping
 * are the same in all versions.
 *
 * The field `receiver` is the CRC-32 of the receiving member's name, or 0 in a relay's ack or nack.
 * Two clusters may have the same id, and a member of one can get the address of a dead member of
 * the other.
 *
 * Later versions may add types of messages, and fields at the end of any body. Both are skipped by
 * their length. Lengths are checked before memory is allocated.
 */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { ByteReader, ByteWriter, MalformedError } from '../../lib/bytes.ts'
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../model/peer-protocol.ts'
import type { AckClock } from '../peer-clocks.ts'
import type { MemberIdentity, MemberRecord } from '../record.ts'
import { bool, checked, encode, type Layout, list, rest, struct, text, u16, u32, type ValueOf } from './layout.ts'
import { decodeRecord, encodeRecord, name, ordinal, shortBlock } from './record-codec.ts'

export interface Ack {
  readonly type: 'ack'
  readonly sequence: number
  readonly from: MemberIdentity
  /**
   * The clocks of the responding member. They are missing if the ack came through a relay, or if
   * that member does not know its cluster time yet.
   */
  readonly clock?: AckClock
}

type Message<Type extends MessageType> = { readonly type: Type } & ValueOf<(typeof BODIES)[Type]>
export type Ping = Message<'ping'>
export type PingRequest = Message<'ping-request'>
export type Nack = Message<'nack'>
export type PushPull = Message<'push-pull'>
export type Echo = Message<'echo'>
export type GossipMessage = Ping | PingRequest | Ack | Nack | Message<'member'>
export type ExchangeMessage = PushPull | Ping | Ack | Echo

export type DecodeFailure = 'malformed' | 'foreign' | 'misdirected' | 'sharding' | 'protocol'
export type Decoded<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly reason: DecodeFailure }

export const MAX_MESSAGES = 255
export const MAX_PUSH_PULL_MEMBERS = 4096
const MAX_EXCHANGE_BYTES = 4 * 1024 * 1024
/**
 * Bytes of a push/pull message that are reserved for everything except the member records: the
 * header, the names of sender and receiver, and the signature (signed-exchanges.ts).
 */
const EXCHANGE_OVERHEAD_BYTES = 512

const MAGIC = 0x4a44
const HIGHEST_VERSION = 255
const CLUSTER_BYTES = 8
const SHARDING_AT = CLUSTER_BYTES - 2
/**
 * The size of a gossip packet's header, including the receiver and the number of messages. The rest
 * of `maxPacketBytes` is available for messages.
 */
export const PACKET_HEAD_BYTES = 2 + CLUSTER_BYTES + 3 + 4 + 1

/**
 * A flag in an ack. If it is set, the sender's cluster time and wall clock follow, each as a 48-bit
 * number.
 */
const FLAG_CLOCK = 1
const FLAG_SETTLED = 2
const MAX_TIME_MS = 2 ** 48 - 1

const identity = struct<MemberIdentity>({ name, generation: ordinal })

const ack: Layout<Omit<Ack, 'type'>> = {
  write: (writer, { sequence, from, clock }) => {
    identity.write(writer.u32(sequence), from)
    writer.u8((clock === undefined ? 0 : FLAG_CLOCK) | (clock?.settled ? FLAG_SETTLED : 0))
    if (clock !== undefined) writer.u48(bounded(clock.clockMs)).u48(bounded(clock.wallMs))
  },
  read: (reader) => {
    const head = { sequence: reader.u32(), from: identity.read(reader) }
    const flags = reader.u8()
    if ((flags & FLAG_CLOCK) === 0) return head
    return { ...head, clock: { clockMs: reader.u48(), wallMs: reader.u48(), settled: (flags & FLAG_SETTLED) !== 0 } }
  },
}

/**
 * Returns a wire layout for a member record that is nested in a message. `field` is the layout of
 * the byte string that holds the encoded record.
 */
function recordIn(field: Layout<Buffer>): Layout<MemberRecord> {
  return {
    write: (writer, record) => field.write(writer, encodeRecord(record)),
    read: (reader) => decodeRecord(field.read(reader)),
  }
}

const recordCount = checked(u32, 'the number of members', (count) => count <= MAX_PUSH_PULL_MEMBERS)

/** The number of each type of message on the wire. */
const MessageType = { ping: 1, 'ping-request': 2, ack: 3, nack: 4, member: 5, 'push-pull': 6, echo: 7 } as const
type MessageType = keyof typeof MessageType

const TYPE_BY_NUMBER = new Map<number, MessageType>(
  Object.entries(MessageType).map(([type, number]) => [number, type as MessageType]),
)

const BODIES = {
  /** A ping. The receiver responds with an ack only if it is the process that `target` names. */
  ping: struct({ sequence: u32, target: identity, source: identity }),
  /**
   * Asks the receiver to ping `target` on the sender's behalf. The receiver replies with a nack if
   * `target` has not responded after `nackAfterMs`, or if the port of `target` is closed.
   */
  'ping-request': struct({ sequence: u32, target: identity, address: text, nackAfterMs: u16, triesPort: bool }),
  ack,
  nack: struct({ sequence: u32, isPortClosed: bool }),
  member: struct({ record: recordIn(rest) }),
  /**
   * A push/pull with the sender's member records. They are merged only by the member that
   * `receiver` names, or by any member if `receiver` is empty.
   */
  'push-pull': struct({ source: identity, receiver: text, records: list(recordCount, recordIn(shortBlock)) }),
  /**
   * A padded message that tests whether large packets get through. The process that `target` names
   * sends it back unchanged.
   */
  echo: struct({ target: identity, padding: shortBlock }),
} satisfies Record<MessageType, unknown>

export class Codec {
  readonly #cluster: Buffer

  constructor(clusterId: string, unshardedDatabases: number = 0) {
    this.#cluster = createHash('sha256').update(clusterId).digest().subarray(0, CLUSTER_BYTES)
    this.#cluster.writeUInt16BE(this.#cluster.readUInt16BE(SHARDING_AT) ^ unshardedDatabases, SHARDING_AT)
  }

  /**
   * Builds a packet from at most 255 messages, each encoded with `encodeMessage`. `receiver` is the
   * name of the member that the packet is for, and may be omitted in a response.
   */
  encodePacket(messages: readonly Buffer[], receiver: string = ''): Buffer {
    const writer = this.#head().u32(crc32(receiver)).u8(messages.length)
    for (const message of messages) writer.raw(message)
    return writer.toBuffer()
  }

  /** Decodes a packet, and rejects it if it is meant for another member than `self`. */
  decodePacket(packet: Buffer, self: string): Decoded<GossipMessage[]> {
    const decoded = this.#decode(packet, (reader) => {
      const receiver = reader.u32()
      if (receiver !== 0 && receiver !== crc32(self)) return null
      const messages: GossipMessage[] = []
      for (let count = reader.u8(); count > 0; count--) {
        const message = decodeBody(reader.u8(), shortBlock.read(reader))
        if (message !== null && message.type !== 'push-pull' && message.type !== 'echo') messages.push(message)
      }
      return messages
    })
    if (!decoded.ok) return decoded
    return decoded.value === null ? { ok: false, reason: 'misdirected' } : { ok: true, value: decoded.value }
  }

  /**
   * Encodes a message for TCP. If a push/pull would exceed 4096 records or 4 MiB, its last records
   * are left out.
   */
  encodeExchange(message: ExchangeMessage): Buffer {
    const body = encodeBody(message.type === 'push-pull' ? withinLimits(message) : message)
    return this.#head().u8(MessageType[message.type]).block(body).toBuffer()
  }

  /**
   * Encodes a ping whose header claims support for all protocol versions, so that a peer of any
   * version responds. The header of the response shows which versions the peer supports.
   */
  encodeVersionCheck(ping: Ping): Buffer {
    return this.#head(0, HIGHEST_VERSION).u8(MessageType.ping).block(encodeBody(ping)).toBuffer()
  }

  /** Decodes a message from TCP. The value is null for an unknown type. */
  decodeExchange(message: Buffer): Decoded<ExchangeMessage | null> {
    return this.#decode(message, (reader) => {
      if (message.length > MAX_EXCHANGE_BYTES) throw new MalformedError('the message is over the limit')
      const decoded = decodeBody(reader.u8(), reader.block())
      return decoded?.type === 'ping-request' || decoded?.type === 'nack' || decoded?.type === 'member' ? null : decoded
    })
  }

  #head(min: number = PROTOCOL_MIN, max: number = PROTOCOL_MAX): ByteWriter {
    return new ByteWriter().u16(MAGIC).raw(this.#cluster).u8(min).u8(max).u8(PROTOCOL_MAX)
  }

  #decode<T>(bytes: Buffer, decodeRest: (reader: ByteReader) => T): Decoded<T> {
    try {
      const reader = new ByteReader(bytes)
      if (reader.u16() !== MAGIC) return { ok: false, reason: 'malformed' }
      const cluster = reader.raw(CLUSTER_BYTES)
      if (cluster.compare(this.#cluster, 0, SHARDING_AT, 0, SHARDING_AT) !== 0) return { ok: false, reason: 'foreign' }
      if (!cluster.equals(this.#cluster)) return { ok: false, reason: 'sharding' }
      const min = reader.u8()
      const max = reader.u8()
      reader.u8()
      if (min > PROTOCOL_MAX || max < PROTOCOL_MIN) return { ok: false, reason: 'protocol' }
      return { ok: true, value: decodeRest(reader) }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      return { ok: false, reason: 'malformed' }
    }
  }
}

/** Encodes one message with its type and length, for `encodePacket`. */
export function encodeMessage(message: GossipMessage): Buffer {
  const body = encodeBody(message)
  return new ByteWriter(body.length + 3).u8(MessageType[message.type]).u16(body.length).raw(body).view()
}

type AnyMessage = GossipMessage | ExchangeMessage

function encodeBody(message: AnyMessage): Buffer {
  return encode(BODIES[message.type] as Layout<unknown>, message)
}

/** Decodes the body of a message with the type `number`. Returns null for an unknown type. */
function decodeBody(number: number, body: Buffer): AnyMessage | null {
  const type = TYPE_BY_NUMBER.get(number)
  return type === undefined ? null : ({ type, ...BODIES[type].read(new ByteReader(body)) } as AnyMessage)
}

function withinLimits(message: PushPull): PushPull {
  let left = MAX_EXCHANGE_BYTES - EXCHANGE_OVERHEAD_BYTES
  const fits = (record: MemberRecord): boolean => {
    left -= 2 + encodeRecord(record).length
    return left >= 0
  }
  return { ...message, records: message.records.slice(0, MAX_PUSH_PULL_MEMBERS).filter(fits) }
}

/** Clamps a time to 48 bits, because the clock of a machine may have any value. */
function bounded(ms: number): number {
  return Math.min(Math.max(Math.floor(ms), 0), MAX_TIME_MS)
}
