/** A member returns from an isolation during which it was declared dead. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Entry } from '../../src/model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { cluster, type Instance, set } from '../support/cluster.ts'
import { isBelieved } from './chaos/timeline.ts'

const test = suite('simulation: declared dead')

test('a copy that has missed writes is not in sync when its member meets the primary again', () => {
  for (const seed of [1, 2, 3]) {
    const run = cluster({ nodes: 3, seed, replicas: 2 })
    run.startAll()
    run.untilAgreed()
    run.clock.advance(20_000)
    const key = Buffer.from('key')
    const slot = slotOf(key)
    const members = [...run.instances.values()]
    const primary = members.find(({ node }) => node.internals.replication.isPrimary(slot)) as Instance
    const alone = members.find((member) => member !== primary) as Instance
    for (const { host } of members) {
      run.network.cut(alone.host, host)
      run.network.cut(host, alone.host)
    }
    set(primary, 'key', 'missed', () => {})
    run.runUntil(() => !isBelieved(alone, primary) && !isBelieved(primary, alone), 30_000, 'both to be declared dead')
    run.clock.advance(2000)
    run.network.joinAll()
    run.runUntil(() => isBelieved(alone, primary) && isBelieved(primary, alone), 30_000, 'both to meet', 1)
    run.clock.advance(1)
    const { replication, store } = alone.node.internals
    assert.ok(!replication.isInSync(slot) || store.peek(key, 0, key.length, new Entry()), `seed ${seed}`)
    run.close()
  }
})

test('the replicas that stood in for a member are released, however quickly it is in sync again', () => {
  // The returns are spread over a second, because primaries review their replicas once a second.
  for (let offsetMs = 0; offsetMs < 1000; offsetMs += 250) {
    const run = cluster({ nodes: 3, seed: 1, replicas: 1 })
    run.startAll()
    run.untilAgreed()
    run.clock.advance(6000)
    const members = [...run.instances.values()]
    const alone = run.instance('jackdaw-1')
    for (const { host } of members) {
      run.network.cut(alone.host, host)
      run.network.cut(host, alone.host)
    }
    run.clock.advance(45_000 + offsetMs)
    run.network.joinAll()
    run.clock.advance(30_000)
    const stats = members.map(({ node }) => node.stats().replication)
    const copies = stats.reduce((sum, { inSyncSlots }) => sum + inSyncSlots, 0)
    const outOfSync = stats.reduce((sum, { replicaSlotsOutOfSync }) => sum + replicaSlotsOutOfSync, 0)
    assert.equal({ copies, outOfSync }, { copies: 2 * SLOT_COUNT, outOfSync: 0 }, `offset ${offsetMs} ms`)
    run.close()
  }
})

test.run()
