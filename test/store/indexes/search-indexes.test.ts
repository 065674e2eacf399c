/** The search indexes are built in steps while the store changes, and exist only while used. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { databaseOf, storedKey } from '../../../src/model/stored-key.ts'
import { UNUSED_INDEX_MS } from '../../../src/store/options.ts'
import { SlabStore } from '../../../src/store/slab-store.ts'
import type { ApplyOutcome, EvictionPolicy, SearchQuery } from '../../../src/store/store.ts'
import { latin1 } from '../held.ts'

const test = suite('search indexes')

const START_MS = 1_767_225_600_000

class Scene {
  readonly store: SlabStore
  readonly keys = new Set<string>()
  nowMs = START_MS
  #stampMs = START_MS

  constructor(evictionPolicy: EvictionPolicy) {
    const onDrop = (entry: Entry): boolean => this.keys.delete(entry.keyBytes().toString('latin1'))
    const options = { maxMemoryBytes: 3 * 1024 * 1024, evictionPolicy, tombstoneMs: 60_000, onDrop }
    this.store = new SlabStore(options, new SeededRandom(1))
  }

  set(key: string, bytes: number): ApplyOutcome {
    const entry = new Entry().setKey(latin1(key)).setValue(Buffer.alloc(bytes))
    const outcome = this.store.apply(entry.setVersion(++this.#stampMs, 0, 'w'), this.nowMs)
    if (outcome === 'applied') this.keys.add(key)
    return outcome
  }

  /** Returns whether there is more to do. */
  sweep(steps: number): boolean {
    return this.store.sweep(this.nowMs, steps, () => true)
  }

  isIndexed(): boolean {
    return this.store.prepareSearch(queryOf('', ''), this.nowMs, 1)
  }

  assertFinds(prefix: string, suffix: string): void {
    const found: string[] = []
    const visit = (entry: Entry): boolean => found.push(entry.keyBytes().toString('latin1')) > 0
    let after: Buffer | null = null
    do after = this.store.search({ ...queryOf(prefix, suffix), after }, this.nowMs, 5000, visit)
    while (after !== null)
    assert.equal(found, [...this.keys].filter((key) => key.startsWith(prefix) && key.endsWith(suffix)).sort())
  }
}

function queryOf(prefix: string, suffix: string): SearchQuery {
  return { prefix: latin1(prefix), suffix: latin1(suffix), after: null }
}

test('indexes have every key although entries are written, moved and evicted while they are built', () => {
  const scene = new Scene('allkeys-lru')
  const random = new SeededRandom(2)
  const write = (): void => {
    const number = randomBelow(random, 60_000)
    // Large values move their neighbours, and the tag makes one slot large.
    scene.set(`${number % 3 === 0 ? '{tag}' : 'key'}:${number}`, randomBelow(random, number % 200 === 0 ? 9000 : 100))
  }
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < 30_000; i++) write()
    assert.not.ok(scene.store.prepareSearch(queryOf('', '77'), scene.nowMs, 1), 'there was no index')
    while (scene.sweep(50)) for (let i = 0; i < 30; i++) write()
    for (const [prefix, suffix] of [
      ['', ''],
      ['key:1', ''],
      ['', '77'],
      ['{tag}', '123'],
    ] as const)
      scene.assertFinds(prefix, suffix)
    scene.nowMs += UNUSED_INDEX_MS
    scene.sweep(50)
  }
  assert.ok(scene.store.stats().evictedTotal > 10_000)
})

test('a store that is full without indexes has the memory for them', () => {
  const scene = new Scene('noeviction')
  while (scene.set(`key:${scene.keys.size}`, 1) === 'applied');
  const before = scene.store.stats()
  scene.assertFinds('', '7')
  while (scene.sweep(50));
  scene.assertFinds('', '777')
  const after = scene.store.stats()
  assert.is(after.entries, before.entries)
  assert.ok(after.allocatedBytes < after.maxBytes * (1 + 1 / 32))
  assert.ok(Math.abs(after.bytes - before.bytes) < before.bytes / 32, `${before.bytes} before, ${after.bytes} after`)
})

test('an index stays while another member uses it, but is not reported as used here', () => {
  const scene = new Scene('noeviction')
  for (let i = 0; i < 1000; i++) scene.set(`key:${i}`, 1)
  scene.assertFinds('key:1', '')
  const { usedIndexes } = scene.store
  assert.is.not(usedIndexes, 0)
  scene.nowMs += UNUSED_INDEX_MS
  scene.store.keepIndexes(usedIndexes, scene.nowMs)
  scene.sweep(50)
  assert.is(scene.store.usedIndexes, 0)
  assert.ok(scene.isIndexed())
})

test('the entries of an invalidated prefix are removed before the index is complete', () => {
  const scene = new Scene('noeviction')
  for (let i = 0; i < 10_000; i++) scene.set(`key:${i}`, 1)
  scene.store.invalidate({ scope: 'prefix', prefix: latin1('key:1'), ms: START_MS + 20_000, counter: 0 }, START_MS)
  while (scene.store.hasHiddenEntries) scene.sweep(1)
  assert.is(scene.store.stats().entries, 10_000 - 1111)
  assert.not.ok(scene.isIndexed())
})

test('the keys with a prefix are the same without an index, with a part of it, and with all of it', () => {
  const scene = new Scene('noeviction')
  const { store, nowMs } = scene
  const slot = slotOf(latin1('{t}'))
  const put = (database: number, key: string, change: (entry: Entry) => void = () => {}): void => {
    const entry = new Entry().setKey(storedKey(database, latin1(key))).setValue(latin1('v'))
    change(entry.setVersion(START_MS, 0, 'w'))
    assert.is(store.apply(entry, nowMs), 'applied')
  }
  for (const database of [0, 1]) {
    for (let i = 0; i < 300; i++) put(database, `{t}${i}`)
    put(database, '\0{t}1')
    put(database, '{t}1-expired', (entry) => (entry.expiresAtMs = nowMs + 1))
    put(database, '{t}1-deleted', (entry) => (entry.tombstone = true))
  }
  const assertVisits = (): void => {
    for (const database of [0, 1]) {
      for (const [prefix, count] of Object.entries({ '': 301, '{t}1': 111, '\0': 1, x: 0 })) {
        const found: number[] = []
        const visit = ({ key, keyStart }: Entry): boolean => found.push(databaseOf(key, keyStart)) > 0
        store.visitPrefix(slot, database, latin1(prefix), nowMs + 5, visit)
        assert.equal(found, new Array(count).fill(database))
      }
    }
  }
  assertVisits()
  scene.sweep(100)
  assertVisits()
  assert.not.ok(scene.isIndexed())
  while (scene.sweep(1000));
  assert.ok(scene.isIndexed())
  assertVisits()
})

test.run()
