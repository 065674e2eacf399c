/**
 * Ordered scan over several members: in order, each key once, also while slots are transferred. It
 * waits and fails like a GET.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Scan, ScanPage, ScanQuery } from '../../../src/cache/cache.ts'
import { MAX_SELECTIONS, SELECTED_BYTES } from '../../../src/cache/options.ts'
import { SCAN } from '../../../src/cache/remote/call-table.ts'
import { FanOut } from '../../../src/cache/remote/fan-out.ts'
import { OrderedScan } from '../../../src/cache/scan/ordered-scan.ts'
import { NO_BYTES } from '../../../src/lib/bytes.ts'
import { type Random, SeededRandom } from '../../../src/lib/random.ts'
import { Entry } from '../../../src/model/entry.ts'
import type { CacheError } from '../../../src/model/errors.ts'
import { SLOT_COUNT, slotOf } from '../../../src/model/slot.ts'
import type { Store } from '../../../src/store/index.ts'
import { FakeClock } from '../../support/fake-clock.ts'
import { FakeMember, FakeNetwork } from '../fakes.ts'

const test = suite('ordered scan')

const TIMEOUT_MS = 5000
const NAMES = ['a', 'b', 'c']
const ALL: ScanQuery = { prefix: NO_BYTES, suffix: NO_BYTES, after: null, values: true }
const NO_COPIES = { lastWrittenMs: () => 0, mayReadAllHere: () => false }

class ScanCluster {
  readonly clock = new FakeClock()
  readonly network = new FakeNetwork(this.clock)
  readonly members: FakeMember[]
  readonly scans = new Map<string, OrderedScan>()
  /** By slot. */
  readonly owners: (string | null)[] = Array.from(
    { length: SLOT_COUNT },
    (_, slot) => NAMES[slot % NAMES.length] as string,
  )

  constructor() {
    this.members = NAMES.map((name) => new FakeMember(name, this.network))
    for (const member of this.members) {
      const context = member.context(TIMEOUT_MS)
      this.scans.set(member.name, new OrderedScan(context, new FanOut(context), NO_COPIES))
    }
    this.settle()
  }

  /** No member ever gets an index. Returns the number of passes that they have begun. */
  withoutIndexes(): { passes: number } {
    const counted = { passes: 0 }
    for (const { store } of this.members) {
      const begin = store.beginPass.bind(store)
      store.prepareSearch = () => false
      store.beginPass = (...args) => {
        counted.passes++
        return begin(...args)
      }
    }
    return counted
  }

  settle(): void {
    this.network.settle((slot) => this.owners[slot] as string | null)
  }

  member(name: string): FakeMember {
    return this.network.members.get(name) as FakeMember
  }

  /**
   * Stores a key at its primary, and as a replica on all others. Only the primary may return it.
   */
  put(key: string, value: string = `value of ${key}`): void {
    for (const member of this.members) member.put(key, value)
  }

  scan(query: Partial<ScanQuery> = {}, by: string = 'a'): Scan {
    return (this.scans.get(by) as OrderedScan).scan({ ...ALL, ...query })
  }

  next(scan: Scan, limitMs: number = TIMEOUT_MS + 1000): { entries: readonly Entry[]; done: boolean } | string {
    let answer: { entries: readonly Entry[]; done: boolean } | string | null = null
    scan.next((error, page) => {
      assert.is(answer, null, 'answered once')
      answer =
        error === null
          ? { entries: Array.from(page.entries, (entry) => Object.assign(new Entry(), entry)), done: page.done }
          : error.code
    })
    this.clock.runUntilTrue(() => answer !== null, limitMs, 'a page', 1)
    return answer as unknown as { entries: readonly Entry[]; done: boolean } | string
  }

  /** Returns the keys of a whole scan. `between` is called before every page except the first. */
  scanAll(query: Partial<ScanQuery> = {}, between: () => void = () => {}, by: string = 'a'): string[] {
    const scan = this.scan(query, by)
    const keys: string[] = []
    for (let pages = 0; ; pages++) {
      assert.ok(pages < 10_000, 'the scan ends')
      if (pages > 0) between()
      const page = this.next(scan)
      if (typeof page === 'string') throw new Error(page)
      keys.push(...page.entries.map((entry) => entry.keyBytes().toString('latin1')))
      if (page.done) return keys
    }
  }
}

