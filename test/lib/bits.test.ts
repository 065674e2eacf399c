import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { combineBits, countBits, skipBytes } from '../../src/lib/bits.ts'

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

test('equal bytes are skipped up to the first other one, or the end', () => {
  fc.assert(
    fc.property(fc.constantFrom(0, 0xff), fc.nat(9), fc.nat(200), fc.nat(200), (byte, start, other, length) => {
      const bytes = new Uint8Array(300).fill(byte).subarray(1)
      bytes[start + other] = 0x10
      assert.is(skipBytes(bytes, byte, start, start + length), start + Math.min(other, length))
    }),
  )
})

test('words are combined like their bytes', () => {
  const operators = {
    AND: (a: number, b: number) => a & b,
    OR: (a: number, b: number) => a | b,
    XOR: (a: number, b: number) => a ^ b,
    NOT: (_: number, b: number) => ~b,
  }
  const name = fc.constantFrom('AND', 'OR', 'XOR', 'NOT')
  fc.assert(
    fc.property(name, fc.uint8Array({ minLength: 20 }), fc.uint8Array({ maxLength: 20 }), (operator, target, other) => {
      const wanted = target.map((byte, i) => (i < other.length ? operators[operator](byte, other[i] as number) : byte))
      combineBits(operator, target, other)
      assert.equal(target, wanted)
    }),
  )
})

test.run()
