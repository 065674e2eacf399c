/**
 * The store of one member: entries by key, by slot, by prefix and by suffix, with a limit in bytes.
 *
 * The store has no clock: callers pass `nowMs`, in ms since 1970 by the hybrid clock. It compares
 * versions but creates none, and reports removed entries only to `onDrop`. A returned `Entry`
 * refers to the memory of the store. It is valid until the next call that changes the store.
 *
 * Tombstones are entries with a key, a version and a slot. They count in `bytes` and in digests,
 * and only `peek` and `scanSlot` return them. An expired entry is hidden from `get` and `search` at
 * once, and is removed by the next `sweep` or before any other entry is evicted.
 *
 * The store evicts only from `ownSlots`. An entry of another slot is a copy that its primary has
 * admitted, so it may exceed the limit by `MAX_OVERDRAFT_BYTES` until that primary has evicted.
 */

import type { Bytes } from '../lib/bytes.ts'
import type { EvictionPolicy } from '../lib/eviction-policies.ts'
import type { AtomicUnit } from '../model/atomic-unit.ts'
import type { Delta } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import type { EntryHandle } from '../model/entry-handle.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import type { KeySampler } from '../model/key-sampler.ts'
import type { MissProjection } from '../model/miss-projection.ts'
import type { RequestBatch } from '../model/request-batch.ts'
import type { SlotSet } from '../model/slot-set.ts'
import type { StoreLog } from '../model/store-log.ts'
import type { TagRule } from '../model/tags.ts'
import type { Stamp, Version } from '../model/version.ts'
import type { AccessEpochs } from './eviction/access-epochs.ts'
import type { MissingKeys } from './missing-keys.ts'
import type { TagRules } from './tag-rules.ts'

/** Why an entry was removed without a newer version. */
export type DropReason = 'evicted' | 'expired' | 'tombstone-collected'

/**
 * The result of `apply`.
 *
 * - `applied`: the entry was stored.
 * - `same`: exactly this version was already there.
 * - `stale`: an entry that wins against it was there, or an invalidation rule covers the entry.
 * - `full`: the limit is reached and nothing may be evicted (`noeviction`, or the entry alone
 *   exceeds the limit).
 *
 * Except for `applied`, nothing was changed, but expired entries may have been removed.
 */
export type ApplyOutcome = 'applied' | 'same' | 'stale' | 'full'

/** The result of `randomKey`. `unfinished`: another call may find an entry. */
export type RandomKeyOutcome = 'found' | 'none' | 'unfinished'

export type { EvictionPolicy }

/**
 * The caller should call `Store.makeRoom` before it stores an entry of this size or more. For a
 * smaller entry, `apply` evicts at most a few hundred others.
 */
export const MAKE_ROOM_BYTES: number = 32 * 1024

export interface StoreOptions {
  /** Limit for all entries and indexes, in bytes. Eviction keeps the store below it. */
  readonly maxMemoryBytes: number
  readonly evictionPolicy: EvictionPolicy
  /** Minimum age of tombstones that `sweep` removes, in ms. */
  readonly tombstoneMs: number
  /**
   * Returns the highest stamp, in ms, that is certainly `ageMs` old at `nowMs`. It decides when
   * invalidation rules are forgotten. Default: `nowMs - ageMs`, which is right for a clock that
   * never steps.
   */
  readonly agedMs?: (nowMs: number, ageMs: number) => number
  /**
   * Returns how far stamp time is ahead of the `nowMs` that callers pass (`model/hybrid-clock.ts`).
   * Default: 0.
   */
  readonly leadMs?: () => number
  /**
   * Called when an entry is evicted or expires, or a tombstone is collected. The store is changing,
   * so the callback must not call it. The entry is valid during the call.
   */
  readonly onDrop?: (entry: Entry, slot: number, reason: DropReason) => void
  /**
   * Called when the invalidation of a tag makes an entry expire. `onDrop` follows when the entry is
   * removed. The callback must not call the store.
   */
  readonly onTagInvalidated?: (entry: Entry, slot: number) => void
  /**
   * Called for a read that the other copies of the entry should learn of
   * (`eviction/access-epochs.ts`), with the new access mark. The callback must not call the store.
   */
  readonly onAccess?: (entry: Entry, slot: number, accessMark: number) => void
  /**
   * Called when an invalidation rule for a prefix or a database removes an entry. The callback must
   * not call the store.
   */
  readonly onInvalidated?: (entry: Entry) => void
  /** Memory outside the store that counts against its limit, in bytes. Default: 0. */
  readonly reservedBytes?: number
}