function names(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `key:${String(i).padStart(6, '0')}`)
}

function untilLastPage(scan: Scan, done: (error: CacheError | null, page: ScanPage | null) => void): void {
  scan.next((error, page) => (error === null && !page.done ? untilLastPage(scan, done) : done(error, page)))
}

function assignSlots(slots: Iterable<number>, cluster: ScanCluster, name: string | null): void {
  for (const slot of slots) cluster.owners[slot] = name
}

function someSlots(random: Random, count: number): number[] {
  return Array.from({ length: count }, () => Math.floor(random.next() * SLOT_COUNT))
}

test('an empty cluster has one page, which is the last', () => {
  const cluster = new ScanCluster()
  assert.equal(cluster.scanAll(), [])
})

test('the pages of all members are merged in byte order, each key once, with values', () => {
  const cluster = new ScanCluster()
  const keys = names(3000)
  for (const key of keys) cluster.put(key)
  assert.equal(cluster.scanAll(), keys)
  assert.equal(
    cluster.scanAll({}, () => {}, 'c'),
    keys,
  )
  const first = cluster.next(cluster.scan())
  assert.ok(typeof first !== 'string' && first.entries.length > 0 && first.entries.length <= 3 * 512)
  for (const entry of typeof first === 'string' ? [] : first.entries)
    assert.is(entry.valueBytes().toString(), `value of ${entry.keyBytes()}`)
})

test('keys are ordered by bytes, not by characters', () => {
  const cluster = new ScanCluster()
  const keys = ['Z', 'a', 'ab', 'a\u0000', 'é', '\u{10000}', '\uffff', '{x}2', '{x}10']
  for (const key of keys) cluster.put(key)
  const sorted = keys.map((key) => Buffer.from(key)).sort(Buffer.compare)
  assert.equal(
    cluster.scanAll(),
    sorted.map((key) => key.toString('latin1')),
  )
})

test('without values, the values of the entries are empty', () => {
  const cluster = new ScanCluster()
  for (const key of names(10)) cluster.put(key)
  for (const by of NAMES) {
    const page = cluster.next(cluster.scan({ values: false }, by))
    assert.ok(
      typeof page !== 'string' &&
        page.entries.length === 10 &&
        page.entries.every((entry) => entry.valueBytes().length === 0),
    )
  }
})

test('prefix, suffix and start limit the scan', () => {
  const cluster = new ScanCluster()
  const keys = names(1000)
  for (const key of keys) cluster.put(key)
  for (const key of ['kex', 'kez:0', 'other']) cluster.put(key)
  assert.equal(cluster.scanAll({ prefix: Buffer.from('key:00001') }), keys.slice(10, 20))
  assert.equal(
    cluster.scanAll({ prefix: Buffer.from('key:'), suffix: Buffer.from('77') }),
    keys.filter((key) => key.endsWith('77')),
  )
  assert.equal(cluster.scanAll({ prefix: Buffer.from('key:'), after: Buffer.from('key:000997') }), keys.slice(998))
  assert.equal(cluster.scanAll({ after: Buffer.from('key:000999') }), ['kez:0', 'other'])
})

test('a suffix does not match the database prefix of a stored key', () => {
  const cluster = new ScanCluster()
  const database10 = '\0\n'
  for (const key of ['a', '\na']) cluster.put(database10 + key)
  assert.equal(cluster.scanAll({ prefix: Buffer.from(database10), suffix: Buffer.from('\na') }), ['\na'])
})

