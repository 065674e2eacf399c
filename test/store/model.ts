/**
 * The tests that every store must pass, as a suite with a factory.
 *
 * fast-check runs random operations on the store and on a simple model (`trial.ts`). A failing
 * sequence is reduced and printed with its seed. Further tests need many entries or an exact time.
 */

import fc from 'fast-check'
import { suite, type Test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry, NEVER, ValueKind } from '../../src/model/entry.ts'
import { RULE_MS } from '../../src/model/invalidation-rule.ts'
import type { Stamp, Version } from '../../src/model/version.ts'
import type { DropReason, EvictionPolicy, Store } from '../../src/store/store.ts'
import { fill, type Held, latin1, read, slotOfKey } from './held.ts'
import { type MakeStore, START_MS, TOMBSTONE_MS, Trial } from './trial.ts'

const ROOMY_BYTES = 64 * 1024 * 1024

/** One tag puts many keys into one slot. Common prefixes and extreme bytes test the order. */
const KEYS = [
  'a',
  'ab',
  'aba',
  'abab',
  'b',
  'ba',
  '\x00\x1f',
  'a\x00',
  'a\xff',
  '\xff',
  '\xff\xff',
  '\xc3\xa9',
  '{t}1',
  '{t}2',
  '{t}3',
  '{t}ab',
]
const AFFIXES = ['', 'a', 'b', 'ab', 'ba', 'aba', '{t}', '\xff', '\x00', 'none']

interface Step {
  readonly run: (trial: Trial) => void
}

/**
 * Returns the suite for `.run()`. `limitBytes` is the memory limit for tests that reach it. A few
 * of their values fill it, so a store that allocates large blocks needs a higher one.
 */
