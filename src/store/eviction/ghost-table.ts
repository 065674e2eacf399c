/**
 * Ghost table: the reuses of evicted keys, so that a key that returns does not count as new.
 *
 * A record has 16 bits: a fingerprint and the reuses. A key has one place, and a later key replaces
 * it. If two keys have the same fingerprint, one entry stays a little longer.
 */
import { MAX_REUSES, REUSE_BITS } from './hit-density.ts'

/** Hashes have 32 bits, without a sign. */
export class GhostTable {
  readonly #records: Uint16Array

  constructor(bytes: number) {
    this.#records = new Uint16Array(Math.max(1, Math.floor(bytes / Uint16Array.BYTES_PER_ELEMENT)))
  }

  add(hash: number, reuses: number): void {
    this.#records[this.#placeOf(hash)] = (hash << REUSE_BITS) | Math.min(MAX_REUSES, reuses + 1)
  }

  /** Removes the key. Returns its reuses with this one, or 0 if it is unknown. */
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
