/**
 * Checks the data of all members: in-sync copies, evictions, deleted copies, and queues. The checks
 * run when an entry is evicted or a copy is deleted, and every `LOOK_MS`.
 */
import { crc32 } from 'node:zlib'
import { showAsJson } from '../../../src/collections/index.ts'
import { Entry, isCollection, NEVER } from '../../../src/model/entry.ts'
import { ValueKind } from '../../../src/model/item.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import { compareVersions } from '../../../src/model/version.ts'
import { sameTerm } from '../../../src/placement/index.ts'
import { SlotStreams } from '../../../src/replication/stream/slot-streams.ts'
import type { Cluster, Instance } from '../../support/cluster.ts'
import type { Faults } from './faults.ts'
import type { Plan } from './plan.ts'
import { isBelieved, type Timeline } from './timeline.ts'
import type { Trace } from './trace.ts'
import type { Verdict } from './verdict.ts'
import { MAX_UNDER_WAY } from './workloads/clients.ts'
import { EXPIRING_KEY_CLIENTS } from './workloads/expiring-keys.ts'
import { MAX_FILLERS_UNDER_WAY } from './workloads/fillers.ts'

const LOOK_MS = 250
/**
 * A copy stays in sync for `PRIMARY_SILENCE_MS` of silence and until the next review. The entries
 * that it lacks are younger than this.
 */
const SILENCE_MS = 7_000
/** A member reviews its copies within this time after a pause. */
const AWAKE_MS = 1_500
/**
 * A replica counts as in sync for a second after its last acknowledgement, plus the time of a call.
 */
const IN_SYNC_MS = 1_500
/** A request waits at most twice: at the member that received it and at the primary. */
const MAX_QUEUED = 2 * (MAX_UNDER_WAY + MAX_FILLERS_UNDER_WAY) + 8 * EXPIRING_KEY_CLIENTS
/** More than all clients of a run write. */
const MAX_BACKLOG_BYTES = 4 * 1024 * 1024
/** The backlog of background comparisons. */
const REST_BYTES = 16 * 1024
/** Timers of one member at rest: ticks, probes, calls, streams. */
const MAX_TIMERS = 120

export interface DataWatchParts {
  readonly timeline: Timeline
  readonly faults: Faults
  readonly trace: Trace
  readonly verdict: Verdict
}

/** A member deletes a copy, and does not just empty it for a snapshot. */
let isDeletingCopy = false
const { discard } = SlotStreams.prototype
SlotStreams.prototype.discard = function (slot) {
  isDeletingCopy = true
  discard.call(this, slot)
  isDeletingCopy = false
}

export class DataWatch {
  readonly #cluster: Cluster
  readonly #plan: Plan
  readonly #timeline: Timeline
  readonly #faults: Faults
  readonly #trace: Trace
  readonly #verdict: Verdict
  readonly #ready = new Set<Instance>()
  /** When the last process ended. */
  #endedMs = Number.NEGATIVE_INFINITY
  /**
   * By member, slot and version: since when a copy has lacked an entry that its primary has, in
   * virtual time.
   */
  #lacking = new Map<string, number>()
  #looking = true

