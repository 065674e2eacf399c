/**
 * Executes a command that has one operation for each of its keys, such as MGET or DEL.
 *
 * `command-way.ts` says how: as one transaction, in parts (MSET), or slot by slot (DEL). Reads run
 * in parallel, and are repeated in parts if a slot has changed meanwhile.
 */
import type { PartedRequest } from '../../cache/cache.ts'
import { ReadCheck } from '../../cache/locks/read-check.ts'
import type { Way } from '../../cache/locks/way.ts'
import { beginEach, executeMany, worstOf } from '../../cache/many-operations.ts'
import { copyOutcome, Flag, type OnOutcome, Op, type Operation, type Outcome } from '../../cache/operation.ts'
import { SMALL_RESULT_BYTES } from '../../cache/response-room.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { afterPartialEffect, type CacheError } from '../../model/errors.ts'
import { slotIn } from '../../model/slot.ts'
import { storedKey } from '../../model/stored-key.ts'
import type { Arguments } from '../arguments.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Session } from '../session/session.ts'
import type { DeferredReply, ManyOperations, SavedOutcome } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { errorText, outcomeBytes, replyTooLarge } from '../table/outcome-reply.ts'
import type { AtomicCommands } from './atomic-commands.ts'
import { CommandReply } from './command-reply.ts'
import { wayOfCommand } from './command-way.ts'
import type { KeyBatch } from './key-batch.ts'
import { isLong, LongCommand } from './long-command.ts'
import { adaptTo } from './pipeline.ts'
import { type Repeat, SlotParts } from './slot-parts.ts'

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

/** Gets a function that writes the reply of a command. */
type KeysDone = (write: (reply: ReplyWriter) => void) => void

/** What a part of a long command needs to know about the whole. */
interface Whole {
  readonly way: Way
  /** True if an earlier part has changed a key. */
  readonly hasWritten: boolean
  /** The check of all parts. The caller repeats the whole command if it fails. */
  readonly check: ReadCheck | null
}

/**
 * `executed` is the number of leading keys to skip, because the fast path (`KeyBatch`) has already
 * read them. `whole` is set if these keys are a part of a long command.
 */
export function executeKeys(
  session: Session,
  context: ManyKeysContext,
  command: ResolvedCommand,
  args: Arguments,
  executed: number,
  done: KeysDone,
  whole: Whole | null = null,
): void {
  const { keyBatch, maxManyBytes } = context
  const { cache, clock, database, order, boundary, room, timing } = session
  const { writes } = command
  const action = command.action as ManyOperations
  const way = whole?.way ?? wayOfCommand(session, { command, args, database })
  if (way === 'parts') {
    order.expect(1)
    order.inParts(lockedRequest(session, null, context, command, args, done))
    return
  }
  const check = whole?.check ?? (way === 'checked' ? new ReadCheck(clock) : null)
  // A lone operation is cheaper without a transaction.
  const isUnit = (way === 'unit' && (args.count > 2 || action.atomic)) || way === 'copies'
  const values = executed > 0 ? keyBatch.takeValues() : undefined
  // A transaction must read all its keys at once, also those that the fast path has read.
  const batched = isUnit ? undefined : values
  let held = batched === undefined ? 0 : keyBatch.heldBytes
  const operations = action.prepare(args, cache.limits).slice(isUnit ? 0 : executed)
  for (const operation of operations) {
    adaptTo(session, operation, writes, cache)
    if (check !== null) operation.flags |= Flag.WantChange
  }
  const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
  let isPartial = whole?.hasWritten === true
  const save = (index: number, outcome: Outcome): void => {
    isPartial ||= outcome.written && !isUnit
    if (order.isClosed || held > maxManyBytes) return
    try {
      check?.saw(outcome)
      held += outcomeBytes(outcome)
      if (held > maxManyBytes) outcomes.fill(null)
      else outcomes[index] = copyOutcome(outcome)
    } catch (fault) {
      boundary.fail(fault)
    }
  }
  const finish = (error: CacheError | null): void => {
    try {
      if (whole === null && error === null && held <= maxManyBytes && check?.mustRepeat && !order.isClosed) {
        cache.executeParts(lockedRequest(session, { room, timing }, context, command, args, done))
        return
      }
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
    order.expect(operations.length, check !== null)
    for (let at = 1; check !== null && at <= executed; at++)
      order.keepFromWrites(slotIn(cache.database, args.buffer, args.start(at), args.end(at)))
    const read = (): void => executeMany(order, clock, operations, save, finish)
    if (whole === null && check !== null) check.start(read)
    else read()
  }
}

/** Returns the request that executes a command with locks on all its slots. */
function lockedRequest(
  session: Session,
  repeat: Repeat | null,
  { atomic, maxManyBytes: maxReplyBytes }: ManyKeysContext,
  command: ResolvedCommand,
  args: Arguments,
  done: KeysDone,
): PartedRequest {
  const { database, protocol } = session
  return new SlotParts(session, protocol, [{ command, args, database }]).request(
    atomic,
    repeat,
    (error, [one = NO_BYTES]) =>
      done((reply) => {
        session.answering = command
        if (error !== null) reply.error(errorText(error, command.writes ? Op.Set : Op.Get))
        else if (one.length > maxReplyBytes) reply.error(replyTooLarge(maxReplyBytes))
        else reply.encoded(one, false)
      }),
  )
}

/** Executes a command with very many keys in sections, one after the other (`long-command.ts`). */
export function executeLong(
  session: Session,
  context: ManyKeysContext,
  command: ResolvedCommand,
  args: Arguments,
  defer: () => DeferredReply,
): void {
  const { protocol, database, cache, room, order } = session
  const { maxManyBytes, atomic } = context
  const long = new LongCommand(command, args, cache.limits)
  const runWithLocks = (later: DeferredReply): void =>
    order.inParts(
      lockedRequest(session, command.writes ? null : session, context, command, args, (write) => {
        write(later.reply)
        later.finish()
      }),
    )
  const way = wayOfCommand(session, { command, args, database })
  if (way === 'parts') {
    long.checkUnit(long.keys)
    runWithLocks(defer())
    return
  }
  const parts = way === 'unit' ? [args].values() : command.writes ? long.bySlot(database) : long.inOrder()
  const check = way === 'checked' ? new ReadCheck(session.clock) : null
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
    if (check?.mustRepeat) {
      runWithLocks(later)
      return
    }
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
      executeKeys(session, context, command, part, 0, finish, { way, hasWritten: long.hasWritten, check })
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
