/**
 * All members stop, and start again from their volumes. The furthest complete copy of the latest
 * term is used, and a volume that cannot be shown to be current is not served. `disks.test.ts` has
 * power cuts with old, empty and late volumes.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import type { FakeDisk } from '../persistence/fake-disk.ts'
import type { Instance } from '../support/cluster.ts'
import type { Disks } from '../support/disks.ts'
import { deleteOf, setOf } from '../support/operations.ts'
import { keysOf, Scene } from '../support/scene.ts'

const test = suite('simulation: volumes')

const [A, B, C] = ['jackdaw-0', 'jackdaw-1', 'jackdaw-2']
const [KEPT, CHANGED, DELETED] = [keysOf('kept-', 100), keysOf('changed-', 100), keysOf('deleted-', 100)]
const SYNCED_MS = 1500
/** Longer than `startWaitMs`. */
const WAITED_MS = 40_000

function filled(node: Partial<NodeOptions>, nodes: number = 3): Scene {
  const scene = new Scene({ nodes, seed: 1, node }, 'with volumes')
  scene.setAll(scene.instance(A), [...KEPT, ...CHANGED, ...DELETED], 'old')
  scene.calm()
  return scene
}

function change(scene: Scene, value: string = 'new'): void {
  const via = scene.members.at(-1) as Instance
  scene.write(via, [...CHANGED.map((key) => setOf(key, value)), ...DELETED.map((key) => deleteOf(key))])
}

function start(scene: Scene, ...names: string[]): void {
  for (const name of names) scene.start(name)
}

function loseVolume(scene: Scene, name: string): void {
  assert.ok((scene.watcher as Disks).volumes.delete(name))
}

/** A store must refuse to go on by itself. An operator then ends its wait. */
function takeOver(scene: Scene): void {
  const { node, partition } = scene.members[0] as Instance
  if (partition === 'serve') return
  scene.clock.advance(WAITED_MS)
  assert.not.equal(node.awaitedMembers, [])
  node.cache.topology.forceFailover()
}

function present(scene: Scene, keys: readonly string[]): string[] {
  return keys.filter((key) => !scene.read(scene.instance(A), [key]).includes('missing'))
}

function hasOldValues(scene: Scene): boolean {
  return scene.read(scene.instance(A), [...CHANGED, ...DELETED]).includes('old')
}

function assertNothingLost(scene: Scene): void {
  scene.untilAgreed()
  const found = [KEPT, CHANGED, DELETED].map((keys) => scene.read(scene.members[0] as Instance, keys))
  assert.equal(found, [['old'], ['new'], ['missing']])
  scene.close()
}

