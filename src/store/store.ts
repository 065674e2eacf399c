/**
 * The store of one member. It holds entries within a memory limit, and finds them by key, by slot,
 * by prefix and by suffix.
 *
 * The store has no clock: callers pass `nowMs`, in ms since 1970 by the hybrid clock. It compares
 * versions but creates none, and reports removed entries only to its callbacks and its log. A
 * returned `Entry` refers to the memory of the store. It is valid until the next call that changes
 * the store.
 *
 * Tombstones are entries with a key, a version and a slot. They count in `bytes` and in digests,
 * and only `peek` and `scanSlot` return them. An expired entry is hidden from `get` and `search` at
 * once, and is removed by the next `sweep` or before any other entry is evicted.
 *
 * The store evicts only from `ownSlots`. An entry of another slot is a copy that its primary has
 * already accepted. To store such entries, the store may exceed its memory limit by
 * `MAX_OVERDRAFT_BYTES`, until their primaries have evicted enough.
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
import type { OwnSlots, RequestBatch } from '../model/request-batch.ts'
import type { SlotSet } from '../model/slot-set.ts'
import type { StoreLog } from '../model/store-log.ts'
import type { TagRule } from '../model/tags.ts'
import type { Stamp, Version } from '../model/version.ts'
import type { AccessEpochs } from './eviction/access-epochs.ts'
import type { MissingKeys } from './missing-keys.ts'
import type { SlotImages } from './slot-images.ts'
import type { TagRules } from './tag-rules.ts'
import type { Undo } from './undo.ts'

/** Why the store removed an entry on its own, without a write that replaced or deleted it. */
export type DropReason = 'evicted' | 'expired' | 'tombstone-collected'

/**
 * The result of `apply`.
 *
 * - `applied`: the entry was stored.
 * - `same`: exactly this version was already there.
 * - `stale`: an entry with a higher version was already there, or an invalidation rule covers the
 *   entry.
 * - `full`: the limit is reached and nothing may be evicted (`noeviction`, or the entry alone
 *   exceeds the limit).
 *
 * Except for `applied`, the entry was not stored. Expired or invalidated entries may still have
 * been removed. After `full`, other entries may also have been evicted.
 */
export type ApplyOutcome = 'applied' | 'same' | 'stale' | 'full'

/** The result of `randomKey`. `unfinished`: another call may find an entry. */
export type RandomKeyOutcome = 'found' | 'none' | 'unfinished'

export type { EvictionPolicy }

/**
 * Before storing an entry of this size or more, the caller should free memory for it in steps with
 * `Store.makeSpace`. A smaller entry needs no such preparation, because storing it evicts at most a
 * few hundred others.
 */
export const MAKE_SPACE_BYTES: number = 32 * 1024

