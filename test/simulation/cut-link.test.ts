/**
 * The link between two members is cut, and both still reach the others. Gossip keeps both alive,
 * and a third member relays their requests. No request is executed twice, however often links
 * break.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op } from '../../src/cache/operation.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { operationOf } from '../support/operations.ts'

const test = suite('simulation: a cut link')

const CUT_MS = 60_000
/** Keepalive finds a silent stream within 3 s. */
const DETECTED_MS = 3500
const COUNTERS = 40
const INTERVAL_MS = 50

/** Clients of one member that keep incrementing counters and record the responses. */
class CounterClients {
  readonly answers = new Map<string, number>()
  readonly lateErrors: string[] = []
  readonly #run: Cluster
  readonly #at: Instance
  readonly #keys: readonly string[]
  readonly #counts = new Map<string, { done: number; unknown: number }>()
  #noErrorsFromMs = Number.POSITIVE_INFINITY
  #open = 0
  #stopped = false

  constructor(run: Cluster, at: Instance, keys: readonly string[]) {
    this.#run = run
    this.#at = at
    this.#keys = keys
    for (const key of keys) {
      this.#counts.set(key, { done: 0, unknown: 0 })
      this.#later(() => this.#increment(key))
    }
  }

  /** From now on, a request that starts and fails is recorded in `lateErrors`. */
  expectNoErrors(): void {
    this.#noErrorsFromMs = this.#run.clock.now()
  }

  stop(): void {
    this.#stopped = true
    this.#run.runUntil(() => this.#open === 0, 10_000, 'the clients to end')
  }

  /** Describes the counters whose values contradict the responses. */
  wrong(): string[] {
    const wrong: string[] = []
    for (const key of this.#keys) {
      const { done, unknown } = this.#counts.get(key) as { done: number; unknown: number }
      let value = -1
      get(this.#at, key, (_error, text) => {
        value = Number(text ?? 0)
      })
      this.#run.runUntil(() => value >= 0, 10_000, 'a counter to be read')
      if (value < done || value > done + unknown)
        wrong.push(`${key} is ${value} after ${done} increments and ${unknown} possibly applied`)
    }
    return wrong
  }

  #increment(key: string): void {
    if (this.#stopped) return
    const begunMs = this.#run.clock.now()
    const counts = this.#counts.get(key) as { done: number; unknown: number }
    this.#open++
    this.#at.node.cache.execute(operationOf(Op.Increment, key, '1'), (error, _) => {
      this.#open--
      const answer = error?.code ?? 'ok'
      this.answers.set(answer, (this.answers.get(answer) ?? 0) + 1)
      if (error === null) counts.done++
      else if (error.row.touched === 'maybe') counts.unknown++
      if (error !== null && begunMs >= this.#noErrorsFromMs) this.lateErrors.push(`${begunMs} ${key}: ${error.message}`)
      this.#later(() => this.#increment(key))
    })
  }

  #later(fn: () => void): void {
    this.#run.clock.after(INTERVAL_MS * (0.5 + this.#run.random.next()), fn)
  }
}

function keysOf(at: Instance, primary: string): string[] {
  const keys: string[] = []
  for (let i = 0; keys.length < COUNTERS; i++) {
    const key = `counter-${i}`
    const route = at.node.internals.replication.route(slotOf(Buffer.from(key)))
    if (route === primary) keys.push(key)
  }
  return keys
}

function cutBetween(run: Cluster, a: Instance, b: Instance, direction: 'both' | 'out' | 'back'): void {
  if (direction !== 'back') run.network.cut(a.host, b.host)
  if (direction !== 'out') run.network.cut(b.host, a.host)
}

const CUTS = [
  [1, 'both'],
  [2, 'out'],
  [3, 'back'],
  [6, 'both'],
] as const

