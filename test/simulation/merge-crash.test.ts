/**
 * After a partition, a deposed primary merges its copy into an owner that crashes before it has
 * replicated the entries. The deposed primary still has its copy, and merges it into the next
 * owner.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../src/model/slot.ts'
import { Ring } from '../../src/placement/ring.ts'
import { cluster, get, set } from '../support/cluster.ts'

const test = suite('simulation: merge into an owner that crashes')

const NAMES = Array.from({ length: 5 }, (_, i) => `jackdaw-${i}`)
const ALONE = 'jackdaw-0'
const DYING = 'jackdaw-1'
const OTHERS = NAMES.filter((name) => name !== ALONE && name !== DYING)
const RING = Ring.of(NAMES)

/** Keys whose preferred primary is `DYING` and whose replica is not `ALONE`. */
const KEYS = Array.from({ length: 2000 }, (_, i) => `k${i}`).filter((key) => {
  const slot = slotOf(Buffer.from(key))
  return RING.at(slot, 0) === DYING && RING.at(slot, 1) !== ALONE
})

test('entries that were merged only into a member that crashed are merged into the next owner', () => {
  const run = cluster({ nodes: 5, seed: 1, replicas: 1 })
  run.startAll()
  run.untilReady()
  const [alone, dying] = [run.instance(ALONE), run.instance(DYING)]
  for (const { host } of run.instances.values()) {
    if (host === alone.host) continue
    run.network.cut(alone.host, host)
    run.network.cut(host, alone.host)
  }
  run.clock.advance(20_000)
  let acknowledged = 0
  for (const key of KEYS) set(alone, key, 'promised', (error) => error === null && acknowledged++)
  run.clock.advance(2000)
  assert.is(acknowledged, KEYS.length)
  run.network.joinAll()
  const slots = [...new Set(KEYS.map((key) => slotOf(Buffer.from(key))))]
  const { replication } = alone.node.internals
  const unmerged = (): number =>
    slots.filter((slot) => replication.isPrimary(slot) || replication.needsMerge(slot)).length
  run.runUntil(() => slots.some((slot) => replication.needsMerge(slot)), 10_000, 'the slots to need a merge', 1)
  // The messages of the owner no longer reach its replicas.
  for (const name of OTHERS) run.network.cut(dying.host, run.instance(name).host)
  run.runUntil(() => unmerged() === 0, 2000, 'the merge to end', 1)
  run.kill(DYING)
  run.network.joinAll()
  run.clock.advance(60_000)
  let found = 0
  for (const key of KEYS) get(alone, key, (_error, value) => value === 'promised' && found++)
  run.clock.advance(1000)
  assert.is(found, KEYS.length)
  run.close()
})

test.run()
