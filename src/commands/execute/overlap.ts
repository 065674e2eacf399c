/**
 * Which commands may begin while earlier commands of their client are unanswered
 * (docs/concepts/pipelines.md). All others are barriers. A command can also turn out to be one
 * later, when its script or its slots are known (`RequestOrder.makeBarrier`).
 */
import { isSharded } from '../../model/slot.ts'
import type { Arguments } from '../arguments.ts'
import type { Session } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { firstStreamAt, keyAfter } from '../table/key-positions.ts'
import { isLong } from './long-command.ts'
import { slotOfCommand } from './unit-command.ts'

/** Commands that neither read nor change anything that a command in progress uses. */
const STATELESS: ReadonlySet<string> = new Set(['ping', 'echo', 'time', 'multi', 'discard'])

/** Whether a command overlaps. EXEC does if all its commands do. */
export function overlaps(command: ResolvedCommand, args: Arguments, session: Session): boolean {
  const { action, row } = command
  const { database } = session
  if (!command.accepts(args.count)) return false
  if (action.kind === 'one' || STATELESS.has(command.name)) return true
  // A subscriber must get the reply to PUBLISH before its own message.
  if (command.publishes) return session.subscriptions === 0
  // On a single member, a command may use keys of any slots together, even undeclared ones.
  if (isSharded(database) && session.cache.cluster.alone) return false
  if (action.kind === 'many') return !isLong(command, args)
  if (action.kind === 'atomic') return !mayBlock(command, args) && slotOfCommand({ command, args, database }) !== null
  return action.kind === 'direct' && action.script !== undefined && (!isSharded(database) || keyAfter(row, args, 0) > 0)
}

/**
 * Whether a command is one request on several slots, such as RENAME or SINTER. Such commands are
 * barriers for all others, but may follow each other in a chain (`RequestOrder.follow`).
 */
export function spansSlots(command: ResolvedCommand, args: Arguments, { cache, database }: Session): boolean {
  const { action } = command
  if (cache.cluster.alone || !command.accepts(args.count)) return false
  const isOneRequest =
    action.kind === 'one' ||
    (action.kind === 'atomic' && action.steps === undefined && !mayBlock(command, args)) ||
    (action.kind === 'direct' && action.script !== undefined)
  return isOneRequest && slotOfCommand({ command, args, database }) === null
}

/** Whether a command such as BLPOP may wait for other clients. */
export function mayBlock({ row }: ResolvedCommand, args: Arguments): boolean {
  if (!row.readsStreams) return row.flags.includes('blocking')
  for (let i = firstStreamAt(args) - 1; i > 0; i--) if (args.is(i, 'BLOCK')) return true
  return false
}
