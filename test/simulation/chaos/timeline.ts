/**
 * Timeline: what really happened in a run, and when. It records divided slots, ends of processes,
 * recoveries, clocks, flushes and removals, and judges nothing. `exemptions.ts` decides with it
 * what a client may have seen. All times are virtual.
 *
 * A slot becomes divided if its members disagree about it while some of them are separated. It
 * stays divided until all know the same term and its owner has the keys of the losing side, but at
 * most for `HEAL_MS` after the separation. A crash alone, or a broken
 * link to a member that has ended, divides nothing.
 */
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import { isBallot, type Term } from '../../../src/placement/index.ts'
import { MemoryPressure } from '../../../src/replication/memory/memory-pressure.ts'
import type { Cluster, Instance } from '../../support/cluster.ts'
import type { Disturbance, Faults } from './faults.ts'

export interface Span {
  readonly fromMs: number
  /** Infinite while it lasts. */
  toMs: number
}

/** The end of a process, or the moment when it leaves the cluster to stop in order. */
export interface End {
  readonly instance: Instance
  readonly atMs: number
  /** The members that ran until then, with this one. */
  readonly members: number
  /** The slots of which the member had a copy. */
  readonly copies: ReadonlySet<number>
}

/** The times of the slowest and the fastest member, minus virtual time. */
interface Clocks {
  readonly atMs: number
  readonly lowMs: number
  readonly highMs: number
}

/** The two times of a hybrid clock. */
type Time = 'physical' | 'stamps'

const LOOK_MS = 100
/** A failover that began during a separation ends within this time after it. */
const AFTER_SEPARATION_MS = 500
/** The sides of a partition agree again within this time after its end. */
const HEAL_MS = 15_000
/** Members connect again within this time after a link works again. */
const RECONNECT_MS = 1500
/** A member notices within this time that it hears no majority. */
const MINORITY_MS = 2000

function overlap(one: Span, other: Span): boolean {
  return one.fromMs <= other.toMs && other.fromMs <= one.toMs
}

/** Whether both are the same term of the same member. */
export function sameOwner(one: Term | null, other: Term | null): boolean {
  return one?.ms === other?.ms && one?.counter === other?.counter && one?.name === other?.name
}

export function seconds(ms: number): string {
  return (ms / 1000).toFixed(3)
}

/** The timeline of the present run. */
let current: Timeline | null = null
const { giveUp } = MemoryPressure.prototype
MemoryPressure.prototype.giveUp = function (slot, keepsStreamed) {
  if (keepsStreamed !== true) current?.gaveUp(slot)
  giveUp.call(this, slot, keepsStreamed)
}

export class Timeline {
  /** By slot: when a replica gave up all its entries for lack of memory. */
  readonly givenUpMs: number[][] = Array.from({ length: SLOT_COUNT }, () => [])
  readonly starts: { readonly name: string; readonly atMs: number }[] = []
  readonly ends: End[] = []
  /** From the request to the response. Without a response, a flush does not end. */
  readonly flushes: Span[] = []
  /** A member has started with an empty or an earlier volume. */
  hasLostVolume = false
  /** By key: when it was evicted. */
  readonly evictions = new Map<string, number[]>()
  /** By slot: from the fault that divided it until its sides agree. */
  readonly divisions: Span[][] = Array.from({ length: SLOT_COUNT }, () => [])
  readonly #cluster: Cluster
  readonly #faults: Faults
  /** When all members agreed, and every slot had all its copies. */
  readonly #agreedMs: number[] = []
  /** When more than one member may have been cut off. */
  readonly #wideMs: number[] = []
  /** Since when a member has reached less than half of the running members that it knows. */
  readonly #minoritySinceMs = new Map<Instance, number>()
  readonly #clocks: Record<Time, Clocks[]> = { physical: [], stamps: [] }
  /** By slot: the term that a member knew at the last look. */
  readonly #terms: (Term | null)[] = new Array(SLOT_COUNT).fill(null)
  readonly #divided = new Map<number, Span>()
  #primaryVersions = 0
  #separatedMs = Number.NEGATIVE_INFINITY

  constructor(cluster: Cluster, faults: Faults) {
    this.#cluster = cluster
    this.#faults = faults
    current = this
    const look = (): void => {
      this.#readClocks()
      this.findDivisions()
      this.#findMinorities()
      cluster.clock.after(LOOK_MS, look)
    }
    cluster.clock.after(LOOK_MS, look)
  }

