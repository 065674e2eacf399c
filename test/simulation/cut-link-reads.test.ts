/**
 * Cluster-wide commands on a member whose link to another member is cut. They depend on routing
 * tables, which a third member relays like calls.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { CacheError } from '../../src/model/errors.ts'
import { type Cluster, cluster, type Instance, set } from '../support/cluster.ts'

const test = suite('simulation: cluster-wide reads with a cut link')

const KEYS = 200

/** DBSIZE, and the size of the first page of a scan of all keys. */
function counts(run: Cluster, instance: Instance): unknown[] {
  const answers: unknown[] = []
  const note = (error: CacheError | null, value: unknown): void => {
    answers.push(error?.code ?? value)
  }
  instance.node.cache.size(note)
  instance.node.cache.scanSlots(0, 1000, (error, page) => note(error, page?.entries.length))
  run.runUntil(() => answers.length === 2, 12_000, 'the answers')
  return answers
}

for (const seed of [9, 10]) {
  test(`DBSIZE and SCAN work with a cut link, also after a new member has changed the routing tables (seed ${seed})`, () => {
    const run = cluster({ nodes: 3, seed, replicas: 1 })
    run.startAll()
    run.untilReady()
    run.clock.advance(8000)
    const [a, b] = [run.instance('jackdaw-0'), run.instance('jackdaw-1')]
    for (let i = 0; i < KEYS; i++) set(a, `key-${i}`, 'v', (error) => assert.is(error, null))
    run.clock.advance(1000)
    run.network.cut(a.host, b.host)
    run.network.cut(b.host, a.host)
    run.clock.advance(5000)
    assert.equal(counts(run, a), [KEYS, KEYS])
    run.platform.replicas = 4
    run.start('jackdaw-3')
    run.clock.advance(40_000)
    for (const instance of run.instances.values()) assert.equal(counts(run, instance), [KEYS, KEYS], instance.name)
    run.network.joinAll()
    run.clock.advance(10_000)
    for (const instance of run.instances.values()) assert.equal(counts(run, instance), [KEYS, KEYS], instance.name)
    run.close()
  })
}

test.run()
