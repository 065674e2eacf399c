/**
 * Collection: a list, set, hash, sorted set or stream in the value of one entry.
 *
 * A small collection is a list of strings, which takes as few bytes as possible:
 *
 *     u8 kind | u16 number of items | items
 *
 * A larger one has leaves with items (`sequence.ts`) and a directory of them (`leaves.ts`).
 * Positions count from the start of the value, so the store can move and copy it like any other
 * value. All numbers are little-endian. The header is:
 *
 *     u8 kind with the highest bit set | 3 unused bytes | u32 used | u32 content |
 *     2 x (u32 leaves | u32 items), for `items` and `scores` | free lists
 *
 * This file decides how large the value is. A new collection has no unused bytes. A command first
 * announces how much it will add. If that fits into the unused bytes of the value, the command
 * changes the stored value in place. Otherwise it changes a larger copy. If a command leaves too
 * many bytes unused, the value is copied to a smaller one. So each byte that is added or removed
 * costs O(1), whatever the size of the collection.
 *
 * Unused bytes reach replicas and disks too, so they never hold other memory of the process.
 */
import { copyBytes, NO_BYTES } from '../lib/bytes.ts'
import { budget } from '../model/command-budget.ts'
import type { ErrorCode } from '../model/errors.ts'
import { type CollectionKind, ValueKind } from '../model/item.ts'
import { OWN_BUFFER_BYTES, RECORD_SPACE_BYTES } from '../model/own-buffer.ts'
import { int32At, putUint32 } from './item-encoding.ts'
import { ENTRY_BYTES, HEADER_BYTES, LEAF_BYTES, Leaves } from './leaves.ts'
import { indexBytesFor, indexElements } from './score-index.ts'
import { Sequence } from './sequence.ts'

/**
 * The size limit of a collection. A whole collection must fit into one message between members,
 * with some bytes to spare.
 */
export const MAX_COLLECTION_BYTES: number = 48 * 1024 * 1024
/**
 * A collection is full when its items and its directory of leaves together reach this size. This is
 * below the size limit for collections, because without some unused bytes, each change of a full
 * collection would move all of its leaves.
 */
const FULL_BYTES = MAX_COLLECTION_BYTES - 512 * 1024
/** Up to this size, a collection is small: it has no directory, and each change copies it. */
const SMALL_BYTES = 1024
/**
 * Higher limits than `SMALL_BYTES` for a collection whose items have at least `itemBytes` on
 * average. Such a collection has few items for its size, so the linear search of the small format
 * stays fast up to `smallBytes`. For a sorted set the limit is `smallSortedSetBytes`, close to that
 * of Redis, because its large format adds an index that takes much memory.
 */
const LONG_ITEMS = { itemBytes: 56, smallBytes: 4096, smallSortedSetBytes: 10 * 1024 } as const

/**
 * The allocated size of a collection as a multiple of the size that it needs. If the ratio falls
 * below `least`, the collection is reallocated at the ratio `grown`. If the ratio rises above
 * `most`, it is reallocated at `shrunk`. Higher ratios use more memory, and ratios that are closer
 * together cause more copies. With a lower `least`, the leaves are compacted more often.
 */
const SIZE = { least: 1.04, shrunk: 1.1, grown: 1.2, most: 1.28 } as const
/**
 * The spare bytes of a large set, hash or sorted set. A new item can land in any leaf, so every
 * leaf needs some. The collection gets `itemBytes` spare bytes for each item, but in total at most
 * the fraction `share` of its size. Lower: leaves fill up and are moved more often.
 */
const SLACK = { itemBytes: 8, share: 1 / 4 } as const

/**
 * A write of up to this many items is always completed. Higher: it can exceed the command budget by
 * more. Lower: more writes pay for a copy of the value.
 */
export const LONG_WRITE_ITEMS = 10_000

const DIRECTORY_BIT = 0x80
const SMALL_HEADER_BYTES = 3
const ITEMS_AT = 1
const USED_AT = 4
const CONTENT_AT = 8
const ITEM_COUNTS_AT = 12
const SCORE_COUNTS_AT = 20