/** The statistics of a store. Fields that end in `Total` count since the start of the process. */
export interface StoreStats {
  /** Live entries, and expired ones that were not removed yet. Without tombstones. */
  readonly entries: number
  readonly tombstones: number
  /** Entries with an expiry. */
  readonly expiring: number
  /** `entries` and `expiring` of each database. */
  readonly databases: readonly { readonly entries: number; readonly expiring: number }[]
  /** Memory of entries and indexes. It falls with each removal. */
  readonly bytes: number
  /** The highest `bytes` of all calls of `stats`. Monitoring calls it at regular intervals. */
  readonly peakBytes: number
  /** `bytes`, and the free blocks that the store keeps for new entries. At most `maxBytes`. */
  readonly allocatedBytes: number
  readonly maxBytes: number
  readonly evictedTotal: number
  readonly expiredTotal: number
}

export interface SearchQuery {
  /** Only keys that start with these bytes. Empty: all. */
  readonly prefix: Bytes
  /** Only keys that end with these bytes. Empty: all. */
  readonly suffix: Bytes
  /** Only keys above this one in byte order. `null`: all. */
  readonly after: Bytes | null
}

/** A sum over the entries of a slot (key, version, tombstone). Equal sets have equal digests. */
export interface SlotDigest {
  readonly high: number
  readonly low: number
}

/** The memory use and access statistics of an entry. */
export interface EntryInfo {
  /** Memory including its part of the indexes. */
  readonly bytes: number
  /** Time since the last access in ms, exact to 8 ms. */
  readonly idleMs: number
  /**
   * How often the entry was used again after it was written, 0 to 3. `null` if the eviction policy
   * ignores this.
   */
  readonly frequency: number | null
}

/** The table of invalidation rules. */
export interface Rules extends Iterable<InvalidationRule> {
  /**
   * Whether the table has so many prefixes that clients cannot invalidate another one for some
   * seconds.
   */
  readonly isFull: boolean
  /** The highest stamp of all rules, or `ZERO_STAMP`. New versions must be above it. */
  readonly highest: Stamp
  /** Whether an entry of the key `key[start, end)` with this stamp is invisible. */
  covers(key: Bytes, start: number, end: number, ms: number, counter: number): boolean
  /** The milliseconds of the last flush of a database. -1 without one. */
  databaseMs(database: number): number
  /** The milliseconds of the latest rule for the key `key[start, end)`. 0 without one. */
  latestMs(key: Bytes, start: number, end: number): number
}

export interface Store {
  /**
   * Returns the live entry of a key in `into`, and counts an access. Returns false, with `into`
   * unchanged, for a missing, deleted or expired key. Passing the key's `slot`, or the `handle`
   * from a `peek`, saves work. O(1).
   */
  get(key: Buffer, start: number, end: number, nowMs: number, into: Entry, slot?: number, handle?: EntryHandle): boolean

  /** The access epochs. Only the first read of an entry in each epoch is passed to `onAccess`. */
  readonly epochs: Pick<AccessEpochs, 'previousMs' | 'keepUpWith'>

  /** Counts an access to an entry, for a read that another member's copy has served. O(1). */
  touch(key: Buffer, start: number, end: number, nowMs: number): void

