/** Entries that nobody has used for longer than an access mark can tell, and clocks that jump. */
import '../../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import { OldMarks } from '../../../src/store/eviction/old-marks.ts'
import { createStore, type EvictionPolicy } from '../../../src/store/index.ts'
import type { Indexes } from '../../../src/store/indexes/indexes.ts'
import { MAX_IDLE_MS } from '../../../src/store/options.ts'
import { EPOCH_MS } from '../../support/fake-clock.ts'

const test = suite('old access marks')

const DAY_MS = 86_400_000
/** About 1,700 of them fit into a store. */
const VALUE = Buffer.alloc(2000)

const storeWith = (evictionPolicy: EvictionPolicy) =>
  createStore({ maxMemoryBytes: 2 ** 22, evictionPolicy, tombstoneMs: 1000 }, new SeededRandom(1))
const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => Buffer.from(prefix + i))
const entryOf = (key: Buffer) => new Entry().setKey(key).setValue(VALUE).setVersion(EPOCH_MS, 0, 'a')

test('unused keys make space for a working set after the clock has jumped in either direction', () => {
  for (const policy of ['allkeys-lhd', 'allkeys-lru'] as const) {
    for (const days of [51, 99, 3650, -0.01, -30]) {
      const store = storeWith(policy)
      for (const key of keysOf('old', 1700)) store.apply(entryOf(key), EPOCH_MS)
      let nowMs = EPOCH_MS + days * DAY_MS
      const used = keysOf('new', 600)
      for (const key of used) store.apply(entryOf(key), ++nowMs)
      const hits = used.filter((key) => store.get(key, 0, key.length, nowMs, new Entry())).length
      assert.ok(hits > 590, `${policy}, ${days} days: ${hits} hits`)
    }
  }
})

test('the idle time of an unused key grows to its limit and stays there, also in a large slot', () => {
  const store = storeWith('allkeys-lhd')
  const keys = [...keysOf('spread', 300), ...keysOf('{together}', 1100)]
  for (const key of keys) store.apply(entryOf(key), EPOCH_MS)
  for (let days = 10; days < 320; days += 10) {
    const nowMs = EPOCH_MS + days * DAY_MS
    for (let seconds = SLOT_COUNT; seconds > 0; seconds--) store.sweep(nowMs - 1000 * seconds, 1, () => true)
    const idleMs = new Set(keys.map((key) => store.describe(key, 0, key.length, nowMs)?.idleMs))
    assert.equal([...idleMs], [Math.min(days * DAY_MS, MAX_IDLE_MS)], `after ${days} days`)
  }
})

test('one slot is examined each second, also after the clock has jumped back', () => {
  const slots: number[] = []
  const marks = new OldMarks({ tables: { visit: (slot: number) => slots.push(slot) } } as unknown as Indexes)
  const examined = [0, 999, 1000, -5000].map((ms) => {
    marks.tick(EPOCH_MS + ms)
    return slots.splice(0)
  })
  assert.equal(examined, [[0], [], [1], [2]])
})

test('a key stays old if each of its members is replaced before it has examined the key', () => {
  const key = Buffer.from('k')
  let store = storeWith('allkeys-lhd')
  store.apply(entryOf(key), EPOCH_MS)
  for (const days of [50, 80, 110]) {
    const [next, nowMs, slot] = [storeWith('allkeys-lhd'), EPOCH_MS + days * DAY_MS, slotOf(key)]
    store.scanSlot(slot, null, (entry, mark) => next.apply(entry, nowMs, slot, undefined, undefined, mark) !== 'full')
    assert.is(next.describe(key, 0, 1, nowMs)?.idleMs, MAX_IDLE_MS, `after ${days} days`)
    store = next
  }
})

test('a key counts as just used if the clock was slightly ahead at its last access', () => {
  const [store, key] = [storeWith('allkeys-lhd'), Buffer.from('k')]
  store.apply(entryOf(key), EPOCH_MS + 60_000)
  assert.is(store.describe(key, 0, 1, EPOCH_MS)?.idleMs, 0)
})

test.run()
