/** Atomic requests whose keys are in one slot of another member. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Op } from '../../../src/cache/operation.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { ask, getOf, operationOf } from '../../support/operations.ts'
import { CacheCluster, NAMES } from '../cache-cluster.ts'

const test = suite('cache/remote/atomic-requests')

/** A member that does not own the key. */
function strangerTo(cluster: CacheCluster, key: string): string {
  return cluster.ownerOf(key).name === 'a' ? 'b' : 'a'
}

/**
 * Every member appends the request and its own name to the first key, and returns the new length.
 */
function handleAll(cluster: CacheCluster): void {
  for (const name of NAMES) {
    cluster.cache(name).handleAtomic((request, [key], execute) => {
      const outcome = execute(operationOf(Op.Append, String(key), `${request}@${name}`))
      return Buffer.from(String(outcome.length))
    })
  }
}

function append(cluster: CacheCluster, by: string, key: string, ack: AckMode = AckMode.Local): (string | undefined)[] {
  const events: (string | undefined)[] = []
  cluster.cache(by).atomically({
    keys: [Buffer.from(key)],
    stores: true,
    ack,
    requester: null,
    origin: '',
    run: () => void events.push('run here'),
    encode: () => Buffer.from('text'),
    onResult: (result) => events.push(String(result)),
    done: (error) => events.push(error?.code ?? 'done'),
  })
  return events
}

test('the primary of the slot executes the request, and no slot is locked', () => {
  const cluster = new CacheCluster()
  handleAll(cluster)
  const [by, owner] = [strangerTo(cluster, 'key'), cluster.ownerOf('key').name]
  const events = append(cluster, by, 'key')
  cluster.clock.advance(20)
  assert.equal(events, ['6', 'done'])
  assert.equal(cluster.network.log, [`${by}>${owner} 34`])
  assert.is(ask(cluster.cache(owner), getOf('key')).told?.entry?.value, `text@${owner}`)
})

test('if the result is lost, the request may have been executed', () => {
  const cluster = new CacheCluster()
  handleAll(cluster)
  cluster.network.failing.set(cluster.ownerOf('key').name, 'answer lost')
  const events = append(cluster, strangerTo(cluster, 'key'), 'key')
  cluster.clock.advance(20)
  assert.equal(events, ['OUTCOME_UNKNOWN'])
})

test('the request waits until its slot has a primary', () => {
  const cluster = new CacheCluster()
  handleAll(cluster)
  const by = strangerTo(cluster, 'key')
  const slot = slotOf(Buffer.from('key'))
  const owner = cluster.owners[slot] as string
  cluster.owners[slot] = null
  cluster.settle()
  const events = append(cluster, by, 'key')
  cluster.clock.advance(1000)
  assert.equal(events, [])
  cluster.owners[slot] = owner
  cluster.settle()
  cluster.clock.advance(100)
  assert.equal(events, ['6', 'done'])
})

test('without replicas, a request that asks for acknowledgements is not executed', () => {
  const cluster = new CacheCluster()
  handleAll(cluster)
  const events = append(cluster, strangerTo(cluster, 'key'), 'key', AckMode.All)
  cluster.clock.advance(20)
  assert.equal(events, ['NO_REPLICAS'])
})

test.run()
