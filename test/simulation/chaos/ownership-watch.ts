/**
 * Checks after every event which member is primary of which slot: the rules for terms, transfers
 * and failovers.
 */
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { compareTerms, sameTerm, type Term } from '../../../src/placement/index.ts'
import type { Cluster, Instance } from '../../support/cluster.ts'
import type { Faults } from './faults.ts'
import type { Plan } from './plan.ts'
import type { Verdict } from './verdict.ts'

/**
 * A younger member takes no slot without a term before it has heard from all members
 * (`startWaitMs`).
 */
const START_WAIT_MS = 30_000
/** Period of the checks while the routes of a member do not change. */
const LOOK_MS = 50
/** `MINORITY_WAIT_MS`, less the delay between the member's own check and this one. */
const MINORITY_WAIT_MS = 4800

type Identity = Pick<Term, 'name' | 'generation'>

interface Watched {
  readonly instance: Instance
  readonly startedMs: number
  routeVersion: number
  lookedMs: number
  /** When the member last saw at least half of the members that it knows. */
  sawHalfMs: number
  /** By slot: the term known last. */
  readonly known: (Term | null)[]
  /** By slot: 1 if the member is primary. */
  readonly primary: Uint8Array
  /** By slot: since when the member has seen no live owner. Infinite while it sees one. */
  readonly unownedSinceMs: Float64Array
  /** The processes that the member has seen alive. Others were never on its ring. */
  readonly met: Set<Instance>
  /** By slot: the term of the last transfer to another member. */
  readonly transferred: (Term | null)[]
}

export class OwnershipWatch {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #faults: Faults
  readonly #verdict: Verdict
  readonly #watched = new Map<Instance, Watched>()

  constructor(cluster: Cluster, plan: Plan, faults: Faults, verdict: Verdict) {
    this.#cluster = cluster
    this.#plan = plan
    this.#faults = faults
    this.#verdict = verdict
    cluster.clock.observer = () => this.#look()
  }

