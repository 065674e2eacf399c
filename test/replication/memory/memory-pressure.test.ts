/** Which copies a member gives up when its memory is short. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterView } from '../../../src/placement/index.ts'
import { MemoryPressure } from '../../../src/replication/memory/memory-pressure.ts'
import { newStore, term } from '../fakes.ts'
import { EARLIER, Scene, SLOT } from '../replica-scene.ts'

const test = suite('memory pressure')

for (const [what, hasTakenOver, restarts] of [
  ['emptied', false, 0],
  ['kept if its member has just become the primary', true, 0],
  ['kept if its primary has restarted, and may lack the last writes', false, 1],
] as const)
  test(`a stand-in copy is ${what}`, () => {
    const scene = new Scene({ store: newStore('noeviction') }).streamed(EARLIER, 'value')
    const present = [{ name: EARLIER.name, generation: EARLIER.generation + restarts, leaving: false }]
    const view = new ClusterView({ ringNames: [EARLIER.name], present, confirmedGone: [], replicas: 1 })
    const pressure = new MemoryPressure({ ...scene.context, view: () => view }, scene.streams, { request: () => {} })
    Object.defineProperties(scene.store, { freeBytes: { value: 0 }, availableBytes: { value: 0 } })
    pressure.tick(true)
    if (hasTakenOver) {
      scene.streams.end(SLOT)
      scene.table.take(SLOT, term('me', 300))
    }
    scene.pass(100)
    assert.equal([scene.store.slotEntries(SLOT), pressure.refusedTotal], what === 'emptied' ? [0, 1] : [1, 0])
  })

test.run()
