/**
 * INVALIDATE in a cluster: when it is answered, no member serves an older value of the keys. A
 * member that it did not reach follows when it is back, however long that takes.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { InvalidationResult, KeyGroup } from '../../src/cache/cache.ts'
import { Op } from '../../src/cache/operation.ts'
import { tagList } from '../../src/model/tags.ts'
import { type Cluster, cluster, get, type Instance } from '../support/cluster.ts'
import { operationOf, setOf } from '../support/operations.ts'
import { PipelineScene } from '../support/pipeline-scene.ts'

const test = suite('simulation: invalidation')

const KEYS = 60

interface WriteOptions {
  readonly instances?: readonly Instance[]
  /** Default: the prefix. */
  readonly tag?: string
  readonly code?: Op
  readonly keys?: number
}

function write(run: Cluster, prefix: string, value: string, options: WriteOptions = {}): void {
  const { instances = [...run.instances.values()], tag = prefix, code, keys = KEYS } = options
  let open = keys
  for (let i = 0; i < keys; i++) {
    const operation = setOf(`${prefix}${i}`, value).setTags(tagList([Buffer.from(tag)]))
    operation.code = code ?? operation.code
    instances[i % instances.length]?.node.cache.execute(operation, (error, _) => {
      assert.is(error, null)
      open--
    })
  }
  run.runUntil(() => open === 0, 5000, `the keys ${prefix} to be written`)
}

