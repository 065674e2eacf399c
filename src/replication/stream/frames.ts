/**
 * The frames of the replication stream, which are encoded by hand. Numbers are big-endian, and a
 * `text` is a u8 length and UTF-8. For the other fields, see `encodeStamp`, `encodeEntry`,
 * `encodeTerm`, and `Slots` in `peer.proto`.
 *
 * A message from the primary to a replica:
 *
 *   u32 epoch | u48 sequence | u48 last sequence of the epoch | stamp of sender's clock | frames
 *   A message with sequence 0 is a heartbeat. Instead of frames it has the body of frame 9.
 *   The echo is the latest `sent` time in the replica's acknowledgements that the primary had read
 *   when it closed this message. It is 0 before the first acknowledgement.
 *   A new epoch means that frames were dropped: the slots are no longer in sync.
 *
 *   A frame is u8 type | u32 length | body. Unknown types are ignored.
 *     1 entry             entry
 *     2 drop              stamp | text writer | u16 key length | key | u8 conflict
 *                         The primary has evicted, expired or purged this version.
 *                         conflict = 1: because a deposed primary has written the key.
 *     3 follow            as 5 | u8 new
 *                         From here on, the stream has every write of these slots under this term.
 *                         A copy with another digest is emptied.
 *                         new = 1: nothing has been written under this term yet.
 *     4 unfollow          slots
 *     5 compare           term | u16 n | n x (u16 slot | u8 has digest | [u32 high | u32 low])
 *                         A replica with the same digest is in sync. One with another digest is
 *                         emptied. A large slot with invalidated entries has no digest.
 *     6 in sync           as 5
 *                         The snapshots of these slots have ended.
 *     7 transfer          u32 number | term | slots
 *                         The owner of the term becomes primary of the slots.
 *     9 progress          u48 echo | u8 flags
 *                         Follows all other frames of a message. Flag 1: the stream has frame 12
 *                         for all changes since the replica has asked for them. Flag 2: somebody
 *                         waits for the acknowledgement, so the replica must not delay it.
 *                         Flags 4 and 8: the primary uses its index of prefixes, of suffixes.
 *    11 no-op             Has no effect. Its acknowledgement confirms that the replica still
 *                         follows this primary.
 *    12 changes           n x (u8 event | u16 key length | key | text origin)
 *                         For members that observe the sender: changes of keys that it is primary
 *                         of. model/key-event.ts has the events. The origin is the client that
 *                         does not want to hear of its own change. An empty key: any key may have
 *                         changed.
 *    13 delta             entry without its value | stamp | text writer | u32 length | command
 *                         A replica with the version of the second stamp executes the command of
 *                         collections. Another one reports the write as not stored.
 *    15 unit              frames, none of them a unit
 *                         The writes of one transaction, script or command.
 *    16 rule              an invalidation rule, as in model/invalidation-rule.ts
 *                         The flush of a database that is not sharded, in order with its writes.
 *    17 snapshot          u16 slot | u8 first part | n x (u32 access mark | u32 length | entry)
 *    18 accesses          n x (u32 access mark | u16 key length | key)
 *                         The first read of each key in an epoch, for the eviction policy.
 *    19 commit mark       as in model/commit-marks.ts
 *                         In the unit with the writes of a request over several slots.
 *
 *   Acknowledgement:
 *     u32 epoch | u48 applied sequence | u8 (1 with status, 0 without)
 *     | [slots that are in sync under the primary's term] | u48 sent, in ms of the replica's clock
 *     | u8 parts | [1: slots that have another primary, as far as the replica knows]
 *     | [2: slots with a write that this message acknowledges and the replica has not stored]
 *     | [8: slots of which the replica takes no snapshot now]
 *     | f64 free bytes | f64 free bytes after all possible evictions | f64 bytes for snapshots
 *     | u48 start of the replica's previous access epoch | u32 bytes that the primary should evict
 *     | u32 length | n x (u16 key length | key): first reads of an epoch at the replica
 *     Part 4 has no bytes: the replica asks for frame 12.
 *     Part 16 has no bytes: the replica asks for a heartbeat.
 *     Part 32 has no bytes: the replica exceeds its memory limit.
 */
import { type ByteReader, ByteWriter, copyBytes, MESSAGE_HEADROOM, NO_BYTES } from '../../lib/bytes.ts'
import type { MessagePool } from '../../lib/message-pool.ts'
import type { Delta } from '../../model/delta.ts'
import { encodeDelta } from '../../model/delta-codec.ts'
import { Entry } from '../../model/entry.ts'
import { encodeEntry } from '../../model/entry-codec.ts'
import { encodeRule, type InvalidationRule } from '../../model/invalidation-rule.ts'
import { OWN_BUFFER_BYTES } from '../../model/own-buffer.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { encodeStamp } from '../../model/stamp-codec.ts'
import type { Stamp } from '../../model/version.ts'
import { encodeTerm, type Term } from '../../placement/index.ts'
import type { MemoryReport } from './replica-memory.ts'

