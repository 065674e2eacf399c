/**
 * Properties of the slab store that `model.ts` does not require of every store: the order of
 * eviction, and the reuse of memory.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry, ValueKind } from '../../src/model/entry.ts'
import { SlabStore } from '../../src/store/slab-store.ts'
import type { DropReason, EvictionPolicy } from '../../src/store/store.ts'
import { latin1 } from './held.ts'

const test = suite('slab store')

const NOW_MS = 1_767_225_600_000
const TOMBSTONE_MS = 1_000
const MIB = 1024 * 1024

interface Dropped {
  readonly key: string
  readonly reason: DropReason
}

function storeOf(maxMemoryBytes: number, evictionPolicy: EvictionPolicy): { store: SlabStore; dropped: Dropped[] } {
  const dropped: Dropped[] = []
  const onDrop = (entry: Entry, _slot: number, reason: DropReason): void => {
    dropped.push({ key: entry.keyBytes().toString('latin1'), reason })
  }
  return {
    store: new SlabStore({ maxMemoryBytes, evictionPolicy, tombstoneMs: TOMBSTONE_MS, onDrop }, new SeededRandom(4)),
    dropped,
  }
}

interface More {
  readonly bytes?: number
  readonly expiresAtMs?: number
  readonly nowMs?: number
  readonly tombstone?: boolean
}

let ms = NOW_MS

function set(store: SlabStore, key: string, more: More = {}): string {
  const entry = new Entry()
    .setKey(latin1(key))
    .setValue(Buffer.alloc(more.tombstone === true ? 0 : (more.bytes ?? 1_000), key))
  entry.setVersion(++ms, 0, 'jackdaw-0')
  entry.expiresAtMs = more.expiresAtMs ?? 0
  entry.tombstone = more.tombstone ?? false
  return store.apply(entry, more.nowMs ?? NOW_MS)
}

function use(store: SlabStore, key: string, nowMs: number = NOW_MS): boolean {
  return store.get(latin1(key), 0, key.length, nowMs, new Entry())
}

/** The share of removed entries whose keys begin with `prefix`. */
function share(dropped: readonly Dropped[], prefix: string): number {
  return dropped.filter(({ key }) => key.startsWith(prefix)).length / dropped.length
}

test('an empty store uses less than 1 MiB with any limit, also after it was full', () => {
  const { store } = storeOf(8 * 1024 * MIB, 'allkeys-lru')
  const { allocatedBytes } = store.stats()
  assert.ok(allocatedBytes < MIB)
  for (let i = 0; i < 5_000; i++) set(store, `k${i}`)
  store.clear()
  assert.is(store.stats().allocatedBytes, allocatedBytes)
})

test('the memory in use falls with each removed entry, also if no segment becomes empty', () => {
  const { store } = storeOf(64 * MIB, 'noeviction')
  for (let i = 0; i < 10_000; i++) set(store, `${i % 10}:${i}`)
  const before = store.stats()
  store.invalidate({ scope: 'prefix', prefix: latin1('3:'), ms: ++ms, counter: 0 }, NOW_MS)
  while (store.sweep(NOW_MS, 1000, () => true));
  const after = store.stats()
  assert.ok(after.allocatedBytes > before.allocatedBytes - 100_000)
  assert.ok(after.bytes < before.bytes - 1_000_000, `${before.bytes - after.bytes} bytes less`)
})

test('entries with 24 and 100 bytes use less than 195 bytes each, including indexes', () => {
  const { store } = storeOf(256 * MIB, 'noeviction')
  const empty = store.stats().allocatedBytes
  const random = new SeededRandom(3)
  const count = 200_000
  for (let i = 0; i < count; i++)
    set(store, `${randomBelow(random, 2 ** 32)}`.padStart(12, '0') + `${i}`.padStart(12, '.'), { bytes: 100 })
  const each = (store.stats().allocatedBytes - empty) / count
  assert.ok(each < 195, `${each} bytes an entry`)
})

