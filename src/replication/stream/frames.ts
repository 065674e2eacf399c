/**
 * The frames of the replication stream and of snapshots. `peer.proto` describes the layout.
 */
import { ByteReader, ByteWriter, copyBytes } from '../../lib/bytes.ts'
import type { MessagePool } from '../../lib/message-pool.ts'
import type { Delta } from '../../model/delta.ts'
import { encodeDelta } from '../../model/delta-codec.ts'
import { Entry } from '../../model/entry.ts'
import { decodeEntry, encodeEntry } from '../../model/entry-codec.ts'
import { encodeRule, type InvalidationRule } from '../../model/invalidation-rule.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { encodeStamp } from '../../model/stamp-codec.ts'
import type { Stamp } from '../../model/version.ts'
import { encodeTerm, type Term } from '../../placement/index.ts'
import { encodePurgeWatermarks, type PurgeWatermarksBySlot } from '../core/watermark-table.ts'

export const FrameType = {
  Entry: 1,
  Drop: 2,
  Follow: 3,
  Unfollow: 4,
  Compare: 5,
  InSync: 6,
  Transfer: 7,
  PurgeWatermarks: 8,
  Progress: 9,
  NoOp: 11,
  Changes: 12,
  Delta: 13,
  HeldCheckpoints: 14,
  Unit: 15,
  Rule: 16,
} as const
export type FrameType = (typeof FrameType)[keyof typeof FrameType]

/** The header of a message: epoch, sequence, last sequence, stamp. */
export const MESSAGE_HEADER_BYTES = 4 + 6 + 6 + 8
/** The header of a frame: type and length. */
export const FRAME_HEADER_BYTES = 5

export interface DigestCheck {
  readonly slot: number
  readonly high: number
  readonly low: number
}

/** What the sender had read when it closed a message or heartbeat. */
export interface Progress {
  /** The latest `StreamAck.sentMs`, or 0. */
  readonly echo: number
  /** The stream has all changes of keys since the acknowledgement that asked for them. */
  readonly hasChanges: boolean
  /** Somebody waits for the acknowledgement of this message. */
  readonly isAwaited: boolean
}

export const NO_PROGRESS: Progress = { echo: 0, hasChanges: false, isAwaited: false }

const HAS_CHANGES = 1
const IS_AWAITED = 2

function encodeProgress(writer: ByteWriter, { echo, hasChanges, isAwaited }: Progress): ByteWriter {
  return writer.u48(echo).u8((hasChanges ? HAS_CHANGES : 0) | (isAwaited ? IS_AWAITED : 0))
}

export function decodeProgress(reader: ByteReader): Progress {
  const echo = reader.u48()
  const flags = reader.u8()
  return { echo, hasChanges: (flags & HAS_CHANGES) !== 0, isAwaited: (flags & IS_AWAITED) !== 0 }
}

/** The key and version of each write in a message of `FrameWriter`. The entry is reused. */
export function* writesIn(message: Buffer): Generator<Entry> {
  const reader = new ByteReader(message, MESSAGE_HEADER_BYTES)
  const entry = new Entry()
  while (reader.remaining > 0) {
    const type = reader.u8()
    const length = reader.u32()
    // The body of a unit consists of frames.
    if (type === FrameType.Unit) continue
    const start = reader.skip(length)
    if (type === FrameType.Entry || type === FrameType.Delta)
      yield decodeEntry(new ByteReader(message, start, start + length), entry)
  }
}

const NO_ENTRY = new Entry()

/** Collects the frames of one message. */
export class FrameWriter {
  /** The frames, after room for the header. */
  readonly #writer = new ByteWriter()
  /** Apart from the other frames, so that these stay consecutive and are looked up together. */
  readonly #changes = new ByteWriter(1024)
  /** The position of the body of the last unit. */
  #unitAt = 0

  constructor() {
    this.reset()
  }

  get bytes(): number {
    return this.#writer.length - MESSAGE_HEADER_BYTES + this.#changes.length
  }

  /** Adds a change for a member that observes this one. `null`: any key may have changed. */
  change(entry: Entry | null, event: number): void {
    const { key, keyStart, keyEnd, origin } = entry ?? NO_ENTRY
    const length = keyEnd - keyStart
    const at = this.#changes.claim(3 + length)
    const { buffer } = this.#changes
    buffer[at] = event
    buffer[at + 1] = length >>> 8
    buffer[at + 2] = length
    copyBytes(key, keyStart, keyEnd, buffer, at + 3)
    if (origin === '') this.#changes.u8(0)
    else this.#changes.text(origin)
  }

