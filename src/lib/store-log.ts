/** What the store tells a log on disk: every change that a restart must not undo. */
import type { Delta } from './delta.ts'
import type { Entry } from './entry.ts'
import type { InvalidationRule } from './invalidation-rule.ts'

export interface StoreLog {
  /** An entry was stored. `delta`: how a large value follows from the previous one. */
  applied(entry: Entry, delta: Delta | undefined): void
  /** A client waits for the change. Returns when it is on disk, if that is required. */
  commit(): void
  /** The copy of a slot was moved to another member. */
  slotDropped(slot: number): void
  /** The entries that the rule covers were removed. */
  invalidated(rule: InvalidationRule): void
}
