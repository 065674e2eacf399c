/**
 * After a partition, a deposed primary merges its copy into a member that has transferred the slot
 * meanwhile. The new owner still receives the entries, because the copy needs a merge until an
 * owner has them.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { slotOf } from '../../src/model/slot.ts'
import { Ring } from '../../src/placement/ring.ts'
import { SnapshotSender } from '../../src/replication/stream/snapshot.ts'
import { type Cluster, cluster, get, set } from '../support/cluster.ts'

const test = suite('simulation: merge during a transfer')

const NAMES = Array.from({ length: 5 }, (_, i) => `jackdaw-${i}`)
const ALONE = 'jackdaw-0'
const OTHERS = ['jackdaw-1', 'jackdaw-2', 'jackdaw-3']
/** A member of the majority side, which restarts during the partition. */
const PREFERRED = 'jackdaw-4'
const RING = Ring.of(NAMES)

/** Keys whose preferred primary is `PREFERRED` and whose replica is not `ALONE`. */
const KEYS = Array.from({ length: 2000 }, (_, i) => `k${i}`).filter((key) => {
  const slot = slotOf(Buffer.from(key))
  return RING.at(slot, 0) === PREFERRED && OTHERS.includes(RING.at(slot, 1))
})

function isolate(run: Cluster): void {
  const alone = run.instance(ALONE).host
  for (const { host } of run.instances.values()) {
    if (host === alone) continue
    run.network.cut(alone, host)
    run.network.cut(host, alone)
  }
}

test('entries that are merged into a member that has transferred the slot also reach the new owner', () => {
  const run = cluster({ nodes: 5, seed: 1, replicas: 1 })
  run.startAll()
  run.untilReady()
  isolate(run)
  run.clock.advance(40_000)
  run.kill(PREFERRED)
  run.clock.advance(3000)
  run.start(PREFERRED)
  isolate(run)
  let acknowledged = 0
  for (const key of KEYS) set(run.instance(ALONE), key, 'promised', (error) => error === null && acknowledged++)
  run.clock.advance(2000)
  assert.is(acknowledged, KEYS.length)
  const slots = new Set(KEYS.map((key) => slotOf(Buffer.from(key))))
  const ownedBy = (name: string): boolean =>
    [...slots].every((slot) => run.instance(name).node.internals.replication.isPrimary(slot))
  assert.ok(ownedBy(ALONE))
  run.runUntil(
    () => [...slots].every((slot) => run.instance(PREFERRED).node.internals.replication.isInSync(slot)),
    30_000,
    'the preferred primary to be in sync',
  )
  // The slots are transferred back to it five seconds later.
  run.clock.advance(1500)
  const { send } = SnapshotSender.prototype
  let stalled = false
  SnapshotSender.prototype.send = function (job): void {
    if (!stalled && OTHERS.includes(this.peer.name) && slots.has(job.slot)) {
      stalled = true
      for (const name of OTHERS) run.network.cut(run.instance(ALONE).host, run.instance(name).host)
    }
    send.call(this, job)
  }
  try {
    run.network.joinAll()
    run.runUntil(() => stalled, 10_000, 'a merge to begin', 1)
  } finally {
    SnapshotSender.prototype.send = send
  }
  run.clock.advance(2500)
  assert.ok(ownedBy(PREFERRED))
  run.network.joinAll()
  run.clock.advance(60_000)
  run.untilAgreed(60_000)
  let found = 0
  for (const key of KEYS) get(run.instance(PREFERRED), key, (_error, value) => value === 'promised' && found++)
  run.clock.advance(1000)
  assert.is(found, KEYS.length)
  run.close()
})

test.run()
