/**
 * Simulations with the 16,384 slots of the product. All others have 256 (`few-slots.ts`), so they
 * would miss a limit that only many slots reach, such as the size of a message or of a batch.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PartRunner } from '../../src/cache/locks/primary/part-runner.ts'
import { MAX_CALL_PARTS } from '../../src/cache/options.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, set } from '../support/cluster.ts'
import { multi, TransactionScene } from '../support/transaction-scene.ts'
import { Workload } from '../support/workload.ts'

const test = suite('simulation: all slots')

const KEYS = Array.from({ length: 300 }, (_, i) => `quiet-${i}`)

/** Starts a cluster that has `KEYS`, and clients that write other keys. */
function underLoad(nodes: number, seed: number, oneExecutor: boolean): { run: Cluster; workload: Workload } {
  assert.is(SLOT_COUNT, 16_384)
  const run = cluster({ nodes, seed })
  run.startAll()
  run.untilReady()
  for (const key of KEYS) set(run.instance('jackdaw-0'), key, key, (error) => assert.is(error, null))
  const workload = new Workload(run, { keys: 20, intervalMs: 100, oneExecutor })
  run.clock.advance(2000)
  return { run, workload }
}

function assertConverged(run: Cluster, workload: Workload): void {
  workload.stop()
  run.untilAgreed(90_000)
  let found = 0
  for (const key of KEYS) get(run.instance('jackdaw-0'), key, (_error, value) => value === key && found++)
  run.runUntil(() => found === KEYS.length, 10_000, 'all keys to be found')
  assert.equal(workload.violations.slice(0, 10), [])
}

test('a rolling update loses nothing and fails no request', () => {
  const { run, workload } = underLoad(3, 1, true)
  let rolled = false
  run.roll(() => {
    rolled = true
  })
  run.runUntil(() => rolled, 300_000, 'the roll to end', 100)
  assertConverged(run, workload)
  assert.is(workload.missing(), 0)
  assert.is(workload.errorCount, 0)
  run.close()
})

test('a draining member paces its transfers over all targets, and hurries when its end waits for them', () => {
  const { run, workload } = underLoad(3, 5, true)
  const { node } = run.instance('jackdaw-0')
  const slots = (): number[] => [...run.instances.values()].map((one) => one.node.stats().replication.primarySlots)
  run.clock.advance(15_000)
  const before = slots()
  const moved = (): number[] => slots().map((count, i) => Math.abs(count - (before[i] as number)))
  node.leave(false)
  run.runUntil(() => moved()[0] !== 0, 1000, 'the first batch', 1)
  assert.is(moved()[0], 16)
  run.clock.advance(1500)
  for (const count of moved().slice(1)) assert.ok(count > 700 && count < 1500, `${moved()} slots have moved`)
  let isDone = false
  node.transfer(30_000, (all) => {
    isDone = all
  })
  run.runUntil(() => isDone, 800, 'the other slots to move')
  assert.is(workload.errorCount, 0)
  run.close()
})

test('the slots of a killed member fail over to a replica, and the restarted member is synchronised', () => {
  const { run, workload } = underLoad(3, 2, true)
  workload.exact = false
  run.kill('jackdaw-2')
  run.clock.advance(8000)
  run.start('jackdaw-2')
  run.clock.advance(20_000)
  assertConverged(run, workload)
  run.close()
})

test('after a partition heals, all members agree and all copies are equal', () => {
  const { run, workload } = underLoad(5, 3, false)
  workload.exact = false
  const alone = run.instance('jackdaw-1')
  for (const other of run.instances.values()) {
    if (other === alone) continue
    run.network.cut(alone.host, other.host)
    run.network.cut(other.host, alone.host)
  }
  run.clock.advance(20_000)
  run.network.joinAll()
  run.clock.advance(20_000)
  assertConverged(run, workload)
  run.close()
})

test('a primary evicts for a smaller replica, and sends it no snapshots afterwards', () => {
  // Both members have all slots, and one of them is too small for that.
  const run = cluster({ nodes: 2, seed: 4, replicas: 1 })
  run.start('jackdaw-0')
  run.start('jackdaw-1', { maxMemoryBytes: 8 * 1024 * 1024 })
  run.untilReady()
  const large = run.instance('jackdaw-0')
  const small = run.instance('jackdaw-1')
  const value = 'x'.repeat(20_000)
  let written = 0
  for (let i = 0; written < 500; i++) {
    const key = `large-${i}`
    if (!large.node.internals.replication.isPrimary(slotOf(Buffer.from(key)))) continue
    written++
    set(large, key, value, (error) => assert.is(error, null))
    if (written % 10 === 0) run.clock.advance(20)
  }
  run.clock.advance(20_000)
  const { evictedTotal } = large.node.stats().store
  assert.ok(evictedTotal > 50, `${evictedTotal} evictions`)
  run.clock.advance(60_000)
  assert.is(large.node.stats().store.evictedTotal, evictedTotal)
  assert.is(large.node.stats().replication.snapshotEntriesTotal, 0)
  assert.is(small.node.stats().store.entries, written - evictedTotal)
  run.close()
})

test('a bulk transaction reaches its primaries in short calls', () => {
  const scene = new TransactionScene('cache')
  const sets = Array.from({ length: 6000 }, (_, i) => `SET key${i} ${'x'.repeat(200)}`)
  const { execute } = PartRunner.prototype
  const counts: number[] = []
  PartRunner.prototype.execute = function (lock, parts, ...rest) {
    counts.push(parts.length)
    execute.call(this, lock, parts, ...rest)
  }
  try {
    assert.is(scene.last(scene.members[0], ...multi(...sets)), `*6000${' +OK'.repeat(6000)}`)
  } finally {
    PartRunner.prototype.execute = execute
  }
  assert.is(Math.max(...counts), MAX_CALL_PARTS)
  scene.run.close()
})

test.run()
