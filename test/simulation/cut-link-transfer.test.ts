/**
 * The link to the target of a transfer is cut while the transfer record is in flight. The old
 * primary learns through a third member that the target has not read the record, and takes the
 * slots back. They are therefore available before the link heals.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TRANSFER_SYNC_MS } from '../../src/replication/options.ts'
import { InSyncSets } from '../../src/replication/replicas/in-sync-sets.ts'
import { Replicas } from '../../src/replication/replicas/replicas.ts'
import { cluster, type Instance, set } from '../support/cluster.ts'
import { keysOf, partOf, Scene } from '../support/scene.ts'

const test = suite('simulation: a cut link during a transfer')

test('slots transferred over a cut link are taken back within seconds, through a third member', () => {
  const run = cluster({ nodes: 3, seed: 1, replicas: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(2000)
  run.kill('jackdaw-2')
  run.clock.advance(3000)
  run.start('jackdaw-2')
  const [source, target] = [run.instance('jackdaw-0'), run.instance('jackdaw-2')]
  const migrating = (): number => source.node.stats().replication.migratingSlots
  const { writeTransfer } = Replicas.prototype
  Replicas.prototype.writeTransfer = function (number, term, slots): void {
    // The third member transfers slots too.
    if (migrating() > 0) {
      run.network.cut(source.host, target.host)
      run.network.cut(target.host, source.host)
    }
    writeTransfer.call(this, number, term, slots)
  }
  try {
    run.runUntil(() => migrating() > 0, 30_000, 'slots to be transferred', 1)
  } finally {
    Replicas.prototype.writeTransfer = writeTransfer
  }
  const transferred = migrating()
  run.clock.advance(8000)
  assert.is(target.node.internals.membership.member(source.name)?.state, 'alive')
  assert.is(migrating(), 0, `of ${transferred}`)
  run.network.joinAll()
  run.untilAgreed(60_000)
  run.close()
})

test('if the old primary crashes instead, the furthest copy takes over, and not the target', () => {
  for (const partition of ['serve', 'refuse'] as const) {
    const run = new Scene({ nodes: 3, seed: 1, replicas: 2, node: { partition } })
    const [source, survivor] = run.members as [Instance, Instance]
    const keys = keysOf('key-', 300).filter((key) => partOf(source, key) === 'primary')
    run.setAll(source, keys, 'old')
    run.calm()
    const { mayTransfer } = InSyncSets.prototype
    // The target misses the last writes and the transfer record. The third member gets both.
    InSyncSets.prototype.mayTransfer = function (slot, sender): boolean {
      InSyncSets.prototype.mayTransfer = mayTransfer
      run.network.cut(source.host, run.instance(sender.peer.name).host)
      for (const key of keys) set(source, key, 'new', () => {})
      run.clock.after(TRANSFER_SYNC_MS + 20, () => run.kill(source.name))
      return mayTransfer.call(this, slot, sender)
    }
    source.node.internals.replication.leave()
    run.clock.advance(15_000)
    assert.equal([run.members.length, run.read(survivor, keys)], [2, ['new']], partition)
    run.close()
  }
})

test.run()
