/**
 * Cluster members: tracks which members should exist, which are live, and which are known to be
 * gone.
 *
 * Gossip reports the live members, and discovery lists the members that should exist. This class
 * combines both into the cluster view. `node.ts` passes it the events of both, and decides when a
 * new view is created.
 */

import type { Candidate, DiscoverySnapshot } from '../discovery/index.ts'
import type { Clock } from '../lib/clock.ts'
import type { Destination, Member, Swim } from '../membership/index.ts'
import { isLive } from '../model/member-state.ts'
import { AwaitedMembers, ClusterView, NO_GENERATION, type Presence, RingMembers } from '../placement/index.ts'
import type { ListedVoters, Members } from '../replication/index.ts'
import type { FeatureLevel } from './feature-level.ts'
import { MAX_UNKNOWN_PROCESSES, NOT_RUNNING_MS, UNKNOWN_PROCESS_MS } from './options.ts'
import { VoterList } from './voter-list.ts'

/** Stands for the members that may have a volume, until Kubernetes has listed the claims. */
const UNLISTED_VOLUMES = 'unlisted volumes'

export interface ClusterMembersOptions {
  readonly name: string
  /** Number of copies in addition to the primary. */
  readonly replicas: number
  /**
   * How long a starting member waits for the other members that discovery lists. If it cannot reach
   * them within this time, it serves without them.
   */
  readonly startWaitMs: number
  /** How long an absent member is expected back. See the option `maxAbsenceMs`. */
  readonly maxAbsenceMs: number
  /**
   * Whether discovery uses Kubernetes, and so knows every member that should exist. An absent
   * member that discovery does not list is then assumed never to return.
   */
  readonly usesKubernetes: boolean
  /** How long an absent member stays on the ring. Default: `REJOIN_GRACE_MS`. */
  readonly rejoinGraceMs?: number
}

export class ClusterMembers implements Members {
  /** The cluster view that the last `refreshView` has created. */
  view: ClusterView = new ClusterView({ ringNames: [], present: [], confirmedGone: [], replicas: 0 })
  readonly #options: ClusterMembersOptions
  readonly #clock: Clock
  readonly #membership: Swim
  readonly #hasVolumes: () => boolean
  readonly #ring: RingMembers
  readonly #awaited: AwaitedMembers
  readonly #voters: VoterList
  /** UIDs of deleted pods. */
  readonly #deletedUids = new Set<string>()
  /** The decommissioned members that the static seeds still list. */
  readonly #retired = new Set<string>()
  /**
   * Tracks the processes that `isGone` was asked about but that gossip does not know. The key is
   * the member name and generation, and the value is the time of the first such question, in
   * monotonic ms. After `UNKNOWN_PROCESS_MS`, the process is assumed to have ended.
   */
  readonly #unknownSinceMs = new Map<string, number>()
  #snapshot: DiscoverySnapshot = { candidates: [], wanted: [], isLoaded: false }
  /** When discovery delivered its first result, in monotonic ms. */
  #discoveredMs = Number.POSITIVE_INFINITY
  #viewedNames = ''
  /**
   * Whether `view` includes a result of discovery. An earlier view expects a further member, so a
   * failover would discard the entries from disk that only a single member may keep.
   */
  #isViewLoaded = false
  #viewedAwaited = ''

