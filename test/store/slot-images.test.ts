import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeEntries } from '../../src/cache/remote/call-codecs.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { createStore, type SlotImage, type Store } from '../../src/store/index.ts'
import { rounds } from '../support/rounds.ts'

const test = suite('store: slot images')

const MIB = 1024 * 1024
const SLOT = slotOf(Buffer.from('{a}'))
let ms = 0

function storeOf(megabytes: number, random: SeededRandom = new SeededRandom(1)): Store {
  return createStore({ maxMemoryBytes: megabytes * MIB, evictionPolicy: 'allkeys-lru', tombstoneMs: 100 }, random)
}

/** A value of 0 bytes deletes the key. */
function put(store: Store, key: number, bytes: number): void {
  const entry = new Entry().setKey(Buffer.from(`{a}${key}`)).setVersion(++ms, 0, 'a')
  entry.tombstone = bytes === 0
  assert.is(store.apply(entry.setValue(Buffer.alloc(bytes, `${ms},`)), ms), 'applied')
}

function invalidate(store: Store, prefix: string): void {
  store.invalidate({ scope: 'prefix', prefix: Buffer.from(`{a}${prefix}`), ms: ++ms, counter: 0 }, ms)
}

const open = (store: Store): SlotImage => store.images.open(SLOT, ++ms) as SlotImage
const textOf = (entry: Entry): string => `${entry.keyBytes()}=${entry.valueBytes()}`

test('an image has each entry once as it was, through writes, deletions, evictions and invalidations', () => {
  for (let seed = 1; seed <= rounds(3, 20); seed++) {
    const random = new SeededRandom(seed)
    const store = storeOf(8, random)
    const change = (times: number): void => {
      for (let i = 0; i < times; i++) put(store, randomBelow(random, 100_000), 100 * randomBelow(random, 5))
      while (store.sweep(ms, 1000, () => true));
    }
    change(40_000)
    const readers = [0, 1].map(() => {
      change(1000)
      const wanted: string[] = []
      store.scanSlot(SLOT, null, (entry) => entry.tombstone || wanted.push(textOf(entry)) > 0)
      return { wanted, image: open(store) }
    })
    const { evictedTotal } = store.stats()
    for (const { wanted, image } of readers) {
      const found: string[] = []
      while (image.nextPage(ms)) {
        found.push(...decodeEntries(image.page).map(textOf))
        change(600)
        invalidate(store, String(100 + randomBelow(random, 900)))
      }
      assert.equal([image.failure, found.length], [null, wanted.length])
      assert.ok(found.sort().join() === wanted.sort().join(), `seed ${seed}`)
    }
    assert.ok(store.stats().evictedTotal > evictedTotal)
  }
})

test('no image opens while invalidated entries are stored, and a flush fails an open one', () => {
  const store = storeOf(8)
  for (let i = 0; i < 5000; i++) put(store, i, 10)
  invalidate(store, '1')
  assert.is(open(store), null)
  while (store.sweep(ms, 1000, () => true));
  const image = open(store)
  store.invalidate({ scope: 'database', database: 0, ms: ++ms, counter: 0 }, ms)
  assert.equal([image.nextPage(ms), image.failure], [false, 'flushed'])
})

test('images fail at their memory limit, the one that was read least recently first', () => {
  const store = storeOf(200)
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) put(store, i, MIB / 4)
  }
  write(640)
  const [read, abandoned] = [open(store), open(store)]
  read.nextPage(++ms)
  write(360)
  assert.equal([read.failure, abandoned.failure], [null, 'memory'])
  write(640)
  assert.equal([read.failure, read.unreadBytes, read.nextPage(ms)], ['memory', 0, false])
})

test.run()
