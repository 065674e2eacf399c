/**
 * Invalidation rules age by monotonic time. A step of cluster time ends none of them early, and
 * makes no member discard the only copy of an entry.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { CacheError } from '../../src/model/errors.ts'
import { RULE_MS } from '../../src/model/invalidation-rule.ts'
import { TOMBSTONE_MS } from '../../src/node/options.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { deleteOf } from '../support/operations.ts'

const test = suite('simulation: steps of cluster time')

const KEYS = 100
const HOUR_MS = 3_600_000

type Finished = (error: CacheError | null) => void

function each(run: Cluster, send: (i: number, done: Finished) => void): void {
  let open = KEYS
  for (let i = 0; i < KEYS; i++) {
    send(i, (error) => {
      assert.is(error, null)
      open--
    })
  }
  run.runUntil(() => open === 0, 10_000, 'all responses')
}

/** The member that is never cut off. */
function last(run: Cluster): Instance {
  return run.instance('jackdaw-2')
}

function write(run: Cluster, prefix: string): void {
  each(run, (i, done) => set(last(run), `${prefix}${i}`, 'value', done))
}

function found(run: Cluster, prefix: string): number {
  let count = 0
  each(run, (i, done) =>
    get(last(run), `${prefix}${i}`, (error, value) => {
      if (value !== undefined) count++
      done(error)
    }),
  )
  return count
}

/** Has the keys `kept:N`, and the keys `{kept:N}gone` in the same slots. */
function started(replicas: number): Cluster {
  // Without replicas, a cache would start the slots of an absent member empty.
  const partition = replicas === 0 ? 'refuse' : 'serve'
  const run = cluster({ nodes: 3, seed: 1, replicas, node: { partition } })
  run.startAll()
  run.untilReady()
  write(run, 'kept:')
  each(run, (i, done) => set(last(run), `{kept:${i}}gone`, 'value', done))
  run.clock.advance(TOMBSTONE_MS)
  return run
}

const REMOVALS = {
  tombstones: (run: Cluster) =>
    each(run, (i, done) => last(run).node.cache.execute(deleteOf(`{kept:${i}}gone`), (error, _) => done(error))),
  'rules for prefixes': (run: Cluster) => last(run).node.cache.invalidate(Buffer.from('{'), () => {}),
  'rules for tags': (run: Cluster) => last(run).node.cache.invalidate({ tags: [Buffer.from('red')] }, () => {}),
}

/** The number of tombstones and rules. */
function remembered(run: Cluster): number {
  const { store } = last(run).node.internals
  return store.stats().tombstones + [...store.rules].length + store.tagRules.after(0).length
}

function step(run: Cluster, byMs: number): void {
  const beforeMs = last(run).node.cache.nowMs
  for (const name of run.instances.keys()) run.setWallOffset(name, byMs)
  run.clock.advance(12_000)
  assert.ok(Math.abs(last(run).node.cache.nowMs - beforeMs - byMs) < 13_000, 'cluster time has followed')
}

function isolateFirst(run: Cluster): void {
  const { host } = run.instance('jackdaw-0')
  for (const other of run.instances.values()) {
    if (other.host === host) continue
    run.network.cut(host, other.host)
    run.network.cut(other.host, host)
  }
  run.clock.advance(10_000)
}

function heal(run: Cluster): void {
  run.network.joinAll()
  run.untilAgreed()
  run.clock.advance(5000)
}

function roll(run: Cluster): void {
  let isRolled = false
  run.roll(() => {
    isRolled = true
  })
  run.runUntil(() => isRolled, 120_000, 'the update', 100)
  run.clock.advance(5000)
}

for (const what of ['rules for prefixes', 'rules for tags'] as const) {
  test(`${what} outlive a step forward, so that an absent member keeps its only copies, and end in time`, () => {
    const run = started(0)
    isolateFirst(run)
    REMOVALS[what](run)
    run.clock.advance(2000)
    const before = remembered(run)
    step(run, HOUR_MS)
    assert.ok(before > 0)
    assert.is(remembered(run), before)
    heal(run)
    assert.is(found(run, 'kept:'), KEYS)
    run.clock.advance(RULE_MS)
    assert.is(remembered(run), 0)
    run.close()
  })
}

for (const isRolled of [false, true]) {
  for (const [fault, replicas] of [
    ['a partition', 0],
    ['a crash', 1],
  ] as const) {
    test(`after a step back${isRolled ? ' and a rolling update' : ''}, nothing is discarded in ${fault}`, () => {
      const run = started(replicas)
      REMOVALS.tombstones(run)
      run.clock.advance(TOMBSTONE_MS + 2000)
      assert.is(remembered(run), 0)
      step(run, -HOUR_MS)
      if (isRolled) roll(run)
      write(run, 'later:')
      run.clock.advance(1000)
      isolateFirst(run)
      if (replicas === 0) heal(run)
      else run.kill('jackdaw-0')
      assert.equal([found(run, 'kept:'), found(run, 'later:')], [KEYS, KEYS])
      run.close()
    })
  }
}

test('keys that are deleted after a step back do not return with a member that was away for long', () => {
  const run = started(1)
  REMOVALS.tombstones(run)
  run.clock.advance(TOMBSTONE_MS + 2000)
  step(run, -HOUR_MS)
  roll(run)
  each(run, (i, done) => set(last(run), `{kept:${i}}gone`, 'value', done))
  run.clock.advance(1000)
  isolateFirst(run)
  REMOVALS.tombstones(run)
  run.clock.advance(2 * TOMBSTONE_MS)
  heal(run)
  each(run, (i, done) =>
    get(last(run), `{kept:${i}}gone`, (error, value) => {
      assert.is(value, undefined)
      done(error)
    }),
  )
  run.close()
})

test('after a step back, a flush reaches a member that is cut off, and keeps what is written afterwards', () => {
  const run = started(1)
  step(run, -HOUR_MS)
  isolateFirst(run)
  last(run).node.cache.flush(() => {})
  run.clock.advance(5000)
  write(run, 'later:')
  heal(run)
  assert.equal([found(run, 'kept:'), found(run, 'later:')], [0, KEYS])
  run.close()
})

test('after a step back, tombstones end in time', () => {
  const run = started(1)
  step(run, -HOUR_MS)
  REMOVALS.tombstones(run)
  run.clock.advance(TOMBSTONE_MS + 2000)
  assert.is(remembered(run), 0)
  run.close()
})

test.run()
