/**
 * Newest stamps: tracks the highest version stamp of all entries, and the time of the latest write
 * in each slot and each database. With these, the store can tell whether a flush covers all entries
 * without examining any of them. If some entries are newer than the flush, only the slots with such
 * entries need to be recounted.
 */

import type { Entry } from '../model/entry.ts'
import { NO_VALUE, type RequestBatch } from '../model/request-batch.ts'
import { SLOT_COUNT } from '../model/slot.ts'
import { DATABASE_NUMBERS, databaseOf } from '../model/stored-key.ts'
import { tagStamp } from '../model/tags.ts'
import { type Stamp, ZERO_STAMP } from '../model/version.ts'
import type { Indexes } from './indexes/indexes.ts'

export class NewestStamps {
  readonly #indexes: Indexes
  #ms = -1
  #counter = 0
  readonly #msIn = new Float64Array(DATABASE_NUMBERS).fill(-1)
  readonly #msOf = new Float64Array(SLOT_COUNT)
  /** Stores the prefetched values, so that the compiler does not remove the reads. */
  readonly #fetched = new Float64Array(1)

  constructor(indexes: Indexes) {
    this.#indexes = indexes
  }

  /**
   * The highest stamp of any entry that was stored. An entry's version has a stamp, and so do its
   * tags. `ZERO_STAMP` if the store is empty.
   */
  get highest(): Stamp {
    return this.isEmpty ? ZERO_STAMP : { ms: this.#ms, counter: this.#counter }
  }

  /** Whether no entry was stored since the store was cleared. */
  get isEmpty(): boolean {
    return this.#ms < 0
  }

  /** Whether every stored entry was written before the last flush of its database. */
  get areFlushed(): boolean {
    // An entry from the same millisecond as the flush may have a higher counter, so it does not
    // count as flushed.
    return this.#msIn.every((ms, database) => ms < this.#indexes.rules.databaseMs(database) || ms === -1)
  }

  msOf(slot: number): number {
    return this.#msOf[slot] as number
  }

  /** Whether a database has had an entry since the store was cleared. */
  isUsed(database: number): boolean {
    return this.#msIn[database] !== -1
  }

  /**
   * Yields the slots that may have entries that were written after the last flush of a database.
   */
  *slotsAboveFlush(database: number): Generator<number, void, undefined> {
    const ms = this.#indexes.rules.databaseMs(database)
    if ((this.#msIn[database] as number) < ms) return
    for (let slot = 0; slot < SLOT_COUNT; slot++) if ((this.#msOf[slot] as number) >= ms) yield slot
  }

  /** Records the stamps of an entry. Must be called for every entry that is stored. */
  note(slot: number, entry: Entry): void {
    const { key, keyStart, ms, counter } = entry
    const database = databaseOf(key, keyStart)
    if (ms > (this.#msOf[slot] as number)) this.#msOf[slot] = ms
    if (ms > (this.#msIn[database] as number)) this.#msIn[database] = ms
    this.#raise(ms, counter)
    if (entry.tagsLength === 0) return
    const stamp = tagStamp(entry)
    this.#raise(stamp.ms, stamp.counter)
  }

  /**
   * Prefetches the latest write time of each slot that this batch writes to. The later calls of
   * `note` then find these times in the CPU cache, and do not wait for memory one by one.
   */
  prefetch({ count, slot, valueStart }: RequestBatch): void {
    let sum = 0
    for (let i = 0; i < count; i++) if (valueStart[i] !== NO_VALUE) sum += this.#msOf[slot[i] as number] as number
    this.#fetched[0] = sum
  }

  #raise(ms: number, counter: number): void {
    if (ms < this.#ms || (ms === this.#ms && counter <= this.#counter)) return
    this.#ms = ms
    this.#counter = counter
  }

  clear(): void {
    this.#ms = -1
    this.#counter = 0
    this.#msIn.fill(-1)
    this.#msOf.fill(0)
  }
}
