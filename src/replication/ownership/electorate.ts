/**
 * Electorate: a primary holds the majority lease for a slot while a quorum of members (the voters)
 * confirms that it owns the slot. This file decides which sets of confirmations are a quorum.
 *
 * A quorum is more than half of all voters, or all voters that may be running. The second rule lets
 * a single member keep writing while the cluster is scaled up to three, or while the other member
 * of a pair restarts.
 *
 * Any two quorums must have a member in common. These rules ensure that even while the set of
 * voters changes, and members learn of the change at different times:
 *
 * - Each confirmation carries its sender's list of voters. A primary counts its quorum over the
 *   union of these lists.
 * - A new voter adds to the size of the electorate at once. Its confirmations count towards a
 *   majority only after most earlier voters have it on their lists, and the leases that they
 *   confirmed before that have ended.
 * - A voter that is removed still adds to the size until the leases that it confirmed have ended.
 * - A process that has just started counts as a new voter, because it does not know which slots its
 *   predecessor has confirmed to which primary. Its vote is still safe in a quorum of all running
 *   voters, because that quorum includes any such primary.
 */
import type * as proto from '../../generated/peer.ts'
import type { ListedVoters } from '../core/context.ts'
import { PROMISE_MS } from '../options.ts'

export interface Voter {
  readonly mayRun: boolean
  /**
   * Whether the voter has joined so recently that its confirmations do not count towards a
   * majority.
   */
  readonly isNew: boolean
}

/** One member's list of the members that vote on majority leases. */
export interface Voters {
  readonly byName: ReadonlyMap<string, Voter>
  /**
   * Whether discovery has delivered its first result. Until then, the list may lack any number of
   * voters.
   */
  readonly isLoaded: boolean
}

export interface Vote {
  readonly name: string
  /** When the vote expires, in monotonic ms. */
  readonly untilMs: number
  readonly voters: Voters
}

export class Electorate {
  /**
   * Two times for each voter, in monotonic ms. `countsFromMs` is when the voter's confirmations
   * begin to count towards a majority. It is infinite until most other voters know of this voter.
   * `endsMs` is when the voter is forgotten. It is infinite for as long as discovery or gossip
   * lists the voter.
   */
  readonly #known = new Map<string, { countsFromMs: number; endsMs: number }>()
  readonly #name: string
  readonly #startedMs: number
  #isLoaded = false

  constructor(name: string, startedMs: number) {
    this.#name = name
    this.#startedMs = startedMs
  }

  /**
   * Updates and returns this member's list of voters for the majority lease. `votes` are the
   * confirmations that this member has received. Each carries its sender's list of voters, which
   * shows whether the others know a new voter yet. `votes` is `null` if this member does not use
   * the lease, and newly listed voters then count at once.
   */
  update({ mayRun, isLoaded }: ListedVoters, votes: readonly Vote[] | null, nowMs: number): Voters {
    const known = this.#known
    const countsFromMs = this.#isLoaded && votes !== null ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY
    this.#isLoaded ||= isLoaded
    for (const name of mayRun.keys()) if (!known.has(name)) known.set(name, { countsFromMs, endsMs: nowMs })
    for (const [name, voter] of known) {
      voter.endsMs = mayRun.has(name) ? Number.POSITIVE_INFINITY : Math.min(voter.endsMs, nowMs + PROMISE_MS)
      if (voter.endsMs <= nowMs) known.delete(name)
    }
    const earlier = new Set([...known].filter(([, voter]) => voter.countsFromMs <= nowMs).map(([name]) => name))
    const byName = new Map<string, Voter>()
    for (const [name, voter] of known) {
      if (voter.countsFromMs === Number.POSITIVE_INFINITY) {
        const listing = votes?.filter((vote) => earlier.has(vote.name) && vote.voters.byName.has(name)) ?? []
        if (listing.length * 2 > earlier.size) voter.countsFromMs = nowMs + PROMISE_MS
      }
      const hasJustStarted = name === this.#name && nowMs - this.#startedMs < PROMISE_MS
      byName.set(name, { mayRun: mayRun.get(name) === true, isNew: hasJustStarted || !earlier.has(name) })
    }
    return { byName, isLoaded }
  }
}

/**
 * Merges the voter lists of several members into their union. In the result, a voter has the flag
 * `mayRun` or `isNew` if any of the lists gives it that flag.
 */
export function allVoters(lists: readonly Voters[]): Voters {
  const byName = new Map<string, Voter>()
  for (const list of lists) {
    for (const [name, { mayRun, isNew }] of list.byName) {
      const other = byName.get(name)
      if (other === undefined || (mayRun && !other.mayRun) || (isNew && !other.isNew))
        byName.set(name, { mayRun: mayRun || other?.mayRun === true, isNew: isNew || other?.isNew === true })
    }
  }
  return { byName, isLoaded: lists.some(({ isLoaded }) => isLoaded) }
}

/**
 * Returns the time until which the votes form a quorum, in monotonic ms, or `-Infinity` if they
 * form none. Each vote must come from a different member.
 */
export function quorumUntilMs({ byName, isLoaded }: Voters, votes: readonly Vote[]): number {
  if (!isLoaded) return Number.NEGATIVE_INFINITY
  const untilMs = new Map(votes.map((vote) => [vote.name, vote.untilMs]))
  const counted: number[] = []
  let allUntilMs = Number.POSITIVE_INFINITY
  for (const [name, { mayRun, isNew }] of byName) {
    const ms = untilMs.get(name)
    if (ms !== undefined && !isNew) counted.push(ms)
    if (mayRun) allUntilMs = Math.min(allUntilMs, ms ?? Number.NEGATIVE_INFINITY)
  }
  const mostUntilMs = counted.sort((a, b) => b - a)[byName.size >> 1] ?? Number.NEGATIVE_INFINITY
  return Math.max(mostUntilMs, allUntilMs)
}

export function votersToProto({ byName, isLoaded }: Voters): proto.Voters {
  return { voters: Array.from(byName, ([name, { mayRun, isNew }]) => ({ name, mayRun, isNew })), isLoaded }
}

export function votersFromProto({ voters, isLoaded }: proto.Voters): Voters {
  return { byName: new Map(voters.map(({ name, mayRun, isNew }) => [name, { mayRun, isNew }])), isLoaded }
}