/**
 * The size of the reusable buffer into which a collection is copied to be changed. A larger
 * collection gets a new buffer for each copy.
 */
const MAX_KEPT_BYTES = 64 * 1024

/**
 * Thrown by `Collection.edit`, before any change, if the collection may not grow. The instances are
 * reused, because capturing a stack trace is slow.
 */
export class NoSpaceError extends Error {
  static readonly IN_STORE: NoSpaceError = new NoSpaceError('OUT_OF_MEMORY')
  static readonly IN_COLLECTION: NoSpaceError = new NoSpaceError('COLLECTION_TOO_LARGE')
  readonly code: ErrorCode

  private constructor(code: ErrorCode) {
    super(code)
    this.code = code
  }
}

/** Whether commands may change this value itself, instead of a copy. */
export function changesInPlace({
  value,
  valueStart,
}: {
  readonly value: Buffer
  readonly valueStart: number
}): boolean {
  return ((value[valueStart] as number) & DIRECTORY_BIT) !== 0
}

export class Collection extends Leaves {
  /** Whether the store has the memory for a value to grow by `moreBytes`, to a total of `bytes`. */
  mayGrow: (moreBytes: number, bytes: number) => boolean = () => true
  kind: CollectionKind = ValueKind.List
  isLarge = false
  /** The number of items, while the collection is in the small format (a plain list of items). */
  smallItems = 0
  /** The index from element to score of a large sorted set. See `score-index.ts`. */
  readonly scores: Sequence = new Sequence(this, null)
  /** All items, in their order. */
  readonly items: Sequence = new Sequence(this, this.scores)
  #memory: Buffer | null = null
  /** The size of all items before the current command, or 0 if the collection was small. */
  #formerContent = 0
  #isCopied = false
  #isEdited = false
  #isLongWrite = false
  #backup: Buffer | null = null

  constructor() {
    super()
    this.scores.isHashed = true
    this.scores.hasValues = true
  }

  /**
   * Opens the collection that is encoded in `value[start, end)`, without copying it. If the value
   * is in the store's memory, the collection may be used only until the store changes.
   */
  open(value: Buffer, start: number, end: number): this {
    this.buffer = value
    this.start = start
    this.end = end
    this.#isCopied = false
    this.#beginCommand()
    this.#setKind(((value[start] as number) & ~DIRECTORY_BIT) as CollectionKind)
    this.isLarge = ((value[start] as number) & DIRECTORY_BIT) !== 0
    if (this.isLarge) {
      this.undoLog?.save(value, start, start + HEADER_BYTES)
      this.used = int32At(value, start + USED_AT)
      this.content = int32At(value, start + CONTENT_AT)
      this.leaves = this.#readCounts(this.items, ITEM_COUNTS_AT) + this.#readCounts(this.scores, SCORE_COUNTS_AT)
    } else {
      this.used = end - start
      this.smallItems = value.readUInt16LE(start + ITEMS_AT)
    }
    this.#formerContent = this.isLarge ? this.content : 0
    return this
  }

  /** Begins an empty collection. */
  create(kind: CollectionKind): this {
    this.#setKind(kind)
    this.isLarge = false
    this.#formerContent = 0
    this.#use(this.#copy, MAX_KEPT_BYTES)
    this.#beginCommand()
    this.used = SMALL_HEADER_BYTES
    this.smallItems = 0
    return this
  }

  /**
   * Makes an empty collection large, with space for `Sequence.appendLeaf` to add `bytes` of items.
   * Any two neighbouring leaves must have more than `LEAF_BYTES` together.
   */
  reserveLeaves(bytes: number): void {
    this.#clear(HEADER_BYTES + bytes + (2 + Math.ceil((2 * bytes) / LEAF_BYTES)) * ENTRY_BYTES)
  }

  get length(): number {
    return this.items.length
  }

