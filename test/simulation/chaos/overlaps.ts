/**
 * Overlaps: a run in which a second operation begins at a random moment of the first, and nothing
 * fails. The pods have one of the three profiles, and are three quarters full, so that one pod of a
 * cache has no memory for all keys. `StatefulSet` deletes them as Kubernetes does.
 *
 * No key may be lost, and no pod may be killed. With three pods or more, no request may fail.
 */
import { AckMode } from '../../../src/cache/operation.ts'
import type { Timer } from '../../../src/lib/clock.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { type Cluster, cluster, get, type Instance } from '../../support/cluster.ts'
import { Disks } from '../../support/disks.ts'
import { setOf } from '../../support/operations.ts'
import { StatefulSet } from '../../support/stateful-set.ts'
import { Trace } from './trace.ts'
import { type Outcome, Verdict } from './verdict.ts'

const PROFILES = {
  cache: { replicas: 1 },
  'read-heavy': { replicas: Number.POSITIVE_INFINITY, maxStaleMs: 1000 },
  store: {
    replicas: 2,
    unshardedDatabases: 0xffff,
    evictionPolicy: 'noeviction',
    ack: AckMode.Replica,
    partition: 'refuse',
  },
} as const
const MOVES = ['second update', 'rollback', 'update in a drain', 'drain in an update', 'two deletions'] as const
const MEMORY_BYTES = 8 * 1024 * 1024
const FULL_SHARE = 0.75
const VALUE_BYTES = 4000
const REQUEST_EVERY_MS = 40
/** The usual time that an update takes for one pod. */
const POD_MS = 22_000
const MAX_PENDING_MS = [2000, 10_000, 40_000]
const MAX_DELAY_MS = [2, 20, 80]
/** Longer than a request waits for a primary. */
const ANSWER_MS = 6000
const SETTLE_MS = 600_000

export function overlaps(seed: number, print: boolean = false): Outcome {
  return new Overlaps(seed, print).run()
}

class Overlaps {
  readonly #seed: number
  readonly #random: SeededRandom
  readonly #cluster: Cluster
  readonly #set: StatefulSet
  readonly #verdict: Verdict
  readonly #trace: Trace
  readonly #plan: string[]
  readonly #profile: keyof typeof PROFILES
  /** By key number: how often the key was written, at least and at most. */
  readonly #writes: { least: number; most: number }[] = []
  readonly #busy = new Set<number>()
  readonly #answers: Record<string, number> = {}
  #nextRequest: Timer | null = null