test('only the primary of a slot returns its keys, because replicas may be behind', () => {
  const cluster = new ScanCluster()
  for (const key of names(60)) {
    const owner = cluster.owners[slotOf(Buffer.from(key))]
    for (const member of cluster.members) member.put(key, member.name === owner ? 'present' : 'behind')
    const deleted = cluster.members.find(({ name }) => name !== owner) as FakeMember
    deleted.put(`${key}+`, 'a copy of what its owner does not have')
    cluster.owners[slotOf(Buffer.from(`${key}+`))] = cluster.members.find(({ name }) => name !== deleted.name)
      ?.name as string
  }
  cluster.settle()
  for (const key of names(60))
    cluster
      .member(cluster.owners[slotOf(Buffer.from(key))] as string)
      .put(key, 'present', (entry) => entry.setVersion(entry.ms + 1, 0, 'z'))
  const page = cluster.next(cluster.scan())
  assert.ok(typeof page !== 'string')
  if (typeof page === 'string') return
  assert.equal(
    page.entries.map((entry) => `${entry.keyBytes()}=${entry.valueBytes()}`),
    names(60).map((key) => `${key}=present`),
  )
})

test('tombstones and expired entries are not returned', () => {
  const cluster = new ScanCluster()
  for (const key of names(5)) cluster.put(key)
  for (const member of cluster.members) {
    member.put('key:000001', '', (entry) => {
      entry.tombstone = true
      entry.setVersion(entry.ms + 1, 0, 'z')
    })
    member.put('key:000003', 'v', (entry) => {
      entry.expiresAtMs = entry.ms + 50
      entry.setVersion(entry.ms + 1, 0, 'z')
    })
  }
  cluster.clock.advance(100)
  assert.equal(cluster.scanAll(), ['key:000000', 'key:000002', 'key:000004'])
})

test('the bytes of a page stay valid', () => {
  const cluster = new ScanCluster()
  for (const key of names(50)) cluster.put(key)
  const page = cluster.next(cluster.scan())
  for (const member of cluster.members) member.store.clear()
  for (const key of names(50)) cluster.put(key, 'overwritten')
  assert.ok(typeof page !== 'string')
  if (typeof page !== 'string')
    for (const entry of page.entries) assert.is(entry.valueBytes().toString(), `value of ${entry.keyBytes()}`)
})

test('large values lead to small pages', () => {
  const cluster = new ScanCluster()
  for (const key of names(30)) cluster.put(key, 'v'.repeat(100_000))
  const scan = cluster.scan()
  assert.equal(cluster.next(scan), { entries: [], done: false }, 'the first page has no large values')
  const page = cluster.next(scan)
  assert.ok(typeof page !== 'string' && page.entries.length <= 3 * 3 && !page.done)
  assert.equal(cluster.scanAll(), names(30))
})

test('a large value that the first page leaves out is on a later page, wherever it is', () => {
  const keys = names(7)
  for (const large of keys) {
    const cluster = new ScanCluster()
    for (const key of keys) cluster.put(key, key === large ? 'v'.repeat(100_000) : 'v')
    const first = cluster.next(cluster.scan())
    assert.ok(typeof first !== 'string' && first.entries.every(({ bytes }) => bytes < 100) && !first.done)
    assert.equal(cluster.scanAll(), keys)
    assert.equal(cluster.scanAll({ prefix: Buffer.from(large) }), [large])
    assert.equal(cluster.scanAll({ suffix: Buffer.from(large.slice(-2)) }), [large])
    assert.equal(cluster.scanAll({ after: Buffer.from(keys[2] as string) }), keys.slice(3))
  }
})

for (let seed = 1; seed <= 8; seed++) {
  test(`transfers during the scan neither lose nor repeat keys (seed ${seed})`, () => {
    const random = new SeededRandom(seed)
    const cluster = new ScanCluster()
    const keys = names(12_000)
    for (const key of keys) cluster.put(key)
    if (seed % 2 === 0) cluster.withoutIndexes()
    else for (const { store } of cluster.members) store.prepareSearch(ALL, 0, Number.POSITIVE_INFINITY)
    let moves = 0
    const move = (): void => {
      moves++
      const to = NAMES[Math.floor(random.next() * NAMES.length)] as string
      assignSlots(someSlots(random, 2000), cluster, to)
      cluster.settle()
    }
    const scanned = cluster.scanAll({}, () => {
      if (random.next() < 0.5) move()
      // Also while the next page is in flight.
      if (random.next() < 0.5) cluster.clock.after(random.next() * 3, move)
    })
    assert.ok(moves > 2)
    assert.equal(scanned, keys)
  })
}

