/** Remote requests: which requests may be repeated, transactions, and invalid requests. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DiskWait } from '../../../src/cache/execute/disk-wait.ts'
import { Executor } from '../../../src/cache/execute/executor.ts'
import { OperationRunner } from '../../../src/cache/execute/operation-runner.ts'
import { Condition, ExpiryMode, Flag, Op, type Operation } from '../../../src/cache/operation.ts'
import { encodeRequest, ResponseStatus, readError, writeOutcome } from '../../../src/cache/remote/operation-messages.ts'
import { transactionRequest } from '../../../src/cache/remote/remote-request.ts'
import { CallKind } from '../../../src/generated/peer.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../src/lib/bytes.ts'
import { slotOf } from '../../../src/model/slot.ts'
import { type Change, getOf, operationOf, setOf } from '../../support/operations.ts'
import { type FakeNetwork, gateOf } from '../fakes.ts'
import { MIB, SLOT, TIMEOUT_MS, term, trio } from '../trio.ts'

const test = suite('remote request')

/**
 * Operations that may be repeated after a lost response. The repetition must have no visible
 * effect.
 */
const REPEATED: readonly (readonly [what: string, code: Op, value: string, change: Change])[] = [
  ['a get', Op.Get, '', {}],
  ['a set', Op.Set, 'v', {}],
  ['a set with an expiry', Op.Set, 'v', { expiry: ExpiryMode.In, expiryMs: 1000 }],
]

const NOT_REPEATED: readonly (readonly [what: string, code: Op, value: string, change: Change])[] = [
  ['an increment', Op.Increment, '1', {}],
  ['an increment by a fraction', Op.IncrementFloat, '1', {}],
  ['an append', Op.Append, '1', {}],
  ['an expire', Op.Expire, '', { expiry: ExpiryMode.In, expiryMs: 1000 }],
  ['a set-range', Op.SetRange, 'v', { offset: 2 }],
  ['a copy', Op.Copy, '{k}2', {}],
  ['a set that keeps the expiry', Op.Set, 'v', { expiry: ExpiryMode.Keep }],
  ['a rename', Op.Rename, '{k}2', {}],
  ['a set if absent', Op.Set, 'v', { condition: Condition.IfAbsent }],
  ['a set if present', Op.Set, 'v', { condition: Condition.IfPresent }],
  ['a set if the version is', Op.Set, 'v', { condition: Condition.IfVersion, ms: 1 }],
  ['a set that answers the old value', Op.Set, 'v', { flags: Flag.WantOld }],
  ['a delete that answers the old value', Op.Delete, '', { flags: Flag.WantOld }],
  ['a delete if the version is', Op.Delete, '', { condition: Condition.IfVersion, ms: 1 }],
  ['an expire that answers the entry', Op.Expire, '', { expiry: ExpiryMode.At, expiryMs: 1, flags: Flag.WantOld }],
  ['a copy if absent', Op.Copy, '{k}2', { condition: Condition.IfAbsent }],
]

/** Number of calls of one kind. */
function callsOf(network: FakeNetwork, kind: number): number {
  return network.log.filter((line) => line.endsWith(` ${kind}`)).length
}

for (const [what, code, value, change] of REPEATED) {
  test(`${what} is repeated after a lost response`, () => {
    const { a, b, clock, network } = trio()
    b.put('k', '1')
    network.failing.set('b', 'answer lost')
    const asked = a.run(code, 'k', value, change)
    clock.advance(10)
    assert.is(asked.outcome, 'pending')
    network.failing.clear()
    clock.advance(100)
    assert.is(asked.times, 1)
    assert.ok(callsOf(network, CallKind.OPERATION) >= 2)
    assert.ok(/^(hit|existed|new)/.test(asked.outcome), asked.outcome)
  })
}

for (const [what, code, value, change] of NOT_REPEATED) {
  test(`${what} fails with an unknown outcome after a lost response, and is not repeated`, () => {
    for (const failure of ['answer lost', 'lost'] as const) {
      const { a, b, clock, network } = trio()
      b.put('k', '1')
      network.failing.set('b', failure)
      const asked = a.run(code, 'k', value, change)
      clock.advance(10)
      assert.equal(asked, { outcome: 'OUTCOME_UNKNOWN', times: 1 })
      network.failing.clear()
      clock.advance(TIMEOUT_MS * 2)
      assert.is(asked.times, 1)
      assert.is(callsOf(network, CallKind.OPERATION), 1)
    }
  })

  test(`${what} that was not executed is retried, and executed once`, () => {
    for (const failure of ['unreachable', 'busy', 'refused'] as const) {
      const { a, b, clock, network } = trio()
      b.put('k', '1')
      network.failing.set('b', failure)
      const asked = a.run(code, 'k', value, change)
      clock.advance(300)
      assert.is(asked.outcome, 'pending', failure)
      network.failing.clear()
      clock.advance(100)
      assert.is(asked.times, 1)
      assert.ok(/^(hit|existed|new)/.test(asked.outcome), `${failure}: ${asked.outcome}`)
      if (code === Op.Increment) assert.is(b.get('k').outcome, 'hit 2')
    }
  })
}