for (const policy of ['volatile-lru', 'volatile-lfu', 'volatile-ttl'] as const) {
  test(`${policy} evicts only entries with a TTL, and is full without them`, () => {
    const { store, dropped } = storeOf(4 * MIB, policy)
    for (let i = 0; i < 500; i++) set(store, `stays${i}`)
    for (let i = 0; i < 6_000; i++)
      assert.is(set(store, `expires${i}`, { expiresAtMs: NOW_MS + 10_000 + i }), 'applied')
    assert.ok(dropped.length > 2_000)
    assert.is(share(dropped, 'stays'), 0)
    let outcome = 'applied'
    for (let i = 0; i < 6_000 && outcome === 'applied'; i++) outcome = set(store, `more${i}`)
    assert.is(outcome, 'full')
    for (let i = 0; i < 500; i++) assert.ok(use(store, `stays${i}`))
    assert.ok(dropped.every(({ key }) => key.startsWith('expires')))
  })
}

test('volatile-ttl evicts the entries that expire next', () => {
  const { store, dropped } = storeOf(4 * MIB, 'volatile-ttl')
  for (let i = 0; i < 9_000; i++) {
    set(store, i % 2 === 0 ? `soon${i}` : `late${i}`, { expiresAtMs: NOW_MS + (i % 2 === 0 ? 10_000 : 900_000) + i })
  }
  const early = dropped.slice(0, 1_000)
  assert.ok(share(early, 'late') < 0.1, `${share(early, 'late')} of the first victims had long to live`)
})

test('expired entries are removed before others are evicted', () => {
  const { store, dropped } = storeOf(4 * MIB, 'allkeys-lru')
  for (let i = 0; i < 1_000; i++) set(store, `k${i}`)
  for (let i = 0; i < 1_000; i++) set(store, `gone${i}`, { expiresAtMs: NOW_MS + 5 })
  for (let i = 0; i < 2_500; i++) set(store, `n${i}`, { nowMs: NOW_MS + 5 })
  const expired = dropped.filter(({ reason }) => reason === 'expired')
  assert.ok(expired.length > 500)
  assert.ok(expired.every(({ key }) => key.startsWith('gone')))
  assert.equal(
    [store.stats().expiredTotal, store.stats().evictedTotal],
    [expired.length, dropped.length - expired.length],
  )
})

test('a few tombstones stay longer than live entries, and many are evicted first', () => {
  const few = storeOf(4 * MIB, 'allkeys-lru')
  for (let i = 0; i < 50; i++) set(few.store, `t${i}`, { tombstone: true })
  for (let i = 0; i < 9_000; i++) set(few.store, `k${i}`)
  assert.is(few.store.stats().tombstones, 50)
  const many = storeOf(4 * MIB, 'allkeys-lru')
  for (let i = 0; i < 30_000; i++) set(many.store, `t${i}`, { tombstone: true })
  for (let i = 0; i < 300; i++) set(many.store, `k${i}`)
  const before = many.dropped.length
  for (let i = 300; i < 2_000; i++) set(many.store, `k${i}`)
  const went = share(many.dropped.slice(before), 't')
  assert.ok(went > 0.9, `${went} of the victims were tombstones`)
})

test('noeviction removes tombstones, but no live entries', () => {
  const { store, dropped } = storeOf(2 * MIB, 'noeviction')
  let count = 0
  while (set(store, `k${count}`) === 'applied') count++
  assert.equal(dropped, [])
  for (let i = 0; i < count; i++) assert.is(set(store, `k${i}`, { tombstone: true }), 'applied')
  let again = 0
  while (set(store, `n${again}`) === 'applied') again++
  // Other keys are in other slots, whose tables may differ by a few bytes.
  assert.ok(again > 0.98 * count, `${again} after ${count}`)
  assert.ok(dropped.every(({ key }) => key.startsWith('k')))
})

test('values that grow in turns evict nothing while there is memory', () => {
  const { store, dropped } = storeOf(64 * MIB, 'allkeys-lru')
  for (let bytes = 5_000; bytes < 300_000; bytes = Math.floor(bytes * 1.25)) {
    for (const key of ['a', 'b']) assert.is(set(store, key, { bytes }), 'applied')
  }
  assert.equal(dropped, [])
})

