/**
 * Path check: finds members that answer probes but get no data through, as with a wrong MTU.
 *
 * The check runs only while streams to a live member fail. In each round, it sends that member a
 * large and a small echo message, which the member sends back. The member is **stalled** if only
 * the small echo returns, in two rounds in a row. After the first such round, the echoes go to all
 * members. A member that exchanges large echoes with a majority, itself included, announces this in
 * its gossip metadata.
 *
 * If a majority of the members has announced this, a member that cannot exchange large echoes with
 * a majority withdraws. The others then consider it dead and take over its slots, which it is
 * unable to transfer. It rejoins when its large echoes return again. If large packets are lost
 * between all members, nobody withdraws, because no other member would do better.
 */
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Member, Swim } from '../membership/index.ts'
import { ABOVE_ANY_MTU_BYTES } from '../transport/transport.ts'
import { PATH_CHECK_MS } from './options.ts'
import type { PeerReachability } from './peer-reachability.ts'

export interface PathCheckParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly membership: Pick<Swim, 'self' | 'members' | 'echo' | 'updateMeta'>
  readonly reach: Pick<PeerReachability, 'unreached'>
  /** The number of members that may be running, including this one. */
  readonly size: () => number
  /**
   * Called when this member rejoins the cluster, after it had withdrawn because its large packets
   * were lost. Other members may have taken over its slots in the meantime.
   */
  readonly returned: () => void
}

/**
 * The result of sending a large and a small echo message to a member. `all`: the large echo has
 * returned. `small`: only the small echo has returned. `none`: neither has.
 */
type Passing = 'all' | 'small' | 'none'

const CAUSE = 'large packets are lost, probably because of a wrong MTU'

export class PathCheck {
  readonly #parts: PathCheckParts
  /**
   * The members that returned a small echo message but not a large one in the last round of checks.
   */
  #suspected: readonly string[] = []
  /**
   * The members that returned a small echo message but not a large one in both of the last two
   * rounds of checks.
   */
  #stalled: readonly string[] = []
  /**
   * When the next check for lost large packets may begin, in monotonic ms. Infinite while a check
   * is running.
   */
  #nextRoundMs = 0

  constructor(parts: PathCheckParts) {
    this.#parts = parts
  }

  get isWithdrawn(): boolean {
    return this.#parts.membership.self().meta.withdrawn
  }

  /** The sorted names of the members to which small messages get through, but large ones do not. */
  get stalled(): readonly string[] {
    return this.#stalled
  }

  /**
   * Returns a message for operators that names the members to which large packets do not get
   * through. The message is empty if there are no such members.
   */
  describe(): string {
    const { stalled } = this
    return stalled.length === 0
      ? ''
      : `probes are answered, but no data gets through to ${stalled.join(', ')}: ${CAUSE}`
  }

  /**
   * Checks, if a check is due, whether large packets get through to the other members. If this
   * member turns out to be the one with the broken network, it withdraws from the cluster. Must be
   * called at every tick.
   */
  check(): void {
    const { clock, reach } = this.#parts
    if (this.#stalled.length > 0) this.#considerWithdrawal()
    if (clock.now() < this.#nextRoundMs) return
    if (this.#suspected.length > 0) this.#round(this.#running())
    else {
      const { unreached } = reach
      if (unreached.length > 0) this.#round(this.#alive().filter(({ name }) => unreached.includes(name)))
    }
  }

  #round(members: readonly Member[]): void {
    const results = new Map<Member, Passing>()
    this.#nextRoundMs = Number.POSITIVE_INFINITY
    if (members.length === 0) this.#conclude(results)
    for (const member of members) {
      this.#test(member, (passing) => {
        if (results.set(member, passing).size === members.length) this.#conclude(results)
      })
    }
  }

  #test(member: Member, done: (passing: Passing) => void): void {
    const { membership } = this.#parts
    membership.echo(member, ABOVE_ANY_MTU_BYTES, (hasLargeReturned) => {
      if (hasLargeReturned) done('all')
      else membership.echo(member, 0, (hasSmallReturned) => done(hasSmallReturned ? 'small' : 'none'))
    })
  }

  #conclude(results: ReadonlyMap<Member, Passing>): void {
    const { clock, logger, membership, returned } = this.#parts
    const those = (wanted: Passing): Member[] => [...results.keys()].filter((member) => results.get(member) === wanted)
    const suspected = those('small')
    const stalled = suspected.filter(({ name }) => this.#suspected.includes(name))
    for (const { name, address } of stalled.filter(({ name }) => !this.#stalled.includes(name)))
      logger.warn({ peer: name, address }, `a member answers probes, but no data gets through: ${CAUSE}`)
    this.#suspected = suspected.map(({ name }) => name)
    this.#stalled = stalled.map(({ name }) => name).sort()
    this.#nextRoundMs = clock.now() + (suspected.length > stalled.length ? 0 : PATH_CHECK_MS)
    const passesData = stalled.length > 0 && this.#isMajority(those('all').filter(isAlive).length + 1)
    const returns = this.isWithdrawn && (passesData || !suspected.some(isAlive))
    if (returns) {
      logger.info({}, 'returning to the cluster: large packets are no longer lost')
      returned()
    }
    membership.updateMeta({ passesData, withdrawn: this.isWithdrawn && !returns })
  }

  #considerWithdrawal(): void {
    const { logger, membership } = this.#parts
    const { passesData, withdrawn } = membership.self().meta
    if (passesData || withdrawn || !this.#isMajority(this.#alive().filter(({ meta }) => meta.passesData).length)) return
    logger.error(
      { stalled: this.#stalled },
      `giving up all slots, because a majority works without this member: ${CAUSE}`,
    )
    membership.updateMeta({ withdrawn: true })
  }

  #isMajority(members: number): boolean {
    return 2 * members > this.#parts.size()
  }

  #alive(): Member[] {
    return this.#parts.membership.members().filter(isAlive)
  }

  /**
   * Returns the members whose network path is checked. These are the members that are alive, and
   * those that have withdrawn from the cluster but still answer small messages. A withdrawn member
   * counts as dead in gossip, but it is checked so that the warnings for operators keep naming it.
   */
  #running(): Member[] {
    const hasWithdrawn = ({ name, meta }: Member): boolean => meta.withdrawn && this.#suspected.includes(name)
    return this.#parts.membership.members().filter((member) => isAlive(member) || hasWithdrawn(member))
  }
}

function isAlive({ state }: Member): boolean {
  return state === 'alive'
}
