/**
 * Replication sender: the stream from this member, as primary, to one process of a replica.
 *
 * The frames of one turn, up to 64 KiB, form a message with a sequence number. A message costs as
 * much as dozens of writes, so a busy stream collects frames for `COLLECT_MS`, unless somebody
 * waits.
 *
 * Messages are kept until they are acknowledged, so a stream continues after a short interruption.
 * If the backlog exceeds its limit, it is dropped, a new epoch begins, and the copies are compared
 * again. At most `STREAM_WINDOW_BYTES` are in flight, so a slow replica costs only the memory of
 * its backlog.
 *
 * The writes of an atomic unit are one frame, however large, so no message ends between them.
 */

import assert from 'node:assert/strict'
import { ByteReader, MESSAGE_HEADROOM } from '../../lib/bytes.ts'
import { type Clock, coalesced } from '../../lib/clock.ts'
import { MessagePool } from '../../lib/message-pool.ts'
import type { AtomicUnit } from '../../model/atomic-unit.ts'
import type { Entry } from '../../model/entry.ts'
import type { HybridClock } from '../../model/hybrid-clock.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { filterRanges, forEachRange, type RangeEnd, sameNumberUntil } from '../../model/slot-ranges.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { PeerIdentity, PeerLink } from '../core/peers.ts'
import {
  BEAT_MS,
  COLLECT_MS,
  CONGESTED_BYTES,
  FLUSH_BYTES,
  IN_SYNC_MS,
  MAX_BACKLOG_BYTES,
  MAX_SNAPSHOT_RETRY_MS,
  SETTLE_MS,
  SILENT_MS,
  SNAPSHOT_RETRY_MS,
  STREAM_WINDOW_BYTES,
} from '../options.ts'
import { decodeAck, FrameWriter, heartbeat, type Progress, type ReplicaStatus } from './frames.ts'
import { type Growth, ReplicaMemory } from './replica-memory.ts'
import { SlotNumbers } from './slot-numbers.ts'

/** The state of one slot at a replica. */
export const ReplicaState = {
  NotReplicated: 0,
  /** The replica receives every write but may lack earlier entries. */
  Streaming: 1,
  /** The digests of both copies are being compared. */
  Comparing: 2,
  SendingSnapshot: 3,
  /** The snapshot was sent. The replica has not reported yet that it is in sync. */
  SnapshotSent: 4,
  InSync: 5,
} as const
export type ReplicaState = (typeof ReplicaState)[keyof typeof ReplicaState]

/**
 * The states that may follow each state, besides `NotReplicated`, which may follow all. A replica
 * can report at any step that it is in sync. A failed snapshot and a copy that is no longer in sync
 * start again at `Streaming`.
 */
const NEXT_STATES: Readonly<Record<ReplicaState, readonly ReplicaState[]>> = {
  [ReplicaState.NotReplicated]: [ReplicaState.Streaming],
  [ReplicaState.Streaming]: [ReplicaState.Comparing, ReplicaState.InSync],
  [ReplicaState.Comparing]: [ReplicaState.SendingSnapshot, ReplicaState.InSync],
  [ReplicaState.SendingSnapshot]: [ReplicaState.SnapshotSent, ReplicaState.InSync, ReplicaState.Streaming],
  [ReplicaState.SnapshotSent]: [ReplicaState.InSync, ReplicaState.Streaming],
  [ReplicaState.InSync]: [ReplicaState.Streaming],
}

/** The span of a replica that is in sync: it has all writes, however old. */
export const IN_SYNC_SPAN_MS = Number.POSITIVE_INFINITY

/**
 * Why a wait ended. `held`: the replica has the write. `gone`: the replica or this member has
 * stopped. `void`: the stream began again, or the replica lacks the write or has another owner.
 */
type Arrival = 'held' | 'gone' | 'void'

/** The `slot` of a waiter that no change of a slot's owner can end. */
const ALL_SLOTS = -1

/** Waits until the replica has applied everything up to a message. */
interface AckWaiter {
  readonly sequence: number
  /** The slot of the write. -1 for all slots, and for a slot that was transferred since. */
  slot: number
  readonly done: (arrival: Arrival) => void
}

