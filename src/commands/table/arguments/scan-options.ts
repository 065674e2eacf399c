/** The cursor and the options that SCAN, SSCAN, HSCAN and ZSCAN have in common. */
import type { Arguments } from '../../arguments.ts'
import { INVALID_CURSOR, ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { integerArgument } from './integer-argument.ts'
import { patternArgument } from './name-argument.ts'

const DEFAULT_COUNT = 10

const ZERO = 0x30
/** A cursor has only digits. An empty cursor is valid too and means 0, as in Redis. */
const MAX_DIGITS = 15
/** The exclusive upper limit for a cursor. */
const CURSOR_END = 2 ** 48

export interface ScanOptions {
  readonly cursor: number
  readonly count: number
  readonly pattern: Buffer | null
}

export function cursorArgument(args: Arguments, at: number): number {
  let cursor = args.length(at) > MAX_DIGITS ? CURSOR_END : 0
  for (let i = args.start(at); i < args.end(at) && cursor < CURSOR_END; i++) {
    const digit = (args.buffer[i] as number) - ZERO
    cursor = digit >= 0 && digit <= 9 ? 10 * cursor + digit : CURSOR_END
  }
  if (cursor >= CURSOR_END) throw new ReplyError(INVALID_CURSOR)
  return cursor
}

/**
 * Parses the cursor in argument `at` and the options after it. MATCH and COUNT are parsed here. For
 * any other option, the callback `another` gets its index, and returns how many arguments it has
 * consumed, or 0 for a syntax error. As in Redis, the cursor is checked first.
 */
export function scanOptions(
  args: Arguments,
  at: number,
  { maxCount, maxKeyBytes }: { readonly maxCount: number; readonly maxKeyBytes: number },
  another: (i: number) => number,
): ScanOptions {
  const cursor = cursorArgument(args, at)
  let count = DEFAULT_COUNT
  let pattern: Buffer | null = null
  for (let i = at + 1; i < args.count; ) {
    const hasValue = i + 1 < args.count
    let length = 2
    if (hasValue && args.is(i, 'COUNT')) {
      const asked = integerArgument(args, i + 1)
      if (asked < 1) throw new ReplyError(SYNTAX_ERROR)
      count = Math.min(maxCount, Number(asked))
    } else if (hasValue && args.is(i, 'MATCH')) {
      pattern = patternArgument(args, i + 1, { maxKeyBytes })
    } else {
      length = another(i)
      if (length === 0) throw new ReplyError(SYNTAX_ERROR)
    }
    i += length
  }
  return { cursor, count, pattern }
}
