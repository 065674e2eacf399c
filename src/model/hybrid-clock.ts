/**
 * Hybrid logical clock (Kulkarni et al., 2014) for all versions, terms and expiry times of one
 * member.
 *
 * It has two times. Both are monotonic time plus an offset, so changes of the wall clock have no
 * direct effect.
 *
 * - Physical time follows cluster time (`cluster-time.ts`), and decides about expiry.
 * - Stamp time is the time of new stamps. Usually it is physical time. But it does not step back,
 *   and it jumps to any stamp that is more than `MAX_LEAD_MS` ahead. So it is the same on members
 *   that hear each other, and the difference of two stamps is never much less than the time between
 *   them. Positions of copies and invalidation rules rely on that.
 */
import type { Clock } from '../lib/clock.ts'
import { MAX_COUNTER, type Stamp } from './version.ts'

/** How far new stamps can be ahead of stamp time, in ms. Meanwhile only their counter rises. */
export const MAX_LEAD_MS = 500
/** The largest difference between the clocks of two synchronized members. */
export const MAX_SKEW_MS: number = 2 * MAX_LEAD_MS
/** No clock is wrong by a hundred years. Following such a stamp could use up all 48 bits. */
const MAX_JUMP_MS = 100 * 365 * 86_400_000

export class HybridClock {
  /** False while the clock of a new member has not been compared with those of the others. */
  settled = true
  readonly #clock: Clock
  #offsetMs: number
  /** Physical time after a small step back, until the clock has reached it again. */
  #heldMs = 0
  /** Stamp time is not below monotonic time plus this. */
  #leadingOffsetMs = Number.NEGATIVE_INFINITY
  readonly #last = { ms: 0, counter: 0 }

  constructor(clock: Clock) {
    this.#clock = clock
    this.#offsetMs = clock.wallMs() - clock.now()
  }

  /** Milliseconds since 1970 by this clock. Expiry is compared with it. */
  physicalMs(): number {
    const ms = Math.floor(this.#clock.cachedNow() + this.#offsetMs)
    return ms > this.#heldMs ? ms : this.#heldMs
  }

  /** Stamp time, in ms since 1970. The ages of stamps are measured against it. */
  stampMs(): number {
    const physical = this.physicalMs()
    return this.#leadingOffsetMs > this.#offsetMs
      ? Math.max(physical, Math.floor(this.#clock.cachedNow() + this.#leadingOffsetMs))
      : physical
  }

  /** Stamp time minus monotonic time. */
  get stampOffsetMs(): number {
    return Math.max(this.#offsetMs, this.#leadingOffsetMs)
  }

  /** Stamp time minus physical time. 0 unless a clock has stepped back or was wrong. */
  get leadMs(): number {
    return Math.round(this.stampOffsetMs - this.#offsetMs)
  }

  /**
   * The time for a forwarded request. The receiver passes it (`pass`), so the writes of the request
   * get later versions. 1 until the clock has settled.
   */
  sentMs(): number {
    return this.settled ? this.stampMs() : 1
  }

  /** Moves the clock above all stamps with these milliseconds. */
  pass(ms: number): void {
    if (ms >= this.#last.ms) this.observe({ ms, counter: MAX_COUNTER })
  }

  /**
   * Sets the offset between physical and monotonic time. After a step back of up to `MAX_LEAD_MS`,
   * the clock waits, so that expired entries stay expired. A longer step has effect at once, but
   * not on stamp time.
   */
  follow(offsetMs: number): void {
    if (offsetMs === this.#offsetMs) return
    const [beforeMs, stampMs] = [this.physicalMs(), this.current().ms]
    this.#offsetMs = offsetMs
    this.#heldMs = 0
    const backMs = beforeMs - this.physicalMs()
    if (backMs > 0 && backMs <= MAX_LEAD_MS) this.#heldMs = beforeMs
    this.#jumpTo(stampMs)
  }

  /**
   * The last stamp, or stamp time if that is later and the clock has settled. All later stamps are
   * above it.
   */
  current(): Stamp {
    const ms = this.settled ? this.stampMs() : 0
    return ms > this.#last.ms ? { ms, counter: 0 } : { ...this.#last }
  }

  /** The highest stamp that this clock has created or observed. Changes with the clock. */
  get last(): Stamp {
    return this.#last
  }

  /** A new stamp above all earlier ones of this clock. */
  next(): Stamp {
    this.#advance()
    return { ...this.#last }
  }

  /** A new stamp that is also above `floor`. */
  nextAbove(floor: Stamp): Stamp {
    const stamp = { ms: 0, counter: 0 }
    this.stamp(stamp, floor, null)
    return stamp
  }

  /** Writes a new stamp into `target`, above `floor` and `replaced`. Allocates nothing. */
  stamp(target: { ms: number; counter: number }, floor: Stamp, replaced: Stamp | null): void {
    this.observe(floor)
    if (replaced !== null) this.observe(replaced)
    this.#advance()
    target.ms = this.#last.ms
    target.counter = this.#last.counter
    raiseAbove(target, floor)
    if (replaced !== null) raiseAbove(target, replaced)
  }

  /** Writes the stamp `ms`, or the next one above `floor` and `replaced`. */
  stampAt(ms: number, target: { ms: number; counter: number }, floor: Stamp, replaced: Stamp | null): void {
    target.ms = ms
    target.counter = 0
    raiseAbove(target, floor)
    if (replaced !== null) raiseAbove(target, replaced)
  }

  /** Moves the clock above a stamp of another member or process. */
  observe(stamp: Stamp): void {
    if (stamp.ms < this.#last.ms || (stamp.ms === this.#last.ms && stamp.counter <= this.#last.counter)) return
    if (stamp.ms > this.physicalMs() + MAX_JUMP_MS) return
    this.#last.ms = stamp.ms
    this.#last.counter = stamp.counter
    this.#jumpTo(stamp.ms)
  }

  #jumpTo(ms: number): void {
    if (ms > this.stampMs() + MAX_LEAD_MS) this.#leadingOffsetMs = ms - this.#clock.cachedNow()
  }

  #advance(): void {
    const ms = this.settled ? this.stampMs() : 0
    if (ms > this.#last.ms) {
      this.#last.ms = ms
      this.#last.counter = 0
    } else if (this.#last.counter < MAX_COUNTER) {
      this.#last.counter++
    } else {
      this.#last.ms++
      this.#last.counter = 0
    }
  }
}

/** Changes `stamp` to the next one after `floor`, unless it is above it. */
export function raiseAbove(stamp: { ms: number; counter: number }, floor: Stamp): void {
  if (stamp.ms > floor.ms || (stamp.ms === floor.ms && stamp.counter > floor.counter)) return
  const full = floor.counter >= MAX_COUNTER
  stamp.ms = full ? floor.ms + 1 : floor.ms
  stamp.counter = full ? 0 : floor.counter + 1
}
