/**
 * Stream reach: compares the members that gossip reaches with those that streams reach.
 *
 * Gossip and streams use different ports, so a firewall may block only one of them. A live member
 * counts as reached while a stream is open in each direction. A member that reaches fewer than half
 * of the live members, including itself, takes no slots and transfers its own. Otherwise every
 * member behind such a firewall would serve a cache of its own. Exactly half changes nothing: two
 * running members that lose their streams both continue, and two starting ones both wait.
 */
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Swim } from '../membership/index.ts'
import type { Calls } from '../transport/calls.ts'
import type { Address } from '../transport/transport.ts'
import { STREAM_FAILURE_MS } from './options.ts'

export interface PeerReachabilityParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly membership: Pick<Swim, 'members'>
  readonly calls: Pick<Calls, 'isOpen' | 'isReachedBy'>
  /** The address for streams to this member. */
  readonly ownAddress: Address
}

interface Failure {
  readonly sinceMs: number
  /** The address that cannot be reached. */
  address: Address
  reported: boolean
}

export class PeerReachability {
  readonly #parts: PeerReachabilityParts
  /** By name of a live member. */
  readonly #failures = new Map<string, Failure>()
  #live = 0
  #most = false
  #hasReached = false
  #fewSinceMs: number | null = null

  constructor(parts: PeerReachabilityParts) {
    this.#parts = parts
  }

  /** Whether this member may take slots. True if gossip knows no other member. */
  get reachesMost(): boolean {
    return this.#live === 0 || this.#most
  }

  /** Live members whose streams have failed for 10 s or longer. */
  get unreached(): number {
    let count = 0
    for (const { reported } of this.#failures.values()) if (reported) count++
    return count
  }

  /** A description with the addresses that cannot be reached. Empty if there are none. */
  describe(): string {
    const reported = [...this.#failures]
      .filter(([, failure]) => failure.reported)
      .map(([name, { address }]) => `${name} (${address})`)
    return reported.length === 0
      ? ''
      : `gossip reaches members that streams do not; check that the peer port is open: ${reported.join(', ')}`
  }

  /** Must be called at every tick. O(members). */
  check(): void {
    const { calls, clock, membership } = this.#parts
    const nowMs = clock.now()
    let live = 0
    let reached = 0
    for (const { name, state, meta } of membership.members()) {
      if (state !== 'alive' && state !== 'suspect') {
        this.#failures.delete(name)
        continue
      }
      live++
      const reaches = calls.isOpen(name)
      if (reaches && calls.isReachedBy(name)) {
        reached++
        this.#hasReached = true
        this.#works(name)
      } else this.#fails(name, reaches ? this.#parts.ownAddress : meta.peerAddress, nowMs)
    }
    this.#live = live
    this.#update((reached + 1) * 2 - (live + 1), nowMs)
  }

  /** `margin` is above 0 if most members are reached. */
  #update(margin: number, nowMs: number): void {
    if (margin > 0) this.#most = true
    if (margin >= 0) this.#fewSinceMs = null
    else {
      this.#fewSinceMs ??= nowMs
      // A member that has never reached another one has no stream that could recover.
      if (!this.#hasReached || nowMs - this.#fewSinceMs >= STREAM_FAILURE_MS) this.#most = false
    }
  }

  #works(peer: string): void {
    const failure = this.#failures.get(peer)
    if (failure === undefined) return
    this.#failures.delete(peer)
    if (failure.reported)
      this.#parts.logger.info({ peer, address: failure.address }, 'peer port of a member reachable again')
  }

  #fails(peer: string, address: Address, nowMs: number): void {
    const failure = this.#failures.get(peer)
    if (failure === undefined) this.#failures.set(peer, { sinceMs: nowMs, address, reported: false })
    else if (!failure.reported && nowMs - failure.sinceMs >= STREAM_FAILURE_MS) {
      failure.address = address
      failure.reported = true
      this.#parts.logger.warn(
        { peer, address },
        'gossip reaches a member, but its peer port does not answer: check the firewall and any certificates',
      )
    }
  }
}