  /**
   * Sets the last access and the reuse count of an entry to those of another member's copy. O(1).
   */
  setAccessMark(key: Buffer, start: number, end: number, accessMark: number): void

  /** Samplers of the keys that `get` and `getAt` have found, and have not found. */
  readonly hits: KeySampler
  readonly misses: KeySampler

  /**
   * Returns whatever is stored for a key, including tombstones and expired entries. Does not count
   * as an access. `handle` keeps the position for `apply`. O(1).
   */
  peek(key: Buffer, start: number, end: number, into: Entry, slot?: number, handle?: EntryHandle): boolean

  /** Looks up the keys of a batch together, which is faster than one by one. O(keys). */
  lookUpBatch(batch: RequestBatch): void

  /** Like `get`, for request `i` of a batch after `lookUpBatch`. O(1). */
  getAt(batch: RequestBatch, i: number, nowMs: number, into: Entry): boolean

  /** Like `peek`, for request `i` of a batch after `lookUpBatch`. O(1). */
  peekAt(batch: RequestBatch, i: number, into: Entry, handle: EntryHandle): boolean

  /**
   * Like `peekAt`, but reads only the stamp of the stored entry, into `handle`, for a following
   * `apply`. O(1).
   */
  handleAt(batch: RequestBatch, i: number, nowMs: number, handle: EntryHandle): boolean

  /**
   * Stores the entry if its version is above the stored one and no invalidation rule covers it. May
   * evict other entries. Copies all bytes, except as described in `model/own-buffer.ts`. The value
   * may be the stored one, changed in place. Passing the key's `slot`, or the `handle` from a
   * `peek`, saves work. `delta` is passed on to the log. O(1).
   */
  apply(entry: Entry, nowMs: number, slot?: number, handle?: EntryHandle, delta?: Delta): ApplyOutcome

  /**
   * Makes room for an entry of `bytes` (key and value), which is applied next. A large entry can
   * evict thousands of small ones. Takes about `maxSteps` steps of O(log n), and returns false if
   * there is more to do. `apply` does the rest at once.
   */
  makeRoom(bytes: number, nowMs: number, maxSteps: number): boolean

  /** Whether a further small entry can be stored. Evicts others if the policy allows that. */
  hasRoom(nowMs: number): boolean

  /**
   * Returns false if an entry that grows by `moreBytes` to a size of `bytes` would be refused.
   * Removes nothing.
   */
  mayGrow(moreBytes: number, bytes: number, nowMs: number): boolean

  /** The slots that the store evicts from. The set may change later. Default: all. */
  ownSlots: SlotSet

  /**
   * The memory of copies of other members' slots that this member gives up if writes need it. The
   * store counts it as evictable. Always 0 if the policy may evict all entries.
   */
  yieldingBytes: number

  /** The part of the limit that entries and their indexes can use. */
  readonly capacityBytes: number

  /** The memory that a member with replicas keeps free for replicated writes that are in flight. */
  readonly headroomBytes: number

  /** The bytes that can be added without an eviction. Negative if the reserve is in use. O(1). */
  readonly freeBytes: number

  /**
   * The bytes that can be added if everything evictable is evicted, while the headroom stays free.
   * May be negative. Expired and hidden entries count as used until they are removed. O(1).
   */
  readonly roomBytes: number

  /** About the memory that an entry takes, with its part of the indexes. O(1). */
  bytesFor(entry: Entry): number

  /**
   * The bytes that the last `apply` has added to the used memory, not counting what it has evicted.
   */
  readonly growthBytes: number

  /** Whether the policy allows to evict a live entry like this one. */
  isEvictable(entry: Entry): boolean

  /** Whether the eviction policy protects no entry. */
  readonly evictsAnyKey: boolean