export const FrameType = {
  Entry: 1,
  Drop: 2,
  Follow: 3,
  Unfollow: 4,
  Compare: 5,
  InSync: 6,
  Transfer: 7,
  Progress: 9,
  NoOp: 11,
  Changes: 12,
  Delta: 13,
  Unit: 15,
  Rule: 16,
  Snapshot: 17,
  Accesses: 18,
  CommitMark: 19,
} as const
export type FrameType = (typeof FrameType)[keyof typeof FrameType]

/**
 * The size of a stream message's header. Its fields are the stream's epoch, the message's sequence
 * number, the last sequence number, and the primary's timestamp.
 */
export const MESSAGE_HEADER_BYTES = 4 + 6 + 6 + 8
/** The size of a frame's header: its type and its length. */
export const FRAME_HEADER_BYTES = 5

export interface DigestCheck {
  readonly slot: number
  /**
   * The digest (checksum) of the primary's copy of the slot. It is `null` if the slot is large and
   * the primary is still removing invalidated entries. Members remove those entries at different
   * times, so their digests would not match.
   */
  readonly digest: { readonly high: number; readonly low: number } | null
}

/** The status fields that the primary appends to each stream message and heartbeat. */
export interface Progress {
  /**
   * Each acknowledgement from the replica carries the time at which it was sent. The primary
   * returns the latest such time in this field, which tells the replica how current its copies are.
   * The time is in the replica's monotonic ms, and is 0 before the first acknowledgement.
   */
  readonly echo: number
  /** Whether the stream has reported all key changes since the replica asked for them. */
  readonly hasChanges: boolean
  /**
   * Whether the primary is waiting for the acknowledgement of this message. If so, the replica must
   * not delay the acknowledgement.
   */
  readonly isAwaited: boolean
  /**
   * The search indexes that the sender's store uses (`Store.usedIndexes`), so that the replica
   * keeps them too.
   */
  readonly indexes: number
}

export const NO_PROGRESS: Progress = { echo: 0, hasChanges: false, isAwaited: false, indexes: 0 }

const HAS_CHANGES = 1
const IS_AWAITED = 2
const INDEXES_SHIFT = 2

function encodeProgress(writer: ByteWriter, { echo, hasChanges, isAwaited, indexes }: Progress): ByteWriter {
  return writer.u48(echo).u8((hasChanges ? HAS_CHANGES : 0) | (isAwaited ? IS_AWAITED : 0) | (indexes << INDEXES_SHIFT))
}

export function decodeProgress(reader: ByteReader): Progress {
  const echo = reader.u48()
  const flags = reader.u8()
  return {
    echo,
    hasChanges: (flags & HAS_CHANGES) !== 0,
    isAwaited: (flags & IS_AWAITED) !== 0,
    indexes: flags >> INDEXES_SHIFT,
  }
}

const NO_ENTRY = new Entry()

/** Collects the frames of one message. */
export class FrameWriter {
  /** The frames of the message, after space that is reserved for its header. */
  readonly #writer = new ByteWriter()
  /**
   * The notifications of key changes and of reads are collected in buffers of their own, and
   * appended at the end of the message. That keeps the frames with entries consecutive, so that the
   * replica can look up their keys in one batch.
   */
  readonly #changes = new ByteWriter(1024)
  readonly #accesses = new ByteWriter(1024)
  /**
   * The offsets in the message at which the bodies of two open frames begin: the frame for the
   * writes of a transaction or script, and the frame for a part of a snapshot.
   */
  #unitAt = 0
  #snapshotAt = 0
  #markedAt = 0

  constructor() {
    this.reset()
  }

  get bytes(): number {
    return this.#writer.length - MESSAGE_HEADROOM - MESSAGE_HEADER_BYTES + this.#changes.length + this.#accesses.length
  }

  /**
   * Adds the notification of a key change, for a member that has asked for this member's key
   * changes. A `null` entry means that any key may have changed.
   */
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

  /**
   * Adds the notification that an entry was read, so that the replica ranks the entry for eviction
   * as the primary does. `accessMark` encodes the time of the read and how often the entry has been
   * reused.
   */
  access({ key, keyStart, keyEnd }: Entry, accessMark: number): void {
    this.#accesses
      .u32(accessMark)
      .u16(keyEnd - keyStart)
      .raw(key, keyStart, keyEnd)
  }

