/**
 * Collection: a list, set, hash, sorted set or stream in the value of one entry.
 *
 * A collection of up to `SMALL_BYTES` is a list of strings, which takes as few bytes as possible:
 *
 *     u8 kind | u16 number of items | items
 *
 * A larger one consists of blocks: leaves with items and directories of leaves (`sequence.ts`).
 * Positions count from the start of the value, so the store can move and copy it like any other
 * value. All numbers are little-endian.
 *
 *     u8 kind with the highest bit set | 3 unused bytes | u32 used | u32 live | u32 content |
 *     u32 longest | 2 x (u32 directory | u32 its capacity | u32 leaves | u32 items) | blocks
 *
 * New blocks begin at `used`. Freed ones stay until less than two thirds are `live`: then the
 * collection is rewritten, which costs O(1) for each byte that was written since the last time.
 * Unused bytes reach replicas and disks too, so they never hold other memory of the process.
 * `content` is the size of all items, and `longest` the capacity of the longest leaf.
 *
 * A sorted set has its items, members with scores, in order of scores. A large one has them a
 * second time, by hash of the member.
 *
 * Changes are made in the memory of the store if the value has enough unused bytes at its end, else
 * in a copy. A change of a collection with millions of items therefore costs as much as one of a
 * few thousand. A change that leaves the value mostly unused ends with a smaller copy.
 */
import { copyBytes, NO_BYTES } from '../lib/bytes.ts'
import { type CollectionKind, ValueKind } from '../model/item.ts'
import { LARGE_VALUE_BYTES, RECORD_ROOM_BYTES } from '../model/large-value.ts'
import { putUint32, uint32At } from './item-encoding.ts'
import { DIRECTORY_FIELDS_BYTES, LEAF_BYTES, Sequence } from './sequence.ts'
import type { UndoLog } from './undo-log.ts'

/** The largest collection. It must fit into one message between members, with some room. */
export const MAX_COLLECTION_BYTES: number = 48 * 1024 * 1024
/** Up to this size, a collection has no directory. */
const SMALL_BYTES = 1024
/** A large collection becomes small again below this size. */
const SHRUNK_BYTES = 512
/** From this size on, a value has unused bytes at its end, so that it can change in place. */
const SPARE_FROM_BYTES = 4096

/** A copy with more free blocks is rewritten. */
const MAX_USED_BY_LIVE = 1.5

const LARGE = 0x80
const SMALL_HEADER_BYTES = 3
const ITEMS_AT = 1
const USED_AT = 4
const LIVE_AT = 8
const CONTENT_AT = 12
const LONGEST_AT = 16
const DIRECTORIES_AT = 20
const LARGE_HEADER_BYTES = DIRECTORIES_AT + 2 * DIRECTORY_FIELDS_BYTES

/** Larger buffers are not kept. */
const MAX_KEPT_BYTES = 64 * 1024

/** Thrown by `Collection.edit`, before any change. */
export class NoRoomError extends Error {}

export class Collection {
  /** Whether the store could take this many more bytes. Asked before a large copy is made. */
  mayGrow: (bytes: number) => boolean = () => true
  /** Gets the bytes of a large collection before they change. */
  undoLog: UndoLog | null = null
  kind: CollectionKind = ValueKind.List
  isLarge = false
  /** The value is `buffer[start, end)`. Its first `used` bytes are in use. */
  buffer: Buffer = NO_BYTES
  start = 0
  end = 0
  used = 0
  /** Size of the header and of all blocks that are not free. */
  live = 0
  content = 0
  longest = 0
  /** Number of items of a small collection. */
  smallItems = 0
  /** All items, in their order. */
  readonly items: Sequence = new Sequence(this, DIRECTORIES_AT)
  /** The members of a large sorted set with their scores, by hash. */
  readonly members: Sequence = new Sequence(this, DIRECTORIES_AT + DIRECTORY_FIELDS_BYTES)
  #memory: Buffer | null = null
  #isCopied = false
  #isEdited = false
  #hasAllocated = false

  constructor() {
    this.members.isHashed = true
    this.members.hasValues = true
  }

  /** Reads the collection in `value[start, end)`, which stays valid until the store changes. */
  open(value: Buffer, start: number, end: number): this {
    this.buffer = value
    this.start = start
    this.end = end
    this.#isCopied = false
    this.#isEdited = false
    this.#hasAllocated = false
    this.#setKind(((value[start] as number) & ~LARGE) as CollectionKind)
    this.isLarge = ((value[start] as number) & LARGE) !== 0
    if (this.isLarge) {
      this.undoLog?.save(value, start, start + LARGE_HEADER_BYTES)
      this.used = uint32At(value, start + USED_AT)
      this.live = uint32At(value, start + LIVE_AT)
      this.content = uint32At(value, start + CONTENT_AT)
      this.longest = uint32At(value, start + LONGEST_AT)
    } else {
      this.used = end - start
      this.smallItems = value.readUInt16LE(start + ITEMS_AT)
    }
    return this
  }

