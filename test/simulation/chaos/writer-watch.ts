/**
 * Checks each write of a cluster with `partition=refuse`: no other member would accept a write for
 * its slot, and the network has let its member reach a quorum a moment ago.
 */
import type { Cluster, Instance } from '../../support/cluster.ts'
import type { Faults } from './faults.ts'
import type { Verdict } from './verdict.ts'

const LOOK_MS = 50
/**
 * The second of a majority lease, the period of the looks, and the time of a message in a storm.
 */
const QUORUM_MS = 1000 + LOOK_MS + 250
/** A new process takes no slots for `startWaitMs` while it cannot reach all members. */
const START_WAIT_MS = 30_000

export class WriterWatch {
  readonly #cluster: Cluster
  readonly #faults: Faults
  readonly #verdict: Verdict
  /** When each member could last reach a quorum. */
  readonly #quorumMs = new Map<Instance, number>()
  /** By member: when it could last reach each one, including itself. */
  readonly #reachedMs = new Map<Instance, Map<string, number>>()
  /** By member: when a request that it sent could last arrive at each one, paused or not. */
  readonly #sentMs = new Map<Instance, Map<string, number>>()
  readonly #startedMs = new Map<Instance, number>()
  /** By name: the processes that have crashed. They count as running. */
  readonly #crashed = new Map<string, Instance>()
  /** The smallest number of expected members so far. A member may not have heard of a later one. */
  #expected = Number.POSITIVE_INFINITY

  constructor(cluster: Cluster, faults: Faults, verdict: Verdict) {
    this.#cluster = cluster
    this.#faults = faults
    this.#verdict = verdict
    const look = (): void => {
      this.#look()
      cluster.clock.after(LOOK_MS, look)
    }
    look()
  }

  started(instance: Instance): void {
    this.#crashed.delete(instance.name)
    this.#startedMs.set(instance, this.#cluster.clock.now())
    this.#look()
    const { replication } = instance.node.internals
    const write = replication.write.bind(replication)
    replication.write = (entry, slot, ...rest) => {
      this.#check(instance, slot, `${instance.name} writes ${entry.keyBytes()} in slot ${slot}`)
      return write(entry, slot, ...rest)
    }
  }

  ended(instance: Instance): void {
    if (!this.#cluster.isStopping(instance)) this.#crashed.set(instance.name, instance)
    this.#look()
  }

  #check(instance: Instance, slot: number, what: string): void {
    const { clock, instances } = this.#cluster
    for (const other of instances.values()) {
      // A call to a paused member would make it notice the pause too early.
      if (other !== instance && !other.clock.paused && other.node.internals.replication.acceptsWrites(slot))
        this.#verdict.broken('refuse leaves one writer', `${what}, for which ${other.name} accepts writes too`)
    }
    // The network may have healed since the last look.
    if (clock.now() - (this.#quorumMs.get(instance) ?? 0) > QUORUM_MS) this.#look()
    const sinceMs = Math.round(clock.now() - (this.#quorumMs.get(instance) ?? Number.NEGATIVE_INFINITY))
    if (sinceMs > QUORUM_MS)
      this.#verdict.broken('minorities refuse writes', `${what}, ${sinceMs} ms after it could last reach a quorum`)
  }

  /**
   * Whether `other` does not count as running for the member: it has said that it leaves, or the
   * member has not met it, and it has just started or is one of two (docs/operating/failures.md).
   */
  #isIgnoredBy({ node }: Instance, other: Instance): boolean {
    const { name, generation } = other.node.internals.membership.self()
    const known = node.internals.membership.member(name)
    if (known?.generation === generation) return known.state === 'left'
    const ageMs = this.#cluster.clock.now() - (this.#startedMs.get(other) ?? 0)
    return ageMs < START_WAIT_MS || (this.#cluster.platform.replicas === 2 && known?.state === 'left')
  }

  /** A request waits in the socket of a paused member, which may respond after the link is cut. */
  #noteLateResponses(instance: Instance, reachedMs: Map<string, number>): void {
    if (instance.clock.paused) return
    const sentMs = this.#sentMs.get(instance) ?? new Map<string, number>()
    this.#sentMs.set(instance, sentMs)
    for (const { name, clock } of this.#cluster.instances.values()) {
      if (!this.#faults.isCut(instance.name, name)) sentMs.set(name, this.#cluster.clock.now())
      if (!clock.paused && !this.#faults.isCut(name, instance.name))
        reachedMs.set(name, Math.max(reachedMs.get(name) ?? 0, sentMs.get(name) ?? 0))
    }
  }

  #look(): void {
    const { clock, instances, platform } = this.#cluster
    this.#expected = Math.min(this.#expected, platform.replicas)
    const crashed = [...this.#crashed.values()].filter(({ name }) => platform.ordinalOf(name) < platform.replicas)
    for (const instance of instances.values()) {
      const side = this.#faults.sideOf(instance)
      const isAll = [...instances.values(), ...crashed].every(
        (other) => side.includes(other) || this.#isIgnoredBy(instance, other),
      )
      // Confirmations need not arrive at once. Those of a majority last until the oldest one ends.
      const reachedMs = this.#reachedMs.get(instance) ?? new Map<string, number>()
      this.#reachedMs.set(instance, reachedMs)
      this.#noteLateResponses(instance, reachedMs)
      for (const { name } of side) reachedMs.set(name, clock.now())
      const mostMs = [...reachedMs.values()].sort((a, b) => b - a)[this.#expected >> 1] ?? Number.NEGATIVE_INFINITY
      const lastMs = this.#quorumMs.get(instance) ?? Number.NEGATIVE_INFINITY
      this.#quorumMs.set(instance, isAll ? clock.now() : Math.max(lastMs, mostMs))
    }
  }
}
