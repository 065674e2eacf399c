/**
 * A store with `evictableDatabases`. Pages are in database 1, and use the memory that the jobs and
 * sessions in database 0 leave.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../src/cache/index.ts'
import { ExpiryMode } from '../../src/cache/operation.ts'
import { MAX_OVERDRAFT_BYTES } from '../../src/model/atomic-unit.ts'
import { Entry } from '../../src/model/entry.ts'
import { UNSHARDED_SLOT } from '../../src/model/slot.ts'
import { storedKey } from '../../src/model/stored-key.ts'
import type { NodeOptions } from '../../src/node/node.ts'
import type { Instance, StartOptions } from '../support/cluster.ts'
import type { Disks } from '../support/disks.ts'
import { type Asked, ask, deleteOf, getOf, setOf } from '../support/operations.ts'
import { rounds } from '../support/rounds.ts'
import { Scene } from '../support/scene.ts'
import { CONFIRMED, STORE, StoreScene } from '../support/store-scene.ts'

const test = suite('simulation: evictable databases')

const MIB = 1024 * 1024
const LIMIT_BYTES = 2 * MIB
const PAGES = 1 << 1
const PAGE_BYTES = 16_000
/** The number of pages that are as large as the memory. */
const CAPACITY = Math.ceil(LIMIT_BYTES / PAGE_BYTES)
const JOB = 'j'.repeat(300)
/** Sessions expire, so a `volatile-*` policy would evict them. */
const SESSION = { ...CONFIRMED, expiry: ExpiryMode.In, expiryMs: 3_600_000 }

const pageKey = (page: number): Buffer => Buffer.from(`page-${page}`)

function storedAt({ node }: Instance, database: number, name: Buffer): string | null {
  const key = storedKey(database, name)
  const entry = new Entry()
  return node.store.peek(key, 0, key.length, entry) && !entry.tombstone ? entry.valueBytes().toString() : null
}

class Site extends StoreScene {
  /** The acknowledged keys of database 0. */
  readonly kept: string[] = []
  /** The last acknowledged version of each page. */
  readonly versions = new Map<number, number>()
  readonly errors = new Set<string>()
  #visits = 0

  constructor(seed: number, node: Partial<NodeOptions> = {}) {
    super(3, seed, { maxMemoryBytes: LIMIT_BYTES, evictableDatabases: PAGES, ...node }, 'always')
  }

  /** Every 50 ms, writes a page of a random size. Every second visit adds a job or a session. */
  visit(count: number): void {
    for (let left = count; left > 0; left--) {
      const ready = this.members.filter(({ accepting, node }) => accepting && node.ready().ok)
      const visit = ++this.#visits
      const cache = ready[visit % ready.length]?.node.cache
      const page = Math.floor(this.random.next() * 2 * CAPACITY)
      const value = `${visit} `.padEnd((0.5 + this.random.next()) * PAGE_BYTES)
      cache?.select(1).execute(setOf(pageKey(page), value, CONFIRMED), (error, _) => {
        if (error === null) this.versions.set(page, Math.max(visit, this.versions.get(page) ?? 0))
        else this.errors.add(error.code)
      })
      if (visit % 2 === 0)
        cache?.execute(setOf(`kept-${visit}`, JOB, visit % 4 === 0 ? CONFIRMED : SESSION), (error, _) => {
          if (error === null) this.kept.push(`kept-${visit}`)
          else this.errors.add(error.code)
        })
      this.clock.advance(50)
    }
  }

  /** Adds large jobs until one is refused, and returns their keys. */
  fillWithJobs(): string[] {
    const keys: string[] = []
    for (;;) {
      const key = `large-${keys.length}`
      const [{ state }] = this.send(this.primary, [setOf(key, 'x'.repeat(PAGE_BYTES), CONFIRMED)]) as [Asked]
      if (state === 'OUT_OF_MEMORY') return keys
      assert.is(state, 'done')
      assert.ok(keys.push(key) < CAPACITY, 'jobs are evicted')
    }
  }

