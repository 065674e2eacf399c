/** What the cache needs of replication and of the connections to other members. */

import type { CallKind } from '../model/call-kind.ts'
import type { Delta } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import type { EntryHandle } from '../model/entry-handle.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import type { ChangeListener } from '../model/key-event.ts'
import type { SlotSet } from '../model/slot-set.ts'
import type { Term } from '../placement/index.ts'

/**
 * Whether this member may execute requests for a slot now.
 *
 * - `execute`: yes. It is the primary.
 * - `wait`: not yet. No primary is known, the slot is locked, or this member may be about to become
 *   its primary.
 * - `forward`: no. Another member is the primary.
 */
export type Admission = 'execute' | 'wait' | 'forward'

export interface SlotOwnership {
  admission(slot: number): Admission
  executes(slot: number): boolean
  isPrimary(slot: number): boolean
  /** While true, this member must not execute any request. */
  readonly fenced: boolean
  /**
   * The process was just paused. Nobody knows how old the requests are that are read now. This
   * member is also fenced.
   */
  readonly wasPaused: boolean
  /** Whether writes are rejected: with `partition=refuse`, no majority confirms this member. */
  readonly refusesWrites: boolean
  /** Whether this member knows the time of its cluster and an owner of each slot. */
  readonly hasJoined: boolean
  /** Whether `executes` may be false for a primary slot, because no majority has confirmed it. */
  readonly hasUnconfirmedSlots: boolean
  /** Whether this member may write to the slot now, also if it is locked. */
  acceptsWrites(slot: number): boolean
  /** Maximum age of the replica of the slot here, in ms. Infinite without a usable one. */
  staleMs(slot: number): number
  /** Asks the primary to confirm that this member's copy is current, if there is one. */
  refreshCopy(slot: number): void
  /** The names of all other live members. */
  otherMembers(): readonly string[]
  /** The names of members that may be running but cannot be reached. */
  unreachableMembers(): readonly string[]
  /**
   * Locked slots execute no requests and are not transferred. Requests for them wait (see
   * `locks/slot-locks.ts`).
   */
  lockSlots(slots: Iterable<number>): void
  unlockSlots(slots: Iterable<number>): void
  readonly hasLockedSlots: boolean
  /** Whether a replica that still acknowledges writes has a large backlog. O(members). */
  readonly hasCongestedReplica: boolean
  /** Whether a replica exceeds its memory limit, because atomic units were admitted. O(members). */
  readonly hasReplicaOverLimit: boolean
  /** False if the slot has replicas, and a copy has no room for more than `bytes`, default 0. */
  copiesHaveRoom(slot: number, bytes?: number): boolean
  /** Like `Store.makeRoom`, for the replicas of the slot. */
  makeRoomInCopies(slot: number, bytes: number, steps: number): boolean
  /** `here`, the name of the primary, or `null` if none is known or the slot is locked. */
  route(slot: number): 'here' | string | null
  term(slot: number): Term | null
  adoptTerms(terms: ReadonlyMap<Term, SlotSet>): void
  /**
   * `handle`: the result of a lookup of this key. The store must not have changed since. `delta`:
   * how the value follows from the previous one, for replicas. `full`: some copy has no room.
   */
  write(entry: Entry, slot: number, handle?: EntryHandle, delta?: Delta): 'applied' | 'same' | 'stale' | 'full'
  /**
   * Records a write that has changed nothing here. It still counts if this primary is deposed,
   * because the key may have another value at its successor.
   */
  logWrite(key: Buffer, start: number, end: number, slot: number): void
  /**
   * Calls `write`, whose writes count as failed if this primary is deposed. Returns the function to
   * call when they are acknowledged.
   */
  unacknowledged(write: () => void): () => void
  /** Applies an invalidation rule here, and later on the other members. */
  invalidate(rule: InvalidationRule): void
  /** Reports changes of all keys to `listener`, with the guarantees of `Cluster.observe`. */
  observe(listener: ChangeListener, ready: () => void): () => void
  /** Whether any replica could acknowledge a write of the slot. */
  hasReplica(slot: number): boolean
  /**
   * Calls `done` once: with true when one replica, or all, have everything that was written here,
   * or with false after the timeout.
   */
  waitForAck(slot: number, all: boolean, timeoutMs: number, done: (confirmed: boolean) => void): void
  /**
   * Sends the replicas a frame without effect. After it, `waitForAck` also confirms that this
   * member is still the primary.
   */
  writeNoOp(slot: number): void
  /**
   * Waits until `wanted` replicas of each slot have all writes of the last `ageMs`, or for
   * `timeoutMs`. Calls `done` once with the spans: at least `i + 1` replicas of each slot have all
   * writes of the last `spansMs[i]`. `null` as soon as this member is not primary of a slot.
   */
  replicaSpans(
    slots: readonly number[],
    wanted: number,
    ageMs: number,
    timeoutMs: number,
    done: (spansMs: readonly number[] | null) => void,
  ): void
  /**
   * When this member last learned of a new term of the slot that may lack writes of the one before,
   * in ms of the clock, or `-Infinity`.
   */
  failedOverMs(slot: number): number
  readonly routeVersion: number
  readonly primaryVersion: number
  peerPrimaries(name: string): PeerSlots | undefined
}

/** What another member has last published of its slots. */
export interface PeerSlots {
  readonly primaryVersion: number
  readonly primary: SlotSet
  /** The slots whose copies are in sync there. */
  readonly complete: SlotSet
}

export interface CacheCalls {
  /**
   * Copies the body before it returns. `now`: sends it immediately with everything that waits for
   * the end of the turn.
   */
  call(
    name: string,
    kind: CallKind,
    body: Buffer,
    timeoutMs: number,
    done: (failure: string | null, body: Buffer | null) => void,
    now?: boolean,
  ): void
  /** Whether a call to this member could be sent now. */
  reaches(name: string): boolean
  /** `respond` copies its argument. */
  handle(
    kind: CallKind,
    handler: (from: { readonly name: string }, body: Buffer, respond: ((body: Buffer) => void) | null) => void,
  ): void
}