for (const policy of ['allkeys-lru', 'noeviction'] as const) {
  test(`memory of entries with mixed sizes is reused under churn at the limit, ${policy}`, () => {
    const maxMemoryBytes = 12 * MIB
    const { store, dropped } = storeOf(maxMemoryBytes, policy)
    const random = new SeededRandom(9)
    const held = new Map<string, number>()
    const least: number[] = []
    // The sizes change between small and large values, which leaves gaps of the wrong size.
    for (const [phase, largest] of [200, 20_000, 2_000, 60, 60_000, 500].entries()) {
      let fullest = 0
      for (let i = 0; i < 20_000; i++) {
        const key = `k${randomBelow(random, 60_000)}`
        const bytes = 1 + Math.floor(largest * random.next() ** 3)
        const outcome = set(store, key, { bytes })
        for (const { key: gone } of dropped) held.delete(gone)
        dropped.length = 0
        if (outcome === 'applied') held.set(key, key.length + bytes)
        if (policy === 'noeviction' && i % 2 === 0) {
          const other = `k${randomBelow(random, 60_000)}`
          const into = new Entry()
          if (store.peek(latin1(other), 0, other.length, into)) {
            store.drop(latin1(other), 0, other.length, into)
            held.delete(other)
          }
        }
        if (i % 1_000 === 0) assert.ok(store.stats().allocatedBytes <= maxMemoryBytes)
        if (i % 5_000 === 4_999) fullest = [...held.values()].reduce((sum, one) => sum + one, 0)
      }
      assert.is(store.stats().entries, held.size, `phase ${phase}`)
      if (largest >= 500) least.push(fullest / maxMemoryBytes)
      for (const [key, length] of [...held].slice(0, 500)) {
        const into = new Entry()
        assert.ok(store.get(latin1(key), 0, key.length, NOW_MS, into))
        assert.is(into.bytes, length)
        assert.ok(into.valueBytes().equals(Buffer.alloc(length - key.length, key)), 'bytes are those that were set')
      }
    }
    if (policy === 'allkeys-lru') assert.ok(Math.min(...least) > 0.5, `payload in parts of the limit: ${least}`)
    const all: string[] = []
    const query = { prefix: latin1(''), suffix: latin1(''), after: null }
    store.search(query, NOW_MS, Number.MAX_SAFE_INTEGER, (entry) => all.push(entry.keyBytes().toString('latin1')) > 0)
    assert.equal(all, [...held.keys()].sort())
  })
}

test('a lower memory limit evicts in slices, moves the other entries together and releases memory', () => {
  const { store, dropped } = storeOf(32 * MIB, 'allkeys-lru')
  for (let i = 0; i < 20_000; i++) set(store, `k${i}`)
  for (let i = 0; i < 1_000; i++) use(store, `k${i}`, NOW_MS + 60_000)
  store.setMaxMemory(8 * MIB)
  let slices = 1
  while (store.sweep(NOW_MS + 60_000, 50, () => false)) slices++
  const { allocatedBytes: bytes, maxBytes, entries } = store.stats()
  assert.is(maxBytes, 8 * MIB)
  assert.ok(bytes <= 8 * MIB, `${bytes} bytes`)
  assert.ok(entries > 6_000, `${entries} entries`)
  assert.ok(slices > 100, `${slices} slices`)
  assert.ok(share(dropped, 'k') === 1 && dropped.every(({ reason }) => reason === 'evicted'))
  for (let i = 0; i < 1_000; i++) assert.ok(use(store, `k${i}`, NOW_MS + 60_000), `k${i} was used last`)
  store.setMaxMemory(32 * MIB)
  for (let i = 0; i < 10_000; i++) set(store, `more${i}`, { nowMs: NOW_MS + 60_000 })
  assert.is(store.stats().entries, entries + 10_000)
})

test('a lower memory limit rejects writes under noeviction and removes nothing', () => {
  const { store, dropped } = storeOf(32 * MIB, 'noeviction')
  for (let i = 0; i < 10_000; i++) set(store, `k${i}`)
  store.setMaxMemory(4 * MIB)
  while (store.sweep(NOW_MS, 50, () => false));
  assert.is(set(store, 'another'), 'full')
  assert.is(store.stats().entries, 10_000)
  assert.equal(dropped, [])
})

