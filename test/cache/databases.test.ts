/** The databases of Redis: each has keys of its own. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache, ScannedKey, SlotPage } from '../../src/cache/cache.ts'
import { AckMode, Condition, ExpiryMode, Op } from '../../src/cache/operation.ts'
import { slotOf, slotOfClientKey } from '../../src/model/slot.ts'
import { clientKey, databaseOf, storedKey } from '../../src/model/stored-key.ts'
import { tagList } from '../../src/model/tags.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { localCache } from '../support/local-cache.ts'
import { ask, askTransaction, deleteOf, getOf, operationOf, setOf } from '../support/operations.ts'
import { CacheCluster, NAMES, textOf } from './cache-cluster.ts'

const test = suite('databases')

/** Keys that could be taken for those of another database. */
const KEYS = ['a', '{t}b', '', '\0', '\0\x01a', '\0\x1fa', '\0\0\0\x07', '\x01a']

class Scene {
  readonly cluster = new CacheCluster()

  database(index: number, by: string = 'a'): Cache {
    return this.cluster.cache(by).select(index)
  }

  set(index: number, key: string, value: string): void {
    const asked = ask(this.database(index), setOf(key, value))
    this.cluster.clock.advance(10)
    assert.is(asked.state, 'done', JSON.stringify(key))
  }

  get(index: number, key: string): string | undefined {
    const asked = ask(this.database(index, 'b'), getOf(key))
    this.cluster.clock.advance(10)
    return asked.told?.entry?.value
  }

  keys(index: number): string[] {
    const scan = this.database(index).scan({
      prefix: Buffer.alloc(0),
      suffix: Buffer.alloc(0),
      after: null,
      values: false,
    })
    const keys: string[] = []
    for (let done = false; !done; ) {
      this.cluster.wait((answered) =>
        scan.next((error, page) => {
          for (const entry of page?.entries ?? []) keys.push(entry.keyBytes().toString('latin1'))
          done = page?.done ?? true
          answered(error, null)
        }),
      )
    }
    return keys
  }

  size(index: number): unknown {
    return this.cluster.wait<number>((done) => this.database(index, 'c').size(done))
  }
}

test('a stored key has the slot of the client key, and leads back to it', () => {
  for (const key of KEYS.map((text) => Buffer.from(text, 'latin1'))) {
    for (const database of [0, 1, 15]) {
      const stored = storedKey(database, key)
      assert.is(databaseOf(stored, 0), database)
      assert.equal(clientKey(stored), key)
      assert.is(slotOf(stored), slotOfClientKey(key))
    }
  }
})

test('the same key has a value in each database', () => {
  const scene = new Scene()
  for (const key of KEYS) for (const index of [0, 1, 15]) scene.set(index, key, `${index} ${key}`)
  for (const key of KEYS) for (const index of [0, 1, 15]) assert.is(scene.get(index, key), `${index} ${key}`)
  assert.is(scene.get(2, 'a'), undefined)
  ask(scene.database(1), deleteOf('a'))
  scene.cluster.clock.advance(10)
  assert.equal([scene.get(0, 'a'), scene.get(1, 'a')], ['0 a', undefined])
})

test('scans, sizes and random keys have the keys of one database, as clients sent them', () => {
  const scene = new Scene()
  const sorted = [...KEYS].sort((a, b) => (a < b ? -1 : 1))
  for (const key of KEYS) for (const index of [0, 3]) scene.set(index, key, 'v')
  for (let i = 0; i < 300; i++) scene.set(5, `key:${i}`, 'v')
  assert.equal([scene.keys(0), scene.keys(3)], [sorted, sorted])
  assert.equal([scene.size(0), scene.size(3), scene.size(5), scene.size(4)], [KEYS.length, KEYS.length, 300, 0])
  for (const [index, count] of [
    [0, KEYS.length],
    [5, 300],
  ] as const) {
    const found: string[] = []
    let cursor = 0
    do {
      const by = NAMES[found.length % NAMES.length] as string
      const page = scene.cluster.wait<SlotPage<ScannedKey> | null>((done) =>
        scene.database(index, by).scanSlots(cursor, 7, done),
      )
      if (page === null || typeof page === 'string') throw new Error(String(page))
      found.push(...page.entries.map(textOf))
      cursor = page.cursor
    } while (cursor !== 0)
    assert.is(new Set(found).size, count)
    assert.is(found.length, count)
  }
  const random = new Set(
    Array.from({ length: 60 }, () => String(scene.cluster.wait((done) => scene.database(3).randomKey(done)))),
  )
  assert.ok(random.size > 2 && [...random].every((key) => KEYS.includes(key)))
  assert.is(
    scene.cluster.wait((done) => scene.database(4).randomKey(done)),
    null,
  )
})

test('a flush deletes the keys of one database, or of all', () => {
  const scene = new Scene()
  const fill = (): void => {
    for (const index of [0, 1, 2]) for (let i = 0; i < 40; i++) scene.set(index, `key:${i}`, 'v')
  }
  const sizes = (): unknown[] => [0, 1, 2].map((index) => scene.size(index))
  fill()
  scene.cluster.wait((done) => scene.database(1).flush(done))
  assert.equal(sizes(), [40, 0, 40])
  scene.cluster.clock.advance(300)
  fill()
  scene.cluster.wait((done) => scene.database(0).flush(done))
  assert.equal(sizes(), [0, 40, 40])
  assert.is(scene.get(1, 'key:1'), 'v')
  scene.cluster.wait((done) => scene.database(2).flushAll(done))
  assert.equal(sizes(), [0, 0, 0])
  scene.cluster.clock.advance(300)
  scene.set(0, 'a', 'later')
  assert.is(scene.get(0, 'a'), 'later')
})

