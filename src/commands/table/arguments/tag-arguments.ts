/** Parses the tags in the arguments of SET and INVALIDATE. */
import { MAX_TAGS, refusalOfTags } from '../../../model/tags.ts'
import type { Arguments } from '../../arguments.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'

/** Returns views of the `count` tags from argument `first` on. Throws `ReplyError` if invalid. */
export function tagArguments(args: Arguments, first: number, count: number): Buffer[] {
  if (first + count > args.count) throw new ReplyError(SYNTAX_ERROR)
  const tags = Array.from({ length: Math.min(count, MAX_TAGS + 1) }, (_, i) => args.bytes(first + i))
  const refusal = refusalOfTags(tags)
  if (refusal !== null) throw new ReplyError(`ERR ${refusal.message}`)
  return tags
}
