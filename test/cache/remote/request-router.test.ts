/**
 * The request router: local, forwarded, rejected, waiting, repeated and failed requests. Each one
 * is answered exactly once.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, ExpiryMode, Op } from '../../../src/cache/operation.ts'
import { LONG_TURN_MS, QUEUE_RETRY_MS } from '../../../src/cache/options.ts'
import { encodeRequest, ResponseStatus } from '../../../src/cache/remote/operation-messages.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { buffers } from '../../../src/lib/buffer-pool.ts'
import { ByteReader } from '../../../src/lib/bytes.ts'
import { ValueKind } from '../../../src/model/entry.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { Timing, type WaitReason } from '../../../src/model/timing.ts'
import { decodeTerm } from '../../../src/placement/index.ts'
import type { PeerIdentity } from '../../../src/transport/links.ts'
import { getOf, operationOf } from '../../support/operations.ts'
import { type Member, MIB, SLOT, TIMEOUT_MS, term, trio } from '../trio.ts'

const test = suite('request router')

test('a local operation is executed synchronously', () => {
  const { b, network } = trio()
  assert.equal(b.set('k', 'v'), { outcome: 'new', times: 1 })
  assert.equal(b.get('k'), { outcome: 'hit v', times: 1 })
  assert.equal(b.run(Op.Delete, 'k'), { outcome: 'existed', times: 1 })
  assert.equal(b.get('k'), { outcome: 'miss', times: 1 })
  assert.equal(network.log, [])
})

test('a write that a new replica cannot take waits alone, and fails without an effect', () => {
  const { b, clock } = trio()
  b.needsNewCopy = () => true
  b.newCopiesTake = (_slot, keys) => !keys.map(String).includes('{k}large')
  const large = b.run(Op.Append, '{k}large', 'v', { ack: AckMode.Replica })
  assert.is(b.set('k', 'v').outcome, 'new')
  clock.advance(TIMEOUT_MS - 1)
  assert.is(large.outcome, 'pending')
  clock.advance(100)
  assert.equal([large, b.get('{k}large').outcome], [{ outcome: 'TRY_AGAIN', times: 1 }, 'miss'])
})

test('an operation for another primary is executed there', () => {
  const { a, b, clock, network } = trio()
  const set = a.set('k', 'v')
  assert.is(set.outcome, 'pending')
  clock.advance(10)
  assert.equal(set, { outcome: 'new', times: 1 })
  const [again, hit, miss] = [a.set('k', 'w'), a.get('k'), a.get('other')]
  clock.advance(10)
  assert.equal([again.outcome, hit.outcome, miss.outcome], ['existed', 'hit w', 'miss'])
  const removed = a.run(Op.Delete, 'k')
  clock.advance(10)
  const gone = a.run(Op.Delete, 'k')
  clock.advance(10)
  assert.equal([removed.outcome, gone.outcome], ['existed', 'new'])
  assert.is(a.store.stats().entries, 0)
  assert.is(b.store.stats().tombstones, 1)
  assert.ok(network.log.every((line) => line === `a>b ${CallKind.OPERATION}`))
  assert.is(a.counters.forwardedTotal, 6)
})

test('the type and the TTL are forwarded, and the expiry is by the clock of the primary', () => {
  const { a, b, clock } = trio()
  a.run(Op.Set, 'k', '{"n":1}', { kind: ValueKind.Json, expiry: ExpiryMode.In, expiryMs: 1000 })
  clock.advance(10)
  assert.is(b.written[0]?.expiresAtMs, b.hybrid.physicalMs() - 9 + 1000)
  assert.is(b.written[0]?.writer, 'b')
  const hit = a.get('k')
  clock.advance(10)
  assert.is(hit.outcome, 'hit {"n":1}')
})

test('an error of the primary is returned, and the operation is not repeated', () => {
  const { a, clock, network } = trio({ maxMemoryBytes: 2000, evictionPolicy: 'noeviction' })
  const full = a.set('k', 'v'.repeat(3000))
  const unknown = a.run(99 as Op, 'k')
  clock.advance(TIMEOUT_MS + 100)
  assert.equal(full, { outcome: 'OUT_OF_MEMORY', times: 1 })
  assert.equal(unknown, { outcome: 'INTERNAL', times: 1 })
  assert.is(network.log.length, 2)
})

test('an unknown operation is an error', () => {
  assert.equal(trio().b.run(99 as Op, 'k'), { outcome: 'INTERNAL', times: 1 })
})

test('after a rejection with a higher term, the operation is sent to the new primary', () => {
  const { a, b, c, clock, network } = trio()
  b.routes.set(SLOT, 'c')
  b.terms.set(SLOT, term('c', 50))
  a.terms.set(SLOT, term('b', 40))
  c.otherwise = 'here'
  const set = a.set('k', 'v')
  clock.advance(100)
  assert.equal(set, { outcome: 'new', times: 1 })
  assert.equal(a.adopted, [{ term: term('c', 50), slots: [SLOT] }])
  assert.equal(network.log, [`a>b ${CallKind.OPERATION}`, `a>c ${CallKind.OPERATION}`])
  assert.is(b.counters.refusedTotal, 1)
  assert.is(b.store.stats().entries, 0)
  assert.is(c.store.stats().entries, 1)
})

test('a member never forwards an operation of another member', () => {
  const { a, b, clock, network } = trio()
  b.routes.set(SLOT, 'c')
  a.get('k')
  clock.advance(10)
  assert.not(network.log.some((line) => line.startsWith('b>')))
})

test('a rejection has the known term, or none', () => {
  const { a, b, clock } = trio()
  const answers: Buffer[] = []
  const ask = (key: string): void => {
    const body = encodeRequest(CallKind.OPERATION, [getOf(key)], slotOf(Buffer.from(key)), 1000)
    a.call('b', CallKind.OPERATION, body, 1000, (_failure, answer) => answers.push(answer as Buffer))
    clock.advance(10)
  }
  b.otherwise = 'c'
  b.terms.set(SLOT, term('c', 50))
  ask('k')
  ask('other')
  const first = new ByteReader(answers[0] as Buffer)
  assert.equal([first.u8(), first.u8()], [ResponseStatus.Refused, 1])
  assert.equal(decodeTerm(first), term('c', 50))
  assert.equal(answers[1], Buffer.from([ResponseStatus.Refused, 0]))
})

test('an operation at the new owner waits for the transfer record, and is rejected if the transfer is cancelled', () => {
  const { a, b, clock, network } = trio()
  b.routes.set(SLOT, 'c')
  b.terms.set(SLOT, term('c', 50))
  b.importing.add(SLOT)
  const [served, refused] = [a.set('k', '1'), a.set('k', '2')]
  clock.advance(200)
  assert.equal([served.outcome, refused.outcome], ['pending', 'pending'])
  assert.equal(network.log, [`a>b ${CallKind.OPERATION}`, `a>b ${CallKind.OPERATION}`], 'the request is not sent again')
  assert.is(b.counters.refusedTotal, 0)
  b.importing.delete(SLOT)
  clock.advance(50)
  assert.equal(a.adopted[0], { term: term('c', 50), slots: [SLOT] })
  assert.is(b.store.stats().entries, 0)
})

test('an operation at the new owner is executed when the transfer record arrives', () => {
  const { a, b, clock } = trio()
  b.routes.set(SLOT, 'c')
  b.importing.add(SLOT)
  const set = a.set('k', 'v')
  clock.advance(200)
  b.routes.set(SLOT, 'here')
  b.importing.delete(SLOT)
  b.router.retryQueued()
  clock.advance(5)
  assert.equal(set, { outcome: 'new', times: 1 })
})

test('two members that refer to each other are asked with delays until the time limit', () => {
  const { a, b, clock, network } = trio()
  b.otherwise = 'c'
  const asked = a.set('k', 'v')
  clock.advance(TIMEOUT_MS + 100)
  assert.equal(asked, { outcome: 'TRY_AGAIN', times: 1 })
  assert.ok(network.log.length > 10 && network.log.length < 400, `${network.log.length} calls`)
  assert.is(b.store.stats().entries, 0)
  assert.is(a.counters.timedOutTotal, 1)
})

test('an operation for a slot without a primary waits, and continues when routes change', () => {
  const { a, clock, network } = trio()
  a.routes.set(SLOT, null)
  const [set, other] = [a.set('k', 'v'), a.get('other')]
  clock.advance(1000)
  assert.is(set.outcome, 'pending')
  assert.is(other.outcome, 'miss', 'other requests do not wait')
  assert.is(a.counters.queued, 1)
  network.log.length = 0
  a.routes.set(SLOT, 'b')
  a.router.retryQueued()
  assert.equal(network.log, [`a>b ${CallKind.OPERATION}`], 'at once')
  clock.advance(10)
  assert.equal(set, { outcome: 'new', times: 1 })
  assert.is(a.counters.queued, 0)
})

test('a waiting operation is executed here when this member becomes the primary', () => {
  const { a, clock } = trio()
  a.routes.set(SLOT, null)
  const set = a.set('k', 'v')
  clock.advance(500)
  a.routes.set(SLOT, 'here')
  a.router.retryQueued()
  assert.equal(set, { outcome: 'new', times: 1 })
  assert.is(a.store.stats().entries, 1)
})

test('a write that has waited for a failover still gets the whole time for its confirmation', () => {
  for (const route of ['here', 'b']) {
    const { a, b, clock } = trio()
    a.routes.set(SLOT, null)
    for (const member of [a, b]) member.replicas.set(SLOT, 1)
    const append = a.run(Op.Append, 'k', 'v', { ack: AckMode.Replica })
    clock.advance(TIMEOUT_MS - 100)
    a.routes.set(SLOT, route)
    clock.advance(TIMEOUT_MS / 4)
    const [wait] = (route === 'here' ? a : b).awaited
    assert.is(wait?.timeoutMs, (route === 'here' ? 0.8 : 0.4) * TIMEOUT_MS)
    wait?.done(true)
    clock.advance(10)
    assert.equal(append, { outcome: 'new', times: 1 })
  }
})

test('waiting operations are executed in order', () => {
  const { a, clock } = trio()
  a.routes.set(SLOT, null)
  for (const value of ['1', '2', '3']) a.set('k', value)
  clock.advance(100)
  a.routes.set(SLOT, 'here')
  a.router.retryQueued()
  assert.is(a.get('k').outcome, 'hit 3')
})

test('waiting operations are retried regularly, without a change of routes', () => {
  const { a, clock } = trio()
  a.routes.set(SLOT, null)
  const set = a.set('k', 'v')
  clock.advance(200)
  a.routes.set(SLOT, 'b')
  clock.advance(50)
  assert.is(set.outcome, 'new')
})

test('an operation that reaches its time limit fails with TRY_AGAIN and was not executed', () => {
  const { a, b, clock } = trio()
  a.routes.set(SLOT, null)
  const set = a.set('k', 'v')
  clock.advance(TIMEOUT_MS - 50)
  assert.is(set.outcome, 'pending')
  clock.advance(100)
  assert.equal(set, { outcome: 'TRY_AGAIN', times: 1 })
  a.routes.set(SLOT, 'b')
  a.router.retryQueued()
  clock.advance(1000)
  assert.is(b.store.stats().entries, 0)
  assert.is(set.times, 1)
})

test('an operation of another member waits for half of the time limit while the primary is doubtful, and is then rejected', () => {
  const { a, b, clock } = trio()
  b.routes.set(SLOT, null)
  const early = a.set('k', 'v')
  clock.advance(1000)
  assert.is(early.outcome, 'pending')
  b.routes.set(SLOT, 'here')
  b.router.retryQueued()
  clock.advance(10)
  assert.equal(early, { outcome: 'new', times: 1 })
  b.routes.set(SLOT, null)
  const late = a.get('k')
  clock.advance(TIMEOUT_MS / 2 - 100)
  assert.is(a.counters.queuedTotal, 0)
  clock.advance(300)
  assert.ok(a.counters.queuedTotal > 0, 'refused')
  b.routes.set(SLOT, 'here')
  b.router.retryQueued()
  clock.advance(100)
  assert.equal(late, { outcome: 'hit v', times: 1 })
})

test('if 20,000 operations wait, those of other members are refused, but not those of clients', () => {
  const { a, clock } = trio()
  a.otherwise = null
  const asked = Array.from({ length: 20_000 }, (_, i) => a.get(`k${i}`))
  assert.ok(asked.every(({ outcome }) => outcome === 'pending'))
  asked.push(a.get('one more'))
  const body = encodeRequest(CallKind.OPERATION, [operationOf(Op.Get, 'k')], slotOf(Buffer.from('k')), TIMEOUT_MS)
  a.handlers.get(CallKind.OPERATION)?.({ name: 'b' } as PeerIdentity, body, () => {})
  assert.is(a.counters.queued, 20_001)
  a.otherwise = 'here'
  a.router.retryQueued()
  assert.ok(asked.every(({ outcome, times }) => outcome === 'miss' && times === 1))
  a.otherwise = null
  assert.is(a.get('now there is room').outcome, 'pending')
  clock.advance(TIMEOUT_MS + 100)
})

test('waiting operations use at most about 64 MiB', () => {
  const { a, clock } = trio()
  a.otherwise = null
  let pending = 0
  for (let i = 0; i < 80; i++) if (a.set(`k${i}`, 'v'.repeat(MIB)).outcome === 'pending') pending++
  assert.ok(pending >= 63 && pending <= 65, `${pending} MiB`)
  assert.is(a.set('small', '').outcome, 'BUSY')
  clock.advance(TIMEOUT_MS + 100)
  assert.is(a.set('small', '').outcome, 'pending', 'the bytes are free again')
  clock.advance(TIMEOUT_MS + 100)
})

for (const failure of ['unreachable', 'busy', 'lost', 'refused'] as const) {
  test(`a call that failed with ${failure} is retried, and answered once`, () => {
    const { a, clock, network } = trio()
    network.failing.set('b', failure)
    const asked = [a.set('k', 'v'), a.get('other')]
    clock.advance(300)
    if (failure === 'unreachable') assert.equal(network.log, [], 'nothing is written down that cannot leave')
    else assert.ok(network.log.length > 4 && network.log.length < 100, `${network.log.length} calls`)
    assert.ok(asked.every(({ outcome }) => outcome === 'pending'))
    network.failing.clear()
    clock.advance(100)
    assert.equal(asked, [
      { outcome: 'new', times: 1 },
      { outcome: 'miss', times: 1 },
    ])
    // A repetition has the same data.
    const { forwardedTotal, retriedTotal } = a.counters
    assert.is(retriedTotal > 0, failure === 'lost' || failure === 'refused')
    assert.is(forwardedTotal - retriedTotal, 2)
  })
}

test('a SET is repeated after a lost response, and the value is stored', () => {
  const { a, b, clock, network } = trio()
  network.failing.set('b', 'answer lost')
  const set = a.set('k', 'v')
  clock.advance(10)
  network.failing.clear()
  clock.advance(100)
  assert.equal(set, { outcome: 'existed', times: 1 })
  assert.is(b.get('k').outcome, 'hit v')
  assert.ok(b.written.length >= 2)
})

test('a write whose responses are lost until the time limit has an unknown outcome', () => {
  for (const code of [Op.Set, Op.Delete]) {
    const { a, b, clock, network } = trio()
    b.put('k', 'old')
    network.failing.set('b', 'answer lost')
    const write = a.run(code, 'k', 'v')
    clock.advance(TIMEOUT_MS + 100)
    assert.ok(b.written.length > 0, 'the request was executed')
    assert.equal(write, { outcome: 'OUTCOME_UNKNOWN', times: 1 })
  }
})

test('a GET with lost responses, or a write that was never sent, fails with TRY_AGAIN', () => {
  const { a, clock, network } = trio()
  network.failing.set('b', 'answer lost')
  const get = a.get('k')
  clock.advance(TIMEOUT_MS + 100)
  network.failing.set('b', 'unreachable')
  const set = a.set('k', 'v')
  clock.advance(TIMEOUT_MS + 100)
  assert.equal([get.outcome, set.outcome], ['TRY_AGAIN', 'TRY_AGAIN'])
})

test('a SET that waits at the primary is not executed after its time limit', () => {
  const { a, b, clock } = trio()
  for (const member of [a, b]) member.routes.set(SLOT, null)
  const set = a.set('k', 'v')
  clock.advance(TIMEOUT_MS - 1000)
  a.routes.set(SLOT, 'b')
  a.router.retryQueued()
  clock.advance(100)
  assert.is(b.counters.queued, 1)
  clock.advance(1400)
  assert.is.not(set.outcome, 'pending')
  b.routes.set(SLOT, 'here')
  b.router.retryQueued()
  clock.advance(100)
  assert.is(b.store.stats().entries, 0)
  assert.is(set.times, 1)
})

test('a GET that cannot be delivered fails in time', () => {
  const { a, clock, network } = trio()
  network.failing.set('b', 'unreachable')
  const get = a.get('k')
  clock.advance(TIMEOUT_MS + 100)
  assert.equal(get, { outcome: 'TRY_AGAIN', times: 1 })
})

test('while a member is unreachable, each slot is retried, not each request', () => {
  const { a, clock, network } = trio()
  network.failing.set('b', 'unreachable')
  const asked = Array.from({ length: 10_000 }, (_, i) => a.set(`{${i % 20}}${i}`, 'v'))
  const { queuedTotal } = a.counters
  a.asked = 0
  clock.advance(2000)
  assert.ok(a.asked > 20 && a.asked < 20 * 101 * 3, `${a.asked} looks in 100 rounds`)
  const stats = a.counters
  assert.equal([stats.queued, stats.queuedTotal, stats.retriedTotal, stats.forwardedTotal], [10_000, queuedTotal, 0, 0])
  network.failing.clear()
  clock.advance(100)
  assert.ok(asked.every(({ outcome, times }) => outcome === 'new' && times === 1))
  assert.is(a.counters.queued, 0)
})

test('a member that is busy is asked once per round, whatever the number of waiting requests', () => {
  const { a, clock, network } = trio()
  a.otherwise = null
  for (let i = 0; i < 1000; i++) a.get(`k${i}`)
  network.failing.set('b', 'busy')
  a.otherwise = 'b'
  clock.advance(1000)
  assert.ok(network.log.length > 20 && network.log.length < 60, `${network.log.length} calls`)
})

test('close answers waiting and later operations, and still executes local ones', () => {
  const { a, b, clock, network } = trio()
  a.routes.set(SLOT, null)
  const queued = a.set('k', 'v')
  const inFlight = a.set('other', 'v')
  a.router.close()
  assert.equal(queued, { outcome: 'TRY_AGAIN', times: 1 })
  assert.equal(a.set('k', 'w'), { outcome: 'TRY_AGAIN', times: 1 })
  clock.advance(10)
  assert.equal(inFlight, { outcome: 'new', times: 1 })
  assert.is(b.store.stats().entries, 1)
  network.failing.set('b', 'unreachable')
  assert.equal(a.get('other'), { outcome: 'TRY_AGAIN', times: 1 })
  clock.advance(TIMEOUT_MS * 2)
  assert.is(queued.times + inFlight.times, 2)
})

test('a large request of another member waits in a buffer of the pool, and returns it', () => {
  const { b, clock } = trio()
  const value = Buffer.alloc(300_000, 'v')
  const body = encodeRequest(
    CallKind.OPERATION,
    [operationOf(Op.Set, 'k', String(value))],
    slotOf(Buffer.from('k')),
    TIMEOUT_MS,
  )
  const pooled = buffers.take(body.length).fill(0)
  buffers.release(pooled)
  b.hasCongestedReplica = true
  b.handlers.get(CallKind.OPERATION)?.({ name: 'a' } as PeerIdentity, body, () => {})
  body.fill(0)
  clock.advance(10)
  assert.ok(buffers.take(body.length) !== pooled, 'reused while the request waits')
  b.hasCongestedReplica = false
  clock.advance(10)
  assert.ok(b.get('k').outcome === `hit ${value}`, 'the request has kept the message')
  assert.ok(buffers.take(body.length) === pooled, 'not returned')
})

test('large requests that wait for the send window follow a new route, and leave the window free', () => {
  const { a, b, c, clock, network } = trio()
  const send = () => ['k', 'l', 'm', 'n'].map((key) => a.set(key, 'v'.repeat(MIB)))
  send()
  a.otherwise = 'c'
  c.otherwise = 'here'
  clock.advance(100)
  assert.equal([b.written.length, c.written.length], [2, 2])
  a.otherwise = 'b'
  send()
  assert.is(network.log.length, 6)
})

test('the wait for the send window is queue time of the requests that do not fit, and only of those', () => {
  const { a, clock } = trio()
  const timings = [MIB, MIB, MIB, 1].map((bytes, i) => {
    const timing = new Timing(clock).start()
    a.run(Op.Set, `key${i}`, 'v'.repeat(bytes), { timing })
    return timing
  })
  clock.advance(10)
  assert.equal(
    timings.map(({ waitedFor, queueMs }) => `${waitedFor} ${queueMs}`),
    [' 0', ' 0', 'send-window 2', ' 0'],
  )
})

const OBSTACLES: [WaitReason, (primary: Member, isOn: boolean) => unknown][] = [
  ['primary', (primary, isOn) => (primary.otherwise = isOn ? null : 'here')],
  ['lock', (primary, isOn) => (isOn ? primary.lockSlots([SLOT]) : primary.unlockSlots([SLOT]))],
  ['write-memory', (primary, isOn) => (primary.hasCongestedReplica = isOn)],
  ['new-replica', (primary, isOn) => (primary.needsNewCopy = () => isOn)],
]

for (const [reason, obstruct] of OBSTACLES) {
  test(`a wait for ${reason} is queue time with that reason, at the primary and through another member`, () => {
    for (const via of ['b', 'a'] as const) {
      const { clock, b, [via]: member } = trio()
      const timing = new Timing(clock).start()
      b.replicas.set(SLOT, 1)
      b.newCopiesTake = () => false
      b.waitForAck = (_slot, _all, _timeoutMs, done) => done(true)
      obstruct(b, true)
      const set = member.run(Op.Set, 'k', 'v'.repeat(MIB), { timing, ack: AckMode.Replica })
      clock.advance(100)
      obstruct(b, false)
      clock.advance(100)
      assert.equal([set.outcome, timing.waitedFor, timing.queueMs >= 99], ['new', reason, true], `through ${via}`)
    }
  })
}

test('after a long request, the other queued ones wait for the next turn, in order', () => {
  const { b, clock } = trio()
  b.otherwise = null
  const sets = ['1', '2', '3'].map((value) => b.set('k', value))
  let turnMs = LONG_TURN_MS
  clock.cachedNow = () => clock.now() - b.written.length * turnMs
  clock.soon = (fn) => void clock.after(1, fn)
  b.otherwise = 'here'
  clock.advance(QUEUE_RETRY_MS)
  assert.equal(
    sets.map(({ outcome }) => outcome),
    ['new', 'pending', 'pending'],
  )
  turnMs = 0
  clock.advance(1)
  assert.is(b.get('k').outcome, 'hit 3')
})

test.run()
