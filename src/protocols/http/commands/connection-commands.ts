/**
 * Connection commands: the commands that HTTP refuses, because they change the state of a
 * connection or keep it waiting. A proxy sends the requests of many clients over one connection.
 */
import type { Arguments } from '../../../commands/arguments.ts'
import { ReplyError } from '../../../commands/reply-error.ts'
import type { ResolvedCommand } from '../../../commands/table/command-table.ts'

const USE_RESP = 'use the Redis protocol'

/**
 * For each command that is refused over HTTP, the advice in the error message on what to do
 * instead.
 */
const ADVICE: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'send the Authorization header': 'auth',
    'send the commands to /multi-exec': 'multi exec discard',
    'use a script': 'watch unwatch',
    'use the database parameter': 'select',
    'use the ack parameter': 'wait',
    'use the max-stale parameter': 'readonly readwrite',
    [USE_RESP]:
      'hello reset quit client asking monitor subscribe unsubscribe psubscribe punsubscribe ssubscribe sunsubscribe',
  }).flatMap(([advice, names]) => names.split(' ').map((name) => [name, advice] as const)),
)

/** Returns the error reply if the command needs a connection, otherwise `null`. */
export function connectionRefusalOf(command: ResolvedCommand, args: Arguments): string | null {
  if (command.action.kind === 'one') return null
  const advice = ADVICE.get(command.name) ?? (blocks(command, args) ? `do not block, or ${USE_RESP}` : null)
  return advice === null ? null : `ERR '${command.name}' needs a connection and is not available over HTTP: ${advice}`
}

/**
 * Whether this call of a command would block. XREAD and XREADGROUP block only with the option
 * BLOCK. Invalid arguments count as not blocking, so that the command reports its usual error.
 */
function blocks(command: ResolvedCommand, args: Arguments): boolean {
  const { action, row } = command
  if (!row.flags.includes('blocking') || !command.accepts(args.count)) return false
  try {
    return action.kind !== 'atomic' || action.timeoutMs?.(args) !== undefined
  } catch (error) {
    if (error instanceof ReplyError) return false
    throw error
  }
}
