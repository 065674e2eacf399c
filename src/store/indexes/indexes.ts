/**
 * Indexes: keeps all structures that find or count entries consistent with each other. These are
 * the hash table, both sorted indexes, the expiry wheels, digests and counters. Entries and all
 * structures that grow with them are in the arena.
 *
 * A new entry may need memory in five structures, and an allocation may evict other entries, which
 * changes the same structures. `reserve` therefore allocates everything first. The steps that then
 * insert the entry allocate nothing and cannot fail.
 */

import type { Bytes } from '../../lib/bytes.ts'
import type { Random } from '../../lib/random.ts'
import { Entry, NEVER } from '../../model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../model/slot.ts'
import { databaseOf } from '../../model/stored-key.ts'
import { InvalidationRules } from '../invalidation-rules.ts'
import { Arena, BlockType } from '../memory/arena.ts'
import { RecordLayout } from '../memory/record-layout.ts'
import { GRANULE_BYTES } from '../memory/segments.ts'
import { WriterIds } from '../memory/writer-ids.ts'
import { SlotImages } from '../slot-images.ts'
import { TagRules } from '../tag-rules.ts'
import { SlotDigests } from './digest.ts'
import { EvictableEntries } from './evictable-entries.ts'
import { ExpiryWheel } from './expiry-wheel.ts'
import { HalfSipHash } from './half-sip-hash.ts'
import { SEARCH_INDEX_BYTES, SearchIndexes } from './search-indexes.ts'
import { SlotCounts } from './slot-counts.ts'
import { type Allocate, SlotTables } from './slot-tables.ts'
import { TagIndex } from './tag-index.ts'

/** The size of the arrays that are indexed by slot. It does not depend on the number of entries. */
export const FIXED_BYTES: number = 512 * 1024
/** The average memory that an entry takes in the hash table and the sorted indexes. */
export const INDEX_BYTES = 25

export class Indexes {
  readonly arena: Arena
  readonly writers: WriterIds = new WriterIds()
  readonly records: RecordLayout
  readonly tables: SlotTables
  readonly search: SearchIndexes
  /** `null` without `evictableDatabases`. */
  readonly evictable: EvictableEntries | null
  /** The timing wheel of the entries that have an expiry. Tombstones have a wheel of their own. */
  readonly volatile: ExpiryWheel
  readonly tombstones: ExpiryWheel
  readonly digests: SlotDigests = new SlotDigests()
  readonly rules: InvalidationRules = new InvalidationRules()
  /**
   * The invalidated key prefixes that still need cleaning up: the store may still hold entries that
   * the invalidation has hidden.
   */
  readonly invisible: Buffer[] = []
  readonly tags: TagIndex
  readonly tagRules: TagRules = new TagRules()
  readonly images: SlotImages = new SlotImages(this)
  readonly #hash: HalfSipHash
  /**
   * The number of entries, and of entries with an expiry. Tombstones do not count, but expired
   * entries do until they are removed.
   */
  readonly live: SlotCounts = new SlotCounts()
  readonly expiring: SlotCounts = new SlotCounts()
  /** The total size of the records of each slot. */
  readonly slotGranules: Uint32Array = new Uint32Array(SLOT_COUNT)
  readonly #shown = new Entry()
  readonly #replaced = { ms: 0, counter: 0, writer: '' }
  /** The number of all entries, including tombstones. */
  entries = 0

  constructor(
    arenaBytes: number,
    segmentBytes: number,
    tombstoneMs: number,
    random: Random,
    evictableDatabases: number = 0,
  ) {
    this.arena = new Arena(arenaBytes, segmentBytes)
    this.records = new RecordLayout(this.arena, this.writers)
    this.tables = new SlotTables(this.arena, this.records)
    this.search = new SearchIndexes(this.arena, this.records, this.tables, this)
    this.evictable =
      evictableDatabases === 0 ? null : new EvictableEntries(this.arena, this.records, evictableDatabases)
    this.volatile = new ExpiryWheel(this.records, 0)
    this.tombstones = new ExpiryWheel(this.records, tombstoneMs)
    this.tags = new TagIndex(this.records, arenaBytes)
    this.#hash = HalfSipHash.keyedBy(random)
  }

  /** The memory of all indexes and of the whole arena, with entries and free blocks, in bytes. */
  get bytes(): number {
    const directoryBytes = this.tables.directoryBytes + (this.evictable?.tables.directoryBytes ?? 0)
    return FIXED_BYTES + this.search.directoryBytes + directoryBytes + this.arena.takenBytes
  }

  /** Whether clients can see the entry. */
  isVisible(address: number, nowMs: number): boolean {
    return (
      this.records.isLive(address, nowMs) &&
      (this.invisible.length === 0 || !this.isInvisible(address)) &&
      !this.hasInvalidTag(address)
    )
  }

