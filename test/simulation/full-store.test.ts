/**
 * Full members. Only primaries evict, for the fullest copy and by the reads at all copies. Copies
 * stay equal, and writes come before the copies that stand in for an absent member.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, ExpiryMode, type Operation } from '../../src/cache/operation.ts'
import { Entry } from '../../src/model/entry.ts'
import { SLOT_COUNT, SLOT_ENTRIES_PER_TURN, slotOf } from '../../src/model/slot.ts'
import type { EvictionPolicy } from '../../src/store/index.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { type Asked, ask, type Change, deleteOf, getOf, setOf } from '../support/operations.ts'

const test = suite('simulation: full store')

const MIB = 1024 * 1024
const LIMIT_BYTES = 2 * MIB
const VALUE = 'x'.repeat(2000)
/** About the number of values that fill three members, with two copies of each. */
const CAPACITY = 1000
const MAX_ABSENCE_MS = 170_000
const EXPIRING: Change = { expiry: ExpiryMode.In, expiryMs: 3_600_000 }

const slotOfKey = (key: string): number => slotOf(Buffer.from(key))
const keysOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
const statesOf = (writes: readonly Asked[]): string[] => [...new Set(writes.map(({ state }) => state))].sort()

function has({ node }: Instance, key: string): boolean {
  return node.internals.store.peek(Buffer.from(key), 0, key.length, new Entry())
}

class Scene {
  readonly run: Cluster

  constructor(
    evictionPolicy: EvictionPolicy = 'allkeys-lhd',
    limitsBytes = [LIMIT_BYTES, LIMIT_BYTES, LIMIT_BYTES],
    partition: 'serve' | 'refuse' = 'serve',
  ) {
    this.run = cluster({
      nodes: limitsBytes.length,
      seed: 1,
      node: { evictionPolicy, partition, maxMemoryBytes: LIMIT_BYTES, maxAbsenceMs: MAX_ABSENCE_MS },
    })
    for (const [i, maxMemoryBytes] of limitsBytes.entries()) this.run.start(`jackdaw-${i}`, { maxMemoryBytes })
    this.run.untilAgreed()
    this.run.clock.advance(15_000)
  }

  get members(): Instance[] {
    return [...this.run.instances.values()]
  }

  primaryOf(key: string): Instance {
    return this.members.find(({ node }) => node.isPrimary(slotOfKey(key))) as Instance
  }

  replicaOf(key: string): Instance {
    const slot = slotOfKey(key)
    return this.members.find(
      ({ node }) => !node.isPrimary(slot) && node.internals.replication.isInSync(slot),
    ) as Instance
  }

  /** Writes all keys in one turn, each at its primary. */
  burst(keys: readonly string[], value: string = VALUE, change: Change = {}): Asked[] {
    return keys.map((key) => ask(this.primaryOf(key).node.cache, setOf(key, value, change)))
  }

  /** Writes ten keys at a time, and calls `meanwhile` after every hundred. */
  write(keys: readonly string[], change: Change = {}, meanwhile: () => void = () => {}): Asked[] {
    const writes: Asked[] = []
    for (let i = 0; i < keys.length; i += 10) {
      writes.push(...this.burst(keys.slice(i, i + 10), VALUE, change))
      this.run.clock.advance(50)
      if (i % 100 === 0) meanwhile()
    }
    this.run.clock.advance(1000)
    return writes
  }

  read(keys: readonly string[], at: 'primary' | 'replica'): void {
    for (const key of keys) {
      if (at === 'primary') ask(this.primaryOf(key).node.cache, getOf(key))
      else ask(this.replicaOf(key).node.cache, getOf(key, { maxStaleMs: 60_000 }))
    }
  }

  /** The keys that their primaries have. Does not count as a read. */
  stored(keys: readonly string[]): string[] {
    return keys.filter((key) => has(this.primaryOf(key), key))
  }

  /** The number of keys that have at least two copies. */
  replicated(keys: readonly string[]): number {
    return keys.filter((key) => this.members.filter((member) => has(member, key)).length > 1).length
  }

  /** Writes keys with a time to live, and returns those that were not evicted. */
  fill(count: number, prefix: string = 'key'): string[] {
    const keys = keysOf(prefix, count)
    this.write(keys, EXPIRING)
    return this.stored(keys)
  }