test('DELETE is repeated after a lost response, and returns what is certain', () => {
  const removed = (
    failure: 'lost' | 'answer lost',
    meanwhile: (three: ReturnType<typeof trio>) => void = () => {},
  ): string => {
    const three = trio()
    const { a, b, clock, network } = three
    b.put('k', '1')
    network.failing.set('b', failure)
    const asked = a.run(Op.Delete, 'k')
    clock.advance(10)
    assert.is(asked.outcome, 'pending')
    meanwhile(three)
    network.failing.clear()
    clock.advance(100)
    assert.is(asked.times, 1)
    assert.is(b.get('k').outcome, 'miss', 'the key is deleted either way')
    return asked.outcome
  }
  assert.is(removed('lost'), 'existed', 'the first did not arrive')
  assert.is(removed('answer lost'), 'OUTCOME_UNKNOWN', 'the first may have deleted it, or found nothing')
  // The member itself becomes the primary, with all entries.
  const takenOver = removed('answer lost', ({ a }) => {
    a.routes.set(SLOT, 'here')
  })
  assert.is(takenOver, 'OUTCOME_UNKNOWN')
})

test('DELETE of a missing key says so if it was sent once', () => {
  const { a, clock, network } = trio()
  network.failing.set('b', 'busy')
  const asked = a.run(Op.Delete, 'k')
  clock.advance(50)
  network.failing.clear()
  clock.advance(100)
  assert.equal(asked, { outcome: 'new', times: 1 })
})

test('an operation that was never executed fails with TRY_AGAIN', () => {
  for (const failure of ['unreachable', 'busy', 'refused'] as const) {
    const { a, clock, network } = trio()
    network.failing.set('b', failure)
    const increment = a.run(Op.Increment, 'k', '1')
    clock.advance(TIMEOUT_MS + 100)
    assert.equal(increment, { outcome: 'TRY_AGAIN', times: 1 }, failure)
  }
})

test('an operation that is too large for a message fails immediately, with the matching error', () => {
  const told = (failure: 'too large' | 'response too large', code: Op): string => {
    const { a, clock, network } = trio()
    network.failing.set('b', failure)
    const asked = a.run(code, 'k', '1')
    clock.advance(TIMEOUT_MS * 2)
    assert.equal([asked.times, callsOf(network, CallKind.OPERATION)], [1, 1])
    return asked.outcome
  }
  assert.is(told('too large', Op.Set), 'MESSAGE_TOO_LARGE')
  assert.is(told('response too large', Op.Get), 'MESSAGE_TOO_LARGE')
  assert.is(told('response too large', Op.Set), 'OUTCOME_UNKNOWN')
})

test('a request with the wrong slot for its keys is rejected without being executed', () => {
  const wrong = (SLOT + 1) % 16_384
  const requests: readonly (readonly [what: string, kind: number, body: Buffer])[] = [
    ['an operation', CallKind.OPERATION, encodeRequest(CallKind.OPERATION, [setOf('k', 'v')], wrong, 1000)],
    [
      'a second key',
      CallKind.OPERATION,
      encodeRequest(CallKind.OPERATION, [operationOf(Op.Rename, 'there', 'other')], slotOf(Buffer.from('there')), 1000),
    ],
    [
      'a slot that there is not',
      CallKind.OPERATION,
      encodeRequest(CallKind.OPERATION, [setOf('k', 'v')], 0xffff, 1000),
    ],
    [
      'one of a transaction',
      CallKind.TRANSACTION,
      encodeRequest(CallKind.TRANSACTION, [setOf('k', 'v'), setOf('other', 'v')], SLOT, 1000),
    ],
    [
      'a second key in a transaction',
      CallKind.TRANSACTION,
      encodeRequest(CallKind.TRANSACTION, [operationOf(Op.Copy, 'k', 'other')], SLOT, 1000),
    ],
    [
      'a get in a transaction',
      CallKind.TRANSACTION,
      encodeRequest(CallKind.TRANSACTION, [setOf('k', 'v'), getOf('other')], SLOT, 1000),
    ],
  ]
  for (const [what, kind, body] of requests) {
    const { a, b, clock } = trio()
    b.put('there', 'v')
    let answer: Buffer | null = null
    a.call('b', kind, body, 1000, (_failure, bytes) => {
      answer = bytes
    })
    clock.advance(10)
    const reader = new ByteReader(answer as unknown as Buffer)
    assert.is(reader.u8(), ResponseStatus.Error, what)
    assert.is(readError(reader).code, 'CROSS_SLOT', what)
    assert.equal(b.written, [], what)
  }
})

