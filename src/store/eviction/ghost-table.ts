/**
 * Ghost table: remembers the reuse counts of evicted keys, so that a key that returns does not
 * count as new.
 *
 * A record has 16 bits: a fingerprint and the reuse count. The table is direct-mapped, so a later
 * key replaces an earlier one at its position. If two keys have the same fingerprint, the only
 * effect is that one entry stays a little longer.
 */
import { MAX_REUSES, REUSE_BITS } from './hit-density.ts'

/** The methods take the unsigned 32-bit hash of a key. */
export class GhostTable {
  readonly #records: Uint16Array

  constructor(bytes: number) {
    this.#records = new Uint16Array(Math.max(1, Math.floor(bytes / Uint16Array.BYTES_PER_ELEMENT)))
  }

  add(hash: number, reuses: number): void {
    this.#records[this.#placeOf(hash)] = (hash << REUSE_BITS) | Math.min(MAX_REUSES, reuses + 1)
  }

  /**
   * Removes the record of an evicted key that is being stored again, and returns the key's reuse
   * count. The count includes one extra reuse for the key's return. Returns 0 if the table has no
   * record of the key.
   */
  take(hash: number): number {
    const place = this.#placeOf(hash)
    const record = this.#records[place] as number
    if (((record ^ (hash << REUSE_BITS)) & 0xffff) > MAX_REUSES) return 0
    this.#records[place] = 0
    return record & MAX_REUSES
  }

  #placeOf(hash: number): number {
    return Math.floor((hash / 2 ** 32) * this.#records.length)
  }
}
