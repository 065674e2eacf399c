import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Condition, Flag, Op, Operation } from '../../src/cache/operation.ts'
import { codes, flags, tableOf } from '../../src/lib/codes.ts'

const test = suite('codes')

const Color = codes('Color', { Red: 1, Green: 3 })

test('the compiler keeps groups apart, also where their values are equal', () => {
  const operation = new Operation()
  assert.is(Op.Get, Condition.IfAbsent)
  // @ts-expect-error: a condition is not an operation code.
  operation.code = Condition.IfAbsent
  // @ts-expect-error: a bare number is not an operation code.
  operation.code = 1
  // @ts-expect-error: a flag is not a condition.
  operation.condition = Flag.WantOld
  // @ts-expect-error: a condition is not a flag.
  operation.flags = Condition.IfAbsent
  // @ts-expect-error: codes of two groups cannot be compared.
  assert.ok(new Operation().code === Condition.IfAbsent)
})

test('a value occurs once in a group, and a flag is one bit', () => {
  assert.throws(() => codes('Twice', { One: 1, Other: 1 }), /same value/)
  assert.throws(() => flags('Twice', { One: 128, Other: 128 }), /same value/)
  assert.throws(() => flags('Wide', { Both: 3 }), /not one bit/)
  assert.throws(() => flags('Empty', { None: 0 }), /not one bit/)
})

test('a table is indexed by code, and needs a row for each', () => {
  assert.equal(tableOf(Color, { Green: 'g', Red: 'r' }), [undefined, 'r', undefined, 'g'])
  // @ts-expect-error: the row for Green is missing.
  tableOf(Color, { Red: 'r' })
})

test.run()
