/** The executor: acknowledgements of operations, for local and forwarded requests. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AckMode, Condition, Flag, Op } from '../../../src/cache/operation.ts'
import { deleteOf, getOf, operationOf, setOf } from '../../support/operations.ts'
import { type Member, SLOT, TIMEOUT_MS, type Trio, term, trio } from '../trio.ts'

const test = suite('executor')

const REPLICA = { ack: AckMode.Replica } as const

/** The slot of `k` has a replica. */
function followed(): Trio {
  const members = trio()
  members.b.replicas.set(SLOT, 1)
  return members
}

function confirm(member: Member, confirmed: boolean): void {
  const awaited = member.awaited.shift()
  assert.ok(awaited)
  awaited.done(confirmed)
}

test('in a minority partition, a write of another member is rejected', () => {
  const { a, b, clock } = trio()
  b.put('k', 'old')
  b.refusesWrites = true
  const write = a.set('k', 'new')
  const both = a.transact([getOf('k'), setOf('k', 'new')])
  clock.advance(10)
  assert.equal([write.outcome, both.state, both.told.size], ['PARTITIONED', 'PARTITIONED', 0])
  assert.equal(b.written, [])
})

for (const [name, ack] of [
  ['replica', AckMode.Replica],
  ['all', AckMode.All],
] as const) {
  test(`ack=${name} without a replica is rejected before the write`, () => {
    const { b } = trio()
    b.put('k', 'old')
    for (const code of [Op.Set, Op.Delete, Op.Increment]) {
      assert.equal(b.run(code, 'k', '1', { ack }), { outcome: 'NO_REPLICAS', times: 1 })
    }
    assert.equal(b.written, [])
    assert.is(b.get('k').outcome, 'hit old')
  })

  test(`ack=${name} is answered after the requested acknowledgements`, () => {
    const { b } = followed()
    const set = b.run(Op.Set, 'k', 'v', { ack })
    assert.equal(set, { outcome: 'pending', times: 0 })
    assert.is(b.get('k').outcome, 'hit v', 'the value is stored and readable anyway')
    assert.is(b.awaited.length, 1)
    assert.is(b.awaited[0]?.slot, SLOT)
    assert.is(b.awaited[0]?.all, ack === AckMode.All)
    confirm(b, true)
    assert.equal(set, { outcome: 'new', times: 1 })
  })
}

test('ack=local does not wait for replicas', () => {
  const { b } = trio()
  assert.is(b.run(Op.Set, 'k', 'v', { ack: AckMode.Local }).outcome, 'new')
  assert.is(b.awaited.length, 0)
})

test('a read does not wait for replicas', () => {
  const { b } = trio()
  b.put('k', 'v')
  assert.is(b.run(Op.Get, 'k', '', REPLICA).outcome, 'hit v')
  assert.is(b.awaited.length, 0)
})

test('a write without acknowledgement is stored, and the error says so', () => {
  const { b } = followed()
  const set = b.run(Op.Set, 'k', 'v', REPLICA)
  confirm(b, false)
  assert.equal(set, { outcome: 'NOT_CONFIRMED', times: 1 })
  assert.is(b.get('k').outcome, 'hit v')
})

test('a returned value stays valid while the write waits for replicas', () => {
  const { b } = followed()
  b.put('k', 'old')
  const set = b.run(Op.Set, 'k', 'new', { ...REPLICA, flags: Flag.WantOld })
  for (let i = 0; i < 50; i++) b.set(`other-${i}`, 'something else')
  confirm(b, true)
  assert.is(set.outcome, 'hit old')
})

test('a failed operation is answered immediately', () => {
  const { b } = followed()
  b.put('k', 'no number')
  assert.is(b.run(Op.Increment, 'k', '1', REPLICA).outcome, 'NOT_AN_INTEGER')
  assert.is(b.awaited.length, 0)
})

