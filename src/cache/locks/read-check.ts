/**
 * Read check: lets a read of several slots, such as MGET, go without locks.
 *
 * With each value, the primary reports how long ago the slot last changed. If no slot has changed
 * since the read began, all values are those of that moment. A write over several slots cannot have
 * been half done then, because its locks hold back the reads of its remaining keys. Otherwise the
 * reader repeats the read with locks. Only durations are compared, never two clocks.
 *
 * A slot also counts as changed when it gets a new primary, which does not know its history.
 */
import type { Clock } from '../../lib/clock.ts'
import type { CacheError } from '../../model/errors.ts'
import type { Context } from '../context.ts'
import type { Outcome } from '../operation.ts'
import { REPORTED_CHANGE_MS } from '../options.ts'

/** Returns `Outcome.changedAgoUs` for a read of the slot at its primary. */
export function changedAgoUs({ clock, ownership }: Pick<Context, 'clock' | 'ownership'>, slot: number): number {
  const changedMs = ownership.changedMs(slot)
  if (clock.cachedNow() - changedMs > REPORTED_CHANGE_MS) return 0
  return Math.max(1, Math.floor((clock.cachedNow() - changedMs) * 1000))
}

/** Decides whether reads with `Flag.WantChange` may have seen a state that never existed. */
export class ReadCheck {
  readonly #clock: Clock
  readonly #startedMs: number
  #mustRepeat = false
  #isStarting = false

  /** Create the check in the callback that begins the first read, or earlier. */
  constructor(clock: Clock) {
    this.#clock = clock
    this.#startedMs = clock.cachedNow()
  }

  get mustRepeat(): boolean {
    return this.#mustRepeat || this.#clock.cachedNow() - this.#startedMs > REPORTED_CHANGE_MS
  }

  /** Begins the reads of a new check. Those that finish at once have the values of this moment. */
  start(read: () => void): void {
    this.#isStarting = true
    read()
    this.#isStarting = false
  }

  saw({ changedAgoUs }: Outcome): void {
    if (this.#isStarting) return
    if (changedAgoUs > 0 && changedAgoUs <= Math.max(1, (this.#clock.cachedNow() - this.#startedMs) * 1000))
      this.#mustRepeat = true
  }

  /** An error about a stored value, such as `WRONG_TYPE`, has no age and may reveal a write too. */
  failed(error: CacheError): void {
    if (error.row.fault === 'client') this.#mustRepeat = true
  }
}
