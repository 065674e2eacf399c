/**
 * Stream: the entries of a stream in a collection. Its items are in the order of their keys, whose
 * first byte is a `Section`.
 *
 *     Head   no further key   highest ID so far | highest deleted ID | f64 entries ever added |
 *                             u32 entries | u32 their plain sizes | u32 groups | u48 next number
 *     ...    see `groups.ts`
 *     Node   base ID          see `node.ts`
 *
 * Because of the head, a stream without entries still exists, as in Redis, and never repeats an ID.
 * Methods that change the stream must follow `Collection.edit`, and `save` must follow them.
 */
import { ByteReader, ByteWriter, compareBytes, copyBytes } from '../../lib/bytes.ts'
import { type CodeOf, codes } from '../../lib/codes.ts'
import { STREAM_ID_BYTES } from '../../model/stream-id.ts'
import { type Collection, MAX_COLLECTION_BYTES } from '../collection.ts'
import { writeString } from '../item-encoding.ts'
import { plainBytesOf, StreamNode, writeNode } from './node.ts'

export const Section = codes('Section', { Head: 0, Group: 1, Name: 2, Consumer: 3, Pending: 4, Owned: 5, Node: 255 })
export type Section = CodeOf<typeof Section>

/**
 * The limit for the uncompressed size of all entries of a stream. It is needed because replies and
 * exports are uncompressed (they repeat the field names in each entry), and must fit into one
 * message. It is 2 MiB below the size limit for collections, so that a stream reaches this limit
 * first despite the overhead of storing its entries.
 */
export const MAX_PLAIN_BYTES: number = MAX_COLLECTION_BYTES - 2 * 1024 * 1024
/** An upper bound for the size of the head, the item with the counters of a stream. */
export const HEAD_BYTES = 64
export const LOWEST_ID: Buffer = Buffer.alloc(STREAM_ID_BYTES)

const HEAD_KEY = Buffer.of(Section.Head)
const EMPTY_HEAD = Buffer.alloc(HEAD_BYTES)
const head = new ByteReader(EMPTY_HEAD)
const nodeKey = Buffer.alloc(1 + STREAM_ID_BYTES, Section.Node)
const value = ByteWriter.scratch()
const item = ByteWriter.scratch()

export class Stream {
  /** The cursor at the current entry. */
  readonly entry: StreamNode = new StreamNode()
  /** The highest ID that the stream has ever had. */
  readonly lastId: Buffer = Buffer.alloc(STREAM_ID_BYTES)
  /** The highest ID of an entry that was deleted with XDEL. Trimming does not change it. */
  readonly maxDeletedId: Buffer = Buffer.alloc(STREAM_ID_BYTES)
  entriesAdded = 0
  length = 0
  plainBytes = 0
  groups = 0
  /** The number that the next new group or consumer gets. */
  nextNumber = 0
  collection!: Collection

  open(collection: Collection): this {
    const { buffer, items } = collection
    if (items.first()) head.over(buffer, items.valueStart, items.valueEnd)
    else head.over(EMPTY_HEAD, 0, HEAD_BYTES)
    this.collection = collection
    copyBytes(head.buffer, head.skip(STREAM_ID_BYTES), head.at, this.lastId, 0)
    copyBytes(head.buffer, head.skip(STREAM_ID_BYTES), head.at, this.maxDeletedId, 0)
    this.entriesAdded = head.f64()
    this.length = head.u32()
    this.plainBytes = head.u32()
    this.groups = head.u32()
    this.nextNumber = head.u48()
    return this
  }

