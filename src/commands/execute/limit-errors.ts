/**
 * Limit errors: the replies of commands that exceed a limit that Redis lacks. The author of a
 * transaction does not expect them, so its later writes are refused. Otherwise `DEL` could remove
 * the sources of a union that was not stored.
 *
 * The errors are recognised by the start of their text, because nothing else is left of an error
 * that has passed through a script or another member.
 */
import { Op } from '../../cache/operation.ts'
import { LIMIT_ERRORS } from '../../model/errors.ts'
import { failureText } from '../table/failure-reply.ts'

export const AFTER_REFUSAL: string = failureText('EARLIER_COMMAND_REFUSED', Op.Get)

const TEXTS = Array.from(LIMIT_ERRORS, (code) => failureText(code, Op.Get))
const PATTERNS: readonly RegExp[] = [
  /^ERR (a|an|the) (key|value|item) has \d+ bytes, over the limit/,
  /^ERR The key has [\d.]+ MiB/,
  /^ERR the time to live is above 0 and at most/,
  /^ERR (pattern|channel) is too (long|costly)/,
  /^ERR (LCS is limited|KEYS answers at most)/,
  // RESTORE reports a value that is too large as bad data.
  /^ERR (Bad data format|the value is over the limit of one item per byte)/,
  /^ERR (The script ran for too long|A script with keys of several slots can publish)/,
  /^ERR (Error (running|compiling) script.*|user_script:\d+: )?not enough memory/,
  /^ERR (it is too large for one message|a transaction over several slots may have)/,
  /^ERR the \w+ of the transaction are over the limit/,
  /^ERR value is out of range, value must between -1000000 /,
  // Outside a script, the outcome tells this limit from that of Redis, which has the same text.
  /^ERR string exceeds maximum allowed size .* script: /,
  /^ERR (SWAPDB is not supported|This Redis command is not allowed from script, because)/,
  // To its clients, a sharded database is a single Redis, which has no such rules.
  /^ERR (BY and GET options of SORT denied|Script attempted to access a non local key)/,
  /^ERR (This Redis command|SCAN) waits for other members/,
]

/** `error` is the text of an error reply, or `null` for any other reply. */
export function isLimitError(error: string | null): boolean {
  if (error === null) return false
  return TEXTS.some((text) => error.startsWith(text)) || PATTERNS.some((pattern) => pattern.test(error))
}