for (const partition of ['serve', 'refuse'] as const) {
  const scenario = (name: string, play: (scene: Scene) => void, nodes: number = 3): void =>
    test(`${name} (${partition})`, () => play(filled({ partition }, nodes)))

  scenario('a planned stop of all members at once loses nothing', (scene) => {
    change(scene)
    scene.stopInOrder(A, B, C)
    scene.clock.advance(600_000)
    start(scene, A, B, C)
    assertNothingLost(scene)
  })

  for (const order of [
    [A, B, C],
    [C, B, A],
  ]) {
    scenario(`members that stop one by one and start in the order ${order} lose nothing`, (scene) => {
      for (const name of [A, B, C]) {
        change(scene, name === C ? 'new' : `before the stop of ${name}`)
        scene.stopInOrder(name)
      }
      for (const name of order) {
        start(scene, name)
        scene.clock.advance(10_000)
      }
      assertNothingLost(scene)
    })
  }

  for (const apartMs of [300, 2000, 3400]) {
    scenario(`restarts of all members that overlap by all but ${apartMs} ms lose nothing`, (scene) => {
      change(scene)
      let restarted = 0
      for (const name of [A, B, C]) {
        scene.stop(name, () => {
          start(scene, name)
          restarted++
        })
        scene.clock.advance(apartMs)
      }
      scene.runUntil(() => restarted === 3, 120_000, 'the restarts', 100)
      assertNothingLost(scene)
    })
  }

  scenario(
    'a single member loses nothing in a planned stop, and nothing that was synced in a power cut',
    (scene) => {
      change(scene, 'first')
      scene.stopInOrder(A)
      start(scene, A)
      scene.untilAgreed(5000)
      assert.equal(scene.read(scene.instance(A), CHANGED), ['first'])
      change(scene)
      scene.clock.advance(SYNCED_MS)
      scene.kill(A)
      scene.clock.advance(600_000)
      start(scene, A)
      assertNothingLost(scene)
    },
    1,
  )

  scenario('a power cut of all members loses nothing that was synced, although one never returns', (scene) => {
    change(scene)
    scene.clock.advance(SYNCED_MS)
    for (const name of [A, B, C]) scene.kill(name)
    scene.clock.advance(600_000)
    start(scene, B, C)
    takeOver(scene)
    assertNothingLost(scene)
  })

  for (const how of ['one by one', 'together']) {
    scenario(`the volumes of a majority that has stopped ${how} are not served without the last member`, (scene) => {
      if (how === 'together') scene.stopInOrder(A, B)
      else for (const name of [A, B]) scene.stopInOrder(name)
      change(scene)
      scene.clock.advance(SYNCED_MS)
      scene.kill(C)
      start(scene, A, B)
      for (const ms of [1000, WAITED_MS]) {
        scene.clock.advance(ms)
        assert.not(hasOldValues(scene), `after ${ms} ms`)
      }
      start(scene, C)
      assertNothingLost(scene)
    })
  }

  scenario(
    'if the last member loses its volume, a cache misses, and a takeover of a store counts the loss',
    (scene) => {
      scene.stopInOrder(A, B)
      change(scene)
      scene.stopInOrder(C)
      loseVolume(scene, C)
      start(scene, A, B, C)
      takeOver(scene)
      scene.untilAgreed()
      assert.is(hasOldValues(scene), partition === 'refuse')
      // A cache also counts the copies that it discards.
      const lost = scene.total('slotsLostTotal')
      assert.ok(partition === 'refuse' ? lost === SLOT_COUNT : lost >= SLOT_COUNT)
      scene.close()
    },
  )

  scenario('a member that is cut off does not win because the pods of the majority are deleted', (scene) => {
    scene.cutOff([scene.instance(A)])
    change(scene)
    scene.stopInOrder(B, C)
    scene.clock.advance(WAITED_MS)
    scene.network.joinAll()
    if (partition === 'refuse') {
      scene.platform.scale(1)
      scene.stopInOrder(A)
      start(scene, A)
      scene.clock.advance(WAITED_MS)
      scene.platform.scale(3)
    }
    start(scene, B, C)
    assertNothingLost(scene)
  })

  scenario('a scale-down waits for the remaining pod if it is being replaced', (scene) => {
    scene.stopInOrder(A)
    change(scene)
    scene.platform.scale(1)
    scene.clock.advance(100)
    scene.clock.after(10_000, () => start(scene, A))
    scene.stopInOrder(B, C)
    scene.clock.advance(10_000)
    assertNothingLost(scene)
  })

  scenario('the volume of one member of three is not served', (scene) => {
    scene.kill(A)
    scene.clock.advance(5000)
    change(scene)
    scene.clock.advance(SYNCED_MS)
    for (const name of [B, C]) scene.kill(name)
    start(scene, A)
    scene.clock.advance(WAITED_MS)
    assert.not(hasOldValues(scene))
    start(scene, B, C)
    assertNothingLost(scene)
  })
}

/** A stopped store that is scaled to one pod, whose volume is new. */
function storeWithNewFirstVolume(): Scene {
  const scene = filled({ partition: 'refuse' })
  change(scene)
  scene.stopInOrder(A, B, C)
  loseVolume(scene, A)
  scene.platform.scale(1)
  return scene
}

test('a single pod with a new volume and no writes does not empty the other volumes of a store', () => {
  const scene = storeWithNewFirstVolume()
  for (const name of [A, B, C]) {
    start(scene, name)
    scene.clock.advance(WAITED_MS)
    scene.platform.scale(3)
  }
  takeOver(scene)
  assertNothingLost(scene)
})

test('a pod that ran alone with a new volume and no writes waits for the other volumes at its next start', () => {
  const scene = storeWithNewFirstVolume()
  start(scene, A)
  scene.clock.advance(WAITED_MS)
  scene.stopInOrder(A)
  scene.platform.scale(3)
  start(scene, A)
  scene.clock.advance(WAITED_MS)
  start(scene, B, C)
  takeOver(scene)
  assertNothingLost(scene)
})