export function storeSuite(name: string, make: MakeStore, limitBytes: number = 16 * 1024, numRuns: number = 700): Test {
  const test = suite(name)

  const histories: readonly (readonly [string, number, EvictionPolicy, boolean])[] = [
    ['far below its limit', ROOMY_BYTES, 'allkeys-lru', false],
    ['at its limit, evicting', limitBytes, 'allkeys-lru', true],
    ['at its limit, not evicting', limitBytes, 'noeviction', true],
  ]
  for (const [where, maxMemoryBytes, evictionPolicy, tight] of histories) {
    test(`any sequence of operations has the same result as the model: ${where}`, () => {
      const valueLengths = tight ? [0, limitBytes >> 5, limitBytes >> 4, limitBytes >> 3] : [0, 1, 7, 100, 5_000]
      const history = fc.array(stepArbitrary(valueLengths), { maxLength: 120, size: 'max' })
      const end = fc.constantFrom('drop', 'dropSlot', 'clear', 'sweep')
      fc.assert(
        fc.property(history, end, (steps, empty) => {
          const trial = new Trial(make, { maxMemoryBytes, evictionPolicy, tight })
          for (const { run } of steps) run(trial)
          trial.finish(make, empty)
        }),
        { numRuns, includeErrorInReport: true },
      )
    })
  }

  test('an entry exists until the millisecond of its expiry', () => {
    const store = roomy(make)
    put(store, { key: 'k', expiresAtMs: START_MS + 10 })
    const into = new Entry()
    assert.ok(store.get(latin1('k'), 0, 1, START_MS + 9, into))
    assert.not.ok(store.get(latin1('k'), 0, 1, START_MS + 10, into))
    assert.equal(searchKeys(store, START_MS + 9), ['k'])
    assert.equal(searchKeys(store, START_MS + 10), [])
    assert.ok(store.peek(latin1('k'), 0, 1, into), 'it is hidden, not gone')
    assert.is(store.stats().entries, 1)
  })

  test('of two versions with the same stamp, the larger writer wins in any order', () => {
    for (const writers of [
      ['jackdaw-1', 'jackdaw-10'],
      ['jackdaw-10', 'jackdaw-1'],
    ] as const) {
      const store = roomy(make)
      for (const writer of writers) put(store, { key: 'k', value: writer, writer })
      const into = new Entry()
      assert.ok(store.get(latin1('k'), 0, 1, START_MS, into))
      assert.is(into.valueBytes().toString(), 'jackdaw-10')
    }
  })

  test('an entry over the memory limit is rejected, and the existing one stays', () => {
    for (const evictionPolicy of ['allkeys-lru', 'noeviction'] as const) {
      let drops = 0
      const store = make({
        maxMemoryBytes: limitBytes,
        evictionPolicy,
        tombstoneMs: TOMBSTONE_MS,
        onDrop: () => drops++,
      })
      assert.is(put(store, { key: 'k', value: 'old' }), 'applied')
      assert.is(put(store, { key: 'other' }), 'applied')
      const { allocatedBytes: bytes } = store.stats()
      assert.is(put(store, { key: 'k', value: 'x'.repeat(limitBytes), ms: START_MS + 1 }), 'full')
      assert.is(store.stats().allocatedBytes, bytes)
      assert.is(drops, 0)
      assert.equal(searchKeys(store, START_MS), ['k', 'other'])
    }
  })

  test('a full store without eviction rejects writes, and accepts them after deletions', () => {
    const dropped: DropReason[] = []
    const store = make({
      maxMemoryBytes: limitBytes,
      evictionPolicy: 'noeviction',
      tombstoneMs: TOMBSTONE_MS,
      onDrop: (_entry, _slot, reason) => dropped.push(reason),
    })
    const value = 'v'.repeat(limitBytes >> 5)
    let count = 0
    while (put(store, { key: `k${count}`, value }) === 'applied') count++
    assert.ok(count > 4, `only ${count} entries fit`)
    assert.ok(store.stats().allocatedBytes > limitBytes / 2, 'full, and half empty')
    assert.equal(dropped, [])
    for (let i = 0; i < count; i++)
      assert.is(put(store, { key: `k${i}`, ms: START_MS + 1, tombstone: true }), 'applied')
    for (let i = 0; i < count; i++) {
      assert.is(put(store, { key: `n${i}`, value }), 'applied', `entry ${i} of ${count} after all were deleted`)
      assert.ok(store.stats().allocatedBytes <= limitBytes)
    }
  })

  test('the least recently used entries are evicted', () => {
    const count = 400
    const evicted: string[] = []
    const store = make({
      maxMemoryBytes: 64 * limitBytes,
      evictionPolicy: 'allkeys-lru',
      tombstoneMs: TOMBSTONE_MS,
      onDrop: (entry) => evicted.push(entry.keyBytes().toString()),
    })
    const value = 'v'.repeat((64 * limitBytes) / count)
    let filled = 0
    while (evicted.length === 0) put(store, { key: `k${filled++}`, value })
    evicted.length = 0
    const into = new Entry()
    // Every tenth entry is read regularly, while half as many new ones are written as exist.
    for (let i = 0; i < filled >> 1; i++) {
      for (let j = 0; j < 8; j++) {
        const key = latin1(`k${10 * ((8 * i + j) % Math.ceil(filled / 10))}`)
        store.get(key, 0, key.length, START_MS + 100 * i, into)
      }
      put(store, { key: `n${i}`, value }, START_MS + 100 * i)
    }
    const old = evicted.filter((key) => key.startsWith('k'))
    const read = old.filter((key) => key.endsWith('0')).length
    assert.ok(old.length > filled / 4, `${old.length} of ${filled} old entries were evicted`)
    // A random eviction would remove 10 % of the entries that are read.
    assert.ok(read / old.length < 0.02, `${read} of ${old.length} victims were being read`)
    assert.ok(evicted.length - old.length < filled / 10, 'the newest are not evicted for one another')
  })

  test('expired entries and old tombstones are removed from the allowed slots, however many others live', () => {
    const due = 1_000
    const store = roomy(make)
    for (let i = 0; i < due; i++)
      put(store, i % 2 === 0 ? { key: `k${i}`, expiresAtMs: START_MS + 5 } : { key: `k${i}`, tombstone: true })
    for (let i = 0; i < due; i++) put(store, { key: `later${i}`, expiresAtMs: START_MS + 1_000 })
    for (let i = 0; i < due; i++) put(store, { key: `stays${i}` })
    const kept = slotOfKey('k7')
    const spared = Array.from({ length: due }, (_, i) => `k${i}`).filter((key) => slotOfKey(key) === kept).length
    const left = (): number => store.stats().entries + store.stats().tombstones - 2 * due
    while (store.sweep(START_MS + TOMBSTONE_MS, 100, (slot) => slot !== kept));
    assert.is(left(), spared)
    // Entries that may not be removed do not delay later ones.
    put(store, { key: 'last', expiresAtMs: START_MS + TOMBSTONE_MS + 1 })
    store.sweep(START_MS + TOMBSTONE_MS + 1, 2, (slot) => slot !== kept)
    assert.is(left(), spared)
    for (let i = 0; i < spared; i++) store.sweep(START_MS + TOMBSTONE_MS + 1, 1, () => true)
    assert.equal([store.stats().entries, store.stats().tombstones], [2 * due, 0])
  })

  test('entries are removed when they expire, in a moment or in years, also after the clock was set back', () => {
    const random = new SeededRandom(5)
    const store = roomy(make)
    const expiries = new Map<string, number>()
    let nowMs = START_MS
    for (let round = 0; round < 400; round++) {
      for (let i = 0; i < 5; i++) {
        // Some keys are written again with another expiry.
        const key = `k${randomBelow(random, 1_000)}`
        const expiresAtMs = nowMs + Math.ceil(2 ** (40 * random.next()))
        assert.is(put(store, { key, expiresAtMs, ms: START_MS + round * 5 + i }), 'applied')
        expiries.set(key, expiresAtMs)
      }
      nowMs += Math.floor(2 ** (36 * random.next() ** 2)) * (random.next() < 0.05 ? -1 : 1)
      while (store.sweep(nowMs, 3, () => true));
      for (const [key, expiresAtMs] of expiries) if (expiresAtMs <= nowMs) expiries.delete(key)
      assert.is(store.stats().entries, expiries.size, `in round ${round}`)
    }
    assert.ok(expiries.size > 10, 'some are still to come')
  })

  test('an expired entry that was kept is not removed while the clock is set back, and is when it expires again', () => {
    const store = roomy(make)
    for (let i = 0; i < 10; i++) put(store, { key: `k${i}`, expiresAtMs: START_MS + i })
    store.sweep(START_MS + 9, 20, () => false)
    store.sweep(START_MS + 4, 20, () => true)
    assert.is(store.stats().entries, 5)
    store.sweep(START_MS + 5, 20, () => true)
    assert.is(store.stats().entries, 4)
  })

  test('a random live key is found among many expired ones, with a limited number of steps in each call', () => {
    const store = roomy(make)
    const expired = 60_000
    // The latest expiry in a slot is unknown at first, because earlier entries did not expire.
    for (let i = 0; i < expired; i++) put(store, { key: i % 2 === 0 ? `k${i}` : `{tag}${i}` })
    for (let i = 0; i < expired; i++)
      put(store, { key: i % 2 === 0 ? `k${i}` : `{tag}${i}`, ms: START_MS + 1, expiresAtMs: START_MS + 2 })
    const into = new Entry()
    const sample = (nowMs: number): string | null => {
      for (let calls = 0; calls < 10; calls++) {
        const outcome = store.randomKey(nowMs, 0, () => true, into)
        if (outcome !== 'unfinished') return outcome === 'found' ? into.keyBytes().toString() : null
      }
      throw new Error('the search does not end')
    }
    assert.is(sample(START_MS + 2), null)
    put(store, { key: 'live', ms: START_MS + 3 })
    assert.is(sample(START_MS + 3), 'live')
  })

  test('a flush watermark permanently removes entries up to it, and never decreases', () => {
    // Few entries above the watermark, and many.
    for (const isAbove of [(i: number): boolean => i < 3, (i: number): boolean => i % 10 < 9]) {
      let drops = 0
      const options = {
        maxMemoryBytes: ROOMY_BYTES,
        evictionPolicy: 'allkeys-lru',
        tombstoneMs: TOMBSTONE_MS,
        onDrop: () => drops++,
      } as const
      const store = make(options)
      assert.equal(store.rules.highest, { ms: 0, counter: 0 })
      const count = 1_000
      const above = Array.from({ length: count }, (_, i) => i).filter(isAbove)
      for (let i = 0; i < count; i++)
        put(store, { key: `k${i}`, tombstone: i % 7 === 0, counter: 5, ms: START_MS + (isAbove(i) ? 1 : 0) })
      flush(store, { ms: START_MS, counter: 5 }, START_MS)
      assert.equal(store.rules.highest, { ms: START_MS, counter: 5 })
      assert.ok(store.hasHiddenEntries, 'the flushed entries are removed in the background')
      for (let i = 0; i < count; i++) {
        const key = latin1(`k${i}`)
        assert.is(store.peek(key, 0, key.length, new Entry()), isAbove(i), `k${i}`)
      }
      assert.is(store.stats().entries + store.stats().tombstones, above.length)
      flush(store, { ms: START_MS, counter: 4 }, START_MS)
      assert.equal(store.rules.highest, { ms: START_MS, counter: 5 })
      assert.is(put(store, { key: 'late', ms: START_MS, counter: 5 }), 'stale')
      assert.is(put(store, { key: 'later', ms: START_MS, counter: 6 }), 'applied')
      store.clear()
      assert.is(put(store, { key: 'late', ms: START_MS, counter: 5 }), 'stale', 'the floor outlives what it removed')
      assert.is(drops, 0)
    }
  })

  test('an invalidated prefix is invisible at once, and is removed in small steps', () => {
    let drops = 0
    const store = make({
      maxMemoryBytes: ROOMY_BYTES,
      evictionPolicy: 'allkeys-lru',
      tombstoneMs: TOMBSTONE_MS,
      onDrop: () => drops++,
    })
    const other = roomy(make)
    const count = 3_000
    const keyOf = (i: number): string => `${i % 3 === 0 ? 'user:' : 'cart:'}${i}`
    const isCovered = (i: number): boolean => i % 3 === 0 && i % 2 === 0
    for (let i = 0; i < count; i++) {
      const entry = { key: keyOf(i), ms: START_MS + (i % 2), tombstone: i % 7 === 0 }
      put(store, entry)
      if (!isCovered(i)) put(other, entry)
    }
    const rule = { scope: 'prefix', prefix: latin1('user:'), ms: START_MS, counter: 0 } as const
    assert.ok(store.invalidate(rule, START_MS))
    assert.not.ok(store.invalidate(rule, START_MS), 'it is known')
    const { entries } = store.stats()
    assert.ok(entries > other.stats().entries, 'most entries are still there')
    assert.equal(searchKeys(store, START_MS), searchKeys(other, START_MS))
    const into = new Entry()
    for (let i = 0; i < count; i++) {
      const key = latin1(keyOf(i))
      const isVisible = !isCovered(i) && i % 7 !== 0
      assert.is(store.get(key, 0, key.length, START_MS, into), isVisible, keyOf(i))
      assert.is(store.describe(key, 0, key.length, START_MS) !== null, isVisible)
      if (i % 60 === 0) assert.not.ok(store.peek(key, 0, key.length, into), 'a write finds no older version')
      if (i % 30 === 6) assert.is(put(store, { key: keyOf(i) }), 'stale', 'older entries are not accepted')
      const slot = slotOfKey(keyOf(i))
      if (i % 30 === 12)
        assert.equal(store.slotDigest(slot), other.slotDigest(slot), 'digests are those of the visible entries')
      if (i % 30 === 18)
        store.scanSlot(
          slot,
          null,
          (found) => assert.ok(other.peek(found.key, found.keyStart, found.keyEnd, into)) ?? true,
        )
    }
    for (let i = 0; i < 100; i++) {
      assert.is(
        store.randomKey(START_MS, 0, () => true, into),
        'found',
      )
      assert.ok(other.peek(into.key, into.keyStart, into.keyEnd, new Entry()))
    }
    store.forgetRules(START_MS + RULE_MS)
    let steps = 0
    while (store.sweep(START_MS, 1, () => false)) steps++
    assert.ok(steps > 1, `${steps} steps`)
    assert.equal({ ...store.stats(), bytes: 0, peakBytes: 0 }, { ...other.stats(), bytes: 0, peakBytes: 0 })
    assert.is(drops, 0)
    assert.is(put(store, { key: 'user:0' }), 'stale', 'a rule stays as long as it hides entries')
    store.forgetRules(START_MS + RULE_MS - 1)
    assert.is(put(store, { key: 'user:0' }), 'stale')
    store.forgetRules(START_MS + RULE_MS)
    assert.is(put(store, { key: 'user:0' }), 'applied')
  })

  test('a flush does not change the other entries or their idle times', () => {
    const store = roomy(make)
    for (let i = 0; i < 100; i++) put(store, { key: `k${i}`, value: 'old' })
    // The same length, so that the value may be overwritten in place.
    put(store, { key: 'k7', value: 'new', ms: START_MS + 2 })
    put(store, { key: 'k8', value: 'new', ms: START_MS + 1, expiresAtMs: START_MS + 90_000, kind: ValueKind.Json })
    store.get(latin1('k8'), 0, 2, START_MS + 20_000, new Entry())
    flush(store, { ms: START_MS, counter: 0xffff }, START_MS + 30_000)
    assert.equal(searchKeys(store, START_MS), ['k7', 'k8'])
    const into = new Entry()
    assert.ok(store.peek(latin1('k8'), 0, 2, into))
    assert.equal(
      read(into),
      heldOf({ key: 'k8', value: 'new', ms: START_MS + 1, expiresAtMs: START_MS + 90_000, kind: ValueKind.Json }),
    )
    assert.is(store.describe(latin1('k8'), 0, 2, START_MS + 30_000)?.idleMs, 10_000)
    assert.is(store.describe(latin1('k7'), 0, 2, START_MS + 30_000)?.idleMs, 30_000)
    flush(store, { ms: START_MS + 1, counter: 0 }, START_MS)
    assert.equal(searchKeys(store, START_MS), ['k7'])
    flush(store, { ms: START_MS + 2, counter: 0 }, START_MS)
    assert.equal(searchKeys(store, START_MS), [])
  })

  test('all matching keys have about the same probability as random keys, however few they are', () => {
    const random = new SeededRandom(11)
    const store = roomy(make)
    const count = 2_000
    for (let i = 0; i < count; i++) put(store, { key: `k${i}` })
    for (let i = 0; i < count; i++) put(store, { key: `dead${i}`, tombstone: true })
    for (let i = 0; i < count; i++) put(store, { key: `expired${i}`, expiresAtMs: START_MS })
    for (let i = 0; i < 3; i++) put(store, { key: `{few}${i}` })
    const into = new Entry()
    const sampled = (draws: number, mayPick: (slot: number) => boolean): Map<string, number> => {
      const times = new Map<string, number>()
      for (let i = 0; i < draws; i++) {
        assert.is(store.randomKey(START_MS, 0, mayPick, into), 'found')
        const key = into.keyBytes().toString()
        times.set(key, (times.get(key) ?? 0) + 1)
      }
      return times
    }
    const all = sampled(10 * (count + 3), () => true)
    // With ten selections for each key, one in 22,000 is missing, and one in a million is selected
    // more than 30 times.
    assert.ok(all.size > count - 5, `${all.size} of ${count + 3} were drawn`)
    assert.ok(Math.max(...all.values()) <= 32)
    const few = slotOfKey('{few}')
    const ofFew = sampled(400, (slot) => slot === few)
    assert.is(ofFew.size, 3)
    assert.ok(Math.max(...ofFew.values()) < 200)
    const dead = slotOfKey(`dead${randomBelow(random, count)}`)
    const onlyDead = [...all.keys()].every((key) => slotOfKey(key) !== dead)
    assert.is(
      store.randomKey(START_MS, 0, (slot) => slot === dead, into),
      onlyDead ? 'none' : 'found',
    )
  })

  test('reading an entry resets its idle time, and describing it does not', () => {
    const store = roomy(make)
    put(store, { key: 'k', value: 'v'.repeat(1_000) })
    put(store, { key: 'other' })
    const idleAt = (nowMs: number): number | null | undefined => store.describe(latin1('k'), 0, 1, nowMs)?.idleMs
    for (const seconds of [1, 5, 60]) {
      const nowMs = START_MS + 1_000 * seconds
      store.get(latin1('other'), 0, 5, nowMs, new Entry())
      assert.is(idleAt(nowMs), 1_000 * seconds)
    }
    const read = START_MS + 70_000
    store.get(latin1('k'), 0, 1, read, new Entry())
    assert.is(idleAt(read), 0)
    assert.is(idleAt(read + 30_000), 30_000)
    assert.is(store.describe(latin1('none'), 0, 4, read), null)
  })

  test('the eviction policy can be changed while the store is full', () => {
    const store = make({ maxMemoryBytes: limitBytes, evictionPolicy: 'noeviction', tombstoneMs: TOMBSTONE_MS })
    const value = 'v'.repeat(limitBytes >> 5)
    let count = 0
    while (put(store, { key: `k${count}`, value }) === 'applied') count++
    store.setEvictionPolicy('allkeys-lfu')
    for (let i = 0; i < count; i++) assert.is(put(store, { key: `n${i}`, value }), 'applied')
    assert.ok(store.stats().evictedTotal > 0)
    const key = searchKeys(store, START_MS)[0] as string
    assert.is(store.describe(latin1(key), 0, key.length, START_MS)?.idleMs, 0)
    assert.ok((store.describe(latin1(key), 0, key.length, START_MS)?.frequency ?? -1) >= 0)
    store.setEvictionPolicy('noeviction')
    const { evictedTotal } = store.stats()
    let outcome = 'applied'
    for (let i = 0; i < count && outcome === 'applied'; i++) outcome = put(store, { key: `m${i}`, value })
    assert.is(outcome, 'full')
    assert.is(store.stats().evictedTotal, evictedTotal)
  })

  test('the caller may keep the key that a search returns to continue', () => {
    const store = roomy(make)
    put(store, { key: 'k0' })
    const stoppedAt = store.search({ prefix: latin1(''), suffix: latin1(''), after: null }, START_MS, 1, () => true)
    store.clear()
    for (let i = 0; i < 100; i++) put(store, { key: `z${i}` })
    assert.equal(stoppedAt, latin1('k0'))
  })

  test('a search over many pages returns each key that stays exactly once, while others are written and deleted', () => {
    // One suffix occurs in six of seven keys, the other one in one of seven.
    const keyOf = (i: number): string => `user:${i.toString(36)}${(i >> 1) % 7 === 0 ? '-rare' : '-common'}`
    for (const [seed, suffix] of ['', '', '7-common', '-rare', '-common', 'e'].entries()) {
      const random = new SeededRandom(seed)
      const { trial, churn } = crowd(make, random, keyOf)
      trial.beginSearch('user:', suffix, null)
      while (trial.searchPage(1 + randomBelow(random, 900), 1 + randomBelow(random, 300))) churn()
    }
  })

  test('a search by suffix continues after the first page, although the smallest keys come first', () => {
    const store = roomy(make)
    for (let i = 0; i < 5_000; i++) put(store, { key: `other${i}` })
    // In ascending order from both ends.
    const wanted = Array.from({ length: 200 }, (_, i) => `n${String.fromCharCode(i)}-end`)
    for (const key of wanted) put(store, { key })
    const met: string[] = []
    let after: Buffer | null = null
    do {
      const query = { prefix: latin1(''), suffix: latin1('-end'), after }
      after = store.search(query, START_MS, 10_000, (entry) => met.push(entry.keyBytes().toString('latin1')) > 0)
    } while (after !== null)
    assert.equal(met, wanted)
  })

  test('a scan over many pages returns each entry of the slot that stays, while others are written and deleted', () => {
    for (const seed of [1, 2, 3]) {
      const random = new SeededRandom(seed)
      const { trial, churn } = crowd(make, random, (i) => `{user}:${i}`)
      trial.beginScan(slotOfKey('{user}'))
      while (trial.scanPage(1 + randomBelow(random, 300))) churn()
    }
  })

  return test
}