  entry(entry: Entry): void {
    const at = this.#begin(FrameType.Entry)
    encodeEntry(this.#writer, entry)
    this.#end(at)
  }

  /** The entry without its value, the version before it, and the command that changed the value. */
  delta(entry: Entry, delta: Delta): void {
    const at = this.#begin(FrameType.Delta)
    encodeEntry(this.#writer, entry, false)
    encodeDelta(this.#writer, delta)
    this.#end(at)
  }

  drop(entry: Entry, mayBeMissed: boolean): void {
    const at = this.#begin(FrameType.Drop)
    encodeStamp(this.#writer, entry).text(entry.writer)
    this.#writer.u16(entry.keyEnd - entry.keyStart).raw(entry.key, entry.keyStart, entry.keyEnd)
    this.#writer.u8(mayBeMissed ? 1 : 0)
    this.#end(at)
  }

  /** The frames until `endUnit` are the body of one frame. */
  beginUnit(): void {
    this.#unitAt = this.#begin(FrameType.Unit)
  }

  endUnit(): void {
    this.#end(this.#unitAt)
  }

  /** Has no effect. Its acknowledgement confirms that the replica follows this primary. */
  noOp(): void {
    this.#end(this.#begin(FrameType.NoOp))
  }

  /** `fresh`: nothing has been written under this term yet, so in-sync replicas stay in sync. */
  follow(term: Term, slots: SlotSet, fresh: boolean): void {
    const at = this.#begin(FrameType.Follow)
    encodeTerm(this.#writer, term)
    this.#writer.u8(fresh ? 1 : 0)
    slots.encode(this.#writer)
    this.#end(at)
  }

  unfollow(slots: SlotSet): void {
    const at = this.#begin(FrameType.Unfollow)
    slots.encode(this.#writer)
    this.#end(at)
  }

  check(term: Term, checks: readonly DigestCheck[]): void {
    this.#termAndChecks(FrameType.Compare, term, checks)
  }

  complete(term: Term, checks: readonly DigestCheck[]): void {
    this.#termAndChecks(FrameType.InSync, term, checks)
  }

  transfer(number: number, term: Term, slots: SlotSet): void {
    const at = this.#begin(FrameType.Transfer)
    this.#writer.u32(number)
    encodeTerm(this.#writer, term)
    slots.encode(this.#writer)
    this.#end(at)
  }

  watermarks(watermarks: PurgeWatermarksBySlot): void {
    const at = this.#begin(FrameType.PurgeWatermarks)
    encodePurgeWatermarks(this.#writer, watermarks)
    this.#end(at)
  }

  heldCheckpoints(held: ReadonlyMap<number, Stamp>): void {
    const at = this.#begin(FrameType.HeldCheckpoints)
    encodePurgeWatermarks(this.#writer, held)
    this.#end(at)
  }

  rule(rule: InvalidationRule): void {
    const at = this.#begin(FrameType.Rule)
    encodeRule(this.#writer, rule)
    this.#end(at)
  }

  /** Returns the whole message and starts the next one. */
  finish(epoch: number, sequence: number, stamp: Stamp, progress: Progress, memory: MessagePool | null = null): Buffer {
    if (this.#changes.length > 0) this.#writer.u8(FrameType.Changes).block(this.#changes.view())
    const at = this.#begin(FrameType.Progress)
    encodeProgress(this.#writer, progress)
    this.#end(at)
    HEADER.reset()
    encodeStamp(HEADER.u32(epoch).u48(sequence).u48(sequence), stamp)
    const { buffer, length } = this.#writer
    HEADER.buffer.copy(buffer, 0, 0, MESSAGE_HEADER_BYTES)
    const message = memory === null ? Buffer.allocUnsafe(length) : memory.allocate(length)
    buffer.copy(message, 0, 0, length)
    this.reset()
    return message
  }

  reset(): void {
    this.#writer.recycle()
    this.#changes.reset()
    this.#writer.claim(MESSAGE_HEADER_BYTES)
  }

  #termAndChecks(type: FrameType, term: Term, checks: readonly DigestCheck[]): void {
    const at = this.#begin(type)
    encodeTerm(this.#writer, term)
    this.#writer.u16(checks.length)
    for (const { slot, high, low } of checks) this.#writer.u16(slot).u32(high).u32(low)
    this.#end(at)
  }

  /** Returns the position of the frame's body. */
  #begin(type: FrameType): number {
    const at = this.#writer.claim(FRAME_HEADER_BYTES)
    this.#writer.buffer[at] = type
    return at + FRAME_HEADER_BYTES
  }

  #end(bodyStart: number): void {
    const { buffer, length } = this.#writer
    const bodyLength = length - bodyStart
    buffer[bodyStart - 4] = bodyLength >>> 24
    buffer[bodyStart - 3] = bodyLength >>> 16
    buffer[bodyStart - 2] = bodyLength >>> 8
    buffer[bodyStart - 1] = bodyLength
  }
}

const HEADER = new ByteWriter(MESSAGE_HEADER_BYTES)

export function heartbeat(epoch: number, last: number, stamp: Stamp, progress: Progress): Buffer {
  const writer = new ByteWriter(MESSAGE_HEADER_BYTES + 7).u32(epoch).u48(0).u48(last)
  return encodeProgress(encodeStamp(writer, stamp), progress).toBuffer()
}

/** What a replica reports about the slots that it follows. */
export interface ReplicaStatus {
  /** Slots that are in sync under a term of the primary. */
  readonly complete: SlotSet
  /** Slots that have another owner, as far as the replica knows. */
  readonly otherPrimary: SlotSet
}

export interface StreamAck {
  readonly epoch: number
  readonly sequence: number
  /**
   * Time of sending in ms by the replica's own clock. The primary returns the latest value with its
   * next message, which tells the replica how current its copies are. 0: not set.
   */
  readonly sentMs: number
  /** `null` if nothing has changed since the last one. */
  readonly status: ReplicaStatus | null
  /** Slots for which the replica had no memory, among the acknowledged writes. */
  readonly refused?: SlotSet | null | undefined
  /**
   * Slots with entries that the replica has requested as a whole. Their writes are not confirmed
   * until these have arrived.
   */
  readonly awaited?: SlotSet | null | undefined
  /** The replica wants to learn of all changes of keys. */
  readonly observes?: boolean
  /** The replica wants to know at once how current its copies are. */
  readonly wantsHeartbeat?: boolean
  /** `Store.roomBytes` of the replica after the acknowledged writes. Default: `Infinity`. */
  readonly roomBytes?: number
  /** `Store.isOverLimit` of the replica. */
  readonly isOverLimit?: boolean
}

const WITH_ELSEWHERE = 1
const WITH_REFUSED = 2
const OBSERVES = 4
const WITH_AWAITED = 8
const WANTS_HEARTBEAT = 16
const WITH_ROOM = 32
const OVER_LIMIT = 64

export function encodeAck(ack: StreamAck): Buffer {
  const { epoch, sequence, sentMs, status, refused, awaited, observes, wantsHeartbeat, isOverLimit } = ack
  const { roomBytes = Number.POSITIVE_INFINITY } = ack
  const writer = new ByteWriter(32)
    .u32(epoch)
    .u48(sequence)
    .u8(status === null ? 0 : 1)
  status?.complete.encode(writer)
  const elsewhere = status === null || status.otherPrimary.size === 0 ? null : status.otherPrimary
  const parts = (elsewhere === null ? 0 : WITH_ELSEWHERE) | (refused ? WITH_REFUSED : 0) | (awaited ? WITH_AWAITED : 0)
  const memory = (Number.isFinite(roomBytes) ? WITH_ROOM : 0) | (isOverLimit ? OVER_LIMIT : 0)
  writer.u48(sentMs).u8(parts | memory | (observes ? OBSERVES : 0) | (wantsHeartbeat ? WANTS_HEARTBEAT : 0))
  elsewhere?.encode(writer)
  refused?.encode(writer)
  awaited?.encode(writer)
  if (Number.isFinite(roomBytes)) writer.u48(roomBytes)
  return writer.toBuffer()
}

export function decodeAck(reader: ByteReader): Required<StreamAck> {
  const epoch = reader.u32()
  const sequence = reader.u48()
  const complete = reader.u8() === 1 ? SlotSet.decode(reader) : null
  const sentMs = reader.u48()
  const parts = reader.u8()
  const otherPrimary = (parts & WITH_ELSEWHERE) === 0 ? null : SlotSet.decode(reader)
  const refused = (parts & WITH_REFUSED) === 0 ? null : SlotSet.decode(reader)
  const awaited = (parts & WITH_AWAITED) === 0 ? null : SlotSet.decode(reader)
  const roomBytes = (parts & WITH_ROOM) === 0 ? Number.POSITIVE_INFINITY : reader.u48()
  const status = complete === null ? null : { complete, otherPrimary: otherPrimary ?? new SlotSet() }
  const observes = (parts & OBSERVES) !== 0
  return {
    epoch,
    sequence,
    sentMs,
    status,
    refused,
    awaited,
    observes,
    wantsHeartbeat: (parts & WANTS_HEARTBEAT) !== 0,
    roomBytes,
    isOverLimit: (parts & OVER_LIMIT) !== 0,
  }
}
