/** Promises: a slot is confirmed to one process at a time. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SlotSet } from '../../../src/model/slot-set.ts'
import { LEASE_MS, PROMISE_MS } from '../../../src/replication/options.ts'
import { Promises } from '../../../src/replication/ownership/promises.ts'
import { peer } from '../fakes.ts'

const test = suite('promises')

function asking(): (name: string, number: number, slots: number[], nowMs: number, owned?: number[]) => number[] {
  const promises = new Promises()
  return (name, number, slots, nowMs, owned = slots) => [
    ...promises.promise(peer(name), number, SlotSet.of(slots), SlotSet.of(owned), nowMs),
  ]
}

test('a slot is promised to another process only after the last lease has ended', () => {
  const ask = asking()
  assert.equal(ask('a', 1, [1, 2], 0), [1, 2])
  assert.equal(ask('b', 1, [2, 3], LEASE_MS), [3])
  assert.equal(ask('b', 2, [2, 3], PROMISE_MS), [2, 3])
})

test('a slot that its primary no longer asks for is free at once', () => {
  const ask = asking()
  ask('a', 1, [1, 2], 0)
  ask('a', 2, [1], 1)
  assert.equal(ask('b', 1, [1, 2], 2), [2])
})

test('a slot of another owner is not promised, and the earlier promise for it stays', () => {
  const ask = asking()
  ask('a', 1, [1, 2], 0)
  assert.equal(ask('a', 2, [1, 2], 500, [1]), [1])
  assert.equal(ask('b', 1, [2], LEASE_MS), [])
  assert.equal(ask('b', 2, [2], PROMISE_MS), [2])
})

test('a request that was overtaken frees nothing', () => {
  const ask = asking()
  ask('a', 2, [1], 0)
  ask('a', 1, [], 1)
  assert.equal(ask('b', 1, [1], 2), [])
})

test.run()
