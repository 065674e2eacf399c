/**
 * Full members that may not evict. A primary refuses the writes that a replica has no room for. A
 * replica that cannot store one does not acknowledge it, and gives up the copy. It receives
 * snapshots with a back-off, and catches up when it has memory again.
 */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, type Operation } from '../../src/cache/operation.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, get, type Instance, set } from '../support/cluster.ts'
import { Disks } from '../support/disks.ts'
import { ask, askTransaction, deleteOf, setOf } from '../support/operations.ts'

const test = suite('simulation: noeviction')

const MIB = 1024 * 1024
const VALUE = 'x'.repeat(20_000)
const WRITES = 500

interface Scenario {
  readonly run: Cluster
  readonly large: Instance
  readonly small: Instance
  readonly keys: readonly string[]
  /** By key: the error's code, or `done`. */
  readonly answers: ReadonlyMap<string, string>
  /** The keys that the small member has stored, even if it has given up their copy since. */
  readonly applied: ReadonlySet<string>
}

/**
 * Two members, one of them too small for its replicas. Before it reports that, the other receives
 * more writes with `ack=replica` than the small one can store.
 */
function overfilled(): Scenario {
  const run = cluster({ nodes: 2, seed: 1, replicas: 1, node: { evictionPolicy: 'noeviction' } })
  const large = run.start('jackdaw-0')
  const small = run.start('jackdaw-1')
  run.untilReady()
  const { store } = small.node.internals
  store.setMaxMemory(8 * MIB)
  // As if `MAX_OVERDRAFT_BYTES` were used up.
  const applied = new Set<string>()
  const apply = store.apply.bind(store)
  store.apply = (entry, ...others) => {
    if (!entry.tombstone && store.freeBytes < entry.bytes) return 'full'
    applied.add(entry.keyBytes().toString())
    return apply(entry, ...others)
  }
  const keys: string[] = []
  const answers = new Map<string, string>()
  for (let i = 0; keys.length < WRITES; i++) {
    const key = `key-${i}`
    if (!isPrimary(large, key)) continue
    keys.push(key)
    large.node.cache.execute(setOf(key, VALUE, { ack: AckMode.Replica }), (error, _) =>
      answers.set(key, error?.code ?? 'done'),
    )
  }
  run.clock.advance(10_000)
  return { run, large, small, keys, answers, applied }
}

function has(instance: Instance, key: string): boolean {
  const bytes = Buffer.from(key)
  return instance.node.internals.store.peek(bytes, 0, bytes.length, new Entry())
}

function isPrimary(instance: Instance, key: string): boolean {
  return instance.node.internals.replication.isPrimary(slotOf(Buffer.from(key)))
}

/** Writes `key` through a member. `old` is a key of the same slot that has a short value. */
type Writer = (via: Instance, key: string, old: string) => { readonly state: string }

const SMALL = VALUE.slice(0, 4000)
const shrinkThenGrow = (key: string, old: string): Operation[] => [setOf(old, ''), setOf(key, SMALL)]

/** Runs operations like a script at their primary, and returns the error of each. */
function runScript({ node }: Instance, operations: readonly Operation[]): (string | null)[] {
  let errors: (string | null)[] = []
  node.cache.atomically({
    keys: operations.map((operation) => operation.keyBytes()),
    stores: true,
    ack: AckMode.Local,
    requester: null,
    origin: '',
    run: (execute) => {
      errors = operations.map((operation) => execute(operation).error)
    },
    encode: () => assert.unreachable('the primary runs it') as never,
    onResult: () => {},
    done: () => {},
  })
  return errors
}

const WRITERS: Readonly<Record<string, Writer>> = {
  'single writes': ({ node }, key) => ask(node.cache, setOf(key, SMALL)),
  'transactions whose first write needs no memory': ({ node }, key, old) =>
    askTransaction(node.cache, shrinkThenGrow(key, old)),
  'transactions over several slots': ({ node }, key) =>
    askTransaction(node.cache, [setOf(key, SMALL), setOf(`other-${key.replace(/[{}]/g, '')}`, 'x')]),
}

