/** Which evidence explains an absent key. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { absenceOf, createStore, RemovedKeys } from '../../src/store/index.ts'

const test = suite('store: absence')

const START_MS = 1_700_000_000_000
const MS = START_MS + 5000
const KEY = Buffer.from('cart:1')

/** With space for eight removed keys. */
function empty(reservedBytes = 0) {
  const store = createStore(
    { maxMemoryBytes: 2 ** 22, evictionPolicy: 'noeviction', tombstoneMs: 1000, reservedBytes },
    new SeededRandom(1),
  )
  const removed = new RemovedKeys(0, START_MS)
  return { store, removed, at: (nowMs: number) => absenceOf(store, removed, KEY, 0, nowMs) }
}

test('an expired entry is explained before it is removed', () => {
  const { store, at } = empty()
  const entry = new Entry().setKey(KEY).setVersion(START_MS, 0, 'a')
  entry.expiresAtMs = MS
  store.apply(entry, START_MS)
  assert.equal(at(MS + 1), { reason: 'expired', ms: MS })
})

test('a flush replaces older records, and is the reason for one hour', () => {
  const { store, removed, at } = empty()
  removed.add(KEY, 0, KEY.length, 'evicted', START_MS + 1000)
  store.invalidate({ scope: 'database', database: 0, ms: MS, counter: 0 }, MS)
  assert.equal(at(MS + 3_599_000), { reason: 'flushed', ms: MS })
  assert.equal(at(MS + 3_600_000), { reason: null, ms: MS })
})

test('the rule for a prefix explains a key only if its record may have been replaced', () => {
  const { store, removed, at } = empty()
  store.invalidate({ scope: 'prefix', prefix: Buffer.from('cart:'), ms: MS, counter: 0 }, MS)
  assert.is(at(MS).reason, null)
  for (let i = 0; i < 8; i++) removed.add(Buffer.of(i), 0, 1, 'invalidated', MS)
  assert.equal(at(MS), { reason: 'invalidated', ms: MS })
})

test('memory that is reserved for the removed keys counts against the limit', () => {
  const { store } = empty(2 ** 21)
  assert.ok(store.stats().allocatedBytes >= 2 ** 21)
  const entry = new Entry().setValue(Buffer.alloc(1000)).setVersion(START_MS, 0, 'a')
  for (let i = 0; i < 5000; i++) store.apply(entry.setKey(Buffer.from(`${i}`)), START_MS)
  assert.ok(store.stats().allocatedBytes <= 2 ** 22)
})

test.run()
