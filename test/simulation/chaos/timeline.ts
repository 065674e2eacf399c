/**
 * Timeline: what really happened in a run, and when. It records divided slots, ends of processes,
 * recoveries, clocks, flushes and removals, and judges nothing. `exemptions.ts` decides with it
 * what a client may have seen. All times are virtual.
 *
 * A slot becomes divided if its members disagree about it while some of them are separated. It
 * stays divided until all know the same term and no copy needs a merge. A crash alone, or a broken
 * link to a member that has ended, divides nothing.
 */
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { sameTerm, type Term } from '../../../src/placement/index.ts'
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
  /** The previous end, if the cluster had not recovered from it. Otherwise `-Infinity`. */
  readonly unrecoveredMs: number
  /** The slots of which the member had a copy. */
  readonly copies: ReadonlySet<number>
  /** The slots of which no other member had an equal copy. */
  readonly soleCopies: ReadonlySet<number>
}

interface Eviction {
  readonly instance: Instance
  readonly atMs: number
  /** The member reached no other one. */
  readonly wasIsolated: boolean
  readonly wasPrimary: boolean
}

/** A primary has purged a tombstone, or evicted an entry, with the time `stampMs`. */
interface Purge {
  readonly instance: Instance
  readonly atMs: number
  readonly stampMs: number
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
/** Members connect again within this time after a link works again. */
const RECONNECT_MS = 1500
/** A member notices within this time that it hears no majority. */
const MINORITY_MS = 2000

function overlap(one: Span, other: Span): boolean {
  return one.fromMs <= other.toMs && other.fromMs <= one.toMs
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
  readonly ends: End[] = []
  /** From the request to the response. Without a response, a flush does not end. */
  readonly flushes: Span[] = []
  /** A member has started with an empty or an earlier volume. */
  hasLostVolume = false
  /** By key: which members evicted it, and when. */
  readonly evictions = new Map<string, Eviction[]>()
  /** By slot. */
  readonly purges: Purge[][] = Array.from({ length: SLOT_COUNT }, () => [])
  /** By slot: from the fault that divided it until the merge. */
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
    const { replication } = instance.node.internals
    const dropped = replication.onEntryDropped.bind(replication)
    replication.onEntryDropped = (entry, slot, evicted) => {
      const atMs = this.#cluster.clock.now()
      const key = entry.keyBytes().toString()
      if (entry.tombstone || evicted) this.purges[slot]?.push({ instance, atMs, stampMs: entry.ms })
      if (evicted && !entry.tombstone) {
        const wasIsolated = this.#faults.sideOf(instance).length === 1
        const eviction = { instance, atMs, wasIsolated, wasPrimary: replication.isPrimary(slot) }
        this.evictions.set(key, [...(this.evictions.get(key) ?? []), eviction])
      }
      dropped(entry, slot, evicted)
    }
  }

  gaveUp(slot: number): void {
    this.givenUpMs[slot]?.push(this.#cluster.clock.now())
  }

  /** A process that has left can still write until it ends, so this is called twice for it. */
  ended(instance: Instance): End {
    const atMs = this.#cluster.clock.now()
    const left = this.ends.find((end) => end.instance === instance)
    const others = this.othersOf(instance)
    const previousMs = this.ends.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY
    const unrecoveredMs = this.#recoveredMs(previousMs) > atMs ? previousMs : Number.NEGATIVE_INFINITY
    const { store, replication } = instance.node.internals
    const copies = new Set<number>()
    const soleCopies = new Set<number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (store.slotEntries(slot) > 0 || replication.isInSync(slot)) copies.add(slot)
      if (store.slotEntries(slot) === 0) continue
      const digest = digestOf(instance, slot)
      if (others.every((other) => !offersCopies(other) || digestOf(other, slot) !== digest)) soleCopies.add(slot)
    }
    if (left !== undefined) return { ...left, atMs, soleCopies }
    const end = {
      instance,
      atMs,
      members: others.length + 1,
      unrecoveredMs,
      copies,
      soleCopies,
    }
    this.ends.push(end)
    return end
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
    // A copy that waits for its merge may have writes that no other one has.
    if (this.#divided.size > 0) return
    this.#agreedMs.push(this.#cluster.clock.now())
  }

  isDivided(slot: number, span: Span): boolean {
    return (this.divisions[slot] as Span[]).some((division) => overlap(division, span))
  }

  divisionAt(slot: number, atMs: number): Span | undefined {
    return this.divisions[slot]?.find(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs)
  }

  /** Whether the member is in a minority, and has had the time to notice it. */
  isInMinority(instance: Instance): boolean {
    const sinceMs = this.#minoritySinceMs.get(instance) ?? Number.POSITIVE_INFINITY
    return this.#cluster.clock.now() - sinceMs >= MINORITY_MS && !this.#reachesHalf(instance)
  }

  isInMajority(instance: Instance): boolean {
    return 2 * this.#faults.sideOf(instance).length > this.#cluster.instances.size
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

  /** Whether at most one member at a time was cut off during the span, and no copy was missing. */
  keptAllButOne(span: Span): boolean {
    const isWide = this.#wideMs.some((ms) => overlap({ fromMs: ms - LOOK_MS, toMs: ms + RECONNECT_MS }, span))
    return !isWide && !this.lackedCopies(span)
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
    const isDark = this.#faults.isRestarting
    const doubts = instances.some((by) => instances.some((whom) => by !== whom && !isBelieved(by, whom)))
    if (this.#faults.separates || isDark || (causes.length > 0 && doubts)) this.#separatedMs = nowMs
    const fromMs = Math.min(nowMs - LOOK_MS, ...causes.map((cause) => cause.fromMs))
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      let term: Term | null = null
      for (const { node } of instances) term ??= node.internals.replication.term(slot)
      const before = this.#terms[slot] ?? null
      this.#terms[slot] = term
      const hasMoved = before !== null && !sameTerm(before, term)
      const division = this.#divided.get(slot)
      if (!isDark && !hasMoved && instances.every((instance) => isSettled(instance, slot, term))) {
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

function isSettled({ clock, node }: Instance, slot: number, term: Term | null): boolean {
  const { replication } = node.internals
  // A process that has just started knows no term.
  if (!sameTerm(replication.term(slot) ?? term, term) || replication.needsMerge(slot)) return false
  // A call to a paused member would make it notice the pause too early.
  return clock.paused || !replication.hasIncompleteSlots || replication.admission(slot) !== 'fetch'
}

function ownsSlots({ node }: Instance): boolean {
  for (let slot = 0; slot < SLOT_COUNT; slot++) if (node.internals.replication.isPrimary(slot)) return true
  return false
}

/** What a process has read from its volume is of no use before it has joined. */
export function offersCopies({ node }: Instance): boolean {
  return node.internals.membership.joined
}

function digestOf({ node }: Instance, slot: number): string {
  const { high, low } = node.internals.store.slotDigest(slot)
  return `${high} ${low}`
}

/** Whether `by` sees this process of another member as live. */
export function isBelieved(by: Instance, whom: Instance): boolean {
  const member = by.node.internals.membership.member(whom.name)
  if (member?.generation !== whom.node.internals.membership.self().generation) return false
  return member.state === 'alive' || member.state === 'suspect'
}