/** Three members, of which one has less memory, with a short value for each of 64 hash tags. */
function uneven(): Cluster {
  const run = cluster({ nodes: 3, seed: 1, node: { evictionPolicy: 'noeviction', maxMemoryBytes: 4 * MIB } })
  run.start('jackdaw-0')
  run.start('jackdaw-1')
  run.start('jackdaw-2', { maxMemoryBytes: 3 * MIB })
  run.untilAgreed()
  run.clock.advance(15_000)
  for (let tag = 0; tag < 64; tag++) set(run.instance('jackdaw-0'), `{${tag}}`, 'old', () => {})
  run.clock.advance(100)
  return run
}

for (const [kind, write] of Object.entries(WRITERS)) {
  test(`a rolling update loses no key after ${kind} have filled the members`, () => {
    const run = uneven()
    const results = new Map<string, { readonly state: string }>()
    for (let i = 0; i < 1600; i++) {
      const key = `{${i % 64}}-${i}`
      results.set(key, write(run.instance('jackdaw-0'), key, `{${i % 64}}`))
      if (i % 4 === 0) run.clock.advance(20)
    }
    run.clock.advance(2000)
    const states = new Set([...results.values()].map(({ state }) => state))
    assert.equal([...states].sort(), ['OUT_OF_MEMORY', 'done'])
    const stored = [...results.keys()].filter((key) => [...run.instances.values()].some((one) => has(one, key)))
    assert.ok(stored.length > 600, `${stored.length} keys were stored`)

    let isRolled = false
    run.roll(() => (isRolled = true))
    run.runUntil(() => isRolled, 300_000, 'the rolling update')
    const missing = new Set(stored)
    for (const key of stored) get(run.instance('jackdaw-0'), key, (_error, value) => value && missing.delete(key))
    run.clock.advance(2000)
    assert.is(missing.size, 0)
    run.close()
  })
}

/** A member with much memory, and a hash tag of its slots. Their replica is full. */
function withFullReplica(): { run: Cluster; large: Instance; small: Instance; tag: string } {
  const run = cluster({ nodes: 2, seed: 1, node: { evictionPolicy: 'noeviction' } })
  const large = run.start('jackdaw-0')
  const small = run.start('jackdaw-1', { maxMemoryBytes: 4 * MIB })
  run.untilAgreed()
  run.clock.advance(15_000)
  const tag = Array.from({ length: 64 }, (_, i) => `{${i}}`).find((key) => isPrimary(large, key)) as string
  // In one turn, so that only the backlog tells the primary how full the replica is.
  for (let i = 0; ask(large.node.cache, setOf(tag + i, SMALL)).state === 'done'; i++) assert.ok(i < 1000)
  run.clock.advance(1000)
  return { run, large, small, tag }
}

test('a primary with a full replica accepts writes that need no memory, and others after a deletion', () => {
  const { run, large, small, tag } = withFullReplica()
  const stateOf = (operation: Operation): string => ask(large.node.cache, operation).state
  assert.is(small.node.stats().replication.refusedTotal, 0)
  assert.is(stateOf(setOf(`${tag}new`, VALUE)), 'OUT_OF_MEMORY')
  assert.is(stateOf(setOf(`${tag}0`, VALUE)), 'OUT_OF_MEMORY')
  assert.is(stateOf(setOf(`${tag}0`, SMALL.toUpperCase())), 'done')
  for (let i = 0; i < 20; i++) assert.is(stateOf(deleteOf(tag + i)), 'done')
  run.clock.advance(100)
  assert.is(stateOf(setOf(`${tag}new`, VALUE)), 'done')
  run.close()
})

test('a full replica stops scripts that begin by storing, and the others within its overdraft', () => {
  const { run, large, small, tag } = withFullReplica()
  const shrink = setOf(`${tag}0`, '', { ifFull: 'refuse' })
  const store = (i: number): Operation => setOf(`${tag}new-${i}`, 'v'.repeat(MIB), { ifFull: 'refuse' })
  const errors = Array.from({ length: 40 }, (_, i) => {
    const [, error] = runScript(large, [deleteOf(tag + (i + 1)), store(i)])
    run.clock.advance(100)
    assert.equal(runScript(large, [shrink]), ['OUT_OF_MEMORY'])
    return error
  })
  assert.equal([errors[25], errors[39]], [null, 'OUT_OF_MEMORY'])
  assert.is(small.node.stats().replication.refusedTotal, 0)
  run.close()
})

