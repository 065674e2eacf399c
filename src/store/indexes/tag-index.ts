/**
 * Tag index: finds the entries with a tag without examining many others.
 *
 * It is a hash table with a fixed number of buckets. A bucket is a doubly linked list of records,
 * which have a link of three words for each of their tags: the bucket, and both neighbours. The
 * table is created for the first entry with tags, and takes 0.1 % in addition to the memory limit.
 */
import assert from 'node:assert/strict'
import type { Entry } from '../../model/entry.ts'
import { hashTags, MAX_TAGS } from '../../model/tags.ts'
import { type RecordLayout, TAG_LINK_WORDS } from '../memory/record-layout.ts'

/** Memory of the store for each bucket. Higher: more entries with other tags are examined. */
const BYTES_PER_BUCKET = 4096
const MIN_BUCKETS = 64

const NEXT = 1
const PREVIOUS = 2
/** The bucket of an unused link. A record is only once in a list, whatever its tags are. */
const NO_BUCKET = 0xffffffff

export class TagIndex {
  readonly #records: RecordLayout
  readonly #buckets: number
  #heads = new Uint32Array(0)
  readonly #hashes = new Float64Array(MAX_TAGS)
  /** The list that is being read, and its next entry. */
  #bucket = NO_BUCKET
  #cursor = 0

  constructor(records: RecordLayout, arenaBytes: number) {
    this.#records = records
    this.#buckets = Math.max(MIN_BUCKETS, Math.floor(arenaBytes / BYTES_PER_BUCKET))
  }

  /** Whether `begin` was called, and neither the end of its list nor `clear` has followed. */
  get isReading(): boolean {
    return this.#bucket !== NO_BUCKET
  }

  /** Begins to read the entries that have a tag now, and some others. */
  begin(hash: number): void {
    this.#bucket = this.#bucketOf(hash)
    this.#cursor = this.#heads[this.#bucket] ?? 0
  }

  /** The next entry after `begin`, or 0 at the end. Entries may be removed and moved meanwhile. */
  next(): number {
    const address = this.#cursor
    if (address === 0) this.#bucket = NO_BUCKET
    else this.#cursor = this.#records.wordsOf(address)[this.#linkOf(address, this.#bucket) + NEXT] as number
    return address
  }

  /** `entry` is the content of the record. */
  add(address: number, entry: Entry): void {
    if (this.#heads.length === 0) this.#heads = new Uint32Array(this.#buckets)
    const words = this.#records.wordsOf(address)
    const count = hashTags(entry, this.#hashes)
    for (let i = 0, link = this.#records.firstTagLink(address); i < count; i++, link += TAG_LINK_WORDS) {
      const bucket = this.#bucketOf(this.#hashes[i] as number)
      const head = this.#heads[bucket] as number
      words[link] = head === address ? NO_BUCKET : bucket
      if (head === address) continue
      this.#join(bucket, address, head)
      this.#join(bucket, 0, address)
    }
  }

  /** Removes a record from its lists. `copy` takes its place, unless it is 0. */
  remove(address: number, copy: number = 0): void {
    const words = this.#records.wordsOf(address)
    const count = this.#records.tagCount(address)
    for (let i = 0, link = this.#records.firstTagLink(address); i < count; i++, link += TAG_LINK_WORDS) {
      const bucket = words[link] as number
      if (bucket === NO_BUCKET) continue
      const next = words[link + NEXT] as number
      const successor = copy === 0 ? next : copy
      this.#join(bucket, words[link + PREVIOUS] as number, successor)
      if (copy !== 0) this.#join(bucket, copy, next)
      if (bucket === this.#bucket && address === this.#cursor) this.#cursor = successor
    }
  }

  clear(): void {
    if (this.#heads.length > 0) this.#heads = new Uint32Array(0)
    this.#bucket = NO_BUCKET
  }

  /** Makes two records neighbours. 0 is an end of the list. */
  #join(bucket: number, first: number, second: number): void {
    if (first === 0) this.#heads[bucket] = second
    else this.#records.wordsOf(first)[this.#linkOf(first, bucket) + NEXT] = second
    if (second !== 0) this.#records.wordsOf(second)[this.#linkOf(second, bucket) + PREVIOUS] = first
  }

  #linkOf(address: number, bucket: number): number {
    const words = this.#records.wordsOf(address)
    const first = this.#records.firstTagLink(address)
    const end = first + TAG_LINK_WORDS * this.#records.tagCount(address)
    for (let link = first; link < end; link += TAG_LINK_WORDS) if (words[link] === bucket) return link
    return assert.fail('a record is in the list of a tag that it does not have')
  }

  #bucketOf(hash: number): number {
    return (hash >>> 0) % this.#buckets
  }
}
