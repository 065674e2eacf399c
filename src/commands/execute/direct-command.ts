/** Runs direct commands: those that have no operations on keys, such as PING or PUBLISH. */
import type { Action, Call, DeferredReply, SessionCommand } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'

/**
 * Runs a command that has no operations on keys, such as PING, inside a transaction or a script.
 * Returns true if its reply is complete. Otherwise `finish` is called when the reply is complete.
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
 * Returns the function that runs a command without operations on keys. For a command with
 * subcommands, such as COMMAND, it is the function that handles a call without a subcommand.
 */
export function runOf(action: Action): SessionCommand['run'] {
  const run = action.kind === 'direct' ? action.run : action.kind === 'container' ? action.bare : undefined
  if (run === undefined) throw new Error(`a command of kind ${action.kind} has nothing to run`)
  return run
}