test('a scan with few matches searches in time slices', () => {
  const cluster = new ScanCluster()
  cluster.owners.fill('a')
  cluster.settle()
  const a = cluster.member('a')
  let searches = 0
  const search: Store['search'] = () => (++searches < 20_000 ? Buffer.from(String(searches).padStart(6, '0')) : null)
  const context = { ...a.context(TIMEOUT_MS), store: { search, prepareSearch: () => true } as unknown as Store }
  const orderedScan = new OrderedScan(context, new FanOut(context), NO_COPIES)
  const answers: string[] = []
  untilLastPage(orderedScan.scan({ ...ALL, values: false }), (error, page) =>
    answers.push(error?.code ?? `${[...(page?.entries ?? [])].length} entries, done ${page?.done}`),
  )
  assert.ok(searches <= 1, `${searches} in the first turn`)
  let searchesOfOthersTurn = 0
  cluster.clock.soon(() => {
    searchesOfOthersTurn = searches
  })
  cluster.clock.advance(1)
  assert.ok(searchesOfOthersTurn <= 2, `${searchesOfOthersTurn} before anybody else had a turn`)
  assert.equal(answers, ['0 entries, done true'])
  assert.is(searches, 20_000)
})

test('without an index, scans outlast their time limit, and only a few passes run at a time', () => {
  const cluster = new ScanCluster()
  cluster.put('key')
  cluster.withoutIndexes()
  let [running, most, workedMs] = [0, 0, 0]
  const now = cluster.clock.now.bind(cluster.clock)
  cluster.clock.now = () => now() + workedMs
  cluster.member('b').store.beginPass = () => {
    most = Math.max(most, ++running)
    const endMs = now() + 2 * TIMEOUT_MS
    return () => {
      workedMs += 2
      return now() >= endMs && --running >= 0
    }
  }
  cluster.clock.soon = (fn) => void cluster.clock.after(20, fn)
  const errors: unknown[] = []
  for (let i = 0; i <= MAX_SELECTIONS; i++) untilLastPage(cluster.scan(), (error, _page) => errors.push(error))
  cluster.clock.runUntilTrue(() => errors.length > MAX_SELECTIONS, 10 * TIMEOUT_MS, 'all pages')
  assert.equal([...new Set(errors)], [null])
  assert.is(most, MAX_SELECTIONS)
})

test('without an index, one pass serves many pages, and the next pass continues after it', () => {
  const cluster = new ScanCluster()
  cluster.owners.fill('a')
  cluster.settle()
  const counted = cluster.withoutIndexes()
  const keys = names(2500).map((name) => name.padStart(SELECTED_BYTES / 1024, 'x'))
  for (const key of keys) cluster.member('a').put(key, `value of ${key}`)
  assert.ok(cluster.scanAll().join() === keys.join())
  assert.is(counted.passes, 3)
})

test('without an index, a scan has the keys written before it, and not those invalidated since', () => {
  const cluster = new ScanCluster()
  cluster.withoutIndexes()
  const keys = names(2000)
  for (const key of keys) cluster.put(key)
  assert.equal(cluster.scanAll(), keys)
  for (const key of ['y1', 'y2', 'z1']) cluster.put(key)
  assert.equal(cluster.scanAll({ prefix: Buffer.from('y'), suffix: Buffer.from('1') }), ['y1'])
  const rule = { scope: 'prefix', prefix: Buffer.from('y'), ms: cluster.clock.wallMs() + 1000, counter: 0 } as const
  const invalidate = (): void => {
    for (const { store } of cluster.members) store.invalidate(rule, rule.ms)
  }
  assert.equal(cluster.scanAll({}, invalidate), [...keys, 'z1'])
})

