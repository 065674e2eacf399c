/** Transactions in a cluster whose members are full and may not evict. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Op } from '../../src/cache/operation.ts'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { type Cluster, cluster, type Instance } from '../support/cluster.ts'
import { ask, askTransaction, deleteOf, operationOf, setOf } from '../support/operations.ts'

const test = suite('simulation: atomic units')

const LONG = 'x'.repeat(100_000)

/** Two members of 4 MiB. */
function pair(replicas: number): [Cluster, Instance, Instance] {
  const node = { evictionPolicy: 'noeviction', maxMemoryBytes: 4 * 1024 * 1024 } as const
  const run = cluster({ nodes: 2, seed: 1, replicas, node })
  run.startAll()
  run.untilAgreed()
  run.runUntil(
    () => run.instances.values().every((one) => one.node.stats().replication.primarySlots > 50),
    60_000,
    'slots',
  )
  run.clock.advance(10_000)
  return [run, run.instance('jackdaw-0'), run.instance('jackdaw-1')]
}

/** A hash tag of a slot of this member. */
function tagAt({ node }: Instance): string {
  for (let i = 0; ; i++) if (node.internals.replication.isPrimary(slotOf(Buffer.from(`${i}`)))) return `{${i}}`
}

function fill(run: Cluster, instance: Instance): void {
  const tag = tagAt(instance)
  let i = 0
  for (const bytes of [1000, 1])
    while (ask(instance.node.cache, setOf(tag + i, 'f'.repeat(bytes))).state === 'done') i++
  run.clock.advance(100)
}

function lengthAt({ node }: Instance, key: string): number {
  const found = new Entry()
  return node.internals.store.peek(Buffer.from(key), 0, key.length, found) ? found.valueEnd - found.valueStart : 0
}

test('a transaction over two primaries writes nothing if it needs more memory at a full one', () => {
  const [run, full, free] = pair(0)
  const [here, there] = [`${tagAt(full)}key`, `${tagAt(free)}key`]
  ask(full.node.cache, setOf(here, 'old'))
  ask(free.node.cache, setOf(there, LONG))
  fill(run, full)
  // Takes the last bytes.
  askTransaction(full.node.cache, [setOf(here, 'old'), setOf(`${here}-2`, LONG)])
  for (const { node } of [full, free]) {
    for (const list of [[operationOf(Op.Rename, there, here)], [setOf(there, 'new'), setOf(here, LONG)]]) {
      const asked = askTransaction(node.cache, list)
      run.clock.advance(100)
      assert.equal([asked.state, lengthAt(full, here), lengthAt(free, there)], ['OUT_OF_MEMORY', 3, LONG.length])
    }
  }
  const away = askTransaction(free.node.cache, [operationOf(Op.Rename, here, there)])
  run.clock.advance(100)
  assert.equal([away.state, lengthAt(full, here), lengthAt(free, there)], ['done', 0, 3])
  run.close()
})

test('a transaction that exceeds the limit at its primary does so at the replica, and survives a crash', () => {
  const [run, primary, replica] = pair(1)
  const tag = tagAt(primary)
  fill(run, primary)
  for (let i = 0; i < 20; i++) ask(primary.node.cache, deleteOf(tag + i))
  run.untilAgreed(400_000)
  assert.is(ask(primary.node.cache, setOf(`${tag}taken`, LONG)).state, 'OUT_OF_MEMORY')
  askTransaction(primary.node.cache, [deleteOf(`${tag}20`), setOf(`${tag}taken`, LONG)])
  run.clock.advance(50)
  run.kill(primary.name)
  run.runUntil(() => replica.node.internals.replication.executes(slotOf(Buffer.from(tag))), 60_000, 'the failover')
  assert.equal([lengthAt(replica, `${tag}20`), lengthAt(replica, `${tag}taken`)], [0, LONG.length])
  run.close()
})

test.run()
