/**
 * Export: from cursor 0 to 0, it returns the entries of all databases once, through any member.
 * Each slot is read at one moment.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { SlotPage } from '../../../src/cache/cache.ts'
import { randomBelow, SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import { storedKey } from '../../../src/model/stored-key.ts'
import { localCache } from '../../support/local-cache.ts'
import { rounds } from '../../support/rounds.ts'
import { CacheCluster, NAMES, numbered } from '../cache-cluster.ts'

const test = suite('cache: export')

/** Members own contiguous slots, as in a real cluster. */
function contiguous(): CacheCluster {
  const cluster = new CacheCluster()
  for (let slot = 0; slot < SLOT_COUNT; slot++)
    cluster.owners[slot] = NAMES[Math.floor(slot / 1000) % NAMES.length] as string
  cluster.settle()
  return cluster
}

/**
 * Returns the pages as lists of stored keys. `between` is called before every page except the
 * first.
 */
function exported(cluster: CacheCluster, between: () => void = () => {}): string[][] {
  const pages: string[][] = []
  let cursor = 0
  do {
    if (pages.length > 0) between()
    const by = NAMES[pages.length % NAMES.length] as string
    const page = cluster.wait<SlotPage | null>((done) => cluster.cache(by).exportSlots(cursor, done))
    if (typeof page === 'string' || page === null) throw new Error(`${page}`)
    for (const entry of page.entries) assert.is(entry.valueBytes().toString(), `value of ${entry.keyBytes()}`)
    pages.push(page.entries.map((entry) => entry.keyBytes().toString()))
    assert.ok(page.cursor === 0 || page.cursor > cursor, 'the cursor advances')
    cursor = page.cursor
  } while (cursor !== 0)
  return pages
}

function same(keys: readonly string[], wanted: readonly string[]): void {
  assert.equal([...keys].sort(), [...wanted].sort())
}

test('entries of all databases are returned once with their values, and internal ones are not', () => {
  const cluster = contiguous()
  const keys = [
    ...numbered(3000),
    ...[1, 15].flatMap((database) => numbered(200).map((key) => storedKey(database, Buffer.from(key)).toString())),
  ]
  cluster.put([...keys, '\0\u0010script'])
  const pages = exported(cluster)
  same(pages.flat(), keys)
  assert.ok(pages.length <= 25, `${pages.length} pages`)
})

test('entries that stay are returned once while slots are transferred', () => {
  const cluster = contiguous()
  const keys = numbered(2500)
  cluster.put(keys)
  const random = new SeededRandom(1)
  const pages = exported(cluster, () => {
    const to = NAMES[Math.floor(random.next() * 3)] as string
    const from = Math.floor(random.next() * SLOT_COUNT)
    cluster.owners.fill(to, from, from + 3000)
    cluster.settle()
  })
  same(pages.flat(), keys)
})

test('a change of two keys in one slot is exported completely or not at all', () => {
  const cluster = contiguous()
  const tags = Array.from({ length: 40 }, (_, i) => `{${i}}`)
  const others = tags.flatMap((tag) => numbered(300, `${tag}other`))
  cluster.put([...others, ...tags.map((tag) => `${tag}token0`)])
  let turn = 0
  const pages = exported(cluster, () => {
    for (const tag of tags) for (const name of NAMES) cluster.member(name).bury(`${tag}token${turn}`)
    turn++
    cluster.put(tags.map((tag) => `${tag}token${turn}`))
  })
  assert.ok(turn > 5, `${turn} changes`)
  const tokens = pages.flat().filter((key) => key.includes('token'))
  same(
    tokens.map((key) => key.slice(0, key.indexOf('}') + 1)),
    tags,
  )
})

test('a slot is on one page up to 10,000 entries and 8 MiB, and a larger one is divided', () => {
  for (const [count, padding, parts] of [
    [9000, 0, 1],
    [12_000, 0, 2],
    [7000, 1000, 1],
    [9900, 1000, 2],
  ] as const) {
    const cluster = new CacheCluster(['a'])
    const keys = numbered(count, `{tag}${'x'.repeat(padding / 2)}`)
    cluster.put(keys)
    const page = cluster.wait<SlotPage | null>((done) =>
      cluster.cache('a').exportSlots(slotOf(Buffer.from('{tag}')) * 4096, done),
    ) as SlotPage
    assert.is(page.entries.length === count ? 1 : 2, parts, `${page.entries.length} of ${count}`)
  }
})

test('with entries of any size, each is copied once, and a slot of up to 8 MiB is on one page', () => {
  const MIB = 1024 * 1024
  const { copy } = Entry.prototype
  for (let seed = 1; seed <= rounds(3, 20); seed++) {
    const random = new SeededRandom(seed)
    const { cache, store } = localCache({ maxMemoryBytes: 512 * MIB })
    const slotBytes = new Map<number, number>()
    const keys = numbered(24).map((key) => `{${randomBelow(random, 8)}}${key}`)
    for (const key of keys) {
      const value = Buffer.alloc(Math.floor(random.next() ** 4 * 10 * MIB))
      const entry = new Entry().setKey(Buffer.from(key)).setValue(value).setVersion(1, 0, 'a')
      assert.is(store.apply(entry, 0), 'applied')
      const slot = slotOf(Buffer.from(key))
      slotBytes.set(slot, (slotBytes.get(slot) ?? 0) + entry.bytes)
    }
    const pages: string[][] = []
    let copies = 0
    Entry.prototype.copy = function (withValue) {
      assert.ok(++copies <= keys.length, `seed ${seed}: an entry was copied in vain`)
      return copy.call(this, withValue)
    }
    try {
      let cursor = 0
      do {
        cache.exportSlots(cursor, (_error, page) => {
          const { entries, cursor: next } = page as SlotPage
          assert.ok(entries.length === 1 || entries.reduce((sum, { bytes }) => sum + bytes, 0) <= 8 * MIB)
          pages.push(entries.map((entry) => entry.keyBytes().toString()))
          cursor = next
        })
      } while (cursor !== 0)
    } finally {
      Entry.prototype.copy = copy
    }
    same(pages.flat(), keys)
    for (const [slot, bytes] of slotBytes) {
      const parts = pages.filter((page) => page.some((key) => slotOf(Buffer.from(key)) === slot)).length
      assert.ok(bytes > 8 * MIB || parts === 1, `seed ${seed}: ${bytes} bytes on ${parts} pages`)
    }
  }
})

test.run()
