/**
 * Large writes: writes that wait until the store has room for them.
 *
 * A large value can evict thousands of small entries from a full store. The evictions run in steps
 * of a few milliseconds, so that other requests are executed in between. Large writes are executed
 * one after the other, in the order of their arrival.
 */
import { TimeSlice } from '../../lib/time-slice.ts'
import { LARGE_BYTES } from '../../store/index.ts'
import type { Context } from '../context.ts'

/** Steps of the store between two looks at the clock. */
const STEPS = 64
/**
 * Other writes can use the freed memory. After this time, the write is executed anyway and evicts
 * all remaining entries at once.
 */
const MAX_WAIT_MS = 1000

interface Waiting {
  readonly bytes: number
  readonly begin: () => void
}

export class LargeWrites {
  readonly #context: Context
  readonly #waiting: Waiting[] = []
  readonly #turn: TimeSlice
  /** When the first began to wait for room, by `Clock.now`. */
  #startedMs = 0

  constructor(context: Context) {
    this.#context = context
    this.#turn = new TimeSlice(context.clock)
  }

  /** Whether a write of this size may be executed now. If not, it has to `wait`. */
  mayBegin(bytes: number): boolean {
    return bytes < LARGE_BYTES || (this.#waiting.length === 0 && this.#makeRoom(bytes))
  }

  /** Calls `begin` when there is room: the write has to be executed within that call. */
  wait(bytes: number, begin: () => void): void {
    this.#waiting.push({ bytes, begin })
    if (this.#waiting.length > 1) return
    this.#startedMs = this.#context.clock.now()
    this.#context.clock.soon(this.#run)
  }

  readonly #run = (): void => {
    const waiting = this.#waiting
    this.#turn.begin()
    do {
      const first = waiting[0] as Waiting
      if (!this.#makeRoom(first.bytes) && this.#context.clock.now() - this.#startedMs < MAX_WAIT_MS) continue
      // It stays the first meanwhile, so that `begin` cannot start a second run.
      first.begin()
      waiting.shift()
      this.#startedMs = this.#context.clock.now()
    } while (waiting.length > 0 && !this.#turn.overNow())
    if (waiting.length > 0) this.#context.clock.soon(this.#run)
  }

  #makeRoom(bytes: number): boolean {
    const { hybrid, limits, store } = this.#context
    return store.makeRoom(Math.min(bytes, limits.maxKeyBytes + limits.maxValueBytes), hybrid.physicalMs(), STEPS)
  }
}
