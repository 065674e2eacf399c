/**
 * Access epochs: limit how often the reads of an entry are reported to other members. A member that
 * stores a copy of the entry needs these reports, because it would otherwise consider the entry
 * unused.
 *
 * Eviction needs the time of the last read only roughly, compared with the time that new entries
 * take to replace the whole content of the store. So time is divided into epochs, and only the
 * first read of an entry in each epoch is reported. An epoch ends when new entries have filled
 * `EPOCH_SHARE` of the memory, or after `MAX_EPOCH_MS`. A primary also ends its epoch if a replica
 * has begun two epochs meanwhile, because the replica's content is replaced faster.
 */
import { EPOCH_SHARE, MAX_EPOCH_MS, SHORT_EPOCHS_MS } from '../options.ts'
import { isAccessedBefore } from './eviction-policy.ts'

export class AccessEpochs {
  /** When the previous epoch began, in ms since 1970. */
  previousMs = 0
  #beganMs = 0
  #insertedGranules = 0

  /**
   * Whether an entry has not been accessed yet in the current epoch. `mark` is the entry's access
   * mark, which contains the time of its last access.
   */
  isFirstAccess(mark: number): boolean {
    return isAccessedBefore(mark, this.#beganMs)
  }

  /** Whether the content is replaced so fast that reports of reads must not wait. */
  areShort(nowMs: number): boolean {
    return nowMs - this.previousMs < SHORT_EPOCHS_MS
  }

  onInsert(granules: number, limitGranules: number, nowMs: number): void {
    this.#insertedGranules += granules
    if (this.#insertedGranules >= limitGranules * EPOCH_SHARE) this.#begin(nowMs)
  }

  /**
   * Begins a new epoch if a peer has begun two epochs since the local epoch began, so that reads
   * are reported often enough for that peer. (Only the first read of an entry in each epoch is
   * reported.) `previousMs` is the start of the peer's previous epoch.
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
