/**
 * `partition=refuse`: two members never accept writes for one slot at once, and planned changes
 * fail no request.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom, sample } from '../../src/lib/random.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { LEASE_MS } from '../../src/replication/options.ts'
import { type Cluster, type ClusterOptions, cluster, type Instance, set } from '../support/cluster.ts'
import { rounds } from '../support/rounds.ts'
import { keysOf, Scene } from '../support/scene.ts'

const test = suite('simulation: one writer with partition=refuse')

const WATCH_MS = 10

/** A cluster that fails the test as soon as two members accept writes for one slot. */
function watched(options: ClusterOptions): Cluster {
  const run = cluster({ ...options, node: { partition: 'refuse', ...options.node } })
  const watch = (): void => {
    const awake = [...run.instances.values()].filter(({ clock }) => !clock.paused)
    for (let slot = 0; slot < SLOT_COUNT; slot += 4) {
      const writers = awake.filter(({ node }) => node.internals.replication.acceptsWrites(slot))
      if (writers.length > 1)
        assert.unreachable(`${writers.map(({ name }) => name)} write slot ${slot} at ${run.clock.now()} ms`)
    }
    run.clock.after(WATCH_MS, watch)
  }
  watch()
  return run
}

function started(options: ClusterOptions): Cluster {
  const run = watched(options)
  run.startAll()
  run.untilReady()
  run.clock.advance(2000)
  return run
}

function members(run: Cluster, ...ordinals: number[]): Instance[] {
  return ordinals.map((ordinal) => run.instance(run.platform.nameOf(ordinal)))
}

function split(run: Cluster, side: readonly Instance[]): void {
  for (const near of side) {
    for (const far of run.instances.values()) {
      if (side.includes(far)) continue
      run.network.cut(near.host, far.host)
      run.network.cut(far.host, near.host)
    }
  }
}

/** The distinct results of writes to 20 keys through a member. */
function results(run: Cluster, through: Instance | undefined): string[] {
  const codes: string[] = []
  for (let i = 0; i < 20; i++) set(through as Instance, `key-${i}`, 'value', (error) => codes.push(error?.code ?? 'ok'))
  run.runUntil(() => codes.length === 20, 10_000, 'all responses')
  return [...new Set(codes)]
}

/** Writes through all ready members until the test ends. Returns the list of errors. */
function keepWriting(run: Cluster): string[] {
  const errors: string[] = []
  let count = 0
  const write = (): void => {
    for (const instance of run.instances.values()) {
      if (!instance.node.ready().ok || instance.node.leaving) continue
      set(instance, `key-${count++ % 100}`, 'value', (error) => {
        if (error !== null) errors.push(`${error.code} at ${instance.name} after ${run.clock.now()} ms`)
      })
    }
    run.clock.after(40, write)
  }
  write()
  return errors
}

function scale(run: Cluster, to: number): void {
  const from = run.platform.replicas
  run.platform.scale(to)
  for (let ordinal = from; ordinal < to; ordinal++) run.start(run.platform.nameOf(ordinal))
  for (let ordinal = to; ordinal < from; ordinal++) run.stop(run.platform.nameOf(ordinal), () => {})
}

