/** The default policy misses less than LRU, and the store knows what more memory would bring. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { createStore, type EvictionPolicy, type Store } from '../../src/store/index.ts'

const test = suite('eviction')

const MIB = 2 ** 20
const START_MS = 1_800_000_000_000
/** About 1,700 of them fit into 4 MiB. */
const VALUE = Buffer.alloc(2000)
const READS = 60_000

/** A store that is used as a look-aside cache, by default with one read in 10 ms. */
class Cache {
  readonly store: Store
  nowMs = START_MS
  ttlMs = 0
  readMs = 10
  value = VALUE

  constructor(evictionPolicy: EvictionPolicy, mib: number = 4, tombstoneMs: number = 1000) {
    this.store = createStore({ maxMemoryBytes: mib * MIB, evictionPolicy, tombstoneMs }, new SeededRandom(1))
  }

  get(name: string | number): boolean {
    const key = Buffer.from(String(name))
    this.nowMs += this.readMs
    return this.store.get(key, 0, key.length, this.nowMs, new Entry())
  }

  set(name: string | number, tombstone: boolean = false): Entry {
    const entry = new Entry().setKey(Buffer.from(String(name))).setValue(tombstone ? Buffer.alloc(0) : this.value)
    entry.setVersion(++this.nowMs, 0, 'a')
    entry.expiresAtMs = this.ttlMs === 0 || tombstone ? 0 : this.nowMs + this.ttlMs
    entry.tombstone = tombstone
    this.store.apply(entry, this.nowMs)
    return entry
  }

  /** Returns the miss ratio. */
  replay(keyOf: (i: number, random: SeededRandom) => string | number, reads: number = READS): number {
    const random = new SeededRandom(2)
    let misses = 0
    for (let i = 0; i < reads; i++) {
      const key = keyOf(i, random)
      if (this.get(key)) continue
      this.set(key)
      misses++
    }
    return misses / reads
  }

  /** The miss ratios with 1.5, 2 and 4 times the memory. */
  get projected(): (number | null)[] {
    const { projected, reads } = this.store.projection(this.nowMs)
    return projected.map((misses) => (misses === null ? null : misses / reads))
  }
}

const popular = (_: number, random: SeededRandom): number => Math.floor(100_000 ** random.next())

function againstLru(keyOf: Parameters<Cache['replay']>[0], policy: EvictionPolicy = 'allkeys-lhd'): number {
  return new Cache(policy).replay(keyOf) / new Cache('allkeys-lru').replay(keyOf)
}

test('hit density misses less than LRU with popular keys, also under the name lfu', () => {
  const ratio = againstLru(popular)
  assert.ok(ratio < 0.95, `${ratio}`)
  assert.is(againstLru(popular, 'allkeys-lfu'), ratio)
})

test('hit density keeps a working set among keys that are read once', () => {
  const ratio = againstLru((i, random) => (i % 2 === 0 ? `once-${i}` : randomBelow(random, 1200)))
  assert.ok(ratio < 0.9, `${ratio}`)
})

test('hit density follows a working set that moves', () => {
  const jumps = againstLru((i, random) => 1200 * Math.floor(i / 12_000) + randomBelow(random, 1200))
  const slides = againstLru((i, random) => Math.floor(i / 10) + randomBelow(random, 1200))
  assert.ok(Math.max(jumps, slides) < 1.01, `${jumps}, ${slides}`)
})

/**
 * The share of new keys that are gone when a quarter of the store has been replaced. Most reads go
 * to a working set, and the others to keys that never return. `onWritten` may change the traffic.
 */
function lostNewKeys(cache: Cache, onWritten: () => void = () => {}): number {
  const { store } = cache
  const random = new SeededRandom(3)
  let next = 0
  while (store.stats().evictedTotal === 0) cache.set(`once-${next++}`)
  const { entries } = store.stats()
  const replace = (share: number): void => {
    for (const end = next + share * entries; next < end; ) {
      const key = random.next() < 0.7 ? randomBelow(random, Math.floor(0.65 * entries)) : `other-${random.next()}`
      if (cache.get(key)) continue
      cache.set(key)
      next++
    }
  }
  replace(2)
  const locks = 400
  let lost = 0
  for (let written = 0; written < locks; written += 50) {
    const batch = Array.from({ length: 50 }, (_, i) => `lock-${written + i}`)
    for (const lock of batch) cache.set(lock)
    onWritten()
    replace(0.25 - batch.length / entries)
    lost += batch.filter((lock) => !cache.get(lock)).length
  }
  return lost / locks
}

