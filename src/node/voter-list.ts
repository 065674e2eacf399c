/**
 * Voter list: determines from discovery and gossip which members are voters. With
 * `partition=refuse`, a primary may write only while a majority of the voters confirms its slots.
 * `replication/ownership/electorate.ts` counts the votes.
 *
 * A voter is any member that discovery expects, even if this member has never met it, and any
 * member that may still be running. In doubt, a member is listed as a voter and assumed to be
 * running. Either mistake can only make this member refuse writes, which is safe.
 *
 * A majority that has fallen silent may have replaced this member. If its pods are then deleted,
 * their volumes still have the later writes. So these members keep counting as running, until they
 * are no longer a silent majority, or an operator takes over.
 *
 * A single silent peer can also have formed a majority, with a pod that this member never saw. So
 * if the last peer has fallen silent, a later scale-down does not make this member the only voter.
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
  readonly hasVolumes: () => boolean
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
  /**
   * The names of the members that this member has seen alive. A name is removed when its process is
   * known to have ended.
   */
  readonly #met = new Set<string>()
  /** When this member last learned that another process has ended, in monotonic ms. */
  #endedMs = Number.NEGATIVE_INFINITY
  /**
   * The members that this member has seen alive and has not heard leaving, even if their pod is
   * gone.
   */
  readonly #notLeft = new Set<string>()
  /** The silent majority, and the number of voters at the time when it fell silent. */
  #silent: { readonly names: readonly string[]; readonly voters: number } | null = null
  /** The peer that went down last, unless it was heard leaving or being scaled down. */
  #lastSilent: string | null = null

  constructor(parts: VoterListParts) {
    this.#parts = parts
  }

  memberUp(name: string): void {
    this.#met.add(name)
    if (this.#parts.hasVolumes()) this.#notLeft.add(name)
  }

  memberDown({ name, state, meta }: Member): void {
    const isSilent = state !== 'left' && !meta.decommissioned && this.#notLeft.has(name)
    this.#lastSilent = isSilent && this.#parts.usesKubernetes ? name : null
  }

  discovered(snapshot: DiscoverySnapshot, nowMs: number): void {
    const { candidates, isLoaded } = this.#snapshot
    // A member counts as ended only if its pod was in the previous list from Kubernetes and is
    // missing from the new one. Being absent from the new list is not enough, because the pod may
    // have been created after the list was made.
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
    const mayRun = this.#update(nowMs)
    for (const name of this.#silent?.names ?? []) mayRun.set(name, true)
    if (mayRun.size === 1 && this.#lastSilent !== null) mayRun.set(this.#lastSilent, true)
    return { mayRun, isLoaded: this.#snapshot.isLoaded }
  }

  /** Whether the live members would be a quorum after `forgetSilentMajority`. */
  canFormQuorum(nowMs: number): boolean {
    const { membership } = this.#parts
    const mayRun = this.#update(nowMs)
    const absent = [...mayRun.keys()].filter((name) => {
      const member = membership.member(name)
      return name !== membership.self().name && (member === undefined || !isLive(member))
    })
    return 2 * absent.length < mayRun.size || !absent.some((name) => mayRun.get(name))
  }

  forgetSilentMajority(): void {
    for (const name of this.#silent?.names ?? []) if (!this.#met.has(name)) this.#notLeft.delete(name)
    this.#silent = null
    this.#lastSilent = null
  }

  /** Returns whether each voter may be running, without the rules for silent members. */
  #update(nowMs: number): Map<string, boolean> {
    const { isConfirmedGone, membership, nameOf } = this.#parts
    const { candidates, wanted } = this.#snapshot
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
        // two, that possibility is ignored, because the new process could not write anyway: it
        // would need the local member's vote for a majority.
        mayRun.set(name, !isEnding && names.size > 2 && this.#mayHaveStarted(pod, nowMs))
      }
    }
    this.#updateSilentMajority([...mayRun.keys()], pods)
    return mayRun
  }

  #updateSilentMajority(listed: readonly string[], pods: ReadonlyMap<string, Candidate>): void {
    const { membership } = this.#parts
    for (const name of this.#notLeft)
      if ((membership.member(name)?.state ?? 'left') === 'left') this.#notLeft.delete(name)
    const all = [...new Set([...listed, ...this.#notLeft])]
    const { names: earlier, voters } = this.#silent ?? { names: all, voters: all.length }
    const names = earlier.filter((name) => {
      const [member, pod] = [membership.member(name), pods.get(name)]
      if (name === membership.self().name || (member !== undefined && isLive(member))) return false
      const isUnmetPod = pod?.isStopped === false && pod.uid !== member?.meta.uid
      return this.#silent !== null || this.#notLeft.has(name) || isUnmetPod
    })
    // Pods that are only slow to start have not fallen silent.
    const wasMet = this.#silent !== null || names.some((name) => this.#notLeft.has(name))
    this.#silent = wasMet && 2 * names.length > voters ? { names, voters } : null
  }

  /** Whether a member that has left is not expected to return. */
  #isRetired(name: string, { meta }: Member): boolean {
    return !this.#snapshot.wanted.includes(name) || (meta.decommissioned && !this.#parts.usesKubernetes)
  }

  /**
   * Whether the pod may run a process that has already taken slots, although this member has never
   * met that process. A new process that reaches nobody waits `startWaitMs` before it takes slots.
   * So the answer is true once the pod has run for half of that time, which leaves a margin in case
   * its start was reported late. The answer is also true if another member has ended since about
   * the time of the pod's start, because the process may have joined that member and so skipped the
   * wait.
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
