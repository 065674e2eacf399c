/** INVALIDATE: throws away all entries that belong together. A command of Jackdaw. */
import type { FlushResult } from '../../../../cache/cache.ts'
import type { CacheError } from '../../../../lib/errors.ts'
import { ReplyError, SYNTAX_ERROR } from '../../protocol/reply-error.ts'
import type { Call, CommandRow } from '../command.ts'
import { NO_PERMISSION } from '../permissions.ts'
import { finishWithError, NO_KEY } from '../row.ts'

function runInvalidate(call: Call): void {
  const isDryRun = call.args.is(1, 'DRYRUN')
  const scope = isDryRun ? 2 : 1
  if (call.args.count !== scope + 2 || !call.args.is(scope, 'PREFIX')) throw new ReplyError(SYNTAX_ERROR)
  const prefix = Buffer.from(call.args.bytes(scope + 1))
  if (call.session.user?.mayWritePrefix(prefix) !== true) throw new ReplyError(NO_PERMISSION.key(prefix.toString()))
  const later = call.later()
  const counted = (error: CacheError | null, keys: number): void => {
    if (error !== null) {
      finishWithError(later, error)
      return
    }
    later.reply.integer(keys)
    later.finish()
  }
  const invalidated = (error: CacheError | null, result: FlushResult | null): void => {
    if (error !== null) {
      finishWithError(later, error)
      return
    }
    const unreached = result?.unreached ?? []
    if (unreached.length === 0) later.reply.ok()
    else later.reply.error(`ERR invalidated, but ${unreached.join(', ')} did not respond and will follow later`)
    later.finish()
  }
  if (isDryRun) call.cache.count(prefix, counted)
  else call.cache.invalidate(prefix, invalidated)
}

export const INVALIDATE: CommandRow = {
  name: 'INVALIDATE',
  arity: -3,
  flags: ['write'],
  keys: NO_KEY,
  group: 'generic',
  summary: 'Deletes all keys with a prefix in the selected database. With DRYRUN, returns their number instead.',
  since: '0.1.0',
  complexity: 'O(1); memory is released in small steps. O(N) with DRYRUN.',
  syntax: '[DRYRUN] PREFIX prefix',
  action: { kind: 'direct', run: runInvalidate },
}