  /**
   * Predicts by how many bytes the collection's value will soon have to be enlarged, so that the
   * store can free memory in advance. The prediction is 0 unless two conditions hold: the last
   * command has added items, and at least a third of the value's spare bytes are used up.
   */
  get growthBytes(): number {
    if (!this.isLarge || this.#isCopied || this.content <= this.#formerContent) return 0
    const bytes = this.end - this.start
    if (bytes > ((2 * SIZE.grown + SIZE.least) / 3) * this.#neededFor(this.packedBytes)) return 0
    return Math.min(Math.ceil((bytes * SIZE.grown) / SIZE.least), MAX_COLLECTION_BYTES) - bytes
  }

  /**
   * Whether the value is a fresh copy of at least `OWN_BUFFER_BYTES`, whose buffer the store can
   * take over.
   */
  get hasOwnBuffer(): boolean {
    return this.#isCopied && this.end - this.start >= OWN_BUFFER_BYTES
  }

  /** The reused buffer in which small values are changed. */
  get #copy(): Buffer {
    this.#memory ??= Buffer.allocUnsafeSlow(MAX_KEPT_BYTES)
    return this.#memory
  }

  get smallStart(): number {
    return this.start + SMALL_HEADER_BYTES
  }

  /**
   * Whether `items` more items with a total of `bytes` fit without enlarging the value or
   * converting it to the large format. A command can first ask with a cheap upper bound, and
   * compute the exact size only if the answer is no.
   */
  hasSpace(items: number, bytes: number): boolean {
    if (items === 0) return true
    if (!this.isLarge) return this.#isSmall(this.smallItems + items, this.used + bytes)
    const growth = this.#withIndex(items, bytes)
    const packed = this.packedBytes + growth
    if (growth > 0 && packed > FULL_BYTES) return false
    const size = this.end - this.start
    return packed + this.#entryBytesFor(items) <= size && this.#sizeFor(packed, SIZE.least) <= size
  }

  /** The bytes that count against the size limit. */
  get countedBytes(): number {
    return this.isLarge ? this.packedBytes : this.used
  }

  /** The bytes by which the items may still grow until the collection is full. */
  get bytesToLimit(): number {
    return FULL_BYTES - this.countedBytes
  }

  /**
   * Makes space for a command's changes, and must be called before the first change. `items` is the
   * number of items that the command may add, move or make longer, because each of them can split a
   * leaf. `bytes` is the most by which the total size of the items grows during the command. It is
   * negative if the command first removes more than it adds. Cursors stay valid unless a small
   * collection becomes large. Further calls in the same command have no effect. Throws
   * `NoSpaceError`, in O(1), if the collection may not grow.
   *
   * Once a command has changed the stored value in place, it must not need a larger value. If the
   * store refused the larger copy, the stored value would be left with half of the changes. The
   * store never refuses a smaller value.
   */
  edit(items: number, bytes: number): void {
    if (this.#isEdited) return
    this.#isEdited = true
    if (!this.#isLongWrite) budget.commit()
    if (!this.isLarge) {
      if (!this.hasSpace(items, bytes)) this.#enlarge(items, Math.max(0, bytes))
      else if (!this.#isCopied) this.#moveToCopy(this.#copy, MAX_KEPT_BYTES)
    } else if (!this.hasSpace(items, bytes)) this.#grow(items, this.#withIndex(items, bytes))
    if (!this.#isLongWrite || this.#isCopied || !budget.mayRefuse) return
    this.#backup = budget.allocate(this.end - this.start)
    this.buffer.copy(this.#backup, 0, this.start, this.end)
  }

  /**
   * Announces, before `edit`, that the command handles this many items one by one. With many, the
   * command budget may end it after its first changes. `edit` then saves the value for `undo`.
   */
  expectItems(count: number): void {
    this.#isLongWrite ||= count > LONG_WRITE_ITEMS
  }

  /** Restores the stored value after the command budget has ended a command. */
  undo(): void {
    this.#backup?.copy(this.buffer, this.start)
  }

  /**
   * Completes the changes of a command: adjusts the size and writes the header. The value is
   * `buffer[start, end)` afterwards.
   */
  finish(): void {
    // Convert back to the small format only when the collection has shrunk to half of that format's
    // size limit, so that it does not switch back and forth.
    if (this.isLarge && this.#isSmall(2 * this.length, 2 * this.content)) this.#makeSmall()
    if (!this.isLarge) {
      this.buffer[this.start] = this.kind
      this.buffer.writeUInt16LE(this.smallItems, this.start + ITEMS_AT)
      this.end = this.start + this.used
      return
    }
    const packed = this.packedBytes
    if (this.#isCopied) this.#truncate(this.#formerContent > 0 ? this.#sizeFor(packed, SIZE.grown) : packed)
    else if (this.end - this.start > this.#sizeFor(packed, SIZE.most)) this.#rewrite(this.#sizeFor(packed, SIZE.shrunk))
    this.#writeHeader()
  }

  #beginCommand(): void {
    this.#isEdited = false
    this.#isLongWrite = false
    this.#backup = null
  }

  #readCounts(sequence: Sequence, at: number): number {
    sequence.leaves = int32At(this.buffer, this.start + at)
    sequence.total = int32At(this.buffer, this.start + at + 4)
    return sequence.leaves
  }

  #writeCounts(sequence: Sequence, at: number): void {
    putUint32(this.buffer, this.start + at, sequence.leaves)
    putUint32(this.buffer, this.start + at + 4, sequence.total)
  }

  #writeHeader(): void {
    const { buffer, start } = this
    buffer[start] = this.kind | DIRECTORY_BIT
    putUint32(buffer, start + USED_AT, this.used)
    putUint32(buffer, start + CONTENT_AT, this.content)
    this.#writeCounts(this.items, ITEM_COUNTS_AT)
    this.#writeCounts(this.scores, SCORE_COUNTS_AT)
  }

  #setKind(kind: CollectionKind): void {
    this.kind = kind
    this.items.isHashed = kind === ValueKind.Set || kind === ValueKind.Hash
    this.items.hasValues = kind !== ValueKind.List && kind !== ValueKind.Set
  }

  #isSmall(items: number, bytes: number): boolean {
    if (bytes <= SMALL_BYTES) return true
    const { itemBytes, smallBytes, smallSortedSetBytes } = LONG_ITEMS
    return bytes <= (this.kind === ValueKind.SortedSet ? smallSortedSetBytes : smallBytes) && bytes >= items * itemBytes
  }

  #neededFor(packedBytes: number): number {
    const scattered = this.items.isHashed ? this.items.total : 2 * this.scores.total
    return packedBytes + Math.min(scattered * SLACK.itemBytes, packedBytes * SLACK.share)
  }

  /**
   * Returns the size to allocate for a collection: `factor` times the size that it needs, but at
   * most the size limit for collections. The cap keeps a collection from being refused merely
   * because of its spare bytes. Their number depends on the order of earlier changes, so without
   * the cap, importing an exported collection could fail.
   */
  #sizeFor(packedBytes: number, factor: number): number {
    return Math.max(packedBytes, Math.min(Math.ceil(factor * this.#neededFor(packedBytes)), MAX_COLLECTION_BYTES))
  }

  #withIndex(items: number, bytes: number): number {
    return this.kind === ValueKind.SortedSet ? bytes + indexBytesFor(items, bytes) : bytes
  }

  /** Returns the most bytes by which the directory of leaves grows for `items` new items. */
  #entryBytesFor(items: number): number {
    return (this.kind === ValueKind.SortedSet ? 2 : 1) * items * ENTRY_BYTES
  }

  /**
   * Copies a large collection into a value with space for `growth` more bytes. Throws
   * `NoSpaceError` if the collection or the store would be too full.
   */
  #grow(items: number, growth: number): void {
    const packed = this.packedBytes + growth
    if (growth > 0 && packed > FULL_BYTES) throw NoSpaceError.IN_COLLECTION
    const size = this.end - this.start
    const wanted = this.#sizeFor(packed, SIZE.grown)
    if (wanted > MAX_KEPT_BYTES && wanted > size && !this.mayGrow(wanted - size, wanted)) throw NoSpaceError.IN_STORE
    const bytes = Math.max(size, wanted, packed + this.#entryBytesFor(items))
    this.#moveToCopy(this.#zeros(bytes), bytes)
  }

  /**
   * Returns a zeroed buffer for a value of `bytes`. For a very large value, the buffer has extra
   * bytes for a record header and the key, so that the store can use the buffer itself instead of
   * copying it.
   */
  #zeros(bytes: number): Buffer {
    if (bytes <= MAX_KEPT_BYTES) return this.#copy.fill(0, 0, bytes)
    return Buffer.alloc(bytes < OWN_BUFFER_BYTES ? bytes : bytes + RECORD_SPACE_BYTES)
  }

  #use(buffer: Buffer, bytes: number): void {
    this.buffer = buffer
    this.start = 0
    this.end = bytes | 0
    this.#isCopied = true
  }

