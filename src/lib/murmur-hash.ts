/**
 * MurmurHash64A by Austin Appleby. A 64-bit number is kept in two 32-bit halves, because `bigint`
 * would allocate in each step.
 */

const FACTOR_HIGH = 0xc6a4a793 | 0
const FACTOR_LOW = 0x5bd1e995

/** A mutable 64-bit integer. The halves are signed. */
class Word64 {
  high = 0
  low = 0

  set(high: number, low: number): this {
    this.high = high | 0
    this.low = low | 0
    return this
  }

  /** Reads up to 8 bytes, little-endian. */
  read(bytes: Uint8Array, start: number, end: number): this {
    this.set(0, 0)
    for (let at = end - 1; at >= start; at--)
      this.set((this.high << 8) | (this.low >>> 24), (this.low << 8) | (bytes[at] as number))
    return this
  }

  xor(other: Word64): this {
    return this.set(this.high ^ other.high, this.low ^ other.low)
  }

  /** Multiplies by the factor of the hash, modulo 2^64. */
  multiply(): this {
    const { high, low } = this
    // Products with 16 bits of `low` are exact in a double.
    const carry = ((low >>> 16) * FACTOR_LOW + Math.floor(((low & 0xffff) * FACTOR_LOW) / 2 ** 16)) / 2 ** 16
    return this.set(Math.imul(high, FACTOR_LOW) + Math.imul(low, FACTOR_HIGH) + (carry | 0), Math.imul(low, FACTOR_LOW))
  }

  /** `x ^= x >> 47` */
  fold(): this {
    return this.set(this.high, this.low ^ (this.high >>> 15))
  }
}

const hash = new Word64()
const word = new Word64()

/** Hashes `bytes[start, end)` with a 32-bit seed. The result is valid until the next call. */
export function murmurHash64A(
  bytes: Uint8Array,
  start: number,
  end: number,
  seed: number,
): { readonly high: number; readonly low: number } {
  hash.set(0, seed).xor(word.set(0, end - start).multiply())
  let at = start
  for (; at + 8 <= end; at += 8) {
    word.read(bytes, at, at + 8)
    hash.xor(word.multiply().fold().multiply()).multiply()
  }
  if (at < end) hash.xor(word.read(bytes, at, end)).multiply()
  return hash.fold().multiply().fold()
}
