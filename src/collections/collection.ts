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
 * This file decides about the size of the value. A new collection has no unused bytes. A command
 * announces what it adds, and runs in the memory of the store if that fits. Else it runs in a copy
 * that has room to grow. A command that leaves too much unused ends with a smaller copy. So each
 * byte that is added or removed costs O(1), whatever the size of the collection.
 *
 * Unused bytes reach replicas and disks too, so they never hold other memory of the process.
 */
import { copyBytes, NO_BYTES } from '../lib/bytes.ts'
import type { ErrorCode } from '../model/errors.ts'
import { type CollectionKind, ValueKind } from '../model/item.ts'
import { OWN_BUFFER_BYTES, RECORD_ROOM_BYTES } from '../model/own-buffer.ts'
import { putUint32, uint32At } from './item-encoding.ts'
import { ENTRY_BYTES, HEADER_BYTES, Leaves } from './leaves.ts'
import { indexBytesFor, indexElements } from './score-index.ts'
import { Sequence } from './sequence.ts'

/** The largest collection. It must fit into one message between elements, with some room. */
export const MAX_COLLECTION_BYTES: number = 48 * 1024 * 1024
/**
 * No command makes the items and the directory larger than this. Without some unused bytes, each
 * change of a full collection would move all of its leaves.
 */
const FULL_BYTES = MAX_COLLECTION_BYTES - 512 * 1024
/** Up to this size, a collection is small: it has no directory, and each change copies it. */
const SMALL_BYTES = 1024
/**
 * With items of at least this average size, which are few to search, a collection stays small for
 * longer. A sorted set does so for as long as in Redis, because its index is expensive.
 */
const LONG_ITEMS = { itemBytes: 56, smallBytes: 4096, smallSortedSetBytes: 10 * 1024 } as const

/**
 * The size of a value as a multiple of what it needs (`#neededFor`). It grows below `least` and
 * shrinks above `most`. Higher: more memory. Closer together: more copies. Lower `least`: the
 * leaves are moved together more often.
 */
const SIZE = { least: 1.04, shrunk: 1.1, grown: 1.2, most: 1.28 } as const
/**
 * Items that are placed by hash or score arrive in all leaves, so the leaves need unused bytes:
 * this many for each item, up to a part of the whole. Lower: leaves are moved more often.
 */
const SLACK = { itemBytes: 8, share: 1 / 4 } as const

const DIRECTORY_BIT = 0x80
const SMALL_HEADER_BYTES = 3
const ITEMS_AT = 1
const USED_AT = 4
const CONTENT_AT = 8
const ITEM_COUNTS_AT = 12
const SCORE_COUNTS_AT = 20

/** Larger buffers are not kept. */
const MAX_KEPT_BYTES = 64 * 1024

/** Thrown by `Collection.edit`, before any change. One object, because a stack trace is slow. */
export class NoRoomError extends Error {
  static readonly IN_STORE: NoRoomError = new NoRoomError('OUT_OF_MEMORY')
  static readonly IN_COLLECTION: NoRoomError = new NoRoomError('COLLECTION_TOO_LARGE')
  readonly code: ErrorCode

  private constructor(code: ErrorCode) {
    super(code)
    this.code = code
  }
}

export class Collection extends Leaves {
  /** Whether the store could take a value of `bytes` that has grown by `moreBytes`. */
  mayGrow: (moreBytes: number, bytes: number) => boolean = () => true
  kind: CollectionKind = ValueKind.List
  isLarge = false
  /** Number of items of a small collection. Its size is `used`. */
  smallItems = 0
  /** The index of a large sorted set. See `score-index.ts`. */
  readonly scores: Sequence = new Sequence(this, null)
  /** All items, in their order. */
  readonly items: Sequence = new Sequence(this, this.scores)
  #memory: Buffer | null = null
  /** `content` before the command, or 0 if the collection was small. */
  #formerContent = 0
  #isCopied = false
  #isEdited = false

  constructor() {
    super()
    this.scores.isHashed = true
    this.scores.hasValues = true
  }

