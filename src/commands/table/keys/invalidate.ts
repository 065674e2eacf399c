/** INVALIDATE, a command of Jackdaw: deletes all entries with a given tag or key prefix. */

import type { InvalidationResult, KeyGroup } from '../../../cache/cache.ts'
import type { Done } from '../../../model/errors.ts'
import { takePrefixShare } from '../../../requests/prefix-share.ts'
import { ReplyError, SYNTAX_ERROR } from '../../reply-error.ts'
import { tagArguments } from '../arguments/tag-arguments.ts'
import { finishWithError, NO_KEY } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'
import { NO_PERMISSION } from '../permissions.ts'

/**
 * Parses the arguments `PREFIX prefix` or `TAG tag ...` of INVALIDATE. Throws `ReplyError` unless
 * the user has write permission for every key that they could match.
 */
function groupArguments({ args, session: { user } }: Call, at: number): KeyGroup {
  if (args.is(at, 'TAG')) {
    if (user?.writesAllKeys !== true) throw new ReplyError(NO_PERMISSION.key('*'))
    // Refuse DRYRUN as the last argument. It would be parsed as another tag, and the command would
    // really delete the keys that the user only wanted to count.
    if (args.count > at + 2 && args.is(args.count - 1, 'DRYRUN'))
      throw new ReplyError('ERR DRYRUN must come before TAG')
    return { tags: tagArguments(args, at + 1, args.count - at - 1) }
  }
  if (args.count !== at + 2 || !args.is(at, 'PREFIX')) throw new ReplyError(SYNTAX_ERROR)
  const prefix = Buffer.from(args.bytes(at + 1))
  if (user?.mayWritePrefix(prefix) !== true) throw new ReplyError(NO_PERMISSION.key(prefix.toString()))
  return prefix
}

function runInvalidate(call: Call): void {
  const isDryRun = call.args.is(1, 'DRYRUN')
  const group = groupArguments(call, isDryRun ? 2 : 1)
  const { server, user, database } = call.session
  if (!isDryRun && user !== null && !('tags' in group))
    takePrefixShare(server.access, user, call.cache, database, group)
  const later = call.later()
  const counted: Done<number> = (error, keys) => {
    if (error !== null) {
      finishWithError(later, error)
      return
    }
    later.reply.integer(keys)
    later.finish()
  }
  const invalidated: Done<InvalidationResult> = (error, result) => {
    if (error !== null) {
      finishWithError(later, error)
      return
    }
    const { unreached } = result
    // The Node.js client parses this status.
    later.reply.simple(unreached.length === 0 ? 'OK' : `OK unreached: ${unreached.join(', ')}`)
    later.finish()
  }
  if (isDryRun) call.cache.count(group, counted)
  else call.cache.invalidate(group, invalidated)
}

export const INVALIDATE: CommandRow = {
  name: 'INVALIDATE',
  arity: -3,
  flags: ['write'],
  keys: NO_KEY,
  group: 'generic',
  summary:
    'Deletes all keys with a prefix, or with any of the tags, in the selected database. With DRYRUN, returns their number instead.',
  since: '0.1.0',
  complexity: 'O(1); memory is released in small steps. O(N) with DRYRUN.',
  syntax: '[DRYRUN] <PREFIX prefix | TAG tag [tag ...]>',
  action: { kind: 'direct', run: runInvalidate },
}
