/**
 * Cursor scan: from cursor 0 to 0, it returns each key once, through any member, also while slots
 * are transferred.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ScannedKey, SlotPage } from '../../../src/cache/cache.ts'
import { SCANNED_PER_TURN } from '../../../src/cache/scan/scan-buffer.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import type { Store } from '../../../src/store/index.ts'
import { CacheCluster, NAMES, numbered, TIMEOUT_MS, textOf } from '../cache-cluster.ts'

const test = suite('cursor scan')

function same(keys: readonly string[], wanted: readonly string[]): void {
  assert.equal([...keys].sort(), [...wanted].sort())
}

test('an empty cluster has one page without entries', () => {
  const cluster = new CacheCluster()
  assert.equal(cluster.page(0, 10), { entries: [], cursor: 0 })
})

test('each key is returned once, for any count', () => {
  const cluster = new CacheCluster()
  const keys = numbered(3000)
  cluster.put(keys)
  for (const count of [1, 10, 1000, 100_000]) same(cluster.scanAll(count).keys, keys)
})

test('a page has about as many keys as requested', () => {
  const cluster = new CacheCluster()
  cluster.put(numbered(6000))
  for (const count of [10, 100, 1000]) {
    const { pages, largest } = cluster.scanAll(count)
    // A page has whole slots of three members, each up to the count. It ends at the lowest slot
    // where one of them stopped.
    assert.ok(largest <= 3 * count + 10, `${largest} keys for ${count}`)
    assert.ok(pages <= Math.ceil((6000 / count) * 1.7) + 1, `${pages} pages of ${count}`)
  }
})

test('the keys of a page stay valid', () => {
  const cluster = new CacheCluster()
  cluster.put(numbered(200))
  const page = cluster.page(0, 100_000)
  if (typeof page === 'string') throw new Error(page)
  for (const name of NAMES) cluster.member(name).store.clear()
  cluster.put(numbered(200, 'other:'))
  same(
    page.entries.map((entry) => textOf(entry)),
    numbered(200),
  )
})

test('keys without the prefix count towards a page, but no member returns them', () => {
  const cluster = new CacheCluster()
  cluster.put([...numbered(3000), ...numbered(30, 'rare:'), ...numbered(1500, 'rare{tag}'), ...numbered(1500, '{tag}')])
  const keys: string[] = []
  let pages = 0
  for (let cursor = 0; pages === 0 || cursor !== 0; pages++) {
    const page = cluster.page(cursor, 100, 'a', 'rare') as SlotPage<ScannedKey>
    keys.push(...page.entries.map(textOf))
    cursor = page.cursor
  }
  same(keys, [...numbered(30, 'rare:'), ...numbered(1500, 'rare{tag}')])
  assert.is(pages, cluster.scanAll(100).pages)
})

test('a scan does not look at empty slots', () => {
  const cluster = new CacheCluster(['a'])
  cluster.put(numbered(3))
  const { store } = cluster.member('a')
  const slotLive = store.slotLive.bind(store)
  let looks = 0
  store.slotLive = (slot, database) => {
    looks++
    return slotLive(slot, database)
  }
  same(cluster.scanAll(10).keys, numbered(3))
  assert.is(looks, 3)
})

test('tombstones, expired entries and replicas are not returned', () => {
  const cluster = new CacheCluster()
  const keys = numbered(90)
  cluster.put(keys.slice(0, 60))
  for (const key of keys.slice(0, 30)) cluster.ownerOf(key).bury(key)
  for (const key of keys.slice(60)) {
    cluster.ownerOf(key).put(key, 'v', (entry) => {
      entry.expiresAtMs = entry.ms + 50
    })
  }
  cluster.clock.advance(100)
  same(cluster.scanAll(10).keys, keys.slice(30, 60))
})

test('a page fits into a message, for any count and key length', () => {
  const cluster = new CacheCluster()
  const keys = numbered(3000).map((key) => `{one}${key}${'x'.repeat(1000)}`)
  cluster.put(keys)
  const { largest, keys: seenKeys } = cluster.scanAll(100_000)
  same(seenKeys, keys)
  assert.ok(largest > 500 && largest < 1100, `${largest} keys of a kilobyte in a page`)
})

test('a page without matches ends after many entries, and the scan continues behind them', () => {
  const cluster = new CacheCluster()
  for (const key of numbered(40_000)) {
    cluster.ownerOf(key).put(key, 'v', (entry) => {
      entry.expiresAtMs = entry.ms + 50
    })
  }
  cluster.clock.advance(100)
  const page = cluster.page(0, 10)
  if (typeof page === 'string') throw new Error(page)
  assert.is(page.entries.length, 0)
  assert.ok(page.cursor > 0, 'the scan is not finished')
  same(cluster.scanAll(10).keys, [])
})

for (let seed = 1; seed <= 4; seed++) {
  test(`each key that stays is returned once while slots are transferred between and during pages (seed ${seed})`, () => {
    const cluster = new CacheCluster()
    const keys = numbered(2500)
    cluster.put(keys)
    const random = new SeededRandom(seed)
    let moves = 0
    const move = (): void => {
      moves++
      const to = NAMES[Math.floor(random.next() * 3)] as string
      for (let i = 0; i < 3000; i++) cluster.owners[Math.floor(random.next() * SLOT_COUNT)] = to
      cluster.settle()
    }
    const { keys: seenKeys } = cluster.scanAll(60, () => {
      if (random.next() < 0.4) move()
      if (random.next() < 0.4) cluster.clock.after(random.next() * 3, move)
    })
    assert.ok(moves > 10)
    same(seenKeys, keys)
  })
}

test('a slot with 5,000 keys is returned in parts, each key once, also during a transfer', () => {
  const cluster = new CacheCluster()
  const tagged = numbered(5000, '{tag}')
  const others = numbered(300)
  cluster.put([...tagged, ...others])
  const { keys, pages, largest } = cluster.scanAll(100)
  same(keys, [...tagged, ...others])
  assert.ok(pages > 30 && pages < 90, `${pages} pages`)
  assert.ok(largest < 400, `${largest} keys on a page`)
  let turn = 0
  const moved = cluster.scanAll(100, () => {
    cluster.owners[slotOf(Buffer.from('{tag}'))] = NAMES[turn++ % 3] as string
    cluster.settle()
  })
  same(moved.keys, [...tagged, ...others])
})

test('a scan of a large slot that grows and shrinks returns each key that stays', () => {
  const cluster = new CacheCluster()
  const stay = numbered(2000, '{tag}stay')
  const go = numbered(2000, '{tag}go')
  cluster.put([...stay, ...go])
  let step = 0
  const { keys } = cluster.scanAll(100, () => {
    for (const key of go.slice(step * 100, step * 100 + 100)) {
      for (const name of NAMES) cluster.member(name).bury(key)
    }
    cluster.put(numbered(50, `{tag}new${step}-`))
    step++
  })
  const seenKeys = keys.filter((key) => key.startsWith('{tag}stay'))
  same(seenKeys, stay)
  assert.is(new Set(keys).size, keys.length)
})

/** Counts the entries that each scan of a slot reads, and their sum. */
function watched(store: Store): { most: number; total: number } {
  const seen = { most: 0, total: 0 }
  const scanSlot = store.scanSlot.bind(store)
  store.scanSlot = (slot, token, visit) => {
    let shown = 0
    const next = scanSlot(slot, token, (entry, accessMark) => {
      shown++
      return visit(entry, accessMark)
    })
    seen.most = Math.max(seen.most, shown)
    seen.total += shown
    return next
  }
  return seen
}

