/**
 * Anti-entropy: replicas that differ from their primary are repaired without client requests. A
 * repair that cannot succeed is not repeated constantly. The tests corrupt the store of a replica
 * directly, bypassing replication.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Entry } from '../../src/model/entry.ts'
import { SLOT_COUNT, slotOf } from '../../src/model/slot.ts'
import { Replicas } from '../../src/replication/replicas/replicas.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'

const test = suite('simulation: anti-entropy')

const KEYS = 300

function keyOf(i: number): Buffer {
  return Buffer.from(`key-${i}`)
}

function filled(seed: number): Cluster {
  const run = cluster({ nodes: 3, seed, replicas: 1 })
  run.startAll()
  run.untilReady()
  let open = KEYS
  for (let i = 0; i < KEYS; i++) {
    set([...run.instances.values()][i % 3] as Instance, `key-${i}`, `value-${i}`, (error) => {
      assert.is(error, null)
      open--
    })
  }
  run.runUntil(() => open === 0, 5000, 'the keys to be written')
  run.clock.advance(2000)
  return run
}

function replicaOf(run: Cluster, slot: number): Instance {
  const found = [...run.instances.values()].find(({ node }) => {
    const { replication } = node.internals
    return replication.isInSync(slot) && !replication.isPrimary(slot)
  })
  assert.ok(found)
  return found
}

/**
 * At the replicas, removes a third of the keys and replaces a third by older versions. For every
 * fourth key, adds a key that the primary lacks. Returns the number of changed slots.
 */
function corruptReplicas(run: Cluster): number {
  const changed = new Set<number>()
  for (let i = 0; i < KEYS; i++) {
    const key = keyOf(i)
    const slot = slotOf(key)
    const { store } = replicaOf(run, slot).node.internals
    const stored = new Entry()
    assert.ok(store.peek(key, 0, key.length, stored, slot))
    const copy = stored.copy()
    if (i % 3 < 2) assert.ok(store.drop(key, 0, key.length, copy))
    if (i % 3 === 1) {
      copy.setVersion(copy.ms - 5000, 0, copy.writer).setValue(Buffer.from('older'))
      assert.is(store.apply(copy, copy.ms, slot), 'applied')
    }
    if (i % 4 === 0) {
      const more = Buffer.from(`more {key-${i}}`)
      const extra = new Entry().setKey(more).setValue(Buffer.from('ghost')).setVersion(copy.ms, 1, 'jackdaw-0')
      store.apply(extra, copy.ms, slotOf(more))
    }
    if (i % 3 < 2 || i % 4 === 0) changed.add(slot)
  }
  return changed.size
}

/** Number of slots whose copies in sync have different digests. */
function differing(run: Cluster): number {
  let count = 0
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const digests = new Set<string>()
    for (const { node } of run.instances.values()) {
      if (!node.internals.replication.isInSync(slot)) continue
      const { high, low } = node.internals.store.slotDigest(slot)
      digests.add(`${high} ${low}`)
    }
    if (digests.size > 1) count++
  }
  return count
}

function sum(run: Cluster, of: (instance: Instance) => number): number {
  return [...run.instances.values()].reduce((total, instance) => total + of(instance), 0)
}

test('lost large entries are resent at the pace of the stream, and the other slots of the replica stay in sync', () => {
  const run = cluster({ nodes: 3, seed: 1, replicas: 1, node: { maxMemoryBytes: 256 * 1024 * 1024 } })
  run.startAll()
  run.untilReady()
  const keys = Array.from({ length: 80 }, (_, i) => Buffer.from(`{large}${i}`))
  const [writer] = [...run.instances.values()] as [Instance]
  for (const key of keys) {
    set(writer, key.toString(), 'v'.repeat(1_000_000), (error) => assert.is(error, null))
    run.clock.advance(20)
  }
  run.clock.advance(2000)
  const slot = slotOf(keys[0] as Buffer)
  const replica = replicaOf(run, slot)
  const { store } = replica.node.internals
  const stored = new Entry()
  for (const key of keys)
    assert.ok(store.peek(key, 0, key.length, stored, slot) && store.drop(key, 0, key.length, stored.copy(false)))
  const primary = [...run.instances.values()].find(({ node }) => node.internals.replication.isPrimary(slot)) as Instance
  let most = 0
  const healed = (): boolean => {
    const { replicaSlotsOutOfSync, backlogBytes } = primary.node.stats().replication
    assert.ok(replicaSlotsOutOfSync <= 1, 'the other copies stay in sync')
    most = Math.max(most, backlogBytes)
    return store.slotEntries(slot) === keys.length
  }
  run.runUntil(healed, 120_000, 'the copy to be repaired')
  assert.ok(most < 8_000_000, `${most} bytes`)
  run.close()
})

for (const seed of [1, 2]) {
  test(`replicas with missing, outdated or extra entries are repaired without client requests (seed ${seed})`, () => {
    const run = filled(seed)
    const corrupted = corruptReplicas(run)
    assert.is(differing(run), corrupted)
    run.runUntil(() => differing(run) === 0, 120_000, 'all copies to be equal', 500)
    // After one more round, the primaries know that all copies are equal.
    run.clock.advance(30_000)
    const differed = (): number => sum(run, ({ node }) => node.stats().replication.differedTotal)
    assert.ok(differed() >= 0.9 * corrupted, `${differed()} of ${corrupted} slots`)
    for (const { node } of run.instances.values()) assert.ok(node.stats().replication.sinceComparedMs < 30_000)
    let open = 0
    for (let i = 0; i < KEYS; i++) {
      open += 2
      get([...run.instances.values()][i % 3] as Instance, `key-${i}`, (error, value) => {
        open--
        assert.equal([error, value], [null, `value-${i}`])
      })
      get([...run.instances.values()][i % 3] as Instance, `more {key-${i}}`, (_error, value) => {
        open--
        assert.is(value, undefined)
      })
    }
    run.runUntil(() => open === 0, 5000, 'the keys to be read')
    // No further differences are found.
    const before = differed()
    run.clock.advance(30_000)
    assert.is(differed(), before)
    run.close()
  })
}

test('without anti-entropy, the copies stay different', () => {
  const { compareInSync } = Replicas.prototype
  try {
    Replicas.prototype.compareInSync = () => {}
    const run = filled(1)
    corruptReplicas(run)
    const before = differing(run)
    run.clock.advance(120_000)
    assert.is(differing(run), before)
    run.close()
  } finally {
    Replicas.prototype.compareInSync = compareInSync
  }
})

test('an entry that a replica did not get from any primary is replaced, even if it is newer', () => {
  const run = filled(3)
  const key = keyOf(7)
  const slot = slotOf(key)
  const { store } = replicaOf(run, slot).node.internals
  const stored = new Entry()
  store.peek(key, 0, key.length, stored, slot)
  const newer = stored.copy().setValue(Buffer.from('newer'))
  newer.setVersion(stored.ms + 1, 0, 'jackdaw-0')
  store.apply(newer, newer.ms, slot)
  // A round of comparisons, and a snapshot.
  run.clock.advance(20_000)
  assert.is(run.disagreement(), null)
  let value: string | undefined
  get(run.instance('jackdaw-1'), 'key-7', (_error, read) => {
    value = read
  })
  run.clock.advance(100)
  assert.is(value, 'value-7')
  run.close()
})

test.run()
