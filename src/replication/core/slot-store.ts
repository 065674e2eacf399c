/** What replication needs of the store. `Store` implements it. */

import type { AtomicUnit } from '../../model/atomic-unit.ts'
import type { Delta } from '../../model/delta.ts'
import type { Entry } from '../../model/entry.ts'
import type { EntryHandle } from '../../model/entry-handle.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import type { RequestBatch } from '../../model/request-batch.ts'
import type { StoreLog } from '../../model/store-log.ts'
import type { TagRule } from '../../model/tags.ts'
import type { Stamp, Version } from '../../model/version.ts'

/** The entry was applied, was already there, was older than the stored one, or found no memory. */
export type ApplyResult = 'applied' | 'same' | 'stale' | 'full'

export interface SlotStore {
  readonly log: StoreLog | null
  readonly unit: AtomicUnit
  isOverdrawn(nowMs: number): boolean
  readonly roomBytes: number
  readonly isOverLimit: boolean
  readonly highestStamp: Stamp
  apply(entry: Entry, nowMs: number, slot?: number, handle?: EntryHandle, delta?: Delta): ApplyResult
  lookUpBatch(batch: RequestBatch): void
  handleAt(batch: RequestBatch, i: number, nowMs: number, handle: EntryHandle): boolean
  peek(key: Buffer, start: number, end: number, into: Entry, slot?: number, handle?: EntryHandle): boolean
  drop(key: Buffer, start: number, end: number, version: Version, evictedMs?: number): boolean
  scanSlot(slot: number, from: number | null, visit: (entry: Entry) => boolean, mostHidden?: number): number | null
  slotEntries(slot: number): number
  slotDigest(slot: number): { readonly high: number; readonly low: number }
  dropSlot(slot: number, most: number): number
  readonly rules: Iterable<InvalidationRule>
  invalidate(rule: InvalidationRule, nowMs: number): boolean
  readonly hasHiddenEntries: boolean
  readonly tagRules: {
    readonly last: number
    readonly applied: number
    after(number: number, most: number): readonly (TagRule & { readonly number: number })[]
  }
  invalidateTags(rules: readonly TagRule[], nowMs: number): void
  forgetRules(nowMs: number, keepsOld: boolean): Stamp | null
}