  constructor(cluster: Cluster, plan: Plan, parts: DataWatchParts) {
    this.#cluster = cluster
    this.#plan = plan
    this.#timeline = parts.timeline
    this.#faults = parts.faults
    this.#trace = parts.trace
    this.#verdict = parts.verdict
    const look = (): void => {
      if (!this.#looking) return
      this.#look()
      cluster.clock.after(LOOK_MS, look)
    }
    cluster.clock.after(LOOK_MS, look)
  }

  started(instance: Instance): void {
    this.#trace.effect(`${instance.name} starts at ${instance.host}`)
    const { replication, store } = instance.node.internals
    const write = replication.write.bind(replication)
    replication.write = (entry, slot, place, delta) => {
      const outcome = write(entry, slot, place, delta)
      this.#trace.effect(`${instance.name} writes ${entry.keyBytes()} at ${entry.ms}-${entry.counter}: ${outcome}`)
      return outcome
    }
    const dropped = replication.onEntryDropped.bind(replication)
    replication.onEntryDropped = (entry, slot, evicted) => {
      if (evicted) this.#beforeEviction(instance, entry, slot)
      dropped(entry, slot, evicted)
    }
    const drop = store.drop.bind(store)
    store.drop = (key, start, end, version) => {
      const what = `${instance.name} drops ${key.subarray(start, end)} of ${version.ms}-${version.counter}`
      const isDropped = drop(key, start, end, version)
      if (isDropped) this.#trace.effect(what)
      return isDropped
    }
    const dropSlot = store.dropSlot.bind(store)
    store.dropSlot = (slot, most) => {
      if (isDeletingCopy) this.#beforeDrop(instance, slot)
      return dropSlot(slot, most)
    }
  }

  ended(instance: Instance): void {
    this.#trace.effect(`${instance.name} at ${instance.host} has ended`)
    this.#ready.delete(instance)
    this.#endedMs = this.#cluster.clock.now()
  }

  /** Ends the regular checks. All queues must be empty now. */
  judge(): void {
    this.#looking = false
    const { clock, instances, network } = this.#cluster
    for (const { name, node } of instances.values()) {
      const { cache, replication } = node.stats()
      if (cache.queued > 0 || replication.backlogBytes > REST_BYTES || replication.migratingSlots > 0) {
        const waits = `${cache.queued} requests, ${replication.backlogBytes} bytes and ${replication.migratingSlots} slots`
        this.#verdict.broken('queues are bounded', `at rest ${waits} wait at ${name}`)
      }
      if (node.internals.replication.hasLockedSlots)
        this.#verdict.broken('queues are bounded', `${name} has locked slots at rest`)
    }
    if (network.stalledBytes > 0)
      this.#verdict.broken('queues are bounded', `at rest ${network.stalledBytes} bytes wait on streams`)
    if (clock.pending > MAX_TIMERS * instances.size)
      this.#verdict.broken('queues are bounded', `${clock.pending} timers at rest`)
    this.#compareContents()
  }

  #look(): void {
    const { instances } = this.#cluster
    for (const instance of instances.values()) {
      const { cache, replication } = instance.node.stats()
      if (cache.queued > MAX_QUEUED)
        this.#verdict.broken('queues are bounded', `${cache.queued} requests wait at ${instance.name}`)
      if (replication.backlogBytes > MAX_BACKLOG_BYTES) {
        this.#verdict.broken('queues are bounded', `${replication.backlogBytes} bytes wait at ${instance.name}`)
      }
      const ready = instance.node.ready().ok
      if (!ready && this.#ready.has(instance))
        this.#verdict.broken('readiness is stable', `${instance.name} was ready, and is not`)
      if (ready) this.#ready.add(instance)
    }
    // A single member always agrees with itself, but its entries have no copies.
    if (instances.size > 1 && this.#cluster.disagreement() === null) this.#timeline.agreed()
    this.#lookForGaps()
  }

  /**
   * Finds in-sync copies that lack entries of their primary. A stream may be silent for a while,
   * and a member needs a moment after a pause. Members that have declared each other dead are not
   * compared.
   */
  #lookForGaps(): void {
    const { clock, instances } = this.#cluster
    const lacking = new Map<string, number>()
    for (const instance of instances.values()) {
      if (this.#faults.wasPaused(instance, AWAKE_MS)) continue
      for (let slot = 0; slot < SLOT_COUNT; slot++) {
        const primary = this.#primaryOf(instance, slot)
        if (primary === null) continue
        const gap = this.#gap(instance, primary, slot)
        if (gap === null) continue
        const id = `${instance.host} ${slot} ${gap.keyBytes()} ${gap.ms} ${gap.counter}`
        const sinceMs = this.#lacking.get(id) ?? clock.now()
        lacking.set(id, sinceMs)
        if (clock.now() - sinceMs < SILENCE_MS || !isBelieved(instance, primary) || !isBelieved(primary, instance))
          continue
        const lack = `lacks ${gap.keyBytes()}, which ${primary.name} has had for ${Math.round(clock.now() - sinceMs)} ms`
        this.#verdict.broken('in-sync copies are current', `slot ${slot} at ${instance.name} is in sync and ${lack}`)
      }
    }
    this.#lacking = lacking
  }

  /** The primary that an in-sync copy should equal. */
  #primaryOf({ name, node }: Instance, slot: number): Instance | null {
    const { replication } = node.internals
    const term = replication.term(slot)
    if (term === null || term.name === name || !replication.isInSync(slot)) return null
    const primary = this.#cluster.instances.get(term.name)
    if (primary === undefined || primary.clock.paused || !primary.node.internals.replication.executes(slot)) return null
    return sameTerm(primary.node.internals.replication.term(slot), term) ? primary : null
  }

  /** The first entry of the primary's that the copy lacks. */
  #gap(instance: Instance, primary: Instance, slot: number): Entry | null {
    const own = instance.node.internals.store.slotDigest(slot)
    const theirs = primary.node.internals.store.slotDigest(slot)
    if (own.high === theirs.high && own.low === theirs.low) return null
    return entriesOf(primary, slot).find((entry) => !holds(instance, entry)) ?? null
  }

