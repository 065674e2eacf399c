/**
 * Voter list: the members whose majority must confirm a primary with `partition=refuse`, as far as
 * discovery and gossip tell this member. `replication/ownership/electorate.ts` counts the votes.
 *
 * A voter is a member that is expected, whether it was met or not, or that may still be running.
 * The list errs towards more voters and towards `mayRun`: in doubt, a member is listed and assumed
 * to be running. Either mistake can only make this member refuse writes, which is safe.
 */
import type { Candidate, DiscoverySnapshot } from '../discovery/index.ts'
import type { Member, Swim } from '../membership/index.ts'
import { isLive } from '../model/member-state.ts'
import type { ListedVoters } from '../replication/index.ts'
import { NOT_RUNNING_MS } from './options.ts'

export interface VoterListParts {
  readonly membership: Pick<Swim, 'self' | 'member'>
  readonly usesKubernetes: boolean
  readonly startWaitMs: number
  readonly isConfirmedGone: (member: Member) => boolean
  readonly nameOf: (candidate: Candidate) => string
}

export class VoterList {
  readonly #parts: VoterListParts
  #snapshot: DiscoverySnapshot = { candidates: [], wanted: [], isLoaded: false }
  /**
   * For each running pod or address that discovery has found: since when it has been running, in
   * monotonic ms. The key is its UID, or else its name or address.
   */
  #runsSinceMs = new Map<string | null, number>()
  /** The names that this member has seen alive, until they are known to have ended. */
  readonly #met = new Set<string>()
  /** When this member last learned that another process has ended, in monotonic ms. */
  #endedMs = Number.NEGATIVE_INFINITY

  constructor(parts: VoterListParts) {
    this.#parts = parts
  }

  memberUp(name: string): void {
    this.#met.add(name)
  }

  discovered(snapshot: DiscoverySnapshot, nowMs: number): void {
    const { candidates, isLoaded } = this.#snapshot
    // A member has ended if its pod was in the previous list and is missing now. A pod that was
    // never listed may be newer than the list.
    if (this.#parts.usesKubernetes && snapshot.isLoaded) {
      const uids = new Set(snapshot.candidates.map(({ uid }) => uid))
      for (const { name, uid } of candidates)
        if (name !== null && !uids.has(uid) && this.#parts.membership.member(name)?.meta.uid === uid)
          this.#met.delete(name)
    }
    const sinceMs = isLoaded ? nowMs : Number.NEGATIVE_INFINITY
    const running = snapshot.candidates.filter(({ isStopped }) => !isStopped).map(idOf)
    if ([...this.#runsSinceMs.keys()].some((id) => !running.includes(id))) this.#endedMs = nowMs
    this.#runsSinceMs = new Map(running.map((id) => [id, this.#runsSinceMs.get(id) ?? sinceMs]))
    this.#snapshot = snapshot
  }

  list(nowMs: number): ListedVoters {
    const { isConfirmedGone, membership, nameOf } = this.#parts
    const { candidates, isLoaded, wanted } = this.#snapshot
    for (const name of this.#met) {
      const member = membership.member(name)
      if (member !== undefined && !isConfirmedGone(member)) continue
      this.#met.delete(name)
      this.#endedMs = nowMs
    }
    const pods = new Map(candidates.map((candidate) => [nameOf(candidate), candidate]))
    const mayRun = new Map([[membership.self().name, true]])
    const names = new Set([...mayRun.keys(), ...wanted, ...pods.keys(), ...this.#met])
    for (const name of names) {
      if (mayRun.has(name)) continue
      const member = membership.member(name)
      if (this.#met.has(name) || (member !== undefined && isLive(member))) mayRun.set(name, true)
      else if (member?.state !== 'left') mayRun.set(name, this.#mayHaveStarted(pods.get(name), nowMs))
      else if (!this.#isRetired(name, member)) {
        const pod = pods.get(name)
        const isEnding = pod?.stopping === true && pod.uid === member.meta.uid
        // The member has left, but a new process with its name may have started. In a cluster of
        // two, that process is ignored: it cannot write without the local member's vote, because
        // one of two is not a majority.
        mayRun.set(name, !isEnding && names.size > 2 && this.#mayHaveStarted(pod, nowMs))
      }
    }
    return { mayRun, isLoaded }
  }

  /** Whether a member that has left is not expected to return. */
  #isRetired(name: string, { meta }: Member): boolean {
    return !this.#snapshot.wanted.includes(name) || (meta.decommissioned && !this.#parts.usesKubernetes)
  }

  /**
   * Whether a process that this member has not met may already own slots. A new process waits
   * `startWaitMs` for unreachable members before it takes slots. Only half of that time is relied
   * on here, in case its start was reported late. The process may also have skipped the wait by
   * joining a member that has ended since.
   */
  #mayHaveStarted(pod: Candidate | undefined, nowMs: number): boolean {
    if (pod === undefined) return !this.#parts.usesKubernetes
    const sinceMs = this.#runsSinceMs.get(idOf(pod))
    if (sinceMs === undefined) return false
    return sinceMs <= this.#endedMs + NOT_RUNNING_MS || nowMs - sinceMs >= this.#parts.startWaitMs / 2
  }
}

function idOf({ name, address, uid }: Candidate): string | null {
  return uid || (name ?? address)
}