  /** Restarts a pod with other options, as `helm upgrade` does, and waits for its copy. */
  upgrade(name: string, options: StartOptions, meanwhile: () => void = () => {}): void {
    this.stopInOrder(name)
    meanwhile()
    this.start(name, options)
    this.settle()
  }

  /** Kills all members, and starts them from their volumes, with the option. */
  cutPower(): void {
    const names = this.instances.keys().toArray()
    for (const name of names) this.kill(name)
    for (const name of names) this.start(name, { evictableDatabases: PAGES })
  }

  get pageCache(): Cache {
    return this.primary.node.cache.select(1)
  }

  get pages(): number {
    return this.primary.node.internals.store.stats().databases[1]?.entries ?? 0
  }

  /** Every copy has all jobs and sessions, and no page that is older than an acknowledged one. */
  assertNothingLost(): void {
    this.settle()
    for (const member of this.members) {
      for (const key of this.kept) assert.is(storedAt(member, 0, Buffer.from(key)), JOB, `${key} at ${member.name}`)
      for (const [page, version] of this.versions) {
        const value = storedAt(member, 1, pageKey(page))
        assert.ok(value === null || Number.parseInt(value, 10) >= version, `page ${page} at ${member.name} is old`)
      }
    }
    assert.equal([this.total('refusedTotal'), this.total('differedTotal'), this.total('slotsLostTotal')], [0, 0, 0])
  }
}

for (let seed = 1; seed <= rounds(1, 10); seed++) {
  test(`pages cost no job or session, through a kill, a rolling update and a power cut (seed ${seed})`, () => {
    const site = new Site(seed)
    site.visit(2 * CAPACITY)
    const { name } = site.primary
    site.kill(name)
    site.visit(CAPACITY)
    site.start(name)
    site.visit(CAPACITY)
    let isRolled = false
    site.roll(() => (isRolled = true))
    for (let i = 0; !isRolled; i++) {
      assert.ok(i < 100, 'the rolling update does not end')
      site.visit(20)
    }
    site.assertNothingLost()
    site.visit(CAPACITY / 4)
    site.cutPower()
    site.assertNothingLost()
    site.visit(CAPACITY)
    site.assertNothingLost()
    assert.not.ok(site.errors.has('OUT_OF_MEMORY'))
    assert.ok(site.kept.length > CAPACITY)
  })
}

test('jobs take the memory of all pages before they are refused, and pages get it back', () => {
  const site = new Site(1)
  const plain = new Site(1, { evictableDatabases: 0 }).fillWithJobs().length
  site.visit(2 * CAPACITY)
  const keys = site.fillWithJobs()
  const keptBytes = site.kept.length * 2 * JOB.length
  assert.ok(keys.length >= plain - keptBytes / PAGE_BYTES - 2, `${keys.length} jobs, and ${plain} without pages`)
  site.assertNothingLost()
  site.write(
    site.primary,
    keys.map((key) => deleteOf(key, CONFIRMED)),
  )
  site.visit(CAPACITY)
  assert.ok(site.pages > CAPACITY / 3, `${site.pages} pages`)
  assert.equal([...site.errors], [])
})

test('the values of pages take no space on the volumes, in the log or in a snapshot', () => {
  const site = new Site(1)
  site.visit(CAPACITY)
  const { logs } = site.watcher as Disks
  const assertSmall = (size: 'logBytes' | 'snapshotBytes'): void => {
    for (const log of logs.values()) assert.ok(log.stats()[size] > 0 && log.stats()[size] < LIMIT_BYTES / 10, size)
  }
  assertSmall('logBytes')
  for (const log of logs.values()) log.rewrite()
  site.settle()
  assertSmall('snapshotBytes')
})

test('a burst of pages does not make the primary refuse a job for the sake of its replicas', () => {
  const site = new Site(1)
  site.visit(2 * CAPACITY)
  const pages = Array.from({ length: 2 * CAPACITY }, (_, i) => setOf(pageKey(-1 - i), 'x'.repeat(PAGE_BYTES)))
  const asked = pages.map((page) => ask(site.pageCache, page))
  site.write(site.primary, [setOf('job', JOB, CONFIRMED)])
  site.assertNothingLost()
  assert.ok(asked.every(({ state }) => state === 'done'))
})