export interface StoreOptions {
  /** Limit for all entries and indexes, in bytes. Eviction keeps the store below it. */
  readonly maxMemoryBytes: number
  readonly evictionPolicy: EvictionPolicy
  /**
   * A bit mask of the databases whose entries are evicted in spite of `noeviction`. Unless it is 0,
   * the default, the store must never get another policy.
   */
  readonly evictableDatabases?: number
  /** Minimum age of tombstones that `sweep` removes, in ms. */
  readonly tombstoneMs: number
  /**
   * Returns a cutoff timestamp in ms: at the time `nowMs`, anything stamped at or before the cutoff
   * is certainly at least `ageMs` old. The store uses the cutoff to decide which invalidation rules
   * to forget. Default: `nowMs - ageMs`, which is right for a clock that never jumps.
   */
  readonly agedMs?: (nowMs: number, ageMs: number) => number
  /**
   * Returns how many ms the clock for version timestamps is ahead of physical time, which callers
   * pass as `nowMs` (see `model/hybrid-clock.ts`). Default: 0.
   */
  readonly leadMs?: () => number
  /**
   * Called when an entry is evicted or expires, or an old tombstone is removed. The callback must
   * not call the store, which is in the middle of a change. The entry is valid only during the
   * call.
   */
  readonly onDrop?: (entry: Entry, slot: number, reason: DropReason) => void
  /**
   * Called when the invalidation of a tag makes an entry expire. `onDrop` follows when the entry is
   * removed. The callback must not call the store.
   */
  readonly onTagInvalidated?: (entry: Entry, slot: number) => void
  /**
   * Called for a read that should be reported to the other members that store a copy of the entry
   * (`eviction/access-epochs.ts`). `accessMark` has the entry's new last-access time and reuse
   * count. The callback must not call the store.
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
  /**
   * The number of entries, including expired ones that were not removed yet, but not tombstones.
   */
  readonly entries: number
  readonly tombstones: number
  /** Entries with an expiry. */
  readonly expiring: number
  /** For each database, its number of entries and how many of them have an expiry. */
  readonly databases: readonly { readonly entries: number; readonly expiring: number }[]
  /**
   * The memory that entries and indexes use, in bytes. Free blocks are not included, so the number
   * falls whenever an entry is removed.
   */
  readonly bytes: number
  /**
   * The highest memory use that any call of `stats` has seen. Monitoring calls `stats` at regular
   * intervals.
   */
  readonly peakBytes: number
  /**
   * The used memory plus the free blocks that the store keeps for new entries. Normally at most
   * `maxBytes`. It can be higher during an overdraft (`MAX_OVERDRAFT_BYTES`), or after the limit
   * was lowered.
   */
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
  /** How many keys the caller wants. It only helps to choose the cheaper index. */
  readonly limit?: number | undefined
}

/**
 * Examines about `maxSteps` more entries, and visits the matching ones. Returns whether the pass is
 * complete. The store may change between two calls, but not in `visit`. Keys that exist during the
 * whole pass are visited exactly once.
 */
export type SearchPass = (nowMs: number, maxSteps: number, visit: (entry: Entry) => void) => boolean

/**
 * A checksum over the key, version and tombstone flag of all entries of a slot. Two copies of a
 * slot with the same entries have equal digests.
 */
export interface SlotDigest {
  readonly high: number
  readonly low: number
}

/** The memory use and access statistics of an entry. */
export interface EntryInfo {
  /** The memory of the entry in bytes, including its share of the indexes. */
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
   * Whether the table has reached its limit of prefix rules. Clients then cannot invalidate another
   * prefix until old rules are forgotten, which takes some seconds.
   */
  readonly isFull: boolean
  /**
   * The highest stamp of all invalidation rules, or `ZERO_STAMP` if there are none. A new write
   * must get a higher stamp, because a rule could otherwise hide it.
   */
  readonly highest: Stamp
  /**
   * Whether an invalidation rule hides an entry that has the key `key[start, end)` and was written
   * with this stamp.
   */
  covers(key: Bytes, start: number, end: number, ms: number, counter: number): boolean
  /**
   * Returns the time of the last flush of a database in ms since 1970, or -1 if it was never
   * flushed.
   */
  databaseMs(database: number): number
  /**
   * Returns the time of the latest invalidation rule that matches the key `key[start, end)`, in ms
   * since 1970, or 0 if no rule matches.
   */
  latestMs(key: Bytes, start: number, end: number): number
}

export interface Store {
  /**
   * Returns the live entry of a key in `into`, and counts an access. Returns false, with `into`
   * unchanged, for a missing, deleted or expired key. Passing the key's `slot`, or the `handle`
   * from a `peek`, saves work. O(1).
   */
  get(key: Buffer, start: number, end: number, nowMs: number, into: Entry, slot?: number, handle?: EntryHandle): boolean

  /**
   * Reads are reported to `onAccess` at most once per entry in each period of time, which is called
   * an epoch. This object tracks the epochs.
   */
  readonly epochs: Pick<AccessEpochs, 'previousMs' | 'keepUpWith' | 'areShort'>

  /**
   * Records an access to an entry, because another member has served a read from its copy of the
   * entry. O(1).
   */
  touch(key: Buffer, start: number, end: number, nowMs: number): void

