/** What commands on several lists, sets or sorted sets have in common. */
import type { StringReader } from '../../../collections/index.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import type { ReplyWriter } from '../../reply-writer.ts'
import { countArgument } from '../arguments/integer-argument.ts'

export interface PopOptions {
  /** The index of the argument after the last key. */
  readonly keysEnd: number
  /**
   * True if the client's direction argument is RIGHT (for LMPOP) or MAX (for ZMPOP). False for LEFT
   * or MIN.
   */
  readonly isSecond: boolean
  readonly count: number
}

/**
 * Parses the arguments of LMPOP or ZMPOP. Argument `countAt` is `numkeys`. `words` are the two
 * directions, one of which must follow the keys.
 */
export function popOptions(args: Arguments, countAt: number, words: readonly [string, string]): PopOptions {
  const keysEnd = countAt + 1 + Number(countArgument(args, countAt, 'ERR numkeys should be greater than 0', 1))
  const isSecond = keysEnd < args.count && args.is(keysEnd, words[1])
  const hasCount = args.count === keysEnd + 3 && args.is(keysEnd + 1, 'COUNT')
  if (keysEnd >= args.count || (!isSecond && !args.is(keysEnd, words[0])) || (args.count > keysEnd + 1 && !hasCount))
    throw new ReplyError(SYNTAX_ERROR)
  const count = hasCount ? Number(countArgument(args, keysEnd + 2, 'ERR count should be greater than 0', 1)) : 1
  return { keysEnd, isSecond, count }
}

/**
 * Pops from the first non-empty key among the arguments `[from, end)`. The reply is an array of
 * `parts` elements: the name of that key, followed by what `write` adds. If all keys are empty, the
 * reply is null.
 */
export function popFirst(
  args: Arguments,
  reply: ReplyWriter,
  [from, end]: readonly [number, number],
  parts: number,
  pop: (i: number) => StringReader,
  write: (items: StringReader) => void,
): void {
  for (let i = from; i < end; i++) {
    const items = pop(i)
    if (!items.hasMore) continue
    reply.array(parts)
    reply.bulk(args.buffer, args.start(i), args.end(i))
    write(items)
    return
  }
  reply.nilArray()
}

/**
 * Parses LIMIT of SINTERCARD and ZINTERCARD, from argument `from` on. Returns `Infinity` if there
 * is no limit.
 */
export function limitOption(args: Arguments, from: number): number {
  let limit = Infinity
  for (let i = from; i < args.count; i += 2) {
    if (!args.is(i, 'LIMIT') || i + 1 === args.count) throw new ReplyError(SYNTAX_ERROR)
    limit = Number(countArgument(args, i + 1, "ERR LIMIT can't be negative")) || Infinity
  }
  return limit
}
