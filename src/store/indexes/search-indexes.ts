/**
 * Search indexes: the sorted indexes of keys and of reversed keys. Updating both indexes accounts
 * for half of the time that storing a new key takes, so an index exists only while it is used.
 *
 * The first search starts to build the index in steps, with a cursor that walks through all
 * entries. Entries that the cursor has passed are in the index, and writes to them update the
 * index. After `UNUSED_INDEX_MS` without a use, the index is dropped.
 *
 * The memory for both indexes is allocated even while they do not exist: the store keeps enough
 * spare leaves for all entries that are not indexed. So the first search changes the memory of the
 * store by at most a few percent.
 */
import assert from 'node:assert/strict'
import { type Arena, BlockType } from '../memory/arena.ts'
import type { RecordLayout } from '../memory/record-layout.ts'
import { GRANULE_BYTES } from '../memory/segments.ts'
import { UNUSED_INDEX_MS } from '../options.ts'
import { LEAF_GRANULES, LeafOwner, ownerOf, setOwner } from './leaves.ts'
import type { Allocate, SlotTables } from './slot-tables.ts'
import { SortedIndex } from './sorted-index.ts'
import { TableCursor } from './table-cursor.ts'

/** Bits that name the two search indexes in a bit mask. */
export const PREFIX_INDEX = 1
export const SUFFIX_INDEX = 2

/**
 * The average number of entries in a leaf. Keys that are added in random order fill the leaves of a
 * B+ tree to ln 2, about 69 %.
 */
const ENTRIES_PER_LEAF = 176
/** The average memory of an entry in both indexes. */
export const SEARCH_INDEX_BYTES: number = (2 * LEAF_GRANULES * GRANULE_BYTES) / ENTRIES_PER_LEAF
/**
 * The fewest unused leaves to keep, because one new entry can split a leaf in each of the two
 * indexes.
 */
const MIN_SPARE_LEAVES = 2

interface Part {
  readonly bit: number
  readonly index: SortedIndex
  readonly cursor: TableCursor
  /**
   * `usedMs` is when this member last used the index. `neededMs` is when any member last used it.
   * Both are in ms since 1970.
   */
  usedMs: number
  neededMs: number
}

export class SearchIndexes {
  /** A bit mask of the indexes that this member itself has used within `UNUSED_INDEX_MS`. */
  used = 0
  readonly #store: { readonly entries: number }
  readonly #arena: Arena
  readonly #records: RecordLayout
  readonly #prefix: Part
  readonly #suffix: Part
  readonly #parts: readonly Part[]
  /** The indexes that are complete or being built. */
  #active: Part[] = []
  /**
   * The addresses of the spare leaves, which are allocated but belong to no index yet. Each spare
   * leaf stores its position in this list.
   */
  readonly #spare: number[] = []

  constructor(arena: Arena, records: RecordLayout, tables: SlotTables, store: { readonly entries: number }) {
    this.#store = store
    this.#arena = arena
    this.#records = records
    const partOf = (bit: number): Part => {
      const index = new SortedIndex(arena, records, bit === SUFFIX_INDEX)
      return { bit, index, cursor: new TableCursor(tables), usedMs: 0, neededMs: 0 }
    }
    this.#prefix = partOf(PREFIX_INDEX)
    this.#suffix = partOf(SUFFIX_INDEX)
    this.#parts = [this.#prefix, this.#suffix]
  }

  /** All entries in the order of their keys. `null` unless the index is complete. */
  get forward(): SortedIndex | null {
    return this.#prefix.cursor.isAtEnd ? this.#prefix.index : null
  }

  /** All entries in the order of their reversed keys. `null` unless the index is complete. */
  get backward(): SortedIndex | null {
    return this.#suffix.cursor.isAtEnd ? this.#suffix.index : null
  }

  /** The memory of the inner nodes of both indexes, which are allocated outside the arena. */
  get directoryBytes(): number {
    return this.#prefix.index.directoryBytes + this.#suffix.index.directoryBytes
  }