test('a large slot is read once for several pages, with a limited number of entries at a time', () => {
  const cluster = new CacheCluster(['a'])
  const keys = numbered(30_000, '{tag}')
  cluster.put(keys)
  const seen = watched(cluster.member('a').store)
  const { keys: seenKeys, pages } = cluster.scanAll(10)
  same(seenKeys, keys)
  assert.ok(pages > 2000, `${pages} pages`)
  assert.ok(seen.most <= SCANNED_PER_TURN, `${seen.most} entries at once`)
  assert.is(seen.total, keys.length)
})

test('fewer long keys are buffered, and each is returned once', () => {
  const cluster = new CacheCluster(['a'])
  const keys = numbered(6000, `{tag}${'long'.repeat(250)}`)
  cluster.put(keys)
  const seen = watched(cluster.member('a').store)
  same(cluster.scanAll(50).keys, keys)
  assert.ok(seen.total > keys.length && seen.total <= 4 * keys.length, `${seen.total} entries were looked at`)
})

test('a slot of tombstones is read in parts', () => {
  const cluster = new CacheCluster(['a'])
  const keys = numbered(10_000, '{tag}')
  cluster.put(keys)
  for (const key of keys.slice(10)) cluster.member('a').bury(key)
  const seen = watched(cluster.member('a').store)
  same(cluster.scanAll(10).keys, keys.slice(0, 10))
  assert.ok(seen.most <= SCANNED_PER_TURN, `${seen.most} entries at once`)
})

