import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { murmurHash64A } from '../../src/lib/murmur-hash.ts'

const test = suite('murmur hash')

const multiplied = (value: bigint): bigint => BigInt.asUintN(64, value * 0xc6a4a7935bd1e995n)
const folded = (value: bigint): bigint => value ^ (value >> 47n)

function reference(bytes: Uint8Array, seed: number): bigint {
  let hash = BigInt(seed) ^ multiplied(BigInt(bytes.length))
  for (let at = 0; at < bytes.length; at += 8) {
    const word = bytes.subarray(at, at + 8).reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
    hash = multiplied(hash ^ (at + 8 > bytes.length ? word : multiplied(folded(multiplied(word)))))
  }
  return folded(multiplied(folded(hash)))
}

test('two halves give the same hash as 64-bit arithmetic', () => {
  fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, size: 'medium' }), fc.nat(2 ** 32 - 1), (bytes, seed) => {
      const { high, low } = murmurHash64A(bytes, 1, bytes.length, seed)
      assert.is((BigInt(high >>> 0) << 32n) | BigInt(low >>> 0), reference(bytes.subarray(1), seed))
    }),
    { numRuns: 2000 },
  )
})

test.run()
