/** Replication statistics stay correct while members join, leave or are unreachable. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { cluster, get, set } from '../support/cluster.ts'

const test = suite('simulation: replication statistics')

test('the lag of a replica that has never acknowledged anything counts from its join', () => {
  const run = cluster({ nodes: 3, seed: 4, replicas: 1 })
  const a = run.start('jackdaw-0')
  run.start('jackdaw-2')
  run.clock.advance(3000)
  const nextHost = '10.0.0.3'
  run.network.cut(a.host, nextHost)
  run.network.cut(nextHost, a.host)
  assert.is(run.start('jackdaw-1').host, nextHost)
  run.clock.advance(6000)
  for (let i = 0; i < 500; i++) set(a, `key-${i}`, 'v'.repeat(500), () => {})
  run.clock.advance(10_000)
  const { backlogBytes, lagSeconds } = a.node.stats().replication
  assert.ok(backlogBytes > 50_000, `${backlogBytes} bytes wait`)
  assert.ok(lagSeconds > 10 && lagSeconds < 17, `${lagSeconds} s`)
  const replica = a.node.internals.replication.replicationInfo.replicas().find(({ name }) => name === 'jackdaw-1')
  assert.ok((replica?.lagMs ?? 0) > 10_000, `${replica?.lagMs} ms`)
  run.close()
})

test('snapshot counters do not decrease when the receiver crashes', () => {
  const run = cluster({ nodes: 3, seed: 5, replicas: 1 })
  run.startAll()
  run.untilReady()
  for (let i = 0; i < 300; i++) set(run.instance('jackdaw-0'), `key-${i}`, 'v'.repeat(100), () => {})
  run.clock.advance(1000)
  run.kill('jackdaw-2')
  run.clock.advance(8000)
  run.start('jackdaw-2')
  run.untilReady()
  run.clock.advance(8000)
  const sent = (): number[] =>
    ['jackdaw-0', 'jackdaw-1'].flatMap((name) => {
      const { snapshotBytesTotal, snapshotEntriesTotal } = run.instance(name).node.stats().replication
      return [snapshotBytesTotal, snapshotEntriesTotal]
    })
  const before = sent()
  assert.ok(before.every((total) => total > 0))
  run.kill('jackdaw-2')
  run.clock.advance(8000)
  const after = sent()
  for (const [i, total] of before.entries())
    assert.ok((after[i] as number) >= total, `${before} before, ${after} after`)
  run.close()
})

test('slots that a minority has lost count as found after the partition, and those of crashed members stay lost', () => {
  const run = cluster({ nodes: 5, seed: 6, replicas: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(8000)
  const names = [...run.instances.keys()]
  for (const near of names.slice(0, 2)) {
    for (const far of names.slice(2)) {
      run.network.cut(run.instance(near).host, run.instance(far).host)
      run.network.cut(run.instance(far).host, run.instance(near).host)
    }
  }
  const total = (counter: 'slotsLostTotal' | 'slotsFoundTotal', of = [...run.instances.keys()]): number =>
    of.reduce((sum, name) => sum + run.instance(name).node.stats().replication[counter], 0)
  run.clock.advance(20_000)
  const lostInPartition = total('slotsLostTotal')
  const lostByMinority = total('slotsLostTotal', names.slice(0, 2))
  assert.ok(lostByMinority > SLOT_COUNT / 16, `${lostByMinority} slots had all copies on the other side`)
  assert.is(total('slotsFoundTotal'), 0)
  run.network.joinAll()
  run.clock.advance(60_000)
  assert.equal([total('slotsLostTotal'), total('slotsFoundTotal')], [lostInPartition, lostByMinority])
  // These members crash and restart empty.
  for (const name of names.slice(0, 2)) run.kill(name)
  run.clock.advance(20_000)
  assert.ok(total('slotsLostTotal') > SLOT_COUNT / 32, `${total('slotsLostTotal')} lost according to the survivors`)
  const found = total('slotsFoundTotal')
  for (const name of names.slice(0, 2)) run.start(name)
  run.clock.advance(20_000)
  assert.is(total('slotsFoundTotal'), found)
  run.close()
})

test('slots that fail over to an incomplete copy count as lost, and others do not', () => {
  const run = cluster({ nodes: 3, seed: 11, replicas: 1 })
  run.startAll()
  run.untilReady()
  const keys = Array.from({ length: 80 }, (_, i) => `key-${i}`)
  for (const key of keys) set(run.instance('jackdaw-0'), key, 'v', () => {})
  run.clock.advance(8000)
  let gone = false
  run.stop('jackdaw-1', () => {
    gone = true
  })
  run.runUntil(() => gone, 60_000, 'the end of jackdaw-1')
  run.kill('jackdaw-2')
  run.clock.advance(15_000)
  const emptied = new Set<number>()
  for (const key of keys)
    get(run.instance('jackdaw-0'), key, (_error, value) => value ?? emptied.add(slotOf(Buffer.from(key))))
  run.clock.advance(1000)
  const missing = emptied.size
  const lost = run.instance('jackdaw-0').node.stats().replication.slotsLostTotal
  assert.ok(missing > 0, 'some keys had their only copy in sync at jackdaw-2')
  assert.ok(lost >= missing && lost < 0.48 * SLOT_COUNT, `${lost} slots lost, ${missing} of them with keys`)
  run.close()
})

test.run()
