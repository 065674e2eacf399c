/**
 * The guarantee of `ack=replica` and `ack=all`. One member at a time is killed at a random moment
 * on a lossy network, often after its last messages were dropped. Afterwards, each key has its
 * acknowledged value or a later one. A refused write is never stored.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, type Operation } from '../../src/cache/operation.ts'
import { shuffle } from '../../src/lib/random.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import { type Cluster, cluster, get, type Instance } from '../support/cluster.ts'
import { deleteOf, setOf } from '../support/operations.ts'

const test = suite('simulation: acknowledgement')

const WRITERS = 30
const INTERVAL_MS = 40
/** Longer than any response may take. */
const CLIENT_TIMEOUT_MS = 8000
const ROUNDS = 3
/** How many of its most recent keys a writer may write again. */
const LATEST = 5
/** Errors that say that nothing was executed. */
const NOT_EXECUTED: ReadonlySet<string> = new Set(['NO_REPLICAS', 'TRY_AGAIN', 'BUSY'])

/** One write of a key. `value` is `undefined` for a delete. */
interface Step {
  readonly value: string | undefined
  status: 'pending' | 'acknowledged' | 'refused' | 'unknown'
  /** False if the operation had no effect, such as the delete of a missing key. */
  wrote: boolean
}

class Writers {
  readonly violations: string[] = []
  /** Number of responses by result code. */
  readonly answers = new Map<string, number>()
  readonly #cluster: Cluster
  /**
   * The writes of each key, in order. Most keys are written once, so that no later write hides a
   * lost one.
   */
  readonly #steps = new Map<string, Step[]>()
  #writing = false
  #inFlight = 0

  constructor(run: Cluster) {
    this.#cluster = run
  }

  count(answer: string): number {
    return this.answers.get(answer) ?? 0
  }

  start(): void {
    this.#writing = true
    for (let writer = 0; writer < WRITERS; writer++) this.#later(() => this.#write(writer, []))
  }

  stop(): void {
    this.#writing = false
    this.#cluster.runUntil(() => this.#inFlight === 0, 2 * CLIENT_TIMEOUT_MS, 'the writers to end')
    // Let the timers of the idle writers fire, so that the writers end.
    this.#cluster.clock.advance(2 * INTERVAL_MS)
  }

  /** Reads every key. The members take turns. */
  check(): void {
    const instances = [...this.#cluster.instances.values()]
    let open = 0
    for (const [key, steps] of this.#steps) {
      const instance = instances[open++ % instances.length] as Instance
      get(instance, key, (error, value) => {
        open--
        if (error !== null) this.violations.push(`${key} through ${instance.name} after the run: ${error.message}`)
        else if (!isAllowed(steps, value))
          this.violations.push(`${key}: ${value} at ${instance.name} after ${describeSteps(steps)}`)
      })
    }
    this.#cluster.runUntil(() => open === 0, 10_000, 'all keys to be read')
  }

  /**
   * Writes a new key, or sometimes one of the `latest` keys. The next write starts after the
   * response.
   */
  #write(writer: number, latest: readonly string[]): void {
    if (!this.#writing) return
    const { clock, random, instances } = this.#cluster
    const all = [...instances.values()]
    const instance = all[Math.floor(random.next() * all.length)] as Instance
    const again = random.next() < 0.25 ? latest[Math.floor(random.next() * latest.length)] : undefined
    const key = again ?? `key-${this.#steps.size}`
    const step: Step = {
      value: again !== undefined && random.next() < 0.5 ? undefined : String(random.next()),
      status: 'pending',
      wrote: true,
    }
    const steps = this.#steps.get(key) ?? []
    this.#steps.set(key, steps)
    steps.push(step)
    this.#inFlight++
    const finish = (status: Step['status'], answer: string): void => {
      if (step.status !== 'pending') return
      step.status = status
      this.answers.set(answer, this.count(answer) + 1)
      timer.cancel()
      this.#inFlight--
      this.#later(() => this.#write(writer, [...latest.slice(-LATEST), key]))
    }
    const timer = clock.after(CLIENT_TIMEOUT_MS, () => finish('unknown', 'none'))
    const ack = writer % 4 === 0 ? AckMode.All : AckMode.Replica
    const operation = step.value === undefined ? deleteOf(key, { ack }) : setOf(key, step.value, { ack })
    instance.node.cache.execute(operation, (error, outcome) => {
      // A killed member sends no response.
      if (instances.get(instance.name) !== instance) return
      if (outcome !== null) step.wrote = outcome.written
      if (error === null) finish('acknowledged', 'ok')
      else finish(NOT_EXECUTED.has(error.code) ? 'refused' : 'unknown', error.code)
    })
  }

  #later(fn: () => void): void {
    this.#cluster.clock.after(INTERVAL_MS * (0.5 + this.#cluster.random.next()), fn)
  }
}