test('a scan returns all keys that existed at its start, whatever other scans have buffered', () => {
  const cluster = new CacheCluster(['a'])
  const early = numbered(6000, '{tag}early')
  cluster.put(early)
  const readPage = (cursor: number, seenKeys: Set<string>): number => {
    const page = cluster.page(cursor, 100)
    if (typeof page === 'string') throw new Error(page)
    for (const entry of page.entries) seenKeys.add(textOf(entry))
    return page.cursor
  }
  // Added somewhere in the slot together with other keys.
  let before = 0
  const seenBefore = new Set<string>()
  for (let i = 0; i < 10; i++) before = readPage(before, seenBefore)
  const late = numbered(3000, '{tag}late')
  cluster.put(late)
  const random = new SeededRandom(3)
  const others = [0, 0, 0].map((cursor) => ({ cursor, seenKeys: new Set<string>(), begun: false }))
  while (before !== 0 || others.some(({ cursor, begun }) => !begun || cursor !== 0)) {
    if (before !== 0 && random.next() < 0.5) before = readPage(before, seenBefore)
    for (const other of others) {
      if ((other.begun && other.cursor === 0) || random.next() < 0.4) continue
      other.begun = true
      other.cursor = readPage(other.cursor, other.seenKeys)
    }
  }
  same(
    [...seenBefore].filter((key) => key.includes('early')),
    early,
  )
  for (const { seenKeys } of others) same([...seenKeys], [...early, ...late])
})

test('a scan that reduces its count within a slot returns all keys that existed at its start', () => {
  const cluster = new CacheCluster(['a'])
  const early = numbered(1500, `{tag}${'long'.repeat(250)}`)
  cluster.put(early)
  let cursor = 0
  for (let i = 0; i < 5; i++) cursor = (cluster.page(cursor, 10) as SlotPage<ScannedKey>).cursor
  const late = numbered(100, '{tag}late')
  cluster.put(late)
  // The whole slot does not fit into a page.
  let page = cluster.page(0, 2000) as SlotPage<ScannedKey>
  assert.is(Math.floor(page.cursor / 4096), slotOf(Buffer.from('{tag}')))
  const seenKeys = page.entries.map((entry) => textOf(entry))
  while (page.cursor !== 0) {
    page = cluster.page(page.cursor, 10) as SlotPage<ScannedKey>
    seenKeys.push(...page.entries.map((entry) => textOf(entry)))
  }
  same(seenKeys, [...early, ...late])
})

