/**
 * Hybrid logical clock (Kulkarni et al., 2014) for all versions, terms and expiry times of one
 * member.
 *
 * Physical time is monotonic time plus an offset, so changes of the wall clock have no direct
 * effect (see cluster-time.ts). Stamps of other members are always accepted, but they move this
 * clock at most `MAX_LEAD_MS` ahead of physical time. A member with a wrong clock therefore does
 * not affect the others. `nextAbove` returns a stamp above a given one without moving the clock.
 */
import type { Clock } from '../lib/clock.ts'
import { compareStamps, MAX_COUNTER, type Stamp } from './version.ts'

/** How far stamps of other members can move this clock ahead of physical time, in ms. */
export const MAX_LEAD_MS = 500
/** The largest difference between the clocks of two synchronized members. */
export const MAX_SKEW_MS: number = 2 * MAX_LEAD_MS

export class HybridClock {
  /** The largest measured difference to the clock of another member. */
  skewMs: number = MAX_LEAD_MS
  /** How far this clock is ahead of a member that keeps an earlier time. Usually 0. */
  aheadMs = 0
  /** Whether the clock was compared with those of other members. */
  settled = false
  readonly #clock: Clock
  #offsetMs: number
  /** Physical time after a small step back, until the clock has reached it again. */
  #heldMs = 0
  readonly #maxLeadMs: number
  #ms = 0
  #counter = 0
  #raisedCounter: number

  constructor(clock: Clock, maxLeadMs: number = MAX_LEAD_MS) {
    this.#clock = clock
    this.#offsetMs = clock.wallMs() - clock.now()
    this.#maxLeadMs = maxLeadMs
    this.#raisedCounter = clock.wallMs() & MAX_COUNTER
  }

  /** Milliseconds since 1970 by this clock. Expiry is compared with it. */
  physicalMs(): number {
    const ms = Math.floor(this.#clock.turn() + this.#offsetMs)
    return ms > this.#heldMs ? ms : this.#heldMs
  }

  /**
   * The time for a forwarded request. The receiver passes it (`pass`), so the writes of the request
   * get later versions. 1 until the clock has settled.
   */
  sentMs(): number {
    return this.settled ? this.physicalMs() : 1
  }

  /** Moves the clock above all stamps with these milliseconds, within the limit. */
  pass(ms: number): void {
    if (ms >= this.#ms) this.observe({ ms, counter: MAX_COUNTER })
  }

  /** Physical time at a time of the monotonic clock. */
  physicalAt(clockMs: number): number {
    return Math.floor(clockMs + this.#offsetMs)
  }

  /**
   * Sets the offset between physical and monotonic time. After a step back of up to `MAX_LEAD_MS`,
   * the clock waits, so that expired entries stay expired. A longer step has effect at once. New
   * stamps are always above earlier ones.
   */
  follow(offsetMs: number): void {
    if (offsetMs === this.#offsetMs) return
    const beforeMs = this.physicalMs()
    this.#offsetMs = offsetMs
    this.#heldMs = 0
    const backMs = beforeMs - this.physicalMs()
    if (backMs > 0 && backMs <= this.#maxLeadMs) this.#heldMs = beforeMs
  }

  /** The last stamp, or physical time if that is later. All later stamps are above it. */
  current(): Stamp {
    const physical = this.physicalMs()
    return physical > this.#ms ? { ms: physical, counter: 0 } : { ms: this.#ms, counter: this.#counter }
  }

  /** A new stamp above all earlier ones of this clock. */
  next(): Stamp {
    this.#advance()
    return { ms: this.#ms, counter: this.#counter }
  }

  /**
   * A new stamp that is also above `floor`. If `floor` is too far ahead, the clock does not follow
   * it.
   */
  nextAbove(floor: Stamp): Stamp {
    this.observe(floor)
    const { ms, counter } = this.next()
    const stamp = { ms, counter }
    raiseAbove(stamp, floor)
    return stamp
  }

  /**
   * Writes a new stamp into `target`, above `floor` and `replaced` (see `nextAbove`). Allocates
   * nothing.
   */
  stamp(target: { ms: number; counter: number }, floor: Stamp, replaced: Stamp | null): void {
    if (replaced !== null) this.observe(replaced)
    this.#advance()
    target.ms = this.#ms
    target.counter = this.#counter
    this.#raise(target, floor)
    if (replaced !== null) this.#raise(target, replaced)
  }

  /** Writes the stamp `ms`, or the next one above `floor` and `replaced`. */
  stampAt(ms: number, target: { ms: number; counter: number }, floor: Stamp, replaced: Stamp | null): void {
    target.ms = ms
    target.counter = 0
    raiseAbove(target, floor)
    if (replaced !== null) raiseAbove(target, replaced)
  }

  /** Moves the clock above a stamp of another member, within the limit. */
  observe(stamp: Stamp): void {
    if (stamp.ms < this.#ms || (stamp.ms === this.#ms && stamp.counter <= this.#counter)) return
    if (stamp.ms > this.physicalMs() + this.#maxLeadMs) return
    this.#ms = stamp.ms
    this.#counter = stamp.counter
  }

  /**
   * Like `raiseAbove`, for a floor that the clock does not follow. The next stamp after it would be
   * the same each time, and name two values of a key if the first one is lost. So the counter comes
   * from a sequence, which begins elsewhere in each process.
   */
  #raise(stamp: { ms: number; counter: number }, floor: Stamp): void {
    if (compareStamps(stamp, floor) > 0) return
    this.#raisedCounter = (this.#raisedCounter + 1) & MAX_COUNTER
    stamp.ms = this.#raisedCounter > floor.counter ? floor.ms : floor.ms + 1
    stamp.counter = this.#raisedCounter
  }

  #advance(): void {
    const physical = this.physicalMs()
    if (physical > this.#ms) {
      this.#ms = physical
      this.#counter = 0
    } else if (this.#counter < MAX_COUNTER) {
      this.#counter++
    } else {
      this.#ms++
      this.#counter = 0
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
