/** Which copies a member gives up when its memory is short. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MAX_OVERDRAFT_BYTES } from '../../../src/model/atomic-unit.ts'
import { setUnshardedDatabases } from '../../../src/model/slot.ts'
import type { StoreLog } from '../../../src/model/store-log.ts'
import { DATABASES } from '../../../src/model/stored-key.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { MemoryPressure } from '../../../src/replication/memory/memory-pressure.ts'
import { newStore, term } from '../fakes.ts'
import { EARLIER, Scene, SLOT } from '../replica-scene.ts'

const test = suite('memory pressure')

for (const [what, hasTakenOver, restarts, { leaving = false, hasVolume = false, replicas = 1 }] of [
  ['emptied', false, 0, {}],
  ['kept if its member has just become the primary', true, 0, {}],
  ['kept if its primary has restarted, and may lack the last writes', false, 1, {}],
  ['kept if its primary is leaving', false, 0, { leaving: true }],
  ['emptied if its leaving primary has a volume', false, 0, { leaving: true, hasVolume: true }],
  ['kept for such a primary without replicas', false, 0, { leaving: true, hasVolume: true, replicas: 0 }],
] as [string, boolean, number, { leaving?: boolean; hasVolume?: boolean; replicas?: number }][])
  test(`a stand-in copy is ${what}`, () => {
    const scene = new Scene({ store: newStore('noeviction') }).streamed(EARLIER, 'value')
    const present = [{ name: EARLIER.name, generation: EARLIER.generation + restarts, leaving }]
    const view = new ClusterView({ ringNames: [EARLIER.name], present, confirmedGone: [], replicas })
    if (hasVolume) scene.store.log = new Proxy({}, { get: () => () => {} }) as StoreLog
    const pressure = new MemoryPressure({ ...scene.context, view: () => view }, scene.streams, { request: () => {} })
    Object.defineProperties(scene.store, { freeBytes: { value: 0 }, availableBytes: { value: 0 } })
    pressure.tick(true)
    if (hasTakenOver) {
      scene.streams.end(SLOT)
      scene.table.take(SLOT, term('me', 300))
    }
    scene.pass(100)
    assert.equal([scene.store.slotEntries(SLOT), pressure.refusedTotal], what.startsWith('emptied') ? [0, 1] : [1, 0])
  })

test('a snapshot may exceed the memory by a sixteenth, and in a store by what scripts may overdraw', () => {
  const scene = new Scene()
  const excessBytes = (capacityBytes: number, evictsAnyKey: boolean): number => {
    const store = { epochs: {}, freeBytes: 0, headroomBytes: 0, availableBytes: 0, capacityBytes, evictsAnyKey }
    const context = { ...scene.context, store } as typeof scene.context
    return new MemoryPressure(context, scene.streams, { request: () => {} }).report.snapshotBytes
  }
  assert.is(excessBytes(160, false), 10)
  setUnshardedDatabases(2 ** DATABASES - 1)
  const unsharded = [excessBytes(160, true), excessBytes(160, false), excessBytes(32 * MAX_OVERDRAFT_BYTES, false)]
  setUnshardedDatabases(0)
  assert.equal(unsharded, [10, MAX_OVERDRAFT_BYTES, 2 * MAX_OVERDRAFT_BYTES])
})

test.run()
