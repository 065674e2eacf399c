/** Bits: counts, searches and combines the bits of long strings, a word at a time. */

/** `countBits` adds this many words at a time. */
const BLOCK_WORDS = 8
const BLOCK_BYTES = 8 * BLOCK_WORDS

/** Element `i` has the binary digit `i` of 64 counters, one for each bit position of a word. */
const digits = new BigInt64Array(4)
const halves = new Int32Array(digits.buffer)

/** The number of set bits in a 32-bit word. */
export function bitsOf(word: number): number {
  const pairs = (word - ((word >>> 1) & 0x55555555)) | 0
  const fours = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333)
  return Math.imul((fours + (fours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24
}

/** The number of set bits in `bytes[start, end)`. */
export function countBits(bytes: Uint8Array, start: number, end: number): number {
  const first = Math.min(end, start + (-(bytes.byteOffset + start) & 7))
  const blocks = Math.floor((end - first) / BLOCK_BYTES)
  let count = blocks > 0 ? inBlocks(new BigInt64Array(bytes.buffer, bytes.byteOffset + first, blocks * BLOCK_WORDS)) : 0
  for (let at = start; at < first; at++) count += bitsOf(bytes[at] as number)
  for (let at = first + blocks * BLOCK_BYTES; at < end; at++) count += bitsOf(bytes[at] as number)
  return count
}

/** The position of the first byte in `bytes[start, end)` that is not `byte`, or else `end`. */
export function skipBytes(bytes: Uint8Array, byte: number, start: number, end: number): number {
  let at = start
  if (end - at > BLOCK_BYTES) {
    const view = viewOf(bytes)
    const word = Math.imul(byte, 0x01010101)
    while (at + 8 <= end && view.getInt32(at, true) === word && view.getInt32(at + 4, true) === word) at += 8
  }
  while (at < end && bytes[at] === byte) at++
  return at
}

/**
 * Changes each bit of `target` that has a counterpart in `other`, which must not be longer. `NOT`
 * stores the opposite of that counterpart.
 */
export function combineBits(operator: 'AND' | 'OR' | 'XOR' | 'NOT', target: Uint8Array, other: Uint8Array): void {
  // Each operator is an exclusive or of some of these terms, which are selected by a mask.
  const own = operator === 'OR' || operator === 'XOR' ? -1 : 0
  const theirs = operator === 'AND' ? 0 : -1
  const both = operator === 'AND' || operator === 'OR' ? -1 : 0
  const ones = operator === 'NOT' ? -1 : 0
  const combined = (a: number, b: number): number => (a & own) ^ (b & theirs) ^ (a & b & both) ^ ones
  const [to, from, { length }] = [viewOf(target), viewOf(other), other]
  let at = 0
  for (; at + 4 <= length; at += 4) to.setInt32(at, combined(to.getInt32(at, true), from.getInt32(at, true)), true)
  for (; at < length; at++) target[at] = combined(target[at] as number, other[at] as number)
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

/**
 * The method of Harley and Seal (Warren, "Hacker's Delight", 5-1): adds the words to `digits`, and
 * counts only the bits of the highest digit in each step. V8 computes with these `bigint`s in
 * registers, as long as none is kept in a variable from one step to the next.
 */
function inBlocks(words: BigInt64Array): number {
  let eights = 0
  digits.fill(0n)
  for (let at = 0; at < words.length; at += BLOCK_WORDS) {
    digits[3] = add(2, addFour(words, at), addFour(words, at + 4))
    eights += bitsOfDigit(3)
  }
  return 8 * eights + 4 * bitsOfDigit(2) + 2 * bitsOfDigit(1) + bitsOfDigit(0)
}

/** Adds four words, and returns the carry into digit 2. */
function addFour(words: BigInt64Array, at: number): bigint {
  const first = add(0, words[at] as bigint, words[at + 1] as bigint)
  return add(1, first, add(0, words[at + 2] as bigint, words[at + 3] as bigint))
}

/** Adds two words to a digit, bit by bit, and returns the carry. */
function add(digit: number, one: bigint, other: bigint): bigint {
  const old = digits[digit] as bigint
  const sum = old ^ one
  digits[digit] = sum ^ other
  return (old & one) | (sum & other)
}

function bitsOfDigit(digit: number): number {
  return bitsOf(halves[2 * digit] as number) + bitsOf(halves[2 * digit + 1] as number)
}
