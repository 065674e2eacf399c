/** A store with `evictableDatabases` evicts all keys of these databases, and no other key. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { setUnshardedDatabases } from '../../../src/model/slot.ts'
import { databaseOf, storedKey } from '../../../src/model/stored-key.ts'
import { createStore, type Store } from '../../../src/store/index.ts'
import { rounds } from '../../support/rounds.ts'
import { START_MS } from '../trial.ts'

const test = suite('evictable entries')
test.after.each(() => setUnshardedDatabases(0))

const VALUE = Buffer.alloc(100_000)
/** More than fit. */
const MAX_KEYS = 100_000

class Filler {
  readonly store: Store
  /** The databases from which live entries were evicted. */
  readonly evictedFrom = new Set<number>()
  #nowMs = START_MS

  constructor(evictableDatabase: number, seed: number = 1) {
    this.store = createStore(
      {
        maxMemoryBytes: 4 * 1024 * 1024,
        evictionPolicy: 'noeviction',
        evictableDatabases: 1 << evictableDatabase,
        tombstoneMs: 900_000,
        onDrop: (entry) => entry.tombstone || this.evictedFrom.add(databaseOf(entry.key, entry.keyStart)),
      },
      new SeededRandom(seed),
    )
  }

  /** Without `bytes`, the key is deleted. */
  write(database: number, name: string, bytes?: number): string {
    const key = storedKey(database, Buffer.from(name))
    const entry = new Entry().setKey(key, 0, key.length).setVersion(++this.#nowMs, 0, 'a')
    entry.setValue(VALUE, 0, bytes ?? 0).tombstone = bytes === undefined
    return this.store.apply(entry, this.#nowMs)
  }

  keysIn(database: number): number {
    return this.store.stats().databases[database]?.entries ?? 0
  }
}

test('the last few pages are found among many sessions, and then a refusal evicts nothing', () => {
  setUnshardedDatabases(0xffff)
  const filler = new Filler(1)
  for (let i = 0; i < 1000; i++) assert.is(filler.write(1, `page-${i}`, 20_000), 'applied')
  let sessions = 0
  while (sessions < MAX_KEYS && filler.write(0, `session-${sessions}`, 10) === 'applied') sessions++
  assert.ok(sessions > 30_000, `${sessions} sessions`)
  assert.equal([filler.keysIn(0), filler.keysIn(1)], [sessions, 0])
  const { evictedTotal } = filler.store.stats()
  assert.equal([filler.write(0, 'job', 1000), filler.write(1, 'page', 20_000)], ['full', 'full'])
  assert.is(filler.store.stats().evictedTotal, evictedTotal)
})

test('a value that cannot fit beside the protected keys evicts no page', () => {
  const filler = new Filler(1)
  for (let i = 0; i < 3; i++) filler.write(1, `page-${i}`, 10_000)
  for (let i = 0; i < MAX_KEYS && filler.store.freeBytes > 20_000; i++) filler.write(0, `job-${i}`, 5000)
  filler.write(1, 'page-0')
  assert.is(filler.write(0, 'large', VALUE.length), 'full')
  assert.is(filler.keysIn(1), 2)
})

for (const [pages, others, unsharded] of [
  [1, 0, 0xffff],
  [0, 15, 0xffff],
  [1, 0, 0],
] as const) {
  test(`random writes evict only from database ${pages} (${unsharded === 0 ? 'sharded' : 'unsharded'})`, () => {
    setUnshardedDatabases(unsharded)
    for (let seed = 1; seed <= rounds(1, 10); seed++) {
      const filler = new Filler(pages, seed)
      const random = new SeededRandom(seed)
      for (let i = 0; i < 20_000; i++) {
        // Phases of small and of large pages make the table grow, split and empty again.
        const mostBytes = i % 10_000 < 8000 ? 200 : VALUE.length
        const isPage = random.next() < 0.8
        const bytes = random.next() < 0.1 ? undefined : randomBelow(random, isPage ? mostBytes : 500)
        const name = `key-${randomBelow(random, isPage ? 20_000 : 3000)}`
        assert.is(filler.write(isPage ? pages : others, name, bytes), 'applied')
      }
      for (let i = 0; i < MAX_KEYS && filler.write(others, `job-${i}`, 100) === 'applied'; i++);
      assert.equal([[...filler.evictedFrom], filler.keysIn(pages)], [[pages], 0])
      // No memory counts as evictable any more.
      const { availableBytes, freeBytes, headroomBytes } = filler.store
      assert.ok(Math.abs(availableBytes + headroomBytes - freeBytes) < 1000)
    }
  })
}

test.run()
