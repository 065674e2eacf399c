/**
 * Groups: the consumer groups of a stream, as items between its head and its nodes. Groups and
 * consumers have numbers, so the size of a pending entry does not depend on their names.
 *
 *     section    key               value
 *     Group      name              number | last delivered ID | f64 entries read | u32 pending
 *     Name       group | name      number of the consumer
 *     Consumer   consumer          f64 seen | f64 active | u32 pending | name
 *     Pending    group | ID        consumer | f64 delivered | f64 deliveries
 *     Owned      consumer | ID     empty
 *
 * Each lookup and each change costs O(log N). All methods move the cursor of the stream, and return
 * copies. Methods that change something must follow `Collection.edit`.
 */
import { ByteReader, ByteWriter, compareBytes, NO_BYTES, startsWith } from '../../lib/bytes.ts'
import { budget, Cost } from '../../model/command-budget.ts'
import { STREAM_ID_BYTES } from '../../model/stream-id.ts'
import type { ItemBuffer } from '../bulk/item-buffer.ts'
import { stringEnd, writeString } from '../item-encoding.ts'
import { LOWEST_ID, Section, type Stream } from './stream.ts'

export interface Group {
  readonly name: Buffer
  readonly number: number
  lastId: Buffer
  /**
   * The group's read counter (`entries-read` in Redis): how many entries were ever added to the
   * stream up to the group's last delivered ID, including deleted ones. `UNKNOWN` if it cannot be
   * determined.
   */
  entriesRead: number
  pending: number
}

export interface Consumer {
  readonly name: Buffer
  readonly number: number
  /**
   * When the consumer last tried to read or claim, and when it last got an entry (or `UNKNOWN`).
   */
  seenMs: number
  activeMs: number
  pending: number
}

/** An entry that was delivered and is not acknowledged. The stream may no longer have it. */
export interface Pending {
  readonly id: Buffer
  /** The internal number that identifies the consumer to which the entry was delivered. */
  readonly consumer: number
  readonly deliveredMs: number
  readonly deliveries: number
}

export const UNKNOWN = -1
/**
 * The size of the two items that store a pending entry: one under its group, one under its
 * consumer.
 */
export const PENDING_BYTES = 72

/** Looking up one item takes about as long as reading this many in sequence. */
const ITEMS_PER_LOOKUP = 16
const NUMBER_BYTES = 6
const value = new ByteWriter()
const item = new ByteWriter()
const reader = new ByteReader(NO_BYTES)

/**
 * Returns an upper bound for the bytes that a new group or consumer with this name adds to the
 * stream.
 */
export function bytesForName(name: Buffer): number {
  return 64 + 2 * name.length
}

export class Groups {
  readonly #stream: Stream
  readonly #newItems: ItemBuffer | null

  /** For a stream that is being built, `newItems` takes the items in place of the collection. */
  constructor(stream: Stream, newItems: ItemBuffer | null = null) {
    this.#newItems = newItems
    this.#stream = stream
  }

  find(name: Buffer): Group | null {
    return this.#find(keyOf(Section.Group, null, name)) ? this.#readGroup() : null
  }