test('a write without effect also waits, because it may repeat a write without acknowledgement', () => {
  const { b } = followed()
  b.put('k', 'v')
  const first = b.run(Op.Delete, 'k', '', REPLICA)
  const second = b.run(Op.Delete, 'k', '', REPLICA)
  const unmet = b.run(Op.Set, 'k', 'w', { ...REPLICA, condition: Condition.IfAbsent })
  const taken = b.run(Op.Set, 'k', 'x', { ...REPLICA, condition: Condition.IfAbsent })
  assert.is(b.awaited.length, 4)
  for (let i = 0; i < 4; i++) confirm(b, i !== 1)
  assert.equal(
    [first, second, unmet, taken].map(({ outcome }) => outcome),
    ['existed', 'TRY_AGAIN', 'new', 'existed'],
  )
})

test('a write that changes nothing sends a no-op, and fails with TRY_AGAIN if no replica acknowledges it', () => {
  const { b } = followed()
  const nothing = b.run(Op.Delete, 'k', '', REPLICA)
  const transaction = b.transact([deleteOf('k', REPLICA), getOf('k')])
  assert.is(b.noOps.length, 2)
  confirm(b, false)
  confirm(b, false)
  assert.equal([nothing.outcome, transaction.state], ['TRY_AGAIN', 'TRY_AGAIN'])
  // The acknowledgement of a write confirms as much.
  const written = b.run(Op.Set, 'k', 'v', REPLICA)
  const both = b.transact([deleteOf('{k}none', REPLICA), deleteOf('k', REPLICA)])
  assert.is(b.noOps.length, 2)
  confirm(b, true)
  confirm(b, true)
  assert.equal([written.outcome, both.state], ['new', 'done'])
})

test('a transaction waits once, for the strongest acknowledgement of its writes', () => {
  const { b } = followed()
  const all = b.transact([
    setOf('k', '1'),
    setOf('k', '2', REPLICA),
    deleteOf('k', { ack: AckMode.All }),
    setOf('k', '3'),
    getOf('k'),
  ])
  assert.is(all.state, 'pending')
  assert.is(b.awaited.length, 1)
  assert.is(b.awaited[0]?.all, true)
  confirm(b, true)
  assert.is(all.state, 'done')
  assert.is(all.told.size, 5)
  const one = b.transact([setOf('k', '4', REPLICA), getOf('k', { ack: AckMode.All })])
  assert.is(b.awaited[0]?.all, false, 'a read asks for nothing')
  confirm(b, false)
  assert.is(one.state, 'NOT_CONFIRMED')
  assert.is(b.get('k').outcome, 'hit 4')
})

test('a transaction without a replica is rejected, unless it only reads', () => {
  const { b } = trio()
  const refused = b.transact([setOf('k', '1'), setOf('k', '2', REPLICA)])
  assert.equal([refused.state, refused.told.size], ['NO_REPLICAS', 0])
  assert.equal(b.written, [])
  assert.is(b.transact([getOf('k', REPLICA)]).state, 'done')
})

test('a transaction with a failed condition waits for a replica, even if it has written nothing', () => {
  const { b } = followed()
  b.put('k', 'taken')
  const demand = (left: number) => operationOf(Op.Require, 'k', '', { condition: Condition.IfAbsent, skipCount: left })
  const nothing = b.transact([demand(1), setOf('k', '1', REPLICA)])
  assert.is(nothing.state, 'pending')
  confirm(b, true)
  assert.is(nothing.state, 'done')
  const something = b.transact([demand(1), setOf('k', '1', REPLICA), setOf('k', '2', REPLICA)])
  assert.is(something.state, 'pending')
  confirm(b, true)
  assert.is(something.state, 'done')
})