/**
 * Whether a key may have `value`. Allowed are the last acknowledged write and any later write that
 * was not refused. If the last acknowledged write had no effect, it left no version. Earlier writes
 * with an unknown outcome are then allowed too, because they may be executed at any later time.
 */
function isAllowed(steps: readonly Step[], value: string | undefined): boolean {
  const last = steps.findLastIndex(({ status }) => status === 'acknowledged')
  if (last === -1 && value === undefined) return true
  const wasNoOp = steps[last]?.wrote === false
  return steps.some(
    (step, i) => step.value === value && (i >= last ? step.status !== 'refused' : wasNoOp && step.status === 'unknown'),
  )
}

function describeSteps(steps: readonly Step[]): string {
  return steps.map(({ value, status }) => `${value === undefined ? 'delete' : `set ${value}`} ${status}`).join(', ')
}

function started(
  seed: number,
  nodes: number,
  replicas: number,
  node: Partial<NodeOptions> = {},
): { run: Cluster; writers: Writers } {
  const network = { loss: (seed % 3) * 0.02, duplication: 0.02, maxDelayMs: 1 + (seed % 6) * 3 }
  const run = cluster({ nodes, seed, replicas, network, node })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  return { run, writers: new Writers(run) }
}

/** Waits until the cluster has converged, and checks all keys. */
function assertNothingLost(run: Cluster, writers: Writers, round: number): void {
  writers.stop()
  run.untilReady()
  run.untilAgreed(90_000)
  writers.check()
  assert.equal(writers.violations.slice(0, 5), [], `round ${round}`)
}

/**
 * Drops the messages from `victim` to one other member or to all. The victim still responds to its
 * own clients.
 */
function isolate(run: Cluster, victim: string): void {
  const { host } = run.instance(victim)
  const others = [...run.instances.values()].filter(({ name }) => name !== victim)
  const isolated = run.random.next() < 0.5 ? others : others.slice(0, 1)
  for (const other of isolated) run.network.cut(host, other.host)
}

for (const { nodes, replicas, seeds } of [
  { nodes: 3, replicas: 1, seeds: [1, 2] },
  { nodes: 5, replicas: 2, seeds: [11] },
]) {
  for (const seed of seeds) {
    test(`${nodes} members with ${replicas} replicas are killed in turn: no acknowledged write is lost (seed ${seed})`, () => {
      const { run, writers } = started(seed, nodes, replicas)
      for (let round = 0; round < ROUNDS; round++) {
        writers.start()
        run.clock.advance(1000 + run.random.next() * 3000)
        const victim = `jackdaw-${Math.floor(run.random.next() * nodes)}`
        isolate(run, victim)
        run.clock.advance(run.random.next() * 1500)
        run.kill(victim, run.random.next() < 0.5)
        run.network.joinAll()
        run.clock.advance(run.random.next() * 12_000)
        run.start(victim)
        run.clock.advance(run.random.next() * 15_000)
        assertNothingLost(run, writers, round)
      }
      assert.ok(writers.count('ok') > 1000, `${writers.count('ok')} writes acknowledged`)
      run.close()
    })
  }
}

