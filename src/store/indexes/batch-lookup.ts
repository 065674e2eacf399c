/**
 * Batch lookup: finds the entries of many requests together.
 *
 * A lookup reads three things in turn: the slot, its hash bucket, and the entry's record. Each read
 * depends on the previous one. For a single key, the processor waits for memory in each step, which
 * is much of the time of a SET. Here, each step is done for all keys before the next one, so
 * that the waits overlap. memcached and Redis 8 use prefetch instructions for this. JavaScript has
 * none, but reading a word has the same effect.
 *
 * The prefetching reads are in loops of their own, because they are slower in one loop with the
 * branching code.
 */
import { MAX_BATCH_CAPACITY, NO_VALUE, type OwnSlots, type RequestBatch } from '../../model/request-batch.ts'
import { slotOf } from '../../model/slot.ts'
import type { Indexes } from './indexes.ts'
import { PAIRS, seek } from './slot-tables.ts'

/** The number of 32-bit words in a CPU cache line. */
const LINE_WORDS = 16

/** How a key is found: one by one, in the only bucket of its slot as most are, or not at all. */
const Way = { Search: 0, OneBucket: 1, Skip: 2 } as const

export class BatchLookup {
  readonly #indexes: Indexes
  readonly #ways = new Uint8Array(MAX_BATCH_CAPACITY)
  /** Accumulates the prefetched words, so that the compiler does not remove the reads. */
  #sum = 0

  constructor(indexes: Indexes) {
    this.#indexes = indexes
  }

  /**
   * Looks up all keys of a batch, and sets the slot, the hash and the entry address of each
   * request. The address is 0 for a missing key.
   */
  find(batch: RequestBatch, only: OwnSlots | null): void {
    this.#hash(batch, only)
    this.#touchBuckets(batch)
    this.#seekPairs(batch)
    this.#touchRecords(batch)
    this.#confirm(batch)
  }

  #hash({ buffer, count, keyStart, keyEnd, slot, hash }: RequestBatch, only: OwnSlots | null): void {
    for (let i = 0; i < count; i++) {
      const start = keyStart[i] as number
      const end = keyEnd[i] as number
      slot[i] = slotOf(buffer, start, end)
      const isSkipped = only !== null && !only.isPrimary(slot[i] as number)
      this.#ways[i] = isSkipped ? Way.Skip : Way.Search
      if (!isSkipped) hash[i] = this.#indexes.hashOf(buffer, start, end)
    }
  }

  #touchBuckets({ count, slot, hash, valueStart }: RequestBatch): void {
    const { arena, tables, digests } = this.#indexes
    const { shift, mask } = arena
    const { slots } = tables
    let sum = 0
    for (let i = 0; i < count; i++) {
      if (this.#ways[i] === Way.Skip) continue
      const root = 2 * (slot[i] as number)
      const bucket = slots[root] as number
      const entries = slots[root + 1] as number
      if (bucket !== 0) this.#ways[i] = Way.OneBucket
      if (valueStart[i] !== NO_VALUE) sum ^= digests.prefetch(slot[i] as number)
      if (bucket === 0) continue
      const expected = ((bucket & mask) << 1) + PAIRS + 2 * Math.floor(((hash[i] as number) / 2 ** 32) * entries)
      sum ^= (arena.words[bucket >>> shift] as Uint32Array)[expected] as number
    }
    this.#sum ^= sum
  }

  /**
   * For each request, finds the first stored entry whose key has the same hash, and sets the
   * request's address to it, or to 0. The keys themselves are compared in a later step.
   */
  #seekPairs({ count, slot, hash, address }: RequestBatch): void {
    const { arena, tables } = this.#indexes
    const { shift, mask } = arena
    const { slots } = tables
    for (let i = 0; i < count; i++) {
      address[i] = 0
      if (this.#ways[i] !== Way.OneBucket) continue
      const root = 2 * (slot[i] as number)
      const bucket = slots[root] as number
      const entries = slots[root + 1] as number
      const words = arena.words[bucket >>> shift] as Uint32Array
      const wanted = hash[i] as number
      const begin = ((bucket & mask) << 1) + PAIRS
      const at = seek(words, begin, entries, wanted / 2 ** 32, wanted)
      if (at < begin + 2 * entries && words[at] === wanted) address[i] = words[at + 1] as number
    }
  }

  #touchRecords({ count, address }: RequestBatch): void {
    const { arena } = this.#indexes
    const { shift, mask } = arena
    let sum = 0
    for (let i = 0; i < count; i++) {
      const found = address[i] as number
      if (found === 0) continue
      const record = arena.words[found >>> shift] as Uint32Array
      const first = (found & mask) << 1
      sum ^= record[first] as number
      // Also prefetch the two CPU cache lines after the header, which hold the key and value of a
      // small entry.
      const next = first + LINE_WORDS
      if (next < record.length) sum ^= record[next] as number
      if (next + LINE_WORDS < record.length) sum ^= record[next + LINE_WORDS] as number
    }
    this.#sum ^= sum
  }

  /**
   * Checks that each entry found by hash has the requested key. Falls back to a full lookup after a
   * hash collision, and for slots with several buckets.
   */
  #confirm({ buffer, count, keyStart, keyEnd, slot, hash, address }: RequestBatch): void {
    const { tables, records } = this.#indexes
    for (let i = 0; i < count; i++) {
      const found = address[i] as number
      const start = keyStart[i] as number
      const end = keyEnd[i] as number
      if (found !== 0 && records.hasKey(found, buffer, start, end)) continue
      if (found === 0 && this.#ways[i] !== Way.Search) continue
      address[i] = tables.find(slot[i] as number, hash[i] as number, buffer, start, end)
    }
  }
}