for (const [seed, direction] of CUTS) {
  test(`requests for the member behind the cut are relayed, and no increment is applied twice (${direction}, seed ${seed})`, () => {
    const run = cluster({ nodes: 3 + (seed % 2), seed, network: { loss: seed % 2 === 0 ? 0.02 : 0 } })
    run.startAll()
    run.untilReady()
    run.clock.advance(6000)
    const [a, b] = [run.instance('jackdaw-0'), run.instance('jackdaw-1')]
    const counters = new CounterClients(run, a, keysOf(a, b.name))
    run.clock.advance(2000)
    cutBetween(run, a, b, direction)
    run.clock.advance(DETECTED_MS)
    counters.expectNoErrors()
    run.clock.advance(CUT_MS - DETECTED_MS)
    assert.equal(counters.lateErrors.slice(0, 3), [])
    assert.ok(a.node.stats().relay.relayedTotal > 1000, `${a.node.stats().relay.relayedTotal} calls were relayed`)
    assert.is(run.instances.size, 3 + (seed % 2))
    run.network.joinAll()
    run.clock.advance(5000)
    counters.stop()
    assert.equal(counters.lateErrors.slice(0, 3), [])
    assert.equal(counters.wrong(), [])
    const relayed = a.node.stats().relay.relayedTotal
    set(a, 'counter-0', '0', () => {})
    run.clock.advance(100)
    assert.is(a.node.stats().relay.relayedTotal, relayed, 'the direct link is used again')
    run.untilAgreed()
    run.close()
  })
}

for (const seed of [11, 12]) {
  test(`if the link of the relay breaks too, a possibly applied write is reported and not repeated (seed ${seed})`, () => {
    const run = cluster({ nodes: 4, seed, network: { maxDelayMs: 20 } })
    run.startAll()
    run.untilReady()
    run.clock.advance(6000)
    const instances = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2', 'jackdaw-3'].map((name) => run.instance(name)) as [
      Instance,
      Instance,
      Instance,
      Instance,
    ]
    const [a, b, c, d] = instances
    const counters = new CounterClients(run, a, keysOf(a, b.name))
    cutBetween(run, a, b, 'both')
    run.clock.advance(8000)
    for (let round = 0; round < 6; round++) {
      const relay = round % 2 === 0 ? c : d
      // Drop the responses of the primary or of the relay. Their requests have been executed.
      const [from, to] = run.random.next() < 0.5 ? [b, relay] : [relay, a]
      run.network.cut(from.host, to.host)
      run.clock.advance(5000)
      run.network.join(from.host, to.host)
      run.clock.advance(3000)
    }
    counters.expectNoErrors()
    run.clock.advance(5000)
    run.network.joinAll()
    run.clock.advance(3000)
    counters.stop()
    assert.ok((counters.answers.get('OUTCOME_UNKNOWN') ?? 0) > 0, 'links broke with increments in flight')
    assert.equal(counters.lateErrors.slice(0, 3), [])
    assert.equal(counters.wrong(), [])
    run.untilAgreed()
    run.close()
  })
}

/** Number of slots of `primary` that have no replica in sync. */
function slotsWithoutReplica(run: Cluster, primary: Instance): number {
  const others = [...run.instances.values()].filter((instance) => instance !== primary)
  let count = 0
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (!primary.node.internals.replication.isPrimary(slot)) continue
    if (!others.some(({ node }) => node.internals.replication.isInSync(slot))) count++
  }
  return count
}

test('an unreachable replica is replaced after 30 s, and is assigned again when the link heals', () => {
  const run = cluster({ nodes: 4, seed: 31 })
  run.startAll()
  run.untilReady()
  run.clock.advance(6000)
  const [a, b] = [run.instance('jackdaw-0'), run.instance('jackdaw-1')]
  // Enough for all slots, because a substitute is in sync with an empty slot at once.
  const keys = 1500
  let written = 0
  for (let i = 0; i < keys; i++) set(a, `key-${i}`, 'before', (error) => assert.is(error, null, `${written++}`))
  run.clock.advance(1000)
  cutBetween(run, a, b, 'both')
  run.clock.advance(20_000)
  assert.ok(
    slotsWithoutReplica(run, a) > SLOT_COUNT / 32 && slotsWithoutReplica(run, b) > SLOT_COUNT / 32,
    'slots that were replicated across the cut have no second copy',
  )
  assert.is(a.node.stats().replication.unreachableReplicas, 0)
  run.clock.advance(25_000)
  assert.equal([slotsWithoutReplica(run, a), slotsWithoutReplica(run, b)], [0, 0])
  assert.equal([a.node.stats().replication.unreachableReplicas, b.node.stats().replication.unreachableReplicas], [1, 1])
  for (let i = 0; i < keys; i++) set(a, `key-${i}`, 'during', (error) => assert.is(error, null, `${written++}`))
  run.clock.advance(1000)
  assert.is(written, 2 * keys)
  // Crash one of the two primaries, to check that the new replicas have all entries.
  run.kill('jackdaw-0')
  run.network.joinAll()
  run.start('jackdaw-0')
  run.untilReady()
  run.untilAgreed(90_000)
  let wrong = 0
  for (let i = 0; i < keys; i++) get(b, `key-${i}`, (_error, value) => value !== 'during' && wrong++)
  run.clock.advance(1000)
  assert.is(wrong, 0)
  run.close()
})