/**
 * Returns a store with 3,000 entries, and a function that changes 40 with odd numbers. The others
 * stay.
 */
function crowd(
  make: MakeStore,
  random: SeededRandom,
  keyOf: (i: number) => string,
): { readonly trial: Trial; readonly churn: () => void } {
  const count = 3_000
  const trial = new Trial(make, { maxMemoryBytes: ROOMY_BYTES, evictionPolicy: 'allkeys-lru', tight: false })
  const entry = new Entry()
  const change = (i: number): void => {
    const held = trial.held.get(keyOf(i))
    const next = heldOf({
      key: keyOf(i),
      value: String(i),
      ms: (held?.ms ?? START_MS) + 1,
      tombstone: random.next() < 0.2 && i % 2 === 1,
    })
    assert.is(trial.store.apply(fill(entry, next), trial.now), 'applied')
    trial.held.set(next.key, next)
  }
  const remove = (i: number): void => {
    const key = latin1(keyOf(i))
    const held = trial.held.get(keyOf(i))
    if (held === undefined) return
    assert.ok(trial.store.drop(key, 0, key.length, held))
    trial.held.delete(held.key)
  }
  for (let i = 0; i < count; i += random.next() < 0.5 ? 1 : 2) change(i)
  const churn = (): void => {
    for (let n = 0; n < 20; n++) {
      change(2 * randomBelow(random, count / 2) + 1)
      remove(2 * randomBelow(random, count / 2) + 1)
    }
    trial.check()
  }
  return { trial, churn }
}

