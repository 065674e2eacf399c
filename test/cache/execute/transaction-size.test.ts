/**
 * The predicted size of a transaction's response: never below the real size, and close to it if the
 * values are known.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { maxResponseBytes } from '../../../src/cache/execute/transaction-size.ts'
import { Condition, ExpiryMode, Flag, Op, type Operation } from '../../../src/cache/operation.ts'
import { encodeRequest, ResponseStatus, readError } from '../../../src/cache/remote/operation-messages.ts'
import { MAX_RESPONSE_BYTES } from '../../../src/cache/remote/remote-request.ts'
import { ByteReader } from '../../../src/lib/bytes.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { encodeFieldAccesses, type FieldAccess, FieldAction, Overflow } from '../../../src/model/bit-field.ts'
import { CallKind } from '../../../src/model/call-kind.ts'
import { deleteOf, getOf, operationOf, setOf } from '../../support/operations.ts'
import { MIB, SLOT, trio } from '../trio.ts'

const test = suite('transaction size')

const KEYS = ['k', '{k}2', '{k}3']

function bitFields(random: SeededRandom): Buffer {
  const access = (): FieldAccess => {
    const offset = Math.floor(random.next() * 240_000)
    return {
      action: FieldAction.Add,
      signed: true,
      width: 64,
      offset,
      value: -(2n ** 63n),
      overflow: Overflow.Saturate,
    }
  }
  return encodeFieldAccesses(Array.from({ length: Math.floor(random.next() * 50) }, access))
}

function randomOperation(random: SeededRandom): Operation {
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random.next() * list.length)] as T
  const key = pick(KEYS)
  const value = 'v'.repeat(Math.floor(random.next() * 20_000))
  const change = {
    flags: pick([0, Flag.WantOld]),
    condition: pick([Condition.Always, Condition.Always, Condition.IfAbsent]),
  }
  return pick([
    () => getOf(key),
    () => getOf(key),
    () => getOf(key, { flags: Flag.NoValue }),
    () => setOf(key, value, change),
    () => setOf(key, value, { expiry: ExpiryMode.In, expiryMs: 1000 }),
    () => deleteOf(key, change),
    () => operationOf(Op.Append, key, value),
    () => operationOf(Op.SetRange, key, value, { offset: Math.floor(random.next() * 30_000) }),
    () => operationOf(Op.BitField, key, bitFields(random)),
    () => operationOf(Op.Rename, key, pick(KEYS)),
    () => operationOf(Op.Copy, key, pick(KEYS)),
    () => operationOf(Op.Expire, key, '', { flags: Flag.WantOld, expiry: ExpiryMode.In, expiryMs: 1000 }),
    () => operationOf(Op.Increment, '{k}n', '1'),
    () => operationOf(Op.IncrementFloat, '{k}n', '1e4000'),
    () => operationOf(Op.Describe, key),
    () => operationOf(Op.Require, key, '', { condition: Condition.IfAbsent, skipCount: Math.floor(random.next() * 4) }),
  ])()
}

/** Returns the response of `b` to operations that `a` forwards. */
function answerOf({ a, clock }: ReturnType<typeof trio>, list: readonly Operation[]): Buffer {
  let answer: Buffer | null = null
  a.call('b', CallKind.Transaction, encodeRequest(CallKind.Transaction, list, SLOT, 1000), 1000, (_failure, body) => {
    answer = body
  })
  clock.advance(10)
  return answer as unknown as Buffer
}

test('the response is never longer than predicted, for 300 random transactions', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = new SeededRandom(seed)
    const three = trio()
    for (const key of KEYS) if (random.next() < 0.7) three.b.put(key, 'x'.repeat(Math.floor(random.next() * 20_000)))
    const list = Array.from({ length: 1 + Math.floor(random.next() * 12) }, () => randomOperation(random))
    const lengthOf = (key: Buffer, start: number, end: number): number => {
      const found = three.b.get(key.toString('latin1', start, end)).outcome
      return found.startsWith('hit ') ? found.length - 4 : 0
    }
    const bound = maxResponseBytes(list, lengthOf, 16 * MIB)
    const answer = answerOf(three, list)
    assert.is(answer[0], ResponseStatus.Done, `seed ${seed}`)
    assert.ok(answer.length <= bound, `seed ${seed}: ${answer.length} bytes, and ${bound} were found`)
  }
})

test('values that the transaction itself writes count with their exact size', () => {
  const lengths = () => 10 * MIB
  const bytes = maxResponseBytes(
    [setOf('k', 'v'.repeat(1000)), getOf('k'), getOf('k', { flags: Flag.NoValue })],
    lengths,
    16 * MIB,
  )
  assert.ok(bytes >= 1000 && bytes < 2000, `${bytes}`)
  assert.ok(
    maxResponseBytes([setOf('k', 'v', { condition: Condition.IfAbsent }), getOf('k')], lengths, 16 * MIB) > 10 * MIB,
  )
})

test('without reads, no key is looked up', () => {
  const look = (): number => {
    throw new Error('looked')
  }
  const list = [setOf('k', 'v'), deleteOf('k'), operationOf(Op.Append, 'k', 'v'), operationOf(Op.Require, 'k')]
  assert.ok(maxResponseBytes(list, look, MIB) < 1000)
})

test('a transaction with a response that is too large for a message is rejected before it runs, with the limit', () => {
  const three = trio({ maxMemoryBytes: 128 * MIB })
  three.b.put('k', 'x'.repeat(MIB))
  const reads = Array.from({ length: 40 }, () => getOf('k'))
  const before = three.b.written.length
  const answer = answerOf(three, [operationOf(Op.Increment, '{k}n', '1'), ...reads])
  const reader = new ByteReader(answer)
  assert.is(reader.u8(), ResponseStatus.Error)
  const { code, message } = readError(reader)
  assert.is(code, 'MESSAGE_TOO_LARGE')
  assert.match(message, `over the limit of ${MAX_RESPONSE_BYTES}`)
  assert.match(message, 'nothing was executed')
  assert.is(three.b.written.length, before)
  assert.ok(answerOf(three, reads.slice(0, 32)).length > 32 * MIB, 'below the limit it is answered')
})

test('a transaction that is too large fails once, and is not retried', () => {
  const three = trio({ maxMemoryBytes: 128 * MIB })
  three.b.put('k', 'x'.repeat(MIB))
  const asked = three.a.transact(Array.from({ length: 70 }, () => getOf('k')))
  three.clock.advance(10_000)
  assert.equal([asked.state, asked.times, asked.told.size], ['MESSAGE_TOO_LARGE', 1, 0])
  assert.equal(three.network.log, [`a>b ${CallKind.Transaction}`])
})

test.run()