test('a store that scripts have taken far over its limit can give a replica a new copy', () => {
  const node = { evictionPolicy: 'noeviction', maxMemoryBytes: 4 * MIB, unshardedDatabases: 0xffff } as const
  const run = cluster({ nodes: 2, seed: 1, node, gossipedDatabasesOf: () => node.unshardedDatabases })
  const members = [run.start('jackdaw-0'), run.start('jackdaw-1')]
  run.untilAgreed()
  const primary = members.find((member) => isPrimary(member, 'key')) as Instance
  const { name } = members.find((member) => member !== primary) as Instance
  const store = (i: number): Operation[] => [setOf('old', ''), setOf(`key-${i}`, 'v'.repeat(MIB))]
  let stored = 0
  for (; runScript(primary, store(stored))[1] === null; stored++) run.clock.advance(100)
  assert.ok(stored > 30, `${stored} values`)
  run.kill(name)
  const replica = run.start(name)
  run.clock.advance(15_000)
  assert.ok(replica.node.ready().ok)
  for (let i = 0; i < stored; i++) assert.ok(has(replica, `key-${i}`), `key-${i}`)
  run.close()
})

test('a full replica acknowledges only what it stored, is out of sync, gets snapshots with a back-off, and catches up when memory is free', () => {
  const { run, large, small, keys, answers, applied } = overfilled()
  assert.is(answers.size, WRITES)
  const confirmed = keys.filter((key) => answers.get(key) === 'done')
  assert.ok(confirmed.length > 100 && confirmed.length < WRITES - 40, `${confirmed.length} confirmed`)
  assert.ok(applied.size < WRITES, `${applied.size} stored`)
  for (const key of confirmed) assert.ok(applied.has(key), `${key} was acknowledged but not stored`)
  for (const key of keys) if (answers.get(key) === 'NOT_CONFIRMED') assert.ok(has(large, key), `${key} was written`)
  for (const code of answers.values()) assert.ok(['done', 'NOT_CONFIRMED', 'NO_REPLICAS'].includes(code), code)

  const missing = keys.filter((key) => !has(small, key))
  for (const key of missing) assert.not(small.node.internals.replication.isInSync(slotOf(Buffer.from(key))), key)
  const sent = (): number => large.node.stats().replication.snapshotEntriesTotal
  run.clock.advance(30_000)
  const before = sent()
  run.clock.advance(60_000)
  // With the full back-off, there are one or two attempts a minute. Without it, two a second.
  assert.ok(sent() - before <= 4 * missing.length, `${sent() - before} entries of ${missing.length} slots`)

  let deleted = 0
  const kept = keys.slice(WRITES / 2 + 50)
  for (const key of keys) if (!kept.includes(key)) large.node.cache.execute(deleteOf(key), () => deleted++)
  run.clock.advance(1000)
  assert.is(deleted, WRITES - kept.length)
  run.untilAgreed(400_000)
  for (const key of kept) assert.ok(has(small, key), key)
  run.close()
})

test('full members become ready after all have restarted, although some replicas do not fit', () => {
  const run = cluster({ nodes: 3, seed: 1, node: { evictionPolicy: 'noeviction', maxMemoryBytes: 4 * MIB } })
  run.watcher = new Disks(1)
  run.startAll()
  run.untilReady()
  const names = [...run.instances.keys()]
  const stored: string[] = []
  // All primaries write at once, before they learn what the others send to their replicas.
  for (let i = 0; i < 1500; i++) {
    const primary = [...run.instances.values()].find((one) => isPrimary(one, `key-${i}`)) as Instance
    set(primary, `key-${i}`, VALUE.slice(0, 6000), (error) => error ?? stored.push(`key-${i}`))
  }
  run.clock.advance(10_000)
  assert.ok([...run.instances.values()].every(({ node }) => node.internals.store.freeBytes < 0))
  for (const name of names) run.kill(name)
  for (const name of names) run.start(name)
  run.untilReady()
  let found = 0
  for (const key of stored) get(run.instance('jackdaw-1'), key, (_error, value) => value && found++)
  run.clock.advance(5000)
  assert.is(found, stored.length)
  run.close()
})

test.run()