  /** Reads the collection in `value[start, end)`, which stays valid until the store changes. */
  open(value: Buffer, start: number, end: number): this {
    this.buffer = value
    this.start = start
    this.end = end
    this.#isCopied = false
    this.#isEdited = false
    this.#setKind(((value[start] as number) & ~DIRECTORY_BIT) as CollectionKind)
    this.isLarge = ((value[start] as number) & DIRECTORY_BIT) !== 0
    if (this.isLarge) {
      this.undoLog?.save(value, start, start + HEADER_BYTES)
      this.used = uint32At(value, start + USED_AT)
      this.content = uint32At(value, start + CONTENT_AT)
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
    this.#isEdited = false
    this.used = SMALL_HEADER_BYTES
    this.smallItems = 0
    return this
  }

  get length(): number {
    return this.items.length
  }

  /**
   * About the bytes that the next copy will add, if the last command has added some, and a third of
   * the room to grow is gone. Else 0.
   */
  get growthBytes(): number {
    if (!this.isLarge || this.#isCopied || this.content <= this.#formerContent) return 0
    const bytes = this.end - this.start
    if (bytes > ((2 * SIZE.grown + SIZE.least) / 3) * this.#neededFor(this.packedBytes)) return 0
    return Math.min(Math.ceil((bytes * SIZE.grown) / SIZE.least), MAX_COLLECTION_BYTES) - bytes
  }

  /** Whether the value is large, and in a buffer that nothing else uses. */
  get hasOwnBuffer(): boolean {
    return this.#isCopied && this.end - this.start >= OWN_BUFFER_BYTES
  }

  /** Memory for changes. */
  get #copy(): Buffer {
    this.#memory ??= Buffer.allocUnsafeSlow(MAX_KEPT_BYTES)
    return this.#memory
  }

  get smallStart(): number {
    return this.start + SMALL_HEADER_BYTES
  }

  /**
   * Whether `edit` with these numbers would leave the value as large as it is, or small. A command
   * can ask with an estimate, and count exactly only if the answer is no.
   */
  hasRoom(items: number, bytes: number): boolean {
    if (items === 0) return true
    if (!this.isLarge) return this.#isSmall(this.smallItems + items, this.used + bytes)
    const growth = this.#withIndex(items, bytes)
    const packed = this.packedBytes + growth
    if (growth > 0 && packed > FULL_BYTES) return false
    const size = this.end - this.start
    return packed + this.#entryBytesFor(items) <= size && this.#sizeFor(packed, SIZE.least) <= size
  }

  /**
   * Must be called before the first change of a command. `items` is at least the number of leaves
   * that it may divide: one for each item that it adds, moves or makes longer. `bytes` is the most
   * by which the items are ever larger than now, and is negative if the command first removes more
   * than it adds. Cursors stay valid unless a small collection becomes large. Further calls have no
   * effect. Throws `NoRoomError`, which costs O(1).
   *
   * A collection that has changed in place must not grow before the next command: if the store then
   * refused the copy, it would keep half of the changes. It never refuses a smaller value.
   */
  edit(items: number, bytes: number): void {
    if (this.#isEdited) return
    this.#isEdited = true
    if (!this.isLarge) {
      if (!this.hasRoom(items, bytes)) this.#enlarge(items, Math.max(0, bytes))
      else if (!this.#isCopied) this.#moveToCopy(this.#copy, MAX_KEPT_BYTES)
    } else if (!this.hasRoom(items, bytes)) this.#grow(items, this.#withIndex(items, bytes))
  }

  /** Ends the changes. The value is `buffer[start, end)` afterwards. */
  finish(): void {
    // At half of the limit, so that a collection does not change its form back and forth.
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

  #readCounts(sequence: Sequence, at: number): number {
    sequence.leaves = uint32At(this.buffer, this.start + at)
    sequence.total = uint32At(this.buffer, this.start + at + 4)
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
   * Unused bytes never exceed the limit: it would then depend on the sizes at which a collection
   * was copied, and an import could not rebuild it.
   */
  #sizeFor(packedBytes: number, factor: number): number {
    return Math.max(packedBytes, Math.min(Math.ceil(factor * this.#neededFor(packedBytes)), MAX_COLLECTION_BYTES))
  }

  #withIndex(items: number, bytes: number): number {
    return this.kind === ValueKind.SortedSet ? bytes + indexBytesFor(items, bytes) : bytes
  }

  /** The most by which the directory grows. */
  #entryBytesFor(items: number): number {
    return (this.kind === ValueKind.SortedSet ? 2 : 1) * items * ENTRY_BYTES
  }

  /** Copies a large collection for a command that adds `growth` bytes, unless it is refused. */
  #grow(items: number, growth: number): void {
    const packed = this.packedBytes + growth
    if (growth > 0 && packed > FULL_BYTES) throw NoRoomError.IN_COLLECTION
    const size = this.end - this.start
    const wanted = this.#sizeFor(packed, SIZE.grown)
    if (wanted > MAX_KEPT_BYTES && wanted > size && !this.mayGrow(wanted - size, wanted)) throw NoRoomError.IN_STORE
    const bytes = Math.max(size, wanted, packed + this.#entryBytesFor(items))
    this.#moveToCopy(this.#zeros(bytes), bytes)
  }

  /** A buffer for a value. A large one is tight, so that the store can keep it. */
  #zeros(bytes: number): Buffer {
    if (bytes <= MAX_KEPT_BYTES) return this.#copy.fill(0, 0, bytes)
    return Buffer.alloc(bytes < OWN_BUFFER_BYTES ? bytes : bytes + RECORD_ROOM_BYTES)
  }

  #use(buffer: Buffer, bytes: number): void {
    this.buffer = buffer
    this.start = 0
    this.end = bytes
    this.#isCopied = true
  }

  #moveToCopy(copy: Buffer, bytes: number): void {
    const { buffer, start, end } = this
    copyBytes(buffer, start, start + this.used, copy, 0)
    if (this.isLarge) buffer.copy(copy, bytes - this.leaves * ENTRY_BYTES, start + this.directoryAt, end)
    this.#use(copy, bytes)
    this.items.relocate(-start)
    this.scores.relocate(-start)
  }

  /** Shortens a copy to `bytes`, if it is longer. */
  #truncate(bytes: number): void {
    const excess = this.end - bytes
    if (excess <= 0) return
    if (this.used + excess > this.directoryAt) this.compact(excess)
    this.buffer.copyWithin(this.directoryAt - excess, this.directoryAt, this.end)
    this.end = bytes
  }

  /** Begins a large value of `bytes` without leaves. */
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

  /** Makes a small collection a large one, with room for what `edit` was told. */
  #enlarge(items: number, bytes: number): void {
    const small = Buffer.from(this.buffer.subarray(this.smallStart, this.start + this.used))
    const { smallItems } = this
    const isSorted = this.kind === ValueKind.SortedSet
    const added = items + (isSorted ? smallItems : 0)
    const content = this.#withIndex(added, small.length + bytes)
    // `finish` removes the unused bytes, so the command may have many.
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
