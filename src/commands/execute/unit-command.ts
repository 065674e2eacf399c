/** Unit command: a command of an atomic unit, and the keys and slots that it uses. */
import { Operation } from '../../cache/operation.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { isSharded, slotIn, slotOf } from '../../model/slot.ts'
import { storedKey } from '../../model/stored-key.ts'
import type { Arguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { PreparedScript, Session } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'

/** A command on keys that is executed as part of an atomic unit. */
export interface UnitCommand {
  readonly command: ResolvedCommand
  readonly args: Arguments
  readonly database: number
  /** The script to run, if the command is EVAL or one of its variants. */
  readonly script?: PreparedScript
}

export function mayWrite({ command, script }: UnitCommand): boolean {
  return script === undefined ? command.writes : !script.readOnly
}

/** Returns copies of the key arguments of a command, without a database prefix. */
export function keysOf({ command, args }: Pick<UnitCommand, 'command' | 'args'>): Buffer[] {
  const keys: Buffer[] = []
  for (let i = keyAfter(command.row, args, 0); i > 0; i = keyAfter(command.row, args, i)) keys.push(args.copy(i))
  return keys
}

/**
 * Returns the keys that must be locked for a command, each with its database prefix. For MOVE and
 * COPY, the list includes the destination key in the other database. For a script without keys, it
 * holds one empty key, which routes the script to the slot of its database.
 */
export function storedKeysOf(one: UnitCommand): Buffer[] {
  const keys = keysOf(one)
  for (let i = 0; i < keys.length; i++) keys[i] = storedKey(one.database, keys[i] as Buffer)
  if (keys.length === 0 && one.script !== undefined) return [storedKey(one.database, NO_BYTES)]
  const { action, name } = one.command
  if (action.kind !== 'one' || (name !== 'move' && name !== 'copy')) return keys
  const operation = new Operation()
  try {
    action.prepare(one.args, operation)
    if (operation.targetDatabase !== null) keys.push(storedKey(operation.targetDatabase, operation.valueBytes()))
  } catch (error) {
    // Ignore invalid arguments here: the command reports them when it is executed.
    if (!(error instanceof ReplyError)) throw error
  }
  return keys
}

/** Returns the slot of a command's keys, or `null` if they are in several slots. */
export function slotOfCommand(one: UnitCommand): number | null {
  const { command, args, database } = one
  if (command.name === 'move' || command.name === 'copy') {
    const [first, ...others] = storedKeysOf(one).map((key) => slotOf(key))
    return others.every((other) => other === first) ? (first as number) : null
  }
  let slot: number | null = null
  for (let i = keyAfter(command.row, args, 0); i > 0; i = keyAfter(command.row, args, i)) {
    const own = slotIn(database, args.buffer, args.start(i), args.end(i))
    if (slot !== null && own !== slot) return null
    slot = own
  }
  return slot ?? slotIn(database, NO_BYTES)
}

/** Whether the command is a script without keys that must lock the keys as it finds them. */
export function findsKeys(session: Session, { command, args, database, script }: UnitCommand): boolean {
  return script !== undefined && keyAfter(command.row, args, 0) === 0 && locksFoundKeys(session, database, script)
}

/**
 * The same for a script that is known to have no keys. The only member has all keys, so it needs
 * locks only for a script that it may have to restart in time slices.
 */
export function locksFoundKeys({ cache }: Session, database: number, script: { readonly listsKeys: boolean }): boolean {
  return isSharded(database) && (!cache.cluster.alone || script.listsKeys)
}

/** See `PreparedScript.leavesSlot`. */
export function leavesSlot({ script, database }: UnitCommand): boolean {
  return script?.leavesSlot === true && isSharded(database)
}

/** Whether all that a script does can be undone. With a whole database, it can also flush it. */
export function isRepeatable({ cache }: Session, database: number): boolean {
  return isSharded(database) && !cache.cluster.alone
}

/** Whether the command may use keys that it does not name. */
export function usesOtherKeys({ command, script }: UnitCommand): boolean {
  return script !== undefined || command.row.sorts === true
}
