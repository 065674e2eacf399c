import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { LockedRunner } from '../../../src/cache/locks/locked-entries.ts'
import type { CrossSlotRequest, StartedRequest } from '../../../src/cache/locks/locked-request.ts'
import { TransactionGroups } from '../../../src/cache/locks/transaction-groups.ts'
import { AckMode, type Requester } from '../../../src/cache/operation.ts'
import { HALF_CLOSE_MS, MAX_GROUP_KEYS } from '../../../src/cache/options.ts'
import type { ResponseRoom } from '../../../src/cache/response-room.ts'
import { CacheError, type ErrorCode } from '../../../src/model/errors.ts'
import { FakeClock } from '../../support/fake-clock.ts'

const test = suite('transaction groups')

const OPERATIONS = { beginTransaction: () => {} } as unknown as LockedRunner

function scene() {
  const clock = new FakeClock()
  const attempts: StartedRequest[] = []
  const groups = new TransactionGroups(clock, (request) => attempts.push(request))
  const answers: string[] = []
  let executed: string[] = []
  const client = (hasGivenUp = false): Requester => ({
    gone: false,
    hasGivenUp: () => hasGivenUp,
    chain: { last: null, isRevoked: false, server: { pause: null } },
  })
  const add = (name: string, requester: Requester, change: Partial<CrossSlotRequest> = {}) =>
    groups.add({
      keys: [Buffer.from(name)],
      writes: true,
      ack: AckMode.Local,
      requester,
      room: null,
      timing: null,
      run: () => executed.push(name),
      done: (error) => answers.push(`${name} ${error?.code ?? 'done'}`),
      ...change,
    })
  /** Ends the attempts that have begun, and returns the transactions that each has executed. */
  const step = (code?: ErrorCode): string[] => {
    clock.advance(5)
    return attempts.splice(0).map(({ run, done }) => {
      executed = []
      run(OPERATIONS)
      clock.advance(0)
      done(code === undefined ? null : new CacheError(code, ''))
      return executed.join('')
    })
  }
  return { clock, client, add, step, answers, attempts }
}

test('a transaction that leaves its group takes its successors along, and they run after its predecessor', () => {
  const { client, add, step, answers } = scene()
  const one = client()
  add('a', one)
  add('b', one, { room: { take: () => false } as unknown as ResponseRoom })
  add('c', one)
  add('x', client())
  assert.equal([step(), step(), step(), step()], [['ax'], ['b'], ['c'], []])
  assert.equal([answers, one.chain?.last], [['a done', 'x done', 'b done', 'c done'], null])
})

test('after a refusal each transaction runs alone, but writes with an unknown outcome are not repeated', () => {
  for (const [code, writes, steps] of [
    ['OUT_OF_MEMORY', true, [['ab'], ['a'], ['b']]],
    ['OUTCOME_UNKNOWN', false, [['ab'], ['a'], ['b']]],
    ['OUTCOME_UNKNOWN', true, [['ab'], [], []]],
  ] as const) {
    const { client, add, step, answers } = scene()
    const one = client()
    for (const name of 'ab') add(name, one, { writes })
    assert.equal([step(code), step(), step()], steps)
    const outcome = steps[1].length === 0 ? code : 'done'
    assert.equal(answers, [`a ${outcome}`, `b ${outcome}`])
  }
})

test('a transaction that does not suit the group of its predecessor waits for it, with its successors', () => {
  const manyKeys = new Array(MAX_GROUP_KEYS).fill(Buffer.from('k'))
  for (const change of [{ writes: false }, { ack: AckMode.Replica }, { keys: manyKeys }]) {
    const { client, add, step } = scene()
    const one = client()
    add('a', one)
    add('b', one, change)
    add('c', one)
    assert.equal([step(), step(), step()], [['a'], ['b'], ['c']])
  }
})

test('the waiting transactions of a client that has given up are dropped', () => {
  const { clock, client, add, step, answers } = scene()
  const one = client(true)
  add('a', one)
  add('x', client())
  clock.advance(HALF_CLOSE_MS)
  add('b', one)
  assert.equal([step(), step('TRY_AGAIN'), step()], [['x'], ['a'], []])
  assert.equal(answers, ['x done', 'a TRY_AGAIN', 'b TRY_AGAIN'])
})

test('a group asks only once for a key that several of its transactions use', () => {
  const { clock, client, add, attempts } = scene()
  for (const name of 'aba') add(name, client())
  clock.advance(5)
  assert.equal(attempts[0]?.keys.map(String), ['a', 'b'])
})

test.run()
