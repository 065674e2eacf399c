/** The only pod of a store confirms its own writes. A pod whose peers are absent does not. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ask, setOf } from '../support/operations.ts'
import { rounds } from '../support/rounds.ts'
import { SimulatedResp } from '../support/simulated-resp.ts'
import { CONFIRMED, STORE, StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: one pod')

const [A, B, C] = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
/** Longer than `startWaitMs`, and than an absent member stays on the ring. */
const WAITED_MS = 40_000

function scenario(name: string, play: (scene: StoreScene) => void): void {
  for (const part of ['primary', 'replica'] as const)
    for (let seed = 1; seed <= rounds(1, 3); seed++)
      test(`${name} (pod 0 is ${part}, seed ${seed})`, () => {
        const scene = new StoreScene(3, seed).writeWith(A, part)
        play(scene)
        scene.close()
      })
}

scenario('a store works after a scale-down to one pod, and after a restart of that pod', (scene) => {
  scene.scale(1)
  scene.assertWorks()
  scene.restart(A)
  scene.assertWorks()
  assert.is(scene.total('slotsLostTotal'), 0)
})

scenario('a write needs a replica again as soon as three pods are wanted', (scene) => {
  scene.scale(1)
  scene.settle()
  scene.platform.scale(3)
  scene.clock.advance(100)
  assert.is(scene.acknowledgedIn(WAITED_MS), 0)
  for (const name of [B, C]) scene.start(name)
  scene.settle()
  scene.cutOff([scene.primary], 500)
  scene.kill(scene.primary.name, true)
  scene.assertWorks()
})

scenario('a pod does not confirm alone because the others have stopped', (scene) => {
  scene.stopInOrder(B, C)
  assert.is(scene.acknowledgedIn(WAITED_MS), 0)
  assert.is(scene.tryWrite(A), 'NO_REPLICAS')
})

scenario('the volumes of removed pods wait for the pod that has written alone', (scene) => {
  scene.scale(1)
  scene.assertWorks()
  scene.stopInOrder(A)
  scene.scale(3)
  assert.is(scene.acknowledgedIn(WAITED_MS), 0)
  scene.start(A)
  scene.assertWorks()
})

for (const beforeMs of [0, 10_000])
  scenario(`a pod that is cut off ${beforeMs} ms before a scale-down confirms nothing`, (scene) => {
    scene.cutOff([scene.instance(A)], beforeMs)
    scene.scale(1)
    scene.network.joinAll()
    assert.is(scene.acknowledgedIn(WAITED_MS), 0)
    scene.stopInOrder(A)
    scene.start(A)
    assert.is(scene.acknowledgedIn(WAITED_MS), 0)
    scene.scale(3)
    scene.assertWorks()
  })

scenario('a pod confirms nothing if its last peer may have gone on with a pod that it never saw', (scene) => {
  const first = scene.instance(A)
  scene.stopInOrder(C)
  scene.clock.advance(2000)
  scene.platform.disconnect(first.clock)
  scene.start(C)
  scene.cutOff([first])
  assert.is(scene.tryWrite(B), 'done')
  scene.scale(1)
  scene.network.joinAll()
  scene.platform.reconnect(first.clock)
  assert.is(scene.acknowledgedIn(WAITED_MS), 0)
  scene.scale(3)
  scene.assertWorks()
})

scenario('a scale-down ends although a pod is killed while it stops', (scene) => {
  scene.platform.scale(1)
  scene.stopInOrder(C)
  scene.kill(B)
  scene.platform.deleted(B)
  scene.assertWorks()
})

scenario('a pod that is behind catches up during the scale-down', (scene) => {
  scene.stopInOrder(A)
  assert.ok(scene.acknowledgedIn(5000) > 0)
  scene.clock.after(5000, () => scene.start(A))
  scene.scale(1)
  scene.assertWorks()
})

scenario('a pod that is still behind after the scale-down waits for the others', (scene) => {
  scene.stopInOrder(A)
  assert.ok(scene.acknowledgedIn(5000) > 0)
  scene.scale(1)
  scene.start(A)
  assert.is(scene.acknowledgedIn(WAITED_MS), 0)
  assert.is(scene.tryWrite(A), 'TRY_AGAIN')
  scene.scale(3)
  scene.assertWorks()
})

test('the first write of a new store is confirmed only when its electorate is recorded', () => {
  const scene = new StoreScene(1)
  scene.calm()
  const first = ask(scene.instance(A).node.cache, setOf('key', 'value', CONFIRMED))
  assert.is(first.state, 'pending')
  scene.clock.advance(1)
  assert.is(first.state, 'done')
  scene.close()
})

test('a new store answers writes that change nothing, and WAIT counts no replica', async () => {
  const resp = new SimulatedResp({ nodes: 1, seed: 1, replicas: 2, node: { ...STORE, ...CONFIRMED } })
  const say = await resp.connect(A)
  const replies = [await say('LPOP jobs'), await say('RPUSH jobs a'), await say('WAIT 1 100')]
  await resp.close()
  assert.equal(replies, ['$-1', ':1', ':0'])
})

test('a single member does not confirm alone without Kubernetes, or in a cache', () => {
  for (const node of [{ usesKubernetes: false }, { partition: 'serve' }] as const) {
    const scene = new StoreScene(1, 1, node)
    scene.setAll(scene.instance(A), ['key'], 'value')
    scene.calm()
    assert.is(scene.tryWrite(A), 'NO_REPLICAS')
    scene.close()
  }
})

test.run()