  /** Begins an empty collection. */
  create(kind: CollectionKind): this {
    this.#setKind(kind)
    this.isLarge = false
    this.buffer = this.#copy
    this.start = 0
    this.end = this.#copy.length
    this.#isCopied = true
    this.#isEdited = false
    this.used = SMALL_HEADER_BYTES
    this.smallItems = 0
    return this
  }

  get length(): number {
    return this.items.length
  }

  /**
   * About the bytes that the next copy will add, if the last command has taken unused ones, and a
   * quarter of them is gone. Else 0.
   */
  get growthBytes(): number {
    if (!this.#hasAllocated || this.#isCopied) return 0
    const bytes = this.end - this.start
    const spare = this.#wantedSpare
    return bytes - this.used > 0.75 * spare ? 0 : Math.min(spare, MAX_COLLECTION_BYTES - bytes)
  }

  /** Whether the value is large, and in a buffer that nothing else uses. */
  get isLargeCopy(): boolean {
    return this.#isCopied && this.end - this.start >= LARGE_VALUE_BYTES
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
   * Must be called before the first change of a command, with the size of all items that the
   * command may add, and the number of those that may not fit into their leaves. `longest` is the
   * capacity of the longest leaf that it may divide. Cursors stay valid if `bytes` is 0. Further
   * calls have no effect.
   *
   * A collection that has changed in place must not grow before the next command: if the store then
   * refused the copy, it would keep half of the changes. It never refuses a smaller value.
   */
  edit(items: number, bytes: number, longest: number = this.longest): void {
    if (this.#isEdited) return
    this.#isEdited = true
    if (this.isLarge && !this.#isCopied) {
      const twice = this.kind === ValueKind.SortedSet ? this.members.spareFor(items, bytes, longest) : 0
      const blockBytes = this.items.spareFor(items, bytes, longest) + twice
      if (this.used + blockBytes <= this.end - this.start) return
      this.#checkGrowth()
      this.#moveToCopy(this.#capacityFor(this.used, blockBytes))
    }
    if (!this.#isCopied) this.#moveToCopy(this.used + (this.used >>> 1) + bytes + 2 * LEAF_BYTES)
    if (!this.isLarge && this.used + bytes > SMALL_BYTES) this.#enlarge()
  }

  /** Ends the changes. The value is `buffer[start, end)` afterwards. */
  finish(): void {
    const mostBytes = this.#isCopied ? MAX_COLLECTION_BYTES : this.end - this.start
    if (this.isLarge && this.content < SHRUNK_BYTES) this.#shrink()
    if (!this.isLarge) {
      this.buffer[this.start] = this.kind
      this.buffer.writeUInt16LE(this.smallItems, this.start + ITEMS_AT)
      this.end = this.start + this.used
      return
    }
    if (this.#isSparse) this.#rewrite()
    const { buffer, start } = this
    buffer[start] = this.kind | LARGE
    putUint32(buffer, start + USED_AT, this.used)
    putUint32(buffer, start + LIVE_AT, this.live)
    putUint32(buffer, start + CONTENT_AT, this.content)
    putUint32(buffer, start + LONGEST_AT, this.longest)
    if (!this.#isCopied) return
    // Unused bytes never exceed the limit. It would then depend on the sizes at which a collection
    // was copied, and an import could not rebuild it.
    const spare = Math.max(0, Math.min(this.#wantedSpare, mostBytes - this.used))
    this.#ensure(spare)
    this.end = this.used + spare
    this.buffer.fill(0, this.used, this.end)
  }

  /** Makes sure that a small collection has room for `bytes` more. */
  reserve(bytes: number): void {
    if (!this.isLarge) this.#ensure(bytes)
  }

  /** Returns the position of a new block. */
  allocate(bytes: number): number {
    const at = this.used
    this.#ensure(bytes)
    this.undoLog?.save(this.buffer, this.start + at, this.start + at + bytes)
    this.buffer.fill(0, this.start + at, this.start + at + bytes)
    this.#hasAllocated = true
    this.used += bytes
    this.live += bytes
    return at
  }

  allocateLeaf(capacity: number): number {
    this.longest = Math.max(this.longest, capacity)
    return this.allocate(capacity)
  }

  free(bytes: number): void {
    this.live -= bytes
  }

  /** Without this check, each command that a full store refuses would copy the whole value. */
  #checkGrowth(): void {
    const bytes = this.end - this.start
    const isRewritten = this.used > MAX_USED_BY_LIVE * this.live
    const growth = Math.min(this.used + this.#wantedSpare, MAX_COLLECTION_BYTES) - bytes
    if (!isRewritten && growth > MAX_KEPT_BYTES && !this.mayGrow(growth)) throw new NoRoomError()
  }

  /** Whether the value should be rewritten, to become smaller. */
  get #isSparse(): boolean {
    if (this.#hasEmptyLeaves) return true
    if (this.#isCopied) return this.used > Math.min(MAX_USED_BY_LIVE * this.live, MAX_COLLECTION_BYTES)
    return this.end - this.start > 2 * this.live + this.#wantedSpare
  }

  /** The unused bytes at the end of a copy. */
  get #wantedSpare(): number {
    return this.live < SPARE_FROM_BYTES ? 0 : (this.live >>> 2) + LEAF_BYTES + Math.min(this.longest, this.live)
  }

  /** Whether the leaves are nearly empty. After a rewrite, they are filled to a third or more. */
  get #hasEmptyLeaves(): boolean {
    return this.live > 4 * (this.content + LEAF_BYTES)
  }

  #setKind(kind: CollectionKind): void {
    this.kind = kind
    this.items.isHashed = kind === ValueKind.Set || kind === ValueKind.Hash
    this.items.hasValues = kind !== ValueKind.List && kind !== ValueKind.Set
  }

  #ensure(bytes: number): void {
    if (this.start + this.used + bytes <= this.end) return
    const larger = Buffer.allocUnsafeSlow(2 * (this.used + bytes))
    this.buffer.copy(larger, 0, this.start, this.start + this.used)
    this.items.relocate(-this.start)
    this.members.relocate(-this.start)
    this.#use(larger)
  }

  #use(buffer: Buffer): void {
    this.buffer = buffer
    this.start = 0
    this.end = buffer.length
    this.#isCopied = true
  }

  /**
   * The size of a buffer for a large collection with `usedBytes`, new blocks and its unused bytes.
   * It is tight, so that the store can keep the buffer (`model/large-value.ts`).
   */
  #capacityFor(usedBytes: number, blockBytes: number): number {
    const wanted = usedBytes + this.#wantedSpare + blockBytes + (blockBytes >>> 2)
    if (wanted < LARGE_VALUE_BYTES) return wanted
    return Math.min(wanted, Math.max(MAX_COLLECTION_BYTES, usedBytes + blockBytes)) + RECORD_ROOM_BYTES
  }

  #moveToCopy(needed: number): void {
    const { buffer, start, used } = this
    this.#use(needed > MAX_KEPT_BYTES ? Buffer.allocUnsafeSlow(needed) : this.#copy)
    copyBytes(buffer, start, start + used, this.buffer, 0)
    this.items.relocate(-start)
    this.members.relocate(-start)
  }

  /** Copies a large collection without its free blocks. */
  #rewrite(): void {
    const { buffer, start, live } = this
    this.#use(Buffer.allocUnsafeSlow(this.#capacityFor(live, (live >>> 5) + 4 * LEAF_BYTES)))
    this.#clear()
    this.items.copyFrom(buffer, start)
    if (this.kind === ValueKind.SortedSet) this.members.copyFrom(buffer, start)
  }

  #clear(): void {
    this.used = LARGE_HEADER_BYTES
    this.live = LARGE_HEADER_BYTES
    this.content = 0
    this.longest = 0
    this.buffer.fill(0, 0, LARGE_HEADER_BYTES)
  }

  /** Gives a small collection directories. */
  #enlarge(): void {
    const small = Buffer.from(this.buffer.subarray(SMALL_HEADER_BYTES, this.used))
    const items = this.smallItems
    this.isLarge = true
    this.#clear()
    this.items.create(small, 0, small.length, items)
    if (this.kind !== ValueKind.SortedSet) return
    this.members.create(NO_BYTES, 0, 0, 0)
    for (let more = this.items.first(); more; more = this.items.next()) {
      const { at, itemBytes } = this.items
      const item = Buffer.from(this.buffer.subarray(at, at + itemBytes))
      this.members.add(item, 0, itemBytes)
    }
  }

  #shrink(): void {
    const small = Buffer.allocUnsafe(SMALL_BYTES)
    const items = this.length
    const end = this.items.copyItemsTo(small, SMALL_HEADER_BYTES)
    this.#use(this.#copy)
    this.isLarge = false
    this.smallItems = items
    this.used = end
    small.copy(this.buffer, 0, 0, end)
  }
}