  constructor(options: ClusterMembersOptions, clock: Clock, membership: Swim, hasVolumes: () => boolean) {
    this.#options = options
    this.#clock = clock
    this.#membership = membership
    this.#hasVolumes = hasVolumes
    this.#ring = new RingMembers(options.rejoinGraceMs)
    this.#ring.memberUp(options.name, false)
    this.#awaited = new AwaitedMembers(options.maxAbsenceMs)
    this.#awaited.memberUp(options.name)
    this.#voters = new VoterList({
      membership,
      hasVolumes,
      usesKubernetes: options.usesKubernetes,
      startWaitMs: options.startWaitMs,
      isConfirmedGone: (member) => this.isConfirmedGone(member),
      nameOf: (candidate) => this.#nameOf(candidate),
    })
  }

  get usesKubernetes(): boolean {
    return this.#options.usesKubernetes
  }

  /**
   * Whether a member of this cluster has recently failed to join this member. On Kubernetes, a
   * mismatch of member keys is ignored, because a pod of another release may have reused the
   * address of a lost pod. There, pod readiness shows whether a cache is running (`start-gate.ts`).
   */
  get hasIncompatibleMember(): boolean {
    const { disagreement } = this.#membership
    return disagreement !== null && !(disagreement === 'keys' && this.#options.usesKubernetes)
  }

  memberUp(name: string, decommissioned: boolean): void {
    this.#ring.memberUp(name, decommissioned)
    this.#awaited.memberUp(name)
    this.#voters.memberUp(name)
    this.#retired.delete(name)
  }

  memberDown(member: Member): void {
    const absence = member.meta.decommissioned ? 'for-good' : this.isConfirmedGone(member) ? 'stopped' : 'crashed'
    this.#ring.memberDown(member.name, absence, this.#clock.now())
    const isForGood = member.meta.decommissioned && !this.#isWantedAgain(member)
    this.#awaited.memberDown(member.name, isForGood, this.#clock.now())
    this.#voters.memberDown(member)
    if (isForGood && this.#snapshot.wanted.includes(member.name)) this.#retired.add(member.name)
  }

  /** The members that should run. With DNS discovery, only this member is listed. */
  expected(): string[] {
    return this.#snapshot.wanted.filter((name) => !this.#retired.has(name))
  }

  discovered(snapshot: DiscoverySnapshot): void {
    this.#snapshot = snapshot
    this.#voters.discovered(snapshot, this.#clock.now())
    if (!snapshot.isLoaded) return
    this.#awaited.discovered(snapshot.wanted, this.#clock.now())
    this.#discoveredMs = Math.min(this.#discoveredMs, this.#clock.now())
    if (this.#options.usesKubernetes) this.#ring.setExpectedMembers((name) => !snapshot.wanted.includes(name))
  }

  podDeleted(uid: string): void {
    this.#deletedUids.add(uid)
  }

  /** The gossip addresses that discovery has for the other members. */
  seeds(): Destination[] {
    const others = this.#snapshot.candidates.filter(({ name }) => name !== this.#options.name)
    return others.flatMap(({ name, address }) => (address === null ? [] : { address, name: name ?? undefined }))
  }

  /**
   * Whether the cluster view must be recomputed, because an absent member has dropped off the hash
   * ring or is no longer awaited. No event reports this, so the caller polls.
   */
  isViewOutdated(): boolean {
    return (
      this.#ring.names(this.#clock.now()).join() !== this.#viewedNames ||
      this.#awaitedNames().join() !== this.#viewedAwaited
    )
  }

  /**
   * Recomputes the cluster view, and stores it in `view`. Members that do not support the cluster's
   * feature level get no slots.
   */
  refreshView(leaving: boolean, featureLevel: FeatureLevel): void {
    const self = this.#membership.self()
    const present: Presence[] = [{ name: self.name, generation: self.generation, leaving }]
    const confirmedGone: string[] = []
    const unsupported = new Set<string>()
    for (const member of this.#membership.members()) {
      const { name, generation, meta } = member
      if (isLive(member)) {
        if (!featureLevel.isSupportedBy(member)) unsupported.add(name)
        present.push({ name, generation, leaving: meta.leaving || unsupported.has(name) })
      } else if (this.isConfirmedGone(member)) {
        confirmedGone.push(name)
        this.#ring.confirmGone(name)
      }
    }
    const nowMs = this.#clock.now()
    const names = this.#ring.names(nowMs)
    this.#viewedNames = names.join()
    this.#isViewLoaded = this.#snapshot.isLoaded
    const awaited = this.#awaitedNames()
    this.#viewedAwaited = awaited.join()
    this.view = new ClusterView({
      ringNames: names.filter((name) => !unsupported.has(name)),
      present,
      confirmedGone,
      missing: this.#ring.missing(nowMs),
      overdue: this.#ring.overdue(),
      awaited,
      expected: this.unknown(),
      isScaledDown: (name) => this.#ring.isUnwanted(name),
      runningCount: this.#snapshot.candidates.filter(({ isStopped }) => !isStopped).length,
      replicas: this.#options.replicas,
      // Zones are taken from gossip, not from Kubernetes, because members hear from Kubernetes at
      // different times and would compute different rings. An absent member keeps its last known
      // zone.
      zoneOf: (name) => (name === self.name ? self : this.#membership.member(name))?.meta.zone ?? '',
    })
  }

  voters(): ListedVoters {
    return this.#voters.list(this.#clock.now())
  }

  fewestReplicas(): number {
    const others = this.#membership.members().filter(isLive)
    return Math.min(this.#options.replicas, ...others.map(({ meta }) => meta.replicas))
  }

  canFormQuorum(): boolean {
    return this.#voters.canFormQuorum(this.#clock.now())
  }

  forgetSilentMajority(): void {
    this.#voters.forgetSilentMajority()
  }

  /** Whether the member has left, or Kubernetes has deleted its pod. */
  isConfirmedGone({ state, meta }: Member): boolean {
    return state === 'left' || this.#deletedUids.has(meta.uid)
  }

  isScaledDown(name: string): boolean {
    return this.#ring.isUnwanted(name)
  }

  withVolume(): readonly string[] {
    const { withVolume = [] } = this.#snapshot
    return withVolume ?? [UNLISTED_VOLUMES]
  }

  adviceFor(awaited: readonly string[]): string {
    const remedy = awaited.includes(UNLISTED_VOLUMES)
      ? 'this store has no data, and Kubernetes has not told it whether other volumes have: let the pod list and watch persistentvolumeclaims'
      : awaited.some((name) => this.isScaledDown(name))
        ? 'scale up again, because pods that were scaled down have kept their volumes'
        : 'start the absent members'
    return `${remedy}, or give up that data with CLUSTER FAILOVER TAKEOVER`
  }

  hasSuccessor(): boolean {
    if (this.isScaledDown(this.#options.name)) return this.#snapshot.wanted.length > 0
    if (this.#hasVolumes() || !this.#options.usesKubernetes) return false
    const isNew = ({ name, uid }: Candidate): boolean =>
      name !== null && name !== this.#options.name && this.#membership.member(name)?.meta.uid !== uid
    return this.#snapshot.candidates.some((pod) => isNew(pod) && !pod.stopping)
  }

  isGone(name: string, generation: number): boolean {
    if (generation === NO_GENERATION) return true
    const self = this.#membership.self()
    if (name === self.name) return generation !== self.generation
    const member = this.#membership.member(name)
    if (member === undefined || member.generation < generation) return this.#isUnknownTooLong(`${name} ${generation}`)
    return member.generation > generation || !isLive(member)
  }

  /**
   * Whether this member may start serving without having met another member. That is so if
   * discovery lists no other member, if the listed members are not running, or if they have been
   * unreachable for `startWaitMs`.
   */
  mayStartAlone(): boolean {
    const { isLoaded, candidates, wanted } = this.#snapshot
    const { name, startWaitMs } = this.#options
    if (!isLoaded || !this.#isViewLoaded || this.hasIncompatibleMember) return false
    if (candidates.every((other) => other.name === name) && wanted.every((other) => other === name)) return true
    const waitedMs = this.#clock.now() - this.#discoveredMs
    return waitedMs >= startWaitMs || (waitedMs >= NOT_RUNNING_MS && this.unknown().length === 0)
  }

  unknown(): string[] {
    const { isLoaded, candidates } = this.#snapshot
    if (!isLoaded) return ['discovery']
    return this.#mayRun([
      ...candidates.map((candidate) => this.#nameOf(candidate)),
      ...this.#ring.names(this.#clock.now()),
    ])
  }

  unknownPods(): string[] {
    return this.#options.usesKubernetes ? this.unknown() : []
  }

  unreachable(): string[] {
    const nowMs = this.#clock.now()
    return this.#mayRun([...this.#ring.names(nowMs), ...this.#ring.missing(nowMs)])
  }

  /**
   * Whether any member is absent that may still be running or is expected to return soon. The
   * cluster's feature level is not raised in that case, because the absent member might not support
   * the new level.
   */
  isAnyMissing(): boolean {
    if (!this.#membership.joined && !this.mayStartAlone()) return true
    return !this.#areLive(this.#ring.names(this.#clock.now())) || this.unreachable().length > 0
  }

  isAnyAbsent(): boolean {
    return this.isAnyMissing() || !this.#areLive(this.#snapshot.wanted)
  }

  isAnyPending(): boolean {
    const { candidates, wanted } = this.#snapshot
    const runs = (name: string): boolean =>
      candidates.some((pod) => pod.name === name && !pod.isStopped && !pod.stopping)
    return this.#options.usesKubernetes && !wanted.every((name) => runs(name) || this.#areLive([name]))
  }

  isAlone(): boolean {
    return this.view.size === 1 && !this.isAnyAbsent()
  }

  isStandalone(): boolean {
    return !this.#options.usesKubernetes && this.isAlone()
  }

  #areLive(names: readonly string[]): boolean {
    return names.every((name) => this.view.generationOf(name) !== undefined)
  }

  #awaitedNames(): string[] {
    const absent = this.#awaited.names(this.#clock.now(), (name) => this.#ring.isUnwanted(name))
    const stopping = this.#membership.members().filter((member) => isLive(member) && this.#isWantedAgain(member))
    return [...absent, ...stopping.map(({ name }) => name)]
  }

  /** Whether the member has begun to leave in a scale-down that was undone afterwards. */
  #isWantedAgain({ name, meta }: Member): boolean {
    return meta.decommissioned && this.#options.usesKubernetes && this.#snapshot.wanted.includes(name)
  }

  #isUnknownTooLong(id: string): boolean {
    const sinceMs = this.#unknownSinceMs.get(id)
    if (sinceMs !== undefined) return this.#clock.now() - sinceMs > UNKNOWN_PROCESS_MS
    if (this.#unknownSinceMs.size >= MAX_UNKNOWN_PROCESSES) this.#unknownSinceMs.clear()
    this.#unknownSinceMs.set(id, this.#clock.now())
    return false
  }

  /**
   * Returns the names of the members that may be running although gossip does not show them as
   * live. Only the members that discovery expects and those in `others` are checked.
   */
  #mayRun(others: readonly string[]): string[] {
    const { candidates, wanted } = this.#snapshot
    const notRunning = new Set(candidates.filter((candidate) => candidate.isStopped).map(({ name }) => name))
    if (this.#options.usesKubernetes)
      for (const name of wanted) if (!candidates.some((candidate) => candidate.name === name)) notRunning.add(name)
    return [...new Set([...wanted, ...others])].filter((name) => {
      if (notRunning.has(name) || name === this.#options.name) return false
      const member = this.#membership.member(name)
      return member === undefined || !(isLive(member) || this.isConfirmedGone(member))
    })
  }

  /**
   * Returns the member name of a candidate that discovery has found. If discovery knows only the
   * candidate's address, the name is looked up in gossip by that address. If the lookup fails, the
   * address serves as the name.
   */
  #nameOf({ name, address }: Candidate): string {
    return name ?? this.#membership.members().find((member) => member.address === address)?.name ?? `${address}`
  }
}
