/**
 * FLUSHALL: earlier writes are removed on every member and never return, despite absent members and
 * messages in flight. Later writes are kept.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { FlushResult } from '../../src/cache/cache.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'

const test = suite('simulation: flush')

const KEYS = 200

function write(run: Cluster, prefix: string): void {
  const instances = [...run.instances.values()]
  let open = KEYS
  for (let i = 0; i < KEYS; i++) {
    set(instances[i % instances.length] as Instance, `${prefix}-${i}`, `value-${i}`, (error) => {
      assert.is(error, null)
      open--
    })
  }
  run.runUntil(() => open === 0, 5000, `the keys ${prefix} to be written`)
}

/** Number of keys that are found, by the member that read them. */
function read(run: Cluster, prefix: string): Record<string, number> {
  const found: Record<string, number> = {}
  let open = 0
  for (const instance of run.instances.values()) {
    found[instance.name] = 0
    for (let i = 0; i < KEYS; i++) {
      open++
      get(instance, `${prefix}-${i}`, (error, value) => {
        open--
        assert.is(error, null)
        if (value !== undefined) found[instance.name] = (found[instance.name] as number) + 1
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, `the keys ${prefix} to be read`)
  return found
}

function flush(run: Cluster, instance: Instance): FlushResult {
  let result: FlushResult | null = null
  instance.node.cache.flush((error, answer) => {
    assert.is(error, null)
    result = answer
  })
  run.runUntil(() => result !== null, 5000, 'the flush to be answered')
  return result as unknown as FlushResult
}

function everywhere(run: Cluster, count: number): Record<string, number> {
  return Object.fromEntries([...run.instances.keys()].map((name) => [name, count]))
}

for (let seed = 1; seed <= 2; seed++) {
  test(`a flush empties every member, and later writes are kept (seed ${seed})`, () => {
    const run = cluster({ nodes: 3, seed, replicas: 1, network: { loss: 0.02, maxDelayMs: 1 + seed } })
    run.startAll()
    run.untilReady()
    write(run, 'before')
    assert.equal(flush(run, [...run.instances.values()][0] as Instance).unreached, [])
    write(run, 'after')
    assert.equal(read(run, 'before'), everywhere(run, 0))
    assert.equal(read(run, 'after'), everywhere(run, KEYS))
    run.untilAgreed(30_000)
    assert.equal(read(run, 'before'), everywhere(run, 0))
    assert.equal(read(run, 'after'), everywhere(run, KEYS))
  })

  test(`a member that missed a flush brings no entry back when the partition heals (seed ${seed})`, () => {
    const run = cluster({ nodes: 3, seed, replicas: 1, network: { loss: 0, maxDelayMs: 1 + seed } })
    run.startAll()
    run.untilReady()
    write(run, 'before')
    run.clock.advance(2000)
    const [alone, ...others] = [...run.instances.values()] as [Instance, ...Instance[]]
    for (const other of others) {
      run.network.cut(alone.host, other.host)
      run.network.cut(other.host, alone.host)
    }
    // The member is declared dead with odd seeds only.
    run.clock.advance(seed % 2 === 0 ? 500 : 15_000)
    const { unreached, mayBeUndone } = flush(run, others[0] as Instance)
    assert.equal(unreached, [alone.name])
    assert.is(mayBeUndone, seed % 2 === 0, 'only until the failover')
    run.clock.advance(5000)
    run.network.joinAll()
    run.untilAgreed(90_000)
    assert.equal(read(run, 'before'), everywhere(run, 0))
    write(run, 'after')
    assert.equal(read(run, 'after'), everywhere(run, KEYS))
  })
}

test('a flush in the minority may be undone, before and after the failover', () => {
  const run = cluster({ nodes: 3, seed: 1, replicas: 1 })
  run.startAll()
  run.untilReady()
  const [alone, ...others] = [...run.instances.values()] as [Instance, ...Instance[]]
  for (const other of others) {
    run.network.cut(alone.host, other.host)
    run.network.cut(other.host, alone.host)
  }
  for (const waitMs of [500, 15_000]) {
    run.clock.advance(waitMs)
    assert.ok(flush(run, alone).mayBeUndone, `after ${waitMs} ms`)
  }
})

test('a flush lists an unreachable member for as long as it is cut off, but not one that was scaled down', () => {
  const run = cluster({ nodes: 4, seed: 7, replicas: 1 })
  run.startAll()
  run.untilReady()
  write(run, 'before')
  const [first, , isolated, last] = [...run.instances.values()] as [Instance, Instance, Instance, Instance]
  run.platform.replicas = 3
  let gone = false
  run.stop(last.name, () => {
    gone = true
  })
  run.runUntil(() => gone, 60_000, 'the last member to stop')
  for (const other of run.instances.values()) {
    if (other === isolated) continue
    run.network.cut(isolated.host, other.host)
    run.network.cut(other.host, isolated.host)
  }
  for (const ms of [10_000, 30_000, 600_000]) {
    run.clock.advance(ms)
    assert.equal(flush(run, first).unreached, [isolated.name])
  }
  run.network.joinAll()
  run.untilAgreed(90_000)
  assert.equal(read(run, 'before'), everywhere(run, 0))
  assert.equal(flush(run, first).unreached, [])
  run.close()
})

test('a flush at a member that has just started waits until the member has joined', () => {
  const run = cluster({ nodes: 2, seed: 1 })
  run.startAll()
  run.untilAgreed()
  write(run, 'before')
  const [name = ''] = run.instances.keys()
  run.clock.advance(1000)
  run.kill(name)
  flush(run, run.start(name, { wallOffsetMs: -60_000 }))
  run.untilAgreed()
  assert.equal(read(run, 'before'), everywhere(run, 0))
  run.close()
})

test.run()
