/**
 * The interface through which the store reports to the log on disk every change that must survive a
 * restart.
 */

import type { Delta } from './delta.ts'
import type { Entry } from './entry.ts'
import type { InvalidationRule } from './invalidation-rule.ts'
import type { Outlet } from './reply-gate.ts'
import type { SlotSet } from './slot-set.ts'
import type { TagRule } from './tags.ts'

export interface VolumeStats {
  readonly usedBytes: number
  /** 0 if the size is unknown. */
  readonly capacityBytes: number
  /** Whether the volume is full or failing, or its files lack changes. */
  readonly isFailing: boolean
}

export interface StoreLog {
  /**
   * What a primary must do with a write of a client that has not begun: `wait` while the disk is
   * behind, and `refuse` while it is full or failing. Always `accept` in a cache.
   */
  readonly admission: 'accept' | 'wait' | 'refuse'
  /** Whether the log has dropped changes that no snapshot has saved yet. */
  readonly hasGap: boolean
  readonly volume: VolumeStats
  /**
   * The replication state of the slots that this member stores (their terms and replication
   * positions), as encoded records, oldest first. The first record covers all slots, and each later
   * record updates some of them. Right after a start, these are the records of the previous
   * process.
   */
  readonly copies: readonly Buffer[]
  /**
   * Logs a record of the terms and replication positions of this member's slots. If `isWhole` is
   * set, the record covers all slots and replaces the earlier records.
   */
  writeCopies(record: Buffer, isWhole: boolean): void
  /**
   * The log calls this before it writes a batch of changes. Records that the callback appends
   * become part of that batch.
   */
  beforeBatch: () => void
  /**
   * Whether recovery has loaded all entries of the previous process, apart from its last unsynced
   * writes.
   */
  readonly wasIntact: boolean
  /**
   * The highest feature level that this process, or an earlier process with the same data
   * directory, has used. Feature levels are described in `peer-protocol.ts`.
   */
  readonly featureLevel: number
  /** Records a new feature level. A level that is not above the current one is ignored. */
  raiseFeatureLevel(level: number): void
  /**
   * An entry was stored. `delta`, if given, is the command that produced its value from the
   * previous version.
   */
  applied(entry: Entry, delta: Delta | undefined): void
  /** Logs that this version of a key has left the store, for example by eviction. */
  dropped(entry: Entry): void
  /** Notes the present position, within an atomic unit. */
  mark(): void
  /** Forgets the changes since `mark`, which the store has undone. Call this in the same unit. */
  rewind(): void
  /** Whether the response to every write must wait until the write is on disk (`whenSynced`). */
  readonly syncsWrites: boolean
  /** Never behind if `syncsWrites` is set, because responses then wait for the sync instead. */
  readonly outlet: Outlet
  /** The number of changes that the store has reported to the log so far. */
  readonly changes: number
  /**
   * Calls `done` once, perhaps synchronously: with true when all changes so far are on disk, with
   * false if the disk has failed or `timeoutMs` has passed. Starts a sync in every sync mode.
   */
  whenSynced(timeoutMs: number, done: (isSynced: boolean) => void): void
  /** This member's copy of a slot was deleted, with all its entries. */
  slotDropped(slot: number): void
  /**
   * Keeps the current entries of the slot on disk. Until `release`, a restart ignores all later
   * changes of the slot, except invalidations. Does nothing if the disk has failed.
   */
  hold(slot: number): void
  release(slot: number): void
  /** The slots between `hold` and `release`. Must not be modified. */
  readonly held: SlotSet
  /**
   * Whether held slots delay a snapshot that cannot wait: the disk is nearly full, or has failed.
   */
  readonly needsRelease: boolean
  /**
   * Loads held slots into the store as they were at `hold`, in the background. The slots must be
   * empty. Only one call may be in progress. `done` is not called if the log closes first.
   */
  loadHeld(slots: SlotSet, done: (error: Error | null) => void): void
  /** Whether so many changes wait for the disk that background work should add no more. */
  readonly isBehind: boolean
  /** The store has got a new invalidation rule for a database or a prefix. */
  invalidated(rule: InvalidationRule): void
  tagsInvalidated(rules: readonly TagRule[]): void
}