test('the primary evicts pages for a replica with less memory', () => {
  const site = new Site(1, { maxMemoryBytes: 2 * LIMIT_BYTES })
  site.visit(3 * CAPACITY)
  const { name } = site.members.find((member) => member !== site.primary) as Instance
  site.upgrade(name, { maxMemoryBytes: LIMIT_BYTES }, () => site.visit(10))
  site.visit(CAPACITY)
  site.assertNothingLost()
  const { allocatedBytes } = site.instance(name).node.internals.store.stats()
  assert.ok(allocatedBytes <= LIMIT_BYTES, `${allocatedBytes} bytes`)
  assert.equal([...site.errors], [])
})

test('the pages that clients read survive a failover and further pages', () => {
  const site = new Site(1)
  const hot = Array.from({ length: 20 }, (_, i) => pageKey(-1 - i))
  for (const key of hot) ask(site.pageCache, setOf(key, 'hot'))
  for (let i = 0; i < 2 * CAPACITY; i += 10) {
    site.visit(10)
    for (const key of hot) ask(site.pageCache, getOf(key))
  }
  site.kill(site.primary.name)
  site.visit(CAPACITY / 3)
  const { length } = hot.filter((key) => storedAt(site.primary, 1, key) !== null)
  assert.ok(length >= 0.8 * hot.length, `${length} hot pages`)
})

test('a rolling update sets the option on a store that is full', () => {
  const site = new Site(1, { evictableDatabases: 0 })
  site.visit(1.5 * CAPACITY)
  assert.equal([...site.errors], ['OUT_OF_MEMORY'])
  for (const name of site.instances.keys().toArray()) site.upgrade(name, { evictableDatabases: PAGES })
  site.errors.clear()
  site.visit(CAPACITY)
  assert.equal([...site.errors], [])
  site.assertNothingLost()
})

test('a page from before the option does not return if no snapshot has replaced it on the volumes', () => {
  const site = new Site(1, { evictableDatabases: 0 })
  site.visit(CAPACITY / 2)
  site.settle()
  site.cutPower()
  for (const disk of (site.watcher as Disks).volumes.values())
    disk.fault = (_, call) => (call.startsWith('rename') ? new Error('no snapshot') : 0)
  site.settle()
  site.visit(CAPACITY)
  site.cutPower()
  site.assertNothingLost()
})

test('a replica with the option gets its copy from a primary without it that is over its limit', () => {
  const maxMemoryBytes = MAX_OVERDRAFT_BYTES + 8 * MIB
  const gossipedDatabasesOf = (): number => STORE.unshardedDatabases
  const scene = new Scene({ nodes: 3, seed: 1, replicas: 2, node: { ...STORE, maxMemoryBytes }, gossipedDatabasesOf })
  const { node, name } = scene.members.find((member) => member.node.isPrimary(UNSHARDED_SLOT)) as Instance
  const replica = scene.members.find((member) => member.name !== name) as Instance
  scene.stopInOrder(replica.name)
  const value = Buffer.alloc(MIB / 2)
  // The first write of a script decides for all, so scripts can exceed the limit.
  for (let page = 0; node.store.freeBytes > -4 * MIB; page++) {
    node.store.unit.run('admitted', () => ask(node.cache.select(1), setOf(pageKey(page), value)))
    scene.clock.advance(20)
  }
  scene.start(replica.name, { evictableDatabases: PAGES })
  scene.untilAgreed()
})

for (const isFlushed of [true, false]) {
  test(`removing the option loses no job, and ${isFlushed ? 'refuses none after' : 'fills the store without'} a flush`, () => {
    const site = new Site(1)
    site.visit(2 * CAPACITY)
    if (isFlushed) site.pageCache.flush(() => {})
    site.clock.advance(1000)
    for (const name of site.instances.keys().toArray()) site.upgrade(name, { evictableDatabases: 0 })
    site.assertNothingLost()
    const jobs = site.fillWithJobs().length
    assert.ok(isFlushed ? jobs > CAPACITY / 2 : jobs < CAPACITY / 20, `${jobs} jobs fit`)
  })
}

test.run()
