/**
 * Random keys: returns one random live entry from the permitted slots.
 *
 * Random entries are tried first. If few entries are suitable, that could take forever, so after
 * some hundred attempts a linear search takes over. It chooses a slot in proportion to its number
 * of live entries, starts at a random entry of that slot, and returns the next live entry. This
 * search slightly favours entries that follow expired ones.
 */
import { type Random, randomBelow } from '../../lib/random.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import { SlotSet } from '../../model/slot-set.ts'
import { databaseOf } from '../../model/stored-key.ts'
import { EntrySampler } from '../eviction/entry-sampler.ts'
import type { Indexes } from './indexes.ts'

const MAX_TRIES = 500
/**
 * The most entries that one call examines in its search for a live key. Examining that many takes a
 * few milliseconds.
 */
const MAX_LOOKS = 20_000
/**
 * The search for a random key walks through a slot in hash order. If it simply started at a random
 * hash, it would favour entries that follow a large gap between hashes. To even that out, it first
 * skips a random number of entries, at most this many.
 */
const MAX_SKIPPED = 1_000
const HASHES = 2 ** 32

/**
 * The special results of `sample`: there is no key, or the search needs another call. Any other
 * result is the address of an entry.
 */
export const NO_KEY = 0
export const UNFINISHED = -1

export class RandomKeySampler {
  readonly #indexes: Indexes
  readonly #random: Random
  readonly #sampler: EntrySampler
  readonly #sampled = new Uint32Array(1)
  /** Where an unfinished search continues: slot and hash. */
  #slot = 0
  #hash = 0
  /**
   * The number of slots that the unfinished search still has to examine. 0 if no search is in
   * progress.
   */
  #slotsLeft = 0

  constructor(indexes: Indexes, random: Random) {
    this.#indexes = indexes
    this.#random = random
    this.#sampler = new EntrySampler(indexes.tables, SlotSet.all(), random)
  }

  /**
   * Returns the address of a random live entry, `NO_KEY`, or `UNFINISHED` if another call may find
   * one.
   */
  sample(nowMs: number, database: number, mayPick: (slot: number) => boolean): number {
    const { entries, tombstones } = this.#indexes
    if (entries === tombstones.size) return NO_KEY
    for (let tries = 0; tries < MAX_TRIES && this.#sampler.sample(this.#sampled); tries++) {
      const address = this.#sampled[0] as number
      if (this.#isLiveIn(address, nowMs, database) && mayPick(this.#indexes.slotOfEntry(address))) return address
    }
    return this.#search(nowMs, database, mayPick)
  }

  #isLiveIn(address: number, nowMs: number, database: number): boolean {
    const { records } = this.#indexes
    return (
      this.#indexes.isVisible(address, nowMs) &&
      databaseOf(records.bytesOf(address), records.keyStart(address)) === database
    )
  }

  #search(nowMs: number, database: number, mayPick: (slot: number) => boolean): number {
    const { tables } = this.#indexes
    const live = (slot: number): number => {
      const count = this.#indexes.live.of(slot, database)
      return count > 0 && mayPick(slot) ? count : 0
    }
    if (this.#slotsLeft === 0) this.#begin(live)
    let looks = 0
    for (; this.#slotsLeft > 0; this.#slotsLeft--) {
      if (live(this.#slot) > 0) {
        let found = NO_KEY
        tables.visit(this.#slot, this.#hash, (hash, address) => {
          this.#hash = hash
          if (this.#isLiveIn(address, nowMs, database)) found = address
          return found === NO_KEY && ++looks < MAX_LOOKS
        })
        if (found !== NO_KEY) {
          this.#slotsLeft = 0
          return found
        }
        if (looks >= MAX_LOOKS) return UNFINISHED
      }
      this.#slot = (this.#slot + 1) % SLOT_COUNT
      this.#hash = 0
    }
    return NO_KEY
  }

  /**
   * Starts a search at a random entry of a slot, which is chosen in proportion to its live entries.
   * The search wraps around, and ends with the earlier entries of that slot.
   */
  #begin(live: (slot: number) => number): void {
    let total = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) total += live(slot)
    if (total === 0) return
    let left = randomBelow(this.#random, total)
    this.#slot = 0
    while (left >= live(this.#slot)) left -= live(this.#slot++)
    const { tables } = this.#indexes
    const entries = tables.count(this.#slot)
    let skipped = randomBelow(this.#random, Math.min(entries, MAX_SKIPPED))
    tables.visit(this.#slot, entries > MAX_SKIPPED ? randomBelow(this.#random, HASHES) : 0, (hash) => {
      this.#hash = hash
      return skipped-- > 0
    })
    this.#slotsLeft = SLOT_COUNT + 1
  }
}
