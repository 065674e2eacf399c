/**
 * Durations in requests: seconds (`30`, `0.5`), or a number with a unit (`500ms`, `5s`, `5m`, `2h`,
 * `1d`).
 */
import { CacheError } from '../../../model/errors.ts'

const MS_BY_UNIT: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/** The longest TTL that a request may set: ten years of 365 days. */
export const MAX_TTL_MS = 10 * 365 * 86_400_000

/** The syntax of a duration, as a string so that the OpenAPI document can use it too. */
export const DURATION_PATTERN = '^(\\d+(?:\\.\\d+)?)(ms|s|m|h|d)?$'
const DURATION = new RegExp(DURATION_PATTERN)
/** A duration other than zero. It has no lookahead, which some code generators lack. */
export const TTL_PATTERN = '^(0*[1-9]\\d*(\\.\\d+)?|0+\\.0*[1-9]\\d*)(ms|s|m|h|d)?$'

/** Returns milliseconds, rounded to a whole number, or `null` if `text` is not a duration. */
export function parseDurationMs(text: string): number | null {
  const [, number, unit = 's'] = DURATION.exec(text) ?? []
  return number === undefined ? null : Math.round(Number(number) * (MS_BY_UNIT[unit] as number))
}

/**
 * Parses a TTL to milliseconds. Throws `CacheError` TTL_INVALID if `text` is not a duration, is
 * below 1 ms or exceeds ten years.
 */
export function parseTtlMs(text: string): number {
  const ms = parseDurationMs(text)
  if (ms === null) {
    throw new CacheError(
      'TTL_INVALID',
      'ttl must be a number of seconds, or a number with ms, s, m, h or d, such as 500ms or 5m',
    )
  }
  if (ms < 1 || ms > MAX_TTL_MS)
    throw new CacheError('TTL_INVALID', 'ttl must be at least 1 ms and at most 10 years (3650d)')
  return ms
}