interface Waiting {
  readonly sequence: number
  readonly message: Buffer
  /** When its first frame was written, in ms of the clock. */
  readonly sinceMs: number
  readonly growth: Growth
}

export interface SenderEvents {
  /**
   * Returns a number above all epochs that this member has used for any replica, so that replicas
   * can tell old streams from new ones.
   */
  nextEpoch(): number
  /** Everything streamed so far is void. The replica follows no slot. */
  reset(sender: ReplicationSender): void
  /** The replica follows another owner of these slots. */
  followsOtherPrimary(sender: ReplicationSender): void
  /** The member has begun or ceased to observe this one. */
  observerChanged(sender: ReplicationSender): void
  /** The replica is short of memory. */
  evictionRequested(sender: ReplicationSender, bytes: number): void
  /** See `MemoryReport.previousEpochMs`. */
  epochReported(previousMs: number): void
  /** The replica has served a read of the key `buffer[start, end)`. */
  read(buffer: Buffer, start: number, end: number): void
  /** See `Store.usedIndexes`. */
  usedIndexes(): number
}

export class ReplicationSender {
  readonly peer: PeerIdentity
  /** By slot: a `ReplicaState`. */
  readonly #states = new Uint8Array(SLOT_COUNT)
  /** By slot: when the present state began, in ms of the clock. */
  readonly sinceMs = new SlotNumbers()
  /** By slot: since when the replica has been sent every write, in ms of the clock. */
  readonly #followedMs = new SlotNumbers()
  /**
   * By slot: the message with the last frame about its state. Reports of the replica count after it
   * has acknowledged that message.
   */
  readonly #stateFrameSequence = new SlotNumbers()
  readonly #clock: Clock
  readonly #hybrid: HybridClock
  readonly #unit: AtomicUnit
  /** The frame of the open unit. `too large`: its writes exceed the backlog, and are discarded. */
  #unitFrame: 'none' | 'open' | 'too large' = 'none'
  readonly #events: SenderEvents
  /** When the stream began, in ms of the clock. */
  readonly #beganMs: number
  readonly #frames = new FrameWriter()
  readonly #pool = new MessagePool()
  readonly #waiting: Waiting[] = []
  /** In ascending order of the sequence. */
  readonly #ackWaiters = new Set<AckWaiter>()
  /** Keys whose whole entry was sent to a copy that is not in sync, as latin1. */
  readonly #sentWhole = new Set<string>()
  /** Slots that this member no longer owns and that may still have waiters. */
  #lost: SlotSet | null = null
  #link: PeerLink | null = null
  /** The replica has reported the position to continue from on this connection. */
  #resumed = false
  #epoch: number
  #nextSequence = 1
  #sentSequence = 0
  #ackedSequence = 0
  #waitingBytes = 0
  #inFlightBytes = 0
  lastAckMs = Number.NEGATIVE_INFINITY
  /** When the replica sent its latest acknowledgement, by its own clock. Returned to it. */
  #echo = 0
  /** The member wants to learn of all changes of keys. */
  isObserver = false
  readonly memory = new ReplicaMemory()
  /** The member is stopping. `Replicas` sets this when it has added the replacements. */
  isLeaving = false
  /** The replica was silent for `SILENT_MS` and has not caught up since. See `noteSilence`. */
  isSilent = false
  /** When the backlog was last dropped, in ms of the clock. */
  #droppedMs = Number.NEGATIVE_INFINITY
  /** Period of heartbeats unless the member observes this one, in ms. Set by `Replicas`. */
  quietBeatMs: number = BEAT_MS
  /** When the first frame of the next message was written, in ms of the clock. */
  #collectingSinceMs: number | null = null
  /** When the last message was finished, in ms of the clock. */
  #finishedMs = Number.NEGATIVE_INFINITY
  /** The replica has been asked to acknowledge the messages up to this one without a delay. */
  #awaitedSequence = 0
  readonly #flushAtEndOfTurn: () => void
  readonly #flushLater: () => void
  readonly #askForAck: () => void
  #closed = false
  /** The slots that the replica follows. Must not be modified. */
  readonly slots = new SlotSet()
  /** The slots that it follows but does not have in sync. Must not be modified. */
  readonly incompleteSlots = new SlotSet()
  /** Slots that it has in sync. Must not be modified. */
  readonly inSyncSlots = new SlotSet()
  /** By slot: number of snapshots in a row that have not put the copy in sync. */
  readonly #failedSnapshots = new SlotNumbers()
  /** The next slot to compare in the background. */
  nextCompared = 0
  /** When all in-sync slots had last been compared, in ms of the clock. */
  comparedMs: number