  /** Ends a member, and waits until the others have had time to replace its copies. */
  remove(name: string, how: 'drained' | 'crashed' = 'drained'): void {
    if (how === 'crashed') this.run.kill(name)
    else this.run.stop(name, () => {})
    this.run.clock.advance(60_000)
  }

  total(name: 'refusedTotal' | 'differedTotal' | 'snapshotEntriesTotal'): number {
    return this.members.reduce((sum, { node }) => sum + node.stats().replication[name], 0)
  }

  roll(): void {
    let isRolled = false
    this.run.roll(() => (isRolled = true))
    this.run.runUntil(() => isRolled, 120_000, 'the rolling update', 250)
  }

  /** All copies are equal, none was given up or repaired, and each member is within its limit. */
  assertHealthy(): void {
    assert.is(this.run.disagreement(), null)
    assert.equal([this.total('refusedTotal'), this.total('differedTotal')], [0, 0])
    for (const { name, node } of this.members) {
      const { allocatedBytes, maxBytes } = node.internals.store.stats()
      assert.ok(allocatedBytes <= maxBytes, `${name} has ${allocatedBytes} of ${maxBytes} bytes`)
    }
  }
}

test('a rolling update of a full cache without writes loses no key', () => {
  const scene = new Scene()
  const keys = keysOf('key', 2 * CAPACITY)
  scene.write(keys)
  const stored = scene.stored(keys)
  assert.ok(stored.length > 0.8 * CAPACITY && stored.length < keys.length, `${stored.length} keys`)
  scene.assertHealthy()
  scene.roll()
  scene.run.untilAgreed()
  assert.is(scene.stored(stored).length, stored.length)
  scene.assertHealthy()
})

test('keys that are read only at the primary survive a failover and further writes', () => {
  const scene = new Scene('allkeys-lru')
  const hot = keysOf('hot', 150).filter((key) => scene.primaryOf(key).name === 'jackdaw-0')
  scene.write(hot)
  scene.write(keysOf('cold', 2 * CAPACITY), {}, () => scene.read(hot, 'primary'))
  scene.run.kill('jackdaw-0')
  scene.run.runUntil(() => hot.every((key) => scene.primaryOf(key) !== undefined), 15_000, 'the failover')
  scene.run.clock.advance(2000)
  assert.equal(statesOf(scene.write(keysOf('later', CAPACITY / 4))), ['done'])
  const { length } = scene.stored(hot)
  assert.ok(length >= 0.95 * hot.length, `${length} of ${hot.length} hot keys`)
})

test('a snapshot gives each entry the last access and the reuse count that it has at the primary', () => {
  const scene = new Scene()
  const keys = scene.fill(CAPACITY / 4)
  scene.read(keys.slice(0, 100), 'primary')
  scene.remove('jackdaw-0')
  const marksAt = ({ node }: Instance, key: string): number[] => {
    const marks: number[] = []
    node.internals.store.scanSlot(slotOfKey(key), null, (_, mark) => marks.push(mark) > 0)
    return marks.sort()
  }
  const before = keys.map((key) => marksAt(scene.primaryOf(key), key))
  const restarted = scene.run.start('jackdaw-0')
  scene.run.clock.advance(15_000)
  assert.ok(keys.some((key) => has(restarted, key)))
  for (const [i, key] of keys.entries()) if (has(restarted, key)) assert.equal(marksAt(restarted, key), before[i], key)
})

test('keys that are read only at a replica are not evicted', () => {
  const scene = new Scene('allkeys-lru')
  const [hot, unread] = [keysOf('hot', 50), keysOf('unread', 50)]
  scene.write([...hot, ...unread])
  scene.write(keysOf('cold', 2 * CAPACITY), {}, () => scene.read(hot, 'replica'))
  assert.is(scene.stored(hot).length, hot.length)
  assert.ok(scene.stored(unread).length < 10)
})