  /** Yields all groups in the order of their names. */
  *all(): Generator<Group, void, undefined> {
    for (const _ of this.#scan(keyOf(Section.Group, null))) yield this.#readGroup()
  }

  /** Creates a group. The caller must call `Stream.save` afterwards. */
  create(name: Buffer, lastId: Buffer, entriesRead: number, pending: number = 0): Group {
    const group = { name, number: this.#stream.nextNumber++, lastId, entriesRead, pending }
    this.#stream.groups++
    this.save(group)
    return group
  }

  save({ name, number, lastId, entriesRead, pending }: Group): void {
    value.u48(number).raw(lastId).f64(entriesRead).u32(pending)
    this.#put(keyOf(Section.Group, null, name))
  }

  /**
   * Removes a group with its consumers and pending entries. The caller must call `Stream.save`
   * afterwards.
   */
  destroy(group: Group): void {
    const numbers = this.#numbersOf(group).sort()
    this.#removeOfConsumers(Section.Owned, numbers, group.pending)
    this.#removeOfConsumers(Section.Consumer, numbers, numbers.length)
    this.#remove(keyOf(Section.Name, group.number), numbers.length)
    this.#remove(keyOf(Section.Pending, group.number), group.pending)
    this.#remove(keyOf(Section.Group, null, group.name))
    this.#stream.groups--
  }

  findConsumer(group: Group, name: Buffer): Consumer | null {
    return this.#find(keyOf(Section.Name, group.number, name)) ? this.consumer(this.#value().u48()) : null
  }

  /** Returns the consumer with this number, which must exist. */
  consumer(number: number): Consumer {
    budget.spend(Cost.record)
    this.#seek(keyOf(Section.Consumer, number))
    const value = this.#value()
    return { number, seenMs: value.f64(), activeMs: value.f64(), pending: value.u32(), name: copyOfRest(value) }
  }

  /** Yields the consumers of a group in the order of their names. */
  *consumersOf(group: Group): Generator<Consumer, void, undefined> {
    for (const number of this.#numbersOf(group)) yield this.consumer(number)
  }

  /** Counts the consumers of a group without reading them. O(their leaves). */
  countConsumers({ number }: Group): number {
    const { items } = this.#stream.collection
    this.#seek(keyOf(Section.Name, number))
    return items.countUntil(() => this.#seek(keyOf(Section.Name, number + 1)))
  }

  /**
   * Returns the consumers that have pending entries, in the order of their names. Reads either the
   * consumers or the pending entries of the group, whichever is cheaper.
   */
  ownersOf(group: Group): Iterable<Consumer> {
    if (group.pending > ITEMS_PER_LOOKUP * this.countConsumers(group))
      return this.consumersOf(group).filter(({ pending }) => pending > 0)
    const numbers = new Set<number>()
    for (const _ of this.#scan(keyOf(Section.Pending, group.number))) numbers.add(this.#value().u48())
    budget.spend(numbers.size * Math.log2(numbers.size + 1) * 2 * Cost.probe)
    return Array.from(numbers, (number) => this.consumer(number)).sort((a, b) => a.name.compare(b.name))
  }

  /** Creates a consumer. The caller must call `Stream.save` afterwards. */
  createConsumer(
    group: Group,
    name: Buffer,
    seenMs: number,
    activeMs: number = UNKNOWN,
    pending: number = 0,
  ): Consumer {
    const consumer = { name, number: this.#stream.nextNumber++, seenMs, activeMs, pending }
    value.u48(consumer.number)
    this.#put(keyOf(Section.Name, group.number, name))
    this.saveConsumer(consumer)
    return consumer
  }

  saveConsumer({ name, number, seenMs, activeMs, pending }: Consumer): void {
    value.f64(seenMs).f64(activeMs).u32(pending).raw(name)
    this.#put(keyOf(Section.Consumer, number))
  }

  /**
   * Removes a consumer and its pending entries. To find these entries, scans the group's pending
   * entries from the first one that the consumer owns to the last one that it owns.
   */
  deleteConsumer(group: Group, consumer: Consumer): void {
    const { buffer, items } = this.#stream.collection
    const [first] = this.idsOf(consumer)
    this.#seek(keyOf(Section.Pending, group.number, first))
    items.removeWhere(
      consumer.pending,
      (at) => buffer.readUIntBE(stringEnd(buffer, at) + 1, NUMBER_BYTES) === consumer.number,
    )
    this.#remove(keyOf(Section.Owned, consumer.number), consumer.pending)
    this.#remove(keyOf(Section.Consumer, consumer.number))
    this.#remove(keyOf(Section.Name, group.number, consumer.name))
    group.pending -= consumer.pending
    this.save(group)
  }

  findPending(group: Group, id: Buffer): Pending | null {
    return this.#find(keyOf(Section.Pending, group.number, id)) ? this.#readPending() : null
  }

  /** Returns the pending entry with the highest ID. The group must have a pending entry. */
  lastPending(group: Group): Pending {
    this.#seek(keyOf(Section.Pending, group.number + 1))
    this.#stream.collection.items.previous()
    return this.#readPending()
  }

  /**
   * Yields the pending entries of a group, starting at the ID `from`. The caller may move the
   * stream's cursor during the iteration.
   */
  *pendingOf(group: Group, from: Buffer = LOWEST_ID): Generator<Pending, void, undefined> {
    for (const _ of this.#scan(keyOf(Section.Pending, group.number), from)) yield this.#readPending()
  }

  /** Yields the IDs of one consumer's pending entries, from an ID on. */
  *idsOf({ number }: Consumer, from: Buffer = LOWEST_ID): Generator<Buffer, void, undefined> {
    for (const _ of this.#scan(keyOf(Section.Owned, number), from)) yield this.#idOfKey()
  }

  /**
   * Adds (`before` is null), changes or removes (`after` is null) a pending entry. The caller
   * updates the counts of the group and its consumers.
   */
  changePending(group: Group, before: Pending | null, after: Pending | null): void {
    if (before !== null && before.consumer !== after?.consumer)
      this.#remove(keyOf(Section.Owned, before.consumer, before.id))
    if (after === null) {
      if (before !== null) this.#remove(keyOf(Section.Pending, group.number, before.id))
      return
    }
    if (before?.consumer !== after.consumer) this.#put(keyOf(Section.Owned, after.consumer, after.id))
    value.u48(after.consumer).f64(after.deliveredMs).f64(after.deliveries)
    this.#put(keyOf(Section.Pending, group.number, after.id))
  }

  /** Returns the numbers of a group's consumers, in the order of their names. */
  #numbersOf(group: Group): Float64Array {
    const numbers = budget.doubles(this.countConsumers(group))
    let i = 0
    for (const _ of this.#scan(keyOf(Section.Name, group.number))) numbers[i++] = this.#value().u48()
    return numbers
  }

  /** Removes the `count` items that some consumers have in a section. `numbers` must be sorted. */
  #removeOfConsumers(section: Section, numbers: Float64Array, count: number): void {
    if (count === 0) return
    const { buffer, items } = this.#stream.collection
    let i = 0
    this.#seek(keyOf(section, numbers[0] as number))
    items.removeWhere(count, (at) => {
      // The number follows the length of the key and the section.
      const number = buffer.readUIntBE(at + 2, NUMBER_BYTES)
      while ((numbers[i] as number) < number) i++
      return numbers[i] === number
    })
  }

  #readGroup(): Group {
    budget.spend(2 * Cost.record)
    const { buffer, items } = this.#stream.collection
    const value = this.#value()
    return {
      name: Buffer.from(buffer.subarray(items.keyStart + 1, items.keyEnd)),
      number: value.u48(),
      lastId: Buffer.from(value.raw(STREAM_ID_BYTES)),
      entriesRead: value.f64(),
      pending: value.u32(),
    }
  }

  #readPending(): Pending {
    const value = this.#value()
    return { id: this.#idOfKey(), consumer: value.u48(), deliveredMs: value.f64(), deliveries: value.f64() }
  }

  #idOfKey(): Buffer {
    budget.spend(Cost.record)
    const { buffer, items } = this.#stream.collection
    return Buffer.from(buffer.subarray(items.keyEnd - STREAM_ID_BYTES, items.keyEnd))
  }

  #value(): ByteReader {
    const { buffer, items } = this.#stream.collection
    return reader.over(buffer, items.valueStart, items.valueEnd)
  }

  /**
   * Moves the cursor to each item whose key starts with `prefix`, and yields there. The first key
   * that is considered is `prefix` followed by `from`.
   */
  *#scan(prefix: Buffer, from: Buffer = NO_BYTES): Generator<void, void, undefined> {
    const { buffer, items } = this.#stream.collection
    let more = this.#seek(Buffer.concat([prefix, from]))
    for (; more && startsWith(buffer, items.keyStart, items.keyEnd, prefix); more = items.next()) {
      const { at, keyStart, keyEnd } = items
      budget.spend(2 * Cost.probe)
      yield
      // Restore the cursor if the caller has moved it. Comparing the position `at` is not enough to
      // detect a move, so compare `keyStart` too. If another leaf lies directly before this item in
      // memory, a cursor at the end of that leaf has the same `at`.
      if (items.at !== at || items.keyStart !== keyStart) this.#seek(buffer.subarray(keyStart, keyEnd))
    }
  }

  /** Moves the cursor to the first item whose key is at or above `key`. */
  #seek(key: Buffer): boolean {
    const { buffer, items } = this.#stream.collection
    return items.seekFirst(() => compareBytes(buffer, items.keyStart, items.keyEnd, key, 0, key.length) < 0)
  }

  #find(key: Buffer): boolean {
    return this.#seek(key) && this.#stream.collection.items.hasKey(key, 0, key.length)
  }

  /**
   * Stores an item with this key. The caller must first have written the item's value to the
   * module-level writer `value`, which is then emptied.
   */
  #put(key: Buffer): void {
    try {
      budget.spend(Cost.change)
      writeString(item, key)
      writeString(item, value.buffer, 0, value.length)
      if (this.#newItems !== null) this.#newItems.addEncoded(item.buffer, 0, item.length)
      else if (this.#find(key)) this.#stream.collection.items.replace(item.buffer, 0, item.length)
      else this.#stream.collection.items.insert(item.buffer, 0, item.length)
    } finally {
      value.recycle()
      item.recycle()
    }
  }

  /** Removes `count` consecutive items, starting at the first whose key is at or above `key`. */
  #remove(key: Buffer, count: number = 1): void {
    this.#seek(key)
    this.#stream.collection.items.remove(count)
  }
}

function keyOf(section: Section, number: number | null, rest: Buffer = NO_BYTES): Buffer {
  const restAt = number === null ? 1 : 1 + NUMBER_BYTES
  const key = Buffer.allocUnsafe(restAt + rest.length)
  key[0] = section
  if (number !== null) key.writeUIntBE(number, 1, NUMBER_BYTES)
  key.set(rest, restAt)
  return key
}

function copyOfRest(value: ByteReader): Buffer {
  return Buffer.from(value.raw(value.remaining))
}
