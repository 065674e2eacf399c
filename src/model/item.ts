/**
 * Item: a key, a value and a version, the common part of `Entry` and `Operation`. An item refers to
 * bytes that it does not own, and is reused.
 */

import { NO_BYTES } from '../lib/bytes.ts'
import { type CodeOf, codes } from '../lib/codes.ts'

/** The type of the value. */
export const ValueKind = codes('ValueKind', {
  String: 0,
  Json: 1,
  /**
   * This kind and the following ones are collections. `collections/collection.ts` describes their
   * format.
   */
  List: 2,
  Set: 3,
  Hash: 4,
  SortedSet: 5,
  Stream: 6,
})
export type ValueKind = CodeOf<typeof ValueKind>

export type CollectionKind =
  | typeof ValueKind.List
  | typeof ValueKind.Set
  | typeof ValueKind.Hash
  | typeof ValueKind.SortedSet
  | typeof ValueKind.Stream

export function isCollection(kind: ValueKind): kind is CollectionKind {
  return kind >= ValueKind.List
}

export abstract class Item {
  key: Buffer = NO_BYTES
  keyStart = 0
  keyEnd = 0
  value: Buffer = NO_BYTES
  valueStart = 0
  valueEnd = 0
  kind: ValueKind = ValueKind.String
  /**
   * The version of the item: timestamp, counter, and the member that wrote it. With these fields,
   * an `Item` can be used as a `Version`.
   */
  ms = 0
  counter = 0
  writer = ''
  /**
   * The tags, encoded as in `tags.ts`. If `tagsLength` is 0, do not read `tags`: the buffer is left
   * over from an earlier use and may have been freed. Collections and tombstones have no tags.
   */
  tags: Buffer = NO_BYTES
  tagsStart = 0
  tagsLength = 0

  /** The size of key, value and tags together. */
  get bytes(): number {
    return this.keyEnd - this.keyStart + this.valueEnd - this.valueStart + this.tagsLength
  }

  setKey(bytes: Buffer, start: number = 0, end: number = bytes.length): this {
    this.key = bytes
    // `| 0` keeps V8 from storing the positions of all items as doubles.
    this.keyStart = start | 0
    this.keyEnd = end | 0
    return this
  }

  setValue(bytes: Buffer, start: number = 0, end: number = bytes.length): this {
    this.value = bytes
    this.valueStart = start | 0
    this.valueEnd = end | 0
    return this
  }

  setTags(bytes: Buffer, start: number = 0, length: number = bytes.length): this {
    this.tags = bytes
    this.tagsStart = start
    this.tagsLength = length
    return this
  }

  /** Sets the tags to a copy of the tags of `item`, which may be this item itself. */
  copyTags(item: Item): this {
    return this.setTags(item.copyOfTags())
  }

  copyOfTags(): Buffer {
    const { tags, tagsStart, tagsLength } = this
    return tagsLength === 0 ? NO_BYTES : Buffer.from(tags.subarray(tagsStart, tagsStart + tagsLength))
  }

  setVersion(ms: number, counter: number, writer: string): this {
    this.ms = ms
    this.counter = counter
    this.writer = writer
    return this
  }

  /** Returns the key as a view, without a copy. */
  keyBytes(): Buffer {
    return this.key.subarray(this.keyStart, this.keyEnd)
  }

  valueBytes(): Buffer {
    return this.value.subarray(this.valueStart, this.valueEnd)
  }
}
