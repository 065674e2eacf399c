/**
 * Cluster time is the time on which the wall clocks of most members agree. Versions, terms and
 * expiry depend on it. This file decides when a member follows its own wall clock, and when it
 * follows the other members.
 *
 * The time is monotonic time plus an offset, so a change of the wall clock has no direct effect.
 * `update` compares the wall clock of this machine with the clocks that other members report. All
 * clocks are stored as offsets to monotonic time, which change only if a clock is set.
 *
 * A new member creates no version timestamps until its clock has settled, which means that it has
 * chosen its initial cluster time by one of these rules:
 *
 * - If other members have settled, it takes the median of their clocks.
 * - If all members are new, it takes the median of all clocks as soon as most clocks agree with
 *   that median.
 * - If it knows no other member, or none reports its clock, it keeps its wall clock.
 *
 * A settled member follows its wall clock while the wall clocks of most members agree with it. If
 * all machines change their time, it follows. If only one machine does, it does not. If most
 * members agree on another time, it takes that time. If four or more members are divided into
 * halves, the half with the later time takes the earlier one. Otherwise nothing changes without a
 * majority, as with two members.
 *
 * Of an even number of clocks, the earlier of the two middle ones is the median. An early clock
 * keeps entries too long, and a late one loses them. Callers pass all times.
 */
import { AGREEMENT_MS, DEAD_BAND_MS, ENOUGH_CLOCKS, RECONCILED_MS, SETTLE_WAIT_MS, STALE_CLOCK_MS } from './options.ts'

/** The clocks of another member as measured by this one. */
export interface PeerClock {
  readonly name: string
  readonly generation: number
  /** The cluster time of the other member, minus this member's monotonic time. */
  readonly clockOffsetMs: number
  /** The wall clock of the other member's machine, minus this member's monotonic time. */
  readonly wallOffsetMs: number
  readonly settled: boolean
  /** When the clocks were measured, in this member's monotonic ms. */
  readonly heardMs: number
}

/**
 * A member's cluster time, and whether the member has finished choosing it. The member reports both
 * to the others in its acks.
 */
export interface MemberTime {
  /** The member's cluster time minus its monotonic time, in ms. */
  readonly offsetMs: number
  readonly settled: boolean
}

export interface ClockReading {
  /** The monotonic time of this member, in ms. */
  readonly nowMs: number
  readonly wallMs: number
  /** The clocks of the other live members. */
  readonly peers: readonly PeerClock[]
  /** Number of other live members. */
  readonly live: number
  /**
   * The number of other known members, including dead ones. Dead members are counted because an
   * isolated member declares all others dead, and would otherwise believe that its own clock alone
   * is a majority.
   */
  readonly known: number
  /** Whether this member has been in contact with any other member. */
  readonly met: boolean
  /** Whether this member may start without meeting another one. */
  readonly alone: boolean
}

/**
 * A decision about adjusting this member's cluster time, for the log. `byMs` is the size of the
 * adjustment in ms. If `kind` is `refused`, it is the size of the adjustment that was not made.
 */
export interface ClockChange {
  readonly kind: 'settled' | 'followed' | 'refused' | 'yielded'
  readonly byMs: number
}

export interface TimeStats {
  /** This member's time minus the wall clock of its machine. */
  readonly aheadOfWallMs: number
  /** The largest difference between this member's time and that of another member. */
  readonly spreadMs: number
  /**
   * Two counters for jumps of the machine's wall clock by more than 500 ms: the jumps that this
   * member's cluster time has followed, and the jumps that it has ignored.
   */
  readonly followedTotal: number
  readonly refusedTotal: number
}

export class ClusterTime {
  #offsetMs: number
  #wallOffsetMs: number
  #settled = false
  /** Whether the time still has the error of measuring other members' clocks at the start. */
  #isEstimate = false
  #metMs: number | null = null
  /**
   * Whether the wall clock of this machine is being ignored, because most members disagree with it.
   */
  #refusing = false
  #spreadMs = 0
  #followedTotal = 0
  #refusedTotal = 0

  constructor(nowMs: number, wallMs: number) {
    this.#wallOffsetMs = wallMs - nowMs
    this.#offsetMs = this.#wallOffsetMs
  }

