/**
 * Time slice: how long one client is served before others.
 *
 * All clients share the event loop, and a pipeline, a pattern or a transaction may need seconds.
 * Long operations check their time slice regularly. A request that has used up its first slice
 * continues in the request queue (`request-queue.ts`), where a slice ends with the queue's step.
 */
import type { Clock } from './clock.ts'
import { TIME_SLICE_MS } from './request-queue.ts'

/** While a time slice is running, the clock is read only once per this many short steps of work. */
const STEPS_PER_CLOCK_READ = 16

export class TimeSlice {
  readonly #clock: Clock
  #untilMs = 0
  #count = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  begin(nowMs: number = this.#clock.now()): this {
    this.#untilMs = Math.min(nowMs + TIME_SLICE_MS, this.#clock.queue.stepEndMs)
    this.#count = 0
    return this
  }

  /**
   * Whether the slice is used up. Call this after each short step: it reads the clock only on every
   * 16th call.
   */
  over(): boolean {
    return ++this.#count % STEPS_PER_CLOCK_READ === 0 && this.overNow()
  }

  /**
   * Whether the slice is used up. Reads the clock every time, so call this after steps that may be
   * long.
   */
  overNow(nowMs: number = this.#clock.now()): boolean {
    return nowMs >= this.#untilMs
  }
}

/**
 * Calls `each` for the items in order, until it returns false, and then calls `done`. Waits in the
 * request queue whenever a time slice is used up. If one slice is enough, `done` is called
 * synchronously. If `areShort`, the items are short steps (`TimeSlice.over`).
 */
export function forEachInSlices<Item>(
  clock: Clock,
  items: Iterable<Item>,
  each: (item: Item) => boolean,
  done: () => void,
  areShort: boolean = false,
): void {
  const iterator = items[Symbol.iterator]()
  const slice = new TimeSlice(clock)
  const run = (): void => {
    slice.begin()
    for (;;) {
      const { done: through, value } = iterator.next()
      if (through === true || !each(value)) {
        done()
        return
      }
      if (areShort ? slice.over() : slice.overNow()) {
        clock.queue.add(run)
        return
      }
    }
  }
  run()
}
