/**
 * Restarts: a run in which pods with volumes stop in any order and start minutes apart, as after a
 * scale to 0 or to 1, the deletion of all pods, or a drained node. One volume may be lost while
 * nobody writes. Requests may fail, but every read must return the last acknowledged write. There
 * is no exemption, under any policy.
 */
import { AckMode } from '../../../src/cache/operation.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { type Cluster, cluster, get, type Instance } from '../../support/cluster.ts'
import { Disks } from '../../support/disks.ts'
import { deleteOf, setOf } from '../../support/operations.ts'
import { loseAnyMember } from './lost-member.ts'
import { Trace } from './trace.ts'
import type { Outcome } from './verdict.ts'
import { Verdict } from './verdict.ts'

const MOVES = [
  'scale to 0',
  'scale to 1',
  'scale to 1, 0 and back',
  'delete pods',
  'delete pods',
  'lose a volume',
] as const
const KEYS = 48
const REQUEST_EVERY_MS = 40
/** The longest times between the deletion of a pod and SIGTERM, and for which a pod is pending. */
const STOP_MS = [0, 1000, 8000]
const PENDING_MS = [0, 5000, 45_000, 150_000]
const CONVERGE_MS = 90_000

export function restarts(seed: number, print: boolean = false): Outcome {
  return new Restarts(seed, print).run()
}

class Restarts {
  readonly #seed: number
  readonly #random: SeededRandom
  readonly #cluster: Cluster
  readonly #disks: Disks
  readonly #verdict: Verdict
  readonly #trace: Trace
  readonly #plan: string[]
  readonly #isStore: boolean
  /** By key: the values that it may have, more than one after a failed write. */
  readonly #values = new Map<string, Set<string | undefined>>()
  /** By key: the member that has its open request. */
  readonly #busy = new Map<string, Instance>()
  readonly #answers: Record<string, number> = {}
  #isWriting = true
  /** Whether the last move has deleted a volume. Only then may a store ask for a takeover. */
  #hasLostVolume = false
  /** The stops and starts that have not happened yet. */
  #open = 0

