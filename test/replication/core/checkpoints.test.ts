/** For how long a member remembers that the owner of a slot may lack entries. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { SLOT_COUNT } from '../../../src/model/slot.ts'
import type { StoreLog } from '../../../src/model/store-log.ts'
import { ZERO_STAMP } from '../../../src/model/version.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { Checkpoints } from '../../../src/replication/core/checkpoints.ts'
import { Discards } from '../../../src/replication/core/discards.ts'
import { WatermarkTable } from '../../../src/replication/core/watermark-table.ts'
import { CHECKPOINT_MS, HOLD_CHECKPOINT_MS } from '../../../src/replication/options.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { ALL_LIVE, newStore, newTable, peer, term } from '../fakes.ts'

const test = suite('checkpoints')

const SLOT = 5
const NAMES = ['me', 'other']
const VIEW = new ClusterView({
  ringNames: NAMES,
  present: NAMES.map((name) => ({ ...peer(name), leaving: false })),
  confirmedGone: [],
  missing: [],
  replicas: 1,
})

test('a held checkpoint of the primary stays held at a replica that has noticed no absence', () => {
  const clock = new FakeClock()
  const table = newTable()
  const hybrid = new HybridClock(clock)
  const store = newStore()
  const discards = new Discards({ clock, store })
  const checkpoints = new Checkpoints({ clock, hybrid, store, discards, members: ALL_LIVE }, table)
  const isHeldAfter = (ms: number): boolean => {
    // Each comparison repeats it, which must not extend the time.
    checkpoints.hold(new Map([[SLOT, ZERO_STAMP]]))
    clock.advance(ms)
    checkpoints.review(clock.now(), VIEW, { position: () => ZERO_STAMP }, new WatermarkTable())
    return checkpoints.isHeld(SLOT)
  }
  assert.is(isHeldAfter(HOLD_CHECKPOINT_MS - 1), true)
  assert.is(isHeldAfter(1), false)
})

test('a held checkpoint stays above an evicted entry, whose older value another volume may have', () => {
  const clock = new FakeClock()
  const [table, store, hybrid, watermarks] = [newTable(), newStore(), new HybridClock(clock), new WatermarkTable()]
  const log = { checkpoints: new Float64Array(SLOT_COUNT), writeCheckpoint: () => {}, writeCheckpoints: () => {} }
  store.log = log as unknown as StoreLog
  const discards = new Discards({ clock, store })
  const checkpoints = new Checkpoints({ clock, hybrid, store, discards, members: ALL_LIVE }, table)
  table.take(SLOT, term('me', 1))
  checkpoints.hold(new Map([[SLOT, ZERO_STAMP]]))
  const evicted = hybrid.next()
  clock.advance(CHECKPOINT_MS)
  checkpoints.onEvicted(SLOT, evicted, hybrid.physicalMs())
  watermarks.raise(SLOT, evicted)
  assert.ok((log.checkpoints[SLOT] as number) > evicted.ms)
  checkpoints.review(clock.now(), VIEW, { position: () => ZERO_STAMP }, watermarks)
  assert.ok((log.checkpoints[SLOT] as number) > evicted.ms)
})

test.run()