/** The values of the keys, as all members return them. */
function read(run: Cluster, prefix: string): string[] {
  const found = new Set<string>()
  let open = 0
  for (const instance of run.instances.values()) {
    for (let i = 0; i < KEYS; i++) {
      open++
      get(instance, `${prefix}${i}`, (error, value) => {
        assert.is(error, null)
        found.add(value ?? 'nothing')
        open--
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, `the keys ${prefix} to be read`)
  return [...found]
}

function invalidate(run: Cluster, instance: Instance, group: KeyGroup): InvalidationResult {
  let result: InvalidationResult | null = null
  instance.node.cache.invalidate(group, (error, answer) => {
    assert.is(error, null)
    result = answer
  })
  run.runUntil(() => result !== null, 5000, 'the invalidation to be answered')
  return result as unknown as InvalidationResult
}

function count(run: Cluster, instance: Instance, group: KeyGroup): number {
  let keys = -1
  instance.node.cache.count(group, (error, answer) => {
    assert.is(error, null)
    keys = answer ?? keys
  })
  run.runUntil(() => keys >= 0, 5000, 'the keys to be counted')
  return keys
}

function cutOffFirst(run: Cluster): [Instance, Instance, Instance] {
  const [alone, ...others] = [...run.instances.values()] as [Instance, Instance, Instance]
  for (const other of others) {
    run.network.cut(alone.host, other.host)
    run.network.cut(other.host, alone.host)
  }
  return [alone, ...others]
}

function started(): Cluster {
  const run = cluster({ nodes: 3, seed: 4 })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  return run
}

const GROUPS = {
  prefix: (name: string): KeyGroup => Buffer.from(name),
  tag: (name: string): KeyGroup => ({ tags: [Buffer.from(name)] }),
}

test('copies are not compared between the end of an entry and its tombstone', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilReady()
  write(run, 'user:1:', 'old')
  const [first] = [...run.instances.values()] as [Instance]
  const { replication, store } = first.node.internals
  const advanceTo = (phaseMs: number): void => run.clock.advance((phaseMs + 500 - (first.clock.now() % 500)) % 500)
  // After a sweep, and before the next comparison.
  advanceTo(401)
  invalidate(run, first, GROUPS.tag('user:1:'))
  advanceTo(495)
  store.sweep(first.node.cache.nowMs, 10 * KEYS, (slot) => replication.isPrimary(slot))
  replication.tick()
  run.clock.advance(5000)
  for (const { node } of run.instances.values()) assert.is(node.stats().replication.differedTotal, 0)
  run.close()
})

for (const [by, group] of Object.entries(GROUPS)) {
  test(`${by}: an invalidation hides the older values at all members, and nothing else`, () => {
    const run = cluster({ nodes: 3, seed: 1, network: { loss: 0.02, maxDelayMs: 3 } })
    run.startAll()
    run.untilReady()
    const [first, second] = [...run.instances.values()] as [Instance, Instance]
    for (const prefix of ['user:1:', 'user:2:']) write(run, prefix, 'old')
    assert.is(count(run, first, group('user:1:')), KEYS)
    const snapshots = (): number =>
      [...run.instances.values()].reduce((sum, { node }) => sum + node.stats().replication.differedTotal, 0)
    const before = snapshots()
    for (let round = 0; round < 3; round++) {
      assert.equal(invalidate(run, second, group('user:1:')).unreached, [])
      assert.equal(read(run, 'user:1:'), ['nothing'])
      write(run, 'user:1:', `new ${round}`)
      assert.equal(read(run, 'user:1:'), [`new ${round}`], 'what is written afterwards stays')
    }
    assert.equal(read(run, 'user:2:'), ['old'])
    assert.is(count(run, first, group('user:1:')), KEYS)
    run.clock.advance(60_000)
    assert.is(snapshots(), before, 'no copy is taken for a different one')
    run.close()
  })

  for (const [why, tombstoneMs, cutMs] of [
    ['for a moment', 900_000, 500],
    ['until its slots have other owners', 900_000, 15_000],
    ['for longer than the rule exists', 5000, 30_000],
  ] as const) {
    test(`${by}: a member that was cut off ${why} brings no invalidated value back`, () => {
      const run = cluster({ nodes: 3, seed: 2, node: { tombstoneMs } })
      run.startAll()
      run.untilReady()
      write(run, 'user:1:', 'old')
      write(run, 'user:2:', 'kept')
      run.clock.advance(2000)
      const [alone, ...others] = cutOffFirst(run)
      run.clock.advance(100)
      assert.equal(invalidate(run, others[0] as Instance, group('user:1:')).unreached, [alone.name])
      run.clock.advance(cutMs)
      run.network.joinAll()
      run.untilAgreed(90_000)
      assert.equal(read(run, 'user:1:'), ['nothing'])
      if (cutMs < tombstoneMs) assert.equal(read(run, 'user:2:'), ['kept'])
      run.close()
    })
  }

  test(`${by}: a member that crashes after the invalidation brings nothing back, and neither do its replicas`, () => {
    const run = cluster({ nodes: 3, seed: 3 })
    run.startAll()
    run.untilReady()
    write(run, 'user:1:', 'old')
    const [first, , last] = [...run.instances.values()] as [Instance, Instance, Instance]
    invalidate(run, first, group('user:1:'))
    run.kill(last.name)
    run.clock.advance(5000)
    run.start(last.name)
    run.untilReady()
    assert.equal(read(run, 'user:1:'), ['nothing'])
    run.close()
  })
}

test('prefix: appends during an invalidation keep no old value', () => {
  const run = started()
  const instances = [...run.instances.values()]
  write(run, 'k', 'old')
  for (let ms = 0; ms < 30; ms++) {
    run.clock.after(ms, () => {
      for (let i = 0; i < KEYS; i++)
        instances[i % 3]?.node.cache.execute(operationOf(Op.Append, `k${i}`, '+'), () => {})
    })
  }
  invalidate(run, instances[0] as Instance, GROUPS.prefix('k'))
  assert.not.match(read(run, 'k').join(), 'old')
  run.close()
})

test('prefix: background comparisons and reports remove no hidden entries, because that would pause the member', () => {
  const run = started()
  const [first, second, slow] = [...run.instances.values()] as [Instance, Instance, Instance]
  write(run, 'many', 'v', { keys: 1500 })
  let isSweeping = false
  for (const instance of [first, second, slow]) {
    const { store } = instance.node.internals
    const sweep = store.sweep.bind(store)
    store.sweep = (...args) => isSweeping && instance !== slow && sweep(...args)
  }
  invalidate(run, first, GROUPS.prefix('many'))
  const hidden = slow.node.stats().store.entries
  first.node.cache.topology.report(false, () => {})
  run.clock.advance(2000)
  isSweeping = true
  run.clock.advance(1500)
  assert.is(slow.node.stats().store.entries, hidden)
  run.clock.advance(5000)
  assert.ok(slow.node.stats().store.entries < hidden, 'the comparisons continue')
  run.close()
})

test('tag: a value that the invalidated one had replaced does not return from a member that was cut off', () => {
  const run = started()
  write(run, 'k', 'first', { tag: 'other' })
  run.clock.advance(2000)
  const [, ...instances] = cutOffFirst(run)
  run.clock.advance(10_000)
  write(run, 'k', 'second', { instances })
  invalidate(run, instances[0], GROUPS.tag('k'))
  run.clock.advance(2000)
  run.network.joinAll()
  run.untilAgreed(90_000)
  assert.equal(read(run, 'k'), ['nothing'])
  run.close()
})

test('tag: a rule of the smaller side also covers values that the other side has changed since', () => {
  const run = started()
  write(run, 'k', 'old')
  run.clock.advance(2000)
  const [alone, ...instances] = cutOffFirst(run)
  run.clock.advance(10_000)
  invalidate(run, alone, GROUPS.tag('k'))
  run.clock.advance(2000)
  write(run, 'k', '+', { instances, code: Op.Append })
  run.network.joinAll()
  run.untilAgreed(90_000)
  assert.equal(read(run, 'k'), ['nothing'])
  run.close()
})

test('tag: observers hear of each key once, or get a reset if the members take too long', () => {
  const run = started()
  const instances = [...run.instances.values()] as [Instance, Instance, Instance]
  write(run, 'few', 'v')
  write(run, 'many', 'v', { keys: 1500 })
  const told: string[] = []
  const listener = { changed: (key: string) => told.push(key), invalidated: () => {}, reset: () => told.push('reset') }
  instances[0].node.cache.cluster.observe(listener, () => {})
  run.clock.advance(2000)
  told.length = 0
  invalidate(run, instances[1], GROUPS.tag('few'))
  run.clock.advance(2000)
  assert.equal(told.sort(), Array.from({ length: KEYS }, (_, i) => `few${i}`).sort())
  instances[2].node.internals.store.sweep = () => false
  invalidate(run, instances[1], GROUPS.tag('many'))
  for (const ms of [1000, 3000]) {
    run.clock.advance(ms)
    assert.is(told.filter((key) => key === 'reset').length, 1)
  }
  run.close()
})

test('tag: a key that comes from another database is subject only to later invalidations', () => {
  for (const move of ['MOVE k 1', 'COPY k k DB 1']) {
    const scene = new PipelineScene('cache')
    const ask = (...commands: string[]) => scene.ask(scene.connect(scene.membersFor('k')[1]), commands).at(-1)
    ask('SET k v TAGS 1 t')
    ask('SELECT 1', 'INVALIDATE TAG t')
    assert.is(ask(move), ':1')
    assert.is(ask('SELECT 1', 'GET k'), '$1 v')
    ask('SELECT 1', 'INVALIDATE TAG t')
    assert.is(ask('SELECT 1', 'EXISTS k'), ':0')
    scene.run.close()
  }
})

test('a store that has just lost its majority does not confirm an invalidation, unlike after one crash', () => {
  for (const [killed, expected] of [
    [1, null],
    [2, 'NOT_CONFIRMED'],
  ] as const) {
    const run = cluster({ nodes: 3, seed: 1, replicas: 2, node: { partition: 'refuse' } })
    run.startAll()
    run.untilReady()
    run.clock.advance(5000)
    for (let i = 1; i <= killed; i++) run.kill(`jackdaw-${i}`)
    const codes: unknown[] = []
    run
      .instance('jackdaw-0')
      .node.cache.invalidate(GROUPS.tag('k'), (error, _result) => void codes.push(error?.code ?? null))
    run.runUntil(() => codes.length > 0, 10_000, 'the answer')
    assert.equal(codes, [expected])
    run.close()
  }
})

test.run()