  #moveToCopy(copy: Buffer, bytes: number): void {
    const { buffer, start, end } = this
    copyBytes(buffer, start, start + this.used, copy, 0)
    if (this.isLarge) buffer.copy(copy, bytes - this.leaves * ENTRY_BYTES, start + this.directoryAt, end)
    this.#use(copy, bytes)
    // `-start` could be -0, which would make V8 store all positions as doubles.
    this.items.relocate(0 - start)
    this.scores.relocate(0 - start)
  }

  /**
   * Shortens the value to a length of `bytes`, if it is longer. Call this only while the collection
   * is in a working copy, and not in the store's memory.
   */
  #truncate(bytes: number): void {
    const excess = this.end - bytes
    if (excess <= 0) return
    if (this.used + excess > this.directoryAt) this.compact(excess)
    this.buffer.copyWithin(this.directoryAt - excess, this.directoryAt, this.end)
    this.end = bytes | 0
  }

  /** Starts a new value of `bytes` in the large format, without any leaves. */
  #clear(bytes: number): void {
    this.#use(this.#zeros(bytes), bytes)
    this.isLarge = true
    this.used = HEADER_BYTES
    this.content = 0
    this.leaves = 0
    this.#readCounts(this.items, ITEM_COUNTS_AT)
    this.#readCounts(this.scores, SCORE_COUNTS_AT)
  }

  /** Copies a stored collection into a smaller value, and merges its short leaves. */
  #rewrite(bytes: number): void {
    this.#writeHeader()
    const former = new Collection().open(this.buffer, this.start, this.end)
    this.#clear(bytes)
    this.scores.appendAll(former.scores)
    this.items.appendAll(former.items)
  }

  /**
   * Converts a small collection to the large format, with space for `items` more items that have a
   * total of `bytes`.
   */
  #enlarge(items: number, bytes: number): void {
    const small = Buffer.from(this.buffer.subarray(this.smallStart, this.start + this.used))
    const { smallItems } = this
    const isSorted = this.kind === ValueKind.SortedSet
    const added = items + (isSorted ? smallItems : 0)
    const content = this.#withIndex(added, small.length + bytes)
    // Allocate generously, because `finish` removes the unused bytes after the command.
    this.#clear(HEADER_BYTES + content + Math.max(content >>> 1, this.#entryBytesFor(added + 1)))
    if (isSorted) this.scores.appendLeaf(NO_BYTES, 0, 0, 0, 0)
    this.items.appendLeaf(small, 0, small.length, smallItems, 0)
    if (isSorted) indexElements(this, small)
  }

  #makeSmall(): void {
    const small = Buffer.allocUnsafe(SMALL_HEADER_BYTES + this.content)
    const items = this.length
    const end = this.items.copyItemsTo(small, SMALL_HEADER_BYTES)
    this.#use(this.#copy, MAX_KEPT_BYTES)
    this.isLarge = false
    this.smallItems = items
    this.used = end
    small.copy(this.buffer, 0, 0, end)
  }
}
