/**
 * Clock synchronisation of one member. `ClusterTime` decides which time the member uses. This class
 * passes that time on to the hybrid logical clock, to the record of how that clock has moved
 * (`TimeHistory`), and to membership, which reports it to the other members. It also logs each
 * adjustment.
 */

import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { type ClockChange, ClusterTime, type TimeStats } from '../membership/cluster-time.ts'
import type { Swim } from '../membership/index.ts'
import { AGREEMENT_MS } from '../membership/options.ts'
import type { HybridClock } from '../model/hybrid-clock.ts'
import { isLive } from '../model/member-state.ts'
import type { TimeHistory } from '../model/time-history.ts'
import type { ClusterMembers } from './cluster-members.ts'
import { CLOCK_CHECK_MS } from './options.ts'

export interface ClockSyncOptions {
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly history: TimeHistory
  readonly membership: Swim
  readonly members: ClusterMembers
  readonly logger: Logger
}

export class ClockSync {
  readonly #parts: ClockSyncOptions
  readonly #time: ClusterTime
  #checkedMs = Number.NEGATIVE_INFINITY
  #toldMs = Number.NaN

  constructor(parts: ClockSyncOptions) {
    this.#parts = parts
    this.#time = new ClusterTime(parts.clock.now(), parts.clock.wallMs())
    parts.hybrid.settled = false
  }

  /**
   * Whether this member has chosen its initial cluster time. Until then, it creates no timestamps
   * for versions or terms.
   */
  get settled(): boolean {
    return this.#time.settled
  }

  stats(): TimeStats {
    return this.#time.stats()
  }

  /** Compares the clocks if a check is due. Must be called at every tick. */
  tick(): void {
    const { clock, history, hybrid, members, membership } = this.#parts
    const nowMs = clock.now()
    if (this.settled && nowMs - this.#checkedMs < CLOCK_CHECK_MS) return
    this.#checkedMs = nowMs
    let live = 0
    let known = 0
    for (const member of membership.members()) {
      if (isLive(member)) live++
      if (isLive(member) || !members.isConfirmedGone(member)) known++
    }
    const peers = membership.peerClocks()
    const alone = members.mayStartAlone()
    const change = this.#time.update({
      nowMs,
      wallMs: clock.wallMs(),
      peers,
      live,
      known,
      met: membership.joined,
      alone,
    })
    const { own } = this.#time
    if (own.offsetMs !== this.#toldMs || change !== null) {
      this.#toldMs = own.offsetMs
      hybrid.follow(own.offsetMs)
      membership.setClock(own)
    }
    hybrid.settled = this.settled
    if (this.settled) history.record(nowMs, hybrid.stampOffsetMs)
    if (change !== null) this.#log(change)
  }

  #log({ kind, byMs }: ClockChange): void {
    const { logger } = this.#parts
    const fields = { byMs: Math.round(byMs) }
    if (kind === 'settled') {
      if (Math.abs(byMs) <= AGREEMENT_MS) logger.debug(fields, 'clock settled')
      else logger.warn(fields, "this machine's clock is wrong, using the other members' time: check NTP")
    } else if (kind === 'followed') {
      logger.warn(fields, 'clock stepped on most members: following')
    } else if (kind === 'refused') {
      logger.warn(fields, 'clock differs from most members and is ignored: check NTP')
    } else {
      logger.warn(fields, 'clock adjusted to the majority')
    }
  }
}
