/** What the store tells a log on disk: every change that a restart must not undo. */

import type { Delta } from './delta.ts'
import type { Entry } from './entry.ts'
import type { InvalidationRule } from './invalidation-rule.ts'
import type { TagRule } from './tags.ts'

export interface StoreLog {
  /** By slot: the copy has every change up to this time, in ms since 1970. 0: unknown. */
  readonly checkpoints: Float64Array
  /** Appends `checkpoints` to the log. */
  writeCheckpoints(): void
  /** The highest feature level that this process or an earlier one has used. */
  readonly featureLevel: number
  /** Ignores a level that is not higher. */
  raiseFeatureLevel(level: number): void
  /** An entry was stored. `delta`: how a large value follows from the previous one. */
  applied(entry: Entry, delta: Delta | undefined): void
  /** This version of a key was removed without a tombstone, for example by eviction. */
  dropped(entry: Entry): void
  /** A client waits for the change. Returns when it is on disk, if that is required. */
  commit(): void
  /**
   * Until `commitDeferred`, `commit` returns at once, so that several changes share one sync. No
   * response may be sent in between.
   */
  deferCommits(): void
  commitDeferred(): void
  /** The copy of a slot was moved to another member. */
  slotDropped(slot: number): void
  /** The entries that the rule covers were removed. */
  invalidated(rule: InvalidationRule): void
  tagsInvalidated(rules: readonly TagRule[]): void
}
