/**
 * The life of a simulated cluster of any size: a start of all members at once, idle time, a crash
 * and a rolling update. Each step asserts that nothing is lost.
 */
import assert from 'node:assert/strict'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { type Cluster, cluster } from './cluster.ts'
import { Workload } from './workload.ts'

/** The most messages that an idle member may receive in a second. */
export const MAX_IDLE_MESSAGES = 250

const IDLE_SECONDS = 5
const CRASHED = 'jackdaw-1'

export class LargeCluster {
  readonly run: Cluster
  readonly #members: number

  constructor(members: number, seed: number) {
    this.#members = members
    this.run = cluster({ nodes: members, seed })
  }

  start(): void {
    this.run.startAll()
    this.run.untilReady()
  }

  /** Returns the messages and packets that the busiest member receives in a second. */
  idle(): number {
    this.#settle()
    const received = new Map<string, number>()
    this.run.network.tap = (_kind, _from, to) => received.set(to, (received.get(to) ?? 0) + 1)
    this.run.clock.advance(IDLE_SECONDS * 1000)
    this.run.network.tap = null
    return Math.max(...received.values()) / IDLE_SECONDS
  }

  /** Kills a member whose writes have been replicated, and starts it again later. */
  failOver(): void {
    const { run } = this
    const workload = this.#load(2)
    // About 100 keys for each member.
    run.clock.advance(this.#members * 100)
    workload.stop()
    run.clock.advance(100)
    const { node } = run.instance(CRASHED)
    const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter((slot) => node.isPrimary(slot))
    assert(node.primaryKeys > 0, 'the member that crashes has no keys')
    run.kill(CRASHED)
    const others = [...run.instances.values()].map((other) => other.node.internals.replication)
    const isRouted = (): boolean =>
      others.every((other) => slots.every((slot) => ![null, CRASHED].includes(other.route(slot))))
    run.runUntil(isRouted, 60_000, 'the failover', 50)
    this.#assertComplete(workload)
    run.start(CRASHED)
    run.untilReady()
  }

  /** Replaces the last `count` members in turn, under load. No pause follows a start. */
  roll(count: number): void {
    const { run } = this
    this.#settle()
    const workload = this.#load(200)
    for (let ordinal = this.#members - 1; ordinal >= this.#members - count; ordinal--) {
      const name = run.platform.nameOf(ordinal)
      let isStopped = false
      run.stop(name, () => {
        isStopped = true
      })
      run.runUntil(() => isStopped, 60_000, `${name} to stop`)
      run.start(name)
      run.untilReady()
    }
    workload.stop()
    this.#assertComplete(workload)
  }

  /** Waits until the changes of the last step have ended. */
  #settle(): void {
    this.run.clock.advance(10_000)
    this.run.runUntil(() => this.run.disagreement() === null, 60_000, 'all members to agree', 2000)
  }

  #load(intervalMs: number): Workload {
    const workload = new Workload(this.run, { keys: 4, intervalMs, oneExecutor: true })
    // Its check of all members after each event would take a fifth of the time.
    this.run.clock.observer = null
    return workload
  }

  #assertComplete(workload: Workload): void {
    assert.equal(workload.missing(), 0, 'acknowledged writes are missing')
    assert.deepEqual([...workload.errors], [])
    assert.deepEqual(workload.violations.slice(0, 10), [])
  }
}
