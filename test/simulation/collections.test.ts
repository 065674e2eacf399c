/** Collections in a cluster: replicas get the changes, and not the whole values. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op } from '../../src/cache/operation.ts'
import { ListCommand, SetCommand, writeString } from '../../src/collections/index.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { operationOf } from '../support/operations.ts'

const test = suite('simulation: collections')

const KEY = 'visitors'
const MEMBERS = 100_000

/** Executes a command on the collection, and returns its number. */
function execute(run: Cluster, instance: Instance, code: number, members: readonly string[] = []): number {
  const command = new ByteWriter().u8(code)
  for (const member of members) writeString(command, Buffer.from(member))
  const operation = operationOf(
    code === SetCommand.Length ? Op.ReadCollection : Op.WriteCollection,
    KEY,
    command.view(),
  )
  let count: number | null = null
  instance.clock.run(() =>
    instance.node.cache.execute(operation, (_error, outcome) => {
      count = outcome?.count ?? -1
    }),
  )
  run.runUntil(() => count !== null, 10_000, 'the response')
  return count ?? -1
}

/** Two members that both have a set of `count` members. */
function withSet(count: number): { run: Cluster; primary: Instance; replica: Instance } {
  const run = cluster({ nodes: 2, seed: 1, node: { maxMemoryBytes: 64 * 1024 * 1024 } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  const isPrimary = ({ node }: Instance): boolean => node.internals.replication.isPrimary(slotOf(Buffer.from(KEY)))
  const primary = [...run.instances.values()].find(isPrimary) as Instance
  const replica = [...run.instances.values()].find((instance) => instance !== primary) as Instance
  const members = Array.from({ length: count }, (_, i) => `member:${i}`)
  for (let i = 0; i < count; i += 10_000) execute(run, primary, SetCommand.Add, members.slice(i, i + 10_000))
  run.clock.advance(1000)
  return { run, primary, replica }
}

test('one SADD to a set of 100,000 members sends less than 200 bytes, and the replica has it after a crash', () => {
  const { run, primary, replica } = withSet(MEMBERS)
  const sent: Buffer[] = []
  run.network.tap = (kind, from, _to, bytes) => {
    if (kind === 'message' && from === primary.host && bytes.includes(KEY)) sent.push(bytes)
  }
  assert.is(execute(run, primary, SetCommand.Add, ['member:new']), 1)
  run.clock.advance(1000)
  const { length } = Buffer.concat(sent)
  assert.ok(length > 0 && length < 200, `${length} bytes`)

  run.kill(primary.name)
  assert.is(execute(run, replica, SetCommand.Length), MEMBERS + 1)
  run.close()
})

test('a replica without the previous version gets a snapshot', () => {
  const { run, primary, replica } = withSet(1000)
  const { store } = replica.node.internals
  const [key, stored] = [Buffer.from(KEY), new Entry()]
  assert.ok(store.peek(key, 0, key.length, stored) && store.drop(key, 0, key.length, stored))
  assert.is(execute(run, primary, SetCommand.Add, ['member:new']), 1)
  run.clock.advance(1000)
  assert.is(replica.node.stats().replication.differedTotal, 0, 'the background comparison found it first')
  run.kill(primary.name)
  assert.is(execute(run, replica, SetCommand.Length), 1001)
  run.close()
})

test('a collection that grows in a full store finds its memory cleared, at the primary and the replica', () => {
  const run = cluster({ nodes: 2, seed: 1, node: { maxMemoryBytes: 8 * 1024 * 1024 } })
  run.startAll()
  run.untilReady()
  run.clock.advance(10_000)
  const instances = [...run.instances.values()]
  const primary = instances.find(({ node }) => node.internals.replication.isPrimary(slotOf(Buffer.from(KEY))))
  const push = (bytes: number): number => execute(run, primary as Instance, ListCommand.PushRight, ['x'.repeat(bytes)])
  for (let i = 0; i < 60; i++) push(20_000)
  run.clock.advance(1000)
  const evictedByCopy = instances.map(({ node }) => {
    const { store } = node.internals
    const { ms } = store.highestStamp
    for (let i = 0; store.stats().evictedTotal === 0; i++) {
      const entry = new Entry().setKey(Buffer.from(`${i}`)).setValue(Buffer.alloc(500))
      store.apply(entry.setVersion(ms, 0, 'filler'), ms - 1000)
    }
    const counts: number[] = []
    const apply = store.apply.bind(store)
    let bytes = 0
    store.apply = (entry, ...others) => {
      const before = store.stats().evictedTotal
      const outcome = apply(entry, ...others)
      if (entry.bytes > bytes && bytes > 0) counts.push(store.stats().evictedTotal - before)
      bytes = Math.max(bytes, entry.bytes)
      return outcome
    }
    return counts
  })
  for (let i = 0; i < 60; i++) {
    push(20_000)
    run.clock.advance(200)
  }
  // The first copy may come before any announcement. Without one, a copy evicts 500 entries.
  for (const counts of evictedByCopy) assert.ok(counts.length > 1 && Math.max(...counts.slice(1)) < 100, `${counts}`)
  run.close()
})

test('a full store refuses the growth of a large collection before it is copied', () => {
  const run = cluster({ nodes: 1, seed: 1, node: { maxMemoryBytes: 8 * 1024 * 1024, evictionPolicy: 'noeviction' } })
  run.startAll()
  run.untilReady()
  const [member] = [...run.instances.values()] as [Instance]
  const { store } = member.node.internals
  const push = (): number => execute(run, member, ListCommand.PushRight, ['x'.repeat(20_000)])
  const filler = new Entry().setKey(Buffer.from('filler')).setValue(Buffer.alloc(4 * 1024 * 1024))
  assert.is(store.apply(filler.setVersion(1, 0, 'filler'), 1), 'applied')
  let length = 0
  while (push() > 0) length++
  assert.ok(length > 120, `${length} items`)
  const { apply } = store
  store.apply = () => assert.unreachable('copied') as never
  assert.is(push(), -1)
  store.apply = apply
  store.drop(filler.key, 0, filler.keyEnd, filler)
  assert.is(push(), length + 1)
  run.close()
})

test.run()
