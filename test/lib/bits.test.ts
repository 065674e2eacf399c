import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { countBits } from '../../src/lib/bits.ts'

const test = suite('bits')

test('the set bits of any range are counted, at any alignment', () => {
  const bytes = fc.uint8Array({ minLength: 400, maxLength: 400 })
  fc.assert(
    fc.property(bytes, fc.nat(9), fc.nat(70), fc.nat(320), (all, offset, start, length) => {
      const view = all.subarray(offset)
      const digits = Array.from(view.subarray(start, start + length), (byte) => byte.toString(2)).join('')
      assert.is(countBits(view, start, start + length), digits.replaceAll('0', '').length)
    }),
  )
})

test.run()
