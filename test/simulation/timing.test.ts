/** Where the time of a request goes, on a network on which each message takes 10 ms. */
import '../support/few-slots.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Cache } from '../../src/cache/cache.ts'
import { AckMode } from '../../src/cache/operation.ts'
import { Timing } from '../../src/model/timing.ts'
import { cluster } from '../support/cluster.ts'
import { getOf, setOf, setRequestOf } from '../support/operations.ts'

const test = suite('simulation: timing')
const run = cluster({ nodes: 3, seed: 1, network: { minDelayMs: 10, maxDelayMs: 10, loss: 0 } })
const ack = AckMode.Replica
let near = ''
let far = ''

function measure(request: (cache: Cache, timing: Timing, done: () => void) => void): Timing {
  const { clock, node } = run.instance('jackdaw-0')
  const timing = new Timing(clock).start()
  const startedMs = clock.now()
  let tookMs = -1
  request(node.cache, timing, () => {
    timing.update()
    tookMs = clock.now() - startedMs
  })
  run.runUntil(() => tookMs >= 0, 10_000, 'the answer')
  assert.ok(Math.abs(timing.durationMs - tookMs) < 0.001, 'the phases add up to the duration')
  return timing
}

/** Queue, forward, execute and replicate in whole ms. */
function phases(request: Parameters<typeof measure>[0]): number[] {
  const { queueMs, forwardMs, executeMs, replicateMs } = measure(request)
  return [queueMs, forwardMs, executeMs, replicateMs].map(Math.round)
}

function keyForwardedTo(member: string): string {
  const key = [...'abcdefghijklmnopqrstuvwxyz'].find(
    (key) => measure((cache, timing, done) => cache.execute(getOf(key, { timing }), done)).forwardedTo === member,
  )
  assert.ok(key)
  return key
}

test.before(() => {
  run.startAll()
  run.untilReady()
  run.clock.advance(8000)
  near = keyForwardedTo('')
  far = keyForwardedTo('jackdaw-1')
})
test.after(() => run.close())

test('a request in a batch spends the round trip in forward', () => {
  assert.equal(
    phases((cache, timing, done) => cache.execute(getOf(far, { timing }), done)),
    [0, 20, 0, 0],
  )
})

test('the wait for a replica is replicate, here and at another primary', () => {
  assert.equal(
    phases((cache, timing, done) => cache.execute(setOf(near, 'v', { ack, timing }), done)),
    [0, 0, 0, 20],
  )
  assert.equal(
    phases((cache, timing, done) => cache.execute(setOf(far, 'v', { ack, timing }), done)),
    [0, 20, 0, 20],
  )
  assert.equal(
    phases((cache, timing, done) => cache.transact([setOf(far, 'v', { ack, timing })], () => {}, done)),
    [0, 20, 0, 20],
  )
})

test('the primary reports the phases of a function', () => {
  run.instance('jackdaw-1').node.cache.handleAtomic((request, _keys, execute) => {
    execute(setOf(far, 'v'))
    return request
  })
  const request = {
    keys: [Buffer.from(far)],
    requester: null,
    origin: '',
    stores: true,
    run: () => {},
    encode: () => Buffer.of(),
    onResult: () => {},
  }
  assert.equal(
    phases((cache, timing, done) => cache.atomically({ ...request, ack, timing, done })),
    [0, 20, 0, 20],
  )
})

test('the reports of parallel writes overlap, and count once', () => {
  const keys = Array.from({ length: 5 }, (_, i) => Buffer.from(`{${far}}${i}`))
  const writes = keys.map((key) => ({ ...setRequestOf(key), ack }))
  assert.equal(
    phases((cache, timing, done) => cache.setMany(writes, done, timing)),
    [0, 20, 0, 20],
  )
})

test('the wait for locks is queue', () => {
  const { queueMs, forwardMs, waitedFor } = measure((cache, timing, done) =>
    cache.transact([setOf(near, 'v', { timing }), setOf(far, 'v')], () => {}, done),
  )
  assert.equal([Math.round(queueMs), Math.round(forwardMs), waitedFor], [20, 20, 'lock'])
})

test('another primary reports what a request has waited for', () => {
  const { waitedFor } = measure((cache, timing, done) => {
    cache.transact(
      [getOf(near), setOf(far, 'v')],
      () => {},
      () => {},
    )
    // The transaction asks for its locks at the end of this turn.
    run.clock.soon(() => cache.execute(setOf(far, 'v', { ack, timing }), done))
  })
  assert.is(waitedFor, 'lock')
})

test('the wait for a failover is queue', () => {
  run.kill('jackdaw-1')
  const { queueMs, durationMs, waitedFor } = measure((cache, timing, done) =>
    cache.execute(getOf(far, { timing }), done),
  )
  assert.ok(queueMs > 0.7 * durationMs, `${queueMs} of ${durationMs} ms`)
  assert.is(waitedFor, 'primary')
})

test.run()