  /**
   * Whether a tag of the entry was invalidated, but the store has not yet marked the entry as
   * expired.
   */
  hasInvalidTag(address: number): boolean {
    const { tagRules } = this
    if (tagRules.applied === tagRules.last || !this.records.hasTags(address)) return false
    this.records.readInto(address, this.#shown)
    return tagRules.covers(this.#shown)
  }

  /**
   * Whether an invalidation rule hides the entry. This is usually faster than `isInvalidated`,
   * because it consults the rules only if the key has one of the few invalidated prefixes that are
   * still being cleaned up.
   */
  isInvisible(address: number): boolean {
    for (const prefix of this.invisible)
      if (this.records.keyBeginsWith(address, prefix)) return this.isInvalidated(address)
    return false
  }

  /**
   * Whether the entry was invalidated by a flush of its database or by a rule for a prefix of its
   * key.
   */
  isInvalidated(address: number): boolean {
    const { records } = this
    const start = records.keyStart(address)
    const end = start + records.keyLength(address)
    const ms = records.msOf(address)
    return this.rules.covers(records.bytesOf(address), start, end, ms, records.counterOf(address))
  }

  /** Returns the memory of a stored entry in bytes, including its share of the indexes. O(1). */
  bytesOf(address: number): number {
    const inTable = this.tables.bytesOfPair(this.slotOfEntry(address), this.#hashOfEntry(address))
    return Math.ceil(this.arena.chargeOf(this.arena.sizeOf(address)) * GRANULE_BYTES + inTable + SEARCH_INDEX_BYTES)
  }

  /**
   * Returns the bytes that an entry would take in the store, including an average share of the
   * indexes. O(1).
   */
  bytesFor(entry: Entry): number {
    return this.arena.chargeOf(this.records.granulesFor(entry)) * GRANULE_BYTES + INDEX_BYTES
  }

  hashOf(key: Bytes, start: number, end: number): number {
    return this.#hash.of(key, start, end)
  }

  slotOfEntry(address: number): number {
    const start = this.records.keyStart(address)
    return slotOf(this.records.bytesOf(address), start, start + this.records.keyLength(address))
  }

  #hashOfEntry(address: number): number {
    const start = this.records.keyStart(address)
    return this.#hash.of(this.records.bytesOf(address), start, start + this.records.keyLength(address))
  }

  /** Reserves memory for a new entry in all indexes. Returns false if there is not enough. */
  reserve(entry: Entry, slot: number, hash: number, allocate: Allocate): boolean {
    const { evictable, tables } = this
    if (!this.search.reserve(allocate)) return false
    if (!evictable?.covers(entry.key, entry.keyStart)) return tables.makeSpace(slot, hash, allocate)
    // The second allocation may evict the slot's last entry, which frees the first bucket.
    while (tables.makeSpace(slot, hash, allocate) && evictable.tables.makeSpace(slot, hash, allocate))
      if (tables.hasSpace(slot, hash)) return true
    return false
  }

  /**
   * Adds a new entry to the hash table and the sorted indexes. Its record must be written, and
   * `reserve` must have succeeded.
   */
  index(address: number, slot: number, hash: number): void {
    this.arena.setType(address, BlockType.Entry)
    this.tables.insert(slot, hash, address)
    if (this.evictable?.has(address)) this.evictable.tables.insert(slot, hash, address)
    this.search.insert(address, slot, hash)
  }

  /**
   * Recomputes the entry counts of a database after a flush. Only entries that were written after
   * the flush are counted. `slots` must include every slot that has such entries. O(slots + entries
   * of `slots`).
   */
  recountFlushed(database: number, slots: Iterable<number>): void {
    this.live.clearDatabase(database)
    this.expiring.clearDatabase(database)
    const entry = this.#shown
    for (const slot of slots) {
      this.tables.visit(slot, 0, (_hash, address) => {
        this.records.readInto(address, entry)
        if (!entry.tombstone && databaseOf(entry.key, entry.keyStart) === database) this.#countLive(slot, entry, 1)
        return true
      })
    }
  }

  /** Adds an entry to its slot's digest, the counters, the expiry wheels and the tag index. */
  account(address: number, slot: number): void {
    const entry = this.#count(address, slot, 1)
    this.#wheelOf(address)?.add(address)
    if (entry.tagsLength > 0) this.tags.add(address, entry)
    this.digests.add(slot, entry.key, entry.keyStart, entry.keyEnd, entry, entry.tombstone)
  }

  /**
   * Removes an entry from its slot's digest, the counters, the expiry wheels and the tag index.
   * Must be called before the entry's record or block changes.
   */
  unaccount(address: number, slot: number): void {
    const entry = this.#count(address, slot, -1)
    this.#wheelOf(address)?.remove(address)
    if (entry.tagsLength > 0) this.tags.remove(address)
    this.digests.subtract(slot, entry.key, entry.keyStart, entry.keyEnd, entry, entry.tombstone)
    this.writers.release(this.records.writerOf(address))
  }

  /**
   * Overwrites the entry at `address` in place, if the new entry fits the same block (see
   * `RecordLayout.overwrite`). Otherwise returns false and changes nothing.
   */
  overwriteInPlace(address: number, entry: Entry, slot: number): boolean {
    const { expiresAtMs } = entry
    const replaced = this.#replaced
    const fromMs = expiresAtMs === NEVER ? NEVER : this.records.expiryOf(address)
    const changesRing = fromMs !== NEVER && !this.volatile.keepsRing(fromMs, expiresAtMs)
    if (changesRing) this.volatile.remove(address)
    const isWritten = this.records.overwrite(address, entry, this.writers.idFor(entry.writer), replaced)
    if (changesRing) this.volatile.add(address)
    if (!isWritten) return false
    replaced.writer = entry.writer
    this.digests.replace(slot, entry.key, entry.keyStart, entry.keyEnd, replaced, entry)
    return true
  }

  /** Extends the block of an entry in place. Returns false if no free block follows. */
  grow(address: number, slot: number, granules: number): boolean {
    const oldGranules = this.arena.sizeOf(address)
    if (!this.arena.grow(address, granules)) return false
    this.#countGranules(address, slot, this.arena.sizeOf(address) - oldGranules)
    return true
  }

  /** Removes an entry from all indexes, and returns its hash. The caller frees its block. */
  remove(address: number): number {
    const slot = this.slotOfEntry(address)
    const hash = this.#hashOfEntry(address)
    this.images.beforeChange(slot, hash)
    this.search.remove(address, slot, hash)
    this.tables.remove(slot, hash, address)
    if (this.evictable?.has(address)) this.evictable.tables.remove(slot, hash, address)
    this.unaccount(address, slot)
    return hash
  }

  /**
   * Updates the indexes to refer to the record at the address `to` instead of the one at `from`.
   * Both records must be fully written and have the same key.
   */
  redirect(from: number, to: number): void {
    this.arena.setType(to, BlockType.Entry)
    const slot = this.slotOfEntry(from)
    const hash = this.#hashOfEntry(from)
    this.search.replace(from, to, slot, hash)
    this.tables.replace(slot, hash, from, to)
    if (this.evictable?.has(from)) this.evictable.tables.replace(slot, hash, from, to)
  }

  /**
   * Copies a block to another one that is at least as long, and updates all references to it. The
   * caller frees the old block. A block of type `Held` has no content, so nothing is copied.
   */
  move(from: number, to: number, type: BlockType): void {
    if (type === BlockType.Held) return
    const { arena } = this
    const words = arena.wordsOf(from)
    const first = arena.wordAt(from)
    arena.wordsOf(to).set(words.subarray(first + 1, first + 2 * arena.sizeOf(from)), arena.wordAt(to) + 1)
    if (type === BlockType.Entry) this.#moveEntry(from, to)
    else if (type !== BlockType.Bucket) this.search.moveLeaf(from, to)
    else if (this.evictable?.tables.owns(from)) this.evictable.tables.moveBucket(from, to)
    else this.tables.moveBucket(from, to)
  }

  clear(): void {
    if (this.entries > 0) this.images.beforeClear()
    this.tables.clear()
    this.evictable?.clear()
    this.search.clear()
    this.volatile.clear()
    this.tombstones.clear()
    this.digests.clear()
    this.tags.clear()
    this.writers.clear()
    this.slotGranules.fill(0)
    this.live.clear()
    this.expiring.clear()
    this.arena.reset()
    this.entries = 0
  }

  /**
   * Returns the expiry wheel that contains the entry. Returns `null` for an entry that neither
   * expires nor is a tombstone.
   */
  #wheelOf(address: number): ExpiryWheel | null {
    if (!this.records.isTemporary(address)) return null
    return this.records.isTombstone(address) ? this.tombstones : this.volatile
  }

  /** Adds an entry to the counters, or subtracts it. Returns the entry in a reused object. */
  #count(address: number, slot: number, by: 1 | -1): Entry {
    const entry = this.#shown
    this.entries += by
    this.#countGranules(address, slot, by * this.arena.sizeOf(address))
    this.records.readInto(address, entry)
    if (!entry.tombstone) this.#countLive(slot, entry, by)
    return entry
  }

  #countGranules(address: number, slot: number, granules: number): void {
    const wheel = this.#wheelOf(address)
    this.slotGranules[slot] = (this.slotGranules[slot] as number) + granules
    if (wheel !== null) wheel.granules += granules
    if (wheel !== this.tombstones && this.evictable?.has(address)) this.evictable.granules += granules
  }

  /**
   * Updates the counts by slot and database. Flushed entries are skipped, because the flush has
   * already subtracted them.
   */
  #countLive(slot: number, entry: Entry, by: 1 | -1): void {
    const database = databaseOf(entry.key, entry.keyStart)
    if (this.rules.flushes(database, entry.ms, entry.counter)) return
    this.live.add(slot, database, by)
    if (entry.expiresAtMs !== NEVER) this.expiring.add(slot, database, by)
  }

  #moveEntry(from: number, to: number): void {
    const { records } = this
    this.redirect(from, to)
    if (records.hasTags(from)) this.tags.remove(from, to)
    this.#wheelOf(from)?.move(from, to)
    const moreGranules = this.arena.sizeOf(to) - this.arena.sizeOf(from)
    if (moreGranules !== 0) this.#countGranules(to, this.slotOfEntry(to), moreGranules)
  }
}
