/** Free memory can be used, however it is scattered, and removed data gives its memory back. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { EVICTION_POLICIES } from '../../src/lib/eviction-policies.ts'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import { storedKey } from '../../src/model/stored-key.ts'
import { Indexes } from '../../src/store/indexes/indexes.ts'
import { SlabStore } from '../../src/store/slab-store.ts'
import type { ApplyOutcome, EvictionPolicy } from '../../src/store/store.ts'
import { rounds } from '../support/rounds.ts'
import { latin1 } from './held.ts'

const test = suite('free memory')

const NOW_MS = 1_767_225_600_000
const LATER_MS = NOW_MS + 3_600_000
const KIB = 1024
const MIB = 1024 * KIB
/** The reserve, the inner nodes of the indexes, and rounding to pages. */
const MARGIN_SHARE = 1 / 32
const MARGIN_BYTES = 24 * KIB

/** A store with the lengths of the values that it must have. */
class Filled {
  readonly store: SlabStore
  readonly lengths = new Map<string, number>()
  evicted = 0
  #ms = NOW_MS

  constructor(maxMemoryBytes: number, evictionPolicy: EvictionPolicy, random: Random = new SeededRandom(1)) {
    const onDrop = (entry: Entry): void => {
      if (this.lengths.delete(entry.keyBytes().toString('latin1'))) this.evicted++
    }
    this.store = new SlabStore({ maxMemoryBytes, evictionPolicy, tombstoneMs: 60_000, onDrop }, random)
  }

  /** The bytes that a write may add. */
  get usableBytes(): number {
    const { bytes, maxBytes } = this.store.stats()
    return Math.floor(maxBytes * (1 - MARGIN_SHARE)) - MARGIN_BYTES - bytes
  }