  get own(): MemberTime {
    return { offsetMs: this.#offsetMs, settled: this.#settled }
  }

  /**
   * Whether this member has chosen its initial cluster time. Until then, it may not create
   * timestamps for versions or terms. Once true, this stays true.
   */
  get settled(): boolean {
    return this.#settled
  }

  /**
   * Compares this member's clock with the clocks of the other members, and adjusts its cluster
   * time. Must be called about every second, and more often until the initial cluster time is
   * chosen. O(n log n) in the number of members.
   */
  update(reading: ClockReading): ClockChange | null {
    const peers = reading.peers.filter(({ heardMs }) => reading.nowMs - heardMs <= STALE_CLOCK_MS)
    this.#wallOffsetMs = reading.wallMs - reading.nowMs
    const change = this.#settled ? this.#follow(reading, peers) : this.#settle(reading, peers)
    this.#spreadMs = Math.max(0, ...peers.map(({ clockOffsetMs }) => Math.abs(clockOffsetMs - this.#offsetMs)))
    return change
  }

  stats(): TimeStats {
    return {
      aheadOfWallMs: this.#offsetMs - this.#wallOffsetMs,
      spreadMs: this.#spreadMs,
      followedTotal: this.#followedTotal,
      refusedTotal: this.#refusedTotal,
    }
  }

  #settle({ nowMs, live, met, alone }: ClockReading, peers: readonly PeerClock[]): ClockChange | null {
    const wall = this.#wallOffsetMs
    if (Math.abs(wall - this.#offsetMs) >= DEAD_BAND_MS) this.#offsetMs = wall
    if (met) this.#metMs ??= nowMs
    if (this.#metMs === null && !alone) return null
    const waited = alone || (this.#metMs !== null && nowMs - this.#metMs >= SETTLE_WAIT_MS)
    const established = peers.filter(({ settled }) => settled).map(({ clockOffsetMs }) => clockOffsetMs)
    if (established.length > 0) {
      if (!waited && peers.length * 2 <= live && peers.length < ENOUGH_CLOCKS) return null
      this.#offsetMs = median(established)
      this.#isEstimate = this.#offsetMs !== wall
    } else {
      const all = [wall, ...peers.map(({ clockOffsetMs }) => clockOffsetMs)]
      const middle = median(all)
      const agreed = all.length > 1 && isMost(count(all, middle, AGREEMENT_MS), all.length)
      if (!waited && !agreed) return null
      if (Math.abs(middle - wall) > AGREEMENT_MS) this.#offsetMs = middle
    }
    this.#settled = true
    return { kind: 'settled', byMs: this.#offsetMs - wall }
  }

  #follow({ known }: ClockReading, peers: readonly PeerClock[]): ClockChange | null {
    const wall = this.#wallOffsetMs
    const aheadMs = wall - this.#offsetMs
    const members = known + 1
    const walls = [wall, ...peers.map(({ wallOffsetMs }) => wallOffsetMs)]
    if (isMost(count(walls, wall, this.#refusing ? RECONCILED_MS : AGREEMENT_MS), members)) {
      this.#refusing = false
      if (Math.abs(aheadMs) < DEAD_BAND_MS && !this.#isEstimate) return null
      this.#isEstimate = false
      this.#offsetMs = wall
      if (Math.abs(aheadMs) <= AGREEMENT_MS) return null
      this.#followedTotal++
      return { kind: 'followed', byMs: aheadMs }
    }
    const clocks = peers.filter(({ settled }) => settled).map(({ clockOffsetMs }) => clockOffsetMs)
    const theirs = clocks.length === 0 ? this.#offsetMs : median(clocks)
    const awayMs = theirs - this.#offsetMs
    const agreeing = count(clocks, theirs, AGREEMENT_MS)
    const isEarlierHalf = awayMs < 0 && agreeing > 1 && 2 * agreeing === members && clocks.length === known
    if (Math.abs(awayMs) > AGREEMENT_MS && (isMost(agreeing, members) || isEarlierHalf)) {
      this.#offsetMs = theirs
      return { kind: 'yielded', byMs: awayMs }
    }
    if (this.#refusing || Math.abs(aheadMs) <= AGREEMENT_MS) return null
    this.#refusing = true
    this.#refusedTotal++
    return { kind: 'refused', byMs: aheadMs }
  }
}

function isMost(some: number, all: number): boolean {
  return some * 2 > all
}

/** Number of `offsets` within `toleranceMs` of `offsetMs`. */
function count(offsets: readonly number[], offsetMs: number, toleranceMs: number): number {
  return offsets.filter((other) => Math.abs(other - offsetMs) <= toleranceMs).length
}

/** The median, or the earlier of the two middle values. `offsets` must not be empty. */
function median(offsets: readonly number[]): number {
  return [...offsets].sort((a, b) => a - b)[(offsets.length - 1) >> 1] as number
}
