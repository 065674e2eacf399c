import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CallKind } from '../../src/model/call-kind.ts'

const test = suite('call kinds')

test('every call has a number of its own, which fits into one byte', () => {
  const numbers = Object.values(CallKind)
  assert.is(new Set(numbers).size, numbers.length)
  assert.ok(numbers.every((number) => number === (number & 0xff)))
})

test.run()
