/**
 * INVALIDATE in a cluster: when it is answered, no member serves an older value of the keys. A
 * member that it did not reach follows when it is back, however long that takes.
 */
// deadline: 240 s
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { FlushResult } from '../../src/cache/cache.ts'
import { type Cluster, cluster, get, type Life, set } from '../support/cluster.ts'

const test = suite('simulation: invalidation')

const KEYS = 60

function write(run: Cluster, prefix: string, value: string): void {
  const lives = [...run.lives.values()]
  let open = KEYS
  for (let i = 0; i < KEYS; i++) {
    set(lives[i % lives.length] as Life, `${prefix}${i}`, value, (error) => {
      assert.is(error, null)
      open--
    })
  }
  run.runUntil(() => open === 0, 5000, `the keys ${prefix} to be written`)
}

/** The values of the keys, as all members return them. */
function read(run: Cluster, prefix: string): string[] {
  const found = new Set<string>()
  let open = 0
  for (const life of run.lives.values()) {
    for (let i = 0; i < KEYS; i++) {
      open++
      get(life, `${prefix}${i}`, (error, value) => {
        assert.is(error, null)
        found.add(value ?? 'nothing')
        open--
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, `the keys ${prefix} to be read`)
  return [...found]
}

function invalidate(run: Cluster, life: Life, prefix: string): FlushResult {
  let result: FlushResult | null = null
  life.node.cache.invalidate(Buffer.from(prefix), (error, answer) => {
    assert.is(error, null)
    result = answer
  })
  run.runUntil(() => result !== null, 5000, 'the invalidation to be answered')
  return result as unknown as FlushResult
}

function count(run: Cluster, life: Life, prefix: string): number {
  let keys = -1
  life.node.cache.count(Buffer.from(prefix), (error, answer) => {
    assert.is(error, null)
    keys = answer
  })
  run.runUntil(() => keys >= 0, 5000, 'the keys to be counted')
  return keys
}

test('an invalidation hides the older values of a prefix at all members, and nothing else', () => {
  const run = cluster({ nodes: 3, seed: 1, network: { loss: 0.02, maxDelayMs: 3 } })
  run.startAll()
  run.untilReady()
  const [first, second] = [...run.lives.values()] as [Life, Life]
  for (const prefix of ['user:1:', 'user:2:']) write(run, prefix, 'old')
  assert.is(count(run, first, 'user:'), 2 * KEYS)
  const snapshots = (): number => [...run.lives.values()].reduce((sum, { node }) => sum + node.stats().replication.differedTotal, 0)
  const before = snapshots()
  for (let round = 0; round < 3; round++) {
    assert.equal(invalidate(run, second, 'user:1:').unreached, [])
    assert.equal(read(run, 'user:1:'), ['nothing'])
    write(run, 'user:1:', `new ${round}`)
    assert.equal(read(run, 'user:1:'), [`new ${round}`], 'what is written afterwards stays')
  }
  assert.equal(read(run, 'user:2:'), ['old'])
  assert.is(count(run, first, 'user:'), 2 * KEYS)
  run.clock.advance(60_000)
  assert.is(snapshots(), before, 'no copy is taken for a different one')
  run.close()
})

for (const [why, tombstoneMs, cutMs] of [
  ['for a moment', 900_000, 500],
  ['until its slots have other owners', 900_000, 15_000],
  ['for longer than the rule exists', 5000, 30_000],
] as const) {
  test(`a member that was cut off ${why} brings no invalidated value back`, () => {
    const run = cluster({ nodes: 3, seed: 2, node: { tombstoneMs } })
    run.startAll()
    run.untilReady()
    write(run, 'user:1:', 'old')
    write(run, 'user:2:', 'kept')
    run.clock.advance(2000)
    const [alone, ...others] = [...run.lives.values()] as [Life, ...Life[]]
    for (const other of others) {
      run.network.cut(alone.host, other.host)
      run.network.cut(other.host, alone.host)
    }
    run.clock.advance(100)
    assert.equal(invalidate(run, others[0] as Life, 'user:1:').unreached, [alone.name])
    run.clock.advance(cutMs)
    run.network.joinAll()
    run.untilAgreed(90_000)
    assert.equal(read(run, 'user:1:'), ['nothing'])
    if (cutMs < tombstoneMs) assert.equal(read(run, 'user:2:'), ['kept'])
    run.close()
  })
}

test('a member that crashes after the invalidation brings nothing back, and neither do its replicas', () => {
  const run = cluster({ nodes: 3, seed: 3 })
  run.startAll()
  run.untilReady()
  write(run, 'user:1:', 'old')
  const [first, , last] = [...run.lives.values()] as [Life, Life, Life]
  invalidate(run, first, 'user:1:')
  run.kill(last.name)
  run.clock.advance(5000)
  run.start(last.name)
  run.untilReady()
  assert.equal(read(run, 'user:1:'), ['nothing'])
  run.close()
})

test.run()