  /** Writes the IDs and counters of this object to the head, the first item of the collection. */
  save(): void {
    const { items } = this.collection
    this.encodeHead()
    if (items.first() && this.#section === Section.Head) items.replace(item.buffer, 0, item.length)
    else items.insert(item.buffer, 0, item.length)
  }

  /** Encodes the head as an item. The writer is reused by the next call. */
  encodeHead(): ByteWriter {
    value.reset()
    value.raw(this.lastId).raw(this.maxDeletedId).f64(this.entriesAdded)
    value.u32(this.length).u32(this.plainBytes).u32(this.groups).u48(this.nextNumber)
    encodeItem(HEAD_KEY)
    return item
  }

  /** The number of nodes that hold the entries. Moves the cursor. O(leaves). */
  get nodes(): number {
    return this.first() ? this.collection.length - this.collection.items.index : 0
  }

  first(): boolean {
    return this.seek(LOWEST_ID)
  }

  /**
   * Moves the cursor to the first entry whose ID is at least `id`. Returns false if there is none.
   * O(log N).
   */
  seek(id: Buffer): boolean {
    if (!this.#seekNode(id) && !this.#nextNode()) return false
    while (this.next()) if (compareIds(this.entry.id, id) >= 0) return true
    return false
  }

  seekAfter(id: Buffer): boolean {
    return this.seek(id) && (compareIds(this.entry.id, id) > 0 || this.next())
  }

  /** Moves to the entry with this ID, if there is one. */
  find(id: Buffer): boolean {
    return this.seek(id) && compareIds(this.entry.id, id) === 0
  }

  next(): boolean {
    return this.entry.next() || (this.#nextNode() && this.entry.next())
  }

  /**
   * Moves the cursor backwards, starting at the last entry whose ID is at most `id`. Calls `visit`
   * at each entry until it returns false.
   */
  visitBackwards(id: Buffer, visit: () => boolean): void {
    const { entry } = this
    for (let more = this.#seekNode(id); more; more = this.collection.items.previous() && this.#openNode()) {
      const positions: number[] = []
      while (entry.next() && compareIds(entry.id, id) <= 0) positions.push(entry.at)
      for (const at of positions.reverse()) {
        entry.moveTo(at)
        if (!visit()) return
      }
    }
  }

  /** Adds an entry after all others. `fields` has its names and values as strings. */
  append(id: Buffer, fields: Buffer): void {
    const { items } = this.collection
    value.reset()
    if (this.length > 0 && items.last() && this.#openNode() && this.entry.writeWith(value, id, fields))
      this.#replaceNode()
    else {
      writeNode(value, id, fields)
      id.copy(nodeKey, 1)
      encodeItem(nodeKey)
      items.end()
      items.insert(item.buffer, 0, item.length)
      value.recycle()
      item.recycle()
    }
    this.length++
    this.entriesAdded++
    this.plainBytes += plainBytesOf(fields)
  }

  /** Removes the entry at the cursor. */
  remove(): void {
    if (compareIds(this.entry.id, this.maxDeletedId) > 0) this.entry.id.copy(this.maxDeletedId)
    if (this.entry.entries > 1) this.#removeInNode(1)
    else {
      this.length--
      this.plainBytes -= this.entry.plainBytes
      this.collection.items.remove()
    }
  }

  /**
   * Returns how much removing the first `count` entries would free. `bytes` is a lower bound for
   * the freed memory, and `plainBytes` is the uncompressed size of these entries.
   */
  sizeOfFirst(count: number): { readonly bytes: number; readonly plainBytes: number } {
    const { entry } = this
    const { rest, bytes, plainBytes } = this.#skipNodes(count)
    if (rest === 0) return { bytes, plainBytes }
    const { valueStart, valueEnd } = this.collection.items
    value.reset()
    entry.next()
    const more = entry.writeWithout(value, rest)
    return { bytes: bytes + valueEnd - valueStart - value.length, plainBytes: plainBytes + more }
  }

  /** Removes the first `count` entries, which must exist. */
  removeFirst(count: number): void {
    if (count === 0) return
    const { nodes, rest, plainBytes } = this.#skipNodes(count)
    if (nodes > 0) {
      this.first()
      this.collection.items.remove(nodes)
      this.length -= count - rest
      this.plainBytes -= plainBytes
    }
    if (rest > 0 && this.first()) this.#removeInNode(rest)
  }

  /**
   * Moves the cursor past the nodes (blocks of entries) that lie completely within the first
   * `count` entries. Returns the number and the sizes of these nodes. `rest` is how many of the
   * `count` entries lie in the following node.
   */
  #skipNodes(count: number): { nodes: number; rest: number; bytes: number; plainBytes: number } {
    const { entry } = this
    const sum = { nodes: 0, rest: count, bytes: 0, plainBytes: 0 }
    this.#seekNode(LOWEST_ID)
    while (sum.rest > 0 && this.#nextNode() && entry.entries <= sum.rest) {
      sum.nodes++
      sum.rest -= entry.entries
      sum.bytes += this.collection.items.itemBytes
      sum.plainBytes += entry.plainBytes
    }
    return sum
  }

  #removeInNode(count: number): void {
    value.reset()
    this.plainBytes -= this.entry.writeWithout(value, count)
    this.length -= count
    this.#replaceNode()
  }

  #replaceNode(): void {
    const { buffer, items } = this.collection
    copyBytes(buffer, items.keyStart, items.keyEnd, nodeKey, 0)
    encodeItem(nodeKey)
    items.replace(item.buffer, 0, item.length)
  }

  /**
   * Opens the node (block of entries) in which `id` belongs: the last one whose base ID is at most
   * `id`. If there is none, moves to the item before all nodes and returns false.
   */
  #seekNode(id: Buffer): boolean {
    const { buffer, items } = this.collection
    copyBytes(id, 0, STREAM_ID_BYTES, nodeKey, 1)
    items.seekFirst(() => compareBytes(buffer, items.keyStart, items.keyEnd, nodeKey, 0, nodeKey.length) <= 0)
    return items.previous() && this.#openNode()
  }

  #nextNode(): boolean {
    return this.length > 0 && this.collection.items.next() && this.#openNode()
  }

  #openNode(): boolean {
    const { buffer, items } = this.collection
    if (this.#section !== Section.Node) return false
    this.entry.open(buffer, items.keyStart + 1, items.valueStart, items.valueEnd)
    return true
  }

  get #section(): number | undefined {
    return this.collection.buffer[this.collection.items.keyStart]
  }
}

export function compareIds(one: Buffer, other: Buffer): number {
  return compareBytes(one, 0, STREAM_ID_BYTES, other, 0, STREAM_ID_BYTES)
}

/**
 * Encodes a key and a value as one item, into the module's scratch writer `item`. The value is what
 * the caller has written to the scratch writer `value`.
 */
function encodeItem(key: Buffer): void {
  item.reset()
  writeString(item, key)
  writeString(item, value.buffer, 0, value.length)
}
