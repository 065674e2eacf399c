/**
 * Arithmetic with numbers that are stored as decimal text, with the same results as in Redis:
 * 64-bit integers, and fractions in the 80-bit extended format that Redis uses on x86. JavaScript
 * numbers are too short for both, so most operations use `bigint`. Integers that a double can
 * represent take a faster path.
 *
 * Errors: `NOT_AN_INTEGER`, `NOT_A_NUMBER` and `OVERFLOW`. Hexadecimal floats are not supported.
 */
import { Entry } from './entry.ts'
import type { ErrorCode } from './errors.ts'
import type { Item } from './item.ts'

const MAX_INTEGER = 2n ** 63n - 1n
const MIN_INTEGER = -(2n ** 63n)
/** Integers with at most this many digits, and the sum of two of them, are exact in a double. */
const SHORT_DIGITS = 15
const LONGEST_INTEGER = 20

const MINUS = 0x2d
const ZERO = 0x30

/**
 * Reused objects for the result of an addition: the entry that every addition returns, and a buffer
 * for the digits of a sum of short integers.
 */
const SUM = new Entry()
const SHORT_SUM = Buffer.alloc(SHORT_DIGITS + 2)

/**
 * Adds two decimal integers. Returns an item whose value is the sum, valid until the next addition.
 * A `stored` of `null` counts as 0.
 */
export function addInteger(stored: Item | null, amount: Item): Item | ErrorCode {
  const base = stored === null ? 0 : parseInteger(stored)
  const added = parseInteger(amount)
  if (base === null || added === null) return 'NOT_AN_INTEGER'
  if (typeof base === 'number' && typeof added === 'number') return shortText(base + added)
  const sum = BigInt(base) + BigInt(added)
  return sum > MAX_INTEGER || sum < MIN_INTEGER ? 'OVERFLOW' : SUM.setValue(Buffer.from(sum.toString()))
}

/**
 * Parses an integer as strictly as Redis: no `+`, leading zeros, `-0` or spaces. Returns `null` if
 * the text is invalid.
 */
function parseInteger({ value: text, valueStart: start, valueEnd: end }: Item): number | bigint | null {
  if (end === start || end - start > LONGEST_INTEGER) return null
  const negative = text[start] === MINUS
  const first = negative ? start + 1 : start
  if (end === first) return null
  if (text[first] === ZERO) return end - start === 1 ? 0 : null
  let value = 0
  for (let i = first; i < end; i++) {
    const digit = (text[i] as number) - ZERO
    if (digit < 0 || digit > 9) return null
    value = value * 10 + digit
  }
  if (end - first <= SHORT_DIGITS) return negative ? -value : value
  const exact = BigInt(text.toString('latin1', start, end))
  return exact > MAX_INTEGER || exact < MIN_INTEGER ? null : exact
}

/** Returns the decimal text of an integer that a double represents exactly. */
function shortText(value: number): Item {
  let rest = Math.abs(value)
  let length = value < 0 ? 2 : 1
  for (let limit = 10; limit <= rest; limit *= 10) length++
  for (let i = length - 1; i >= 0; i--) {
    const tens = Math.floor(rest / 10)
    SHORT_SUM[i] = ZERO + rest - tens * 10
    rest = tens
  }
  if (value < 0) SHORT_SUM[0] = MINUS
  return SUM.setValue(SHORT_SUM, 0, length)
}

/**
 * A floating-point number with the value `mantissa` * 2 ^ `exponent`. The mantissa is signed and
 * has at most 64 bits.
 */
interface Extended {
  readonly mantissa: bigint
  readonly exponent: number
}

const MANTISSA_BITS = 64
const MAX_MANTISSA = 2n ** BigInt(MANTISSA_BITS) - 1n
/** The binary exponent of the lowest mantissa bit in the smallest and in the largest number. */
const MIN_EXPONENT = -16_445
const MAX_EXPONENT = 16_383 - 63
/**
 * A decimal number is out of range if its power of ten is above this value, or below the negative
 * of this value.
 */
const MAX_DECIMAL_EXPONENT = 5_000
/** Redis prints this many digits after the decimal point, and then removes trailing zeros. */
const PRINTED_DIGITS = 17
const PRINTED_SCALE = 10n ** BigInt(PRINTED_DIGITS)
const MAX_TEXT = 5 * 1024

