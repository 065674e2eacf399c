/**
 * Admission: the checks before a command is executed or queued. They cover the login, the
 * permissions of the user, the state of the connection, and the number of arguments. Each check
 * throws a `ReplyError`.
 */

import { overLimit } from '../../model/errors.ts'
import type { Arguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { Session } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { OPERATION_OVERHEAD_BYTES } from '../table/outcome-reply.ts'
import { denialOf, NO_PERMISSION } from '../table/permissions.ts'

/**
 * The maximum number of arguments of a command. Commands with a single operation, such as SADD, and
 * those with one for each key, such as MGET, are limited by their memory instead.
 */
const MAX_DIRECT_ARGUMENTS = 16_384

/**
 * Commands that a RESP2 client may send while it is subscribed. RESP2 has no push type, so the
 * client could mistake the replies of other commands for Pub/Sub messages.
 */
const FOR_SUBSCRIBERS: ReadonlySet<string> = new Set([
  'subscribe',
  'psubscribe',
  'unsubscribe',
  'punsubscribe',
  'ssubscribe',
  'sunsubscribe',
  'ping',
  'quit',
  'reset',
])

/** Checks that the client may send the command now. A denial is written to the access log. */
export function checkAllowed(session: Session, command: ResolvedCommand, args: Arguments, inMulti: boolean): void {
  checkPermission(session, command, args, inMulti)
  if (session.protocol === 2 && session.subscriptions > 0 && !FOR_SUBSCRIBERS.has(command.name)) {
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET'
    throw new ReplyError(`ERR Can't execute '${command.name}': only ${allowed} are allowed in this context`)
  }
  if (inMulti && command.row.flags.includes('no_multi')) {
    throw new ReplyError('ERR Command not allowed inside a transaction')
  }
}

function checkPermission(session: Session, command: ResolvedCommand, args: Arguments, inMulti: boolean): void {
  const { user, server, client } = session
  if (user === null) {
    if (!server.access.configured) throw new ReplyError(`DENIED ${server.access.whyLoginIsRequired}`)
    if (command.row.flags.includes('no_auth')) return
    throw new ReplyError('NOAUTH Authentication required.')
  }
  const denial = denialOf(user, command, args)
  if (denial === null) return
  server.access.log.denied(client, user.name, denial.reason, denial.object, inMulti ? 'multi' : 'toplevel')
  throw new ReplyError(NO_PERMISSION[denial.reason](denial.object))
}

/** Throws if a command has more than `MAX_DIRECT_ARGUMENTS`. */
export function checkArgumentCount(args: Arguments): void {
  if (args.count > MAX_DIRECT_ARGUMENTS)
    throw new ReplyError(overLimit(`too many arguments: the limit is ${MAX_DIRECT_ARGUMENTS}`))
}

/**
 * Throws if a command that cannot be divided, such as MSETNX, has so many keys that its `Operation`
 * objects would need more than `limitBytes` of memory. The check runs before they are allocated.
 */
export function checkKeyCount(command: ResolvedCommand, args: Arguments, limitBytes: number): void {
  if ((args.count - 1) * OPERATION_OVERHEAD_BYTES <= limitBytes) return
  const keys = Math.floor(limitBytes / OPERATION_OVERHEAD_BYTES / Math.max(1, command.row.keys[2]))
  throw new ReplyError(overLimit(`too many keys for '${command.name}': the limit is ${keys}`))
}