  #beforeEviction({ name, node }: Instance, entry: Entry, slot: number): void {
    const key = entry.keyBytes().toString()
    const what = `${name} evicts ${key} of ${entry.ms}-${entry.counter}`
    this.#trace.effect(what)
    if (!node.internals.replication.isPrimary(slot))
      this.#verdict.broken('only primaries evict', `${what} from slot ${slot}`)
    const policy = this.#plan.evictionPolicy
    const isProtected = policy === 'noeviction' || (policy.startsWith('volatile') && entry.expiresAtMs === NEVER)
    if (isProtected && !entry.tombstone) this.#verdict.broken('policies protect entries', `${what} under ${policy}`)
  }

  #beforeDrop(instance: Instance, slot: number): void {
    const nowMs = this.#cluster.clock.now()
    const lately = { fromMs: nowMs - IN_SYNC_MS, toMs: nowMs }
    // A replica that was in sync a moment ago may have crashed since, or follow the other side.
    if (this.#endedMs > lately.fromMs || this.#timeline.disturbances(lately).length > 0) return
    const others = [...this.#cluster.instances.values()].filter((other) => other !== instance)
    // A candidate deletes a copy that it may not use.
    if (!others.some(({ node }) => node.internals.replication.isPrimary(slot))) return
    // A replica without any room gives up a copy that nobody has replaced, but never the last one.
    const most = this.#plan.full ? 1 : this.#plan.replicas + 1
    // The members may not know yet of a process that has just started.
    const isNew = ({ name }: Instance): boolean =>
      this.#timeline.starts.some((start) => start.name === name && start.atMs > lately.fromMs)
    const wanted = Math.min(most, others.filter((other) => this.#isWanted(other) && !isNew(other)).length)
    const copies = others.filter(({ node }) => node.internals.replication.isInSync(slot)).length
    if (copies < wanted)
      this.#verdict.broken(
        'copies are replaced first',
        `${instance.name} deletes slot ${slot}, which has ${copies} others`,
      )
  }

  /**
   * Whether Kubernetes expects the member. A process that was scaled down has no assigned copies,
   * even if its name is expected again.
   */
  #isWanted(instance: Instance): boolean {
    const { platform } = this.#cluster
    if (instance.node.internals.membership.self().meta.decommissioned) return false
    return Array.from({ length: platform.replicas }, (_, ordinal) => platform.nameOf(ordinal)).includes(instance.name)
  }

  /** Compares in-sync copies entry by entry, without digests. */
  #compareContents(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const instances = [...this.#cluster.instances.values()].filter(({ node }) =>
        node.internals.replication.isInSync(slot),
      )
      const primary = instances.find(({ node }) => node.internals.replication.isPrimary(slot))
      if (primary === undefined) continue
      const wanted = contentsOf(primary, slot)
      for (const instance of instances) {
        const found = contentsOf(instance, slot)
        for (const key of new Set([...wanted.keys(), ...found.keys()])) {
          const [one, other] = [wanted.get(key), found.get(key)]
          if (one === other) continue
          const differ = `slot ${slot}: ${key} is ${one} at ${primary.name} and ${other} at ${instance.name}`
          this.#verdict.broken('copies converge', differ)
        }
      }
    }
  }
}

/** Returns copies of the entries. */
function entriesOf({ node }: Instance, slot: number): Entry[] {
  const entries: Entry[] = []
  node.internals.store.scanSlot(slot, null, (entry) => {
    entries.push(entry.copy())
    return true
  })
  return entries
}

/** The entry itself, or a later one of its key. */
function holds({ node }: Instance, entry: Entry): boolean {
  const found = new Entry()
  const key = entry.keyBytes()
  return node.internals.store.peek(key, 0, key.length, found) && compareVersions(found, entry) >= 0
}

/** Two copies of a hash may have its fields in another order. */
function textOf(entry: Entry): string {
  if (!isCollection(entry.kind)) return `${entry.valueBytes().subarray(0, 20)} (CRC ${crc32(entry.valueBytes())})`
  const isHash = entry.kind === ValueKind.Hash
  const shown = entry.copy()
  showAsJson(shown)
  const json = JSON.parse(shown.valueBytes().toString()) as object
  return isHash ? Object.entries(json).sort().join() : JSON.stringify(json)
}

/** By key: value and version. */
function contentsOf(instance: Instance, slot: number): Map<string, string> {
  return new Map(
    entriesOf(instance, slot).map((entry) => {
      const version = `${entry.ms}-${entry.counter}/${entry.writer}`
      return [entry.keyBytes().toString(), `${entry.tombstone ? 'deleted' : textOf(entry)} of ${version}`]
    }),
  )
}
