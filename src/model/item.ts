/**
 * Item: a key, a value and a version, the common part of `Entry` and `Operation`. It refers to
 * bytes that somebody else owns, and is reused.
 */
import { NO_BYTES } from '../lib/bytes.ts'

/** The type of the value. */
export const VALUE_STRING = 0
export const VALUE_JSON = 1
/** Collections. `collections/collection.ts` describes their values. */
export const VALUE_LIST = 2
export const VALUE_SET = 3
export const VALUE_HASH = 4
export const VALUE_SORTED_SET = 5
export type CollectionKind = typeof VALUE_LIST | typeof VALUE_SET | typeof VALUE_HASH | typeof VALUE_SORTED_SET
export type ValueKind = typeof VALUE_STRING | typeof VALUE_JSON | CollectionKind

export function isCollection(kind: ValueKind): kind is CollectionKind {
  return kind >= VALUE_LIST
}

export abstract class Item {
  key: Buffer = NO_BYTES
  keyStart = 0
  keyEnd = 0
  value: Buffer = NO_BYTES
  valueStart = 0
  valueEnd = 0
  kind: ValueKind = VALUE_STRING
  /** The version (see `version.ts`). An `Item` is a `Version`. */
  ms = 0
  counter = 0
  writer = ''
  /** A list of `tags.ts`, unless its length is 0. Collections and tombstones have none. */
  tags: Buffer = NO_BYTES
  tagsStart = 0
  tagsLength = 0

  /** Size of key, value and tags. */
  get bytes(): number {
    return this.keyEnd - this.keyStart + this.valueEnd - this.valueStart + this.tagsLength
  }

  setKey(bytes: Buffer, start: number = 0, end: number = bytes.length): this {
    this.key = bytes
    this.keyStart = start
    this.keyEnd = end
    return this
  }

  setValue(bytes: Buffer, start: number = 0, end: number = bytes.length): this {
    this.value = bytes
    this.valueStart = start
    this.valueEnd = end
    return this
  }

  setTags(bytes: Buffer, start: number = 0, length: number = bytes.length): this {
    this.tags = bytes
    this.tagsStart = start
    this.tagsLength = length
    return this
  }

  /** Sets the tags to a copy of those of an item, which may be this one. */
  copyTags({ tags, tagsStart, tagsLength }: Item): this {
    return this.setTags(tagsLength === 0 ? NO_BYTES : Buffer.from(tags.subarray(tagsStart, tagsStart + tagsLength)))
  }

  setVersion(ms: number, counter: number, writer: string): this {
    this.ms = ms
    this.counter = counter
    this.writer = writer
    return this
  }

  /** A view, valid as long as the bytes. */
  keyBytes(): Buffer {
    return this.key.subarray(this.keyStart, this.keyEnd)
  }

  valueBytes(): Buffer {
    return this.value.subarray(this.valueStart, this.valueEnd)
  }
}