test('a transaction with an unknown operation is not executed at all', () => {
  const { a, b, clock } = trio()
  const asked = a.transact([setOf('k', 'v'), operationOf(99 as Op, 'k')])
  clock.advance(10)
  assert.is(asked.state, 'INTERNAL')
  assert.is(asked.told.size, 0)
  assert.equal(b.written, [])
})

test('a transaction is executed at the primary, and its results are in order', () => {
  const { a, b, clock, network } = trio()
  b.put('k', '1')
  const list = [
    operationOf(Op.Require, 'k', '', { condition: Condition.IfAbsent, skipCount: 2 }),
    setOf('k', 'left out'),
    setOf('{k}2', 'left out'),
    operationOf(Op.Increment, 'k', '41'),
    operationOf(Op.Increment, 'k', 'x'),
    setOf('{k}2', 'v', { flags: Flag.WantOld }),
    getOf('{k}2'),
    getOf('{k}3'),
  ]
  const asked = a.transact(list)
  assert.is(asked.state, 'pending')
  clock.advance(10)
  assert.is(asked.state, 'done')
  assert.is(asked.times, 1)
  assert.equal([...asked.told.keys()], [0, 3, 4, 5, 6, 7])
  assert.equal(
    [...asked.told.values()].map(
      ({ error, written, entry }) => error ?? entry?.value ?? (written ? 'written' : 'nothing'),
    ),
    ['nothing', '42', 'NOT_AN_INTEGER', 'written', 'v', 'nothing'],
  )
  assert.equal(network.log, [`a>b ${CallKind.TRANSACTION}`])
  assert.equal(
    b.written.map(({ key }) => key),
    ['k', '{k}2'],
  )
  assert.is(a.store.stats().entries, 0)
})

test('a local and a remote transaction have the same results', () => {
  const list = (): Operation[] => [
    setOf('k', 'v'),
    setOf('k', 'w', { flags: Flag.WantOld, expiry: ExpiryMode.In, expiryMs: 1000 }),
    operationOf(Op.Append, 'k', 'x'),
    getOf('k', { flags: Flag.NoValue }),
    operationOf(Op.Rename, 'k', '{k}2'),
    operationOf(Op.Rename, 'k', '{k}2'),
    getOf('k', { flags: Flag.NoValue }),
    getOf('{k}2'),
  ]
  const here = trio()
  const there = trio()
  here.clock.advance(1)
  const [local, remote] = [here.b.transact(list()), there.a.transact(list())]
  there.clock.advance(10)
  assert.is(local.state, 'done')
  assert.equal([...remote.told], [...local.told])
})

test('a transaction follows a new primary, waits while there is none, and fails in time', () => {
  const { a, b, c, clock, network } = trio()
  b.routes.set(SLOT, 'c')
  b.terms.set(SLOT, term('c', 50))
  c.otherwise = 'here'
  const refused = a.transact([setOf('k', 'v'), getOf('k')])
  clock.advance(100)
  assert.is(refused.state, 'done')
  assert.equal(network.log, [`a>b ${CallKind.TRANSACTION}`, `a>c ${CallKind.TRANSACTION}`])
  assert.is(b.store.stats().entries, 0)
  assert.is(c.store.stats().entries, 1)

  a.routes.set(SLOT, null)
  const queued = a.transact([operationOf(Op.Increment, '{k}n', '1')])
  clock.advance(1000)
  assert.is(queued.state, 'pending')
  assert.is(a.counters.queued, 1)
  a.routes.set(SLOT, 'c')
  a.router.retryQueued()
  clock.advance(10)
  assert.is(queued.told.get(0)?.entry?.value, '1')

  a.routes.set(SLOT, null)
  const late = a.transact([operationOf(Op.Increment, '{k}n', '1')])
  clock.advance(TIMEOUT_MS + 100)
  assert.equal([late.state, late.times, late.told.size], ['TRY_AGAIN', 1, 0])
  assert.is(c.get('{k}n').outcome, 'hit 1')
})

