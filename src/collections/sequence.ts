/**
 * Sequence: items in a fixed order, divided into leaves, with a cursor.
 *
 * An item is one string, or two for hashes, sorted sets and streams: a key and a value. A small
 * collection is a single leaf. A large one has a directory with the position, length, capacity and
 * number of items of each leaf. So a position is found in O(leaves), and a change moves the bytes
 * of one leaf.
 *
 * In a hashed sequence, the directory also has the lowest hash of each leaf. A key is found by a
 * search for its leaf, whose items have no order.
 *
 * The cursor is at an item (`keyStart` to `valueEnd` are its parts) or at the end. Positions refer
 * to `Collection.buffer`.
 */
import { compareBytes, copyBytes } from '../lib/bytes.ts'
import {
  contentStart,
  doubleAt,
  putUint32,
  type StringReader,
  stringBytes,
  stringEnd,
  uint32At,
} from './item-encoding.ts'
import type { UndoLog } from './undo-log.ts'

/** The usual capacity of a leaf. A change moves half of this, and a scan steps over the items. */
export const LEAF_BYTES = 1024
/** Leaves that are together shorter than this are merged when a collection is rewritten. */
const MERGED_BYTES = 768
/** So many items of a command are assumed to overflow, which is faster than a check. */
const FEW_ITEMS = 4
/** See `#leafFor`. */
const ESTIMATED_STEPS = 8

/** The size of a leaf in the directory, and its fields: 32 bits each. */
const DIRECTORY_ENTRY_BYTES = 20
const AT = 0
const LENGTH = 4
const CAPACITY = 8
const ITEMS = 12
const HASH = 16

/** The fields of a directory in the header: position, capacity in leaves, leaves, items. */
export const DIRECTORY_FIELDS_BYTES = 16
const DIRECTORY_CAPACITY = 4
const LEAVES = 8
const TOTAL = 12

/** The value that the sequence is in. See `Collection`. */
interface Memory {
  readonly buffer: Buffer
  readonly start: number
  used: number
  content: number
  readonly longest: number
  readonly isLarge: boolean
  readonly smallStart: number
  smallItems: number
  readonly undoLog: UndoLog | null
  reserve(bytes: number): void
  allocate(bytes: number): number
  allocateLeaf(capacity: number): number
  free(bytes: number): void
}

export class Sequence {
  readonly #collection: Memory
  /** The position of the directory's fields, from the start of the value. */
  readonly #fieldsAt: number
  isHashed = false
  /** Items have a value. */
  hasValues = false
  keyStart = 0
  keyEnd = 0
  valueStart = 0
  valueEnd = 0
  /** The present item begins here, with the length of its key. */
  at = 0
  /** Its end. */
  #next = 0
  #leaf = 0
  #leafStart = 0
  #leafEnd = 0
  /** The position of the item in its leaf. */
  #rank = 0

  constructor(collection: Memory, fieldsAt: number) {
    this.#collection = collection
    this.#fieldsAt = fieldsAt
  }

  /** Number of items. O(1). */
  get length(): number {
    return this.#collection.isLarge ? this.#field(TOTAL) : this.#collection.smallItems
  }