for (const seed of [300, 319]) {
  test(`one-way cuts: a replaced primary that has not learned of it acknowledges nothing, not even a write without effect (seed ${seed})`, () => {
    // A deposed primary would have evictable keys removed.
    const { run, writers } = started(seed, 3, 1, { evictionPolicy: 'noeviction' })
    for (let round = 0; round < ROUNDS; round++) {
      writers.start()
      run.clock.advance(1000 + run.random.next() * 3000)
      const [isolated, ...others] = shuffle(run.random, [...run.instances.values()]) as [Instance, ...Instance[]]
      // Cut one direction between this member and one or all of the others.
      const cutOutgoing = run.random.next() < 0.5
      for (const other of run.random.next() < 0.5 ? others : others.slice(0, 1)) {
        if (cutOutgoing) run.network.cut(isolated.host, other.host)
        else run.network.cut(other.host, isolated.host)
      }
      run.clock.advance(2000 + run.random.next() * 12_000)
      run.network.joinAll()
      run.clock.advance(run.random.next() * 10_000)
      assertNothingLost(run, writers, round)
    }
    assert.ok(writers.count('ok') > 1000, `${writers.count('ok')} writes acknowledged`)
    run.close()
  })
}

function written(run: Cluster, instance: Instance, operation: Operation): () => string {
  let answer = 'pending'
  instance.node.cache.execute(operation, (error, _) => {
    answer = error?.code ?? 'ok'
  })
  return () => {
    run.runUntil(() => answer !== 'pending', CLIENT_TIMEOUT_MS, 'the answer')
    return answer
  }
}

/** A key that `caller` routes to `primary`. */
function keyServedBy(caller: Instance, primary: Instance): string {
  for (let i = 0; ; i++)
    if (caller.node.internals.replication.route(slotOf(Buffer.from(`k${i}`))) === primary.name) return `k${i}`
}

function readBack(run: Cluster, instance: Instance, key: string): string | undefined {
  let found: string | undefined | null = null
  get(instance, key, (_error, value) => {
    found = value
  })
  run.runUntil(() => found !== null, CLIENT_TIMEOUT_MS, 'the value')
  return found ?? undefined
}

test('while the only replica is down, writes with ack=replica or ack=all are refused and not stored', () => {
  const run = cluster({ nodes: 2, seed: 31 })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  const instance = run.instance('jackdaw-1')
  const keys = Array.from({ length: 50 }, (_, i) => `key-${i}`)
  for (const key of keys) assert.is(written(run, instance, setOf(key, 'old', { ack: AckMode.All }))(), 'ok')
  run.kill('jackdaw-0')
  run.clock.advance(10_000)
  for (const key of keys) {
    assert.is(written(run, instance, setOf(key, 'new', { ack: AckMode.Replica }))(), 'NO_REPLICAS')
    assert.is(written(run, instance, deleteOf(key, { ack: AckMode.All }))(), 'NO_REPLICAS')
    assert.is(readBack(run, instance, key), 'old')
  }
  assert.is(written(run, instance, setOf('local', 'v'))(), 'ok')
  run.start('jackdaw-0')
  run.untilReady()
  run.untilAgreed()
  for (const key of keys) {
    assert.is(readBack(run, run.instance('jackdaw-0'), key), 'old')
    assert.is(written(run, instance, setOf(key, 'new', { ack: AckMode.Replica }))(), 'ok')
  }
  run.close()
})

test('a write that does not reach the replica is readable but not acknowledged, and is lost if the primary crashes', () => {
  const run = cluster({ nodes: 2, seed: 32 })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  const [one, two] = [...run.instances.values()] as [Instance, Instance]
  const key = Array.from({ length: 50 }, (_, i) => `key-${i}`).find((name) =>
    one.node.internals.replication.executes(slotOf(Buffer.from(name))),
  )
  assert.ok(key)
  assert.is(written(run, one, setOf(key, 'confirmed', { ack: AckMode.Replica }))(), 'ok')
  run.network.cut(one.host, two.host)
  const answer = written(run, one, setOf(key, 'unconfirmed', { ack: AckMode.Replica }))
  assert.is(readBack(run, one, key), 'unconfirmed')
  run.clock.advance(1000)
  run.kill(one.name)
  run.network.joinAll()
  assert.throws(answer, /the answer: not so/)
  run.clock.advance(10_000)
  assert.is(readBack(run, two, key), 'confirmed')
  run.close()
})