test('an invalidation concerns the keys with the prefix in one database', () => {
  const scene = new Scene()
  const prefix = Buffer.from('user:')
  const counts = (): unknown[] =>
    [0, 1].map((index) => scene.cluster.wait((done) => scene.database(index).count(prefix, done)))
  for (const index of [0, 1])
    for (let i = 0; i < 40; i++) scene.set(index, `${i % 2 === 0 ? 'user' : 'cart'}:${i}`, 'v')
  assert.equal(counts(), [20, 20])
  scene.cluster.wait((done) => scene.database(1).invalidate(prefix, done))
  assert.equal(counts(), [20, 0])
  assert.equal([scene.get(1, 'user:2'), scene.get(1, 'cart:1'), scene.get(0, 'user:2')], [undefined, 'v', 'v'])
  scene.cluster.wait((done) => scene.database(0).invalidate(prefix, done))
  assert.equal([...counts(), scene.get(0, 'cart:1')], [0, 0, 'v'])
  scene.set(1, 'user:2', 'later')
  assert.is(scene.get(1, 'user:2'), 'later')
})

test('tags belong to one database, and follow a key that is renamed to another member', () => {
  const scene = new Scene()
  const tags = [Buffer.from('t')]
  const counts = (): unknown[] =>
    [0, 1].map((index) => scene.cluster.wait((done) => scene.database(index).count({ tags }, done)))
  for (let i = 0; i < 20; i++) {
    for (const operation of [
      setOf(`k${i}`, 'v').setTags(tagList(tags)),
      operationOf(Op.Rename, `k${i}`).setValue(Buffer.from(`new${i}`)),
    ]) {
      const asked = ask(scene.database(i % 2), operation)
      scene.cluster.clock.advance(100)
      assert.is(asked.state, 'done')
    }
  }
  assert.equal(counts(), [10, 10])
  scene.cluster.wait((done) => scene.database(1).invalidate({ tags }, done))
  assert.equal([...counts(), scene.get(0, 'new0'), scene.get(1, 'new1')], [10, 0, 'v', undefined])
})

test('an invalidated tag does not cover a lease that follows in the same millisecond', () => {
  const { cache } = localCache({ clock: new FakeClock() })
  const tags = [Buffer.from('t')]
  const fill = setOf('k', 'v', { condition: Condition.IfLease }).setTags(tagList(tags))
  cache.invalidate({ tags }, (error, _) => assert.is(error, null))
  cache.execute(operationOf(Op.Lease, 'k').setExpiry(ExpiryMode.In, 1000), (_error, outcome) => {
    const token = outcome?.token
    if (token) fill.setVersion(token.ms, token.counter, token.writer)
  })
  ask(cache, fill)
  assert.is(ask(cache, getOf('k')).told?.entry?.value, 'v')
})

test('a key is moved and copied to another database', () => {
  const scene = new Scene()
  scene.set(0, 'k', 'v')
  const run = (code: Op, targetDatabase: number): unknown => {
    const operation = operationOf(code, 'k', 'k', { condition: Condition.IfAbsent })
    operation.targetDatabase = targetDatabase
    const asked = ask(scene.database(0), operation)
    scene.cluster.clock.advance(20)
    return asked.told?.written
  }
  assert.equal([run(Op.Copy, 1), run(Op.Copy, 1), run(Op.Rename, 2)], [true, false, true])
  assert.equal([scene.get(0, 'k'), scene.get(1, 'k'), scene.get(2, 'k')], [undefined, 'v', 'v'])
})

test('a transaction and a function use the selected database', () => {
  const scene = new Scene()
  const asked = askTransaction(scene.database(6), [setOf('a', '1'), setOf('b', '2'), getOf('a')])
  scene.cluster.clock.advance(20)
  assert.is(asked.told.get(2)?.entry?.value, '1')
  let value = ''
  scene.cluster.wait((done) =>
    scene.database(6).atomically({
      keys: [Buffer.from('a'), Buffer.from('b')],
      stores: true,
      ack: AckMode.Local,
      requester: null,
      origin: '',
      run: (execute) => {
        value = `${execute(getOf('a')).entry?.valueBytes()}${execute(getOf('b')).entry?.valueBytes()}`
        execute(setOf('a', value))
      },
      encode: () => Buffer.of(),
      onResult: () => {},
      done: (error) => done(error, null),
    }),
  )
  assert.equal([value, scene.get(6, 'a'), scene.get(0, 'a')], ['12', '12', undefined])
})

test('only Redis clients may use an empty key', () => {
  const scene = new Scene()
  assert.is(ask(scene.cluster.cache('a'), setOf('', 'v')).state, 'KEY_INVALID')
  scene.set(0, '', 'v')
  assert.is(scene.get(0, ''), 'v')
})

test.run()
