/** Large writes to a full store evict in steps and in order, and other requests run in between. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op } from '../../../src/cache/operation.ts'
import { Entry } from '../../../src/model/entry.ts'
import { BusyClock } from '../../support/busy-clock.ts'
import { EPOCH_MS, FakeClock } from '../../support/fake-clock.ts'
import { type LocalCache, localCache } from '../../support/local-cache.ts'
import { ask, askTransaction, getOf, operationOf, setOf, setRequestOf } from '../../support/operations.ts'

const test = suite('large writes')

const LIMIT_BYTES = 8 * 1024 * 1024
const LARGE = 'x'.repeat(40_000)

/** A cache that has evicted small entries. */
function fullCache(): LocalCache & { readonly clock: BusyClock } {
  const clock = new BusyClock()
  const local = localCache({ maxMemoryBytes: LIMIT_BYTES, clock })
  const entry = new Entry()
  for (let i = 0; local.store.stats().evictedTotal === 0; i++) {
    local.store.apply(entry.setKey(Buffer.from(`small:${i}`)).setVersion(EPOCH_MS, 0, 'local'), EPOCH_MS)
  }
  clock.lookMs = 1
  return { ...local, clock }
}

test('a large value waits for evictions, and other requests are served meanwhile', () => {
  const { cache, store, clock } = fullCache()
  const large = ask(cache, setOf('large', LARGE))
  assert.is(large.state, 'pending')
  let most = 0
  let turns = 0
  for (; large.state === 'pending'; turns++) {
    assert.is(ask(cache, setOf('counter', String(turns))).state, 'done')
    const before = store.stats().evictedTotal
    clock.advance(1)
    most = Math.max(most, store.stats().evictedTotal - before)
  }
  assert.is(large.state, 'done')
  assert.ok(turns > 1 && most < 200, `${turns} turns, ${most} entries evicted in one`)
  assert.is(ask(cache, getOf('large')).told?.entry?.value.length, LARGE.length)
})

test('large writes are executed in order, and later operations see their result', () => {
  const { cache, clock } = fullCache()
  const done: string[] = []
  for (const name of ['a', 'b', 'c']) cache.execute(setOf('large', LARGE + name), () => done.push(name))
  cache.execute(operationOf(Op.Append, 'large', LARGE), () => done.push('append'))
  for (let i = 0; i < 1000 && done.length < 4; i++) clock.advance(1)
  assert.equal(done, ['a', 'b', 'c', 'append'])
  assert.is(ask(cache, getOf('large')).told?.entry?.value.length, 2 * LARGE.length + 1)
})

test('a transaction over several slots of this member waits too, whatever the size of the old values', () => {
  const clock = new FakeClock()
  const { cache } = localCache({ clock, congested: true })
  const list = () => Array.from({ length: 10 }, (_, i) => setOf(`large:${i}`, 'x'.repeat(1_000_000)))
  for (const _ of ['creates', 'replaces']) {
    const asked = askTransaction(cache, list())
    assert.is(asked.state, 'pending')
    clock.advance(1000)
    assert.is(asked.state, 'done')
  }
})

test('many values of one request are written in time slices, despite evictions', () => {
  const { cache, store, clock } = fullCache()
  let result = 0
  const requests = Array.from({ length: 200 }, (_, i) => setRequestOf(`page:${i}`, 'x'.repeat(20_000)))
  const evictedBefore = store.stats().evictedTotal
  cache.setMany(requests, (_error, answer) => {
    result = answer?.set ?? -1
  })
  assert.ok(store.stats().evictedTotal - evictedBefore < 2000)
  for (let i = 0; i < 1000 && result === 0; i++) clock.advance(1)
  assert.is(result, requests.length)
})

test('a store with enough memory stores a large value immediately', () => {
  const { cache } = localCache({ clock: new FakeClock() })
  assert.is(ask(cache, setOf('large', LARGE)).state, 'done')
})

test('all large writes together wait a fifth of the timeout for a replica that stays behind', () => {
  const clock = new FakeClock()
  const { cache } = localCache({ clock, congested: true })
  const writes = ['a', 'b', 'c'].map((key) => ask(cache, setOf(key, LARGE)))
  clock.advance(190)
  assert.ok(writes.every(({ state }) => state === 'pending'))
  clock.advance(20)
  assert.ok(writes.every(({ state }) => state === 'done'))
})

test.run()