test('a waiting transaction keeps copies of all its operations', () => {
  const { a, clock } = trio()
  a.otherwise = null
  for (let i = 0; i < 22; i++) a.transact(['{k}1', '{k}2', '{k}3'].map((key) => setOf(key, 'v'.repeat(MIB))))
  assert.is(a.transact([setOf('k', '')]).state, 'BUSY')
  clock.advance(TIMEOUT_MS + 100)
})

for (const [what, list] of [
  ['reads alone', () => [getOf('k'), getOf('{k}2')]],
  [
    'reads under a demand',
    () => [operationOf(Op.Require, 'k', '', { condition: Condition.IfAbsent, skipCount: 1 }), getOf('k')],
  ],
  ['plain sets', () => [setOf('k', 'v'), setOf('{k}2', 'v', { expiry: ExpiryMode.In, expiryMs: 1000 })]],
] as const) {
  test(`a transaction of ${what} is repeated after a lost response`, () => {
    const { a, clock, network } = trio()
    network.failing.set('b', 'answer lost')
    const asked = a.transact(list())
    clock.advance(10)
    assert.is(asked.state, 'pending')
    network.failing.clear()
    clock.advance(100)
    assert.equal([asked.state, asked.times], ['done', 1])
  })
}

for (const [what, list] of [
  ['a set and a delete', () => [setOf('k', 'v'), operationOf(Op.Delete, '{k}2')]],
  ['an increment', () => [setOf('k', 'v'), operationOf(Op.Increment, '{k}n', '1')]],
  ['a conditional set', () => [setOf('k', 'v', { condition: Condition.IfAbsent })]],
  [
    'a demand and a set',
    () => [operationOf(Op.Require, 'k', '', { condition: Condition.IfAbsent, skipCount: 1 }), setOf('k', 'v')],
  ],
  // The second execution would read the write of the first one.
  ['a get and a set', () => [getOf('k'), setOf('k', 'v')]],
  // The second execution would copy the new value.
  ['a copy and a set', () => [operationOf(Op.Copy, 'k', '{k}2'), setOf('k', 'v')]],
  // The first execution finds nothing to expire, the second one does.
  [
    'an expire and a set',
    () => [
      operationOf(Op.Expire, 'k', '', { expiry: ExpiryMode.In, expiryMs: 9000 }),
      setOf('k', 'v', { expiry: ExpiryMode.Keep }),
    ],
  ],
] as const) {
  test(`a transaction of ${what} fails with an unknown outcome after a lost response, and is not repeated`, () => {
    const { a, clock, network } = trio()
    network.failing.set('b', 'answer lost')
    const asked = a.transact(list())
    clock.advance(10)
    assert.equal([asked.state, asked.times, asked.told.size], ['OUTCOME_UNKNOWN', 1, 0])
    network.failing.clear()
    clock.advance(TIMEOUT_MS * 2)
    assert.equal([asked.times, callsOf(network, CallKind.TRANSACTION)], [1, 1])
  })
}

test('a malformed response reports no results before it throws', () => {
  const { a, network } = trio()
  const told: number[] = []
  const [first, second] = [encodedOutcome(0), encodedOutcome(1)]
  const body = Buffer.concat([Buffer.from([ResponseStatus.Done, 0, 0, 0, 3]), first, second])
  const operations = new Executor(
    new OperationRunner(a.store, a, a.hybrid, () => 'a', MIB),
    a,
    new DiskWait(a.store),
    gateOf(a.context()),
  )
  const request = transactionRequest(
    [getOf('k'), getOf('k'), getOf('k')],
    SLOT,
    operations,
    (index) => told.push(index),
    () => told.push(-1),
  )
  assert.throws(
    () => request.onResponse(new ByteReader(body, 1)),
    (error: Error) => error instanceof MalformedError,
  )
  assert.equal(told, [])
  assert.equal(network.log, [])
})

/** An index, and the outcome of a GET without a value. */
function encodedOutcome(index: number): Buffer {
  const writer = new ByteWriter().u32(index)
  writeOutcome(writer, {
    error: null,
    existed: false,
    written: false,
    entry: null,
    length: 0,
    count: 0,
    requirementMet: false,
    usage: null,
    token: null,
    changedAgoUs: 0,
    ms: 0,
    counter: 0,
    writer: '',
  })
  return writer.toBuffer()
}

test.run()