test('a slot that moves from a member ahead to one that has finished is read there', () => {
  const cluster = new ScanCluster()
  const late = 'zzz'
  const slot = slotOf(Buffer.from(late))
  // `a` owns all keys but the last one, so its scan is ahead of `b`.
  assignSlots(
    Array.from({ length: SLOT_COUNT }, (_, i) => i),
    cluster,
    'a',
  )
  cluster.owners[slot] = 'b'
  cluster.settle()
  const keys = names(1200)
  for (const key of keys) cluster.member('a').put(key, 'v')
  for (const name of NAMES) cluster.member(name).put(late, 'v')
  const scan = cluster.scan()
  const first = cluster.next(scan)
  assert.ok(typeof first !== 'string' && !first.done)
  cluster.owners[slot] = 'a'
  cluster.settle()
  const rest: string[] = []
  for (let done = false; !done; ) {
    const page = cluster.next(scan)
    if (typeof page === 'string') throw new Error(page)
    rest.push(...page.entries.map((entry) => entry.keyBytes().toString()))
    done = page.done
  }
  assert.is(rest.filter((key) => key === late).length, 1)
  assert.is((typeof first === 'string' ? 0 : first.entries.length) + rest.length, keys.length + 1)
})

test('keys that are added and removed during the scan do not affect others', () => {
  const cluster = new ScanCluster()
  const keys = names(3000)
  for (const key of keys) cluster.put(key)
  let extra = 0
  const scanned = cluster.scanAll({}, () => {
    cluster.put(`key:${String(extra * 500).padStart(6, '0')}+`)
    extra++
  })
  const stayed = scanned.filter((key) => !key.endsWith('+'))
  assert.equal(stayed, keys)
  assert.is(new Set(scanned).size, scanned.length)
})

test('a page lacks no key of a slot that has moved without the knowledge of the caller', () => {
  const cluster = new ScanCluster()
  for (const key of names(100)) cluster.put(key)
  cluster.next(cluster.scan())
  const b = cluster.member('b')
  const isPrimary = b.isPrimary.bind(b)
  b.isPrimary = (slot) => slot % 2 === 0 && isPrimary(slot)
  b.primaryVersion++
  const got: number[] = []
  cluster.scan().next((_error, page) => got.push([...(page?.entries ?? [])].length))
  cluster.clock.advance(500)
  assert.equal(got, [])
  b.isPrimary = isPrimary
  cluster.clock.advance(50)
  assert.equal(got, [100])
})

test('the scan waits while a slot has no primary', () => {
  const cluster = new ScanCluster()
  const keys = names(100)
  for (const key of keys) cluster.put(key)
  cluster.owners[123] = null
  cluster.settle()
  const scan = cluster.scan()
  const got: string[] = []
  scan.next((error, page) => got.push(error?.code ?? `${[...(page?.entries ?? [])].length} entries`))
  cluster.clock.advance(3000)
  assert.equal(got, [])
  const calls = cluster.network.log.filter((line) => line.endsWith(` ${SCAN.kind}`))
  assert.is(calls.length, 2, 'each other member is asked once')
  cluster.owners[123] = 'c'
  cluster.settle()
  cluster.clock.advance(50)
  assert.equal(got, ['100 entries'])
})

test('a scan needs no routing table of a member whose slots are known', () => {
  const cluster = new ScanCluster()
  for (const key of names(10)) cluster.put(key)
  cluster.network.tables.delete('b')
  for (const member of cluster.members) member.routeVersion++
  const got: string[] = []
  cluster.scan().next((error, page) => got.push(error?.code ?? `${[...(page?.entries ?? [])].length} entries`))
  cluster.clock.advance(50)
  assert.equal(got, ['10 entries'])
})

test('a scan that reaches its time limit fails with TRY_AGAIN', () => {
  const cluster = new ScanCluster()
  cluster.owners[5] = null
  cluster.settle()
  const before = cluster.clock.now()
  assert.is(cluster.next(cluster.scan()), 'TRY_AGAIN')
  const tookMs = cluster.clock.now() - before
  assert.ok(tookMs >= TIMEOUT_MS && tookMs < TIMEOUT_MS + 100, `${tookMs} ms`)
})

test('a scan that a member rejects until the time limit fails with TRY_AGAIN, and can continue later', () => {
  for (const failure of ['unreachable', 'lost', 'refused'] as const) {
    const cluster = new ScanCluster()
    const keys = names(100)
    for (const key of keys) cluster.put(key)
    const scan = cluster.scan()
    cluster.network.failing.set('c', failure)
    assert.is(cluster.next(scan, 3 * TIMEOUT_MS), 'TRY_AGAIN')
    cluster.network.failing.clear()
    const page = cluster.next(scan)
    assert.ok(typeof page !== 'string' && page.entries.length === keys.length, failure)
  }
})

