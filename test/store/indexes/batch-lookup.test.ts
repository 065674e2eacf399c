/**
 * Batch lookups: the results are the same as for single keys, and outdated results are looked up
 * again.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { EntryHandle } from '../../../src/model/entry-handle.ts'
import { BATCH_CAPACITY, RequestBatch } from '../../../src/model/request-batch.ts'
import { createStore, type Store } from '../../../src/store/index.ts'

const test = suite('batch lookup')

const NOW_MS = 1000

/** This many keys in one slot need many buckets with a directory. */
const OF_ONE_SLOT = 3000

function filled(): Store {
  const store = createStore(
    { maxMemoryBytes: 8 * 1024 * 1024, evictionPolicy: 'allkeys-lru', tombstoneMs: 1000 },
    new SeededRandom(3),
  )
  for (let i = 0; i < OF_ONE_SLOT; i++) put(store, `{one}-${i}`, `value of one ${i}`)
  for (let i = 0; i < 2000; i++) put(store, `key-${i}`, `value ${i}`)
  return store
}

function put(store: Store, key: string, value: string, ms: number = 1): void {
  const entry = new Entry().setKey(Buffer.from(key)).setValue(Buffer.from(value)).setVersion(ms, 0, 'me')
  assert.is(store.apply(entry, NOW_MS), 'applied')
}

function reads(keys: readonly string[]): RequestBatch {
  const batch = new RequestBatch()
  batch.buffer = Buffer.from(keys.join(''))
  batch.count = keys.length
  let at = 0
  for (const [i, key] of keys.entries()) {
    batch.keyStart[i] = at
    at += key.length
    batch.keyEnd[i] = at
  }
  return batch
}

function valuesAt(store: Store, batch: RequestBatch): (string | null)[] {
  const into = new Entry()
  return Array.from({ length: batch.count }, (_, i) =>
    store.getAt(batch, i, NOW_MS, into) ? into.valueBytes().toString() : null,
  )
}

function valueUnder(store: Store, key: string): string | null {
  const into = new Entry()
  return store.get(Buffer.from(key), 0, key.length, NOW_MS, into) ? into.valueBytes().toString() : null
}

test('keys are found together as they are alone, in small and large slots, existing or not', () => {
  const store = filled()
  const random = new SeededRandom(5)
  const below = (limit: number): number => Math.floor(random.next() * limit)
  for (let round = 0; round < 300; round++) {
    const keys = Array.from({ length: 1 + below(BATCH_CAPACITY) }, () => {
      const kind = below(4)
      if (kind === 0) return `{one}-${below(OF_ONE_SLOT + 100)}`
      return kind === 1 ? `absent-${below(1000)}` : `key-${below(2200)}`
    })
    const batch = reads(keys)
    store.lookUpBatch(batch)
    assert.equal(
      valuesAt(store, batch),
      keys.map((key) => valueUnder(store, key)),
    )
  }
})

test('a key that has been moved, removed, deleted or added since is looked up again', () => {
  const store = filled()
  const keys = ['key-1', 'key-2', 'key-3', 'key-4', 'new']
  const batch = reads(keys)
  store.lookUpBatch(batch)
  put(store, 'key-1', 'x'.repeat(1000), 2)
  store.drop(Buffer.from('key-2'), 0, 5, { ms: 1, counter: 0, writer: 'me' })
  const deleted = new Entry().setKey(Buffer.from('key-3')).setVersion(2, 0, 'me')
  deleted.tombstone = true
  store.apply(deleted, NOW_MS)
  put(store, 'key-4', 'value z', 2)
  put(store, 'new', 'here now', 2)
  assert.equal(valuesAt(store, batch), ['x'.repeat(1000), null, null, 'value z', 'here now'])
})

test('a handle has the stamp of the entry, live or not, and can be used for a write', () => {
  const store = filled()
  const deleted = new Entry().setKey(Buffer.from('key-3')).setVersion(5, 6, 'me')
  deleted.tombstone = true
  store.apply(deleted, NOW_MS)
  const batch = reads(['key-3', 'absent'])
  const place = new EntryHandle()
  store.lookUpBatch(batch)
  assert.is(store.handleAt(batch, 1, NOW_MS, place), false)
  assert.is(store.handleAt(batch, 0, NOW_MS, place), true)
  assert.equal([place.ms, place.counter], [5, 6])
  const entry = new Entry().setKey(batch.buffer, 0, 5).setValue(Buffer.from('again')).setVersion(6, 0, 'me')
  assert.is(store.apply(entry, NOW_MS, batch.slot[0], place), 'applied')
  assert.is(valueUnder(store, 'key-3'), 'again')
})

test('a read in a batch counts as an access for eviction', () => {
  const store = createStore(
    { maxMemoryBytes: 8 * 1024 * 1024, evictionPolicy: 'allkeys-lfu', tombstoneMs: 1000 },
    new SeededRandom(3),
  )
  put(store, 'k', 'v')
  const batch = reads(['k'])
  const frequency = (): number => store.describe(Buffer.from('k'), 0, 1, NOW_MS)?.frequency ?? 0
  const before = frequency()
  for (let i = 0; i < 100; i++) {
    store.lookUpBatch(batch)
    valuesAt(store, batch)
  }
  assert.ok(frequency() > before)
})

test.run()