/** Adds two decimal fractions, as INCRBYFLOAT does. The result is valid until the next addition. */
export function addFloat(stored: Item | null, amount: Item): Item | ErrorCode {
  const base = stored === null ? { mantissa: 0n, exponent: 0 } : parseFloat80(stored)
  const added = parseFloat80(amount)
  if (base === 'nothing' || added === 'nothing') return 'NOT_A_NUMBER'
  if (base === 'infinite' || added === 'infinite') return 'OVERFLOW'
  const exponent = Math.min(base.exponent, added.exponent)
  const sum =
    (base.mantissa << BigInt(base.exponent - exponent)) + (added.mantissa << BigInt(added.exponent - exponent))
  const rounded = round(sum, 1n, exponent)
  return rounded === null ? 'OVERFLOW' : SUM.setValue(Buffer.from(print(rounded)))
}

function parseFloat80({ value: bytes, valueStart, valueEnd }: Item): Extended | 'infinite' | 'nothing' {
  if (valueEnd - valueStart > MAX_TEXT) return 'nothing'
  const text = bytes.toString('latin1', valueStart, valueEnd)
  const match = /^([+-]?)(?:(\d+)\.?(\d*)|\.(\d+))(?:[eE]([+-]?\d+))?$/.exec(text)
  if (match === null) return /^[+-]?inf(inity)?$/i.test(text) ? 'infinite' : 'nothing'
  const [, sign, whole = '', afterPoint, onlyFraction, power = '0'] = match
  const fraction = afterPoint ?? onlyFraction ?? ''
  const digits = BigInt(whole + fraction)
  if (digits === 0n) return { mantissa: 0n, exponent: 0 }
  const decimalExponent = Number(power) - fraction.length
  const magnitude = decimalExponent + digits.toString().length
  if (magnitude > MAX_DECIMAL_EXPONENT || magnitude < -MAX_DECIMAL_EXPONENT) return 'nothing'
  const signed = sign === '-' ? -digits : digits
  const scale = 10n ** BigInt(Math.abs(decimalExponent))
  const value = decimalExponent >= 0 ? round(signed * scale, 1n, 0) : round(signed, scale, 0)
  return value === null || value.mantissa === 0n ? 'nothing' : value
}

/**
 * The number that is nearest to `numerator / denominator * 2 ^ exponent`, ties to even. `null` on
 * overflow.
 */
function round(numerator: bigint, denominator: bigint, exponent: number): Extended | null {
  if (numerator === 0n) return { mantissa: 0n, exponent: 0 }
  const negative = numerator < 0n
  const magnitude = negative ? -numerator : numerator
  // Scale the quotient so that it fills the mantissa, or has one bit more. The loop below removes
  // that bit.
  let shift = MANTISSA_BITS - (bits(magnitude) - bits(denominator))
  let lowest = exponent - shift
  if (lowest < MIN_EXPONENT) {
    shift -= MIN_EXPONENT - lowest
    lowest = MIN_EXPONENT
  }
  let mantissa = divideToEven(magnitude, denominator, shift)
  while (mantissa > MAX_MANTISSA) {
    // Divide again instead of shifting the rounded quotient, which would round twice.
    shift--
    lowest++
    mantissa = divideToEven(magnitude, denominator, shift)
  }
  if (lowest > MAX_EXPONENT) return null
  return { mantissa: negative ? -mantissa : mantissa, exponent: lowest }
}

/** `numerator * 2 ^ shift / denominator`, rounded to an integer, ties to even. */
function divideToEven(numerator: bigint, denominator: bigint, shift: number): bigint {
  const top = shift >= 0 ? numerator << BigInt(shift) : numerator
  const bottom = shift >= 0 ? denominator : denominator << BigInt(-shift)
  const quotient = top / bottom
  const twice = (top - quotient * bottom) << 1n
  return twice > bottom || (twice === bottom && (quotient & 1n) === 1n) ? quotient + 1n : quotient
}

function bits(value: bigint): number {
  if (value === 0n) return 0
  const estimate = Math.floor(Math.log2(Number(value)))
  if (estimate === Number.POSITIVE_INFINITY) return value.toString(2).length
  // Rounding can make the estimate wrong by one, so the highest bits are counted exactly.
  const skipped = Math.max(0, estimate - 8)
  return skipped + 32 - Math.clz32(Number(value >> BigInt(skipped)))
}

function print({ mantissa, exponent }: Extended): string {
  const negative = mantissa < 0n
  const magnitude = negative ? -mantissa : mantissa
  const scaled = divideToEven(magnitude * PRINTED_SCALE, 1n, exponent)
  const digits = scaled.toString().padStart(PRINTED_DIGITS + 1, '0')
  const whole = digits.slice(0, -PRINTED_DIGITS)
  let end = digits.length
  while (end > whole.length && digits.charCodeAt(end - 1) === ZERO) end--
  const fraction = digits.slice(whole.length, end)
  const text = fraction === '' ? whole : `${whole}.${fraction}`
  return negative && text !== '0' ? `-${text}` : text
}
