/** The primary of a store syncs each write while no replica is in sync, and at no other time. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import type { FakeDisk } from '../persistence/fake-disk.ts'
import type { Disks } from '../support/disks.ts'
import { rounds } from '../support/rounds.ts'
import { StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: only complete copy')

const [A, B, C] = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']

/** Counts the waits for a sync in the processes that run now. */
function countSyncs(scene: StoreScene, count = { waits: 0 }): { waits: number } {
  for (const { node } of scene.members) {
    const log = node.store.log as NonNullable<typeof node.store.log>
    const whenSynced = log.whenSynced.bind(log)
    log.whenSynced = (timeoutMs, done) => {
      count.waits++
      whenSynced(timeoutMs, done)
    }
  }
  return count
}

/** A single pod with so much data that a copy takes seconds. */
function filled(seed: number, node?: ConstructorParameters<typeof StoreScene>[2]): StoreScene {
  const scene = new StoreScene(3, seed, node).writeWith(A, 'primary')
  scene.scale(1)
  const keys = Array.from({ length: 4000 }, (_, i) => `old-${i}`)
  scene.setAll(scene.instance(A), keys, 'x'.repeat(6000))
  scene.settle()
  Object.assign(scene.network.options, { minDelayMs: 40, maxDelayMs: 40 })
  return scene
}

/** Scales up, and returns when partial copies have confirmed a few writes. */
function beginCopies(scene: StoreScene): void {
  const entriesOf = (name: string): number => scene.instance(name).node.store.stats().entries
  scene.scale(3)
  const before = scene.acknowledged.length
  scene.clock.runUntilTrue(() => scene.acknowledged.length > before + 3, 20_000, 'writes are confirmed', 1)
  assert.ok(Math.max(entriesOf(B), entriesOf(C)) < entriesOf(A) - 100)
}

for (let seed = 1; seed <= rounds(1, 3); seed++) {
  test(`a power cut of the primary loses no write while its replicas copy (seed ${seed})`, () => {
    const scene = filled(seed)
    beginCopies(scene)
    scene.kill(A)
    scene.start(A)
    scene.assertWorks()
    scene.close()
  })

  test(`no write of a healthy store waits for a sync, also in a rolling update (seed ${seed})`, () => {
    const scene = new StoreScene(3, seed).writeWith(C, 'primary')
    const count = countSyncs(scene)
    for (const name of [C, B, A]) {
      scene.stopInOrder(name)
      assert.ok(scene.acknowledgedIn(3000) > 0)
      const { node } = scene.start(name)
      countSyncs(scene, count)
      scene.clock.runUntilTrue(() => node.ready().ok, 60_000, 'the pod is ready', 1)
    }
    scene.assertWorks()
    assert.is(count.waits, 0)
    scene.close()
  })
}

test('writes wait for a sync neither in a store of one pod, nor after its scale-up', () => {
  const scene = filled(1)
  const count = countSyncs(scene)
  assert.ok(scene.acknowledgedIn(2000) > 0)
  assert.is(count.waits, 0)
  beginCopies(scene)
  scene.settle()
  assert.ok(count.waits > 0)
  count.waits = 0
  assert.ok(scene.acknowledgedIn(2000) > 0)
  assert.is(count.waits, 0)
  scene.close()
})

test('WAIT counts a partial copy only when the primary has synced the write', () => {
  const scene = filled(1)
  beginCopies(scene)
  const { clock, node } = scene.instance(A)
  const disk = (scene.watcher as Disks).volumes.get(A) as FakeDisk
  disk.fault = (_, call) => (call.startsWith('sync') ? 400 : 0)
  const sinceMs = clock.now()
  scene.setAll(scene.instance(A), ['job'], 'kept')
  const counts: number[] = []
  for (const timeoutMs of [300, 5000])
    node.cache.cluster.confirm([UNSHARDED_SLOT], sinceMs, 1, timeoutMs, (count) => counts.push(count))
  scene.runUntil(() => counts.length === 2, 10_000, 'WAIT to end', 1)
  assert.equal(counts.map(Boolean), [false, true])
  assert.not([B, C].some((name) => scene.instance(name).node.internals.replication.isInSync(UNSHARDED_SLOT)))
  scene.kill(A)
  scene.start(A)
  scene.assertWorks()
  assert.equal(scene.read(scene.primary, ['job']), ['kept'])
  scene.close()
})

test('no write of a cache waits for a sync while its replicas copy', () => {
  const scene = filled(1, { partition: 'serve' })
  const count = countSyncs(scene)
  beginCopies(scene)
  assert.is(count.waits, 0)
  scene.close()
})

test.run()