for (const [policy, change] of [
  ['allkeys-lhd', {}],
  ['volatile-lru', EXPIRING],
] as const) {
  for (const [what, count, value] of [
    ['a burst of half the capacity', CAPACITY / 2, VALUE],
    ['values of a tenth of the store', 12, 'x'.repeat(LIMIT_BYTES / 10)],
  ] as const) {
    test(`full members accept ${what} from all primaries in one turn, and keep all copies (${policy})`, () => {
      const scene = new Scene(policy)
      assert.equal(statesOf(scene.write(keysOf('key', 1.5 * CAPACITY), change)), ['done'])
      const writes = scene.burst(keysOf('burst', count), value, change)
      scene.run.clock.advance(3000)
      assert.equal(statesOf(writes), ['done'])
      assert.is(scene.total('snapshotEntriesTotal'), 0)
      scene.assertHealthy()
    })
  }
}

test('primaries keep their few hot keys while another primary fills the members through one slot', () => {
  const scene = new Scene()
  const hot = keysOf('hot', 60).filter((key) => scene.primaryOf(key) !== scene.primaryOf('{tag}'))
  scene.write(hot)
  const writes = scene.write(keysOf('{tag}', 2 * CAPACITY), {}, () => scene.read(hot, 'primary'))
  assert.equal(statesOf(writes), ['done'])
  assert.is(scene.stored(hot).length, hot.length)
  scene.assertHealthy()
})

test('the primaries evict for a member with less memory', () => {
  const scene = new Scene('allkeys-lhd', [8 * LIMIT_BYTES, 8 * LIMIT_BYTES, LIMIT_BYTES])
  const keys = keysOf('key', 2 * CAPACITY)
  assert.equal(statesOf(scene.write(keys)), ['done'])
  const small = scene.run.instance('jackdaw-2')
  const isAtSmall = (key: string): boolean => small.node.internals.replication.isInSync(slotOfKey(key))
  const copied = keys.filter((key) => isAtSmall(key) && scene.primaryOf(key) !== small)
  const share = scene.stored(copied).length / copied.length
  assert.ok(share > 0.3 && share < 0.7, `${share} of the keys with a replica at the small member`)
  const elsewhere = keys.filter((key) => !isAtSmall(key))
  assert.is(scene.stored(elsewhere).length, elsewhere.length)
  scene.assertHealthy()
})

test('noeviction: copies that stand in for an absent member yield to writes, and the member returns', () => {
  const scene = new Scene('noeviction')
  const keys = keysOf('key', 0.7 * CAPACITY)
  assert.equal(statesOf(scene.write(keys)), ['done'])
  scene.run.stop('jackdaw-2', () => {})
  scene.run.clock.advance(40_000)
  const copies = (): number => keys.filter((key) => scene.members.every((member) => has(member, key))).length
  const before = copies()
  assert.ok(before > keys.length / 2 && before < keys.length, `${before} keys have two copies`)
  const later = keysOf('later', 0.15 * CAPACITY)
  assert.equal(statesOf(scene.write(later, { ack: AckMode.Replica })), ['done'])
  assert.ok(copies() < before)
  scene.run.start('jackdaw-2')
  scene.run.untilReady()
  scene.run.untilAgreed()
  assert.is(scene.stored([...keys, ...later]).length, keys.length + later.length)
})

for (const [policy, how, prefix] of [
  ['allkeys-lhd', 'drained', 'key'],
  ['allkeys-lhd', 'crashed', 'key'],
  ['volatile-lru', 'drained', 'key'],
  ['allkeys-lhd', 'drained', '{tag}'],
] as const) {
  test(`a full cache loses no key while a ${how} member is away, or when it returns (${policy}, ${prefix})`, () => {
    const scene = new Scene(policy)
    const keys = scene.stored([...scene.fill(CAPACITY / 2, prefix), ...scene.fill(CAPACITY, 'other')])
    const { name } = scene.primaryOf('{tag}')
    scene.remove(name, how)
    scene.run.start(name)
    scene.run.untilAgreed()
    scene.run.clock.advance(15_000)
    assert.is(scene.replicated(keys), keys.length)
  })
}

test('optional copies use free memory, and are dropped before a key is evicted', () => {
  const scene = new Scene()
  const keys = scene.fill(0.7 * CAPACITY)
  scene.remove('jackdaw-2')
  const before = scene.replicated(keys)
  assert.ok(before > keys.length / 2, `${before} keys have two copies`)
  const later = keysOf('later', 0.15 * CAPACITY)
  assert.equal(statesOf(scene.write(later, { ack: AckMode.Replica })), ['done'])
  assert.ok(scene.replicated(keys) < before)
  assert.equal([scene.stored(keys).length, scene.replicated(later)], [keys.length, later.length])
})