  constructor(peer: PeerIdentity, clock: Clock, hybrid: HybridClock, unit: AtomicUnit, events: SenderEvents) {
    this.peer = peer
    this.#epoch = events.nextEpoch()
    this.#clock = clock
    this.#beganMs = clock.now()
    this.comparedMs = this.#beganMs
    this.#hybrid = hybrid
    this.#unit = unit
    this.#events = events
    this.#flushAtEndOfTurn = coalesced(clock, 'soon', () => this.flush())
    this.#flushLater = coalesced(clock, COLLECT_MS, () => this.flush())
    this.#askForAck = coalesced(clock, 'soon', () => {
      if (this.#frames.bytes > 0 || this.lastSequence > this.#awaitedSequence) this.sendHeartbeat()
    })
  }

  /** Bytes that the replica has not acknowledged. */
  get backlogBytes(): number {
    return this.#waitingBytes + this.#frames.bytes
  }

  /** Whether large writes should wait for the replica. A silent replica is not waited for. */
  get isCongested(): boolean {
    return this.backlogBytes >= CONGESTED_BYTES && this.isOpen && this.silentMs(this.#clock.now()) < IN_SYNC_MS
  }

  /** See `MemoryReport`. `Infinity` for a silent replica, because a substitute gets its writes. */
  get freeBytes(): number {
    return this.isSilent ? Number.POSITIVE_INFINITY : this.memory.freeBytes
  }

  get roomBytes(): number {
    return this.isSilent ? Number.POSITIVE_INFINITY : this.memory.roomBytes
  }

  /** Whether the member exceeds its memory limit, and gets writes from this one. */
  get isOverLimit(): boolean {
    return this.memory.isOverLimit && !this.isSilent && this.slots.size > 0
  }

  /** How much longer than `BEAT_MS` an idle stream has nothing to acknowledge, in ms. */
  get quietMs(): number {
    return this.isObserver ? 0 : this.quietBeatMs - BEAT_MS
  }

  /**
   * The start of the replica's silence, in ms of the clock: its last acknowledgement, or later if
   * it had nothing to acknowledge. `-Infinity` before the first one.
   */
  get heardMs(): number {
    const askedMs = Math.max(this.lastAckMs, this.#waiting[0]?.sinceMs ?? Number.POSITIVE_INFINITY)
    return Math.min(this.lastAckMs + this.quietMs, askedMs)
  }

  /** Time since `heardMs`, or since the replica joined. */
  silentMs(nowMs: number): number {
    return Math.max(0, nowMs - Math.max(this.heardMs, this.#beganMs))
  }

  /** Updates `isSilent`. Returns whether it has changed. */
  noteSilence(nowMs: number): boolean {
    const wasSilent = this.isSilent
    this.isSilent = wasSilent ? !this.isInTime(nowMs) : this.silentMs(nowMs) > SILENT_MS
    return this.isSilent !== wasSilent
  }

  /** Whether the backlog was dropped since the last acknowledgement. */
  get hasLostBacklog(): boolean {
    return this.#droppedMs > this.lastAckMs
  }

  /** The sequence number of the latest message. */
  get lastSequence(): number {
    return this.#nextSequence - 1
  }

  /** `silentMs` if there is a backlog, else 0. */
  lagMs(nowMs: number): number {
    return this.backlogBytes > 0 ? this.silentMs(nowMs) : 0
  }

  get isOpen(): boolean {
    return this.#link !== null && this.#resumed
  }

  /** Whether an acknowledgement can be expected: the stream is open, or its member is new. */
  get isReachable(): boolean {
    if (this.isOpen) return true
    return this.lastAckMs === Number.NEGATIVE_INFINITY && this.silentMs(this.#clock.now()) < SILENT_MS
  }

  state(slot: number): ReplicaState {
    return this.#states[slot] as ReplicaState
  }

  readonly #stateRangeEnd: RangeEnd = (from, to) => sameNumberUntil(this.#states, from, to)

  /** For runs with the same `state`, `sinceMs`, `compareAtMs` and `hasReadStateFrame`. */
  readonly rangeEnd: RangeEnd = (from, to) => {
    const end = this.#stateRangeEnd(from, this.sinceMs.rangeEnd(from, to))
    return this.#stateFrameSequence.rangeEnd(from, this.#failedSnapshots.rangeEnd(from, end))
  }

  /** The change must be one of `NEXT_STATES`. */
  setState(slot: number, state: ReplicaState): void {
    this.#setRange(slot, slot + 1, state)
  }

  #setRange(from: number, to: number, state: ReplicaState): void {
    const before = this.state(from)
    if (state !== ReplicaState.NotReplicated && !NEXT_STATES[before].includes(state)) {
      const names = Object.keys(ReplicaState)
      assert.fail(`slot ${from} at ${this.peer.name}: ${names[state]} after ${names[before]}`)
    }
    this.slots.setRange(from, to, state !== ReplicaState.NotReplicated)
    this.incompleteSlots.setRange(from, to, state !== ReplicaState.NotReplicated && state !== ReplicaState.InSync)
    this.inSyncSlots.setRange(from, to, state === ReplicaState.InSync)
    if (state === ReplicaState.InSync) this.#failedSnapshots.fill(0, from, to)
    if (state !== ReplicaState.InSync && this.#sentWhole.size > 0) this.#sentWhole.clear()
    if (before === ReplicaState.NotReplicated || before === ReplicaState.InSync)
      this.#followedMs.fill(this.#clock.now(), from, to)
    this.#states.fill(state, from, to)
    this.sinceMs.fill(this.#clock.cachedNow(), from, to)
  }

  /**
   * Whether the replica should have the previous version of an entry that is being written. A copy
   * that is not in sync may lack it, so it gets the whole entry the first time.
   */
  hasPrevious({ key, keyStart, keyEnd }: Entry, slot: number): boolean {
    if (this.#states[slot] === ReplicaState.InSync) return true
    const name = key.toString('latin1', keyStart, keyEnd)
    if (this.#sentWhole.has(name)) return true
    this.#sentWhole.add(name)
    return false
  }

  /** For how long the replica has been sent every write of the slot, in ms. 0 if it gets none. */
  spanMs(slot: number, nowMs: number): number {
    if (this.#states[slot] === ReplicaState.InSync) return IN_SYNC_SPAN_MS
    return this.#states[slot] === ReplicaState.NotReplicated ? 0 : nowMs - this.#followedMs.get(slot)
  }

  /** `setState` for many slots. */
  setStates(slots: SlotSet, state: ReplicaState): void {
    forEachRange(slots, this.#stateRangeEnd, (from, to) => this.#setRange(from, to, state))
  }

  /** The replica has declined a snapshot, or is not in sync after it. */
  snapshotFailed(slot: number): void {
    const failed = this.#failedSnapshots.get(slot)
    this.setState(slot, ReplicaState.Streaming)
    if (SNAPSHOT_RETRY_MS * 2 ** failed < MAX_SNAPSHOT_RETRY_MS) this.#failedSnapshots.fill(failed + 1, slot, slot + 1)
  }

  /** When a slot in state `ReplicaState.Streaming` is to be compared, in ms of the clock. */
  compareAtMs(slot: number): number {
    const failed = this.#failedSnapshots.get(slot)
    return this.sinceMs.get(slot) + (failed === 0 ? SETTLE_MS : SNAPSHOT_RETRY_MS * 2 ** (failed - 1))
  }

  /**
   * This member no longer owns the slot. Writes that were not transferred are not acknowledged to
   * anybody, even if the replica has them. O(1): the waiters end before the next acknowledgement
   * counts.
   */
  stopReplicating(slot: number): void {
    this.setState(slot, ReplicaState.NotReplicated)
    if (this.#ackWaiters.size === 0) return
    this.#lost ??= new SlotSet()
    this.#lost.add(slot)
  }

  /** The next frame is about the state of these slots. */
  noteStateFrame(slots: SlotSet): void {
    forEachRange(slots, this.#stateRangeEnd, (from, to) => this.#stateFrameSequence.fill(this.#nextSequence, from, to))
  }

  /** Whether the replica has acknowledged the last frame about the slot's state. */
  hasReadStateFrame(slot: number): boolean {
    return this.#ackedSequence >= this.#stateFrameSequence.get(slot)
  }

  /**
   * The replica reports that the slot is in sync, and has acknowledged everything older than one
   * second.
   */
  inSync(slot: number, nowMs: number): boolean {
    return this.#states[slot] === ReplicaState.InSync && this.isInTime(nowMs)
  }

  /** Whether the replica has acknowledged everything older than one second. */
  isInTime(nowMs: number): boolean {
    if (nowMs - this.heardMs >= IN_SYNC_MS) return false
    const [oldest] = this.#waiting
    return oldest === undefined || nowMs - oldest.sinceMs < IN_SYNC_MS
  }

  /**
   * Calls `done` once when the replica has all writes of the slot so far, or at once if it does not
   * follow the slot. Returns a function that ends the wait.
   */
  onAcknowledged(slot: number, done: (arrival: Arrival) => void): () => void {
    if (this.#closed || this.#states[slot] !== ReplicaState.NotReplicated) return this.onAllAcknowledged(done, slot)
    done('void')
    return () => {}
  }

  /**
   * Calls `done` once when the replica has applied everything streamed so far, for all slots.
   * Returns a function that ends the wait.
   */
  onAllAcknowledged(done: (arrival: Arrival) => void, slot: number = ALL_SLOTS): () => void {
    this.#rejectLost()
    const sequence = this.#frames.bytes > 0 ? this.#nextSequence : this.#nextSequence - 1
    if (this.#closed) done('gone')
    else if (this.#ackedSequence >= sequence) done('held')
    else {
      const waiter = { sequence, slot, done }
      this.#ackWaiters.add(waiter)
      this.#askForAck()
      return () => this.#ackWaiters.delete(waiter)
    }
    return () => {}
  }

  /**
   * The slots are being transferred in this stream. Earlier writes arrive first, so their waiters
   * stay valid.
   */
  keepWaiters(slots: SlotSet): void {
    for (const waiter of this.#ackWaiters) if (slots.has(waiter.slot)) waiter.slot = ALL_SLOTS
  }

  /** Adds frames to the next message. */
  write(put: (frames: FrameWriter) => void): void {
    if (this.#closed) return
    if (this.#unit.isOpen) this.#joinUnit()
    put(this.#frames)
    this.#flushSoon()
  }

  /** Adds a write to the next message. Like `write`, but without a closure. */
  writeEntry(entry: Entry): void {
    if (this.#closed) return
    if (this.#unit.isOpen) this.#joinUnit()
    this.#frames.entry(entry)
    this.#flushSoon()
  }

  /** Adds a removal to the next message. Like `write`, but without a closure. */
  writeDrop(entry: Entry, isConflict: boolean): void {
    if (this.#closed) return
    if (this.#unit.isOpen) this.#joinUnit()
    this.#frames.drop(entry, isConflict)
    this.#flushSoon()
  }

  /** Reports a read of an entry, with its new access mark. */
  writeAccess(entry: Entry, accessMark: number): void {
    if (this.#closed) return
    this.#frames.access(entry, accessMark)
    this.#flushSoon()
  }

  /** Reports a change to an observing member. `null`: any key may have changed. */
  writeChange(entry: Entry | null, event: number): void {
    if (this.#closed) return
    this.#frames.change(entry, event)
    this.#flushSoon()
    // A blocked client may wait for it.
    this.#flushAtEndOfTurn()
  }

  /** Sends the next message now, unless it has a part of a unit. */
  flush(): void {
    if (!this.#closed && this.#frames.bytes > 0) this.#finish()
  }

  #joinUnit(): void {
    if (this.#unitFrame === 'none') {
      this.#unitFrame = 'open'
      this.#frames.beginUnit()
      this.#unit.atEnd(this.#endUnit)
    } else if (this.#frames.bytes > MAX_BACKLOG_BYTES) {
      this.#unitFrame = 'too large'
      this.#frames.reset()
    }
  }

  readonly #endUnit = (): void => {
    const isTooLarge = this.#unitFrame === 'too large'
    this.#unitFrame = 'none'
    if (this.#closed) return
    if (isTooLarge) this.#dropBacklog()
    else {
      this.#frames.endUnit()
      this.#flushSoon()
    }
  }

  #finish(): void {
    if (this.#unitFrame !== 'none') return
    const sequence = this.#nextSequence++
    // A stamp of its own separates what the replica has received from later writes.
    const stamp = this.#hybrid.next()
    const message = this.#frames.finish(this.#epoch, sequence, stamp, this.#progress(), this.#pool)
    this.#finishedMs = this.#clock.now()
    const sinceMs = this.#collectingSinceMs ?? this.#finishedMs
    this.#waiting.push({ sequence, message, sinceMs, growth: this.memory.growth })
    this.#collectingSinceMs = null
    this.#waitingBytes += message.length
    if (this.#waitingBytes > MAX_BACKLOG_BYTES) this.#dropBacklog()
    else this.#pump()
  }

  /** For the latest message, or for a heartbeat after it. */
  #progress(): Progress {
    const isAwaited = this.#ackWaiters.size > 0
    if (isAwaited) this.#awaitedSequence = this.lastSequence
    return { echo: this.#echo, hasChanges: this.isObserver, isAwaited, indexes: this.#events.usedIndexes() }
  }

  /**
   * Tells the replica that this member is alive, and its time. Pending frames go first, because the
   * stamp covers them.
   */
  sendHeartbeat(): void {
    const sentBefore = this.#sentSequence
    this.flush()
    const last = this.#nextSequence - 1
    // The last message says as much as a heartbeat.
    if (this.#sentSequence > sentBefore && this.#sentSequence === last) return
    if (!this.isOpen) return
    // Without any writes, no new stamp is needed. A member whose clock is not settled cannot create
    // stamps.
    const stamp = last === 0 ? this.#hybrid.current() : this.#hybrid.next()
    this.#link?.send(heartbeat(this.#epoch, last, stamp, this.#progress()))
  }

  opened(link: PeerLink): void {
    assert(!this.#closed, 'a closed stream got a link')
    this.#pool.detach()
    this.#link = link
    this.#resumed = false
  }

  linkClosed(link: PeerLink): void {
    if (this.#link !== link) return
    this.#pool.detach()
    this.#link = null
    this.#resumed = false
  }

  received(message: Buffer): void {
    const ack = decodeAck(new ByteReader(message))
    const sequence = ack.epoch === this.#epoch ? ack.sequence : 0
    this.lastAckMs = this.#clock.now()
    this.#echo = Math.max(this.#echo, ack.sentMs)
    this.memory.reported(ack.memory)
    if (this.slots.size > 0) this.#events.epochReported(ack.memory.previousEpochMs)
    if (!this.#resumed) {
      this.#resumed = true
      this.#sentSequence = Math.max(sequence, this.#ackedSequence)
      this.#inFlightBytes = 0
    }
    this.#rejectLost()
    // Before waiters end: a replica that follows another owner acknowledges nothing.
    if (ack.status !== null && ack.epoch === this.#epoch) this.#onStatus(ack.sequence, ack.status)
    for (const slot of ack.refused ?? []) this.#followedMs.fill(this.lastAckMs, slot, slot + 1)
    for (const slot of ack.declined ?? [])
      if (this.state(slot) === ReplicaState.SendingSnapshot) this.snapshotFailed(slot)
    if (ack.refused || ack.declined) this.#sentWhole.clear()
    this.#release(sequence, ack.refused ?? null)
    this.#pump()
    if (ack.evictBytes > 0) this.#events.evictionRequested(this, ack.evictBytes)
    for (const reads = new ByteReader(ack.reads); reads.remaining > 0; ) {
      const length = reads.u16()
      const start = reads.skip(length)
      this.#events.read(reads.buffer, start, start + length)
    }
    if (ack.observes !== this.isObserver) {
      this.isObserver = ack.observes === true
      this.#events.observerChanged(this)
      // The member waits for the confirmation.
      this.sendHeartbeat()
    } else if (ack.wantsHeartbeat) this.sendHeartbeat()
  }

  close(): void {
    this.#closed = true
    this.#waiting.length = 0
    this.#waitingBytes = 0
    this.#link = null
    this.#reject('gone')
  }

  #release(sequence: number, refused: SlotSet | null): void {
    this.#ackedSequence = Math.max(this.#ackedSequence, sequence)
    let released = 0
    for (const { sequence: own, message, growth } of this.#waiting) {
      if (own > this.#ackedSequence) break
      released++
      this.memory.acknowledged(growth)
      this.#waitingBytes -= message.length
      if (own <= this.#sentSequence) this.#inFlightBytes = Math.max(0, this.#inFlightBytes - message.length)
      this.#pool.free(message)
    }
    if (released > 0) this.#waiting.splice(0, released)
    for (const waiter of this.#ackWaiters) {
      if (waiter.sequence > this.#ackedSequence) break
      this.#ackWaiters.delete(waiter)
      // The replica may have read the write without storing it.
      waiter.done(refused?.has(waiter.slot) === true ? 'void' : 'held')
    }
  }

  #rejectLost(): void {
    const lost = this.#lost
    if (lost === null) return
    this.#lost = null
    this.#reject('void', ({ slot }) => slot !== ALL_SLOTS && lost.has(slot))
  }

  #reject(arrival: Arrival, chosen: (waiter: AckWaiter) => boolean = () => true): void {
    const rejected = [...this.#ackWaiters].filter(chosen)
    for (const waiter of rejected) this.#ackWaiters.delete(waiter)
    for (const { done } of rejected) done(arrival)
  }

  #onStatus(sequence: number, { complete, otherPrimary }: ReplicaStatus): void {
    // Most slots have not changed, so only the others are examined.
    const followsOther = this.#reported(otherPrimary.copy().retainAll(this.slots), sequence)
    const gained = this.#reported(complete.copy().retainAll(this.incompleteSlots).removeAll(followsOther), sequence)
    const lost = this.#reported(this.inSyncSlots.copy().removeAll(complete).removeAll(followsOther), sequence)
    this.setStates(gained, ReplicaState.InSync)
    this.setStates(lost, ReplicaState.Streaming)
    if (followsOther.size === 0) return
    this.setStates(followsOther, ReplicaState.NotReplicated)
    this.#reject('void', ({ slot }) => slot !== ALL_SLOTS && followsOther.has(slot))
    this.#events.followsOtherPrimary(this)
  }

  /** The slots whose state frame the replica had read when it sent this report. */
  #reported(slots: SlotSet, sequence: number): SlotSet {
    return filterRanges(slots, this.rangeEnd, (slot) => this.#stateFrameSequence.get(slot) <= sequence)
  }

  #pump(): void {
    if (this.#link === null || !this.#resumed) return
    const first = this.#waiting[0]?.sequence ?? 0
    for (let i = Math.max(0, this.#sentSequence - first + 1); i < this.#waiting.length; i++) {
      if (this.#inFlightBytes >= STREAM_WINDOW_BYTES) return
      const { sequence, message } = this.#waiting[i] as Waiting
      this.#link.send(message, MESSAGE_HEADROOM)
      this.#sentSequence = sequence
      this.#inFlightBytes += message.length
    }
  }

  /** Sends a large message now, and the first one after a pause at the end of the turn. */
  #flushSoon(): void {
    if (this.#collectingSinceMs === null) {
      this.#collectingSinceMs = this.#clock.cachedNow()
      if (this.#collectingSinceMs - this.#finishedMs >= COLLECT_MS) this.#flushAtEndOfTurn()
      else this.#flushLater()
    }
    if (this.#frames.bytes >= FLUSH_BYTES) this.flush()
  }

  #dropBacklog(): void {
    this.#droppedMs = this.#clock.now()
    this.#epoch = this.#events.nextEpoch()
    this.#nextSequence = 1
    this.#sentSequence = 0
    this.#ackedSequence = 0
    this.#awaitedSequence = 0
    this.#collectingSinceMs = null
    this.#pool.detach()
    this.#waiting.length = 0
    this.#waitingBytes = 0
    this.#inFlightBytes = 0
    this.#frames.reset()
    this.memory.acknowledged(this.memory.growth)
    this.setStates(this.slots.copy(), ReplicaState.NotReplicated)
    this.#events.reset(this)
    this.#reject('void')
  }
}