  started(instance: Instance): void {
    this.#watched.set(instance, {
      instance,
      startedMs: this.#cluster.clock.now(),
      routeVersion: 0,
      lookedMs: 0,
      sawHalfMs: this.#cluster.clock.now(),
      known: new Array(SLOT_COUNT).fill(null),
      primary: new Uint8Array(SLOT_COUNT),
      unownedSinceMs: new Float64Array(SLOT_COUNT).fill(Number.POSITIVE_INFINITY),
      met: new Set(),
      transferred: new Array(SLOT_COUNT).fill(null),
    })
  }

  ended(instance: Instance): void {
    this.#watched.delete(instance)
  }

  #look(): void {
    for (const watched of this.#watched.values()) {
      const { routeVersion } = watched.instance.node.internals.replication
      const nowMs = this.#cluster.clock.now()
      if (routeVersion === watched.routeVersion && nowMs - watched.lookedMs < LOOK_MS) continue
      watched.lookedMs = nowMs
      for (const other of this.#cluster.instances.values())
        if (this.#knowsAlive(watched.instance, other.node.internals.membership.self())) watched.met.add(other)
      this.#findUnowned(watched)
      if (seesHalf(watched)) watched.sawHalfMs = nowMs
      if (routeVersion === watched.routeVersion) continue
      watched.routeVersion = routeVersion
      for (let slot = 0; slot < SLOT_COUNT; slot++) this.#lookAt(watched, slot)
    }
  }

  #lookAt(watched: Watched, slot: number): void {
    const { instance, known, primary, transferred } = watched
    const { replication } = instance.node.internals
    const term = replication.term(slot)
    const isPrimary = replication.isPrimary(slot)
    const before = known[slot] as Term | null
    const wasPrimary = primary[slot] === 1
    if (term === before && isPrimary === wasPrimary) return
    known[slot] = term
    primary[slot] = isPrimary ? 1 : 0
    if (wasPrimary && !isPrimary && term !== null && !this.#isOwn(instance, term)) {
      transferred[slot] = replication.isInSync(slot) ? term : null
    }
    if (!isPrimary) return
    const at = `slot ${slot}: ${instance.name}`
    if (term === null || !this.#isOwn(instance, term)) {
      this.#verdict.broken('deposed primaries stop', `${at} executes under the term of ${term?.name ?? 'nobody'}`)
      return
    }
    if (
      before !== null &&
      !sameTerm(before, term) &&
      compareTerms(before, term) > 0 &&
      this.#knowsAlive(instance, before)
    ) {
      this.#verdict.broken(
        'deposed primaries stop',
        `${at} takes a term below that of ${before.name}, which it sees as live`,
      )
    }
    if (!wasPrimary && before !== null) this.#checkMinorityWait(watched, slot, before)
    watched.unownedSinceMs[slot] = Number.POSITIVE_INFINITY
    if (!wasPrimary)
      for (const other of this.#watched.values()) if (other !== watched) this.#compare(watched, other, slot, before)
  }

  /** Finds the slots without a live owner in the member's view. */
  #findUnowned({ instance, known, unownedSinceMs }: Watched): void {
    const nowMs = this.#cluster.clock.now()
    let last: Term | null = null
    let instances = false
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const term = known[slot] as Term | null
      if (term === null) continue
      if (term !== last) instances = this.#isOwn(instance, term) || this.#knowsAlive(instance, term)
      last = term
      if (instances) unownedSinceMs[slot] = Number.POSITIVE_INFINITY
      else unownedSinceMs[slot] = Math.min(nowMs, unownedSinceMs[slot] as number)
    }
  }

  /**
   * A member has become primary of a slot that another process owned. In a minority, it must have
   * waited.
   */
  #checkMinorityWait(watched: Watched, slot: number, before: Term): void {
    const { instance, unownedSinceMs, sawHalfMs } = watched
    const nowMs = this.#cluster.clock.now()
    const unownedMs = nowMs - (unownedSinceMs[slot] as number)
    const fewMs = nowMs - sawHalfMs
    if (unownedMs < 0 || Math.min(unownedMs, fewMs) >= MINORITY_WAIT_MS) return
    // A transfer. The former owner may already have announced that it leaves.
    const owner = [...this.#cluster.instances.values()].find((other) => this.#isOwn(other, before))
    if (owner !== undefined && !owner.node.internals.replication.isPrimary(slot)) return
    const { isHalf, seen, running } = this.#seen(watched)
    if (isHalf) return
    const waited = `had no owner for ${Math.round(unownedMs)} ms, and it has seen so few for ${Math.round(fewMs)} ms`
    this.#verdict.broken(
      'minorities wait',
      `slot ${slot}: ${instance.name} sees ${seen} of ${running}, and takes it when it has ${waited}`,
    )
  }

  /** How many of the others that it has met the member sees. */
  #seen({ instance, met }: Watched): { readonly isHalf: boolean; readonly seen: number; readonly running: number } {
    // A process that the member has not met does not count. Its predecessor may be confirmed gone.
    const running = [...this.#cluster.instances.values()].filter(
      (other) => other === instance || (met.has(other) && this.#counts(instance, other)),
    )
    const isSeen = ({ name }: Instance): boolean => name === instance.name || this.#seesAlive(instance, name)
    const seen = running.filter(isSeen).length
    // A stopping member may or may not be on the ring.
    const staying = running.filter((other) => other === instance || !this.#cluster.isStopping(other))
    // A member that has just ended counts until this one notices.
    const ghosts = instance.node.internals.membership
      .members()
      .filter(({ name }) => !this.#cluster.instances.has(name) && this.#seesAlive(instance, name)).length
    const isHalf = 2 * (seen + ghosts) >= running.length + ghosts || 2 * staying.filter(isSeen).length >= staying.length
    return { isHalf, seen, running: running.length }
  }

  #counts(instance: Instance, other: Instance): boolean {
    const member = instance.node.internals.membership.member(other.name)
    if (member?.generation !== other.node.internals.membership.self().generation) return false
    return member.state !== 'left' && !member.meta.decommissioned
  }

  #seesAlive(instance: Instance, name: string): boolean {
    const state = instance.node.internals.membership.member(name)?.state
    return state === 'alive' || state === 'suspect'
  }

  /**
   * A member has become primary of a slot. Checks whether `other` is primary too, and whether that
   * is allowed.
   */
  #compare(watched: Watched, other: Watched, slot: number, before: Term | null): void {
    const { instance } = watched
    const { replication } = other.instance.node.internals
    if (!replication.isPrimary(slot)) return
    const both = `slot ${slot}: ${instance.name} begins to execute while ${other.instance.name} does`
    const { clock } = this.#cluster
    if (this.#plan.strict.oneExecutor) {
      this.#verdict.broken(this.#plan.strict.flawless ? 'transfers keep one primary' : 'one primary per slot', both)
      return
    }
    // A later term replaces that of the transfer: the target may be partitioned from the members
    // that took over.
    const isTransfer = before !== null && sameTerm(watched.transferred[slot] ?? null, before)
    if (isTransfer && sameTerm(before, replication.term(slot)) && this.#knowsAlive(instance, before)) {
      this.#verdict.broken(
        'transfers keep one primary',
        `${both}, although it had transferred the slot to that member and sees it as live`,
      )
    }
    const unmet = instance.node.internals.membership.member(other.instance.name) === undefined
    const young = clock.now() - watched.startedMs < START_WAIT_MS
    // The member may have learned the term of an owner that is gone, and replaced it in one event.
    const isTold = [...watched.met].some((met) => {
      const term = met === instance ? null : (this.#watched.get(met)?.known[slot] ?? null)
      return term !== null && !this.#isOwn(other.instance, term) && !this.#knowsAlive(instance, term)
    })
    if (before === null && !isTold && unmet && young) {
      const cut =
        this.#faults.isCut(instance.name, other.instance.name) || this.#faults.isCut(other.instance.name, instance.name)
      this.#verdict.broken(
        'new members ask first',
        `${both}, which it has not met${cut ? ' because of a partition' : ''}`,
      )
    }
  }

  #isOwn(instance: Instance, term: Term): boolean {
    return term.name === instance.name && term.generation === instance.node.internals.membership.self().generation
  }

  /** Whether the member sees the owner of a term as live. */
  #knowsAlive(instance: Instance, { name, generation }: Identity): boolean {
    const member = instance.node.internals.membership.member(name)
    return member?.generation === generation && (member.state === 'alive' || member.state === 'suspect')
  }
}

/**
 * Whether the member sees at least half of the members. An absent member counts until it has left,
 * and one that is scaled down does not count.
 */
function seesHalf({ instance: { node }, met }: Watched): boolean {
  const members = node.internals.membership.members().filter(({ meta }) => !meta.decommissioned)
  // Kubernetes reports this also if the gossip of that member does not arrive.
  const isScaledDown = ({ name, generation }: Identity): boolean =>
    met.values().some((other) => {
      const own = other.node.internals.membership.self()
      return own.name === name && own.generation === generation && own.meta.decommissioned
    })
  const states = members.filter((member) => member.state === 'dead' || !isScaledDown(member)).map(({ state }) => state)
  const seen = states.filter((state) => state === 'alive' || state === 'suspect').length
  const self = node.internals.membership.self().meta.decommissioned ? 0 : 1
  return 2 * (seen + self) >= states.filter((state) => state !== 'left').length + self
}