test('a full substitute keeps the writes that it has confirmed', () => {
  const scene = new Scene()
  scene.fill(2 * CAPACITY)
  scene.remove('jackdaw-2')
  const later = keysOf('later', CAPACITY / 2)
  assert.equal(statesOf(scene.write(later, { ack: AckMode.Replica })), ['done'])
  assert.is(scene.replicated(later), scene.stored(later).length)
})

for (const [when, endWait] of Object.entries({
  'after `maxAbsenceMs`': (run: Cluster) => run.clock.advance(MAX_ABSENCE_MS - 60_000),
  'after a scale-down': (run: Cluster) => run.platform.scale(2),
})) {
  test(`full members evict for the copies of an absent member ${when}`, () => {
    const scene = new Scene()
    const keys = scene.fill(2 * CAPACITY)
    scene.remove('jackdaw-2')
    assert.is(scene.stored(keys).length, keys.length)
    endWait(scene.run)
    scene.run.clock.advance(15_000)
    assert.is(scene.replicated(keys), scene.stored(keys).length)
  })
}

test('a member that starts during an absence becomes ready, and no key is evicted for it', () => {
  const scene = new Scene()
  const keys = scene.fill(2 * CAPACITY)
  scene.remove('jackdaw-2')
  scene.run.platform.scale(4)
  scene.run.start('jackdaw-3', { maxMemoryBytes: 0.9 * LIMIT_BYTES })
  scene.run.untilReady()
  scene.run.clock.advance(30_000)
  assert.is(scene.stored(keys).length, keys.length)
})

test('a member that stops during an absence transfers the slots whose copies were declined', () => {
  const scene = new Scene()
  scene.fill(2 * CAPACITY)
  scene.remove('jackdaw-2')
  scene.run.clock.advance(40_000)
  scene.run.stop('jackdaw-1', () => {})
  const { node } = scene.run.instance('jackdaw-0')
  scene.run.runUntil(() => node.stats().replication.primarySlots === SLOT_COUNT, 10_000, 'the transfer')
})

/** Runs operations like a script at their primary. Returns whether all have succeeded. */
function runScript({ node }: Instance, operations: readonly Operation[]): boolean {
  let isDone = false
  node.cache.atomically({
    keys: operations.map((operation) => operation.keyBytes()),
    stores: true,
    ack: AckMode.Local,
    requester: null,
    origin: '',
    run: (execute) => {
      isDone = operations.every((operation) => execute(operation).error === null)
    },
    encode: () => assert.unreachable('the primary runs it') as never,
    onResult: () => {},
    done: () => {},
  })
  return isDone
}

/** A full store, and the keys that scripts have stored until a member was `excessBytes` over. */
function overdrawn(excessBytes: number): { scene: Scene; stored: string[] } {
  const scene = new Scene('noeviction')
  const tags = keysOf('tag', 64).map((tag) => `{${tag}}`)
  scene.burst(tags, 'old')
  const stored: string[] = []
  for (let i = 0; scene.members.every(({ node }) => node.internals.store.freeBytes >= -excessBytes); i++) {
    if (i % 4 === 0) scene.run.clock.advance(20)
    const tag = tags[i % tags.length] as string
    const key = `${tag}key-${i}`
    // The first write needs no memory, so the script is admitted.
    assert.ok(runScript(scene.primaryOf(key), [setOf(tag, ''), setOf(key, VALUE)]))
    stored.push(key)
  }
  return { scene, stored }
}

test('noeviction: scripts that use up the headroom do not stall a rolling update', () => {
  const { scene, stored } = overdrawn(LIMIT_BYTES / 64)
  scene.roll()
  scene.run.untilAgreed()
  assert.is(scene.stored(stored).length, stored.length)
})

test('noeviction: a rolling update far above the limit loses no key, and ends after deletions', () => {
  const { scene, stored } = overdrawn(LIMIT_BYTES / 4)
  let isRolled = false
  scene.run.roll(() => (isRolled = true))
  scene.run.clock.advance(60_000)
  assert.is(scene.stored(stored).length, stored.length)
  for (const key of stored.splice(stored.length / 2)) ask(scene.primaryOf(key).node.cache, deleteOf(key))
  scene.run.runUntil(() => isRolled, 300_000, 'the rolling update', 250)
  scene.run.untilAgreed()
  assert.is(scene.stored(stored).length, stored.length)
})