test('the primary of a forwarded write waits for less time than the forwarding member', () => {
  const { a, b, clock, network } = followed()
  const set = a.run(Op.Set, 'k', 'v', REPLICA)
  clock.advance(10)
  assert.is(set.outcome, 'pending')
  assert.is(a.awaited.length, 0)
  const { timeoutMs = 0, all } = b.awaited[0] ?? {}
  assert.is(all, false)
  assert.ok(timeoutMs > TIMEOUT_MS / 4 && timeoutMs < TIMEOUT_MS / 2, `${timeoutMs} ms`)
  confirm(b, true)
  clock.advance(10)
  assert.equal(set, { outcome: 'new', times: 1 })
  const every = a.run(Op.Set, 'k', 'v', { ack: AckMode.All })
  clock.advance(10)
  assert.is(b.awaited[0]?.all, true)
  confirm(b, true)
  clock.advance(10)
  assert.is(every.outcome, 'existed')
  assert.is(network.log.length, 2)
})

test('missing replicas and missing acknowledgements at the primary are returned, and the write is not repeated', () => {
  const { a, b, clock, network } = followed()
  const unconfirmed = [a.run(Op.Set, 'k', 'v', REPLICA), a.run(Op.Increment, 'k', '1', REPLICA)]
  const transaction = a.transact([setOf('k', '1', REPLICA), setOf('k', '2')])
  clock.advance(10)
  assert.is(b.awaited.length, 2, 'the increment failed by itself')
  confirm(b, false)
  confirm(b, false)
  b.replicas.clear()
  const refused = a.run(Op.Set, 'k', 'w', REPLICA)
  clock.advance(TIMEOUT_MS + 100)
  assert.equal(
    [...unconfirmed.map(({ outcome }) => outcome), transaction.state],
    ['NOT_CONFIRMED', 'NOT_AN_INTEGER', 'NOT_CONFIRMED'],
  )
  assert.equal(refused, { outcome: 'NO_REPLICAS', times: 1 })
  assert.is(network.log.length, 4)
  assert.equal([a.counters.retriedTotal, a.counters.timedOutTotal], [0, 0])
  assert.is(b.get('k').outcome, 'hit 2')
})

test('a write with a lost response never fails as rejected, wherever it is retried', () => {
  for (const where of ['there', 'here'] as const) {
    const { a, b, clock, network } = followed()
    network.failing.set('b', 'answer lost')
    const set = a.run(Op.Set, 'k', 'v', REPLICA)
    const transaction = a.transact([setOf('k', 'v', REPLICA)])
    clock.advance(5)
    for (const { done } of b.awaited.splice(0)) done(true)
    clock.advance(1)
    network.failing.clear()
    b.replicas.clear()
    if (where === 'here') a.routes.set(SLOT, 'here')
    clock.advance(200)
    assert.equal(set, { outcome: 'OUTCOME_UNKNOWN', times: 1 }, where)
    assert.is(transaction.state, 'OUTCOME_UNKNOWN')
    assert.is(b.get('k').outcome, 'hit v', 'for it was executed')
  }
})

test('a write that moved to another primary may fail there because of missing replicas', () => {
  const { a, b, c, clock } = followed()
  b.routes.set(SLOT, 'c')
  b.terms.set(SLOT, term('c', 50))
  a.terms.set(SLOT, term('b', 40))
  c.otherwise = 'here'
  const set = a.run(Op.Set, 'k', 'v', REPLICA)
  clock.advance(200)
  assert.equal(set, { outcome: 'NO_REPLICAS', times: 1 })
})

test('a write counts after a deposition only if it was acknowledged', () => {
  for (const code of [Op.Set, Op.Delete]) {
    for (const isConfirmed of [true, false]) {
      const { b } = followed()
      b.run(code, 'k', '', REPLICA)
      assert.equal(b.logged, [])
      confirm(b, isConfirmed)
      assert.equal(b.logged, isConfirmed ? ['k'] : [])
    }
    const { b } = trio()
    b.run(code, 'k', '', { ack: AckMode.Local })
    assert.equal(b.logged, ['k'])
  }
})

test.run()
