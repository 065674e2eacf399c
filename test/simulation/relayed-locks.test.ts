/** Transactions over several slots whose locks go through a relay, which has transactions too. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../src/model/slot.ts'
import { cluster, type Instance } from '../support/cluster.ts'
import { askTransaction, setOf } from '../support/operations.ts'

const test = suite('simulation: relayed locks')

const KEYS = Array.from({ length: 100 }, (_, i) => `k${i}`)

test('a primary does not take the lock of a relayed transaction for one of the relay', () => {
  const run = cluster({ nodes: 3, seed: 1 })
  run.startAll()
  run.untilAgreed()
  const [caller, relay, primary] = [...run.instances.values()] as [Instance, Instance, Instance]
  run.network.cut(caller.host, primary.host)
  run.network.cut(primary.host, caller.host)
  run.clock.advance(5000)
  const keysOf = ({ node }: Instance): string[] =>
    KEYS.filter((key) => node.internals.replication.isPrimary(slotOf(Buffer.from(key))))
  const begin = (by: Instance, i: number): unknown =>
    askTransaction(
      by.node.cache,
      [primary, relay].map((owner) => setOf(keysOf(owner)[i] as string, 'v')),
    )
  // Both members have the same numbers. One of these delays makes their locks overlap.
  for (let delayMs = 0; delayMs < 10; delayMs++) {
    begin(caller, 0)
    run.clock.advance(delayMs / 2)
    begin(relay, 1)
    run.clock.advance(2000)
    assert.not(primary.node.internals.replication.hasLockedSlots)
  }
  run.close()
})

test.run()
