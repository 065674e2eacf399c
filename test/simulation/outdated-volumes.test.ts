/** A store waits for an operator only if it knows that its remaining copies may be old. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import { FakeDisk } from '../persistence/fake-disk.ts'
import type { Disks } from '../support/disks.ts'
import { StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: outdated volumes')

const [A, B, C] = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
/** Longer than any wait of a start. */
const LONG_MS = 70_000
/** The client's writes of 2 s. */
const UNSYNCED_WRITES = 20

class Scene extends StoreScene {
  get volumes(): Map<string, FakeDisk> {
    return (this.watcher as Disks).volumes
  }

  disk(name: string): FakeDisk {
    return this.volumes.get(name) as FakeDisk
  }

  losePower(): void {
    for (const { name } of this.members) this.kill(name)
    this.acknowledged.splice(-UNSYNCED_WRITES)
  }

  assertNeedsTakeover(names: string): void {
    assert.is(this.acknowledgedIn(LONG_MS), 0)
    for (const { node } of this.members) assert.match(node.ready().reason, `a takeover: the volume of ${names} is`)
  }
}

test('a takeover prefers the volumes with gaps to the complete one of a pod that left earlier', () => {
  const scene = new Scene(3).writeWith(A, 'primary')
  scene.stopInOrder(C)
  scene.clock.advance(10_000)
  for (const name of [A, B]) scene.disk(name).capacityBytes = scene.disk(name).usedBytes
  scene.clock.advance(5000)
  scene.stopInOrder(A, B)
  scene.acknowledged.splice(-UNSYNCED_WRITES)
  scene.startAll()
  scene.assertNeedsTakeover(`${A}, ${B}`)
  scene.instance(C).node.cache.topology.forceFailover()
  scene.assertWorks()
  assert.equal([scene.total('slotsLostTotal'), scene.total('slotsNeedingTakeover')], [1, 0])
  scene.close()
})

for (const wrong of ['a new', 'an earlier']) {
  test(`a store whose last pod gets ${wrong} volume waits until the right one is back`, () => {
    const scene = new Scene(3).writeWith(A, 'primary')
    const replacement = new FakeDisk(scene.clock, wrong === 'a new' ? undefined : scene.disk(A).files)
    scene.clock.advance(20_000)
    scene.scale(0)
    const right = scene.disk(A)
    scene.volumes.set(A, replacement)
    scene.scale(3)
    scene.assertNeedsTakeover(A)
    scene.stopInOrder(A)
    scene.volumes.set(A, right)
    scene.start(A)
    scene.assertWorks()
    assert.is(scene.total('slotsLostTotal'), 0)
    scene.close()
  })
}

test('a volume that was read-only ever since its pod was the only one does not start a store of three', () => {
  const scene = new Scene(3).writeWith(A, 'primary')
  scene.scale(1)
  scene.clock.advance(8000)
  scene.disk(A).fault = () => new Error('EROFS')
  scene.scale(3)
  scene.clock.advance(30_000)
  scene.stopInOrder(A, B, C)
  scene.start(A)
  scene.clock.advance(LONG_MS)
  assert.match(scene.instance(A).node.ready().reason, `waiting for the data of ${B}, ${C}`)
  for (const name of [B, C]) scene.start(name)
  scene.assertWorks()
  scene.close()
})

test('after a crash of all, two replicas wait for the primary, because a volume may have been read-only', () => {
  const scene = new Scene(3).writeWith(A, 'primary')
  scene.disk(B).fault = () => new Error('EROFS')
  scene.kill(C)
  scene.clock.advance(10_000)
  scene.losePower()
  for (const name of [B, C]) scene.start(name)
  assert.is(scene.acknowledgedIn(LONG_MS), 0)
  scene.start(A)
  scene.assertWorks()
  scene.close()
})

test("a power cut of all needs no operator if a replica's new copy had not reached its volume", () => {
  const scene = new Scene(3).writeWith(A, 'primary')
  scene.stopInOrder(C)
  scene.clock.advance(5000)
  const { replication } = scene.start(C).node.internals
  scene.disk(C).fault = () => 2000
  scene.runUntil(() => replication.isInSync(UNSHARDED_SLOT), 5000, 'the new copy')
  scene.clock.advance(1500)
  scene.losePower()
  scene.startAll()
  scene.assertWorks()
  scene.close()
})

test("a power cut of a new store needs no operator if nothing had reached the primary's volume", () => {
  const scene = new Scene(3)
  const { name } = scene.primary
  assert.is(scene.tryWrite(name), 'done')
  scene.clock.advance(1500)
  scene.losePower()
  scene.volumes.delete(name)
  scene.startAll()
  scene.settle()
  assert.is(scene.tryWrite(name), 'done')
  scene.close()
})

for (const [sync, ageMs] of [
  ['everysec', 20_000],
  ['always', 1500],
] as const)
  test(`with ${sync}, a power cut after ${ageMs} ms and a new volume for the first primary need a takeover`, () => {
    const scene = new Scene(3, 1, {}, sync)
    const { name } = scene.primary
    scene.clock.advance(ageMs)
    scene.losePower()
    scene.volumes.delete(name)
    scene.startAll()
    scene.assertNeedsTakeover(name)
    scene.close()
  })

for (const from of [0, 1]) {
  test(`as soon as three pods are ready after a scale from ${from}, the primary may be lost`, () => {
    const scene = new Scene(3).writeWith(A, 'primary')
    scene.scale(from)
    scene.clock.advance(8000)
    scene.platform.scale(3)
    for (const name of [A, B, C].slice(from)) scene.start(name)
    scene.runUntil(() => scene.members.every(({ node }) => node.ready().ok), LONG_MS, 'three ready pods', 1)
    scene.kill(scene.primary.name)
    assert.ok(scene.acknowledgedIn(10_000) > 0)
    assert.equal(scene.read(scene.primary, scene.acknowledged), ['kept'])
    scene.close()
  })
}

test('with `always`, a replica whose files have a gap has no complete copy after a power cut', () => {
  const scene = new Scene(3, 1, {}, 'always').writeWith(A, 'primary')
  scene.disk(B).fault = (_, call) => (call.startsWith('sync') ? new Error('EIO') : 0)
  scene.clock.advance(15_000)
  scene.disk(B).fault = (_, call) => (call.startsWith('rename') ? 20_000 : 0)
  scene.clock.advance(15_000)
  scene.losePower()
  scene.startAll()
  assert.is(scene.instance(B).node.store.log?.wasIntact, false)
  scene.assertWorks()
  scene.close()
})

test.run()
