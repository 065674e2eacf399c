/**
 * The replica of a store misses a write. While it catches up, its primary is lost for good, and an
 * operator takes over. The slot must be as it was before the missed write.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SLOT_ENTRIES_PER_TURN } from '../../src/model/slot.ts'
import type { Instance } from '../support/cluster.ts'
import type { Disks } from '../support/disks.ts'
import { keysOf, type Part, partOf, Scene } from '../support/scene.ts'

const test = suite('simulation: old copies')

const TAG = '{sessions}'
const KEYS = keysOf(TAG, 3 * SLOT_ENTRIES_PER_TURN)

function scenario(name: string, meanwhile: (scene: Scene, replica: Instance) => void): void {
  test(name, () => {
    const node = { partition: 'refuse', evictionPolicy: 'noeviction' } as const
    const scene = new Scene({ nodes: 3, seed: 1, node }, 'with volumes')
    const of = (part: Part) => scene.members.find((member) => partOf(member, TAG) === part) as Instance
    const [primary, { name: replicaName }, third] = [of('primary'), of('replica'), of('none')]
    scene.setAll(primary, KEYS, 'old')
    scene.calm()
    scene.stopInOrder(replicaName)
    scene.setAll(primary, KEYS.slice(0, 100), 'missed')
    scene.start(replicaName)
    const replica = scene.instance(replicaName)
    const entries = (): number => replica.node.store.stats().entries
    scene.runUntil(() => entries() > 0 && entries() < KEYS.length, 30_000, 'a part of the snapshot', 1)
    scene.kill(primary.name)
    meanwhile(scene, replica)
    scene.clock.advance(10_000)
    for (const member of scene.members) member.node.internals.replication.forceFailover()
    scene.clock.advance(10_000)
    assert.equal(scene.read(third, KEYS), ['old'])
    scene.close()
  })
}

scenario('the old copy in memory takes over', () => {})

scenario('an old copy that is only on the volume takes over without a restart', (scene, { node }) => {
  const { maxMemoryBytes } = node
  node.setMaxMemory(node.store.stats().allocatedBytes)
  scene.clock.advance(100)
  assert.not(node.store.keepsRules, 'the old copy has left memory')
  node.setMaxMemory(maxMemoryBytes)
})

scenario('the old copy takes over after a due snapshot and a power cut', (scene, { name }) => {
  const disks = scene.watcher as Disks
  disks.logs.get(name)?.rewrite()
  scene.clock.advance(2000)
  scene.kill(name)
  scene.start(name)
})

test.run()
