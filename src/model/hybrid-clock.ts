/**
 * Hybrid logical clock (Kulkarni et al., 2014) for all versions, terms and expiry times of one
 * member.
 *
 * The clock keeps two times. Both are monotonic time plus an offset, so changes of the wall clock
 * have no direct effect.
 *
 * - Physical time follows cluster time (`cluster-time.ts`), and decides about expiry.
 * - Stamp time is the time of new stamps. Usually it equals physical time. But it never steps back,
 *   and it jumps forward to any received stamp that is more than `MAX_LEAD_MS` ahead. So members
 *   that exchange messages have about the same stamp time, and the difference of two stamps is
 *   never much less than the time between their creation. Replication positions and invalidation
 *   rules rely on that.
 */
import type { Clock } from '../lib/clock.ts'
import { MAX_COUNTER, type Stamp } from './version.ts'

/**
 * The clock may receive a stamp from a member whose clock is ahead. If the stamp is at most this
 * far ahead, new stamps keep its timestamp and only raise the counter, until the local time has
 * caught up. If it is further ahead, the time for new stamps jumps forward to it.
 */
export const MAX_LEAD_MS = 500
/** The largest difference between the clocks of two synchronized members. */
export const MAX_SKEW_MS: number = 2 * MAX_LEAD_MS
/**
 * The clock ignores stamps that are more than a hundred years ahead. Following them could overflow
 * the 48 bits of a stamp.
 */
const MAX_JUMP_MS = 100 * 365 * 86_400_000

export class HybridClock {
  /**
   * False on a new member until its clock has been compared with the clocks of the other members.
   */
  settled = true
  readonly #clock: Clock
  #offsetMs: number
  /**
   * A lower bound for physical time, which keeps it from running backwards. After the clock was set
   * back a little, physical time stays at this value until the clock has caught up.
   */
  #heldMs = 0
  /**
   * New stamps get a time of at least monotonic time plus this offset. The offset is set when the
   * time for stamps jumps ahead of physical time, and keeps it from falling back afterwards.
   */
  #leadingOffsetMs = Number.NEGATIVE_INFINITY
  readonly #last = { ms: 0, counter: 0 }

  constructor(clock: Clock) {
    this.#clock = clock
    this.#offsetMs = clock.wallMs() - clock.now()
  }

  /** Returns physical time, in ms since 1970. Expiry times are compared with it. */
  physicalMs(): number {
    const ms = Math.floor(this.#clock.cachedNow() + this.#offsetMs)
    return ms > this.#heldMs ? ms : this.#heldMs
  }

  /**
   * Returns stamp time, the time that new stamps get, in ms since 1970. It can be ahead of physical
   * time. The ages of stamps are measured against it.
   */
  stampMs(): number {
    const physical = this.physicalMs()
    return this.#leadingOffsetMs > this.#offsetMs
      ? Math.max(physical, Math.floor(this.#clock.cachedNow() + this.#leadingOffsetMs))
      : physical
  }

  /** The offset, in ms, that converts monotonic time into the time of new stamps. */
  get stampOffsetMs(): number {
    return Math.max(this.#offsetMs, this.#leadingOffsetMs)
  }

  /**
   * How many ms the time of new stamps is ahead of physical time. 0 unless some member's clock has
   * stepped back or was wrong.
   */
  get leadMs(): number {
    return Math.round(this.stampOffsetMs - this.#offsetMs)
  }

  /**
   * Returns the timestamp to send with a forwarded request. The receiver advances its clock past
   * this timestamp, so that the request's writes get later versions. Returns 1 instead if this
   * member's clock has not yet been compared with those of the other members, so that a wrong time
   * does not spread.
   */
  sentMs(): number {
    return this.settled ? this.stampMs() : 1
  }

  /** Advances the clock, so that new stamps are above all stamps of the millisecond `ms`. */
  pass(ms: number): void {
    if (ms >= this.#last.ms) this.observe({ ms, counter: MAX_COUNTER })
  }

  /**
   * Adjusts the clock by setting the offset from monotonic time to physical time. If the new offset
   * would move physical time back by at most `MAX_LEAD_MS`, physical time stands still for that
   * long instead, so that expired entries stay expired. A longer step back takes effect at once.
   * The time of new stamps never steps back.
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
   * Returns a lower bound for all future stamps. That is the last stamp, or the current time if
   * that is later. The current time is ignored until the clock has been compared with those of the
   * other members.
   */
  current(): Stamp {
    const ms = this.settled ? this.stampMs() : 0
    return ms > this.#last.ms ? { ms, counter: 0 } : { ...this.#last }
  }

  /**
   * The highest stamp that this clock has created or observed. The clock keeps mutating the
   * returned object.
   */
  get last(): Stamp {
    return this.#last
  }

  /** A new stamp above all earlier ones of this clock. */
  next(): Stamp {
    this.#advance()
    return { ...this.#last }
  }

  /** Returns a new stamp that is above all earlier stamps of this clock, and also above `floor`. */
  nextAbove(floor: Stamp): Stamp {
    const stamp = { ms: 0, counter: 0 }
    this.stamp(stamp, floor, null)
    return stamp
  }

  /**
   * Writes a new stamp into `target`. The stamp is above `floor`, and above `replaced`, the stamp
   * of the entry that is being overwritten. Allocates nothing.
   */
  stamp(target: { ms: number; counter: number }, floor: Stamp, replaced: Stamp | null): void {
    this.observe(floor)
    if (replaced !== null) this.observe(replaced)
    this.#advance()
    target.ms = this.#last.ms
    target.counter = this.#last.counter
    raiseAbove(target, floor)
    if (replaced !== null) raiseAbove(target, replaced)
  }

  /**
   * Writes a stamp of the millisecond `ms` into `target`, and raises it above `floor` and
   * `replaced` if necessary. Does not advance the clock.
   */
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

/** Raises `stamp` to the successor of `floor`, unless `stamp` is already above `floor`. */
export function raiseAbove(stamp: { ms: number; counter: number }, floor: Stamp): void {
  if (stamp.ms > floor.ms || (stamp.ms === floor.ms && stamp.counter > floor.counter)) return
  const full = floor.counter >= MAX_COUNTER
  stamp.ms = full ? floor.ms + 1 : floor.ms
  stamp.counter = full ? 0 : floor.counter + 1
}
