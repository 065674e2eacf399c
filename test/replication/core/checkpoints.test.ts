/** For how long a member remembers that the owner of a slot may lack entries. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HybridClock } from '../../../src/model/hybrid-clock.ts'
import { ZERO_STAMP } from '../../../src/model/version.ts'
import { ClusterView } from '../../../src/placement/index.ts'
import { Checkpoints } from '../../../src/replication/core/checkpoints.ts'
import { SlotTable } from '../../../src/replication/core/slot-table.ts'
import { WatermarkTable } from '../../../src/replication/core/watermark-table.ts'
import { HOLD_CHECKPOINT_MS } from '../../../src/replication/options.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { ALL_LIVE, newStore, peer } from '../fakes.ts'

const test = suite('checkpoints')

const SLOT = 5
const NAMES = ['me', 'other']

test('a held checkpoint of the primary stays held at a replica that has noticed no absence', () => {
  const clock = new FakeClock()
  const table = new SlotTable({
    nowMs: () => 0,
    isGone: () => false,
    routesChanged: () => {},
    publicationChanged: () => {},
    onDeposed: () => {},
    onFailover: () => {},
  })
  const view = new ClusterView({
    ringNames: NAMES,
    present: NAMES.map((name) => ({ ...peer(name), leaving: false })),
    confirmedGone: [],
    missing: [],
    replicas: 1,
  })
  const hybrid = new HybridClock(clock)
  const checkpoints = new Checkpoints({ clock, hybrid, store: newStore(), members: ALL_LIVE }, table)
  const isHeldAfter = (ms: number): boolean => {
    // Each comparison repeats it, which must not extend the time.
    checkpoints.hold(new Map([[SLOT, ZERO_STAMP]]))
    clock.advance(ms)
    checkpoints.review(clock.now(), view, { position: () => ZERO_STAMP }, new WatermarkTable())
    return checkpoints.isHeld(SLOT)
  }
  assert.is(isHeldAfter(HOLD_CHECKPOINT_MS - 1), true)
  assert.is(isHeldAfter(1), false)
})

test.run()