  /**
   * Removes an expired entry, or evicts one from a slot that is in both `slots` and `ownSlots`.
   * Never removes the key of `spared`. Returns the entry's size as in `bytesFor`, or 0 if none was
   * found. Pass the same set object each time: a new one costs O(slots), a known one O(log n).
   */
  evict(slots: SlotSet, nowMs: number, spared?: Entry): number

  /**
   * Returns the slot of the entry that the policy would evict from `slots`, including slots of
   * other primaries. Returns -1 if there is none, or if the call has removed hidden entries
   * instead.
   */
  victimSlot(slots: SlotSet, nowMs: number): number

  /** Whether entries that may not be evicted exceed the limit. O(1). */
  readonly isOverLimit: boolean

  /**
   * Groups the writes of a transaction or script. Once its first write is stored, `apply` may
   * exceed the limit by `MAX_OVERDRAFT_BYTES` for the others.
   */
  readonly unit: AtomicUnit

  /**
   * Whether the memory limit is exceeded by so much that no further transaction or script may store
   * values. May evict.
   */
  isOverdrawn(nowMs: number): boolean

  /**
   * Removes an entry that its primary has removed, if it has exactly this version. Leaves no
   * tombstone. With `evictedMs`, the eviction policy and `projection` count it as evicted at that
   * time. O(1).
   */
  drop(key: Buffer, start: number, end: number, version: Version, evictedMs?: number): boolean

  /**
   * Notes that the indexes for this query are in use, and adds up to `maxSteps` entries to them.
   * Returns whether `search` can answer at once. `sweep` also continues that work.
   */
  prepareSearch(query: SearchQuery, nowMs: number, maxSteps: number): boolean

  /** A bit mask of the search indexes that this member has used recently. */
  readonly usedIndexes: number

  /** Builds and keeps the `usedIndexes` of another member, whose slots this one may take over. */
  keepIndexes(indexes: number, nowMs: number): void

  /**
   * Visits live entries in ascending byte order of their keys until `visit` returns false or
   * `maxSteps` entries were examined. Returns the last key, for use as `after`, or `null` at the
   * end. `visit` must not change the store. Keys that exist during the whole search are visited
   * exactly once. Unless `prepareSearch` has returned true, it first builds its index: O(n log n).
   */
  search(
    query: SearchQuery,
    nowMs: number,
    maxSteps: number,
    visit: (entry: Entry, slot: number) => boolean,
  ): Buffer | null

  /**
   * Visits the live keys of a database that has all its keys in `slot`, in any order and without a
   * pause, until `visit` returns false. `prefix` is a prefix of the client's keys. O(keys with the
   * prefix) with the search index, which `sweep` builds after the first call. Until then, and for
   * an empty prefix, O(entries of the slot).
   */
  visitPrefix(slot: number, database: number, prefix: Buffer, nowMs: number, visit: (entry: Entry) => boolean): void

  /**
   * Visits all entries of a slot, including tombstones and expired ones, until `visit` returns
   * false. Entries with the same hash as the last one may follow. Returns the position to continue
   * from, or `null` at the end. Entries that exist during the whole scan are visited once. The
   * position is valid for this store and slot. Also stops after more than `mostHidden` entries
   * that a rule has hidden.
   */
  scanSlot(
    slot: number,
    from: number | null,
    visit: (entry: Entry, accessMark: number) => boolean,
    mostHidden?: number,
  ): number | null

  /** Number of entries of a slot, including tombstones, expired and hidden ones. O(1). */
  slotEntries(slot: number): number

  /** The approximate memory of all entries of a slot, in bytes. O(1). */
  slotBytes(slot: number): number

  /** The milliseconds of the highest version that the slot has had, or 0. O(1). */
  slotNewestMs(slot: number): number

  /**
   * Number of entries of a slot and database without tombstones. Expired entries that were not
   * removed yet count. O(1).
   */
  slotLive(slot: number, database: number): number

  /** The number of entries with an expiry in a slot and database. O(1). */
  slotExpiring(slot: number, database: number): number

