/** Numbers as doubles: scores of sorted sets. */
import type { Arguments } from '../../protocol/arguments.ts'
import { NOT_A_FLOAT, ReplyError } from '../../protocol/reply-error.ts'
import { parseInteger } from './integer-argument.ts'

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const INFINITE = /^([+-]?)inf(?:inity)?$/i

/**
 * Returns `null` if the bytes are no decimal number, or one beyond the range of doubles. As in
 * Redis, `inf` is a number and `nan` is not. Hexadecimal floats are not supported.
 */
export function parseDouble(buffer: Buffer, start: number, end: number): number | null {
  const integer = parseInteger(buffer, start, end)
  if (integer !== null) return Number(integer)
  const text = buffer.toString('latin1', start, end)
  const infinite = INFINITE.exec(text)
  if (infinite !== null) return infinite[1] === '-' ? -Infinity : Infinity
  const value = DECIMAL.test(text) ? Number(text) : Infinity
  return Number.isFinite(value) ? value : null
}

/** Throws `error` if the argument is no number. */
export function doubleArgument(args: Arguments, i: number, error: string = NOT_A_FLOAT): number {
  const value = parseDouble(args.buffer, args.start(i), args.end(i))
  if (value === null) throw new ReplyError(error)
  return value
}

/** The number as an argument of a command on collections. */
export function doubleBytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeDoubleLE(value)
  return bytes
}
