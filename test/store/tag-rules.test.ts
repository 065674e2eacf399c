import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { hashTag, setTagStamp, type TagRule, tagList, tagNames } from '../../src/model/tags.ts'
import { createStore, type Store, type StoreOptions } from '../../src/store/index.ts'

const test = suite('tag rules')

function newStore(options: Partial<StoreOptions> = {}): Store {
  return createStore(
    { maxMemoryBytes: 2 ** 21, evictionPolicy: 'allkeys-lru', tombstoneMs: 900_000, ...options },
    new SeededRandom(1),
  )
}

function entryOf(key: string, ms: number, tags: readonly string[], value: string = 'v'): Entry {
  const entry = new Entry().setKey(Buffer.from(key)).setValue(Buffer.from(value)).setVersion(ms, 0, 'w')
  if (tags.length > 0) setTagStamp(entry.setTags(tagList(tags.map((tag) => Buffer.from(tag)))), entry)
  return entry
}

function rule(tag: string, ms: number): TagRule {
  return { hash: hashTag(0, Buffer.from(tag)), ms, counter: 0 }
}

function read(store: Store, key: string): string | undefined {
  const found = new Entry()
  return store.get(Buffer.from(key), 0, key.length, 2, found) ? `${found.valueBytes()} ${tagNames(found)}` : undefined
}

test('exactly the entries with an invalidated tag disappear, while entries are replaced, evicted and moved', () => {
  const random = new SeededRandom(2)
  const below = (limit: number): number => Math.floor(random.next() * limit)
  const anyTag = (): string => `t${below(below(2) === 0 ? 3 : 500)}`
  const model = new Map<string, { readonly tags: readonly string[]; readonly value: string }>()
  const store = newStore({ onDrop: (entry) => model.delete(entry.keyBytes().toString()) })
  for (let ms = 10; ms < 120_000; ms++) {
    const key = `k${below(8000)}`
    const held = model.get(key)
    assert.is(read(store, key), held && `${held.value} ${held.tags}`)
    const written = {
      tags: Array.from({ length: below(4) }, anyTag),
      value: 'v'.repeat(below(below(100) === 0 ? 30_000 : 100)),
    }
    const entry = entryOf(key, ms, written.tags, written.value)
    if (below(2) === 0) entry.expiresAtMs = 2 ** 40
    assert.is(store.apply(entry, ms), 'applied')
    model.set(key, written)
    if (below(2) === 0) store.sweep(ms, 1, () => true)
    if (below(1000) > 0) continue
    const tag = anyTag()
    store.invalidateTags([rule(tag, ms)], ms)
    for (const [name, { tags }] of model) if (tags.includes(tag)) model.delete(name)
  }
  while (store.sweep(120_000, 50, () => true));
  assert.is(store.stats().entries, model.size)
  assert.ok(store.stats().evictedTotal > 0)
})

test('a covered entry that arrives late replaces an older value, and copies keep equal digests', () => {
  const [early, late, never] = [newStore(), newStore(), newStore()]
  early.invalidateTags([rule('t', 9)], 9)
  for (const store of [early, late, never])
    for (const entry of [entryOf('k', 4, []), entryOf('k', 5, ['t'])]) store.apply(entry, 9)
  late.invalidateTags([rule('t', 9)], 9)
  const slot = slotOf(Buffer.from('k'), 0, 1)
  for (const store of [early, late])
    assert.equal([read(store, 'k'), store.slotDigest(slot)], [undefined, never.slotDigest(slot)])
})

test('a rule hides all its entries at once, and stays until it was applied to them', () => {
  const store = newStore()
  for (let i = 0; i < 1000; i++) store.apply(entryOf(`k${i}`, 5, ['t']), 5)
  store.invalidateTags([rule('t', 9)], 9)
  store.forgetRules(1_000_000)
  assert.is(read(store, 'k0'), undefined)
  const found = new Entry()
  assert.ok(store.peek(Buffer.from('k1'), 0, 2, found) && found.isExpired(9), 'a write does not build on it')
  while (store.sweep(9, 50, () => true));
  store.forgetRules(800_000)
  assert.is(store.tagRules.after(0).length, 1)
  store.forgetRules(1_000_000)
  assert.equal([store.tagRules.after(0), store.stats().entries], [[], 0])
})

test('the table is bounded, whether tags are repeated or different', () => {
  const store = newStore()
  const size = (): number => store.tagRules.after(0).length
  for (let ms = 1; ms < 100; ms++) store.invalidateTags([rule('t0', ms)], 100)
  assert.ok(size() <= 2)
  for (let i = 0; i < 100_000; i++) store.invalidateTags([rule(`t${i}`, 100)], 100)
  store.forgetRules(10_000)
  assert.ok(store.tagRules.isFull)
  store.forgetRules(10_100)
  assert.equal([store.tagRules.isFull, size()], [false, 50_000])
  for (let i = 0; i <= 150_000; i++) store.invalidateTags([rule(`u${i}`, 20_000)], 20_000)
  assert.is(size(), 50_000)
})

test.run()