  /**
   * Begins a frame with one part of a slot's snapshot. `snapshotEntry` adds entries until
   * `endSnapshot`.
   */
  beginSnapshot(slot: number, isFirst: boolean): void {
    this.#snapshotAt = this.#begin(FrameType.Snapshot)
    this.#writer.u16(slot).u8(isFirst ? 1 : 0)
  }

  snapshotEntry(entry: Entry, accessMark: number): void {
    const at = this.#writer.u32(accessMark).u32(0).length
    encodeEntry(this.#writer, entry)
    this.#end(at)
  }

  endSnapshot(): void {
    this.#end(this.#snapshotAt)
  }

  entry(entry: Entry): void {
    const at = this.#begin(FrameType.Entry)
    encodeEntry(this.#writer, entry)
    this.#end(at)
  }

  /**
   * Adds a write as a delta: the entry without its value, the previous version, and the command
   * that changed the value.
   */
  delta(entry: Entry, delta: Delta): void {
    const at = this.#begin(FrameType.Delta)
    encodeEntry(this.#writer, entry, false)
    encodeDelta(this.#writer, delta)
    this.#end(at)
  }

  drop(entry: Entry, isConflict: boolean): void {
    const at = this.#begin(FrameType.Drop)
    encodeStamp(this.#writer, entry).text(entry.writer)
    this.#writer.u16(entry.keyEnd - entry.keyStart).raw(entry.key, entry.keyStart, entry.keyEnd)
    this.#writer.u8(isConflict ? 1 : 0)
    this.#end(at)
  }

  /**
   * Begins the frame for the writes of one transaction or script (an atomic unit). All frames that
   * are added until `endUnit` are nested in it.
   */
  beginUnit(): void {
    this.#unitAt = this.#begin(FrameType.Unit)
  }

  mark(): void {
    this.#markedAt = this.#writer.length
  }

  /** Removes the frames that were added to the open unit since `mark`. */
  rewindUnit(): void {
    this.#writer.truncate(Math.max(this.#markedAt, this.#unitAt))
  }

  endUnit(): void {
    this.#end(this.#unitAt)
  }

  /**
   * Adds a frame that changes nothing. The replica's acknowledgement of it proves that the replica
   * still accepts this member as the primary.
   */
  noOp(): void {
    this.#end(this.#begin(FrameType.NoOp))
  }

  /**
   * Adds a frame that tells the replica to start replicating the slots in `checks` from this
   * primary. `fresh` means that the primary has not written anything under `term` yet. In that
   * case, a copy that was up to date when the term began has missed no write.
   */
  follow(term: Term, checks: readonly DigestCheck[], fresh: boolean): void {
    this.#termAndChecks(FrameType.Follow, term, checks, fresh)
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

  commitMark(mark: Buffer): void {
    this.#writer.u8(FrameType.CommitMark).block(mark)
  }

  rule(rule: InvalidationRule): void {
    const at = this.#begin(FrameType.Rule)
    encodeRule(this.#writer, rule)
    this.#end(at)
  }

  /** Returns the complete message with its header, and clears the writer for the next one. */
  finish(epoch: number, sequence: number, stamp: Stamp, progress: Progress, memory: MessagePool | null = null): Buffer {
    if (this.#changes.length > 0) this.#writer.u8(FrameType.Changes).block(this.#changes.view())
    if (this.#accesses.length > 0) this.#writer.u8(FrameType.Accesses).block(this.#accesses.view())
    const at = this.#begin(FrameType.Progress)
    encodeProgress(this.#writer, progress)
    this.#end(at)
    HEADER.reset()
    encodeStamp(HEADER.u32(epoch).u48(sequence).u48(sequence), stamp)
    const { buffer } = this.#writer
    const length = this.#writer.length - MESSAGE_HEADROOM
    HEADER.buffer.copy(buffer, MESSAGE_HEADROOM, 0, MESSAGE_HEADER_BYTES)
    let message: Buffer
    // A further copy of the largest value for each replica would not fit into the pod.
    if (memory !== null && length >= OWN_BUFFER_BYTES) message = memory.adopt(this.#writer.detach(), length)
    else {
      message = memory === null ? Buffer.allocUnsafe(length) : memory.allocate(length)
      buffer.copy(message, 0, MESSAGE_HEADROOM, MESSAGE_HEADROOM + length)
    }
    this.reset()
    return message
  }

  reset(): void {
    this.#writer.recycle()
    this.#changes.reset()
    this.#accesses.reset()
    this.#writer.claim(MESSAGE_HEADROOM + MESSAGE_HEADER_BYTES)
    this.mark()
  }

  #termAndChecks(type: FrameType, term: Term, checks: readonly DigestCheck[], fresh?: boolean): void {
    const at = this.#begin(type)
    encodeTerm(this.#writer, term)
    this.#writer.u16(checks.length)
    for (const { slot, digest } of checks) {
      this.#writer.u16(slot).u8(digest === null ? 0 : 1)
      if (digest !== null) this.#writer.u32(digest.high).u32(digest.low)
    }
    if (fresh !== undefined) this.#writer.u8(fresh ? 1 : 0)
    this.#end(at)
  }

  /** Begins a frame, and returns the offset of its body. */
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

/** A replica's report to a primary about the state of the slots that this primary streams to it. */
export interface ReplicaStatus {
  /** The slots of this primary that the replica has in sync. */
  readonly complete: SlotSet
  /**
   * The slots that this primary streams to the replica, but for which the replica knows a different
   * primary.
   */
  readonly otherPrimary: SlotSet
}

export interface StreamAck {
  readonly epoch: number
  readonly sequence: number
  /**
   * When the replica sent this acknowledgement, in its own monotonic ms, or 0. The primary echoes
   * the latest value in its next message, which tells the replica how current its copies are.
   */
  readonly sentMs: number
  /** The state of the replica's copies. `null` if it is unchanged since the last report. */
  readonly status: ReplicaStatus | null
  /**
   * The slots for which the replica has lost writes that it received. Either it could not store the
   * writes, or it has since removed them for lack of memory.
   */
  readonly refused?: SlotSet | null | undefined
  /** The slots whose snapshots the replica declines for now. */
  readonly declined?: SlotSet | null | undefined
  /** Whether the replica wants reports of all key changes. */
  readonly observes?: boolean
  /** Whether the replica wants a heartbeat at once, to learn how current its copies are. */
  readonly wantsHeartbeat?: boolean
  /** The replica's memory after it has applied the acknowledged messages. */
  readonly memory: MemoryReport
  /** The number of bytes that the replica asks the primary to evict from the streamed slots. */
  readonly evictBytes?: number
  /** The keys that clients have read at the replica, each after its length in two bytes. */
  readonly reads?: Buffer
}

const WITH_ELSEWHERE = 1
const WITH_REFUSED = 2
const OBSERVES = 4
const WITH_DECLINED = 8
const WANTS_HEARTBEAT = 16
const OVER_LIMIT = 32

export function encodeAck(ack: StreamAck): Buffer {
  const { epoch, sequence, sentMs, status, refused, declined, observes, wantsHeartbeat, memory } = ack
  const { evictBytes = 0, reads = NO_BYTES } = ack
  const writer = new ByteWriter(64 + reads.length)
    .u32(epoch)
    .u48(sequence)
    .u8(status === null ? 0 : 1)
  status?.complete.encode(writer)
  const elsewhere = status === null || status.otherPrimary.size === 0 ? null : status.otherPrimary
  const parts =
    (elsewhere === null ? 0 : WITH_ELSEWHERE) | (refused ? WITH_REFUSED : 0) | (declined ? WITH_DECLINED : 0)
  const wishes = (observes ? OBSERVES : 0) | (wantsHeartbeat ? WANTS_HEARTBEAT : 0)
  writer.u48(sentMs).u8(parts | wishes | (memory.isOverLimit ? OVER_LIMIT : 0))
  elsewhere?.encode(writer)
  refused?.encode(writer)
  declined?.encode(writer)
  writer.f64(memory.freeBytes).f64(memory.availableBytes).f64(memory.snapshotBytes).u48(memory.previousEpochMs)
  return writer.u32(evictBytes).block(reads).toBuffer()
}

export function decodeAck(reader: ByteReader): Required<StreamAck> {
  const epoch = reader.u32()
  const sequence = reader.u48()
  const complete = reader.u8() === 1 ? SlotSet.decode(reader) : null
  const sentMs = reader.u48()
  const parts = reader.u8()
  const otherPrimary = (parts & WITH_ELSEWHERE) === 0 ? null : SlotSet.decode(reader)
  return {
    epoch,
    sequence,
    sentMs,
    status: complete === null ? null : { complete, otherPrimary: otherPrimary ?? new SlotSet() },
    refused: (parts & WITH_REFUSED) === 0 ? null : SlotSet.decode(reader),
    declined: (parts & WITH_DECLINED) === 0 ? null : SlotSet.decode(reader),
    observes: (parts & OBSERVES) !== 0,
    wantsHeartbeat: (parts & WANTS_HEARTBEAT) !== 0,
    memory: {
      freeBytes: reader.f64(),
      availableBytes: reader.f64(),
      snapshotBytes: reader.f64(),
      previousEpochMs: reader.u48(),
      isOverLimit: (parts & OVER_LIMIT) !== 0,
    },
    evictBytes: reader.u32(),
    reads: reader.block(),
  }
}
