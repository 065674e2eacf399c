/**
 * An update from the previous release under load. Members keep the old placement until the last one
 * is replaced, and then move the slots. An old member that joins afterwards does no harm.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../src/model/peer-protocol.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { tagList } from '../../src/model/tags.ts'
import type { Cluster } from '../support/cluster.ts'
import { previousRelease } from './chaos/rewrites.ts'

const previous = await previousRelease()

import { cluster, get, set } from '../support/cluster.ts'
import { ask, setOf } from '../support/operations.ts'
import { Workload } from '../support/workload.ts'

const test = suite('simulation: feature level')

const levels = (run: Cluster): number[] => [...run.instances.values()].map(({ node }) => node.stats().featureLevel)

/** Number of contiguous slot ranges of all members. */
function ranges(run: Cluster): number {
  const { replication } = run.instance('jackdaw-0').node.internals
  let count = 1
  for (let slot = 1; slot < SLOT_COUNT; slot++) if (replication.route(slot) !== replication.route(slot - 1)) count++
  return count
}

/** Replaces the members from the highest ordinal down to `last` by this release. */
function update(run: Cluster, updated: Set<string>, last: number): void {
  for (let ordinal = run.platform.replicas - 1; ordinal >= last; ordinal--) {
    const name = run.platform.nameOf(ordinal)
    if (updated.has(name)) continue
    updated.add(name)
    let stopped = false
    run.stop(name, () => {
      stopped = true
    })
    run.runUntil(() => stopped, 60_000, `${name} to stop`, 100)
    run.start(name)
    run.untilReady()
  }
}

for (const seed of [1, 2]) {
  test(`slots become contiguous when the last member is updated, and no request fails (seed ${seed})`, () => {
    const updated = new Set<string>()
    const run = cluster({
      nodes: 3,
      seed,
      network: { loss: seed === 2 ? 0.02 : 0, maxDelayMs: 1 + seed },
      codeOf: (name) => (updated.has(name) ? undefined : previous),
    })
    run.startAll()
    run.untilReady()
    const workload = new Workload(run, { keys: 10, intervalMs: 100, oneExecutor: true })
    update(run, updated, 1)
    run.clock.advance(10_000)
    assert.equal(levels(run), [0, 0, 0])
    const tagged = setOf('k', 'v').setTags(tagList([Buffer.from('t')]))
    assert.is(
      ask(run.instance('jackdaw-2').node.cache, tagged).state,
      'TRY_AGAIN',
      'the old member could not read tags',
    )
    assert.ok(ranges(run) > 10_000, `${ranges(run)} ranges before`)
    update(run, updated, 0)
    run.clock.advance(15_000)
    assert.equal(levels(run), [FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL])
    workload.stop()
    run.untilAgreed()
    assert.ok(ranges(run) <= 300, `${ranges(run)} ranges afterwards`)
    assert.is(workload.missing(), 0)
    assert.equal([...workload.violations.slice(0, 5), ...workload.errors], [])
    assert.ok(workload.writes > 1000)
    run.close()
  })
}

test('an old member that joins afterwards gets no slots, is not ready, and forwards requests', () => {
  const old = new Set<string>()
  const run = cluster({ nodes: 4, seed: 3, codeOf: (name) => (old.has(name) ? previous : undefined) })
  run.startAll()
  run.untilReady()
  assert.ok(levels(run).every((level) => level === FEATURE_LEVEL))
  const workload = new Workload(run, { keys: 10, intervalMs: 100, oneExecutor: true })
  old.add('jackdaw-3')
  run.stop('jackdaw-3', () => run.start('jackdaw-3'))
  run.clock.advance(60_000)
  workload.stop()
  assert.equal([...workload.violations.slice(0, 5), ...workload.errors], [])
  const { node } = run.instance('jackdaw-3')
  assert.not(node.ready().ok)
  assert.is(node.stats().replication.primarySlots, 0)
  assert.is(node.stats().replication.inSyncSlots, 0)
  assert.equal(levels(run).slice(0, 3), [FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL])

  // The slots of a member that crashes go to the others.
  run.kill('jackdaw-1', true)
  run.clock.advance(10_000)
  assert.is(node.stats().replication.primarySlots, 0)
  let value: string | undefined
  set(run.instance('jackdaw-3'), 'through', 'the old member', () =>
    get(run.instance('jackdaw-0'), 'through', (_, read) => {
      value = read
    }),
  )
  run.clock.advance(1000)
  assert.is(value, 'the old member')

  // After its update, the member receives its share of the slots.
  old.clear()
  run.start('jackdaw-1')
  run.stop('jackdaw-3', () => run.start('jackdaw-3'))
  run.clock.advance(40_000)
  run.untilReady()
  run.untilAgreed()
  assert.ok(run.instance('jackdaw-3').node.stats().replication.primarySlots > 0)
  run.close()
})

test.run()
