/**
 * Slot changes: lets a read of several slots, such as MGET, go without locks.
 *
 * A write over several slots locks all its slots before it changes any, and a locked slot answers
 * no read. So a reader can see half of that write only if it read one slot before the lock, and
 * another slot after the change. That change then happened after the read began.
 *
 * Each primary therefore records when such a write last changed each slot, and reports that age
 * with the value (`SlotChanges`). If the age is less than the duration of the read, the reader
 * repeats the read with locks (`ReadCheck`). Only durations are compared, never two clocks.
 *
 * A new primary does not know the earlier changes of a slot. So if a member's slots change, all of
 * them count as changed.
 */
import type { Clock } from '../../lib/clock.ts'
import type { CacheError } from '../../model/errors.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { Context } from '../context.ts'
import type { Outcome } from '../operation.ts'
import { REPORTED_CHANGE_MS } from '../options.ts'

export class SlotChanges {
  readonly #context: Pick<Context, 'clock' | 'ownership'>
  /** By slot: when a write over several slots last changed it, by `Clock.now`. */
  readonly #changedMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY)
  #allChangedMs = Number.NEGATIVE_INFINITY
  #primaryVersion: number

  constructor(context: Pick<Context, 'clock' | 'ownership'>) {
    this.#context = context
    this.#primaryVersion = context.ownership.primaryVersion
  }

  /** Records a write over several slots. `slots` are those that it changes on this member. */
  changed(slots: Iterable<number>): void {
    const nowMs = this.#context.clock.now()
    for (const slot of slots) this.#changedMs[slot] = nowMs
  }

  /** Records a write whose slots are unknown. */
  allChanged(): void {
    this.#allChangedMs = this.#context.clock.now()
  }

  /** Call this when this member may have become the primary of further slots. */
  checkPrimaries(): void {
    const { primaryVersion } = this.#context.ownership
    if (primaryVersion !== this.#primaryVersion) this.allChanged()
    this.#primaryVersion = primaryVersion
  }

  /** Returns `Outcome.changedAgoUs` for a read of the slot. */
  agoUs(slot: number): number {
    const { clock } = this.#context
    this.checkPrimaries()
    const changedMs = Math.max(this.#changedMs[slot] as number, this.#allChangedMs)
    if (clock.cachedNow() - changedMs > REPORTED_CHANGE_MS) return 0
    return Math.max(1, Math.floor((clock.now() - changedMs) * 1000))
  }
}

/** Decides whether reads with `Flag.WantChange` may have seen half of a write. */
export class ReadCheck {
  readonly #clock: Clock
  readonly #startedMs: number
  #mustRepeat = false

  /** Create the check before the first read begins. */
  constructor(clock: Clock) {
    this.#clock = clock
    this.#startedMs = clock.now()
  }

  get mustRepeat(): boolean {
    return this.#mustRepeat || this.#clock.cachedNow() - this.#startedMs > REPORTED_CHANGE_MS
  }

  saw({ changedAgoUs }: Outcome): void {
    if (changedAgoUs > 0 && changedAgoUs <= Math.max(1, (this.#clock.now() - this.#startedMs) * 1000))
      this.#mustRepeat = true
  }

  /** An error about a stored value, such as `WRONG_TYPE`, has no age and may reveal a write too. */
  failed(error: CacheError): void {
    if (error.row.fault === 'client') this.#mustRepeat = true
  }
}
