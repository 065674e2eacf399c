/**
 * The implementation of the store. Entries and indexes are outside the JavaScript heap, so that ten
 * million entries cause no work for the garbage collector.
 *
 * - Memory: an arena of fixed segments (`arena.ts`) holds the records, the hash table and both
 *   sorted indexes. The arena and some small tables outside it make up `allocatedBytes`, which
 *   normally stays below `maxMemoryBytes`. It may exceed that limit to complete a transaction or
 *   script, or while replicated entries wait for their primaries to evict.
 * - Lookups by key and by slot: a keyed hash table for each slot (`slot-tables.ts`).
 * - Searches by prefix and suffix: two sorted indexes (`search-indexes.ts`, `key-search.ts`).
 * - Writes: in place if the new record fits, else in a new block (`record-placer.ts`).
 * - Eviction: approximate, by sampling (`eviction-policy.ts`, `evictor.ts`).
 * - Expiry: expired entries and old tombstones are found by time (`expiry-wheel.ts`, `sweeper.ts`).
 * - Invalidation: rules make old entries invisible at once (`invalidation-rules.ts`). They are
 *   removed in small steps (`invisible-entries.ts`).
 * - Tags: a rule (`tag-rules.ts`) makes the entries with a tag (`tag-index.ts`) expire.
 *
 * At most 32 GiB can be addressed. The cost of an operation is proportional to what is requested. A
 * large value may evict thousands of small entries, and a flush examines the slots that have
 * entries newer than the flush.
 */

import assert from 'node:assert/strict'
import { NO_BYTES, startsWith } from '../lib/bytes.ts'
import type { Random } from '../lib/random.ts'
import { AtomicUnit, MAX_OVERDRAFT_BYTES } from '../model/atomic-unit.ts'
import type { Delta } from '../model/delta.ts'
import { Entry, NEVER } from '../model/entry.ts'
import { MAX_KEY_BYTES } from '../model/entry-codec.ts'
import type { EntryHandle } from '../model/entry-handle.ts'
import { type InvalidationRule, MIN_RULE_MS, RULE_MS } from '../model/invalidation-rule.ts'
import { KeySampler } from '../model/key-sampler.ts'
import type { MissProjection } from '../model/miss-projection.ts'
import type { OwnSlots, RequestBatch } from '../model/request-batch.ts'
import { SLOT_ENTRIES_PER_TURN, slotOf } from '../model/slot.ts'
import type { SlotSet } from '../model/slot-set.ts'
import type { StoreLog } from '../model/store-log.ts'
import { DATABASES, databaseOf, LEASES, storedKey } from '../model/stored-key.ts'
import type { TagRule } from '../model/tags.ts'
import type { Stamp, Version } from '../model/version.ts'
import { AccessEpochs } from './eviction/access-epochs.ts'
import { EvictionRanking, idleMsOf, withLimitedAge } from './eviction/eviction-policy.ts'
import { Evictor } from './eviction/evictor.ts'
import { OldMarks } from './eviction/old-marks.ts'
import { SizeAdvisor } from './eviction/size-advisor.ts'
import { Sweeper } from './eviction/sweeper.ts'
import { BatchLookup } from './indexes/batch-lookup.ts'
import { FIXED_BYTES, INDEX_BYTES, Indexes } from './indexes/indexes.ts'
import { KeySearch } from './indexes/key-search.ts'
import { NO_KEY, RandomKeySampler, UNFINISHED } from './indexes/random-key.ts'
import { PREFIX_INDEX, SUFFIX_INDEX } from './indexes/search-indexes.ts'
import { InvisibleEntries, prefixOfDatabase } from './invisible-entries.ts'
import { MAX_VALUE_BYTES } from './memory/record-layout.ts'
import { GRANULE_BYTES } from './memory/segments.ts'
import { MissingKeys } from './missing-keys.ts'
import { NewestStamps } from './newest-stamps.ts'
import {
  EXPECTED_FROM_BYTES,
  GHOST_SHARE,
  GROWTH_BYTES_PER_STEP,
  HEADROOM_SHARE,
  INDEX_STEPS,
  KEPT_PREFIX_RULES,
  KEPT_TAG_RULES,
  MAX_SEGMENT_BYTES,
  MIN_SEGMENT_BYTES,
  OVERDRAWN_BYTES,
  RESERVE_SHARE,
  SEGMENTS,
} from './options.ts'
import { RecordPlacer } from './record-placer.ts'
import {
  type ApplyOutcome,
  type DropReason,
  type EntryInfo,
  type EvictionPolicy,
  MAKE_SPACE_BYTES,
  type RandomKeyOutcome,
  type Rules,
  type SearchPass,
  type SearchQuery,
  type SlotDigest,
  type Store,
  type StoreOptions,
  type StoreStats,
} from './store.ts'
import { Undo } from './undo.ts'

/**
 * The memory that is set aside for the inner nodes of the indexes, which are outside the arena: a
 * fixed amount, and a share of the limit. The smallest entry takes about 57 bytes with its indexes,
 * and needs less than half a byte in inner nodes.
 */
const FIRST_NODES_BYTES = 8 * 1024
const DIRECTORY_SHARE = 1 / 73

/**
 * When tags are invalidated, this many entries are examined at once. Background sweeps examine any
 * that remain.
 */
const TAG_STEPS = 256

const NO_SIZES = Array.from({ length: DATABASES }, () => ({ keys: 0, expiring: 0 }))