  constructor(seed: number, print: boolean) {
    this.#seed = seed
    this.#random = new SeededRandom(Math.imul(seed, 0x9e3779b1))
    this.#profile = this.#pick(['cache', 'cache', 'read-heavy', 'store'] as const)
    const isStore = this.#profile === 'store'
    const nodes = this.#pick(isStore ? [3] : [2, 3, 3, 3, 4])
    const node = { unshardedDatabases: 0, ...PROFILES[this.#profile], maxMemoryBytes: MEMORY_BYTES }
    const gossipedDatabasesOf = (): number => node.unshardedDatabases
    this.#cluster = cluster({ seed, nodes, replicas: node.replicas, node, gossipedDatabasesOf, verbose: print })
    if (isStore) this.#cluster.watcher = new Disks(seed)
    this.#set = new StatefulSet(this.#cluster)
    this.#verdict = new Verdict(() => this.#cluster.clock.now())
    this.#trace = new Trace(this.#cluster, print)
    this.#plan = [`seed ${seed}: overlaps, ${this.#profile}, ${nodes} pods`]
  }

  run(): Outcome {
    const { clock } = this.#cluster
    this.#settle()
    this.#fill()
    const maxPendingMs = this.#pick(MAX_PENDING_MS)
    // A slow network stands for the time that large copies take.
    Object.assign(this.#cluster.network.options, { maxDelayMs: this.#pick(MAX_DELAY_MS) })
    this.#set.pendingMs = () => this.#random.next() * maxPendingMs
    this.#request()
    this.#carryOut()
    this.#settle()
    this.#nextRequest?.cancel()
    clock.advance(ANSWER_MS)
    for (const key of this.#writes.keys()) this.#read(this.#pick(this.#endpoints()), key)
    clock.advance(ANSWER_MS)
    if (this.#busy.size > 0) this.#verdict.broken('members converge', `${this.#busy.size} requests are not answered`)
    for (const name of this.#set.killed) this.#verdict.broken('stops end in time', `${name} was killed`)
    const { violations, failed } = this.#verdict
    this.#cluster.close()
    return {
      seed: this.#seed,
      violations,
      failed,
      story: this.#verdict.describe(),
      plan: this.#plan.join('\n'),
      trace: this.#trace.digest(),
      events: this.#trace.events,
      virtualMs: clock.now(),
      answers: this.#answers,
      exemptions: {},
    }
  }

  #carryOut(): void {
    const { clock, instances } = this.#cluster
    const set = this.#set
    const names = [...instances.keys()].sort()
    const pod = this.#pick(names)
    // Two deletions would delete all of two pods, and those wait for nothing.
    const move = this.#pick(MOVES.filter((one) => names.length > 2 || one !== 'two deletions'))
    const beginsWithUpdate = move !== 'update in a drain' && move !== 'two deletions'
    // Races need the second operation to begin in the first moments.
    const spanMs = this.#pick([20, 500, POD_MS, POD_MS, POD_MS]) * (beginsWithUpdate ? names.length : 1)
    const gapMs = this.#random.next() * spanMs
    this.#plan.push(`  ${(clock.now() / 1000).toFixed(3)} s ${move} (${pod}), ${gapMs.toFixed(0)} ms apart`)
    if (beginsWithUpdate) set.update('second')
    else set.delete(pod)
    clock.advance(gapMs)
    if (move === 'two deletions') set.delete(this.#pick(names.filter((name) => name !== pod)))
    else if (move === 'drain in an update') this.#cluster.runUntil(() => set.evict(pod), SETTLE_MS, 'the eviction', 100)
    else set.update(move === 'rollback' ? 'first' : 'third')
  }

  #settle(): void {
    const run = this.#cluster
    const isSettled = (): boolean => this.#set.isSettled && run.disagreement() === null
    for (let leftMs = SETTLE_MS; leftMs > 0 && !isSettled(); leftMs -= 250) run.clock.advance(250)
    if (!isSettled()) this.#verdict.broken('members converge', run.describe())
  }

  #fill(): void {
    const members = this.#endpoints()
    while (members.every(({ node }) => node.store.stats().bytes < FULL_SHARE * MEMORY_BYTES) && !this.#verdict.failed) {
      this.#write(this.#pick(members), this.#writes.push({ least: 0, most: 0 }) - 1)
      this.#cluster.clock.advance(1)
    }
    this.#cluster.clock.advance(2000)
  }

  /** The members that the Service sends requests to. A deleted pod keeps its open connections. */
  #endpoints(): Instance[] {
    const { instances, platform } = this.#cluster
    return [...instances.values()].filter(({ accepting, name }) => accepting && platform.isReady(name))
  }

  #request(): void {
    this.#nextRequest = this.#cluster.clock.after(REQUEST_EVERY_MS, () => this.#request())
    const endpoints = this.#endpoints()
    const key = randomBelow(this.#random, this.#writes.length)
    if (endpoints.length === 0) this.#failed('no pod is ready')
    else if (this.#busy.has(key)) return
    else if (this.#random.next() < 0.4) this.#write(this.#pick(endpoints), key)
    else this.#read(this.#pick(endpoints), key)
  }

  #write(via: Instance, key: number): void {
    const writes = this.#writes[key] as { least: number; most: number }
    const count = ++writes.most
    const ack = this.#profile === 'store' ? AckMode.Replica : AckMode.Local
    this.#busy.add(key)
    via.node.cache.execute(setOf(`key-${key}`, String(count).padEnd(VALUE_BYTES), { ack }), (error, _) => {
      this.#answered(key, `${via.name} writes ${count}`, error?.code)
      if (error === null) writes.least = count
    })
  }

  #read(via: Instance, key: number): void {
    // With `read-heavy`, a replica may answer with an earlier value.
    const least = this.#profile === 'read-heavy' ? 1 : (this.#writes[key]?.least ?? 0)
    this.#busy.add(key)
    get(via, `key-${key}`, (error, value) => {
      const count = Number(value ?? 0)
      this.#answered(key, `${via.name} reads ${count}`, error?.code)
      if (error === null && count < least)
        this.#verdict.broken('overlaps lose nothing', `${via.name} reads write ${count} of key-${key}, not ${least}`)
    })
  }

  #answered(key: number, what: string, code: string = 'done'): void {
    this.#trace.effect(`key-${key}: ${what}: ${code}`)
    this.#busy.delete(key)
    this.#answers[code] = (this.#answers[code] ?? 0) + 1
    if (code !== 'done') this.#failed(`key-${key}: ${what}: ${code}`)
  }

  #failed(what: string): void {
    if (this.#cluster.platform.replicas > 2) this.#verdict.broken('overlaps lose nothing', what)
  }

  #pick<T>(items: readonly T[]): T {
    return items[randomBelow(this.#random, items.length)] as T
  }
}