for (const nodes of [3, 5]) {
  test(`an isolated member of ${nodes} stores its last write within the lease, before the others store their first`, () => {
    const run = started({ nodes, seed: nodes })
    const [alone, other] = members(run, 0, 1) as [Instance, Instance]
    const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`)
    const key = keys.find((key) => alone.node.isPrimary(slotOf(Buffer.from(key)))) as string
    split(run, [alone])
    const cutMs = run.clock.now()
    const [small, large]: [number[], number[]] = [[], []]
    for (let i = 0; i < 300; i++) {
      set(alone, key, 'small', (error) => error === null && small.push(run.clock.now() - cutMs))
      set(other, key, 'large', (error) => error === null && large.push(run.clock.now() - cutMs))
      run.clock.advance(50)
    }
    assert.ok(small.length > 0 && Math.max(...small) < LEASE_MS, `the last write after ${Math.max(...small)} ms`)
    assert.ok(large.length > 0 && Math.min(...large) > LEASE_MS)
    run.close()
  })
}

test('a rolling update from `serve` to `refuse` finishes', () => {
  const node = { partition: 'serve' as 'serve' | 'refuse' }
  const scene = new Scene({ nodes: 3, seed: 1, node })
  node.partition = 'refuse'
  for (const { name } of scene.members) {
    scene.stopInOrder(name)
    scene.start(name)
    scene.untilReady()
  }
  scene.untilAgreed()
  assert.equal(results(scene, scene.instance('jackdaw-0')), ['ok'])
  scene.close()
})

test('two of five expected members refuse writes and take no quorum terms, and three accept writes', () => {
  const run = watched({ nodes: 5, seed: 1, node: { usesKubernetes: false } })
  const [first] = [run.start('jackdaw-0'), run.start('jackdaw-1')]
  run.untilReady()
  run.clock.advance(15_000)
  assert.equal(results(run, first), ['PARTITIONED'])
  for (let slot = 0; slot < SLOT_COUNT; slot++) assert.is(first.node.internals.replication.term(slot)?.hasQuorum, false)
  run.start('jackdaw-2')
  run.untilReady()
  run.clock.advance(2000)
  assert.equal(results(run, first), ['ok'])
  run.close()
})

test('a member that is declared dead while it still runs loses its lease before another one writes', () => {
  const run = started({ nodes: 3, seed: 2 })
  const [alone, other] = members(run, 0, 1) as [Instance, Instance]
  split(run, [alone])
  other.node.internals.membership.confirmGone(alone.name, alone.uid)
  run.clock.advance(3000)
  assert.equal(results(run, other), ['ok'])
  run.close()
})

test('a minority does not become a majority by scaling up while the others cannot hear of it', () => {
  const run = started({ nodes: 3, seed: 3 })
  const old = members(run, 0, 1)
  for (const { clock } of old) run.platform.disconnect(clock)
  split(run, old)
  run.clock.advance(10_000)
  scale(run, 5)
  split(run, old)
  run.clock.advance(40_000)
  assert.equal([results(run, old[0]), results(run, run.instance('jackdaw-2'))], [['ok'], ['PARTITIONED']])
  run.close()
})

test('a minority does not become a majority by scaling down while the others still run', () => {
  const run = started({ nodes: 5, seed: 4 })
  split(run, members(run, 0, 1))
  run.clock.advance(15_000)
  scale(run, 3)
  run.runUntil(() => run.instances.size === 3, 60_000, 'two members to stop')
  run.clock.advance(1000)
  // The new majority would wait for the copies of the third member.
  run.instance('jackdaw-0').node.cache.topology.forceFailover()
  run.clock.advance(15_000)
  assert.equal(
    [results(run, run.instance('jackdaw-0')), results(run, run.instance('jackdaw-2'))],
    [['ok'], ['PARTITIONED']],
  )
  run.close()
})

test('an isolated member does not write after all others were replaced by pods that it has not met', () => {
  const run = started({ nodes: 3, seed: 8 })
  const alone = run.instance('jackdaw-0')
  split(run, [alone])
  run.clock.advance(8000)
  for (const name of ['jackdaw-1', 'jackdaw-2']) {
    run.stop(name, () => {
      run.start(name)
      split(run, [alone])
    })
    run.clock.advance(7000)
  }
  assert.equal([results(run, alone), results(run, run.instance('jackdaw-1'))], [['PARTITIONED'], ['ok']])
  run.close()
})

test('the last of three members accepts writes again when the pods of the crashed ones are deleted', () => {
  const run = started({ nodes: 3, seed: 5 })
  for (const name of ['jackdaw-1', 'jackdaw-2']) run.kill(name, true)
  run.clock.advance(15_000)
  assert.equal(results(run, run.instance('jackdaw-0')), ['PARTITIONED'])
  for (const name of ['jackdaw-1', 'jackdaw-2']) run.platform.deleted(name)
  run.clock.advance(2000)
  assert.equal(results(run, run.instance('jackdaw-0')), ['ok'])
  run.close()
})

for (const nodes of [2, 3, 4]) {
  test(`the start and a rolling update of ${nodes} members fail no write`, () => {
    const run = watched({ nodes, seed: nodes })
    const errors = keepWriting(run)
    run.startAll()
    run.untilReady()
    let isRolled = false
    run.roll(() => {
      isRolled = true
    })
    run.runUntil(() => isRolled, 120_000, 'the update', 100)
    assert.equal(errors, [])
    run.close()
  })
}

test('one of two members keeps writing while the other one has stopped in order', () => {
  const run = started({ nodes: 2, seed: 7, node: { usesKubernetes: false } })
  const errors = keepWriting(run)
  run.stop('jackdaw-1', () => {})
  run.clock.advance(20_000)
  run.start('jackdaw-1')
  run.untilReady()
  assert.equal(errors, [])
  run.close()
})

test('scaling from one member to five and back fails no write, also if the new pods start slowly', () => {
  const run = started({ nodes: 1, seed: 6 })
  const errors = keepWriting(run)
  run.platform.scale(5)
  run.clock.advance(20_000)
  for (const ordinal of [1, 2, 3, 4])
    run.platform.create(run.platform.nameOf(ordinal), `pod-${ordinal}`, '10.9.9.9:7946')
  run.clock.advance(8000)
  for (const ordinal of [1, 2, 3, 4]) run.start(run.platform.nameOf(ordinal))
  run.untilReady()
  run.clock.advance(8000)
  scale(run, 1)
  run.runUntil(() => run.instances.size === 1, 60_000, 'four members to stop', 100)
  run.clock.advance(6000)
  assert.equal(errors, [])
  run.close()
})

/** One random change of the network or of a member. */
function disturb(run: Cluster, random: SeededRandom): void {
  const all = [...run.instances.values()]
  const [one, other] = sample(random, all, 2) as [Instance, Instance]
  const others = all.filter((instance) => instance !== one)
  const isIdle = all.every((instance) => !run.isStopping(instance) && !instance.clock.paused)
  const changes = [
    () => split(run, sample(random, all, 1 + randomBelow(random, 2))),
    () => run.network.cut(one.host, other.host),
    () => others.map(({ host }) => run.network.cut(host, one.host)),
    () => others.map(({ host }) => run.network.cut(one.host, host)),
    () => others.map(({ host }) => run.network.blockStreams(host, one.host)),
    () => run.network.join(one.host, other.host),
    () => run.network.joinAll(),
    () => run.network.joinAll(),
    () => {
      if (!isIdle) return
      one.clock.pause()
      run.clock.after(random.next() * 5000, () => one.clock.resume())
    },
    () => {
      if (!isIdle) return
      run.kill(one.name, random.next() < 0.5)
      run.start(one.name, random.next() < 0.5 ? { inPlaceOf: one } : {})
    },
    () => isIdle && run.stop(one.name, () => run.start(one.name)),
    () => isIdle && scale(run, 3 + randomBelow(random, 3)),
  ]
  changes[randomBelow(random, changes.length)]?.()
}

for (let seed = 1; seed <= rounds(3, 30); seed++) {
  test(`random cuts, pauses, restarts and scaling leave one writer, and all write again afterwards (seed ${seed})`, () => {
    const random = new SeededRandom(seed)
    const run = started({ nodes: 3 + (seed % 3), seed })
    for (let i = 0; i < 16; i++) {
      disturb(run, random)
      run.clock.advance(random.next() ** 2 * 8000)
    }
    run.network.joinAll()
    run.runUntil(() => ![...run.instances.values()].some((instance) => run.isStopping(instance)), 60_000, 'the stops')
    run.untilReady()
    run.untilAgreed(90_000)
    run.clock.advance(3000)
    for (const instance of run.instances.values()) assert.equal(results(run, instance), ['ok'])
    run.close()
  })
}

test('new pods do not start empty while the pod with the entries runs and is cut off', () => {
  const scene = new Scene({ nodes: 1, seed: 1, node: { partition: 'refuse' } })
  const [first, keys] = [scene.instance('jackdaw-0'), keysOf('key-', 100)]
  scene.setAll(first, keys, 'kept')
  scene.platform.scale(3)
  for (const name of ['jackdaw-1', 'jackdaw-2']) scene.start(name)
  scene.cutOff([first], 50_000)
  scene.heal()
  assert.equal(scene.read(first, keys), ['kept'])
  scene.close()
})

test.run()
