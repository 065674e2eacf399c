/** What the store tells a log on disk: every change that a restart must not undo. */

import type { Delta } from './delta.ts'
import type { Entry } from './entry.ts'
import type { InvalidationRule } from './invalidation-rule.ts'
import type { TagRule } from './tags.ts'

export interface StoreLog {
  /**
   * What replication has recorded about the copies of this member, in order, starting with a record
   * for all slots. After a start, these are the records of the earlier process.
   */
  readonly copies: readonly Buffer[]
  /** Appends to `copies`. `isWhole`: the record is for all slots, and replaces the earlier ones. */
  writeCopies(record: Buffer, isWhole: boolean): void
  /** Called before a batch of changes is written. What it appends is loaded with these changes. */
  beforeBatch: () => void
  /** Whether the start has loaded all entries of the earlier process, except the last ones. */
  readonly wasIntact: boolean
  /** The highest feature level that this process or an earlier one has used. */
  readonly featureLevel: number
  /** Ignores a level that is not higher. */
  raiseFeatureLevel(level: number): void
  /** An entry was stored. `delta`: how a large value follows from the previous one. */
  applied(entry: Entry, delta: Delta | undefined): void
  /** This version of a key has left the store, for example by eviction. */
  dropped(entry: Entry): void
  /** Whether the response to a write must wait for `whenSynced`. */
  readonly syncsWrites: boolean
  /** The number of changes so far. */
  readonly changes: number
  /**
   * Only if `syncsWrites`. Calls `done` once, perhaps during the call: with true when all changes
   * so far are on disk, with false if the disk has failed or `timeoutMs` has passed.
   */
  whenSynced(timeoutMs: number, done: (isSynced: boolean) => void): void
  /** The copy of a slot was deleted. */
  slotDropped(slot: number): void
  /** The entries that the rule covers were removed. */
  invalidated(rule: InvalidationRule): void
  tagsInvalidated(rules: readonly TagRule[]): void
}