test('a large slot that was transferred away and back is read again', () => {
  const cluster = new CacheCluster()
  const keys = numbered(5000, '{tag}')
  const slot = slotOf(Buffer.from('{tag}'))
  const serve = (name: string): void => {
    cluster.owners[slot] = name
    cluster.settle()
  }
  serve('b')
  cluster.put(keys)
  // An earlier scan through `b` leaves its buffer there.
  let cursor = 0
  for (let i = 0; i < 5 || cursor === 0; i++) cursor = (cluster.page(cursor, 100) as SlotPage<ScannedKey>).cursor
  const late = numbered(2000, '{tag}late')
  cluster.put(late)
  // Another scan starts at `a` and continues at `b`.
  serve('a')
  const seenKeys = new Set<string>()
  cursor = 0
  for (let i = 0; i < 5; i++) {
    const page = cluster.page(cursor, 100) as SlotPage<ScannedKey>
    for (const entry of page.entries) seenKeys.add(textOf(entry))
    cursor = page.cursor
  }
  serve('b')
  while (cursor !== 0) {
    const page = cluster.page(cursor, 100) as SlotPage<ScannedKey>
    for (const entry of page.entries) seenKeys.add(textOf(entry))
    cursor = page.cursor
  }
  same([...seenKeys], [...keys, ...late])
})

test('a slot that is transferred during its scan is read at the new primary', () => {
  const cluster = new CacheCluster()
  const keys = numbered(20_000, '{tag}')
  const slot = slotOf(Buffer.from('{tag}'))
  cluster.owners[slot] = 'b'
  cluster.settle()
  cluster.put(keys)
  const before = (cluster.page(0, 100) as SlotPage<ScannedKey>).cursor
  assert.is(before, slot * 4096)
  const { store } = cluster.member('b')
  const scanSlot = store.scanSlot.bind(store)
  let scans = 0
  store.scanSlot = (of, token, visit) => {
    if (++scans === 3) {
      cluster.owners[slot] = 'c'
      cluster.settle()
    }
    return scanSlot(of, token, visit)
  }
  const page = cluster.page(before, 100) as SlotPage<ScannedKey>
  assert.is(scans, 3, 'the old primary stops reading')
  assert.ok(page.entries.length > 0)
  same(cluster.scanAll(1000).keys, keys)
})

test('a cursor beyond the end finishes the scan', () => {
  const cluster = new CacheCluster()
  cluster.put(numbered(100))
  for (const cursor of [SLOT_COUNT * 4096, 2 ** 32, 2 ** 32 + 4096 * 5, 2 ** 48 - 1]) {
    assert.equal(cluster.page(cursor, 10), { entries: [], cursor: 0 }, `${cursor}`)
  }
})

test('a page waits while a slot has no primary, and finally fails with TRY_AGAIN', () => {
  const cluster = new CacheCluster()
  cluster.put(numbered(10))
  cluster.owners[77] = null
  cluster.settle()
  let answered = ''
  cluster.cache('a').scanSlots(0, 10, (error, page) => {
    answered = error?.code ?? `${page?.entries.length}`
  })
  cluster.clock.advance(1000)
  assert.is(answered, '')
  cluster.owners[77] = 'b'
  cluster.settle()
  cluster.clock.advance(100)
  assert.is(answered, '10')
  cluster.owners[77] = null
  cluster.settle()
  assert.is(cluster.page(0, 10), 'TRY_AGAIN')
})

test('an unreachable member fails the page in time, and the scan can continue later', () => {
  for (const failure of ['unreachable', 'lost', 'refused', 'busy'] as const) {
    const cluster = new CacheCluster()
    cluster.put(numbered(50))
    cluster.network.failing.set('c', failure)
    assert.is(
      cluster.wait((done) => cluster.cache('a').scanSlots(0, 10, done), 3 * TIMEOUT_MS),
      'TRY_AGAIN',
    )
    cluster.network.failing.clear()
    same(cluster.scanAll(1000).keys, numbered(50))
  }
})

test('a single member answers immediately', () => {
  const cluster = new CacheCluster(['a'])
  cluster.put(numbered(20))
  let answered = 0
  cluster.cache('a').scanSlots(0, 100, (_error, page) => {
    answered = page?.entries.length ?? 0
  })
  assert.is(answered, 20)
})

test.run()
