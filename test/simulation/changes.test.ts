/**
 * Key changes: each member is notified of each change once, regardless of which member is the
 * primary and which one the client uses.
 */
import '../support/few-slots.ts'
import { mock } from 'node:test'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode, Op } from '../../src/cache/operation.ts'
import { slotOf } from '../../src/model/slot.ts'
import { ClusterMembers } from '../../src/node/cluster-members.ts'
import { MAX_BACKLOG_BYTES } from '../../src/replication/options.ts'
import { type Cluster, cluster, type Instance, set } from '../support/cluster.ts'
import { deleteOf, operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: changes')

/** Collects `key event`, and `reset`. */
function observe(instance: Instance): string[] {
  const events: string[] = []
  instance.clock.run(() =>
    instance.node.cache.cluster.observe(
      {
        changed: (key, _database, { notifications }) => events.push(`${key} ${notifications.map(({ name }) => name)}`),
        invalidated: (prefix) => events.push(`${prefix}* invalidated`),
        reset: () => events.push('reset'),
      },
      () => events.push('ready'),
    ),
  )
  return events
}

function started(nodes: number): { run: Cluster; instances: Instance[] } {
  const run = cluster({ nodes, seed: 1, node: { maxMemoryBytes: 64 * 1024 * 1024 } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  return { run, instances: [...run.instances.values()] }
}

test('each member is notified of each change once', () => {
  const { run, instances } = started(3)
  const events = instances.map(observe)
  run.clock.advance(300)
  assert.equal(events, [['ready'], ['ready'], ['ready']])
  const expected: string[] = ['ready']
  for (let i = 0; i < 60; i++) {
    const { cache } = (instances[i % 3] as Instance).node
    cache.execute(setOf(`key-${i}`, '1'), () => {})
    cache.execute(operationOf(Op.Increment, `key-${i}`, '1'), () => {})
    expected.push(`key-${i} set`, `key-${i} incrby`)
  }
  run.clock.advance(500)
  for (let i = 0; i < 60; i++) {
    ;(instances[(i + 1) % 3] as Instance).node.cache.execute(deleteOf(`key-${i}`), () => {})
    expected.push(`key-${i} del`)
  }
  run.clock.advance(5000)
  for (const list of events) assert.equal(list.toSorted(), expected.toSorted())
  run.close()
})

test('a stopped and a crashed member cause resets, and later changes are reported', () => {
  const { run, instances } = started(3)
  const [first] = instances as [Instance]
  const events = observe(first)
  run.clock.advance(300)
  let stopped = false
  run.stop('jackdaw-2', () => {
    stopped = true
  })
  run.runUntil(() => stopped, 60_000, 'the stop')
  assert.ok(events.includes('reset'))
  events.length = 0
  run.clock.advance(10_000)
  assert.equal(events, [])
  run.kill('jackdaw-1')
  run.clock.advance(20_000)
  assert.ok(events.includes('reset'))
  run.start('jackdaw-1')
  run.untilReady()
  run.clock.advance(20_000)
  events.length = 0
  for (const instance of run.instances.values()) set(instance, `after-${instance.name}`, 'v', () => {})
  run.clock.advance(1000)
  assert.equal(events.toSorted(), ['after-jackdaw-0 set', 'after-jackdaw-1 set'])
  run.close()
})

test('the end of an entry that expires during a failover is reported once', () => {
  const run = cluster({ nodes: 3, seed: 1, replicas: 2, network: { maxDelayMs: 60 } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  const observer = run.instance('jackdaw-0')
  const events = observe(observer)
  run.clock.advance(1000)
  for (let i = 0; i < 100; i++)
    observer.node.cache.execute(setOf(`k${i}`, 'v', { expiry: ExpiryMode.In, expiryMs: 1000 }), () => {})
  run.clock.advance(500)
  run.kill('jackdaw-2')
  run.clock.advance(20_000)
  const expired = events.filter((event) => event.endsWith('expired'))
  assert.equal([expired.length, new Set(expired).size], [100, 100])
  run.close()
})

test('a primary that counts as gone causes a reset, even if its stream works', () => {
  const { run } = started(2)
  const events = observe(run.instance('jackdaw-0'))
  run.clock.advance(300)
  // At the end of a partition, a stream can work again before gossip has revived its member.
  const gone = mock.method(ClusterMembers.prototype, 'isGone', (name: string) => name === 'jackdaw-1')
  run.clock.advance(1000)
  gone.mock.restore()
  run.close()
  assert.ok(events.includes('reset'))
})

test('a stream that has lost messages causes a reset', () => {
  const { run, instances } = started(2)
  const [primary, observer] = instances as [Instance, Instance]
  const events = observe(observer)
  run.clock.advance(300)
  const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`)
  const [lost, large] = keys.filter((key) =>
    primary.node.internals.replication.isPrimary(slotOf(Buffer.from(key))),
  ) as [string, string]
  // Larger writes would wait for the replica.
  const value = 'v'.repeat(30_000)
  primary.clock.run(() => {
    for (let bytes = 0; bytes < 2 * MAX_BACKLOG_BYTES; bytes += value.length) {
      set(primary, large, value, (error) => assert.is(error, null))
      if (bytes === 1000 * value.length) set(primary, lost, 'v', () => {})
    }
  })
  run.clock.advance(500)
  assert.not.ok(events.includes(`${lost} set`))
  assert.ok(events.includes('reset'))
  run.close()
})

test.run()
