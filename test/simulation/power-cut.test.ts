/** All nodes of a store lose power while clients write. Its volumes keep only what was synced. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PROFILES } from '../../src/config/profiles.ts'
import type { Disks } from '../support/disks.ts'
import { setOf } from '../support/operations.ts'
import { rounds } from '../support/rounds.ts'
import { CONFIRMED, StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: power cut')

const WRITERS = 30

/** Starts writers on all members. Returns the list that gets the acknowledged keys. */
function write(scene: StoreScene): string[] {
  const { members } = scene
  const acknowledged: string[] = []
  const next = (writer: number, n: number): void => {
    const key = `${writer}:${n}`
    members[writer % members.length]?.node.cache.execute(setOf(key, 'v', CONFIRMED), (error, _) => {
      if (error !== null) return
      acknowledged.push(key)
      scene.clock.after(1, () => members.every(({ clock }) => !clock.dead) && next(writer, n + 1))
    })
  }
  for (let writer = 0; writer < WRITERS; writer++) next(writer, 0)
  return acknowledged
}

for (const nodes of [1, 3]) {
  test(`a store of ${nodes} keeps every acknowledged write, with one sync for many writes`, () => {
    for (let seed = 1; seed <= rounds(3, 30); seed++) {
      const scene = new StoreScene(nodes, seed, {}, PROFILES.store.persistSync)
      scene.clock.advance(10_000)
      const disk = (scene.watcher as Disks).volumes.get(scene.primary.name)
      assert.ok(disk)
      const { syncsTotal } = disk
      const acknowledged = write(scene)
      scene.clock.advance(1000 + 1000 * scene.random.next())
      assert.ok(acknowledged.length > 5 * (disk.syncsTotal - syncsTotal), `${acknowledged.length} writes`)
      for (const { name } of scene.members) scene.kill(name, true)
      scene.startAll()
      scene.untilAgreed()
      assert.equal(scene.read(scene.primary, acknowledged), ['v'], `seed ${seed}`)
      scene.close()
    }
  })
}

test.run()