for (const [crashMs, first] of [
  [2500, [B, C]],
  [10_000, [C]],
] as const)
  test(`after a crash in the stop of a cache, ${first} wait for a pod that may have started alone`, () => {
    const scene = filled({ partition: 'serve' })
    scene.platform.scale(0)
    scene.clock.after(crashMs, () => {
      scene.kill(C)
      scene.platform.deleted(C)
    })
    scene.stopInOrder(A, B)
    scene.clock.advance(crashMs)
    scene.platform.scale(1)
    start(scene, A)
    scene.untilAgreed()
    change(scene)
    scene.stopInOrder(A)
    scene.platform.scale(3)
    start(scene, ...first)
    scene.clock.advance(WAITED_MS)
    start(scene, ...[A, B].filter((name) => !scene.instances.has(name)))
    scene.untilAgreed()
    assert.not(hasOldValues(scene))
    scene.close()
  })

test('pods of a cache that restart while they wait still replace a lost volume', () => {
  const scene = filled({ partition: 'serve' })
  change(scene)
  scene.stopInOrder(A, B, C)
  loseVolume(scene, C)
  start(scene, A, B)
  for (const name of [A, B]) {
    scene.clock.advance(5000)
    scene.stopInOrder(name)
    start(scene, name)
  }
  start(scene, C)
  assertNothingLost(scene)
})

for (const fault of ['cut off', 'paused'])
  test(`a member of a store that was ${fault} during a scale to one refuses writes until an operator takes over`, () => {
    const scene = filled({ partition: 'refuse' })
    const last = scene.instance(A)
    scene.cutOff([last], 0)
    if (fault === 'paused') last.clock.pause()
    scene.clock.advance(10_000)
    scene.platform.scale(1)
    scene.stopInOrder(B, C)
    scene.clock.advance(5000)
    if (fault === 'paused') last.clock.resume()
    scene.clock.advance(WAITED_MS)
    const deletions = DELETED.map((key) => deleteOf(key))
    assert.ok(scene.send(last, deletions).every(({ error }) => error))
    last.node.cache.topology.forceFailover()
    scene.untilAgreed()
    scene.write(last, deletions)
    scene.close()
  })

for (const partition of ['serve', 'refuse'] as const)
  test(`old volumes do not silently undo what a single pod has written between two stops of all (${partition})`, () => {
    const scene = filled({ partition })
    scene.platform.scale(0)
    scene.stopInOrder(A, B, C)
    scene.platform.scale(1)
    start(scene, A)
    scene.clock.advance(WAITED_MS)
    if (partition === 'refuse') scene.instance(A).node.cache.topology.forceFailover()
    scene.untilAgreed()
    change(scene)
    scene.stopInOrder(A)
    scene.platform.scale(3)
    start(scene, B, C)
    scene.clock.advance(WAITED_MS)
    start(scene, A)
    scene.untilAgreed()
    assert.ok(partition === 'serve' ? !hasOldValues(scene) : scene.total('slotsLostTotal') > 0)
    scene.close()
  })

test('new pods do not make a majority of a member that was cut off, while the volumes of the others are pending', () => {
  const scene = filled({ partition: 'serve' })
  scene.cutOff([scene.instance(A)])
  change(scene)
  scene.stopInOrder(B, C)
  scene.network.joinAll()
  scene.platform.scale(5)
  start(scene, 'jackdaw-3', 'jackdaw-4')
  scene.clock.advance(WAITED_MS)
  scene.setAll(scene.instance(A), KEPT, 'new')
  scene.calm()
  start(scene, B, C)
  scene.untilAgreed()
  assert.not(scene.read(scene.instance(A), [...KEPT, ...CHANGED, ...DELETED]).includes('old'))
  scene.close()
})

test('the last pod of a full cache evicts no key for the slots of stopping pods', () => {
  const scene = new Scene({ nodes: 3, seed: 1, node: { maxMemoryBytes: 2 * 2 ** 20 } }, 'with volumes')
  const [keys, value] = [keysOf('key-', 850), 'x'.repeat(2000)]
  for (const key of keys) scene.setAll(scene.instance(A), [key], value)
  for (const name of [A, B, C]) scene.stopInOrder(name)
  start(scene, A, B, C)
  scene.untilAgreed()
  assert.not(scene.read(scene.instance(A), keys).includes('missing'))
  scene.close()
})

