/**
 * Expiry arguments of SET, GETEX and EXPIRE: a TTL or a Unix time, in seconds or milliseconds.
 *
 * Redis stores expiry times with 63 bits, this cache with 47 (until the year 6429). A time beyond
 * 47 bits is clamped to that maximum. A time beyond 63 bits is refused with the same error as in
 * Redis.
 */
import { ExpiryMode, type Operation } from '../../../cache/operation.ts'
import type { Arguments } from '../../arguments.ts'
import { invalidExpireTime, ReplyError } from '../../reply-error.ts'
import { integerArgument } from './integer-argument.ts'

export interface ExpiryFormat {
  /** Whether the number is a Unix time (`At`) or a TTL (`In`). */
  readonly mode: typeof ExpiryMode.At | typeof ExpiryMode.In
  /** The factor that converts the number to milliseconds. */
  readonly scaleMs: 1 | 1000
}

export const SECONDS_FROM_NOW: ExpiryFormat = { mode: ExpiryMode.In, scaleMs: 1000 }
export const MILLISECONDS_FROM_NOW: ExpiryFormat = { mode: ExpiryMode.In, scaleMs: 1 }
export const AT_SECOND: ExpiryFormat = { mode: ExpiryMode.At, scaleMs: 1000 }
export const AT_MILLISECOND: ExpiryFormat = { mode: ExpiryMode.At, scaleMs: 1 }

/**
 * Returns the format that EX, PX, EXAT or PXAT in argument `i` selects, or `null` for other words.
 */
export function expiryFormat(args: Arguments, i: number): ExpiryFormat | null {
  if (args.is(i, 'EX')) return SECONDS_FROM_NOW
  if (args.is(i, 'PX')) return MILLISECONDS_FROM_NOW
  if (args.is(i, 'EXAT')) return AT_SECOND
  return args.is(i, 'PXAT') ? AT_MILLISECOND : null
}

/** The latest expiry time that the cache stores, in ms since 1970. */
const MAX_EXPIRY_MS = 2 ** 47
/**
 * The longest TTL, in ms. It is chosen so that the current time plus the TTL stays below
 * `MAX_EXPIRY_MS` until the year 2109.
 */
const MAX_LIFE_MS = MAX_EXPIRY_MS - 2 ** 42
/** The largest expiry time and the largest TTL that Redis accepts, in ms. */
const MAX_REDIS_MS = 2n ** 63n - 1n
const MAX_REDIS_LIFE_MS = MAX_REDIS_MS - 2n ** 42n
/**
 * The most negative number of seconds that still fits into 64 bits when it is converted to
 * milliseconds.
 */
const MIN_SECONDS = -(2n ** 63n) / 1000n

/**
 * Sets the expiry of SET or GETEX from argument `i`, which must be positive. `command` is the name
 * for error messages, in lower case.
 */
export function setExpiry(
  operation: Operation,
  args: Arguments,
  i: number,
  format: ExpiryFormat,
  command: string,
): void {
  const amount = integerArgument(args, i)
  if (amount <= 0) throw new ReplyError(invalidExpireTime(command))
  giveExpiry(operation, amount, format, command)
}

/**
 * Sets the expiry of EXPIRE or a variant from argument `i`. A time in the past is valid and deletes
 * the key.
 */
export function setAnyExpiry(
  operation: Operation,
  args: Arguments,
  i: number,
  format: ExpiryFormat,
  command: string,
): void {
  const amount = integerArgument(args, i)
  if (format.scaleMs === 1000 && amount < MIN_SECONDS) throw new ReplyError(invalidExpireTime(command))
  giveExpiry(operation, amount, format, command)
}

function giveExpiry(
  operation: Operation,
  amount: number | bigint,
  { mode, scaleMs }: ExpiryFormat,
  command: string,
): void {
  const ms = Number(amount) * scaleMs
  const maxMs = mode === ExpiryMode.At ? MAX_EXPIRY_MS : MAX_LIFE_MS
  if (ms > maxMs && BigInt(amount) * BigInt(scaleMs) > (mode === ExpiryMode.At ? MAX_REDIS_MS : MAX_REDIS_LIFE_MS)) {
    throw new ReplyError(invalidExpireTime(command))
  }
  operation.setExpiry(mode, Math.max(Math.min(ms, maxMs), -MAX_EXPIRY_MS))
}