  /**
   * Sets the last access and the reuse count of an entry to those of another member's copy. O(1).
   */
  setAccessMark(key: Buffer, start: number, end: number, accessMark: number): void

  /** Takes back the writes of an atomic unit. */
  readonly undo: Undo

  /** Samples of the keys of recent reads: one for the hits and one for the misses. */
  readonly hits: KeySampler
  readonly misses: KeySampler

  /**
   * Returns whatever is stored for a key, including tombstones and expired entries. Does not count
   * as an access. The entry's position is saved in `handle`, so that a following `apply` need not
   * look the key up again. O(1).
   */
  peek(key: Buffer, start: number, end: number, into: Entry, slot?: number, handle?: EntryHandle): boolean

  /**
   * Looks up the keys of a batch together, which is faster than one by one. With `only`, a key of
   * another primary gets just its slot, and must not be read. O(keys).
   */
  lookUpBatch(batch: RequestBatch, only?: OwnSlots | null): void

  /** Like `get`, for request `i` of a batch after `lookUpBatch`. O(1). */
  getAt(batch: RequestBatch, i: number, nowMs: number, into: Entry): boolean

  /** Like `peek`, for request `i` of a batch after `lookUpBatch`. O(1). */
  peekAt(batch: RequestBatch, i: number, into: Entry, handle: EntryHandle): boolean

  /**
   * Looks up request `i` of a batch like `peekAt`, but does not decode the entry. Only its position
   * and stamp are saved in `handle`, for a following `apply`. O(1).
   */
  handleAt(batch: RequestBatch, i: number, nowMs: number, handle: EntryHandle): boolean

  /**
   * Stores the entry if its version is above the stored one and no invalidation rule covers it. May
   * evict other entries. Copies all bytes, except as described in `model/own-buffer.ts`. The value
   * may be the stored one, changed in place. Passing the key's `slot`, or the `handle` from a
   * `peek`, saves work. `delta` is passed on to the log. With `Delta.editsStored`, the store must
   * have the delta's version, the key and the tags must be outside the store, and `entry` refers to
   * the new stored value afterwards. With the `accessMark` of another member's copy, the entry gets
   * that copy's last access and reuse count. O(1).
   */
  apply(
    entry: Entry,
    nowMs: number,
    slot?: number,
    handle?: EntryHandle,
    delta?: Delta,
    accessMark?: number,
  ): ApplyOutcome

  /**
   * Frees memory for an entry with `bytes` of key and value that will be stored next. A large entry
   * can evict thousands of small ones, so a call takes only about `maxSteps` steps of O(log n), and
   * returns false if there is more to do. Any work that is left when `apply` is called is done
   * there without a pause.
   */
  makeSpace(bytes: number, nowMs: number, maxSteps: number): boolean

  /**
   * Whether one more small entry can be stored. The check evicts entries to make space, if the
   * policy allows that.
   */
  hasSpace(nowMs: number): boolean

  /**
   * Returns false if an entry that grows by `moreBytes` to a size of `bytes` would be refused.
   * Removes nothing.
   */
  mayGrow(moreBytes: number, bytes: number, nowMs: number): boolean

  /** The slots that the store evicts from. The set may change later. Default: all. */
  ownSlots: SlotSet

  /**
   * The memory of the replica slots that this member would give up if writes needed the memory. The
   * store counts this memory as evictable. Always 0 if the eviction policy may evict any entry.
   */
  yieldingBytes: number

  /** The part of the memory limit that is available for entries and their indexes, in bytes. */
  readonly capacityBytes: number

  /** The part of `capacityBytes` that the store has not taken from the system. O(1). */
  readonly unallocatedBytes: number

  /**
   * The bytes that a member keeps free if it stores replicas, so that it can accept the replicated
   * writes that are still in flight.
   */
  readonly headroomBytes: number

