/**
 * Deleted keys stay deleted when a member returns after its tombstones were purged, whether it was
 * a replica or a primary of the minority side.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ExpiryMode } from '../../src/cache/operation.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { deleteOf, setOf } from '../support/operations.ts'

const test = suite('simulation: tombstones')

const KEYS = 120
/** Longer than tombstones live. */
const AWAY_MS = 30_000

function all(run: Cluster, what: string, send: (i: number, done: (error: Error | null) => void) => void): void {
  let open = KEYS
  for (let i = 0; i < KEYS; i++) {
    send(i, (error) => {
      assert.is(error, null)
      open--
    })
  }
  run.runUntil(() => open === 0, 10_000, what)
}

/** The indexes of the keys that at least one member finds. */
function found(run: Cluster): Set<number> {
  const indexes = new Set<number>()
  let open = 0
  for (const instance of run.instances.values()) {
    for (let i = 0; i < KEYS; i++) {
      open++
      get(instance, `key-${i}`, (error, value) => {
        open--
        assert.is(error, null)
        if (value !== undefined) indexes.add(i)
      })
    }
  }
  run.runUntil(() => open === 0, 10_000, 'the keys to be read')
  return indexes
}

type Send = (instance: Instance, i: number, done: (error: Error | null) => void) => void

/**
 * The requests that the majority sends for every second key while one member is cut off. `gone` is
 * the store counter that must be 0 before the member returns.
 */
interface Absence {
  readonly sends: readonly (readonly [what: string, send: Send])[]
  readonly awayMs: number
  readonly gone: 'tombstones' | 'expiring'
}

/** Returns the changed keys that came back, and the number of unchanged keys that were kept. */
function awayAndBack(seed: number, { sends, awayMs, gone }: Absence): { run: Cluster; wrong: number[]; kept: number } {
  const run = cluster({ nodes: 3, seed, replicas: 1 })
  run.startAll()
  run.untilReady()
  const instances = [...run.instances.values()] as [Instance, Instance, Instance]
  all(run, 'the keys to be written', (i, done) => set(instances[i % 3] as Instance, `key-${i}`, `value-${i}`, done))
  run.clock.advance(2000)
  const [alone, ...others] = instances
  for (const other of others) {
    run.network.cut(alone.host, other.host)
    run.network.cut(other.host, alone.host)
  }
  run.clock.advance(20_000)
  for (const [what, send] of sends)
    all(run, what, (i, done) => {
      if (i % 2 === 0) done(null)
      else send(others[i % 4 === 1 ? 0 : 1] as Instance, i, done)
    })
  run.clock.advance(awayMs)
  for (const { node } of others) assert.is(node.stats().store[gone], 0, `no more ${gone}`)
  run.network.joinAll()
  run.clock.advance(20_000)
  const present = found(run)
  const wrong = [...present].filter((i) => i % 2 === 1)
  return { run, wrong, kept: present.size - wrong.length }
}

const DELETED = [
  'keys to be deleted',
  (instance: Instance, i: number, done: (error: Error | null) => void) =>
    instance.node.cache.execute(deleteOf(`key-${i}`), (error, _) => done(error)),
] as const

/** The member returns after all tombstones were purged. */
function awayWhileKeysAreDeleted(seed: number, awayMs: number): ReturnType<typeof awayAndBack> {
  return awayAndBack(seed, { sends: [DELETED], awayMs, gone: 'tombstones' })
}

/** The keys are overwritten with a TTL of one second. The member returns after all have expired. */
function awayWhileKeysExpire(seed: number, awayMs: number, deletedFirst: boolean): ReturnType<typeof awayAndBack> {
  const again: Send = (instance, i, done) =>
    instance.node.cache.execute(setOf(`key-${i}`, 'brief', { expiry: ExpiryMode.In, expiryMs: 1000 }), (error, _) =>
      done(error),
    )
  const sends = [...(deletedFirst ? [DELETED] : []), ['keys to be written again', again] as const]
  return awayAndBack(seed, { sends, awayMs, gone: 'expiring' })
}

test('a member that was cut off for longer than tombstones live restores no deleted key and removes no live one', () => {
  const { run, wrong, kept } = awayWhileKeysAreDeleted(1, AWAY_MS)
  assert.equal(wrong, [])
  assert.is(kept, KEYS / 2)
  run.untilAgreed(60_000)
  const discards = [...run.instances.values()].reduce(
    (sum, { node }) => sum + node.stats().replication.staleEntriesDiscardedTotal,
    0,
  )
  assert.ok(discards > 0)
  run.close()
})

for (const [seed, awayMs, deletedFirst] of [
  [1, 5000, false],
  [3, AWAY_MS, true],
] as const) {
  test(`the old value of a key that was ${deletedFirst ? 'deleted and ' : ''}overwritten with a TTL does not return with a member that was away for ${awayMs / 1000} s`, () => {
    const { run, wrong, kept } = awayWhileKeysExpire(seed, awayMs, deletedFirst)
    assert.equal(wrong, [])
    assert.is(kept, KEYS / 2)
    run.untilAgreed(60_000)
    run.close()
  })
}

for (const [seed, order] of [
  [1, [0, 1, 2]],
  [2, [1, 0, 2]],
  [3, [0, 2, 1]],
] as const) {
  test(`a partition into three parts that outlasts tombstones restores no deleted key (joined in the order ${order})`, () => {
    const run = cluster({ nodes: 3, seed, node: { tombstoneMs: 3000, rejoinGraceMs: 3000 } })
    run.startAll()
    run.untilAgreed()
    const [a, b, c] = [...run.instances.values()] as [Instance, Instance, Instance]
    const links = [
      [a, b],
      [a, c],
      [b, c],
    ] as const
    const change = (how: 'cut' | 'join', link: 0 | 1 | 2): void => {
      const [{ host: one }, { host: other }] = links[link]
      run.network[how](one, other)
      run.network[how](other, one)
      run.clock.advance(20_000)
    }
    all(run, 'the keys to be written', (i, done) => set(a, `key-${i}`, 'value', done))
    change('cut', 0)
    change('cut', 1)
    all(run, DELETED[0], (i, done) => DELETED[1](c, i, done))
    run.clock.advance(15_000)
    change('cut', 2)
    for (const link of order) change('join', link)
    run.untilAgreed(90_000)
    assert.equal([...found(run)], [])
    const instances = [...run.instances.values()]
    run.runUntil(() => instances.every(({ node }) => node.stats().store.tombstones === 0), 30_000, 'the purge')
    run.close()
  })
}

test('keys that are overwritten with a TTL leave no tombstones', () => {
  const run = cluster({ nodes: 3, seed: 5, replicas: 1 })
  run.startAll()
  run.untilReady()
  run.clock.advance(30_000)
  const instances = [...run.instances.values()]
  const tombstones = (): number => instances.reduce((sum, { node }) => sum + node.stats().store.tombstones, 0)
  for (let round = 0; round < 3; round++) {
    all(run, 'the keys to be written', (i, done) => set(instances[i % 3] as Instance, `key-${i}`, 'first', done))
    all(run, 'the keys to be overwritten with a TTL', (i, done) =>
      (instances[i % 3] as Instance).node.cache.execute(
        setOf(`key-${i}`, 'brief', { expiry: ExpiryMode.In, expiryMs: 300 }),
        (error, _) => done(error),
      ),
    )
    run.runUntil(() => instances.every(({ node }) => node.stats().store.expiring === 0), 5000, 'the keys to be swept')
    assert.is(tombstones(), 0)
  }
  run.close()
})

test.run()
