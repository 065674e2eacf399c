/**
 * Copies while members join and leave. A planned stop transfers all slots for any value of
 * `replicas`. The place that is kept for an absent member does not leave slots without a copy.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cluster } from '../support/cluster.ts'
import { cluster, get, set } from '../support/cluster.ts'
import { Workload } from '../support/workload.ts'

const test = suite('simulation: copies')

function stopped(run: Cluster, name: string): void {
  let gone = false
  run.stop(name, () => {
    gone = true
  })
  run.runUntil(() => gone, 60_000, `${name} to stop`, 100)
}

test('without replicas, a stop, a rolling update and a scale-down lose nothing and fail no request', () => {
  const run = cluster({ nodes: 3, seed: 1, replicas: 0 })
  run.startAll()
  run.untilReady()
  const workload = new Workload(run, { keys: 20, intervalMs: 100, oneExecutor: true })
  run.clock.advance(2000)
  let rolled = false
  run.roll(() => {
    rolled = true
  })
  run.runUntil(() => rolled, 300_000, 'the roll to end', 100)
  run.platform.scale(2)
  stopped(run, 'jackdaw-2')
  workload.stop()
  run.untilAgreed()
  assert.is(workload.missing(), 0)
  assert.equal([...workload.violations.slice(0, 10), ...workload.errors], [])
  run.close()
})

const KEYS = 100

function writeKeys(run: Cluster): void {
  const [instance] = run.instances.values()
  assert.ok(instance)
  let written = 0
  for (let i = 0; i < KEYS; i++) {
    set(instance, `key-${i}`, 'value', (error) => {
      assert.is(error, null)
      written++
    })
  }
  run.runUntil(() => written === KEYS, 5000, 'the keys to be written')
}

function keysLeft(run: Cluster): number {
  const [instance] = run.instances.values()
  assert.ok(instance)
  let answered = 0
  let found = 0
  for (let i = 0; i < KEYS; i++) {
    get(instance, `key-${i}`, (_error, value) => {
      answered++
      if (value === 'value') found++
    })
  }
  run.runUntil(() => answered === KEYS, 10_000, 'the keys to be read')
  return found
}

test('a crash 30 s after another member stopped loses nothing, although that member is still absent', () => {
  const run = cluster({ nodes: 3, seed: 11 })
  run.startAll()
  run.untilReady()
  writeKeys(run)
  run.clock.advance(6000)
  stopped(run, 'jackdaw-0')
  run.clock.advance(30_000)
  run.kill('jackdaw-1')
  run.clock.advance(10_000)
  assert.is(keysLeft(run), KEYS)
  run.close()
})

for (const [what, leave] of [
  ['stopped', stopped],
  ['crashed', (run: Cluster, name: string) => run.kill(name)],
] as const) {
  test(`a member that ${what} and comes back under a new name is soon ready, and every slot has its copies`, () => {
    const run = cluster({ nodes: 3, seed: 12, node: { usesKubernetes: false } })
    run.startAll()
    run.untilReady()
    writeKeys(run)
    run.clock.advance(6000)
    leave(run, 'jackdaw-0')
    run.clock.advance(3000)
    run.start('another-name')
    run.untilReady(10_000)
    run.clock.advance(5000)
    run.kill('jackdaw-1')
    run.clock.advance(10_000)
    assert.is(keysLeft(run), KEYS)
    run.close()
  })
}

test.run()