  /**
   * The versions that WATCH has given to keys without a value. Storing a value ends the key's
   * version.
   */
  readonly missing: Pick<MissingKeys, 'versionOf' | 'watch'>

  /** False if no key of the slot has a lease. O(1). */
  mayHaveLeases(slot: number): boolean

  /**
   * Returns a random live entry of a database from the slots for which `mayPick` returns true. Does
   * not count as an access. `into` is unchanged if none was found. Takes some hundred steps. If
   * nearly all entries have expired and were not removed yet, up to 20,000 steps, a few ms, and
   * perhaps further calls.
   */
  randomKey(nowMs: number, database: number, mayPick: (slot: number) => boolean, into: Entry): RandomKeyOutcome

  /** Information about a live entry, or `null`. Does not count as an access. O(1). */
  describe(key: Buffer, start: number, end: number, nowMs: number): EntryInfo | null

  /**
   * Returns the digest of a slot, in O(1). If entries hidden by an invalidation rule remain, first
   * removes those of the slot. In a slot with more than `SLOT_ENTRIES_PER_TURN` entries, they stay
   * and count in the digest.
   */
  slotDigest(slot: number): SlotDigest

  /**
   * Removes up to `most` entries of a slot without events, because the copy is deleted or
   * replaced. Returns their number, which is below `most` only if none is left. O(removed entries).
   */
  dropSlot(slot: number, most: number): number

  /**
   * Removes expired entries, and tombstones that are older than `tombstoneMs`, the earliest first,
   * in slots for which `mayDrop` returns true. Takes up to `maxSteps` steps of O(log n). Returns
   * whether more can be removed now.
   */
  sweep(nowMs: number, maxSteps: number, mayDrop: (slot: number, reason: DropReason) => boolean): boolean

  /** Removes everything without events. The invalidation rules stay. */
  clear(): void

  readonly rules: Rules

  /** The highest stamp of all entries. `ZERO_STAMP` without entries. O(1). */
  readonly highestStamp: Stamp

  /**
   * Adds an invalidation rule, which at once hides the entries that it covers, and rejects them
   * from now on. They are removed without events, by the next sweeps or when their memory is
   * needed. Until then, entries hidden by a prefix count in `stats` and `slotLive`. Returns false
   * if the rule is already known.
   */
  invalidate(rule: InvalidationRule, nowMs: number): boolean

  /** Whether a rule for its database, a prefix or a tag covers the entry. */
  isInvalidated(entry: Entry): boolean

  /** Whether entries that a rule has hidden may still wait for `sweep`. */
  readonly hasHiddenEntries: boolean

  readonly tagRules: Readonly<Pick<TagRules, 'last' | 'applied' | 'isFull' | 'latest' | 'after'>>

  /**
   * Adds invalidation rules for tags, and hides the entries that they cover at once. These entries,
   * and any that arrive later, keep their version, lose their value and count as expired
   * (`Entry.isTagInvalidated`). A few hundred are converted now, the others by the next sweeps.
   */
  invalidateTags(rules: readonly TagRule[], nowMs: number): void

  /**
   * Forgets the rules for prefixes and tags that are older than `RULE_MS`, and the oldest rules if
   * there are too many. Entries that they covered are accepted again. With `keepsOld`, rules are
   * not forgotten for their age.
   */
  forgetRules(nowMs: number, keepsOld?: boolean): void

  setEvictionPolicy(policy: EvictionPolicy): void

  /**
   * Changes the memory limit. After a lower one, `sweep` releases the memory that has become free.
   * It also evicts entries if this member is the primary of all slots.
   */
  setMaxMemory(bytes: number): void

  /** The log on disk, which gets all changes from the time it is set. */
  log: StoreLog | null

  stats(): StoreStats

  /**
   * Returns the recent misses of `get` and `getAt`, and an estimate of the misses with more memory.
   * O(1).
   */
  projection(nowMs: number): MissProjection
}
