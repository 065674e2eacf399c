/**
 * The fence: a pause of the process or the silence of all peers fences a member, once for each
 * event.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SILENT } from '../../../src/lib/logger.ts'
import { SlotSet } from '../../../src/model/slot-set.ts'
import type { Context } from '../../../src/replication/core/context.ts'
import { Fence } from '../../../src/replication/ownership/fence.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('fence')

const TICK_MS = 50
const FENCE_MS = 500

interface Scene {
  readonly clock: FakeClock
  readonly fence: Fence
  /** Whether peers acknowledge continuously. Otherwise they last did so at `lastAckMs`. */
  acknowledging: boolean
  lastAckMs: number
  cutOffFrom: number
  queries: number
  response: (missing?: number) => void
  tickFor(ms: number): void
}

/** A member that is primary of one slot. */
function scene(): Scene {
  const clock = new FakeClock()
  const slots = new SlotSet()
  slots.add(7)
  const table = { primarySet: () => slots, activeSlots: slots, adopt: () => {} }
  const view = { ring: { names: ['a', 'b'] } }
  const parts = { checkpoints: { holdAll: () => {} }, view: () => view, routesChangedSoon: () => {} }
  const context = { clock, logger: SILENT, table, ...parts } as unknown as Context
  const made: Scene = {
    clock,
    fence: new Fence(
      context,
      { heardMs: () => (made.acknowledging ? clock.now() : made.lastAckMs), cutOffFrom: () => made.cutOffFrom },
      {
        query: (_slots, _timeoutMs, done) => {
          made.queries++
          made.response = (missing = 0) => done([], missing)
        },
        cancelAll: () => {},
      },
    ),
    acknowledging: true,
    lastAckMs: Number.NEGATIVE_INFINITY,
    cutOffFrom: 0,
    queries: 0,
    response: () => {},
    tickFor: (ms) => {
      for (let passed = 0; passed < ms; passed += TICK_MS) {
        clock.advance(TICK_MS)
        made.fence.tick(clock.now())
      }
    },
  }
  return made
}

test('a member whose event loop runs is not fenced', () => {
  const s = scene()
  s.tickFor(5_000)
  assert.is(s.fence.isFenced, false)
  assert.is(s.queries, 0)
})

test('a pause of a second fences the member before its next tick, until the others have responded and the old input was read', () => {
  const s = scene()
  s.tickFor(200)
  s.clock.advance(1_000)
  assert.is(s.fence.isFenced, true)
  assert.is(s.queries, 1)
  s.response()
  s.clock.advance(99)
  assert.equal([s.fence.isFenced, s.fence.wasPaused], [true, true])
  s.clock.advance(1)
  assert.equal([s.fence.isFenced, s.fence.wasPaused], [false, false])
})

test('the member stays fenced if a peer did not respond, and asks again', () => {
  const s = scene()
  s.tickFor(200)
  s.clock.advance(1_000)
  assert.is(s.fence.isFenced, true)
  s.response(1)
  assert.is(s.fence.isFenced, true)
  s.clock.advance(100)
  assert.is(s.queries, 2)
  assert.is(s.fence.isFenced, true)
  s.response()
  assert.is(s.fence.isFenced, false)
})

test('after a pause that is long enough for a failover, the member waits longer for a missing response', () => {
  for (const [awayMs, fenceMs] of [
    [2_000, FENCE_MS],
    [4_000, 2_000],
  ] as const) {
    const s = scene()
    s.tickFor(500)
    s.clock.advance(awayMs)
    assert.ok(s.fence.isFenced)
    s.response(1)
    s.tickFor(fenceMs - TICK_MS)
    assert.ok(s.fence.isFenced, `${awayMs} ms`)
    s.tickFor(TICK_MS)
    assert.is(s.fence.isFenced, false, `${awayMs} ms`)
  }
})

test('the member also waits longer if no peer has acknowledged anything for that long', () => {
  const s = scene()
  s.tickFor(500)
  s.acknowledging = false
  s.lastAckMs = s.clock.now()
  s.tickFor(4_000)
  s.acknowledging = true
  s.tickFor(TICK_MS)
  s.response(1)
  s.tickFor(1_900)
  assert.ok(s.fence.isFenced)
  s.tickFor(100)
  assert.is(s.fence.isFenced, false)
})

test('the silence of all peers fences the member once when it is noticed and once when it ends', () => {
  const s = scene()
  s.tickFor(200)
  s.acknowledging = false
  s.lastAckMs = s.clock.now()
  s.tickFor(950)
  assert.is(s.fence.isFenced, false)
  s.tickFor(50)
  assert.is(s.fence.isFenced, true)
  s.tickFor(FENCE_MS)
  assert.is(s.fence.isFenced, false)
  s.tickFor(10_000)
  assert.is(s.queries, 1)
  s.acknowledging = true
  s.tickFor(50)
  assert.is(s.fence.isFenced, true)
  s.response()
  assert.is(s.fence.isFenced, false)
  s.tickFor(10_000)
  assert.is(s.queries, 2)
})

test('there is no query if no peer has ever acknowledged anything, or if the silent peers are gone', () => {
  const s = scene()
  s.acknowledging = false
  s.tickFor(5_000)
  assert.is(s.queries, 0)
  s.acknowledging = true
  s.tickFor(100)
  s.acknowledging = false
  s.lastAckMs = s.clock.now()
  s.tickFor(1_500)
  assert.is(s.queries, 1)
  s.lastAckMs = Number.NEGATIVE_INFINITY
  s.tickFor(5_000)
  assert.is(s.fence.isFenced, false)
  assert.is(s.queries, 1)
})

test('a member whose streams are all broken is fenced until one is open and the peers have responded', () => {
  const s = scene()
  const cutOffFrom = (members: number): boolean => {
    s.cutOffFrom = members
    s.fence.onStreamsChanged()
    s.tickFor(TICK_MS)
    return s.fence.isFenced
  }
  assert.not(cutOffFrom(1), 'one peer cannot declare it dead at once')
  assert.equal([cutOffFrom(2), cutOffFrom(1), cutOffFrom(0)], [true, true, true])
  s.response()
  assert.not(s.fence.isFenced)
})

test.run()
