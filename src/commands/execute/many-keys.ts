/**
 * Executes a command that has one operation for each of its keys, such as MGET or DEL.
 *
 * If the command is atomic or its database is unsharded, the operations run as one transaction. So
 * do the writes of a single member. Otherwise the writes to each slot are applied atomically, and
 * reads run in parallel.
 */
import { beginEach, executeMany, worstOf } from '../../cache/many-operations.ts'
import { copyOutcome, type OnOutcome, Op, type Operation, type Outcome } from '../../cache/operation.ts'
import { SMALL_RESULT_BYTES } from '../../cache/response-room.ts'
import { afterPartialEffect, type CacheError } from '../../model/errors.ts'
import { isSharded } from '../../model/slot.ts'
import { storedKey } from '../../model/stored-key.ts'
import type { Arguments } from '../arguments.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Session } from '../session/session.ts'
import type { DeferredReply, ManyOperations, SavedOutcome } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { errorText, outcomeBytes, replyTooLarge } from '../table/outcome-reply.ts'
import type { AtomicCommands } from './atomic-commands.ts'
import { CommandReply } from './command-reply.ts'
import type { KeyBatch } from './key-batch.ts'
import { isLong, LongCommand } from './long-command.ts'
import { adaptTo } from './pipeline.ts'

export interface ManyKeysContext {
  /**
   * The helper that executes the keys of MGET and MSET in bulk. All clients can share one instance,
   * because it is filled and emptied synchronously.
   */
  readonly keyBatch: KeyBatch
  /**
   * The limit for the total bytes of keys and values of a command such as MGET. It equals the
   * output limit of a connection.
   */
  readonly maxManyBytes: number
  readonly atomic: AtomicCommands
}

/**
 * `executed` is the number of leading keys to skip, because the fast path (`KeyBatch`) has already
 * read them. `done` gets a function that writes the reply. `hasWritten` is true if these keys are a
 * part of a long command, and an earlier part has changed a key.
 */
export function executeKeys(
  session: Session,
  { keyBatch, maxManyBytes }: ManyKeysContext,
  command: ResolvedCommand,
  args: Arguments,
  executed: number,
  done: (write: (reply: ReplyWriter) => void) => void,
  hasWritten: boolean = false,
): void {
  const { cache, order, boundary } = session
  const { writes } = command
  const action = command.action as ManyOperations
  const batched = executed > 0 ? keyBatch.takeValues() : undefined
  let held = executed > 0 ? keyBatch.heldBytes : 0
  const operations = action.prepare(args, cache.limits).slice(executed)
  for (const operation of operations) adaptTo(session, operation, writes, cache)
  const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
  const isUnit = action.atomic || !isSharded(cache.database) || (writes && operations.length > 1 && cache.cluster.alone)
  let isPartial = hasWritten
  const save = (index: number, outcome: Outcome): void => {
    isPartial ||= outcome.written && !isUnit
    if (order.isClosed || held > maxManyBytes) return
    try {
      held += outcomeBytes(outcome)
      if (held > maxManyBytes) outcomes.fill(null)
      else outcomes[index] = copyOutcome(outcome)
    } catch (fault) {
      boundary.fail(fault)
    }
  }
  const finish = (error: CacheError | null): void => {
    try {
      done((reply) => {
        session.answering = command
        if (held > maxManyBytes) reply.error(replyTooLarge(maxManyBytes))
        else if (error === null) action.writeReply(reply, outcomes, args, batched)
        else reply.error(errorText(isPartial ? afterPartialEffect(error) : error, operations[0]?.code ?? Op.Get))
      })
    } catch (fault) {
      boundary.fail(fault)
    }
  }
  if (isUnit) {
    order.expect(1)
    order.transact(operations, save, finish)
  } else if (writes) executeBySlot(session, operations, save, finish)
  else {
    order.expect(operations.length)
    executeMany(order, session.clock, operations, save, finish)
  }
}

/** Executes a command with very many keys in parts, one after the other (`long-command.ts`). */
export function executeInParts(
  session: Session,
  context: ManyKeysContext,
  command: ResolvedCommand,
  args: Arguments,
  defer: () => DeferredReply,
): void {
  const { protocol, database, cache, room, order } = session
  const { maxManyBytes, atomic } = context
  const long = new LongCommand(command, args, cache.limits)
  const isUnit = !isSharded(database) || (command.writes && cache.cluster.alone)
  const parts = isUnit ? [args].values() : command.writes ? long.bySlot(database) : long.inOrder()
  const later = defer()
  const partReply = new CommandReply(protocol)
  const replied = (reply: Buffer): void => {
    if (long.add(reply) && long.replyBytes <= maxManyBytes) {
      if (long.replyBytes > SMALL_RESULT_BYTES) room?.release(long.replyBytes)
      session.clock.queue.add(next)
      return
    }
    if (long.replyBytes > maxManyBytes) later.reply.error(replyTooLarge(maxManyBytes))
    else long.writeReply(later.reply)
    later.finish()
  }
  const next = (): void => {
    if (order.isClosed) return
    const part = parts.next().value as Arguments | undefined
    if (part === undefined) {
      long.writeReply(later.reply)
      later.finish()
    } else if (isLong(command, part)) {
      const commands = [{ command, args: part, database }]
      const route = storedKey(database, part.copy(1))
      atomic.run({ session, protocol, commands, watches: [], route }, (error, replies) => {
        if (error !== null)
          partReply.writer.error(errorText(long.hasWritten ? afterPartialEffect(error) : error, Op.Get))
        replied(replies?.[0] ?? partReply.toOwnBuffer())
      })
    } else {
      const finish = (write: (reply: ReplyWriter) => void): void => {
        if (order.isClosed) return
        write(partReply.writer)
        replied(partReply.toOwnBuffer())
      }
      executeKeys(session, context, command, part, 0, finish, long.hasWritten)
    }
  }
  next()
}

/**
 * Groups the operations by slot, and executes each group as one transaction, independently of the
 * other groups. `done` gets the most serious error.
 */
function executeBySlot(
  { order, clock, database }: Session,
  operations: readonly Operation[],
  each: OnOutcome,
  done: (error: CacheError | null) => void,
): void {
  const groups = [...Map.groupBy(operations.keys(), (index) => operations[index]?.slotIn(database)).values()]
  const errors: (CacheError | null)[] = groups.map(() => null)
  const begin = (group: number, onFinish: () => void): boolean => {
    const indices = groups[group] as number[]
    const own = indices.map((index) => operations[index] as Operation)
    const finish = (error: CacheError | null): void => {
      errors[group] = error
      onFinish()
    }
    if (own.length > 1) {
      order.transact(own, (i, outcome) => each(indices[i] as number, outcome), finish)
    } else {
      // A lone operation is cheaper without a transaction.
      order.execute(own[0] as Operation, (error, outcome) => {
        if (outcome !== null) each(indices[0] as number, outcome)
        finish(error)
      })
    }
    return true
  }
  order.expect(groups.length)
  beginEach(clock, groups.length, begin, () => done(worstOf(errors)))
}