  /**
   * The bytes that can be added without an eviction. Negative if entries already take part of the
   * reserve, the memory that should stay free. O(1).
   */
  readonly freeBytes: number

  /**
   * How many more bytes the store could take if it evicted every evictable entry. The memory that
   * is kept free for replicated writes (`headroomBytes`) is not included. Expired and invalidated
   * entries count as used memory until they are removed. The number may be negative. O(1).
   */
  readonly availableBytes: number

  /** The share of the memory that eviction cannot free. It is 1 if no `availableBytes` are left. */
  readonly protectedShare: number

  /**
   * Returns the approximate memory that an entry takes, including its share of the indexes. O(1).
   */
  bytesFor(entry: Entry): number

  /**
   * How many bytes the last `apply` has added to the used memory. The entries that it has evicted
   * are not subtracted.
   */
  readonly growthBytes: number

  /** Whether the eviction policy may evict a live entry like this one. */
  isEvictable(entry: Entry): boolean

  /**
   * Returns what the log and the snapshots record for an entry. Usually that is the entry itself.
   * In `evictableDatabases`, it is a tombstone with the entry's version, valid until the next call.
   * So these values never make other writes wait for the disk, and a restart loads no older value.
   */
  forDisk(entry: Entry): Entry

  /** Whether the eviction policy may evict any entry, as the `allkeys-*` policies do. */
  readonly evictsAnyKey: boolean

  /**
   * Removes one entry to free memory: an expired entry, or else an evictable entry from a slot that
   * is in both `slots` and `ownSlots`. The entry with the same key as `spared` is never removed.
   * Returns the memory of the removed entry in bytes, or 0 if none was found. Pass the same `slots`
   * object each time: the first call with an object costs O(slots), later ones O(log n).
   */
  evict(slots: SlotSet, nowMs: number, spared?: Entry): number

  /**
   * Returns the slot of the entry that the policy would evict next from `slots`, which may include
   * slots of other primaries. Returns -1 if there is no such entry. Also returns -1 if the call
   * found invalidated entries and freed memory by removing those.
   */
  victimSlot(slots: SlotSet, nowMs: number): number

  /** Whether the entries that may not be evicted exceed the limit by `OVERDRAWN_BYTES`. O(1). */
  readonly isOverdrawn: boolean

  /**
   * Groups the writes of a transaction or script. Once the first of these writes is stored, the
   * others may exceed the memory limit by `MAX_OVERDRAFT_BYTES`, so that the transaction is not
   * left half done.
   */
  readonly unit: AtomicUnit

  /**
   * Removes the local copy of an entry that its primary has removed, but only if the copy has
   * exactly this version. Leaves no tombstone. Pass `evictedMs` if the primary has evicted the
   * entry. The eviction policy and the size advisor then record an eviction at that time, but
   * `evictedTotal` does not count it. O(1).
   */
  drop(key: Buffer, start: number, end: number, version: Version, evictedMs?: number): boolean

  /**
   * Prepares the search indexes that this query needs, and returns whether `search` can answer at
   * once. Marks these indexes as in use. While they are incomplete, inserts about `maxSteps` more
   * entries into them. `sweep` builds the rest.
   */
  prepareSearch(query: SearchQuery, nowMs: number, maxSteps: number): boolean

  /**
   * Begins a pass over the live entries that match the query in the wanted slots, in any order. It
   * never waits for an index: without one, it examines all entries of these slots.
   */
  beginPass(query: SearchQuery, isWanted: (slot: number) => boolean): SearchPass

  /** A bit mask of the search indexes that this member has used recently. */
  readonly usedIndexes: number

  /**
   * Builds and keeps the search indexes that a peer uses, so that they are ready if this member
   * takes over the peer's slots. `indexes` is the peer's bit mask `usedIndexes`.
   */
  keepIndexes(indexes: number, nowMs: number): void