  constructor(seed: number, print: boolean) {
    this.#seed = seed
    this.#random = new SeededRandom(Math.imul(seed, 0x9e3779b1))
    const node = {
      partition: this.#pick(['serve', 'refuse'] as const),
      evictionPolicy: this.#pick(['allkeys-lhd', 'noeviction', 'volatile-lru'] as const),
      unshardedDatabases: this.#pick([0, 0, 0xffff]),
    }
    const size = { nodes: this.#pick([2, 3, 3, 3, 4]), replicas: this.#pick([1, 1, 2]) }
    const sync = this.#pick(['everysec', 'always'] as const)
    this.#cluster = cluster({ seed, ...size, node, gossipedDatabasesOf: () => node.unshardedDatabases, verbose: print })
    this.#cluster.watcher = this.#disks = new Disks(seed, sync)
    this.#verdict = new Verdict(() => this.#cluster.clock.now())
    this.#trace = new Trace(this.#cluster, print)
    this.#isStore = node.partition === 'refuse'
    this.#plan = [`seed ${seed}: restarts, ${JSON.stringify({ ...size, ...node, sync })}`]
    for (let i = 0; i < KEYS; i++) this.#values.set(`key-${i}`, new Set([undefined]))
  }

  run(): Outcome {
    const { clock, platform } = this.#cluster
    const nodes = platform.replicas
    this.#cluster.startAll()
    this.#request()
    for (let moves = 0; this.#settle() && moves < 2; moves++) {
      const move = this.#pick(MOVES)
      this.#plan.push(`  ${(clock.now() / 1000).toFixed(3)} s ${move}`)
      this.#carryOut(move)
      this.#scale(nodes)
    }
    // A crash may undo the last writes with `ack=local`, so the client only reads from now on.
    this.#isWriting = false
    clock.advance(1000)
    loseAnyMember(this.#cluster, this.#verdict)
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

  #carryOut(move: (typeof MOVES)[number]): void {
    const { clock, instances } = this.#cluster
    const names = [...instances.keys()]
    if (move === 'delete pods')
      this.#stop(
        names.filter(() => this.#random.next() < 0.8),
        true,
      )
    else if (move === 'lose a volume') {
      this.#isWriting = false
      clock.advance(1000)
      this.#scale(0)
      this.#disks.volumes.delete(this.#pick(names))
      this.#hasLostVolume = true
      this.#isWriting = true
    } else {
      if (move !== 'scale to 0') this.#scale(1)
      if (move !== 'scale to 1') this.#scale(0)
      // A cache does not wait for the volumes of pods that are not wanted.
      if ((this.#isStore || move !== 'scale to 0') && this.#random.next() < 0.5) this.#scale(1)
      clock.advance(this.#random.next() * 20_000)
    }
  }

  #scale(to: number): void {
    const { instances, platform } = this.#cluster
    this.#trace.effect(`scale to ${to}`)
    platform.scale(to)
    for (let ordinal = 0; ordinal < to; ordinal++)
      if (!instances.has(platform.nameOf(ordinal))) this.#startLater(platform.nameOf(ordinal))
    this.#stop(
      [...instances.keys()].filter((name) => platform.ordinalOf(name) >= to),
      false,
    )
  }

  /** Deletes the pods, and returns when all stops and starts have happened. */
  #stop(names: readonly string[], again: boolean): void {
    const run = this.#cluster
    const areDeletedTogether = this.#random.next() < 0.5
    for (const name of names) {
      this.#open++
      if (areDeletedTogether) run.platform.stopping(name)
      const stopped = (): void => {
        this.#trace.effect(`${name} has stopped`)
        this.#open--
        if (again) this.#startLater(name)
      }
      run.clock.after(this.#random.next() * this.#pick(STOP_MS), () => run.stop(name, stopped))
    }
    run.runUntil(() => this.#open === 0, 600_000, 'the stops and starts', 100)
  }

  #startLater(name: string): void {
    this.#open++
    this.#cluster.clock.after(this.#random.next() * this.#pick(PENDING_MS), () => {
      this.#trace.effect(`${name} starts`)
      this.#open--
      this.#cluster.start(name)
    })
  }

  /** Waits until all members agree, and reads all keys. Returns false after a violation. */
  #settle(): boolean {
    const run = this.#cluster
    const members = [...run.instances.values()]
    const isSettled = (): boolean => run.disagreement() === null && members.every(({ node }) => node.ready().ok)
    run.clock.advance(this.#random.next() * 8000)
    this.#isWriting = false
    for (let leftMs = CONVERGE_MS; leftMs > 0 && !isSettled(); leftMs -= 250) {
      if (this.#hasLostVolume) members.find(({ node }) => node.needsTakeover)?.node.cache.topology.forceFailover()
      run.clock.advance(250)
    }
    this.#hasLostVolume = false
    if (!isSettled()) this.#verdict.broken('members converge', run.describe())
    for (const key of this.#values.keys()) if (!this.#isBusy(key)) this.#read(this.#pick(members), key)
    this.#isWriting = true
    run.clock.advance(2000)
    return !this.#verdict.failed
  }

  #request(): void {
    this.#cluster.clock.after(REQUEST_EVERY_MS, () => this.#request())
    const ready = [...this.#cluster.instances.values()].filter(({ accepting, node }) => accepting && node.ready().ok)
    const key = `key-${randomBelow(this.#random, KEYS)}`
    if (ready.length === 0 || this.#isBusy(key)) return
    if (this.#isWriting && this.#random.next() < 0.4) this.#write(this.#pick(ready), key)
    else this.#read(this.#pick(ready), key)
  }

  #write(via: Instance, key: string): void {
    const value = this.#random.next() < 0.25 ? undefined : `written at ${this.#cluster.clock.now()}`
    const operation = value === undefined ? deleteOf(key) : setOf(key, value)
    operation.ack = this.#pick([AckMode.Local, AckMode.Replica])
    this.#values.get(key)?.add(value)
    this.#busy.set(key, via)
    via.node.cache.execute(operation, (error, _) => {
      this.#answered(key, `${via.name} writes ${value}`, error?.code)
      if (error === null) this.#values.set(key, new Set([value]))
    })
  }

  #read(via: Instance, key: string): void {
    const values = this.#values.get(key) as Set<string | undefined>
    this.#busy.set(key, via)
    get(via, key, (error, value) => {
      this.#answered(key, `${via.name} reads ${value}`, error?.code)
      if (error === null && !values.has(value))
        this.#verdict.broken(
          'restarts lose no key',
          `${via.name} reads ${value} for ${key}, not ${[...values].map(String)}`,
        )
    })
  }

  #answered(key: string, what: string, code: string = 'done'): void {
    this.#trace.effect(`${key}: ${what}: ${code}`)
    this.#busy.delete(key)
    this.#answers[code] = (this.#answers[code] ?? 0) + 1
  }

  #isBusy(key: string): boolean {
    const via = this.#busy.get(key)
    return via !== undefined && this.#cluster.instances.get(via.name) === via
  }

  #pick<T>(items: readonly T[]): T {
    return items[randomBelow(this.#random, items.length)] as T
  }
}
