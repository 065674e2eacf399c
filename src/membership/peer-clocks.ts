/**
 * Peer clocks: the times that other members report in their acks, relative to the monotonic clock
 * of this member.
 *
 * A member reads its clocks between the arrival of the ping and the ack. The reading is assumed to
 * be from the middle of the round trip, so its error is at most half the round-trip time (Cristian,
 * 1989). Slow acks and acks through relays are ignored.
 */
import type { Clock } from '../lib/clock.ts'
import type { MemberTime, PeerClock } from './cluster-time.ts'
import { MAX_ROUND_TRIP_MS } from './options.ts'
import type { MemberIdentity, MemberRecord } from './record.ts'

/** The clocks of a member when it sent the ack, in ms since 1970. */
export interface AckClock {
  /** The cluster time of the member. */
  readonly clockMs: number
  /** The wall clock of the member's machine. */
  readonly wallMs: number
  /** False for a new member that has not compared its clock with others. */
  readonly settled: boolean
}

export class PeerClocks {
  /** The latest clock reading of each known member, by name. */
  readonly #heard = new Map<string, PeerClock>()
  readonly #clock: Clock
  /** This member's cluster time, which it reports in its acks. `null` until it is known. */
  time: MemberTime | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Returns this member's clock readings, to be included in an ack. The result is empty until the
   * member's cluster time is known.
   */
  own(): { readonly clock?: AckClock } {
    if (this.time === null) return {}
    const { offsetMs, settled } = this.time
    return { clock: { clockMs: this.#clock.now() + offsetMs, wallMs: this.#clock.wallMs(), settled } }
  }

  /** Stores the clocks that a known member has sent with an ack. */
  onAck(
    { name, generation }: MemberIdentity,
    { clockMs, wallMs, settled }: AckClock,
    sentMs: number,
    receivedMs: number,
  ): void {
    if (receivedMs - sentMs > MAX_ROUND_TRIP_MS) return
    const atMs = (sentMs + receivedMs) / 2
    this.#heard.set(name, {
      name,
      generation,
      clockOffsetMs: clockMs - atMs,
      wallOffsetMs: wallMs - atMs,
      settled,
      heardMs: receivedMs,
    })
  }

  /** Returns the clocks of these live processes, and forgets those of all others. */
  of(live: readonly MemberRecord[]): PeerClock[] {
    const clocks: PeerClock[] = []
    for (const { name, generation } of live) {
      const clock = this.#heard.get(name)
      if (clock?.generation === generation) clocks.push(clock)
    }
    if (clocks.length < this.#heard.size) {
      this.#heard.clear()
      for (const clock of clocks) this.#heard.set(clock.name, clock)
    }
    return clocks
  }
}