test('a new expiry does not copy a collection, and is kept', () => {
  const { store, dropped } = storeOf(4 * MIB, 'noeviction')
  const entry = new Entry().setKey(latin1('list')).setValue(Buffer.alloc(MIB)).setVersion(++ms, 0, 'jackdaw-0')
  entry.kind = ValueKind.List
  entry.expiresAtMs = NOW_MS + 1000
  store.apply(entry, NOW_MS)
  store.sweep(NOW_MS, 50, () => true)
  entry.copy = () => assert.unreachable('copied') as never
  for (const lifeMs of [86_400_000, 50, 60_000]) {
    store.peek(latin1('list'), 0, 4, entry)
    entry.setVersion(++ms, 0, 'jackdaw-0').expiresAtMs = NOW_MS + lifeMs
    assert.is(store.apply(entry, NOW_MS), 'applied')
  }
  while (store.sweep(NOW_MS + 59_999, 50, () => true));
  assert.equal(dropped, [])
  while (store.sweep(NOW_MS + 60_000, 50, () => true));
  assert.equal(dropped, [{ key: 'list', reason: 'expired' }])
})

test('a search by a rare suffix returns ascending keys and can continue', () => {
  const { store } = storeOf(64 * MIB, 'noeviction')
  for (let i = 0; i < 30_000; i++) set(store, `${i}`, { bytes: 1 })
  const wanted = Array.from({ length: 30_000 }, (_, i) => `${i}`)
    .filter((key) => key.endsWith('77'))
    .sort()
  const met: string[] = []
  let after: Buffer | null = null
  do {
    let page = 0
    after = store.search({ prefix: latin1(''), suffix: latin1('77'), after }, NOW_MS, 100, (entry) => {
      met.push(entry.keyBytes().toString())
      return ++page < 7
    })
  } while (after !== null)
  assert.equal(met, wanted)
})

test('one slot may have all keys, if they share a hash tag', () => {
  const { store } = storeOf(64 * MIB, 'noeviction')
  const count = 20_000
  for (let i = 0; i < count; i++) set(store, `{tag}${i}`, { bytes: 1 })
  for (let i = 0; i < count; i++) assert.ok(use(store, `{tag}${i}`))
  const slot = 8338
  let met = 0
  let token = null
  do {
    let page = 0
    token = store.scanSlot(slot, token, () => ++page % 64 !== 0 && ++met > 0)
    met += page % 64 === 0 ? 1 : 0
  } while (token !== null)
  assert.is(met, store.slotEntries(slot))
  assert.is(store.dropSlot(slot, count), met)
  assert.is(store.stats().entries, count - met)
})

test('a slot is removed in parts of the requested size, while entries are added', () => {
  const { store } = storeOf(64 * MIB, 'noeviction')
  const count = 5000
  for (let i = 0; i < count; i++) set(store, `{tag}${i}`, { bytes: 1 })
  const slot = 8338
  let left = count
  for (let piece = 0; piece < 4; piece++) {
    assert.is(store.dropSlot(slot, 600), 600)
    left -= 600
    assert.is(store.slotEntries(slot), left)
    // Before and behind the current position.
    for (let i = 0; i < 50; i++) set(store, `{tag}new-${piece}-${i}`, { bytes: 1 })
    left += 50
    set(store, `other-${piece}`, { bytes: 1 })
  }
  while (left > 0) {
    const gone = Math.min(left, 700)
    assert.is(store.dropSlot(slot, 700), gone)
    left -= gone
  }
  assert.is(store.dropSlot(slot, 700), 0)
  assert.is(store.stats().entries, 4)
})

test('a flush keeps later entries, however far the limit was lowered before', () => {
  for (let limitBytes = 1; limitBytes < 2 ** 22; limitBytes *= 4) {
    const options = { maxMemoryBytes: 2 ** 24, evictionPolicy: 'noeviction', tombstoneMs: 1000 } as const
    const store = new SlabStore(options, new SeededRandom(1))
    for (let i = 0; i < 100; i++) store.apply(new Entry().setKey(Buffer.from(`${i}`)).setVersion(i + 1, 0, 'a'), 100)
    store.setMaxMemory(limitBytes)
    store.invalidate({ scope: 'database', database: 0, ms: 98, counter: 0 }, 100)
    assert.equal([store.stats().entries, store.stats().maxBytes], [2, limitBytes])
  }
})

test.run()