  set(key: string, bytes: number, change: (entry: Entry) => void = () => {}): ApplyOutcome {
    const entry = new Entry()
      .setKey(latin1(key))
      .setValue(Buffer.alloc(bytes, key))
      .setVersion(++this.#ms, 0, 'a')
    change(entry)
    const outcome = this.store.apply(entry, NOW_MS)
    if (outcome === 'applied' && entry.tombstone) this.lengths.delete(key)
    else if (outcome === 'applied') this.lengths.set(key, bytes)
    return outcome
  }

  delete(key: string): ApplyOutcome {
    return this.set(key, 0, (entry) => {
      entry.tombstone = true
    })
  }

  /** Hides the entries of a database or with a prefix, except for the last `later` writes. */
  invalidate(scope: number | string, later: number = 0): void {
    const stamp = { ms: this.#ms - later, counter: 0 }
    if (typeof scope === 'number') this.store.invalidate({ scope: 'database', database: scope, ...stamp }, NOW_MS)
    else this.store.invalidate({ scope: 'prefix', prefix: latin1(scope), ...stamp }, NOW_MS)
    for (const key of this.lengths.keys())
      if (this.store.describe(latin1(key), 0, key.length, NOW_MS) === null) this.lengths.delete(key)
  }

  /** Removes an entry without a tombstone. */
  drop(key: string): void {
    const found = new Entry()
    this.store.peek(latin1(key), 0, key.length, found)
    assert.ok(this.store.drop(latin1(key), 0, key.length, found))
    this.lengths.delete(key)
  }

  /** Reads all entries by the hash table and by the sorted index. */
  check(): void {
    const found = new Entry()
    for (const [key, bytes] of this.lengths) {
      assert.ok(this.store.get(latin1(key), 0, key.length, NOW_MS, found), key)
      assert.ok(found.valueBytes().equals(Buffer.alloc(bytes, key)), key)
    }
    const keys: string[] = []
    const query = { prefix: latin1(''), suffix: latin1(''), after: null }
    this.store.search(query, NOW_MS, Number.MAX_SAFE_INTEGER, (entry) => keys.push(entry.keyBytes().toString()) > 0)
    assert.is(keys.join(), [...this.lengths.keys()].sort().join())
    const { allocatedBytes, maxBytes } = this.store.stats()
    assert.ok(allocatedBytes <= maxBytes, `${allocatedBytes} bytes`)
  }
}

const expiring = (entry: Entry): void => {
  entry.expiresAtMs = LATER_MS
}

for (const policy of EVICTION_POLICIES) {
  test(`a write that fits into the free memory is never refused, and a roomy store evicts nothing: ${policy}`, () => {
    for (let seed = 0; seed < rounds(3, 40); seed++) {
      const random = new SeededRandom(seed + 100 * policy.length)
      const maxBytes = (2 + randomBelow(random, 9)) * MIB
      const filled = new Filled(maxBytes, policy, random)
      const volatileShare = [0, 0.01, 0.5][seed % 3] as number
      const write = (key: string, bytes: number): void => {
        const { evicted, usableBytes } = filled
        const growth = bytes - (filled.lengths.get(key) ?? 0)
        const outcome = filled.set(key, bytes, random.next() < volatileShare ? expiring : undefined)
        const what = `seed ${seed}: ${growth} more bytes for ${bytes}, ${usableBytes} are usable`
        if (growth <= usableBytes) assert.is(outcome, 'applied', what)
        const isRoomy = policy.startsWith('allkeys') ? bytes + maxBytes / 16 <= usableBytes : growth <= usableBytes
        if (isRoomy) assert.is(filled.evicted, evicted, what)
      }
      for (let phase = 0, count = 0; phase < 5; phase++) {
        const sizes = [0, 1].map(() => 2 ** (6 + 11 * random.next()))
        for (const { evicted } = filled; filled.usableBytes > 0 && filled.evicted === evicted; count++)
          write(`k${count}`, Math.min(filled.usableBytes, Math.floor(sizes[count % 2] as number)))
        const share = random.next()
        // Holes of the size of the smaller values take none of the larger ones.
        const mostBytes = random.next() < 0.5 ? Math.min(...sizes) : maxBytes
        for (const [key, bytes] of [...filled.lengths]) {
          if (bytes > mostBytes || random.next() > share || !filled.lengths.has(key)) continue
          if (phase % 2 === 0) filled.drop(key)
          else assert.is(filled.delete(key), 'applied')
        }
        for (let i = 0; i < 12 && filled.usableBytes > 0; i++) {
          const key = `large${randomBelow(random, 4)}`
          const most = Math.min((filled.lengths.get(key) ?? 0) + filled.usableBytes, maxBytes / 2)
          const bytes = Math.floor(most * (i % 4 === 3 ? 1 : random.next() ** 3))
          if (random.next() < 0.5) while (!filled.store.makeSpace(bytes, NOW_MS, 64));
          write(key, bytes)
        }
        filled.check()
      }
    }
  })
}

test('free memory is joined in steps, between which the store can be used', () => {
  const filled = new Filled(16 * MIB, 'noeviction')
  let count = 0
  while (filled.set(`k${count}`, count % 2 === 0 ? 300 : 700) === 'applied') count++
  for (let i = 0; i < count; i += 2) filled.drop(`k${i}`)
  let calls = 0
  for (; !filled.store.makeSpace(2 * MIB, NOW_MS, 64); calls++) assert.is(filled.set(`new${calls}`, 500), 'applied')
  assert.ok(calls > 100, `${calls} calls`)
  assert.is(filled.set('large', 2 * MIB - 5), 'applied')
  filled.check()
})

test('a smaller value releases the memory of a large one, also in a store above its limit', () => {
  for (const bytes of [0, 50 * KIB, MIB, 3 * MIB]) {
    const filled = new Filled(8 * MIB, 'noeviction')
    filled.set('large', 4 * MIB)
    for (let i = 0; filled.set(`k${i}`, 5000) === 'applied'; i++);
    filled.store.setMaxMemory(2 * MIB)
    const before = filled.store.stats().bytes
    assert.is(filled.set('large', bytes), 'applied')
    const released = before - filled.store.stats().bytes
    assert.ok(released > 4 * MIB - bytes - 8 * KIB, `${released} bytes for a value of ${bytes}`)
  }
})

test('entries that get an expiry leave a full store space for deletions', () => {
  const filled = new Filled(2 * MIB, 'noeviction')
  let count = 0
  while (filled.set(`k${count}`, 1) === 'applied') count++
  const outcomes = Array.from({ length: count }, (_, i) =>
    filled.set(`k${i}`, 1, (entry) => {
      entry.expiresAtMs = LATER_MS
    }),
  )
  assert.is(outcomes[0], 'applied')
  assert.ok(outcomes.includes('full'))
  for (let i = count - 1; i >= 0; i--) assert.is(filled.delete(`k${i}`), 'applied', `key ${i}`)
})

for (const policy of ['allkeys-lru', 'volatile-lru'] as const) {
  test(`after a lower limit, a write evicts little more than it needs: ${policy}`, () => {
    const filled = new Filled(32 * MIB, policy)
    for (let i = 0; i < 20_000; i++) filled.set(`k${i}`, KIB, expiring)
    filled.store.setMaxMemory(8 * MIB)
    for (const bytes of [10, KIB, 40 * KIB]) {
      const { evicted } = filled
      assert.is(filled.set(`new${bytes}`, bytes, expiring), 'applied')
      assert.ok(filled.evicted - evicted < 200, `${filled.evicted - evicted} evicted for ${bytes} bytes`)
    }
    while (filled.store.sweep(NOW_MS, 50, () => false));
    filled.check()
  })
}

const keyIn = (database: number, key: string): string => storedKey(database, latin1(key)).toString('latin1')

for (const policy of ['noeviction', 'volatile-lru', 'allkeys-lru'] as const) {
  test(`the memory of flushed and invalidated entries can be used before they are swept: ${policy}`, () => {
    for (const scope of [0, 1, 'k']) {
      const filled = new Filled(4 * MIB, policy)
      for (let i = 0; filled.usableBytes > 0; i++) filled.set(keyIn(i % 2, `k${i}`), 500)
      filled.invalidate(scope)
      assert.ok(filled.store.hasHiddenEntries)
      for (let i = 0; i < 2000; i++) assert.is(filled.set(`new${i}`, 500), 'applied')
      assert.is(filled.evicted, 0)
      filled.check()
    }
  })
}

test('a flush removes few entries at once, but they stop counting', () => {
  for (let seed = 0; seed < rounds(4, 40); seed++) {
    const random = new SeededRandom(seed)
    const filled = new Filled(16 * MIB, 'noeviction', random)
    const { store, lengths } = filled
    const checkCounts = (): void => {
      const { databases, entries, expiring } = store.stats()
      assert.equal([entries, expiring], [lengths.size, [...lengths.values()].filter((bytes) => bytes === 2).length])
      for (const database of [0, 1, 2]) {
        const keys = [...lengths.keys()].filter((key) => key.startsWith(keyIn(database, 'k'))).length
        let inSlots = 0
        for (let slot = 0; slot < SLOT_COUNT; slot++) inSlots += store.slotLive(slot, database)
        assert.equal([databases[database]?.entries, inSlots], [keys, keys], `seed ${seed}, database ${database}`)
      }
    }
    const stored = (): number =>
      Array.from({ length: SLOT_COUNT }, (_, slot) => store.slotEntries(slot)).reduce((sum, count) => sum + count)
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 4000; i++) {
        const key = keyIn(randomBelow(random, 3), `k${randomBelow(random, 3000)}`)
        if (i % 10 === 0) filled.delete(key)
        else filled.set(key, 1 + (i % 2), i % 2 === 1 ? expiring : undefined)
      }
      const before = stored()
      filled.invalidate(randomBelow(random, 3), round % 2 === 0 ? 0 : randomBelow(random, 500))
      assert.ok(before - stored() <= 256, `${before - stored()} entries were removed at once`)
      checkCounts()
      for (let steps = randomBelow(random, 4); steps > 0; steps--) store.sweep(NOW_MS, 50, () => false)
    }
    while (store.sweep(NOW_MS, 50, () => false));
    checkCounts()
    filled.check()
  }
})

/** The number of blocks that all stores move during `run`. */
function countMoves(run: () => void): number {
  const { move } = Indexes.prototype
  let moves = 0
  Indexes.prototype.move = function (...args) {
    moves++
    move.apply(this, args)
  }
  try {
    run()
  } finally {
    Indexes.prototype.move = move
  }
  return moves
}

test('compaction that alternates with eviction does not move the same entries again and again', () => {
  const random = new SeededRandom(1)
  const filled = new Filled(16 * MIB, 'allkeys-lru', random)
  const count = 100_000
  for (let i = 0; i < count; i++) filled.set(`key:${i}`, Math.floor(500 * random.next() ** 3))
  // Most old values leave a hole that is too small for a new one.
  const moves = countMoves(() => {
    for (let i = 0; i < count; i++) filled.set(`key:${i}`, 130)
  })
  assert.ok(moves < 2 * count, `${moves} moves for ${count} entries`)
  filled.check()
})

test.run()