export class SlabStore implements Store {
  log: StoreLog | null = null
  keepsRules = false
  readonly epochs: AccessEpochs = new AccessEpochs()
  readonly unit: AtomicUnit = new AtomicUnit()
  readonly undo: Undo
  readonly hits: KeySampler = new KeySampler()
  readonly misses: KeySampler = new KeySampler()
  readonly missing: MissingKeys = new MissingKeys((key) => this.#indexes.hashOf(key, 0, key.length))
  readonly #indexes: Indexes
  readonly #eviction: EvictionRanking
  readonly #advisor = new SizeAdvisor()
  readonly #onAccess: StoreOptions['onAccess']
  readonly #evictor: Evictor
  readonly #placer: RecordPlacer
  readonly #finder: BatchLookup
  readonly #search: KeySearch
  readonly #sweeper: Sweeper
  readonly #oldMarks: OldMarks
  readonly #sample: RandomKeySampler
  readonly #newest: NewestStamps
  readonly #invisible: InvisibleEntries
  readonly #scanned = new Entry()
  /** Scratch space for `visitSlot`. */
  readonly #addresses: number[] = []
  readonly #invalid = new Entry()
  readonly #replaced = new Entry()
  readonly #tombstone = Object.assign(new Entry(), { tombstone: true })
  readonly #onTagInvalidated: StoreOptions['onTagInvalidated']
  /**
   * The sequence number of the invalidation rule for a tag that is currently being applied to the
   * stored entries.
   */
  #tagRule = 0
  readonly #agedMs: (nowMs: number, ageMs: number) => number
  readonly #leadMs: () => number
  #reservedBytes: number
  readonly #ghostBytes: number
  readonly #onInvalidated: StoreOptions['onInvalidated']
  readonly #invalidated = new Entry()
  #maxMemoryBytes: number
  #peakBytes = 0
  #isOverdrawing = false
  /**
   * Incremented when entries may have been moved or removed, which invalidates all `EntryHandle`s.
   */
  #revision = 0
  /**
   * The slot whose entries `dropSlot` was last removing, and the hash at which its next call
   * continues.
   */
  #droppedSlot = -1
  #droppedTo = 0

  /** `random` provides the secret key of the hash function and the samples for eviction. */
  constructor(options: StoreOptions, random: Random) {
    const { maxMemoryBytes, evictableDatabases = 0 } = options
    this.#onTagInvalidated = options.onTagInvalidated
    this.#onAccess = options.onAccess
    this.#ghostBytes = Math.floor(maxMemoryBytes * GHOST_SHARE)
    this.#eviction = new EvictionRanking(options.evictionPolicy, this.#ghostBytes, evictableDatabases !== 0)
    this.#reservedBytes = options.reservedBytes ?? 0
    this.#onInvalidated = options.onInvalidated
    this.#agedMs = options.agedMs ?? ((nowMs, ageMs) => nowMs - ageMs)
    this.#leadMs = options.leadMs ?? (() => 0)
    this.#maxMemoryBytes = maxMemoryBytes
    this.#indexes = new Indexes(
      arenaBytesFor(maxMemoryBytes - this.#reservedBytes - this.#ghostBytes),
      segmentBytesFor(maxMemoryBytes),
      options.tombstoneMs,
      random,
      evictableDatabases,
    )
    const onDrop = (entry: Entry, slot: number, reason: DropReason): void => {
      if (this.undo.isOpen) this.undo.dropped(entry, reason)
      if (reason !== 'expired') this.log?.dropped(entry)
      options.onDrop?.(entry, slot, reason)
    }
    this.undo = new Undo(this, onDrop)
    this.#evictor = new Evictor(
      this.#indexes,
      { ...options, onDrop },
      this.#eviction,
      this.#advisor,
      random.fast ?? random,
      this.#removeHidden,
    )
    this.#placer = new RecordPlacer(this.#indexes, this.#evictor)
    this.#finder = new BatchLookup(this.#indexes)
    this.#search = new KeySearch(this.#indexes)
    this.#sweeper = new Sweeper(this.#indexes, this.#evictor)
    this.#oldMarks = new OldMarks(this.#indexes)
    this.#newest = new NewestStamps(this.#indexes)
    this.#invisible = new InvisibleEntries(this.#indexes)
    this.#sample = new RandomKeySampler(this.#indexes, random)
  }

  get growthBytes(): number {
    return this.#placer.growthBytes
  }

  get rules(): Rules {
    return this.#indexes.rules
  }

  get hasHiddenEntries(): boolean {
    return this.#indexes.invisible.length > 0
  }

  get tagRules(): Store['tagRules'] {
    return this.#indexes.tagRules
  }

  get highestStamp(): Stamp {
    return this.#newest.highest
  }

