/**
 * Peer reachability: compares the members that gossip reaches with those that streams reach.
 *
 * Gossip and streams use different ports, so a firewall may block only one of them. A live member
 * counts as reached while a stream is open in each direction. A member that reaches fewer than half
 * of the live members, including itself, takes no slots and transfers its own. Otherwise every
 * member behind such a firewall would serve a cache of its own. Exactly half changes nothing: two
 * running members that lose their streams both continue, and two starting ones both wait.
 *
 * A member that advertises a wrong address goes through a cycle: it is found at its seed address,
 * declared dead because probes of the advertised address fail, and found again. While it counts as
 * dead, both sides would believe that they are alone. So a member that has never had working
 * streams remembers the failed streams to a peer even after that peer's death, and does not start
 * serving while it remembers any.
 */
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Swim } from '../membership/index.ts'
import type { Calls } from '../transport/calls.ts'
import type { Address } from '../transport/transport.ts'
import { STREAM_FAILURE_MS, UNREACHED_DEAD_MS } from './options.ts'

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
  /** When gossip last saw the member live, in monotonic ms. */
  liveMs: number
  /** The address that cannot be reached. */
  address: Address
  reported: boolean
}

const NEVER_REACHED = 'no member reaches this one at its advertised address: check advertiseHost and the firewall'

export class PeerReachability {
  readonly #parts: PeerReachabilityParts
  /** The members whose streams are failing, by name. */
  readonly #failures = new Map<string, Failure>()
  #live = 0
  #most = false
  #hasReached = false
  /** Whether any member has ever opened a stream to this one. */
  #wasReached = false
  #fewSinceMs: number | null = null

  constructor(parts: PeerReachabilityParts) {
    this.#parts = parts
  }

  /**
   * Whether streams reach most live members, so that this member may take slots. True if gossip
   * knows no other live member.
   */
  get reachesMost(): boolean {
    return this.#live === 0 || this.#most
  }

  /**
   * Whether another member is known to be running, but this member has never had working streams
   * with any member.
   */
  get isApart(): boolean {
    return !this.#hasReached && this.#failures.size > 0
  }

  /**
   * Whether the others seem unable to connect to this member: streams with some live member have
   * failed for 10 s, and no member has ever opened a stream to this member.
   */
  get isUnreachable(): boolean {
    return !this.#wasReached && this.unreached.length > 0
  }

  /** The live members whose streams have failed for `STREAM_FAILURE_MS` or longer. */
  get unreached(): string[] {
    return [...this.#failures].filter(([, { reported }]) => reported).map(([name]) => name)
  }

  /**
   * A message for operators with the addresses that streams cannot reach. Empty if there are none.
   */
  describe(): string {
    const reported = this.unreached.map((name) => `${name} (${this.#failures.get(name)?.address})`)
    if (reported.length === 0) return ''
    const others = `gossip reaches members that streams do not; check the address and that the peer port is open: ${reported.join(', ')}`
    return this.#wasReached ? others : `${NEVER_REACHED} (${this.#parts.ownAddress}); ${others}`
  }

  /** Compares the open streams with the live members. Must be called at every tick. O(members). */
  check(): void {
    const { calls, clock, membership } = this.#parts
    const nowMs = clock.now()
    let live = 0
    let reached = 0
    for (const { name, state, meta } of membership.members()) {
      if (state !== 'alive' && state !== 'suspect') {
        if (state === 'left' || !this.#remembers(name, nowMs)) this.#failures.delete(name)
        continue
      }
      live++
      this.#wasReached ||= calls.isReachedBy(name)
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

  #remembers(dead: string, nowMs: number): boolean {
    const failure = this.#failures.get(dead)
    return !this.#hasReached && failure !== undefined && nowMs - failure.liveMs < UNREACHED_DEAD_MS
  }

  /**
   * Updates whether this member counts as reaching most live members. `margin` is positive if its
   * streams reach more than half of them, 0 for exactly half, and negative for fewer.
   */
  #update(margin: number, nowMs: number): void {
    if (margin > 0) this.#most = true
    if (margin >= 0) this.#fewSinceMs = null
    else {
      this.#fewSinceMs ??= nowMs
      // This member reaches fewer than half of the live members. It waits `STREAM_FAILURE_MS`
      // before it acts on that, because the broken streams may recover. It does not wait if it has
      // never had working streams.
      if (!this.#hasReached || nowMs - this.#fewSinceMs >= STREAM_FAILURE_MS) this.#most = false
    }
  }

  #works(peer: string): void {
    const failure = this.#failures.get(peer)
    if (failure === undefined) return
    this.#failures.delete(peer)
    if (failure.reported)
      this.#parts.logger.info({ peer, address: failure.address }, "a member's peer port is reachable again")
  }

  #fails(peer: string, address: Address, nowMs: number): void {
    const { logger, ownAddress } = this.#parts
    const failure = this.#failures.get(peer) ?? { sinceMs: nowMs, liveMs: nowMs, address, reported: false }
    this.#failures.set(peer, failure)
    failure.liveMs = nowMs
    if (failure.reported || nowMs - failure.sinceMs < STREAM_FAILURE_MS) return
    if (!this.#wasReached && this.unreached.length === 0) logger.error({ address: ownAddress }, NEVER_REACHED)
    failure.address = address
    failure.reported = true
    logger.warn(
      { peer, address },
      'gossip reaches a member, but its peer port does not answer: check the address, the firewall and any certificates',
    )
  }
}