test('WAIT counts the replicas of slots on all members, and returns the current count at the timeout', () => {
  const run = cluster({ nodes: 4, seed: 33, replicas: 2 })
  run.startAll()
  run.untilReady()
  run.untilAgreed()
  const firstWriteMs = run.instance('jackdaw-0').node.cache.cluster.cachedNowMs
  const count = (
    instance: Instance,
    slots: Iterable<number>,
    wanted: number,
    timeoutMs: number,
    sinceMs: number = firstWriteMs,
  ): { replicas: number; tookMs: number } => {
    const startedMs = run.clock.now()
    let counted: number | null = null
    instance.node.cache.cluster.confirm(slots, sinceMs, wanted, timeoutMs, (replicas) => {
      counted = replicas
    })
    run.runUntil(() => counted !== null, timeoutMs + 2000, 'the count', 1)
    return { replicas: counted ?? -1, tookMs: run.clock.now() - startedMs }
  }
  const all = Array.from({ length: SLOT_COUNT }, (_, slot) => slot)
  for (const instance of run.instances.values()) {
    assert.is(written(run, instance, setOf(`by-${instance.name}`, 'v'))(), 'ok')
    const { replicas, tookMs } = count(instance, all, 2, 1000)
    assert.is(replicas, 2)
    assert.ok(tookMs < 50, `${tookMs} ms`)
  }
  const caller = run.instance('jackdaw-0')
  // A slot with a failover would count as 0.
  const kept = all.filter((slot) => !run.instance('jackdaw-3').node.isPrimary(slot))
  const more = count(caller, all, 3, 300)
  assert.is(more.replicas, 2)
  assert.ok(more.tookMs >= 300 && more.tookMs < 350, `${more.tookMs} ms`)
  run.kill('jackdaw-3')
  run.clock.advance(6000)
  // Hinted-handoff replicas receive new writes but lack the earlier ones.
  assert.is(count(caller, kept, 2, 300).replicas, 1)
  assert.is(count(caller, kept, 1, 300).replicas, 1)
  assert.is(count(caller, all, 2, 300, caller.node.cache.cluster.cachedNowMs).replicas, 2)
  run.start('jackdaw-3')
  const back = count(caller, kept, 2, 60_000)
  assert.is(back.replicas, 2)
  assert.ok(back.tookMs > 300 && back.tookMs < 30_000, `${back.tookMs} ms`)
  run.close()
})

test('WAIT does not confirm a write that was lost with its primary, but confirms a later write', () => {
  const run = cluster({ nodes: 4, seed: 7, replicas: 2 })
  run.startAll()
  run.untilReady()
  run.clock.advance(8000)
  const [caller, primary] = [run.instance('jackdaw-0'), run.instance('jackdaw-1')]
  const key = keyServedBy(caller, primary)
  const slots = [slotOf(Buffer.from(key))]
  const count = (since: number): number => {
    let counted: number | null = null
    caller.node.cache.cluster.confirm(slots, since, 1, 1000, (replicas) => {
      counted = replicas
    })
    run.runUntil(() => counted !== null, 3000, 'the count', 1)
    return counted ?? -1
  }
  const before = caller.node.cache.cluster.cachedNowMs
  assert.is(written(run, caller, setOf(key, 'confirmed'))(), 'ok')
  assert.ok(count(before) >= 1)
  for (const other of ['jackdaw-0', 'jackdaw-2', 'jackdaw-3']) run.network.cut(primary.host, run.instance(other).host)
  // The write reaches no other member.
  assert.is(written(run, primary, setOf(key, 'promised'))(), 'ok')
  run.kill(primary.name)
  run.network.joinAll()
  run.clock.advance(15_000)
  assert.is(readBack(run, caller, key), 'confirmed', 'the later write is lost')
  assert.is(count(before), 0)
  const since = caller.node.cache.cluster.cachedNowMs
  assert.is(written(run, caller, setOf(key, 'again'))(), 'ok')
  assert.ok(count(since) >= 1)
  assert.is(count(before), 0, 'the earlier write is still not confirmed')
  run.close()
})

test.run()