  /** The position of the cursor, from 0. O(leaves). */
  get index(): number {
    let index = this.#rank
    if (this.#leaf === 0) return index
    const { buffer } = this.#collection
    const end = this.#entryAt(this.#leaf)
    for (let entry = this.#entryAt(0); entry < end; entry += DIRECTORY_ENTRY_BYTES)
      index += uint32At(buffer, entry + ITEMS)
    return index
  }

  /** Size of the present item. */
  get itemBytes(): number {
    return this.#next - this.at
  }

  /** The capacity of the present leaf. */
  get leafBytes(): number {
    return this.#collection.isLarge ? this.#ofLeaf(this.#leaf, CAPACITY) : 0
  }

  /** The capacity of the longest leaf that gets more bytes from the remaining items of `args`. */
  longestFor(args: StringReader): number {
    let longest = 0
    if (!this.#collection.isLarge || this.#collection.longest <= LEAF_BYTES) return longest
    const { buffer, end: first } = args
    while (args.hasMore) {
      const { at, start, end } = args.next()
      if (this.hasValues) args.next()
      if (!this.find(buffer, start, end) || args.end - at > this.itemBytes) longest = Math.max(longest, this.leafBytes)
    }
    args.end = first
    return longest
  }

  /**
   * How many of the remaining items of `args` may not fit into their leaves of a hashed sequence.
   * Only these items need new blocks.
   */
  overflowsFor(args: StringReader): number {
    const items = args.count() >>> (this.hasValues ? 1 : 0)
    if (items <= FEW_ITEMS || !this.#collection.isLarge) return items
    const { buffer, end: first } = args
    const lengths = new Map<number, number>()
    let overflows = 0
    while (args.hasMore) {
      const { at, start, end } = args.next()
      if (this.hasValues) args.next()
      const leaf = this.#leafFor(hashOf(buffer, start, end))
      const length = (lengths.get(leaf) ?? this.#ofLeaf(leaf, LENGTH)) + args.end - at
      lengths.set(leaf, length)
      if (length > this.#ofLeaf(leaf, CAPACITY)) overflows++
    }
    args.end = first
    return overflows
  }

  first(): boolean {
    this.#enter(0)
    return this.#read()
  }

  last(): boolean {
    this.#enter(this.#leaves - 1)
    this.#skip(this.#itemsOf(this.#leaf) - 1)
    return this.#read()
  }

  /** Moves behind the last item. O(1). */
  end(): void {
    this.#enter(this.#leaves - 1)
    this.#rank = this.#itemsOf(this.#leaf)
    this.at = this.#leafEnd
  }

  /** Moves to the next item. Returns false at the end. */
  next(): boolean {
    this.at = this.#next
    this.#rank++
    return this.#read() || this.#enterNext()
  }

  /** Moves to the item before. Returns false at the first one. O(items of a leaf). */
  previous(): boolean {
    const rank = this.#rank
    if (rank === 0 && this.#leaf === 0) return false
    this.#enter(rank === 0 ? this.#leaf - 1 : this.#leaf)
    this.#skip((rank === 0 ? this.#itemsOf(this.#leaf) : rank) - 1)
    return this.#read()
  }

  /** Moves to the item at `index`. Returns false, at the end, if there is none. O(leaves). */
  seek(index: number): boolean {
    this.#leaf = 0
    this.#rank = 0
    return this.advance(index)
  }

  /** Moves `items` items forward. Returns false, at the end, if there are fewer. O(leaves). */
  advance(items: number): boolean {
    let left = this.#rank + items
    let leaf = this.#leaf
    const { buffer } = this.#collection
    const last = this.#leaves - 1
    for (let entry = last > 0 ? this.#entryAt(leaf) : 0; leaf < last; leaf++, entry += DIRECTORY_ENTRY_BYTES) {
      const inLeaf = uint32At(buffer, entry + ITEMS)
      if (left < inLeaf) break
      left -= inLeaf
    }
    this.#enter(leaf)
    this.#skip(Math.min(left, this.#itemsOf(leaf)))
    return this.#read()
  }

  /**
   * Moves to the first item for which `isBefore` returns false. The items for which it returns true
   * must come first. Returns false, at the end, if there is none. O(log leaves + items of a leaf).
   */
  seekFirst(isBefore: () => boolean): boolean {
    let low = 0
    for (let high = this.#leaves - 1; low < high; ) {
      const middle = (low + high + 1) >>> 1
      this.#enter(middle)
      this.#read()
      if (isBefore()) low = middle
      else high = middle - 1
    }
    this.#enter(low)
    for (; this.#read(); this.#rank++) {
      if (!isBefore()) return true
      this.at = this.#next
    }
    return this.#enterNext()
  }

  /**
   * In a sequence in order of values, which are doubles, and then of keys: moves to the item with
   * this value and key, or to the place where it belongs. Like `seekFirst`, without a call for each
   * item.
   */
  seekInOrder(value: number, key: Buffer, start: number, end: number): void {
    const collection = this.#collection
    const { buffer } = collection
    let low = 0
    for (let high = this.#leaves - 1; low < high; ) {
      const middle = (low + high + 1) >>> 1
      const first = collection.start + this.#ofLeaf(middle, AT)
      if (isBefore(buffer, first, value, key, start, end)) low = middle
      else high = middle - 1
    }
    this.#enter(low)
    let { at } = this
    let rank = 0
    for (; at < this.#leafEnd && isBefore(buffer, at, value, key, start, end); rank++)
      at = stringEnd(buffer, stringEnd(buffer, at))
    this.at = at
    this.#rank = rank
    if (!this.#read()) this.#enterNext()
  }

  /**
   * Moves to the item with this key. Only for hashed sequences and small collections. O(items of a
   * leaf).
   */
  find(key: Buffer, start: number, end: number): boolean {
    this.#enter(this.#collection.isLarge ? this.#leafFor(hashOf(key, start, end)) : 0)
    const { buffer } = this.#collection
    const bytes = stringBytes(end - start)
    let { at } = this
    // Without writes to this object until the item is found.
    for (let rank = 0; at < this.#leafEnd; rank++) {
      const keyEnd = stringEnd(buffer, at)
      if (keyEnd - at === bytes) {
        // Keys usually differ at the end.
        let same = end
        for (const distance = keyEnd - end; same > start && buffer[same - 1 + distance] === key[same - 1]; ) same--
        if (same === start) {
          this.at = at
          this.#rank = rank
          return this.#read()
        }
      }
      at = this.hasValues ? stringEnd(buffer, keyEnd) : keyEnd
    }
    this.at = this.#leafEnd
    this.#rank = this.#itemsOf(this.#leaf)
    return false
  }

  /** Whether the present item has this key. */
  hasKey(key: Buffer, start: number, end: number): boolean {
    const { buffer } = this.#collection
    const { keyStart } = this
    const length = end - start
    if (this.keyEnd - keyStart !== length) return false
    // Keys usually differ at the end.
    for (let i = length - 1; i >= 0; i--) if (buffer[keyStart + i] !== key[start + i]) return false
    return true
  }

  /**
   * Visits the items of whole leaves, beginning with the one for the hash `from`, until there were
   * `count`. Returns the hash for the next call, or 0 after the last leaf. Items that exist during
   * all calls are visited, also if leaves are divided or merged in between. Only for hashed
   * sequences and small collections.
   */
  scan(from: number, count: number, visit: () => void): number {
    let left = count
    for (let leaf = this.#collection.isLarge ? this.#leafFor(from) : 0; leaf < this.#leaves; leaf++) {
      if (left <= 0) return this.#ofLeaf(leaf, HASH)
      left -= this.#itemsOf(leaf)
      for (this.#enter(leaf); this.#read(); this.at = this.#next) visit()
    }
    return 0
  }

  /** The hash of the present item. */
  get hash(): number {
    return hashOf(this.#collection.buffer, this.keyStart, this.keyEnd)
  }

  /** Inserts an item, encoded as strings, before the cursor. The cursor is at the new item then. */
  insert(source: Buffer, start: number, end: number): void {
    const length = end - start
    this.#collection.reserve(length)
    if (!this.#fits(length)) this.#makeRoom(length)
    this.#put(source, start, length)
  }

  /** Adds an item, encoded as strings, to a hashed sequence that does not have its key. */
  add(source: Buffer, start: number, end: number): void {
    const length = end - start
    this.#collection.reserve(length)
    this.#enterFor(source, start)
    // At most once each, so that `spareFor` is a limit.
    if (!this.#fits(length) && this.#leafEnd - this.#leafStart > LEAF_BYTES / 2 && this.#splitByHash())
      this.#enterFor(source, start)
    if (!this.#fits(length)) {
      this.#enlarge(length)
      this.#enterFor(source, start)
    }
    this.#rank = this.#itemsOf(this.#leaf)
    this.at = this.#leafEnd
    this.#put(source, start, length)
  }

  /** Replaces the present item by one with the same key. The cursor may move. */
  replace(source: Buffer, start: number, end: number): void {
    const { buffer } = this.#collection
    const length = end - start
    const more = length - this.itemBytes
    if (more > 0) this.#collection.reserve(more)
    if (more <= 0 || this.#fits(more)) {
      if (more !== 0) {
        this.#collection.buffer.copyWithin(this.#next + more, this.#next, this.#leafEnd)
        this.#changeLength(more, 0)
      }
      copyBytes(source, start, end, this.#collection.buffer, this.at)
      this.#read()
      return
    }
    // The bytes may be those of the present item.
    const item = source === buffer ? Buffer.from(source.subarray(start, end)) : source.subarray(start, end)
    if (this.isHashed) {
      // An empty leaf stays, so that no other leaf gets more than `overflowsFor` has counted.
      this.#cut(1)
      this.add(item, 0, length)
    } else {
      this.remove()
      this.insert(item, 0, length)
    }
  }

  /**
   * Removes `count` items from the cursor on. The cursor is at the next one, or at the end: then
   * returns false. O(leaves + items of a leaf).
   */
  remove(count: number = 1): boolean {
    let more = true
    for (let left = count; left > 0; ) {
      if (this.#rank === 0 && left > this.#itemsOf(this.#leaf)) left -= this.#cutLeaves(left)
      const items = Math.min(left, this.#itemsOf(this.#leaf) - this.#rank)
      this.#cut(items)
      more = this.#leaveEmptyLeaf()
      left -= items
    }
    return more
  }

  /** Creates the directory and one leaf with these items. */
  create(source: Buffer, start: number, end: number, items: number): void {
    const collection = this.#collection
    this.#setField(DIRECTORY_CAPACITY, 0)
    this.#setField(LEAVES, 0)
    this.#setField(TOTAL, 0)
    this.#addLeaf(0, Math.max(LEAF_BYTES, end - start), 0)
    this.#enter(0)
    source.copy(collection.buffer, this.#leafStart, start, end)
    this.#changeLength(end - start, items)
  }

  /** Copies the leaves of the same sequence from the value at `from[start]`. */
  copyFrom(from: Buffer, start: number): void {
    const fields = start + this.#fieldsAt
    const directory = start + uint32At(from, fields)
    const leaves = uint32At(from, fields + LEAVES)
    this.#setField(DIRECTORY_CAPACITY, 0)
    this.#setField(LEAVES, 0)
    this.#setField(TOTAL, 0)
    if (leaves > 0) this.#createDirectory(leaves + (leaves >>> 2) + 1)
    let last = -1
    let lastBytes = LEAF_BYTES
    for (let leaf = 0; leaf < leaves; leaf++) {
      const entry = directory + leaf * DIRECTORY_ENTRY_BYTES
      const length = uint32At(from, entry + LENGTH)
      if (lastBytes + length > MERGED_BYTES) {
        this.#addLeaf(++last, Math.max(LEAF_BYTES, length), uint32At(from, entry + HASH))
        lastBytes = 0
      }
      this.#enter(last)
      const at = start + uint32At(from, entry + AT)
      from.copy(this.#collection.buffer, this.#leafEnd, at, at + length)
      this.#changeLength(length, uint32At(from, entry + ITEMS))
      lastBytes += length
    }
  }

  /** Copies all items, without the directory, to `to[at]`. Returns their end. */
  copyItemsTo(to: Buffer, at: number): number {
    let end = at
    for (let leaf = 0; leaf < this.#leaves; leaf++) {
      this.#enter(leaf)
      this.#collection.buffer.copy(to, end, this.#leafStart, this.#leafEnd)
      end += this.#leafEnd - this.#leafStart
    }
    return end
  }

  /** The value has moved by `distance` bytes. */
  relocate(distance: number): void {
    this.at += distance
    this.#next += distance
    this.#leafStart += distance
    this.#leafEnd += distance
    this.keyStart += distance
    this.keyEnd += distance
    this.valueStart += distance
    this.valueEnd += distance
  }

  /**
   * The memory that `items` new items of together `bytes` need at most. The leaves they belong to
   * have a capacity of up to `longest`.
   *
   * In order, each one moves at most one leaf that was there before, and begins another. By hash, a
   * leaf is moved when it is full, to a block of twice the size. That costs at most three times the
   * longest leaf for the first move of each, and 9 bytes for each new one that fills it again.
   */
  spareFor(items: number, bytes: number, longest: number): number {
    const leaves = this.#leaves + 2 * items
    const grows = leaves > this.#field(DIRECTORY_CAPACITY)
    const leafBytes = Math.max(LEAF_BYTES, longest)
    const blocks = this.isHashed ? 3 * items * leafBytes + (items > 1 ? 9 : 1) * bytes : 2 * items * leafBytes + bytes
    return blocks + (grows ? 4 * leaves * DIRECTORY_ENTRY_BYTES : 0)
  }

  get #leaves(): number {
    return this.#collection.isLarge ? this.#field(LEAVES) : 1
  }

  #itemsOf(leaf: number): number {
    return this.#collection.isLarge ? this.#ofLeaf(leaf, ITEMS) : this.#collection.smallItems
  }

  #enter(leaf: number): void {
    const collection = this.#collection
    this.#leaf = leaf
    if (collection.isLarge) {
      const entry = this.#entryAt(leaf)
      this.#leafStart = collection.start + uint32At(collection.buffer, entry + AT)
      this.#leafEnd = this.#leafStart + uint32At(collection.buffer, entry + LENGTH)
      // Items change only in the present leaf and in new blocks.
      collection.undoLog?.save(collection.buffer, this.#leafStart, this.#leafStart + this.leafBytes)
      collection.undoLog?.save(collection.buffer, entry, entry + DIRECTORY_ENTRY_BYTES)
    } else {
      this.#leafStart = collection.smallStart
      this.#leafEnd = collection.start + collection.used
    }
    this.at = this.#leafStart
    this.#rank = 0
  }

  #enterNext(): boolean {
    if (this.#leaf + 1 >= this.#leaves) return false
    this.#enter(this.#leaf + 1)
    return this.#read()
  }

  /** Enters the leaf for the item at `source[start]`. */
  #enterFor(source: Buffer, start: number): void {
    this.#enter(
      this.#collection.isLarge
        ? this.#leafFor(hashOf(source, contentStart(source, start), stringEnd(source, start)))
        : 0,
    )
  }

  #skip(items: number): void {
    this.#rank = items
    this.at = this.#endOf(items)
  }

  /** The end of the next `items` items of the leaf. */
  #endOf(items: number): number {
    const { buffer } = this.#collection
    let end = this.at
    for (let left = this.hasValues ? 2 * items : items; left > 0; left--) end = stringEnd(buffer, end)
    return end
  }

  /** Removes the next `items` items of the leaf. */
  #cut(items: number): void {
    const end = this.#endOf(items)
    this.#collection.buffer.copyWithin(this.at, end, this.#leafEnd)
    this.#changeLength(this.at - end, -items)
  }

  /**
   * Removes whole leaves from the present one on, with fewer than `limit` items together. Returns
   * the number of these items.
   */
  #cutLeaves(limit: number): number {
    let items = 0
    let end = this.#leaf
    for (; items + this.#itemsOf(end) < limit; end++) {
      items += this.#itemsOf(end)
      this.#collection.content -= this.#ofLeaf(end, LENGTH)
    }
    this.#setField(TOTAL, this.#field(TOTAL) - items)
    this.#removeLeaves(this.#leaf, end)
    this.#enter(this.#leaf)
    return items
  }

  /** Removes the leaf if it is empty and not the only one. Reads the present or the next item. */
  #leaveEmptyLeaf(): boolean {
    if (this.#leafEnd === this.#leafStart && this.#leaves > 1) {
      this.#removeLeaves(this.#leaf, this.#leaf + 1)
      if (this.#leaf === this.#leaves) {
        this.end()
        return false
      }
      this.#enter(this.#leaf)
    }
    return this.#read() || this.#enterNext()
  }

  /** Reads the item at `at`. Returns false at the end of the leaf. */
  #read(): boolean {
    const { at } = this
    if (at >= this.#leafEnd) return false
    const { buffer } = this.#collection
    this.keyStart = contentStart(buffer, at)
    this.keyEnd = stringEnd(buffer, at)
    this.#next = this.keyEnd
    if (!this.hasValues) return true
    this.valueStart = contentStart(buffer, this.keyEnd)
    this.valueEnd = stringEnd(buffer, this.keyEnd)
    this.#next = this.valueEnd
    return true
  }

  /** Whether the present leaf has room for `length` more bytes. */
  #fits(length: number): boolean {
    if (!this.#collection.isLarge) return true
    return this.#leafEnd - this.#leafStart + length <= this.#ofLeaf(this.#leaf, CAPACITY)
  }

  #put(source: Buffer, start: number, length: number): void {
    const { buffer } = this.#collection
    if (this.at < this.#leafEnd) buffer.copyWithin(this.at + length, this.at, this.#leafEnd)
    copyBytes(source, start, start + length, buffer, this.at)
    this.#changeLength(length, 1)
    this.#read()
  }

  /**
   * Makes room for an item at the cursor. The following items of the leaf move to another one, and
   * if that is not enough, the item gets a leaf of its own.
   */
  #makeRoom(length: number): void {
    const leaf = this.#leaf
    const isFirst = this.at === this.#leafStart
    if (this.#leafEnd === this.#leafStart) {
      this.#enlarge(length)
      this.#enter(leaf)
      return
    }
    if (!isFirst && this.at < this.#leafEnd) {
      const moved = this.#leafEnd - this.at
      const items = this.#itemsOf(leaf) - this.#rank
      this.#addLeaf(leaf + 1, Math.max(LEAF_BYTES, moved), 0)
      const to = this.#collection.start + this.#ofLeaf(leaf + 1, AT)
      this.#collection.buffer.copyWithin(to, this.at, this.at + moved)
      this.#changeLength(-moved, -items)
      this.#enter(leaf + 1)
      this.#changeLength(moved, items)
      this.#enter(leaf)
      this.#rank = this.#itemsOf(leaf)
      this.at = this.#leafEnd
      if (this.#fits(length)) return
    }
    const before = isFirst ? leaf : leaf + 1
    this.#addLeaf(before, Math.max(LEAF_BYTES, length), 0)
    this.#enter(before)
  }

  /** Moves the items with the higher hashes to a new leaf. Returns false if all are equal. */
  #splitByHash(): boolean {
    const collection = this.#collection
    const leaf = this.#leaf
    this.#enter(leaf)
    const hashes: number[] = []
    const sizes: number[] = []
    for (; this.#read(); this.at = this.#next) {
      hashes.push(this.hash)
      sizes.push(this.itemBytes)
    }
    const sorted = [...hashes].sort((a, b) => a - b)
    const lowest = sorted[0] as number
    const pivot = sorted.find((hash, i) => hash > lowest && i >= sorted.length >>> 1)
    if (pivot === undefined) return false
    const movedBytes = sizes.reduce((sum, bytes, i) => ((hashes[i] as number) < pivot ? sum : sum + bytes), 0)
    this.#addLeaf(leaf + 1, Math.max(LEAF_BYTES, 2 * movedBytes), pivot)
    const { buffer } = collection
    const target = collection.start + this.#ofLeaf(leaf + 1, AT)
    this.#enter(leaf)
    let keptEnd = this.at
    let movedEnd = target
    let moved = 0
    for (const hash of hashes) {
      this.#read()
      const length = this.itemBytes
      if (hash < pivot) {
        buffer.copyWithin(keptEnd, this.at, this.#next)
        keptEnd += length
      } else {
        buffer.copyWithin(movedEnd, this.at, this.#next)
        movedEnd += length
        moved++
      }
      this.at = this.#next
    }
    this.#changeLength(target - movedEnd, -moved)
    this.#enter(leaf + 1)
    this.#changeLength(movedEnd - target, moved)
    return true
  }

  /**
   * Moves the leaf to a block with room for `length` more bytes. The capacity at least doubles: so
   * a leaf that cannot be divided, with equal hashes, is seldom copied.
   */
  #enlarge(length: number): void {
    const collection = this.#collection
    const bytes = this.#leafEnd - this.#leafStart
    const capacity = bytes + Math.max(bytes, length)
    const at = collection.allocateLeaf(capacity)
    collection.buffer.copyWithin(collection.start + at, this.#leafStart, this.#leafEnd)
    const entry = this.#entryAt(this.#leaf)
    collection.free(uint32At(collection.buffer, entry + CAPACITY))
    putUint32(collection.buffer, entry + AT, at)
    putUint32(collection.buffer, entry + CAPACITY, capacity)
  }

  /**
   * The last leaf whose lowest hash is `hash` or less. Hashes are spread evenly, so the first steps
   * estimate the distance to this leaf. If that is not enough, a binary search follows.
   */
  #leafFor(hash: number): number {
    if (!this.isHashed) return 0
    const { buffer } = this.#collection
    const firstAt = this.#entryAt(0) + HASH
    const leaves = this.#field(LEAVES)
    const leavesPerHash = leaves / 2 ** 32
    let low = 0
    let estimate = (hash * leavesPerHash) | 0
    for (let high = leaves - 1, step = 0; low < high; step++) {
      const leaf = step < ESTIMATED_STEPS ? Math.min(high, Math.max(low + 1, estimate)) : (low + high + 1) >>> 1
      const distance = hash - uint32At(buffer, firstAt + leaf * DIRECTORY_ENTRY_BYTES)
      if (distance >= 0) low = leaf
      else high = leaf - 1
      estimate = leaf + ((distance * leavesPerHash) | 0)
    }
    return low
  }

  /** The present leaf gets longer or shorter. */
  #changeLength(bytes: number, items: number): void {
    const collection = this.#collection
    this.#leafEnd += bytes
    if (!collection.isLarge) {
      collection.used += bytes
      collection.smallItems += items
      return
    }
    const entry = this.#entryAt(this.#leaf)
    const { buffer } = collection
    putUint32(buffer, entry + LENGTH, uint32At(buffer, entry + LENGTH) + bytes)
    putUint32(buffer, entry + ITEMS, uint32At(buffer, entry + ITEMS) + items)
    this.#setField(TOTAL, this.#field(TOTAL) + items)
    collection.content += bytes
  }

  #createDirectory(capacity: number): void {
    const collection = this.#collection
    const at = collection.allocate(capacity * DIRECTORY_ENTRY_BYTES)
    const former = this.#field(DIRECTORY_CAPACITY)
    if (former > 0) {
      const from = collection.start + this.#field(AT)
      collection.buffer.copyWithin(collection.start + at, from, from + this.#field(LEAVES) * DIRECTORY_ENTRY_BYTES)
      collection.free(former * DIRECTORY_ENTRY_BYTES)
    }
    this.#setField(AT, at)
    this.#setField(DIRECTORY_CAPACITY, capacity)
  }

  /** Adds an empty leaf. The caller enters a leaf afterwards. */
  #addLeaf(position: number, capacity: number, hash: number): void {
    const collection = this.#collection
    const leaves = this.#field(LEAVES)
    if (leaves === this.#field(DIRECTORY_CAPACITY)) this.#createDirectory(2 * leaves + 2)
    const at = collection.allocateLeaf(capacity)
    const entry = this.#entryAt(position)
    const { buffer } = collection
    collection.undoLog?.save(buffer, entry, this.#entryAt(leaves + 1))
    buffer.copyWithin(entry + DIRECTORY_ENTRY_BYTES, entry, this.#entryAt(leaves))
    putUint32(buffer, entry + AT, at)
    putUint32(buffer, entry + LENGTH, 0)
    putUint32(buffer, entry + CAPACITY, capacity)
    putUint32(buffer, entry + ITEMS, 0)
    putUint32(buffer, entry + HASH, hash)
    this.#setField(LEAVES, leaves + 1)
  }

  #removeLeaves(position: number, end: number): void {
    const collection = this.#collection
    const { buffer } = collection
    const entry = this.#entryAt(position)
    for (let leaf = position; leaf < end; leaf++) collection.free(this.#ofLeaf(leaf, CAPACITY))
    // The first leaf begins at hash 0.
    const hash = uint32At(buffer, entry + HASH)
    collection.undoLog?.save(buffer, entry, this.#entryAt(this.#field(LEAVES)))
    buffer.copyWithin(entry, this.#entryAt(end), this.#entryAt(this.#field(LEAVES)))
    this.#setField(LEAVES, this.#field(LEAVES) - (end - position))
    if (position === 0) putUint32(buffer, entry + HASH, hash)
  }

  #entryAt(leaf: number): number {
    return this.#collection.start + this.#field(AT) + leaf * DIRECTORY_ENTRY_BYTES
  }

  #ofLeaf(leaf: number, field: number): number {
    return uint32At(this.#collection.buffer, this.#entryAt(leaf) + field)
  }

  #field(field: number): number {
    return uint32At(this.#collection.buffer, this.#collection.start + this.#fieldsAt + field)
  }

  #setField(field: number, value: number): void {
    putUint32(this.#collection.buffer, this.#collection.start + this.#fieldsAt + field, value)
  }
}

/** Whether the item at `at` has a lower value, or the same value and a lower key. */
function isBefore(buffer: Buffer, at: number, value: number, key: Buffer, start: number, end: number): boolean {
  const keyEnd = stringEnd(buffer, at)
  const other = doubleAt(buffer, keyEnd)
  return (
    other < value || (other === value && compareBytes(buffer, contentStart(buffer, at), keyEnd, key, start, end) < 0)
  )
}

/** FNV-1a with the finalizer of MurmurHash3, 32 bits. Part of the format of large collections. */
function hashOf(bytes: Buffer, start: number, end: number): number {
  let hash = 0x811c9dc5
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