  started(instance: Instance): void {
    this.starts.push({ name: instance.name, atMs: this.#cluster.clock.now() })
    const { replication } = instance.node.internals
    const dropped = replication.onEntryDropped.bind(replication)
    replication.onEntryDropped = (entry, slot, evicted) => {
      if (evicted && !entry.tombstone) {
        const key = entry.keyBytes().toString()
        this.evictions.set(key, [...(this.evictions.get(key) ?? []), this.#cluster.clock.now()])
      }
      dropped(entry, slot, evicted)
    }
  }

  slotOf(key: string): number {
    return slotOf(Buffer.from(key))
  }

  gaveUp(slot: number): void {
    this.givenUpMs[slot]?.push(this.#cluster.clock.now())
  }

  /** A process that has left ends then, not when it exits. */
  ended(instance: Instance): void {
    if (this.hasEnded(instance)) return
    const { store, replication } = instance.node.internals
    const copies = new Set<number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (store.slotEntries(slot) > 0 || replication.isInSync(slot)) copies.add(slot)
    this.ends.push({ instance, atMs: this.#cluster.clock.now(), members: this.othersOf(instance).length + 1, copies })
  }

  /** Must be called after each event, because a slot can be divided for less than `LOOK_MS`. */
  afterEvent(): void {
    let versions = 0
    for (const { node } of this.#cluster.instances.values()) versions += node.internals.replication.primaryVersion
    if (versions !== this.#primaryVersions) this.findDivisions()
    this.#primaryVersions = versions
  }

  hasEnded(instance: Instance): boolean {
    return this.ends.some((end) => end.instance === instance)
  }

  /** The other processes that have not ended. */
  othersOf(instance: Instance): Instance[] {
    return [...this.#cluster.instances.values()].filter((other) => other !== instance && !this.hasEnded(other))
  }

  /** Several members agree now, and every slot has all its copies. */
  agreed(): void {
    // The copies of a process that has left do not count.
    if ([...this.#cluster.instances.values()].some((instance) => this.hasEnded(instance))) return
    // A member that counts on a process that has ended may still give up a spare copy for it.
    const running = [...this.#cluster.instances.values()]
    if (this.ends.some(({ instance }) => running.some((by) => isBelieved(by, instance)))) return
    // The copies of a losing side are about to be replaced.
    if (this.#divided.size > 0) return
    this.#agreedMs.push(this.#cluster.clock.now())
  }

  isDivided(slot: number, span: Span): boolean {
    return (this.divisions[slot] as Span[]).some((division) => overlap(division, span))
  }

  /** Whether the member is in a minority, and has had the time to notice it. */
  isInMinority(instance: Instance): boolean {
    const sinceMs = this.#minoritySinceMs.get(instance) ?? Number.POSITIVE_INFINITY
    return this.#cluster.clock.now() - sinceMs >= MINORITY_MS && !this.#reachesHalf(instance)
  }

  /**
   * Whether members are separated now, and this one is on the larger side. Only running members
   * count, so two of four can pass for a majority, and a loss that is allowed is then reported. If
   * a seed fails that way, count the expected members instead.
   */
  isInMajority(instance: Instance): boolean {
    return this.#faults.separates && 2 * this.#faults.sideOf(instance).length > this.#cluster.instances.size
  }

  /** The faults of the network and the pauses that had effects during the span. */
  disturbances(span: Span): Disturbance[] {
    return this.#faults.disturbances.filter(({ fromMs, toMs }) =>
      overlap({ fromMs, toMs: this.#recoveredMs(toMs + RECONNECT_MS) }, span),
    )
  }

  /** Whether copies were missing during the span, after the start or the end of another process. */
  lackedCopies(span: Span, except: End | null = null): boolean {
    const beginnings = [0, ...this.ends.filter((end) => end !== except).map(({ atMs }) => atMs)]
    return beginnings.some((fromMs) => overlap({ fromMs, toMs: this.#recoveredMs(fromMs) }, span))
  }

  /** Whether one fault has cut off at most one member during the span, and no copy was missing. */
  cutOffOnlyOne(span: Span): boolean {
    const isWide = this.#wideMs.some((ms) => overlap({ fromMs: ms - LOOK_MS, toMs: ms + RECONNECT_MS }, span))
    // A process that starts can turn the smaller side into the larger one.
    if (this.starts.some(({ atMs }) => overlap({ fromMs: atMs, toMs: atMs }, span))) return false
    return !isWide && this.disturbances(span).length === 1 && !this.lackedCopies(span)
  }

  /** The largest difference between the clocks of members, or step of one, during the span. */
  clockDifferenceMs(time: Time, { fromMs, toMs }: Span): number {
    let [low, high] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY]
    for (const { atMs, lowMs, highMs } of this.#clocks[time]) {
      if (atMs < fromMs - LOOK_MS || atMs > toMs + LOOK_MS) continue
      low = Math.min(low, lowMs)
      high = Math.max(high, highMs)
    }
    return Math.max(0, high - low)
  }

  /** What has happened to the slot and the cluster, in one line. */
  describe(slot: number): string {
    const during = ({ fromMs, toMs }: Span): string => `${seconds(fromMs)} to ${seconds(toMs)}`
    return [
      ...this.#faults.disturbances.map((one) => `${one.kind} ${one.names.join(' ')} ${during(one)}`),
      ...this.ends.map(({ instance, atMs }) => `${instance.name} ended ${seconds(atMs)}`),
      ...(this.divisions[slot] as Span[]).map((division) => `slot divided ${during(division)}`),
      ...this.flushes.map((flush) => `flush ${during(flush)}`),
    ].join('; ')
  }

  #recoveredMs(afterMs: number): number {
    return this.#agreedMs.find((ms) => ms > afterMs) ?? Number.POSITIVE_INFINITY
  }

  /** Only members whose clocks have settled count: those that are ready, or have slots. */
  #readClocks(): void {
    const atMs = this.#cluster.clock.now()
    const caches = [...this.#cluster.instances.values()]
      .filter((instance) => ownsSlots(instance) || (!instance.clock.paused && instance.node.ready().ok))
      .map(({ node }) => node.cache)
    for (const time of ['physical', 'stamps'] as const) {
      const offsets = caches.map(({ nowMs, stampLeadMs }) => nowMs + (time === 'stamps' ? stampLeadMs : 0) - atMs)
      this.#clocks[time].push({ atMs, lowMs: Math.min(...offsets), highMs: Math.max(...offsets) })
    }
  }

  #findMinorities(): void {
    for (const instance of this.#cluster.instances.values()) {
      if (instance.clock.paused || this.#reachesHalf(instance)) this.#minoritySinceMs.delete(instance)
      else if (!this.#minoritySinceMs.has(instance)) this.#minoritySinceMs.set(instance, this.#cluster.clock.now())
    }
  }

  #reachesHalf(instance: Instance): boolean {
    const known = [...this.#cluster.instances.values()].filter(
      (other) =>
        other === instance ||
        (!this.#cluster.isStopping(other) && instance.node.internals.membership.member(other.name) !== undefined),
    )
    return 2 * this.#faults.sideOf(instance).length >= known.length
  }

  /** Runs at intervals, and must run before a process ends. */
  findDivisions(): void {
    const nowMs = this.#cluster.clock.now()
    const instances = [...this.#cluster.instances.values()]
    const causes = this.disturbances({ fromMs: nowMs, toMs: nowMs })
    if (causes.length === 0 && this.#divided.size === 0) {
      this.#terms.fill(null)
      return
    }
    if (this.#faults.storms || instances.every((one) => this.#faults.sideOf(one).length < instances.length - 1))
      this.#wideMs.push(nowMs)
    const doubts = instances.some((by) => instances.some((whom) => by !== whom && !isBelieved(by, whom)))
    if (this.#faults.separates || (causes.length > 0 && doubts)) this.#separatedMs = nowMs
    const fromMs = Math.min(nowMs - LOOK_MS, ...causes.map((cause) => cause.fromMs))
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      let term: Term | null = null
      for (const { node } of instances) term ??= node.internals.replication.term(slot)
      const before = this.#terms[slot] ?? null
      this.#terms[slot] = term
      const hasMoved = before !== null && !sameOwner(before, term)
      const division = this.#divided.get(slot)
      const isOver = nowMs - this.#separatedMs > HEAL_MS
      if (isOver || (!hasMoved && instances.every((instance) => isSettled(instance, slot, term)))) {
        if (division !== undefined) division.toMs = nowMs
        this.#divided.delete(slot)
      } else if (division === undefined && nowMs - this.#separatedMs <= AFTER_SEPARATION_MS) {
        const begun = {
          fromMs: Math.max(fromMs, this.divisions[slot]?.at(-1)?.toMs ?? 0),
          toMs: Number.POSITIVE_INFINITY,
        }
        this.#divided.set(slot, begun)
        this.divisions[slot]?.push(begun)
      }
    }
  }
}

function isSettled(instance: Instance, slot: number, term: Term | null): boolean {
  const { replication } = instance.node.internals
  const known = replication.term(slot)
  if (known !== null && isBallot(known)) return false
  // A process that has just started knows no term.
  return sameOwner(known ?? term, term) && !replication.hasConflicts(slot)
}

function ownsSlots({ node }: Instance): boolean {
  for (let slot = 0; slot < SLOT_COUNT; slot++) if (node.internals.replication.isPrimary(slot)) return true
  return false
}

/** Whether `by` sees this process of another member as live. */
export function isBelieved(by: Instance, whom: Instance): boolean {
  const member = by.node.internals.membership.member(whom.name)
  if (member?.generation !== whom.node.internals.membership.self().generation) return false
  return member.state === 'alive' || member.state === 'suspect'
}
