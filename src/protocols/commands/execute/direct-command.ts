/** Runs direct commands: those that have no operations on keys, such as PING or PUBLISH. */
import type { Action, Call, DeferredReply, SessionCommand } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'

/**
 * Runs a command as part of a transaction or a script. Returns whether its reply is complete. If
 * not, `finish` is called later.
 */
export function runDirect({ action }: ResolvedCommand, call: Omit<Call, 'later'>, finish: () => void): boolean {
  let deferred = false
  const later = (): DeferredReply => {
    deferred = true
    return { args: call.args, reply: call.reply, finish }
  }
  runOf(action)({ ...call, later })
  return !deferred
}

/**
 * Returns the function that runs a direct command. For a container such as COMMAND, this is the
 * function for a call without a subcommand.
 */
export function runOf(action: Action): SessionCommand['run'] {
  const run = action.kind === 'direct' ? action.run : action.kind === 'container' ? action.bare : undefined
  if (run === undefined) throw new Error(`a command of kind ${action.kind} has nothing to run`)
  return run
}
