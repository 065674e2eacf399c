/** Which reads a store reports for the other copies of an entry. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { createStore, type EvictionPolicy } from '../../../src/store/index.ts'
import { EPOCH_SHARE, MAX_EPOCH_MS } from '../../../src/store/options.ts'
import { latin1 } from '../held.ts'

const test = suite('access epochs')

/** A store with one key, in an epoch that began before the key was written. */
function scene(evictionPolicy: EvictionPolicy = 'allkeys-lru') {
  let nowMs = 1_767_225_600_000
  let reports = 0
  const onAccess = (): void => void reports++
  const store = createStore(
    { maxMemoryBytes: 2 ** 22, evictionPolicy, tombstoneMs: 1000, onAccess },
    new SeededRandom(1),
  )
  const write = (key: string): void =>
    void store.apply(new Entry().setKey(latin1(key)).setValue(Buffer.alloc(1000)).setVersion(nowMs, 0, 'w'), nowMs)
  const pass = (ms: number): void => {
    nowMs += ms
    store.sweep(nowMs, 1, () => true)
  }
  /** Reads the key three times, and returns the number of reports. */
  const read = (): number => {
    reports = 0
    for (let i = 0; i < 3; i++) assert.ok(store.get(latin1('key'), 0, 3, nowMs, new Entry()))
    return reports
  }
  pass(0)
  write('key')
  return { store, write, pass, read }
}

test('only the first read of an epoch is reported, and an epoch ends with time', () => {
  const { pass, read } = scene()
  pass(MAX_EPOCH_MS - 10_000)
  assert.is(read(), 0)
  pass(10_000)
  assert.is(read(), 1)
  pass(10_000)
  assert.is(read(), 0)
})

test('an epoch ends when new entries have filled a part of the memory', () => {
  const { store, write, pass, read } = scene()
  let written = 0
  const fillTo = (share: number): void => {
    pass(10_000)
    while (store.capacityBytes - store.freeBytes < store.capacityBytes * share) write(`new-${written++}`)
  }
  fillTo(0.8 * EPOCH_SHARE)
  assert.is(read(), 0)
  fillTo(1.5 * EPOCH_SHARE)
  assert.is(read(), 1)
})

test('a store that may not evict reports no read', () => {
  const { pass, read } = scene('noeviction')
  pass(MAX_EPOCH_MS)
  assert.is(read(), 0)
})

test.run()
