/** A store without data does not start while the volumes of absent pods may have its keys. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow } from '../../src/lib/random.ts'
import type { Disks } from '../support/disks.ts'
import { rounds } from '../support/rounds.ts'
import { StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: a store on a new volume')

const [A, B, C] = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
/** Longer than `startWaitMs` and its stagger. */
const WAITED_MS = 90_000

/** A store that has run on three pods. They have ended, and the first `left` have new volumes. */
function shrunk(seed: number, left: number = 1): StoreScene {
  const scene = new StoreScene(3, seed).writeWith(A, seed % 2 === 0 ? 'primary' : 'replica')
  for (const name of [A, B, C]) {
    scene.clock.advance(randomBelow(scene.random, 5000))
    scene.stopInOrder(name)
  }
  scene.platform.scale(left)
  for (const name of [A, B].slice(0, left)) (scene.watcher as Disks).volumes.delete(name)
  return scene
}

function assertWaits(scene: StoreScene, reason: RegExp): void {
  scene.clock.advance(WAITED_MS)
  for (const member of scene.members) {
    assert.is(member.node.ready().ok, false)
    assert.match(member.node.ready().reason, reason)
    assert.equal([scene.tryWrite(member.name), ...scene.read(member, ['key-1'])], ['TRY_AGAIN', 'TRY_AGAIN'])
  }
}

for (let seed = 1; seed <= rounds(2, 12); seed++) {
  test(`a store that shrinks onto a new volume waits, and has all keys when it has grown (seed ${seed})`, () => {
    const scene = shrunk(seed)
    scene.start(A)
    assertWaits(scene, /the data of jackdaw-1, jackdaw-2: scale up again/)
    scene.scale(3)
    scene.assertWorks()
    scene.close()
  })
}

test('two pods with new volumes wait for the third volume', () => {
  const scene = shrunk(1, 2)
  for (const name of [A, B]) scene.start(name)
  assertWaits(scene, /the data of jackdaw-2: scale up again/)
  scene.close()
})

for (const cure of ['a takeover', 'the deletion of the other volumes'])
  for (const allowsClaims of cure === 'a takeover' ? [true, false] : [true])
    test(`${cure} starts an empty store (claims are listed: ${allowsClaims})`, () => {
      const scene = shrunk(1)
      scene.platform.allowsClaims = allowsClaims
      const { node } = scene.start(A)
      assertWaits(scene, /CLUSTER FAILOVER TAKEOVER/)
      if (cure === 'a takeover') node.cache.topology.forceFailover()
      else for (const name of [B, C]) (scene.watcher as Disks).volumes.delete(name)
      scene.platform.scale(1)
      scene.untilReady()
      assert.equal([scene.tryWrite(A), ...scene.read(scene.primary, ['key-1'])], ['done', 'missing'])
      scene.close()
    })

test('a store without data waits while it may not list the claims', () => {
  const scene = shrunk(1)
  scene.platform.allowsClaims = false
  scene.start(A)
  assertWaits(scene, /let the pod list and watch persistentvolumeclaims/)
  scene.close()
})

for (const pods of [1, 3])
  test(`a store of ${pods} is updated and restarted without the permission, even if it has no keys`, () => {
    const scene = new StoreScene(pods)
    const names = [A, B, C].slice(0, pods)
    scene.platform.allowsClaims = false
    for (const name of names) scene.restart(name)
    scene.restart(...names)
    assert.is(scene.tryWrite(A), 'done')
    scene.close()
  })

test('a store that has shrunk with its data restarts beside the other volumes', () => {
  const scene = new StoreScene(3).writeWith(A, 'replica')
  scene.scale(1)
  scene.restart(A)
  scene.assertWorks()
  scene.close()
})

test('the volumes from before a scale-down need a takeover if the only pod has lost its own', () => {
  const scene = new StoreScene(3).writeWith(A, 'replica')
  scene.scale(1)
  assert.ok(scene.acknowledgedIn(20_000) > 0)
  scene.stopInOrder(A)
  ;(scene.watcher as Disks).volumes.delete(A)
  scene.start(A)
  scene.scale(3)
  assertWaits(scene, /waiting for a takeover/)
  scene.close()
})

test.run()