  get(
    key: Buffer,
    start: number,
    end: number,
    nowMs: number,
    into: Entry,
    slot: number = slotOf(key, start, end),
    handle?: EntryHandle,
  ): boolean {
    const { tables } = this.#indexes
    const known = handle !== undefined && handle.revision === this.#revision
    const hash = known ? handle.hash : this.#indexes.hashOf(key, start, end)
    if (this.#read(known ? handle.address : tables.find(slot, hash, key, start, end), slot, nowMs, into)) return true
    this.#noteMiss(key, start, end, hash, nowMs)
    return false
  }

  #noteMiss(key: Buffer, start: number, end: number, hash: number, nowMs: number): void {
    const advisor = this.#advisor
    this.misses.note(key, start, end)
    advisor.misses++
    if (advisor.isSampled(hash)) advisor.onMiss(hash, this.#indexes.rules.latestMs(key, start, end), nowMs)
  }

  /**
   * If the entry at `address` is visible to clients, decodes it into `into`, records the read and
   * returns true. Otherwise returns false.
   */
  #read(address: number, slot: number, nowMs: number, into: Entry): boolean {
    if (address === 0 || !this.#indexes.isVisible(address, nowMs)) return false
    this.#indexes.records.readInto(address, into)
    this.#access(address, into, slot, nowMs)
    this.hits.note(into.key, into.keyStart, into.keyEnd)
    this.#advisor.hits++
    return true
  }

  #access(address: number, entry: Entry, slot: number, nowMs: number): void {
    const { records } = this.#indexes
    const before = records.lastAccessOf(address)
    const mark = this.#eviction.onRead(before, nowMs)
    records.setLastAccess(address, mark)
    if (!this.epochs.isFirstAccess(before)) return
    // A `volatile-*` policy needs the reads of all keys, because any key may get an expiry later.
    if (this.#eviction.scope === 'volatile' || this.isEvictable(entry)) this.#onAccess?.(entry, slot, mark)
  }

  touch(key: Buffer, start: number, end: number, nowMs: number): void {
    const address = this.#find(key, start, end)
    if (address === 0) return
    this.#indexes.records.readInto(address, this.#scanned)
    this.#access(address, this.#scanned, slotOf(key, start, end), nowMs)
  }

  setAccessMark(key: Buffer, start: number, end: number, mark: number): void {
    const address = this.#find(key, start, end)
    if (address !== 0) this.#indexes.records.setLastAccess(address, mark)
  }

  peek(
    key: Buffer,
    start: number,
    end: number,
    into: Entry,
    slot: number = slotOf(key, start, end),
    handle?: EntryHandle,
  ): boolean {
    const hash = this.#indexes.hashOf(key, start, end)
    const address = this.#forChange(this.#indexes.tables.find(slot, hash, key, start, end), hash, handle)
    if (address === 0) return false
    this.#indexes.records.readInto(address, into)
    return true
  }

  lookUpBatch(batch: RequestBatch, only: OwnSlots | null = null): void {
    this.#finder.find(batch, only)
    this.#newest.prefetch(batch)
    batch.revision = this.#revision
  }

  getAt(batch: RequestBatch, i: number, nowMs: number, into: Entry): boolean {
    if (this.#read(this.#addressAt(batch, i), batch.slot[i] as number, nowMs, into)) return true
    this.#noteMiss(batch.buffer, batch.keyStart[i] as number, batch.keyEnd[i] as number, batch.hash[i] as number, nowMs)
    return false
  }

  peekAt(batch: RequestBatch, i: number, into: Entry, handle: EntryHandle): boolean {
    const address = this.#forChange(this.#addressAt(batch, i), batch.hash[i] as number, handle)
    if (address === 0) return false
    this.#indexes.records.readInto(address, into)
    return true
  }

  handleAt(batch: RequestBatch, i: number, nowMs: number, handle: EntryHandle): boolean {
    const { records } = this.#indexes
    const address = this.#forChange(this.#addressAt(batch, i), batch.hash[i] as number, handle)
    handle.live = address !== 0 && records.isLive(address, nowMs)
    if (address === 0) return false
    handle.ms = records.msOf(address)
    handle.counter = records.counterOf(address)
    return true
  }

  apply(
    entry: Entry,
    nowMs: number,
    slot: number = slotOf(entry.key, entry.keyStart, entry.keyEnd),
    handle?: EntryHandle,
    delta?: Delta,
    accessMark?: number,
  ): ApplyOutcome {
    const { arena, tables, records, rules, writers } = this.#indexes
    this.#placer.growthBytes = 0
    if (rules.covers(entry.key, entry.keyStart, entry.keyEnd, entry.ms, entry.counter)) return 'stale'
    const known = handle !== undefined && handle.revision === this.#revision
    const hash = known ? handle.hash : this.#indexes.hashOf(entry.key, entry.keyStart, entry.keyEnd)
    const old = known
      ? handle.address
      : this.#withoutInvisible(tables.find(slot, hash, entry.key, entry.keyStart, entry.keyEnd))
    const copiedMark = accessMark === undefined ? undefined : withLimitedAge(accessMark, nowMs)
    if (old !== 0) {
      const order = records.compareVersion(old, entry.ms, entry.counter, entry.writer)
      if (order === 0) {
        if (copiedMark !== undefined) records.setLastAccess(old, copiedMark)
        return 'same'
      }
      if (order > 0 && !this.undo.isReverting) return 'stale'
    }
    if (entry.keyEnd - entry.keyStart > MAX_KEY_BYTES || entry.valueEnd - entry.valueStart > MAX_VALUE_BYTES)
      return 'full'
    if (entry.tagsLength > 0 && this.#indexes.tagRules.covers(entry)) return this.apply(endOf(entry), nowMs, slot)
    if (this.undo.isOpen) this.#saveForUndo(entry, old, hash, delta)
    if (!this.missing.isUnused && !entry.tombstone && (old === 0 || !records.isLive(old, nowMs)))
      this.missing.created(hash)
    this.#indexes.images.beforeChange(slot, hash)
    const edit = delta?.editsStored ? delta : null
    if (edit !== null && (old === 0 || records.compareVersion(old, edit.ms, edit.counter, edit.writer) !== 0))
      return 'stale'
    // If the new entry's bytes lie in the store's own memory, copy them first, because the write
    // may move or overwrite them. A value that was changed in place needs no copy, as long as its
    // record stays where it is.
    const hasValue = edit === null && old !== 0 && records.hasValue(old, entry)
    let source = hasValue || edit !== null ? entry : this.#placer.outside(entry)
    const mark =
      copiedMark ??
      (old === 0 ? this.#eviction.onInsert(hash, nowMs) : this.#eviction.onRead(records.lastAccessOf(old), nowMs))
    if (old !== 0 && this.#placer.overwriteInPlace(old, source, slot, edit)) {
      records.setLastAccess(old, mark)
      this.#newest.note(slot, entry)
      this.log?.applied(source, delta)
      if (delta !== undefined && delta.growthBytes >= EXPECTED_FROM_BYTES) this.#expectGrowth(old, delta, nowMs)
      return 'applied'
    }
    if (hasValue) source = this.#placer.outside(entry)
    this.#revision++
    const writer = writers.acquire(entry.writer)
    if (writer < 0) return 'full'
    const isCopy = !this.#evictor.ownSlots.has(slot)
    this.#evictor.begin(nowMs, old, isCopy)
    if (delta !== undefined && edit === null && entry.bytes >= EXPECTED_FROM_BYTES) this.#evictor.endExpectation()
    const applied =
      old === 0
        ? this.#placer.insert(source, slot, hash, writer, mark)
        : this.#placer.overwrite(source, slot, writer, mark, edit)
    if (applied) {
      if (old === 0) this.epochs.onInsert(this.growthBytes / GRANULE_BYTES, arena.limitGranules, nowMs)
      this.#advisor.onWritten(hash)
      this.#newest.note(slot, source)
      this.log?.applied(source, delta)
      return 'applied'
    }
    writers.release(writer)
    this.#clearIfEmpty()
    const mayOverdraw =
      isCopy || this.unit.admission === 'admitted' || this.#evictor.othersMayFree(records.granulesFor(source))
    if (mayOverdraw && !this.#isOverdrawing) return this.#overdraw(source, nowMs, slot, delta, accessMark)
    if (old === 0) this.#evictor.remember(source, hash, mark, nowMs)
    return 'full'
  }

  #saveForUndo(entry: Entry, old: number, hash: number, delta: Delta | undefined): void {
    if (old !== 0) this.#indexes.records.readInto(old, this.#replaced)
    if (!this.missing.isUnused) this.undo.onRevert(this.missing.save(hash))
    this.undo.beforeWrite(entry, old === 0 ? null : this.#replaced, delta)
  }

  /**
   * Tells the evictor that a collection will soon need a larger block, and frees part of that block
   * now. Commands can fill the collection faster than background sweeps free memory, so each
   * command does some of that work.
   */
  #expectGrowth(address: number, { growthBytes, start, end }: Delta, nowMs: number): void {
    this.#evictor.expect(address, Math.ceil(growthBytes / GRANULE_BYTES), nowMs)
    this.#revision++
    this.#evictor.prepareExpected(nowMs, Math.min(end - start, MAKE_SPACE_BYTES) / GROWTH_BYTES_PER_STEP, address)
  }

  /**
   * Stores an entry under a temporarily raised memory limit. `sweep` later releases the extra
   * memory.
   */
  #overdraw(entry: Entry, nowMs: number, slot: number, delta?: Delta, accessMark?: number): ApplyOutcome {
    const limitBytes = this.#maxMemoryBytes
    this.#isOverdrawing = true
    this.setMaxMemory(limitBytes + MAX_OVERDRAFT_BYTES)
    const outcome = this.apply(entry, nowMs, slot, undefined, delta, accessMark)
    this.setMaxMemory(limitBytes)
    this.#isOverdrawing = false
    return outcome
  }

  get ownSlots(): SlotSet {
    return this.#evictor.ownSlots
  }

  set ownSlots(slots: SlotSet) {
    this.#evictor.ownSlots = slots
  }

  get yieldingBytes(): number {
    return this.#eviction.scope === 'all' ? 0 : this.#evictor.yieldingGranules * GRANULE_BYTES
  }

  set yieldingBytes(bytes: number) {
    this.#evictor.yieldingGranules = Math.floor(bytes / GRANULE_BYTES)
  }

  get capacityBytes(): number {
    return this.#indexes.arena.limitGranules * GRANULE_BYTES
  }

  get unallocatedBytes(): number {
    return this.capacityBytes - this.#indexes.arena.takenBytes
  }

  get headroomBytes(): number {
    return Math.floor(this.capacityBytes * HEADROOM_SHARE)
  }

  get freeBytes(): number {
    return this.#evictor.freeGranules * GRANULE_BYTES - Math.floor(this.capacityBytes * RESERVE_SHARE)
  }

  get availableBytes(): number {
    return (
      this.#evictor.availableGranules * GRANULE_BYTES -
      Math.floor(this.capacityBytes * (RESERVE_SHARE + HEADROOM_SHARE))
    )
  }

  get protectedShare(): number {
    const protectedBytes = Math.max(0, this.capacityBytes - this.#evictor.availableGranules * GRANULE_BYTES)
    return protectedBytes / (protectedBytes + Math.max(0, this.availableBytes))
  }

  bytesFor(entry: Entry): number {
    return this.#indexes.bytesFor(entry)
  }

  get evictsAnyKey(): boolean {
    return this.#eviction.scope === 'all'
  }

  isEvictable({ key, keyStart, expiresAtMs }: Entry): boolean {
    const { scope } = this.#eviction
    if (scope === 'volatile') return expiresAtMs !== NEVER
    return scope === 'all' || this.#indexes.evictable?.covers(key, keyStart) === true
  }

  forDisk(entry: Entry): Entry {
    const { key, keyStart, keyEnd, ms, counter, writer } = entry
    if (!this.#indexes.evictable?.covers(key, keyStart)) return entry
    return this.#tombstone.setKey(key, keyStart, keyEnd).setVersion(ms, counter, writer)
  }

  evict(slots: SlotSet, nowMs: number, spared?: Entry): number {
    this.#revision++
    this.#evictor.begin(nowMs, spared === undefined ? 0 : this.#find(spared.key, spared.keyStart, spared.keyEnd))
    return this.#evictor.evictFrom(slots)
  }

  victimSlot(slots: SlotSet, nowMs: number): number {
    if (this.hasHiddenEntries && this.#removeHidden() > 0) return -1
    this.#evictor.begin(nowMs, 0)
    return this.#evictor.victimSlot(slots)
  }

  get isOverdrawn(): boolean {
    return this.#evictor.availableGranules * GRANULE_BYTES < -OVERDRAWN_BYTES
  }

  makeSpace(bytes: number, nowMs: number, maxSteps: number): boolean {
    if (bytes < MAKE_SPACE_BYTES) return true
    this.#revision++
    this.#evictor.begin(nowMs, 0)
    const isDone = this.#evictor.prepare(this.#indexes.records.mostGranulesFor(bytes), maxSteps)
    this.#clearIfEmpty()
    return isDone
  }

  mayGrow(moreBytes: number, bytes: number, nowMs: number): boolean {
    const evictor = this.#evictor
    evictor.begin(nowMs, 0)
    if (this.unit.admission === 'admitted') return true
    return evictor.fits(Math.ceil(bytes / GRANULE_BYTES)) && evictor.mayProvide(Math.ceil(moreBytes / GRANULE_BYTES))
  }

  hasSpace(nowMs: number): boolean {
    this.#revision++
    this.#evictor.begin(nowMs, 0)
    const hasSpace = this.#evictor.makeSpace(1) || this.#evictor.othersMayFree(1)
    this.#clearIfEmpty()
    return hasSpace
  }

  drop(key: Buffer, start: number, end: number, version: Version, evictedMs?: number): boolean {
    const hash = this.#indexes.hashOf(key, start, end)
    const address = this.#indexes.tables.find(slotOf(key, start, end), hash, key, start, end)
    if (
      address === 0 ||
      this.#indexes.records.compareVersion(address, version.ms, version.counter, version.writer) !== 0
    )
      return false
    this.#revision++
    const { records } = this.#indexes
    records.readInto(address, this.#scanned)
    this.log?.dropped(this.#scanned)
    if (evictedMs !== undefined) this.#evictor.remember(this.#scanned, hash, records.lastAccessOf(address), evictedMs)
    this.#remove(address)
    this.#clearIfEmpty()
    return true
  }

  prepareSearch(query: SearchQuery, nowMs: number, maxSteps: number): boolean {
    const { search } = this.#indexes
    search.use(query.suffix.length === 0 ? PREFIX_INDEX : PREFIX_INDEX | SUFFIX_INDEX, nowMs)
    if (!this.#search.isIndexed(query)) search.build(maxSteps)
    return this.#search.isIndexed(query)
  }

  beginPass(query: SearchQuery, isWanted: (slot: number) => boolean): SearchPass {
    if (!this.#search.isIndexed(query)) return this.#search.withoutIndex(query, isWanted)
    let { after } = query
    return (nowMs, maxSteps, visit) => {
      after = this.search({ ...query, after }, nowMs, maxSteps, (entry) => {
        if (isWanted(slotOf(entry.key, entry.keyStart, entry.keyEnd))) visit(entry)
        return true
      })
      return after === null
    }
  }

  get usedIndexes(): number {
    return this.#indexes.search.used
  }

  keepIndexes(indexes: number, nowMs: number): void {
    this.#indexes.search.keep(indexes, nowMs)
  }

  /**
   * Searches for keys by prefix and suffix, using the sorted indexes. The first result costs O(log
   * n), and each further one O(1). If few keys have the suffix, the first result costs O(keys with
   * the suffix), and each further one O(log n).
   */
  search(query: SearchQuery, nowMs: number, maxSteps: number, visit: (entry: Entry) => boolean): Buffer | null {
    while (!this.prepareSearch(query, nowMs, INDEX_STEPS));
    return this.#search.search(query, nowMs, maxSteps, visit)
  }

  visitPrefix(slot: number, database: number, prefix: Buffer, nowMs: number, visit: (entry: Entry) => boolean): void {
    const stored = prefix.length === 0 ? prefix : storedKey(database, prefix)
    const query = { prefix: stored, suffix: NO_BYTES, after: null }
    if (prefix.length > 0 && this.prepareSearch(query, nowMs, 1)) {
      this.#search.search(query, nowMs, Number.POSITIVE_INFINITY, visit)
      return
    }
    const { records, tables } = this.#indexes
    const entry = this.#scanned
    tables.visit(slot, 0, (_hash, address) => {
      if (!this.#indexes.isVisible(address, nowMs)) return true
      records.readInto(address, entry)
      const { key, keyStart, keyEnd } = entry
      return databaseOf(key, keyStart) !== database || !startsWith(key, keyStart, keyEnd, stored) || visit(entry)
    })
  }

  /**
   * Visits the entries of a slot in ascending order of their hashes. `visit` must not change the
   * store. O(1) per entry.
   */
  scanSlot(
    slot: number,
    from: number | null,
    visit: (entry: Entry, accessMark: number) => boolean,
    mostHidden: number = Number.POSITIVE_INFINITY,
  ): number | null {
    let next: number | null = null
    let hidden = 0
    const { hasHiddenEntries } = this
    this.#indexes.tables.visit(slot, from ?? 0, (hash, address) => {
      if (next !== null && hash >= next) return false
      if (hasHiddenEntries && this.#indexes.isInvisible(address)) {
        if (++hidden > mostHidden) next = hash + 1
        return true
      }
      this.#indexes.records.readInto(address, this.#scanned)
      if (!visit(this.#scanned, this.#indexes.records.lastAccessOf(address))) next = hash + 1
      return true
    })
    return next
  }

  visitSlot(slot: number, prefix: Buffer, visit: (entry: Entry) => void): void {
    const indexes = this.#indexes
    const { records, tables } = indexes
    const addresses = this.#addresses
    const count = tables.listAddresses(slot, addresses)
    for (let i = 0; i < count; i++) {
      const address = addresses[i] as number
      if (!records.keyBeginsWith(address, prefix) || (this.hasHiddenEntries && indexes.isInvisible(address))) continue
      records.readInto(address, this.#scanned)
      visit(this.#scanned)
    }
  }

  get images(): Store['images'] {
    return this.#indexes.images
  }

  beforeEdit(entry: Entry, slot: number): void {
    const { images } = this.#indexes
    if (images.isAnyOpen) images.beforeChange(slot, this.#indexes.hashOf(entry.key, entry.keyStart, entry.keyEnd))
  }

  slotEntries(slot: number): number {
    return this.#indexes.tables.count(slot)
  }

  slotNewestMs(slot: number): number {
    return this.#newest.msOf(slot)
  }

  slotBytes(slot: number): number {
    return (this.#indexes.slotGranules[slot] as number) * GRANULE_BYTES + this.slotEntries(slot) * INDEX_BYTES
  }

  slotLive(slot: number, database: number): number {
    return this.#indexes.live.of(slot, database)
  }

  usedSlots(database: number): SlotSet {
    return this.#indexes.live.usedSlots(database)
  }

  sizesIn(slots: SlotSet): ReturnType<Store['sizesIn']> {
    const keys = this.#indexes.live.inSlots(slots)
    const expiring = this.#indexes.expiring.inSlots(slots)
    const sizes = NO_SIZES.slice()
    for (let i = 0; i < DATABASES; i++)
      if (keys[i] !== 0) sizes[i] = { keys: keys[i] as number, expiring: expiring[i] as number }
    return sizes
  }

  mayHaveLeases(slot: number): boolean {
    return this.#indexes.live.inDatabase[LEASES] !== 0 && this.slotLive(slot, LEASES) > 0
  }

  randomKey(nowMs: number, database: number, mayPick: (slot: number) => boolean, into: Entry): RandomKeyOutcome {
    const address = this.#sample.sample(nowMs, database, mayPick)
    if (address === NO_KEY) return 'none'
    if (address === UNFINISHED) return 'unfinished'
    this.#indexes.records.readInto(address, into)
    return 'found'
  }

  describe(key: Buffer, start: number, end: number, nowMs: number): EntryInfo | null {
    const { records } = this.#indexes
    const address = this.#find(key, start, end)
    if (address === 0 || !this.#indexes.isVisible(address, nowMs)) return null
    const mark = records.lastAccessOf(address)
    return {
      bytes: this.#indexes.bytesOf(address),
      idleMs: idleMsOf(mark, nowMs),
      frequency: this.#eviction.frequency(mark),
    }
  }

  slotDigest(slot: number): SlotDigest {
    if (this.slotEntries(slot) <= SLOT_ENTRIES_PER_TURN) this.#removeAll(this.#invisible.inSlot(slot))
    return this.#indexes.digests.of(slot)
  }

  dropSlot(slot: number, most: number): number {
    this.#revision++
    const { tables } = this.#indexes
    const leaving: number[] = []
    const gather = (hash: number, address: number): boolean => {
      if (leaving.length >= most) return false
      this.#droppedTo = hash
      return leaving.push(address) > 0
    }
    // Continue at the hash where the last call stopped, to skip the buckets that it has emptied. If
    // too few entries follow, start again at hash 0 to find those that were added meanwhile.
    if (slot !== this.#droppedSlot) this.#droppedTo = 0
    this.#droppedSlot = slot
    tables.visit(slot, this.#droppedTo, gather)
    if (leaving.length < Math.min(most, tables.count(slot))) {
      leaving.length = 0
      tables.visit(slot, 0, gather)
    }
    for (const address of leaving) this.#remove(address)
    if (leaving.length < most) this.log?.slotDropped(slot)
    this.#clearIfEmpty()
    return leaving.length
  }

  sweep(nowMs: number, maxSteps: number, mayDrop: (slot: number, reason: DropReason) => boolean): boolean {
    this.#revision++
    this.#advisor.tick(nowMs)
    this.epochs.tick(nowMs)
    this.#oldMarks.tick(nowMs)
    const hadEntries = this.#indexes.entries > 0
    this.#removeAll(this.#invisible.next(maxSteps))
    const hasTagRules = this.#applyTagRules(maxSteps)
    const more = this.#sweeper.sweep(nowMs, nowMs + this.#leadMs(), maxSteps, mayDrop)
    const makesSpace = this.#evictor.shrink(nowMs, maxSteps) || this.#evictor.prepareExpected(nowMs, maxSteps)
    const { search } = this.#indexes
    search.dropUnused(nowMs)
    search.trim()
    const builds = search.build(maxSteps)
    if (hadEntries) this.#clearIfEmpty()
    return more || builds || makesSpace || hasTagRules || this.hasHiddenEntries
  }

  mayExpireBy(untilMs: number): boolean {
    const { volatile, tombstones } = this.#indexes
    return volatile.hasDue(untilMs) || tombstones.hasDue(untilMs + this.#leadMs())
  }

  clear(): void {
    if (this.#newest.isEmpty && this.#indexes.arena.takenBytes === 0) return
    this.#revision++
    this.#indexes.clear()
    this.#evictor.reset()
    this.#newest.clear()
    this.#invisible.clear()
  }

  invalidate(rule: InvalidationRule, nowMs: number): boolean {
    if (!this.#indexes.rules.raise(rule)) return false
    this.log?.invalidated(rule)
    this.#revision++
    if (rule.scope === 'database') this.#flush(rule.database)
    else if (this.#indexes.entries > 0) {
      this.#invisible.add(rule.prefix)
      this.#indexes.search.use(PREFIX_INDEX, nowMs)
    }
    // Remove a first batch of the invalidated entries right away. Often that is all of them, and
    // nothing is left for the background sweeps.
    this.#removeHidden()
    this.#clearIfEmpty()
    return true
  }

  isInvalidated(entry: Entry): boolean {
    const { rules, tagRules } = this.#indexes
    if (entry.tagsLength > 0 && tagRules.covers(entry)) return true
    return rules.covers(entry.key, entry.keyStart, entry.keyEnd, entry.ms, entry.counter)
  }

  invalidateTags(rules: readonly TagRule[], nowMs: number): void {
    const { tagRules } = this.#indexes
    const stampMs = nowMs + this.#leadMs()
    const added = rules.filter((rule) => tagRules.raise(rule, stampMs))
    if (added.length === 0) return
    this.log?.tagsInvalidated(added)
    // Replaying the log from disk can add any number of invalidation rules for tags. If there are
    // too many, apply all of them to the stored entries now, so that the oldest rules can be
    // forgotten. A rule may be forgotten only after it has been applied.
    const { isOverfull } = tagRules
    this.#applyTagRules(isOverfull ? Number.POSITIVE_INFINITY : TAG_STEPS)
    if (isOverfull) tagRules.forget(Number.NEGATIVE_INFINITY, stampMs)
  }

  get hasManyRules(): boolean {
    const { rules, tagRules } = this.#indexes
    return rules.prefixes.size > KEPT_PREFIX_RULES || tagRules.size > KEPT_TAG_RULES
  }

  forgetRules(nowMs: number, keepsOld: boolean = false): void {
    if (this.keepsRules) return
    const oldMs = keepsOld ? Number.NEGATIVE_INFINITY : this.#agedMs(nowMs, RULE_MS)
    const spreadMs = this.#agedMs(nowMs, MIN_RULE_MS)
    const { invisible, rules, tagRules } = this.#indexes
    tagRules.forget(oldMs, spreadMs)
    // Keep the prefix rules until the entries that they hide are removed. Otherwise those entries
    // would become visible again.
    if (invisible.length === 0) rules.forget(oldMs, spreadMs)
  }

  setEvictionPolicy(policy: EvictionPolicy): void {
    this.#eviction.setPolicy(policy)
    this.#evictor.onPolicyChanged()
  }

  setMaxMemory(bytes: number): void {
    this.#maxMemoryBytes = bytes
    this.#indexes.arena.setLimit(arenaBytesFor(bytes - this.#reservedBytes - this.#ghostBytes))
  }

  get maxMemoryBytes(): number {
    return this.#maxMemoryBytes
  }

  reserve(bytes: number): void {
    this.#reservedBytes += bytes
    this.setMaxMemory(this.#maxMemoryBytes)
  }

  stats(): StoreStats {
    const { arena, live, expiring, tombstones } = this.#indexes
    const allocatedBytes = this.#indexes.bytes + this.#reservedBytes + (this.#eviction.hasGhosts ? this.#ghostBytes : 0)
    const bytes = allocatedBytes - arena.freeBytes - this.#evictor.heldGranules * GRANULE_BYTES
    this.#peakBytes = Math.max(this.#peakBytes, bytes)
    return {
      entries: live.inDatabase.reduce((sum, count) => sum + count),
      tombstones: tombstones.size,
      expiring: expiring.inDatabase.reduce((sum, count) => sum + count),
      databases: Array.from({ length: DATABASES }, (_, database) => ({
        entries: live.inDatabase[database] as number,
        expiring: expiring.inDatabase[database] as number,
      })),
      bytes,
      peakBytes: this.#peakBytes,
      allocatedBytes,
      maxBytes: this.#maxMemoryBytes,
      evictedTotal: this.#evictor.evictedTotal,
      expiredTotal: this.#evictor.expiredTotal,
    }
  }

  projection(nowMs: number): MissProjection {
    return this.#advisor.projection(nowMs)
  }

  /**
   * Returns the address of the entry for request `i`. Looks the key up again if the store has
   * changed since `lookUpBatch`.
   */
  #addressAt(batch: RequestBatch, i: number): number {
    if (batch.revision === this.#revision) return batch.address[i] as number
    const { buffer, keyStart, keyEnd, slot, hash } = batch
    return this.#indexes.tables.find(
      slot[i] as number,
      hash[i] as number,
      buffer,
      keyStart[i] as number,
      keyEnd[i] as number,
    )
  }

  #find(key: Buffer, start: number, end: number): number {
    return this.#indexes.tables.find(slotOf(key, start, end), this.#indexes.hashOf(key, start, end), key, start, end)
  }

  #flush(database: number): void {
    if (this.#newest.areFlushed) {
      this.clear()
      return
    }
    if (!this.#newest.isUsed(database)) return
    this.#invisible.add(prefixOfDatabase(database))
    this.#indexes.recountFlushed(database, this.#newest.slotsAboveFlush(database))
  }

  /**
   * Applies the invalidation rules to an entry that is about to be changed, in case the background
   * sweep has not reached it yet. Returns the entry's address, or 0 if the entry was invalidated
   * and is now removed.
   */
  #withoutInvisible(address: number): number {
    if (address !== 0 && this.#indexes.hasInvalidTag(address)) this.#end(address)
    if (this.#indexes.invisible.length === 0 || address === 0 || !this.#indexes.isInvisible(address)) return address
    this.#revision++
    this.#removeInvalidated(address)
    return 0
  }

  /**
   * Applies the invalidation rules to the entry at the address `found`, which is about to be
   * changed. Returns the entry's address, or 0 if it was removed. Also saves the result in
   * `handle`, so that a following `apply` need not look the key up again.
   */
  #forChange(found: number, hash: number, handle: EntryHandle | undefined): number {
    const address = this.#withoutInvisible(found)
    if (handle === undefined) return address
    handle.hash = hash
    handle.address = address
    handle.revision = this.#revision
    return address
  }

  /**
   * Applies new invalidation rules for tags to the stored entries, and examines at most `steps`
   * entries. Returns whether work remains.
   */
  #applyTagRules(steps: number): boolean {
    const { tagRules, tags } = this.#indexes
    for (let left = steps; left > 0 && tagRules.applied < tagRules.last; left--) {
      if (!tags.isReading) {
        const [rule] = tagRules.after(tagRules.applied, 1)
        assert(rule !== undefined, 'a rule was forgotten before it was applied')
        this.#tagRule = rule.number
        tags.begin(rule.hash)
      }
      const address = tags.next()
      if (address === 0) tagRules.applied = this.#tagRule
      else if (this.#indexes.hasInvalidTag(address)) this.#end(address)
    }
    return tagRules.applied < tagRules.last
  }

  /**
   * Turns an entry whose tag was invalidated into an expired entry without a value, in place. The
   * record always fits, because the dropped tags took more bytes than the added expiry.
   */
  #end(address: number): void {
    const { arena, records, writers } = this.#indexes
    const slot = this.#indexes.slotOfEntry(address)
    records.readInto(address, this.#invalid)
    this.beforeEdit(this.#invalid, slot)
    const ended = endOf(this.#invalid)
    const writer = writers.acquire(ended.writer)
    this.#indexes.unaccount(address, slot)
    records.write(address, ended, writer)
    arena.shrink(address, records.granulesFor(ended))
    this.#indexes.account(address, slot)
    this.#onTagInvalidated?.(ended, slot)
  }

  /**
   * Examines a few hundred entries, and removes those that an invalidation rule has hidden. Returns
   * how many it removed.
   */
  readonly #removeHidden = (): number => {
    const hidden = this.#invisible.next(0)
    this.#removeAll(hidden)
    return hidden.length
  }

  #removeAll(addresses: readonly number[]): void {
    if (addresses.length === 0) return
    this.#revision++
    for (const address of addresses) this.#removeInvalidated(address)
  }

  #removeInvalidated(address: number): void {
    this.#indexes.records.readInto(address, this.#invalidated)
    this.#onInvalidated?.(this.#invalidated)
    this.#remove(address)
  }

  #remove(address: number): void {
    this.#indexes.remove(address)
    this.#indexes.arena.free(address)
  }

  /** Releases all memory of the store if it has no entries. */
  #clearIfEmpty(): void {
    if (this.#indexes.entries === 0) this.clear()
  }
}

/**
 * Returns the replacement for an entry whose tag was invalidated. The replacement has the same
 * version, but it is expired and has no value. It stays in the store until the primary of its slot
 * removes it.
 */
function endOf(entry: Entry): Entry {
  return entry.copy(false).markTagInvalidated()
}

function arenaBytesFor(maxMemoryBytes: number): number {
  return Math.max(0, maxMemoryBytes * (1 - DIRECTORY_SHARE) - FIXED_BYTES - FIRST_NODES_BYTES)
}

/** Returns the segment size for a memory limit, which is a power of two. */
function segmentBytesFor(maxMemoryBytes: number): number {
  const share = 2 ** Math.floor(Math.log2(Math.max(1, maxMemoryBytes / SEGMENTS)))
  return Math.min(MAX_SEGMENT_BYTES, Math.max(MIN_SEGMENT_BYTES, share))
}