for (const names of [[A], [A, B, C]])
  test(`a cache that evicts loses no further key in a restart of ${names}`, () => {
    const scene = new Scene({ nodes: names.length, seed: 1, node: { maxMemoryBytes: 2 * 2 ** 20 } }, 'with volumes')
    const keys = keysOf('key-', 3000)
    for (const [i, key] of keys.entries()) scene.setAll(scene.instance(A), [key], 'x'.repeat((i * 7919) % 4000))
    scene.calm()
    const kept = present(scene, keys)
    scene.stopInOrder(...names)
    start(scene, ...names)
    scene.untilAgreed()
    assert.equal(present(scene, keys), kept)
    scene.close()
  })

test('a full cache evicts no key if it is scaled up again before its last pod has stopped', () => {
  const scene = new Scene({ nodes: 3, seed: 1, node: { maxMemoryBytes: 2 * 2 ** 20 } }, 'with volumes')
  const [keys, value] = [keysOf('key-', 1400), 'x'.repeat(2000)]
  for (const key of keys) scene.setAll(scene.instance(A), [key], value)
  scene.calm()
  const kept = present(scene, keys).length
  scene.platform.scale(0)
  scene.platform.stopping(C)
  scene.stopInOrder(A, B)
  scene.platform.scale(3)
  start(scene, A)
  scene.clock.advance(10_000)
  scene.stopInOrder(C)
  start(scene, B, C)
  scene.untilAgreed()
  assert.is(present(scene, keys).length, kept)
  scene.close()
})

test('the only pod without a volume waits for a new pod before it stops', () => {
  const scene = new Scene({ nodes: 1, seed: 1, node: { partition: 'refuse' } })
  scene.setAll(scene.instance(A), KEPT, 'old')
  scene.platform.scale(2)
  scene.platform.create(B, 'starting', '10.0.0.99:7946')
  scene.clock.advance(100)
  scene.clock.after(8000, () => start(scene, B))
  scene.stopInOrder(A)
  scene.clock.advance(8000)
  start(scene, A)
  scene.untilAgreed()
  assert.equal(scene.read(scene.instance(A), KEPT), ['old'])
  scene.close()
})

test('a cache counts the loss if a single pod with a new volume empties the other volumes', () => {
  const scene = filled({ partition: 'serve' })
  scene.stopInOrder(A, B, C)
  loseVolume(scene, A)
  scene.platform.scale(1)
  start(scene, A)
  scene.untilAgreed()
  scene.platform.scale(3)
  start(scene, B, C)
  scene.untilAgreed()
  assert.equal([present(scene, KEPT), scene.total('slotsLostTotal') > 0], [[], true])
  scene.close()
})

test('a rolling update can raise the number of copies', () => {
  const scene = filled({ partition: 'refuse' })
  change(scene)
  for (const name of [C, B, A]) {
    scene.stopInOrder(name)
    scene.start(name, { replicas: 2 })
    scene.untilReady()
  }
  assertNothingLost(scene)
})

/** Changes the keys while the logs of the named members fail. Then all members crash. */
function crashAfterGap(scene: Scene, ...names: string[]): void {
  for (const name of names) {
    const disk = (scene.watcher as Disks).volumes.get(name) as FakeDisk
    disk.fault = (_number, call) => (call.startsWith('write') ? new Error('EIO: i/o error') : 0)
  }
  change(scene)
  scene.clock.advance(SYNCED_MS)
  for (const { name } of scene.members) scene.kill(name)
}

for (const names of [[A], [A, B, C]]) {
  for (const [partition, found] of [
    ['serve', 'missing'],
    ['refuse', 'old'],
  ] as const) {
    test(`after a gap in the logs of ${names}, keys are ${found} (${partition})`, () => {
      const scene = filled({ partition }, names.length)
      crashAfterGap(scene, ...names)
      start(scene, ...names)
      takeOver(scene)
      scene.untilAgreed()
      assert.equal(scene.read(scene.instance(A), [...KEPT, ...CHANGED]), [found])
      if (partition === 'refuse') assert.is(scene.total('slotsLostTotal'), SLOT_COUNT)
      scene.close()
    })
  }
}

test('a store whose logs have gaps waits for the member with a complete one', () => {
  const scene = filled({ partition: 'refuse', replicas: 2 })
  crashAfterGap(scene, A, B)
  start(scene, A, B)
  scene.clock.advance(WAITED_MS)
  assert.not(hasOldValues(scene))
  start(scene, C)
  takeOver(scene)
  assertNothingLost(scene)
})

test.run()