test('a scan that begins while slots move waits only once for a silent member', () => {
  const cluster = new ScanCluster()
  cluster.next(cluster.scan())
  const a = cluster.member('a')
  a.routeVersion++
  a.call = (_to, _kind, _body, timeoutMs, done) => void cluster.clock.after(timeoutMs, () => done('lost', null))
  const before = cluster.clock.now()
  assert.is(cluster.next(cluster.scan(), 3 * TIMEOUT_MS), 'TRY_AGAIN')
  assert.is(cluster.clock.now() - before, TIMEOUT_MS)
})

test('after close, a page in flight is dropped, and no more members are asked', () => {
  const cluster = new ScanCluster()
  for (const key of names(100)) cluster.put(key)
  let answered = false
  const scan = cluster.scan()
  scan.next(() => {
    answered = true
  })
  scan.close()
  cluster.clock.advance(TIMEOUT_MS * 2)
  assert.not(answered)
  const waiting = cluster.scan()
  cluster.owners[5] = null
  cluster.settle()
  waiting.next(() => {
    answered = true
  })
  cluster.clock.advance(20)
  waiting.close()
  const calls = cluster.network.log.length
  cluster.clock.advance(TIMEOUT_MS * 2)
  assert.not(answered)
  assert.is(cluster.network.log.length, calls)
})

/** A scan at `a` of one key that only its primary `b` has. `copies.areFresh` may change. */
function withCopies() {
  const cluster = new ScanCluster()
  cluster.owners.fill('b')
  cluster.settle()
  cluster.member('b').put('key', 'value')
  const copies = { areFresh: true, searches: 0 }
  const context = cluster.member('a').context(TIMEOUT_MS)
  context.store.prepareSearch = () => ++copies.searches > 0
  const reads = { ...NO_COPIES, mayReadAllHere: () => copies.areFresh }
  cluster.scans.set('a', new OrderedScan(context, new FanOut(context), reads))
  return { cluster, copies }
}

test('a queued search of the copies does not begin if they have become stale, or if it was closed', () => {
  for (const isClosed of [false, true]) {
    const { cluster, copies } = withCopies()
    const scan = cluster.scan()
    const found: number[] = []
    scan.next((_, page) => found.push([...(page?.entries ?? [])].length))
    if (isClosed) scan.close()
    else copies.areFresh = false
    cluster.clock.advance(100)
    assert.equal([found, copies.searches], [isClosed ? [] : [1], 0])
  }
})

test('a scan does not leave the unfinished pass of a primary for the copies', () => {
  const { cluster, copies } = withCopies()
  const { store } = cluster.member('b')
  const now = cluster.clock.now.bind(cluster.clock)
  let passes = 0
  cluster.clock.now = () => now() + 1000 * passes
  store.prepareSearch = () => false
  store.beginPass = () => () => ++passes > 3
  copies.areFresh = false
  cluster.scanAll({}, () => (copies.areFresh = true))
  assert.equal([copies.areFresh, passes, copies.searches], [true, 4, 0])
})

test('a fenced member returns no page', () => {
  const cluster = new ScanCluster()
  cluster.member('b').fenced = true
  assert.is(cluster.next(cluster.scan()), 'TRY_AGAIN')
})

test('two scans at the same time do not affect each other', () => {
  const cluster = new ScanCluster()
  const keys = names(1500)
  for (const key of keys) cluster.put(key)
  const [one, two] = [cluster.scan(), cluster.scan({ prefix: Buffer.from('key:0010') })]
  const got: string[][] = [[], []]
  const ends = [false, false]
  while (!ends[0] || !ends[1]) {
    for (const [i, scan] of [one, two].entries()) {
      if (ends[i]) continue
      const page = cluster.next(scan)
      if (typeof page === 'string') throw new Error(page)
      got[i]?.push(...page.entries.map((entry) => entry.keyBytes().toString()))
      ends[i] = page.done
    }
  }
  assert.equal(got[0], keys)
  assert.equal(got[1], keys.slice(1000, 1100))
})

test.run()