test('after a cut of more than 30 s heals, the temporary replicas are removed', () => {
  const run = cluster({ nodes: 3, seed: 32 })
  run.startAll()
  run.untilReady()
  run.clock.advance(6000)
  const [a, b] = [run.instance('jackdaw-0'), run.instance('jackdaw-1')]
  cutBetween(run, a, b, 'both')
  run.clock.advance(60_000)
  assert.equal([slotsWithoutReplica(run, a), slotsWithoutReplica(run, b)], [0, 0])
  run.network.joinAll()
  run.untilAgreed(60_000)
  run.clock.advance(15_000)
  let copies = 0
  for (const { node } of run.instances.values()) copies += node.stats().replication.inSyncSlots
  assert.is(copies, 2 * SLOT_COUNT, 'each slot has a primary and one replica')
  run.close()
})

test('a cut link between two members does not delay the failover of a third, and the new terms are quorum terms', () => {
  const run = cluster({ nodes: 4, seed: 33 })
  run.startAll()
  run.untilReady()
  run.clock.advance(6000)
  const [a, b, c] = [run.instance('jackdaw-0'), run.instance('jackdaw-1'), run.instance('jackdaw-2')]
  cutBetween(run, a, b, 'both')
  run.clock.advance(8000)
  const slots: number[] = []
  for (let slot = 0; slot < SLOT_COUNT; slot++) if (c.node.internals.replication.isPrimary(slot)) slots.push(slot)
  run.kill('jackdaw-2')
  const others = [...run.instances.values()]
  run.runUntil(
    () => a.node.internals.membership.members().some(({ name, state }) => name === c.name && state === 'dead'),
    10_000,
    'the death',
  )
  run.clock.advance(3000)
  const left = slots.filter((slot) => !others.some(({ node }) => node.internals.replication.executes(slot)))
  assert.is(left.length, 0)
  const minorityTerms = slots.filter(
    (slot) => !others.some(({ node }) => node.internals.replication.term(slot)?.hasQuorum),
  )
  assert.is(minorityTerms.length, 0)
  run.close()
})

test('commands on all keys are relayed around the cut too', () => {
  const run = cluster({ nodes: 3, seed: 34 })
  run.startAll()
  run.untilReady()
  run.clock.advance(6000)
  const [a, b] = [run.instance('jackdaw-0'), run.instance('jackdaw-1')]
  cutBetween(run, a, b, 'both')
  run.clock.advance(8000)
  const keys = Array.from({ length: 300 }, (_, i) => `key-${i}`)
  for (const key of keys) set(a, key, 'value', (error) => assert.is(error, null))
  run.clock.advance(500)
  let size = -1
  a.node.cache.size((error, count) => {
    assert.is(error, null)
    size = count ?? size
  })
  const scan = a.node.cache.scan({ prefix: Buffer.from('key-'), suffix: Buffer.alloc(0), after: null, values: false })
  const found = new Set<string>()
  let finished = false
  const next = (): void =>
    scan.next((error, page) => {
      assert.is(error, null)
      for (const entry of page?.entries ?? []) found.add(entry.keyBytes().toString())
      if (page?.done) finished = true
      else next()
    })
  next()
  run.runUntil(() => finished && size >= 0, 3000, 'all keys to be counted and listed')
  assert.equal([size, found.size], [keys.length, keys.length])
  run.close()
})

test.run()
