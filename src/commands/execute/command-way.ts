/** Command way: describes Redis commands to `wayOf`, which chooses how they are executed. */
import type { Limits } from '../../cache/cache.ts'
import { type Way, wayOf } from '../../cache/locks/way.ts'
import { isSharded, slotOf } from '../../model/slot.ts'
import type { Session, Watch } from '../session/session.ts'
import { keyAfter } from '../table/key-positions.ts'
import { findsKeys, leavesSlot, mayWrite, slotOfCommand, type UnitCommand } from './unit-command.ts'

/** Returns the way of a command outside a transaction. */
export function wayOfCommand(session: Session, one: UnitCommand): Way {
  const { action, writes } = one.command
  const isByKey = action.kind === 'many' && !action.atomic
  // The only member reads key after key, as time and memory allow, so others can write in between.
  const isSpread = session.cache.cluster.alone
    ? isByKey && !writes && isSharded(one.database)
    : slotOfCommand(one) === null
  return wayOf({
    isSpread,
    isExempt: isByKey && (writes ? action.plain === undefined : session.readStaleMs > 0),
    mayCheck: !writes && (isByKey || (action.kind === 'atomic' && action.steps !== undefined)),
    isDivisible: isByKey,
  })
}

/** Returns the way of the commands of a transaction. */
export function wayOfUnit(session: Session, commands: readonly UnitCommand[], watches: readonly Watch[]): Way {
  const { cluster, limits } = session.cache
  const isOpenEnded = commands.some((one) => findsKeys(session, one))
  const isSpread = isOpenEnded || !(cluster.alone || isOnOneSlot(commands, watches))
  const isDivisible =
    isSpread &&
    !isOpenEnded &&
    watches.length === 0 &&
    commands.every(isDivisibleCommand) &&
    !writesAfterLongKey(commands, limits)
  return wayOf({
    isSpread,
    mayCheck: isDivisible && commands.every((one) => !mayWrite(one) && hasFixedOperations(one)),
    isDivisible,
  })
}

/** Whether all operations of a command are known before the first one is executed. */
export function hasFixedOperations({ command: { action } }: UnitCommand): boolean {
  return action.kind === 'one' || action.kind === 'many'
}

export function isOnOneSlot(commands: readonly UnitCommand[], watches: readonly Watch[]): boolean {
  let first: number | null = null
  const isFirst = (slot: number | null): boolean => {
    first ??= slot
    return slot !== null && slot === first
  }
  return commands.every((one) => isFirst(slotOfCommand(one))) && watches.every(({ key }) => isFirst(slotOf(key)))
}

function isDivisibleCommand(one: UnitCommand): boolean {
  const { action } = one.command
  return (action.kind === 'many' && !action.atomic) || (slotOfCommand(one) !== null && !leavesSlot(one))
}

/** Whether a write follows a key that will be refused. In another slot, it would be executed. */
function writesAfterLongKey(commands: readonly UnitCommand[], { maxKeyBytes }: Limits): boolean {
  const lastWrite = commands.findLastIndex(({ command }) => command.writes)
  return commands.some(({ command: { row }, args }, at) => {
    for (let i = keyAfter(row, args, 0); i > 0 && at < lastWrite; i = keyAfter(row, args, i))
      if (args.length(i) > maxKeyBytes) return true
    return false
  })
}