// LRU loses up to 5 % here, because it also chooses among a few random entries.
test('a new key stays while a quarter of the store is replaced, at any speed and size', () => {
  const lost = [
    lostNewKeys(new Cache('allkeys-lhd')),
    lostNewKeys(Object.assign(new Cache('allkeys-lhd'), { readMs: 0 })),
    lostNewKeys(Object.assign(new Cache('allkeys-lhd'), { readMs: 10_000 })),
    lostNewKeys(Object.assign(new Cache('allkeys-lhd'), { value: Buffer.alloc(300) })),
  ]
  assert.ok(Math.max(...lost) < 0.07, `${lost}`)
})

test('a new key also stays if the traffic slows down after its write', () => {
  const cache = new Cache('allkeys-lhd')
  const lost = lostNewKeys(cache, () => (cache.readMs *= 3))
  assert.ok(lost < 0.07, `${lost}`)
})

test('a key that returns after its eviction keeps its reuses', () => {
  const cache = new Cache('allkeys-lhd')
  const reuses = (): number | null | undefined => cache.store.describe(Buffer.from('k'), 0, 1, cache.nowMs)?.frequency
  cache.set('k')
  cache.get('k')
  assert.is(reuses(), 1)
  for (let i = 0; reuses() !== undefined; i++) cache.set(i)
  cache.set('k')
  assert.is(reuses(), 2)
})

test('the projection is within a point of a store with twice the memory', () => {
  const cache = new Cache('allkeys-lhd')
  const now = cache.replay(popular)
  // Half a MiB is for fixed tables.
  const real = new Cache('allkeys-lhd', 7.5).replay(popular)
  const [, twice] = cache.projected
  assert.ok(now - real > 0.04 && Math.abs((twice ?? 1) - real) < 0.01, `${now}: ${twice} instead of ${real}`)
})

test('a size is projected only after enough evictions, or without any', () => {
  const cache = new Cache('allkeys-lhd')
  const known = (): boolean[] => cache.projected.map((ratio) => ratio !== null)
  cache.replay((i) => i, 1000)
  assert.equal(cache.projected, [1, 1, 1])
  cache.replay((i) => i + 1000, 1000)
  assert.equal(known(), [false, false, false])
  cache.replay((i) => i + 2000, 2500)
  assert.equal(known(), [true, true, false])
  cache.nowMs += 300_000
  assert.equal(known(), [true, true, true])
})

test('more memory does not help with keys that have expired, or were deleted or invalidated', () => {
  const avoided = (change: (cache: Cache) => void): number => {
    const cache = new Cache('allkeys-lru')
    cache.ttlMs = 100_000
    for (let i = 0; i < 4000; i++) cache.set(`k${i}`)
    change(cache)
    for (let i = 1000; i < 2000; i++) cache.get(`k${i}`)
    const { misses, projected } = cache.store.projection(cache.nowMs)
    return misses - (projected[1] ?? Number.NaN)
  }
  assert.ok(avoided(() => {}) > 500)
  const changes: ((cache: Cache) => void)[] = [
    (cache) => (cache.nowMs += 100_000),
    (cache) => Array.from({ length: 1000 }, (_, i) => cache.set(`k${1000 + i}`, true)),
    (cache) =>
      cache.store.invalidate(
        { scope: 'prefix', prefix: Buffer.from('k1'), ms: ++cache.nowMs, counter: 0 },
        cache.nowMs,
      ),
  ]
  assert.equal(changes.map(avoided), [0, 0, 0])
})

test('refused writes, and entries that the primary has evicted, count as evictions', () => {
  const full = new Cache('noeviction')
  const now = full.replay((_, random) => randomBelow(random, 2200), 20_000)
  assert.ok(now > 0.25 && (full.projected[1] ?? 1) < 0.15, `${now}: ${full.projected}`)
  const replica = new Cache('allkeys-lhd')
  replica.set('other')
  const entry = replica.set('k')
  replica.store.drop(entry.key, 0, 1, entry, replica.nowMs)
  replica.get('k')
  replica.nowMs += 300_000
  assert.equal(replica.projected, [0, 0, 0])
})

test('the projection forgets earlier traffic', () => {
  const cache = new Cache('allkeys-lhd')
  cache.replay(popular, 20_000)
  for (let round = 0; round < 6; round++) {
    cache.nowMs += 300_000
    cache.store.sweep(cache.nowMs, 1, () => true)
    cache.replay((i) => `${round}-${i}`, 8000)
  }
  assert.ok((cache.projected[2] ?? 0) > 0.9, `${cache.projected}`)
})

test('hot keys are not evicted from a store in which half of the entries are tombstones', () => {
  const cache = new Cache('allkeys-lhd', 4, 3_600_000)
  const hot = Array.from({ length: 100 }, (_, i) => `hot-${i}`)
  for (let i = 0; i < 2000; i++) cache.set(`deleted-${i}`, true)
  for (const key of hot) cache.set(key)
  for (let i = 0; i < 6000; i++) {
    cache.set(i)
    if (i % 20 === 0) for (const key of hot) assert.ok(cache.get(key), `${key} is evicted after ${i} writes`)
  }
})

test.run()
