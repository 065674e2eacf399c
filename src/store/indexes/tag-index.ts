/**
 * Tag index: finds the entries with a tag without examining many others.
 *
 * It is a hash table with a fixed number of buckets. A bucket is a doubly linked list of records.
 * For each of its tags, a record has a link of three words: the bucket, the next record and the
 * previous record. The table is created when the first entry with tags is stored. Its size is 0.1 %
 * of the memory limit, and does not count against that limit.
 */
import assert from 'node:assert/strict'
import type { Entry } from '../../model/entry.ts'
import { hashTags, MAX_TAGS } from '../../model/tags.ts'
import { type RecordLayout, TAG_LINK_WORDS } from '../memory/record-layout.ts'

/**
 * The hash table of tags has one bucket for this many bytes of the store. With a higher value, more
 * tags share a bucket, so invalidating a tag examines more unrelated entries.
 */
const BYTES_PER_BUCKET = 4096
const MIN_BUCKETS = 64

const NEXT = 1
const PREVIOUS = 2
/**
 * Marks a link as unused. A record has one link for each of its tags. If two of its tags hash to
 * the same bucket, only the first link joins that bucket's list, and the second is unused.
 */
const NO_BUCKET = 0xffffffff

export class TagIndex {
  readonly #records: RecordLayout
  readonly #buckets: number
  #heads = new Uint32Array(0)
  readonly #hashes = new Float64Array(MAX_TAGS)
  /**
   * The state of the iteration over a tag's entries: the bucket that is being read, and the address
   * of the next entry in its list.
   */
  #bucket = NO_BUCKET
  #cursor = 0

  constructor(records: RecordLayout, arenaBytes: number) {
    this.#records = records
    this.#buckets = Math.max(MIN_BUCKETS, Math.floor(arenaBytes / BYTES_PER_BUCKET))
  }

  /** Whether an iteration that `begin` has started is still in progress. */
  get isReading(): boolean {
    return this.#bucket !== NO_BUCKET
  }

  /**
   * Starts to iterate over the entries that have the tag with this hash. The iteration may also
   * return entries without that tag, if one of their tags falls into the same hash bucket.
   */
  begin(hash: number): void {
    this.#bucket = this.#bucketOf(hash)
    this.#cursor = this.#heads[this.#bucket] ?? 0
  }

  /**
   * Returns the next entry of the iteration that `begin` has started, or 0 at the end. Entries may
   * be removed or moved between two calls.
   */
  next(): number {
    const address = this.#cursor
    if (address === 0) this.#bucket = NO_BUCKET
    else this.#cursor = this.#records.wordsOf(address)[this.#linkOf(address, this.#bucket) + NEXT] as number
    return address
  }

  /**
   * Links the record at `address` into the list of each of its tags. `entry` is the decoded record.
   */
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

  /**
   * Unlinks a record from the lists of its tags. If `copy` is not 0, the record at that address
   * takes its place.
   */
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

  /**
   * Links two records as neighbours in the list of a bucket. An address of 0 stands for the start
   * or the end of the list.
   */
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
