/**
 * Arguments that are patterns or names of channels. Their length is limited like that of keys,
 * which bounds the cost of matching them.
 */
import type { Limits } from '../../../cache/cache.ts'
import { backtrackBytes } from '../../../lib/glob.ts'
import { overLimit } from '../../../model/errors.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'

const MAX_BACKTRACK_BYTES = 256

/**
 * Returns a view of the glob pattern in argument `i`. A pattern may be twice as long as a key, so
 * that every character of a key can be escaped.
 */
export function patternArgument(args: Arguments, i: number, { maxKeyBytes }: Pick<Limits, 'maxKeyBytes'>): Buffer {
  if (args.length(i) > 2 * maxKeyBytes)
    throw new ReplyError(overLimit(`pattern is too long, the limit is ${2 * maxKeyBytes} bytes`))
  return args.bytes(i)
}

/**
 * Like `patternArgument`, but also refuses a pattern that can be costly to match. A subscription,
 * for example, cannot report an error later.
 */
export function cheapPatternArgument(args: Arguments, i: number, limits: Limits): Buffer {
  const pattern = patternArgument(args, i, limits)
  if (backtrackBytes(pattern) > MAX_BACKTRACK_BYTES)
    throw new ReplyError(overLimit(`pattern is too costly, the limit is ${MAX_BACKTRACK_BYTES} bytes after each *`))
  return pattern
}

/** Throws `ReplyError` if the name of the channel in argument `i` is too long. */
export function checkChannel(args: Arguments, i: number, { maxKeyBytes }: Limits): void {
  if (args.length(i) > maxKeyBytes)
    throw new ReplyError(overLimit(`channel is too long, the limit is ${maxKeyBytes} bytes`))
}
