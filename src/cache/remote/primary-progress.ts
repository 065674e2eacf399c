/**
 * Primary progress: how far another member has answered the batches that this member has forwarded.
 * The work limit uses it to begin no more work than the primaries can execute.
 *
 * A member executes batches in the order of their arrival. So an answer shows that it has executed
 * all earlier batches too, even if their responses still wait for a replica or the disk.
 */
import { SILENT_PRIMARY_MS } from '../options.ts'

export class PrimaryProgress {
  /** When the latest batch was sent, and when the latest answered one was sent. */
  #sentMs = 0
  #executedMs = 0
  /** The time of the last answer, or of the first batch that was sent after a pause. */
  #heardMs = 0

  sent(nowMs: number): void {
    if (this.#executedMs >= this.#sentMs) this.#heardMs = nowMs
    this.#sentMs = nowMs
  }

  /** Records the response to the batch that was sent at `sentMs`, or its failure. */
  answered(sentMs: number, nowMs: number): void {
    this.#executedMs = Math.max(this.#executedMs, sentMs)
    this.#heardMs = nowMs
  }

  /** Whether the member is still executing batches from before `sinceMs`. False if it is silent. */
  isBehind(sinceMs: number, nowMs: number): boolean {
    return this.#executedMs < Math.min(sinceMs, this.#sentMs) && nowMs - this.#heardMs < SILENT_PRIMARY_MS
  }
}
