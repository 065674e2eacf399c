/** Bits: counts the set bits of words and of bytes. */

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
