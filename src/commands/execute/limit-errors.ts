/**
 * Limit errors: the replies of commands that exceed a limit that Redis lacks. The author of a
 * transaction does not expect them, so its later writes are refused. Otherwise `DEL` could remove
 * the sources of a union that was not stored.
 *
 * These errors have a RESP code of their own, which also passes through scripts and other members.
 */
import { Op } from '../../cache/operation.ts'
import { LIMIT_CODES } from '../../model/errors.ts'
import { failureText } from '../table/failure-reply.ts'

export const AFTER_REFUSAL: string = failureText('EARLIER_COMMAND_REFUSED', Op.Get)

/** The code need not come first, because a script can quote the error in one of its own. */
const LIMIT = new RegExp(`\\b(${[...LIMIT_CODES].join('|')})\\b`)
/** Lua reports a lack of memory only as text. */
const NO_LUA_MEMORY = /^ERR (Error (running|compiling) script.*|user_script:\d+: )?not enough memory/

export function isLuaMemoryError(error: string): boolean {
  return NO_LUA_MEMORY.test(error)
}

/** `error` is the text of an error reply, or `null` for any other reply. */
export function isLimitError(error: string | null): boolean {
  return error !== null && (LIMIT.test(error) || isLuaMemoryError(error))
}