  /**
   * Visits live entries in ascending byte order of their keys until `visit` returns false or
   * `maxSteps` entries were examined. Returns the key at which it stopped, which the next query
   * passes as `after`, or `null` if the search is complete. `visit` must not change the store. Keys
   * that exist during the whole search are visited exactly once. Unless `prepareSearch` has
   * returned true, the search first builds its index, which takes O(n log n).
   */
  search(query: SearchQuery, nowMs: number, maxSteps: number, visit: (entry: Entry) => boolean): Buffer | null

  /**
   * Visits the live entries whose keys start with `prefix`, in any order, until `visit` returns
   * false. Only for a database that is not sharded, whose keys are all in `slot`. `prefix` is given
   * as a client sees it, without the bytes that mark the database. The first call starts to build
   * the search index in the background. With that index, the cost is O(keys with the prefix). Until
   * then, and for an empty prefix, it is O(entries of the slot).
   */
  visitPrefix(slot: number, database: number, prefix: Buffer, nowMs: number, visit: (entry: Entry) => boolean): void

  /**
   * Visits all entries of a slot, including tombstones and expired ones, until `visit` returns
   * false. Even then, the remaining entries with the same hash as the last one are still visited.
   * The scan also stops once it has skipped more than `mostHidden` invalidated entries. Returns the
   * position to continue from, which is valid only for this store and slot, or `null` at the end.
   * Entries that exist during the whole scan are visited once.
   */
  scanSlot(
    slot: number,
    from: number | null,
    visit: (entry: Entry, accessMark: number) => boolean,
    mostHidden?: number,
  ): number | null

  /**
   * Visits those entries of a small slot whose keys begin with `prefix`, including tombstones and
   * expired ones. `visit` must not change the store. O(entries of the slot).
   */
  visitSlot(slot: number, prefix: Buffer, visit: (entry: Entry) => void): void

  /** Reads a slot as it was at one moment, while it changes. */
  readonly images: Pick<SlotImages, 'open' | 'limitBytes'>

  /** A primary must call this before it changes a stored value in place, for `images`. O(1). */
  beforeEdit(entry: Entry, slot: number): void

  /** Number of entries of a slot, including tombstones, expired and hidden ones. O(1). */
  slotEntries(slot: number): number

  /** The approximate memory of all entries of a slot, in bytes. O(1). */
  slotBytes(slot: number): number

  /**
   * Returns the timestamp of the newest version that was stored in the slot since the store was
   * last empty, in ms since 1970, or 0. O(1).
   */
  slotNewestMs(slot: number): number

  /**
   * Returns the number of entries in a slot and database. It excludes tombstones, and includes
   * expired entries that were not removed yet. O(1).
   */
  slotLive(slot: number, database: number): number

  /** The slots for which `slotLive` is not 0. The set changes with the store. O(1). */
  usedSlots(database: number): Pick<SlotSet, 'next'>

  /**
   * For each database of clients, the sum of `slotLive` over `slots`, and how many of these entries
   * have an expiry. O(used slots) if the last call had other slots, and otherwise O(1).
   */
  sizesIn(slots: SlotSet): { readonly keys: number; readonly expiring: number }[]

  /**
   * The versions that WATCH has given to keys that do not exist. Storing a value for such a key
   * drops its version, so that the watching transaction aborts.
   */
  readonly missing: Pick<MissingKeys, 'versionOf' | 'watch'>

  /** Whether any key of the slot may have a lease. If the result is false, none has. O(1). */
  mayHaveLeases(slot: number): boolean

  /**
   * Finds a random live entry of a database, in the slots for which `mayPick` returns true, and
   * returns it in `into`. Does not count as an access. A call usually takes at most a few hundred
   * steps. If nearly all entries have expired but were not removed yet, it takes up to 20,000 steps
   * (a few ms), and may return `unfinished`.
   */
  randomKey(nowMs: number, database: number, mayPick: (slot: number) => boolean, into: Entry): RandomKeyOutcome

  /** Information about a live entry, or `null`. Does not count as an access. O(1). */
  describe(key: Buffer, start: number, end: number, nowMs: number): EntryInfo | null

