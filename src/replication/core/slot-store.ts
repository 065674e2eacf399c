/** What replication needs of the store. `Store` implements it. */

import type { AtomicUnit } from '../../model/atomic-unit.ts'
import type { Delta } from '../../model/delta.ts'
import type { Entry } from '../../model/entry.ts'
import type { EntryHandle } from '../../model/entry-handle.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import type { RequestBatch } from '../../model/request-batch.ts'
import { SLOT_COUNT, SLOT_ENTRIES_PER_TURN } from '../../model/slot.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import type { StoreLog } from '../../model/store-log.ts'
import type { TagRule } from '../../model/tags.ts'
import type { Stamp, Version } from '../../model/version.ts'

/**
 * The result of storing an entry: it was stored, was already there, was older than the stored one,
 * or did not fit into memory.
 */
export type ApplyResult = 'applied' | 'same' | 'stale' | 'full'

export interface SlotStore {
  readonly log: StoreLog | null
  readonly unit: AtomicUnit
  ownSlots: SlotSet
  yieldingBytes: number
  readonly capacityBytes: number
  readonly unallocatedBytes: number
  readonly headroomBytes: number
  readonly freeBytes: number
  readonly roomBytes: number
  readonly growthBytes: number
  bytesFor(entry: Entry): number
  readonly evictsAnyKey: boolean
  isEvictable(entry: Entry): boolean
  evict(slots: SlotSet, nowMs: number, spared?: Entry): number
  victimSlot(slots: SlotSet, nowMs: number): number
  readonly epochs: { readonly previousMs: number; keepUpWith(previousMs: number, nowMs: number): void }
  touch(key: Buffer, start: number, end: number, nowMs: number): void
  setAccessMark(key: Buffer, start: number, end: number, accessMark: number): void
  readonly usedIndexes: number
  keepIndexes(indexes: number, nowMs: number): void
  readonly isOverLimit: boolean
  readonly highestStamp: Stamp
  apply(
    entry: Entry,
    nowMs: number,
    slot?: number,
    handle?: EntryHandle,
    delta?: Delta,
    accessMark?: number,
  ): ApplyResult
  lookUpBatch(batch: RequestBatch): void
  handleAt(batch: RequestBatch, i: number, nowMs: number, handle: EntryHandle): boolean
  peek(key: Buffer, start: number, end: number, into: Entry, slot?: number, handle?: EntryHandle): boolean
  drop(key: Buffer, start: number, end: number, version: Version, evictedMs?: number): boolean
  scanSlot(
    slot: number,
    from: number | null,
    visit: (entry: Entry, accessMark: number) => boolean,
    mostHidden?: number,
  ): number | null
  slotEntries(slot: number): number
  slotNewestMs(slot: number): number
  mayHaveLeases(slot: number): boolean
  slotBytes(slot: number): number
  slotDigest(slot: number): { readonly high: number; readonly low: number }
  dropSlot(slot: number, most: number): number
  readonly rules: Iterable<InvalidationRule>
  invalidate(rule: InvalidationRule, nowMs: number): boolean
  isInvalidated(entry: Entry): boolean
  readonly hasHiddenEntries: boolean
  readonly tagRules: {
    readonly last: number
    readonly applied: number
    after(number: number, most: number): readonly (TagRule & { readonly number: number })[]
  }
  invalidateTags(rules: readonly TagRule[], nowMs: number): void
  forgetRules(nowMs: number, keepsOld: boolean): void
  keepsRules: boolean
  readonly hasManyRules: boolean
}

/**
 * Returns the digest (checksum) of a slot's entries, or `null` if computing it would block the
 * event loop for too long. The digest is normally cheap. But while the store still holds
 * invalidated entries, the whole slot must be scanned to leave them out, which takes too long for a
 * large slot.
 */
export function digestOf(store: SlotStore, slot: number): ReturnType<SlotStore['slotDigest']> | null {
  return store.hasHiddenEntries && store.slotEntries(slot) > SLOT_ENTRIES_PER_TURN ? null : store.slotDigest(slot)
}

/** The memory that the entries of these slots use, in bytes. */
export function bytesOf(store: SlotStore, slots: SlotSet): number {
  let bytes = 0
  for (let slot = slots.next(0); slot < SLOT_COUNT; slot = slots.next(slot + 1)) bytes += store.slotBytes(slot)
  return bytes
}
