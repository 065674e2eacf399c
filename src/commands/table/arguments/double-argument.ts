/** Parses and encodes arguments that are doubles, such as the scores of sorted sets. */
import type { Arguments } from '../../arguments.ts'
import { NOT_A_FLOAT, ReplyError } from '../../reply-error.ts'

const MINUS = 0x2d
const POINT = 0x2e
const ZERO = 0x30
/** A double represents every integer with up to this number of digits. */
const EXACT_DIGITS = 15

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const INFINITE = /^([+-]?)inf(?:inity)?$/i

/**
 * Parses a double. Returns `null` if the bytes are not a decimal number, or if the number is too
 * large for a double. As in Redis, `inf` is a number and `nan` is not. Hexadecimal floats are not
 * supported.
 */
export function parseDouble(buffer: Buffer, start: number, end: number): number | null {
  const short = shortDecimal(buffer, start, end)
  if (!Number.isNaN(short)) return short
  const text = buffer.toString('latin1', start, end)
  const infinite = INFINITE.exec(text)
  if (infinite !== null) return infinite[1] === '-' ? -Infinity : Infinity
  const value = DECIMAL.test(text) ? Number(text) : Infinity
  return Number.isFinite(value) ? value : null
}

/**
 * Parses a number such as `-12.5` without creating a string. Returns NaN for other forms. The
 * result is the digits divided by a power of ten. Both are exact doubles, so the quotient is
 * rounded correctly (Clinger, 1990).
 */
function shortDecimal(buffer: Buffer, start: number, end: number): number {
  const first = buffer[start] === MINUS ? start + 1 : start
  if (end <= first || end - first > EXACT_DIGITS) return Number.NaN
  let digits = 0
  let divisor = 1
  let hasPoint = false
  for (let at = first; at < end; at++) {
    const digit = (buffer[at] as number) - ZERO
    if (digit >= 0 && digit <= 9) {
      digits = 10 * digits + digit
      if (hasPoint) divisor *= 10
    } else if (buffer[at] === POINT && !hasPoint && at > first) hasPoint = true
    else return Number.NaN
  }
  return (first === start ? digits : -digits) / divisor
}

/** Parses argument `i` as a double. Throws `ReplyError` with the text `error` if it is invalid. */
export function doubleArgument(args: Arguments, i: number, error: string = NOT_A_FLOAT): number {
  const value = parseDouble(args.buffer, args.start(i), args.end(i))
  if (value === null) throw new ReplyError(error)
  return value
}

/** Encodes a double in 8 bytes, as the commands of `src/collections` take it. */
export function doubleBytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeDoubleLE(value)
  return bytes
}
