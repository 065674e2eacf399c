/** The steps of the runbook for a store that has lost two of its three pods. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CacheError } from '../../src/model/errors.ts'
import { StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: takeover')

const [A, B, C] = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const WAITED_MS = 10_000

function takeOver(scene: StoreScene): string {
  scene.clock.advance(WAITED_MS)
  const result = scene.instance(A).node.cache.topology.forceFailover()
  scene.clock.advance(WAITED_MS)
  return result instanceof CacheError ? result.code : 'done'
}

for (const part of ['primary', 'replica'] as const)
  for (const cure of ['a second pod', 'a scale-down'])
    test(`a ${part} takes over only when the lost pods are deleted, and writes after ${cure}`, () => {
      const scene = new StoreScene(3).writeWith(A, part)
      for (const name of [B, C]) scene.kill(name, true)
      for (const name of [B, C]) {
        scene.platform.stopping(name)
        assert.is(takeOver(scene), 'PARTITIONED')
        scene.platform.deleted(name)
      }
      scene.clock.advance(WAITED_MS)
      assert.is(scene.tryWrite(A), 'PARTITIONED', 'a takeover that has failed has no later effect')
      assert.is(takeOver(scene), 'done')
      assert.is(scene.tryWrite(A), 'NO_REPLICAS')
      if (cure === 'a second pod') scene.start(B)
      else scene.scale(1)
      scene.assertWorks()
      scene.close()
    })

test('a takeover fails at a member that cannot join, because it has not heard from Kubernetes', () => {
  const scene = new StoreScene(1, 1, { partition: 'serve' })
  scene.stopInOrder(A)
  scene.platform.away = true
  scene.start(A)
  assert.is(takeOver(scene), 'TRY_AGAIN')
  scene.close()
})

test.run()