  /** Notes that this member uses the indexes in the bit mask, so that they are built and kept. */
  use(indexes: number, nowMs: number): void {
    for (const part of this.#parts) if ((indexes & part.bit) !== 0) part.usedMs = nowMs
    this.used |= indexes
    this.keep(indexes, nowMs)
  }

  /**
   * Has the search indexes in the bit mask built and kept, for example because another member uses
   * them. Unlike `use`, it does not mark them as used by this member.
   */
  keep(indexes: number, nowMs: number): void {
    for (const part of this.#parts) {
      if ((indexes & part.bit) === 0) continue
      part.neededMs = nowMs
      if (!this.#active.includes(part)) this.#active.push(part)
    }
  }

  /**
   * Continues to build a search index by inserting about `steps` more entries. Returns false if no
   * index is being built.
   */
  build(steps: number): boolean {
    const part = this.#parts.find((one) => !one.cursor.isAtEnd && this.#active.includes(one))
    if (part === undefined) return false
    const addresses = Uint32Array.from(part.cursor.next(steps))
    this.#records.prefetch(addresses, 0, addresses.length)
    for (const address of addresses) {
      if (this.#spare.length === 0) this.#addSpare(this.#arena.allocate(LEAF_GRANULES) || this.#allocateAboveLimit())
      this.#insertInto(part.index, address)
    }
    this.trim()
    return true
  }

  /** Drops the indexes that no member has used for `UNUSED_INDEX_MS`. O(their leaves). */
  dropUnused(nowMs: number): void {
    for (const part of this.#active) {
      if (nowMs - part.usedMs >= UNUSED_INDEX_MS) this.used &= ~part.bit
      if (nowMs - part.neededMs < UNUSED_INDEX_MS) continue
      for (const leaf of part.index.leaves()) this.#addSpare(leaf)
      part.index.clear()
      part.cursor.rewind()
      this.#active = this.#active.filter((other) => other !== part)
      this.trim()
    }
  }

  /**
   * Frees the spare leaves that are not needed. One surplus leaf is kept, because a full store
   * would otherwise free and allocate a leaf again and again.
   */
  trim(): void {
    while (this.#spare.length > this.#wantedSpare + 1) this.#arena.free(this.#spare.pop() as number)
  }

  /** Reserves memory for the next `insert`. Returns false if there is not enough. */
  reserve(allocate: Allocate): boolean {
    for (let added = 0; added < MIN_SPARE_LEAVES && this.#spare.length < this.#wantedSpare; added++) {
      const leaf = allocate(LEAF_GRANULES)
      if (leaf === 0) return false
      this.#addSpare(leaf)
    }
    return true
  }

  /** Adds an entry with a new key. Its record must be complete. */
  insert(address: number, slot: number, hash: number): void {
    for (const { cursor, index } of this.#active) if (cursor.hasPassed(slot, hash)) this.#insertInto(index, address)
  }

  remove(address: number, slot: number, hash: number): void {
    for (const { cursor, index } of this.#active) if (cursor.hasPassed(slot, hash)) index.remove(address)
  }

  /**
   * Updates the indexes after an entry was copied from `from` to `to`. Both records must be
   * complete.
   */
  replace(from: number, to: number, slot: number, hash: number): void {
    for (const { cursor, index } of this.#active) if (cursor.hasPassed(slot, hash)) index.replace(from, to)
  }

  /** Updates the reference to a leaf after its block was copied from `from` to `to`. */
  moveLeaf(from: number, to: number): void {
    const owner = ownerOf(this.#arena, from)
    this.#arena.setType(to, BlockType.Leaf)
    if (owner >= LeafOwner.Spare) this.#spare[owner - LeafOwner.Spare] = to
    else (owner === LeafOwner.Reversed ? this.#suffix : this.#prefix).index.moveLeaf(from, to)
  }

  /**
   * Empties the indexes when the arena is reset. An index that was fully built needs no rebuilding,
   * because the store is now empty too.
   */
  clear(): void {
    for (const { index } of this.#parts) index.clear()
    this.#spare.length = 0
  }

  get #wantedSpare(): number {
    const missing = 2 * this.#store.entries - this.#prefix.index.entries - this.#suffix.index.entries
    return MIN_SPARE_LEAVES + Math.floor(missing / ENTRIES_PER_LEAF)
  }

  #insertInto(index: SortedIndex, address: number): void {
    if (index.insert(address, this.#spare[this.#spare.length - 1] as number)) this.#spare.pop()
  }

  #addSpare(leaf: number): void {
    this.#arena.setType(leaf, BlockType.Leaf)
    setOwner(this.#arena, leaf, LeafOwner.Spare + this.#spare.length)
    this.#spare.push(leaf)
  }

  /**
   * Allocates a leaf beyond the memory limit. That is necessary if an index that is being built
   * needs more leaves than were reserved for it. The store later shrinks to its limit again.
   */
  #allocateAboveLimit(): number {
    const arena = this.#arena
    const { limitGranules } = arena
    arena.limitGranules = Math.max(limitGranules, arena.takenGranules) + arena.segmentGranules
    const leaf = arena.allocate(LEAF_GRANULES)
    arena.limitGranules = limitGranules
    assert(leaf !== 0, 'the arena has no address left for an index')
    return leaf
  }
}