function roomy(make: MakeStore): Store {
  return make({ maxMemoryBytes: ROOMY_BYTES, evictionPolicy: 'allkeys-lru', tombstoneMs: TOMBSTONE_MS })
}

function heldOf(some: Partial<Held> & { readonly key: string }): Held {
  return {
    value: '',
    kind: ValueKind.String,
    tombstone: false,
    expiresAtMs: NEVER,
    ms: START_MS,
    counter: 0,
    writer: 'jackdaw-0',
    ...some,
  }
}

function put(store: Store, some: Partial<Held> & { readonly key: string }, nowMs: number = START_MS): string {
  return store.apply(fill(new Entry(), heldOf(some)), nowMs)
}

function flush(store: Store, stamp: Stamp, nowMs: number): void {
  store.invalidate({ scope: 'database', database: 0, ...stamp }, nowMs)
}

function searchKeys(store: Store, nowMs: number): string[] {
  const keys: string[] = []
  const all = { prefix: latin1(''), suffix: latin1(''), after: null }
  store.search(all, nowMs, Number.MAX_SAFE_INTEGER, (entry) => keys.push(entry.keyBytes().toString('latin1')) > 0)
  return keys
}

function stepArbitrary(valueLengths: readonly number[]): fc.Arbitrary<Step> {
  const key = fc.constantFrom(...KEYS)
  const stamp = fc.record({
    offset: fc.integer({ min: -3, max: 3 }),
    counter: fc.integer({ min: 0, max: 1 }),
    writer: fc.constantFrom('a', 'b', 'ä'),
  })
  const value = fc.record({ byte: fc.constantFrom('x', '\x00', '\xff'), length: fc.constantFrom(...valueLengths) })
  const lifeMs = fc.option(fc.integer({ min: -2, max: 40 }), { nil: null })
  const few = fc.integer({ min: 1, max: 6 })
  const affix = fc.constantFrom(...AFFIXES)
  const after = fc.option(fc.constantFrom(...KEYS, 'ab\x00', 'zz'), { nil: null })

  return fc.oneof(
    step(
      20,
      'apply',
      fc.record({ key, stamp, value, lifeMs, json: fc.boolean(), tombstone: fc.boolean() }),
      (trial, of) => {
        const version = versionAt(trial, of.stamp)
        trial.apply({
          key: of.key,
          value: of.tombstone ? '' : of.value.byte.repeat(of.value.length),
          kind: of.json ? ValueKind.Json : ValueKind.String,
          tombstone: of.tombstone,
          expiresAtMs: of.tombstone || of.lifeMs === null ? NEVER : trial.now + of.lifeMs,
          ...version,
        })
      },
    ),
    // The existing version with the same or another value, or the next version.
    step(3, 'again', fc.record({ key, higher: fc.boolean(), value }), (trial, of) => {
      const held = trial.held.get(of.key)
      if (held === undefined || held.tombstone) return
      trial.apply({ ...held, value: of.value.byte.repeat(of.value.length), ms: held.ms + (of.higher ? 1 : 0) })
    }),
    step(3, 'window', fc.record({ from: key, to: key, part: fc.constantFrom('key', 'value'), stamp }), (trial, of) => {
      trial.applyWindow(of.from, of.to, of.part, versionAt(trial, of.stamp))
    }),
    step(
      3,
      'makeSpace',
      fc.record({ length: fc.constantFrom(...valueLengths), steps: fc.integer({ min: 1, max: 40 }) }),
      (trial, of) => trial.makeSpace(of.length, of.steps),
    ),
    step(4, 'get', key, (trial, of) => trial.get(of)),
    step(2, 'peek', key, (trial, of) => trial.peek(of)),
    step(3, 'drop', fc.record({ key, exact: fc.boolean(), stamp }), (trial, of) => {
      const held = trial.held.get(of.key)
      trial.drop(of.key, of.exact && held !== undefined ? held : versionAt(trial, of.stamp))
    }),
    step(1, 'dropSlot', fc.record({ key, most: fc.option(fc.integer({ min: 0, max: 5 })) }), (trial, of) =>
      trial.dropSlot(slotOfKey(of.key), of.most ?? undefined),
    ),
    step(1, 'clear', fc.constant(null), (trial) => trial.clear()),
    step(3, 'invalidate', fc.record({ prefix: affix, stamp }), (trial, of) =>
      trial.invalidate(of.prefix, versionAt(trial, of.stamp)),
    ),
    // Up to the version of an existing entry, so later entries stay.
    step(2, 'invalidateTo', fc.record({ prefix: affix, key }), (trial, of) => {
      const held = trial.held.get(of.key)
      if (held !== undefined) trial.invalidate(of.prefix, held)
    }),
    step(
      2,
      'randomKey',
      fc.record({ of: fc.constantFrom('all', 'odd', 'one', 'none'), key }),
      (trial, { of, key: one }) => {
        trial.randomKey(
          (slot) => of === 'all' || (of === 'odd' && slot % 2 === 1) || (of === 'one' && slot === slotOfKey(one)),
        )
      },
    ),
    step(1, 'describe', key, (trial, of) => trial.describe(of)),
    step(3, 'wait', fc.integer({ min: 1, max: 30 }), (trial, of) => trial.wait(of)),
    step(3, 'sweep', fc.record({ few, drops: fc.constantFrom('all', 'even', 'none') }), (trial, of) => {
      trial.sweep(of.few, (slot) => of.drops === 'all' || (of.drops === 'even' && slot % 2 === 0))
    }),
    step(1, 'sweepAll', few, (trial, of) => trial.sweepAll(of)),
    step(2, 'beginSearch', fc.record({ prefix: affix, suffix: affix, after }), (trial, of) =>
      trial.beginSearch(of.prefix, of.suffix, of.after),
    ),
    step(8, 'searchPage', fc.record({ steps: few, take: few }), (trial, of) => {
      trial.searchPage(of.steps, of.take)
    }),
    step(2, 'beginScan', fc.constantFrom('{t}', 'a'), (trial, of) => trial.beginScan(slotOfKey(of))),
    step(6, 'scanPage', few, (trial, of) => {
      trial.scanPage(of)
    }),
  )
}

/** One kind of step, with its frequency. Its arguments are printed after a failure. */
function step<T>(
  weight: number,
  name: string,
  sampled: fc.Arbitrary<T>,
  run: (trial: Trial, of: T) => void,
): { readonly weight: number; readonly arbitrary: fc.Arbitrary<Step> } {
  const arbitrary = sampled.map((of) => ({
    run: (trial: Trial) => run(trial, of),
    [fc.toStringMethod]: () => `${name} ${fc.stringify(of)}`,
  }))
  return { weight, arbitrary }
}

function versionAt(
  trial: Trial,
  stamp: { readonly offset: number; readonly counter: number; readonly writer: string },
): Version {
  return { ms: trial.now + stamp.offset, counter: stamp.counter, writer: stamp.writer }
}
