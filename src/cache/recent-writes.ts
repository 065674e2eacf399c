/**
 * Recent writes: the keys of the last writes that this member has forwarded, with their times. A
 * search uses them to find out how fresh the replicas must be to have its client's own writes.
 *
 * The keys are in a ring of fixed size, so recording one allocates nothing. Overwritten keys and
 * the omitted middle of a long key are assumed to match every search. So a search may go to the
 * primaries needlessly, but never misses a write.
 */
import { copyBytes, endsWith, startsWith } from '../lib/bytes.ts'
import { RECENT_KEY_END_BYTES, RECENT_WRITES } from './options.ts'

const CELL_BYTES = 2 * RECENT_KEY_END_BYTES

export class RecentWrites {
  /** A cell has a whole key, or both ends of a key that does not fit. */
  readonly #cells = Buffer.alloc(RECENT_WRITES * CELL_BYTES)
  readonly #lengths = new Uint16Array(RECENT_WRITES)
  readonly #timesMs = new Float64Array(RECENT_WRITES).fill(Number.NEGATIVE_INFINITY)
  #newest = 0
  #anyKeyMs = Number.NEGATIVE_INFINITY

  /** Records a write to a stored key. `nowMs` must not be less than in the previous call. */
  add(key: Buffer, start: number, end: number, nowMs: number): void {
    const i = (this.#newest + 1) % RECENT_WRITES
    const at = i * CELL_BYTES
    if (end - start <= CELL_BYTES) copyBytes(key, start, end, this.#cells, at)
    else {
      copyBytes(key, start, start + RECENT_KEY_END_BYTES, this.#cells, at)
      copyBytes(key, end - RECENT_KEY_END_BYTES, end, this.#cells, at + RECENT_KEY_END_BYTES)
    }
    this.#lengths[i] = Math.min(end - start, CELL_BYTES)
    this.#timesMs[i] = nowMs
    this.#newest = i
  }

  /** Records a write that may have changed any key. */
  addAnyKey(nowMs: number): void {
    this.#anyKeyMs = nowMs
  }

  /**
   * Returns a time after which no key with this prefix and suffix was written. Writes before
   * `sinceMs` count as matches, which ends the loop early. O(`RECENT_WRITES`).
   */
  lastMs(prefix: Buffer, suffix: Buffer, sinceMs: number): number {
    const head = prefix.subarray(0, RECENT_KEY_END_BYTES)
    const tail = suffix.subarray(-RECENT_KEY_END_BYTES)
    // The loop ends at the oldest write. Its time is an upper bound for all overwritten ones.
    const oldest = (this.#newest + 1) % RECENT_WRITES
    let i = this.#newest
    while (i !== oldest && (this.#timesMs[i] as number) >= sinceMs && !this.#matches(i, head, tail))
      i = (i + RECENT_WRITES - 1) % RECENT_WRITES
    return Math.max(this.#timesMs[i] as number, this.#anyKeyMs)
  }

  #matches(i: number, head: Buffer, tail: Buffer): boolean {
    const start = i * CELL_BYTES
    const end = start + (this.#lengths[i] as number)
    return startsWith(this.#cells, start, end, head) && endsWith(this.#cells, start, end, tail)
  }
}
