/**
 * The link to the target of a transfer is cut while the transfer record is in flight. The old
 * primary learns through a third member that the target has not read the record, and takes the
 * slots back. They are therefore available before the link heals.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Replicas } from '../../src/replication/replicas/replicas.ts'
import { cluster } from '../support/cluster.ts'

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

test.run()