  /**
   * Returns the digest of a slot, in O(1). If the slot still has entries that an invalidation rule
   * hides, they are removed first. The exception is a slot with more than `SLOT_ENTRIES_PER_TURN`
   * entries, where that would take too long: its hidden entries stay and are included in the
   * digest.
   */
  slotDigest(slot: number): SlotDigest

  /**
   * Removes up to `most` entries of a slot, because this member's copy of the slot is being deleted
   * or replaced. Reports no key events. Returns the number of removed entries, which is below
   * `most` only if the slot is now empty. O(removed entries).
   */
  dropSlot(slot: number, most: number): number

  /**
   * Removes expired entries, and tombstones that are older than `tombstoneMs`, the earliest first,
   * in slots for which `mayDrop` returns true. Takes up to `maxSteps` steps of O(log n). Returns
   * whether more can be removed now.
   */
  sweep(nowMs: number, maxSteps: number, mayDrop: (slot: number, reason: DropReason) => boolean): boolean

  /** Whether a sweep at `untilMs`, a moment from now, may find anything to remove. */
  mayExpireBy(untilMs: number): boolean

  /** Removes everything without events. The invalidation rules stay. */
  clear(): void

  readonly rules: Rules

  /**
   * The highest stamp of any version or tags that were stored since the store was last empty, even
   * if that entry is gone. `ZERO_STAMP` if the store is empty. O(1).
   */
  readonly highestStamp: Stamp

  /**
   * Adds an invalidation rule. The entries that the rule covers are hidden at once, and are
   * rejected if they arrive later. The hidden entries are removed without key events, by the next
   * sweeps or when their memory is needed. Until then, entries hidden by a prefix rule still count
   * in `stats` and `slotLive`. Returns false if the rule is already known.
   */
  invalidate(rule: InvalidationRule, nowMs: number): boolean

  /**
   * Whether the entry was invalidated: by a flush of its database, by a rule for a prefix of its
   * key, or by a rule for one of its tags.
   */
  isInvalidated(entry: Entry): boolean

  /** Whether some entries that an invalidation rule has hidden may not have been removed yet. */
  readonly hasHiddenEntries: boolean

  readonly tagRules: Readonly<Pick<TagRules, 'last' | 'applied' | 'isFull' | 'latest' | 'after'>>

  /**
   * Adds invalidation rules for tags. The entries that the rules cover are hidden at once. Each
   * such entry is then converted: it keeps its version, loses its value, and counts as expired
   * (`Entry.isTagInvalidated`). A few hundred entries are converted now, and the others by the next
   * sweeps. Covered entries that arrive later are converted too.
   */
  invalidateTags(rules: readonly TagRule[], nowMs: number): void

  /**
   * Forgets the invalidation rules for prefixes and tags that are older than `RULE_MS`, and the
   * oldest rules if there are too many. The store then no longer rejects the entries that those
   * rules covered. With `keepsOld`, rules are forgotten only if there are too many.
   */
  forgetRules(nowMs: number, keepsOld?: boolean): void

  /** While this is set, `forgetRules` does nothing. Clear it if `hasManyRules` is true. */
  keepsRules: boolean

  /** Whether there are so many invalidation rules that the oldest ones should be forgotten. */
  readonly hasManyRules: boolean

  setEvictionPolicy(policy: EvictionPolicy): void

  /**
   * Changes the memory limit. After the limit was lowered, `sweep` releases memory as it becomes
   * free. If this member is the primary of all slots, `sweep` also evicts entries to get below the
   * limit.
   */
  setMaxMemory(bytes: number): void
  readonly maxMemoryBytes: number

  /** Adds to `StoreOptions.reservedBytes`. `bytes` may be negative. */
  reserve(bytes: number): void

  /** The log on disk. Once this field is set, the store reports every change to that log. */
  log: StoreLog | null

  stats(): StoreStats

  /**
   * Returns the recent number of read misses, and estimates of how many there would have been with
   * more memory. O(1).
   */
  projection(nowMs: number): MissProjection
}