/** A store without volumes that refuses further writes, and the keys that it has accepted. */
function fullStore(members: number): { scene: Scene; keys: string[] } {
  const scene = new Scene('noeviction', new Array(members).fill(LIMIT_BYTES), 'refuse')
  const keys = keysOf('key', 0.5 * members * CAPACITY)
  const writes = scene.write(keys)
  assert.equal(statesOf(writes), ['OUT_OF_MEMORY', 'done'])
  return { scene, keys: keys.filter((_, i) => writes[i]?.state === 'done') }
}

test('a full store loses no key in a stop after it was given more copies than fit', () => {
  const { scene, keys } = fullStore(3)
  for (const name of ['jackdaw-2', 'jackdaw-1', 'jackdaw-0']) {
    scene.run.stop(name, () => {})
    scene.run.runUntil(() => !scene.run.instances.has(name), 60_000, 'the stop', 250)
    scene.run.start(name, { replicas: 2 })
    scene.run.clock.advance(20_000)
  }
  const single = keys.find((key) => scene.replicated([key]) === 0)
  assert.ok(single, 'a key has no replica')
  scene.remove(scene.primaryOf(single as string).name)
  assert.is(scene.stored(keys).length, keys.length)
})

test('a full store gives up replicas and no key in a scale-down, and has them again after a scale-up', () => {
  const { scene, keys } = fullStore(5)
  scene.run.platform.scale(3)
  scene.run.stop('jackdaw-3', () => {})
  scene.remove('jackdaw-4')
  assert.is(scene.stored(keys).length, keys.length)
  scene.run.platform.scale(5)
  scene.run.start('jackdaw-3')
  scene.run.start('jackdaw-4')
  scene.run.untilAgreed(120_000)
  assert.is(scene.replicated(keys), keys.length)
})

test('noeviction: a replica that cannot hold a copy gives up the whole copy', () => {
  const scene = new Scene('noeviction', [4 * LIMIT_BYTES, 4 * LIMIT_BYTES])
  const keys = keysOf('{tag}', 1.5 * CAPACITY)
  scene.write(keys)
  const { name } = scene.replicaOf('{tag}')
  scene.run.kill(name)
  const { store, replication } = scene.run.start(name, { maxMemoryBytes: LIMIT_BYTES }).node.internals
  scene.run.runUntil(() => replication.stats().refusedTotal > 0, 30_000, 'the refusal')
  scene.run.clock.advance(200)
  assert.is(store.slotEntries(slotOfKey('{tag}')), 0)
  scene.run.clock.advance(10_000)
  assert.is(replication.stats().inSyncSlots, SLOT_COUNT - 1)
  assert.is(scene.stored(keys).length, keys.length)
})

test('a large slot gets in sync with one snapshot while its primary evicts from it', () => {
  const scene = new Scene('allkeys-lhd', [LIMIT_BYTES, LIMIT_BYTES])
  const slot = slotOfKey('{tag}')
  const primary = scene.primaryOf('{tag}').node.internals
  let round = 0
  const write = (count: number): void => {
    scene.burst(keysOf(`{tag}${round++}`, count), VALUE.slice(0, 200))
    scene.run.clock.advance(1)
  }
  while (primary.store.stats().evictedTotal === 0) write(100)
  const { name } = scene.replicaOf('{tag}')
  scene.run.kill(name)
  const { replication } = scene.run.start(name).node.internals
  scene.run.runUntil(() => scene.total('snapshotEntriesTotal') > 0, 30_000, 'the snapshot', 1)
  const [entries, { evictedTotal }] = [primary.store.slotEntries(slot), primary.store.stats()]
  assert.ok(entries > SLOT_ENTRIES_PER_TURN && scene.total('snapshotEntriesTotal') < entries / 2)
  for (let ms = 0; !replication.isInSync(slot); ms++) {
    assert.ok(ms < 1000, 'the copy is not in sync after a second')
    write(30)
  }
  assert.ok(primary.store.stats().evictedTotal > evictedTotal)
  assert.ok(scene.total('snapshotEntriesTotal') < 1.5 * entries)
  scene.run.untilAgreed()
  scene.run.clock.advance(1000)
  scene.assertHealthy()
})

test.run()
