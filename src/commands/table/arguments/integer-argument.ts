/**
 * Integers as Redis parses them (`string2ll`): 64 bits, decimal, without `+`, leading zeros, `-0`
 * or spaces.
 *
 * Integers that a double represents exactly are returned as `number`, others as `bigint`. Both
 * types can be compared with each other.
 */
import type { Arguments } from '../../arguments.ts'
import { NOT_AN_INTEGER, ReplyError } from '../../reply-error.ts'

const MINUS = 0x2d
const ZERO = 0x30
const SHORT_DIGITS = 15
const LONGEST = 20

export const MAX_INTEGER: bigint = 2n ** 63n - 1n
export const MIN_INTEGER: bigint = -(2n ** 63n)

/** Parses a 64-bit integer from the bytes. Returns `null` if they are not one. */
export function parseInteger(buffer: Buffer, start: number, end: number): number | bigint | null {
  const first = buffer[start] === MINUS ? start + 1 : start
  if (end <= first || end - start > LONGEST) return null
  if (buffer[first] === ZERO) return end - start === 1 ? 0 : null
  let value = 0
  for (let at = first; at < end; at++) {
    const digit = (buffer[at] as number) - ZERO
    if (digit < 0 || digit > 9) return null
    value = value * 10 + digit
  }
  if (end - first <= SHORT_DIGITS) return first === start ? value : -value
  return exactInteger(buffer.toString('latin1', start, end))
}

/** Parses argument `i` as a 64-bit integer. Throws `ReplyError` if it is not one. */
export function integerArgument(args: Arguments, i: number): number | bigint {
  const value = parseInteger(args.buffer, args.start(i), args.end(i))
  if (value === null) throw new ReplyError(NOT_AN_INTEGER)
  return value
}

/**
 * Parses argument `i` as a 64-bit integer of at least `least`. Otherwise throws `ReplyError` with
 * the text `error`.
 */
export function countArgument(args: Arguments, i: number, error: string, least: number = 0): number | bigint {
  const count = parseInteger(args.buffer, args.start(i), args.end(i))
  if (count === null || count < least) throw new ReplyError(error)
  return count
}

function exactInteger(digits: string): number | bigint | null {
  const exact = BigInt(digits)
  if (exact > MAX_INTEGER || exact < MIN_INTEGER) return null
  const number = Number(exact)
  return Number.isSafeInteger(number) ? number : exact
}
