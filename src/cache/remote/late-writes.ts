/**
 * Late writes: finds the forwarded writes that have waited in a socket while this member stalled,
 * and that a newer write may have overtaken. Their clients may have given up and sent that newer
 * write through another member. Only the sender can tell, so such a write is sent back. The sender
 * repeats it unless its client has left (`requester.ts`).
 *
 * Under a lasting overload all messages are late, and a repeated write would be sent back again. So
 * the rule applies to the messages of one stall, and then rests.
 */
import type { Context } from '../context.ts'
import { HALF_CLOSE_MS, LATE_WRITES_MS } from '../options.ts'

export class LateWrites {
  readonly #context: Pick<Context, 'clock' | 'hybrid' | 'ownership'>
  /** When the first late message of the last stall was read, by `Clock.now`. */
  #noticedMs = Number.NEGATIVE_INFINITY

  constructor(context: Pick<Context, 'clock' | 'hybrid' | 'ownership'>) {
    this.#context = context
  }

  /**
   * Returns when a late message was sent, by `Clock.now`, or `null` if the rule does not apply to
   * it. `sentMs` is from `HybridClock.sentMs`, or 0 if the sender has not told it.
   */
  sinceMs(sentMs: number): number | null {
    const { clock, hybrid } = this.#context
    const ageMs = hybrid.physicalMs() - sentMs
    if (ageMs < HALF_CLOSE_MS || sentMs <= 1) return null
    const nowMs = clock.cachedNow()
    if (nowMs - this.#noticedMs > LATE_WRITES_MS) this.#noticedMs = nowMs
    return nowMs - ageMs < this.#noticedMs ? nowMs - ageMs : null
  }

  /** Whether a write to these slots must be sent back. */
  areOvertaken(sentMs: number, slots: readonly number[]): boolean {
    const sinceMs = this.sinceMs(sentMs)
    return sinceMs !== null && slots.some((slot) => this.#context.ownership.changedMs(slot) > sinceMs)
  }
}
