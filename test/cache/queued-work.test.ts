/** A member does the long work for another member's request in steps of its request queue. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ScanPage } from '../../src/cache/cache.ts'
import type { Database } from '../../src/cache/databases.ts'
import { NO_BYTES } from '../../src/lib/bytes.ts'
import { TIME_SLICE_MS } from '../../src/lib/request-queue.ts'
import type { Done } from '../../src/model/errors.ts'
import { CacheCluster, numbered } from './cache-cluster.ts'

const test = suite('queued work')

const QUERY = { prefix: NO_BYTES, suffix: NO_BYTES, after: null, values: false }

/** `b` is the primary of all slots. `note` records whether a step of the queue is running. */
function scene() {
  const cluster = new CacheCluster(['a', 'b'])
  cluster.owners.fill('b')
  cluster.settle()
  const inQueue: boolean[] = []
  const now = cluster.clock.now.bind(cluster.clock)
  cluster.clock.now = () => now() + inQueue.length * TIME_SLICE_MS
  /** Takes a time slice. Returns whether the work is finished, which it is at the third call. */
  const note = (): boolean => inQueue.push(Number.isFinite(cluster.clock.queue.stepEndMs)) >= 3
  const ask = <T>(request: (cache: Database, done: Done<T>) => void): void => {
    assert.not.type(
      cluster.wait<T>((done) => request(cluster.cache('a'), done)),
      'string',
    )
  }
  return { cluster, store: cluster.member('b').store, inQueue, note, ask }
}

test('a count runs only in the queue', () => {
  const { store, inQueue, note, ask } = scene()
  store.beginPass = () => note
  ask((cache, done) => cache.count(Buffer.from('k'), done))
  assert.equal(inQueue, [true, true, true])
})

test('a search runs only in the queue, and so does the merge of its page', () => {
  const { store, inQueue, note, ask } = scene()
  store.prepareSearch = () => false
  store.beginPass = () => note
  ask<ScanPage>((cache, done) => cache.scan(QUERY).next((...result) => note() && done(...result)))
  assert.equal(inQueue, [true, true, true, true])
})

test('a search of the copies runs in the queue', () => {
  const { cluster, inQueue, note, ask } = scene()
  cluster.member('a').slotPerStream = () => []
  ask<ScanPage>((cache, done) => cache.scan(QUERY).next((...result) => [note(), done(...result)]))
  assert.equal(inQueue, [true])
})

test('the search for a random key continues in the queue', () => {
  const { cluster, store, inQueue, note, ask } = scene()
  cluster.put(['k'])
  const randomKey = store.randomKey.bind(store)
  store.randomKey = (...args) => (note() ? randomKey(...args) : 'unfinished')
  ask((cache, done) => cache.randomKey(done))
  assert.equal(inQueue, [false, true, true])
})

test('the scan of a large slot continues in the queue', () => {
  const { cluster, store, inQueue, note } = scene()
  cluster.put(numbered(5000, '{tag}'))
  const scanSlot = store.scanSlot.bind(store)
  store.scanSlot = (slot, position, ...rest) => {
    if (position !== null) note()
    return scanSlot(slot, position, ...rest)
  }
  cluster.scanAll(100)
  assert.equal(new Set(inQueue), new Set([true]))
})

test.run()
