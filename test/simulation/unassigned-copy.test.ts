/**
 * A former replica cannot delete its copy, because it cannot reach the primary. The copy keeps old
 * values of keys that are overwritten and expire meanwhile. It is emptied when the member becomes a
 * replica again.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode } from '../../src/cache/operation.ts'
import { slotOf } from '../../src/model/slot.ts'
import { Ring } from '../../src/placement/ring.ts'
import { cluster, get, set } from '../support/cluster.ts'
import { setOf } from '../support/operations.ts'

const test = suite('simulation: an unassigned copy')

const PRIMARY = 'jackdaw-0'
const REPLICA = 'jackdaw-1'
const THIRD = 'jackdaw-2'
const RING = Ring.of([PRIMARY, REPLICA, THIRD])

const KEYS = Array.from({ length: 300 }, (_, i) => `k${i}`).filter((key) => {
  const slot = slotOf(Buffer.from(key))
  return RING.at(slot, 0) === PRIMARY && RING.at(slot, 1) === REPLICA
})
const SLOTS = KEYS.map((key) => slotOf(Buffer.from(key)))

test('keys that expired while a copy could not be deleted do not return from that copy', () => {
  const run = cluster({ nodes: 3, seed: 1, replicas: 1 })
  run.startAll()
  run.untilReady()
  const [primary, third] = [run.instance(PRIMARY), run.instance(THIRD)]
  for (const key of KEYS) set(primary, key, 'before', (error) => assert.is(error, null))
  run.clock.advance(2000)
  run.kill(REPLICA)
  const isInSync = (name: string): boolean =>
    SLOTS.every((slot) => run.instance(name).node.internals.replication.isInSync(slot))
  run.runUntil(() => isInSync(THIRD), 60_000, 'the third to have copies', 100)
  run.clock.advance(3000)
  run.start(REPLICA)
  run.runUntil(() => isInSync(REPLICA), 60_000, 'the assigned replica to be in sync', 1)
  run.network.cut(primary.host, third.host)
  run.network.cut(third.host, primary.host)
  run.clock.advance(14_000)
  for (const key of KEYS)
    primary.node.cache.execute(setOf(key, 'brief', { expiry: ExpiryMode.In, expiryMs: 5000 }), (error, _) =>
      assert.is(error, null),
    )
  run.clock.advance(7000)
  assert.is(primary.node.stats().store.expiring, 0)
  assert.is(
    third.node.internals.store.slotEntries(SLOTS[0] as number),
    SLOTS.filter((slot) => slot === SLOTS[0]).length,
  )
  run.kill(REPLICA)
  run.network.joinAll()
  run.clock.advance(60_000)
  const returned: string[] = []
  for (const key of KEYS) get(primary, key, (_error, value) => value !== undefined && returned.push(`${key}=${value}`))
  run.clock.advance(1000)
  assert.equal(returned, [])
  run.close()
})

test.run()
