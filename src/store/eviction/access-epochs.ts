/**
 * Access epochs: select the reads that the other copies of an entry should learn of.
 *
 * Eviction needs only a rough time of the last read, relative to the time in which new entries
 * replace the whole content of the store. So only the first read of an entry in each epoch is
 * reported. An epoch ends when new entries have filled `EPOCH_SHARE` of the memory, or after
 * `MAX_EPOCH_MS`. A primary also ends its epoch if a replica has begun two meanwhile, because the
 * replica's content is replaced faster.
 */
import { EPOCH_SHARE, MAX_EPOCH_MS } from '../options.ts'
import { isAccessedBefore } from './eviction-policy.ts'

export class AccessEpochs {
  /** When the previous epoch began, in ms since 1970. */
  previousMs = 0
  #beganMs = 0
  #insertedGranules = 0

  /** Whether the entry with this access mark has not been used in this epoch. */
  isFirstAccess(mark: number): boolean {
    return isAccessedBefore(mark, this.#beganMs)
  }

  onInsert(granules: number, limitGranules: number, nowMs: number): void {
    this.#insertedGranules += granules
    if (this.#insertedGranules >= limitGranules * EPOCH_SHARE) this.#begin(nowMs)
  }

  /**
   * Begins a new epoch if another member has begun two since this member's epoch began.
   * `previousMs` is the start of that member's previous epoch.
   */
  keepUpWith(previousMs: number, nowMs: number): void {
    if (this.#beganMs < Math.min(previousMs, nowMs)) this.#begin(nowMs)
  }

  tick(nowMs: number): void {
    if (Math.abs(nowMs - this.#beganMs) >= MAX_EPOCH_MS) this.#begin(nowMs)
  }

  #begin(nowMs: number): void {
    this.previousMs = this.#beganMs
    this.#beganMs = nowMs
    this.#insertedGranules = 0
  }
}
