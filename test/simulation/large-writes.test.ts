/** Large writes wait for a replica that is behind, but not for long, and small writes never do. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op, Operation } from '../../src/cache/operation.ts'
import { SEND_WINDOW_BYTES } from '../../src/cache/options.ts'
import { slotOf } from '../../src/model/slot.ts'
import { CONGESTED_BYTES, IN_SYNC_MS } from '../../src/replication/options.ts'
import { cluster, type Instance, set } from '../support/cluster.ts'

const test = suite('simulation: large writes')

const LARGE = 'v'.repeat(200_000)
const WRITES = 100

/** Two members. The primary gets several times as many bytes at once as a stream should hold. */
function afterBurst() {
  const run = cluster({ nodes: 2, seed: 1, node: { maxMemoryBytes: 64 * 1024 * 1024 } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  const [primary, replica] = [...run.instances.values()] as [Instance, Instance]
  const [large, small] = Array.from({ length: 100 }, (_, i) => `key-${i}`).filter((key) =>
    primary.node.internals.replication.isPrimary(slotOf(Buffer.from(key))),
  ) as [string, string]
  const seen = { large: 0, small: 0, backlogBytes: 0 }
  primary.clock.run(() => {
    for (let i = 0; i < WRITES; i++) {
      set(primary, large, LARGE, (error) => {
        if (error === null) seen.large++
        seen.backlogBytes = Math.max(seen.backlogBytes, primary.node.stats().replication.backlogBytes)
      })
    }
    set(primary, small, 'v', () => seen.small++)
  })
  return { run, primary, replica, seen, large }
}

test('a burst of large writes does not increase the backlog, and a small write passes them', () => {
  const { run, seen } = afterBurst()
  assert.is(seen.small, 1)
  run.runUntil(() => seen.large === WRITES, IN_SYNC_MS / 2, 'all writes')
  assert.ok(seen.backlogBytes < CONGESTED_BYTES + 2 * LARGE.length, `${seen.backlogBytes} bytes`)
  run.untilAgreed()
  run.close()
})

test('large writes do not wait for a replica whose connection has closed', () => {
  const { run, replica, seen } = afterBurst()
  assert.ok(seen.large < WRITES)
  run.kill(replica.name)
  run.runUntil(() => seen.large === WRITES, IN_SYNC_MS / 2, 'all writes')
  run.close()
})

test('forwarded large writes leave a few at a time, and all are answered if their primary crashes', () => {
  for (const crashes of [false, true]) {
    const { run, primary, replica, large } = afterBurst()
    run.untilAgreed()
    const forwarded = (): number => replica.node.stats().cache.forwardedTotal
    const before = forwarded()
    let answered = 0
    replica.clock.run(() => {
      for (let i = 0; i < WRITES; i++) set(replica, large, LARGE, () => answered++)
    })
    assert.is(forwarded() - before, Math.floor(SEND_WINDOW_BYTES / LARGE.length))
    if (crashes) run.kill(primary.name)
    run.runUntil(() => answered === WRITES, 6000, 'all writes')
    run.close()
  }
})

test('copies of a large value are refused before they overflow the backlog', () => {
  const limits = { maxKeyBytes: 100, maxValueBytes: 20e6 }
  const run = cluster({ nodes: 2, seed: 1, node: { maxMemoryBytes: 200e6, limits } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  const key = Buffer.from('k')
  const primary = [...run.instances.values()].find(({ node }) =>
    node.internals.replication.isPrimary(slotOf(key)),
  ) as Instance
  const errors: unknown[] = []
  const copy = (): void => {
    const operation = new Operation().reset(Op.Copy).setKey(key).setValue(Buffer.from('{k}2'))
    primary.node.cache.execute(operation, (error, _outcome) => errors.push(error?.code))
  }
  primary.clock.run(() => {
    set(primary, 'k', 'v'.repeat(20e6), () => {})
    for (let i = 0; i < 3; i++) copy()
  })
  run.clock.advance(1000)
  primary.clock.run(copy)
  assert.equal(errors, [undefined, undefined, 'BACKLOG_FULL', undefined])
})

test.run()
