/**
 * Transaction: what MULTI has queued, and how EXEC executes it.
 *
 * All queued commands and scripts that have keys form one atomic unit, so no other client's command
 * runs between them. The unit begins by checking that the watched keys are unchanged. In a cluster,
 * a unit with keys in several slots is executed slot by slot, provided that no key is watched and
 * no command needs two slots. If one slot fails, each command on that slot gets the error as its
 * reply.
 *
 * The replies are written afterwards, in order. Commands without keys, such as PUBLISH, are
 * executed only when their reply is written, that is, after the unit. A few commands must keep
 * their position and therefore split the transaction into several units (see `divides`).
 *
 * No reply is dropped. If a reply would exceed the size limit for all replies of the transaction,
 * its command fails instead, and changes nothing.
 */
import type { Cache } from '../../cache/cache.ts'
import { copyOutcome, Op, Operation, type Outcome, operationRow } from '../../cache/operation.ts'
import { SMALL_RESULT_BYTES } from '../../cache/response-room.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import { garbage } from '../../lib/garbage.ts'
import { TimeSlice } from '../../lib/time-slice.ts'
import type { Entry } from '../../model/entry.ts'
import { CacheError, failureOf } from '../../model/errors.ts'
import { isSharded, slotOf } from '../../model/slot.ts'
import { beginEach, executeBySlot, worstOf } from '../../requests/parallel-operations.ts'
import type { Arguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { Session, Watch } from '../session/session.ts'
import type { SavedOutcome, SessionCommand } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { CROSS_SLOT, errorText, NO_ROOM_FOR_REPLY, outcomeBytes } from '../table/outcome-reply.ts'
import { type AtomicCommands, requirement, storedKeysOf, type UnitCommand } from './atomic-commands.ts'
import { BufferedReply } from './buffered-reply.ts'

export interface Queued {
  readonly command: ResolvedCommand
  /** A copy of the arguments, which stays valid until the command is executed. */
  readonly args: Arguments
}

/** Runs a command that has no operations on keys. `done` may be called during the call. */
export type RunDirect = (queued: Queued, reply: ReplyWriter, done: () => void) => void

/**
 * A queued command that belongs to an atomic unit, with its position in the transaction's queue.
 */
interface IndexedCommand extends UnitCommand {
  readonly index: number
}

/**
 * A queued command and the range `[from, to)` of its operations in the transaction. If its
 * arguments are invalid, the range is empty and `refused` has the error reply.
 */
interface Part {
  readonly unitCommand: IndexedCommand
  readonly from: number
  readonly to: number
  readonly refused: string | null
  /** True if the command must be atomic and has keys in several slots. */
  readonly spansSlots: boolean
}

/**
 * The queued commands that have been collected to be executed together as the next atomic unit, and
 * the database that is selected after the last of them.
 */
interface Unit {
  readonly unitCommands: IndexedCommand[]
  database: number
}

/**
 * The callback that each step of the transaction calls when it has finished. `goOn` is false if the
 * reply of EXEC is already complete, so that no further step is needed.
 */
type Next = (goOn: boolean) => void

export interface TransactionOptions {
  readonly queue: readonly Queued[]
  readonly watches: readonly Watch[]
  /** The session of the client. A queued SELECT changes its database during the transaction. */
  readonly session: Session
  readonly clock: Clock
  /** Receives the whole reply of EXEC before `done` is called. */
  readonly reply: ReplyWriter
  /** Whether the transaction may have keys of several slots. False for Redis Cluster clients. */
  readonly severalSlots: boolean
  /** Applies the settings of the connection (ack, no-touch, max-stale) to an operation. */
  readonly adapt: (operation: Operation) => void
  /** Counts a command of the transaction in the command statistics. */
  readonly count: (command: ResolvedCommand) => void
  readonly runDirect: RunDirect
  readonly atomic: AtomicCommands
  readonly done: () => void
  /**
   * The size limit for all replies of the transaction, in bytes. Beyond it, further commands
   * without operations on keys get an error reply instead of being executed. The results of each
   * atomic unit are limited separately, by `MAX_UNIT_RESULT_BYTES`.
   */
  readonly maxReplyBytes: number
  /**
   * True if the commands come from MULTI and EXEC. False if a script has called a single command,
   * which is executed as a transaction of its own.
   */
  readonly isExec: boolean
  /** Returns true once the client has disconnected. Execution then stops without calling `done`. */
  readonly gone: () => boolean
}

/**
 * Commands without keys that affect the commands after them in a transaction, as AUTH does. They
 * must be executed at their position in the queue.
 */
const PREPARING: ReadonlySet<string> = new Set(['auth', 'hello', 'client|ack', 'script|load', 'debug'])

export class TransactionExecutor {
  readonly #options: TransactionOptions
  readonly #queue: readonly Queued[]
  readonly #reply: ReplyWriter
  readonly #slice: TimeSlice
  /**
   * Two positions in the queue of commands: `#at` is the next command whose reply is written, and
   * `#end` is the next command to add to an atomic unit.
   */
  #at = 0
  #end = 0
  /**
   * The atomic unit to which queued commands are currently being added. `null` while the replies of
   * an executed unit are written.
   */
  #unit: Unit | null
  /** True once the first atomic unit has been executed and the reply of EXEC has begun. */
  #begun = false
  /** Functions that write the replies of executed commands, by position in the queue. */
  readonly #replies = new Map<number, () => void>()
  /** The bytes of all values that the transaction has read so far for the reply of EXEC. */
  #held = 0

  constructor(options: TransactionOptions) {
    this.#options = options
    this.#queue = options.queue
    this.#reply = options.reply
    this.#unit = { unitCommands: [], database: options.session.database }
    this.#slice = new TimeSlice(options.clock)
  }

  get #cache(): Cache {
    return this.#options.session.cache
  }

  /**
   * Advances the transaction step by step, until a step has to wait or the time slice ends. The
   * steps run in a loop instead of calling each other, because the queue of commands may be too
   * long for recursion.
   */
  run(): void {
    this.#slice.begin()
    for (;;) {
      if (this.#options.gone()) return
      if (this.#slice.overNow()) {
        this.#options.clock.soon(() => this.run())
        return
      }
      let looping = true
      let ready = false
      const next = (goOn: boolean): void => {
        if (!goOn) this.#options.done()
        else if (looping) ready = true
        else this.run()
      }
      if (this.#begun && this.#at === this.#queue.length) {
        this.#options.done()
        return
      }
      this.#step(next)
      looping = false
      if (!ready) return
    }
  }

  #step(next: Next): void {
    if (this.#unit !== null) {
      this.#collect(this.#unit, next)
      return
    }
    const queued = this.#queue[this.#at] as Queued
    if (this.#at === this.#end && !divides(queued, this.#options.session.database)) {
      this.#unit = { unitCommands: [], database: this.#options.session.database }
      next(true)
      return
    }
    const writeReply = this.#replies.get(this.#at)
    this.#replies.delete(this.#at++)
    this.#end = Math.max(this.#end, this.#at)
    if (this.#options.isExec) this.#options.session.answering = queued.command
    if (writeReply === undefined) this.#direct(queued, next)
    else {
      writeReply()
      next(true)
    }
  }

  /**
   * Adds queued commands to the atomic unit, and executes the unit when it is complete. Returns
   * early at a script, which may have to be fetched from another member.
   */
  #collect(unit: Unit, next: Next): void {
    for (
      let queued = this.#queue[this.#end];
      queued !== undefined && !divides(queued, unit.database);
      queued = this.#queue[this.#end]
    ) {
      const { command, args } = queued
      const { action } = command
      const unitCommand = { command, args, database: unit.database, index: this.#end++ }
      if (isOnKeys(command)) {
        this.#options.count(command)
        unit.unitCommands.push(unitCommand)
      } else if (action.kind === 'direct' && action.database !== undefined) this.#select(unit, action.database, args)
      else if (action.kind === 'direct' && (action.script ?? action.runLocally) !== undefined) {
        this.#addScript(unit, unitCommand, action.script ?? asScript(command), next)
        return
      }
    }
    this.#unit = null
    const { unitCommands } = unit
    const watches = this.#begun ? [] : this.#options.watches
    if (unitCommands.some(({ command, script }) => script !== undefined || command.action.kind === 'atomic'))
      this.#executeAtomically(unitCommands, watches, next)
    else this.#transact(unitCommands, watches, next)
  }

  #select(unit: Unit, databaseOf: NonNullable<SessionCommand['database']>, args: Arguments): void {
    try {
      unit.database = databaseOf(args, this.#options.session)
    } catch (error) {
      // Ignore an invalid SELECT here: it fails again when it is executed for its reply.
      if (!(error instanceof ReplyError)) throw error
    }
  }

  #addScript(unit: Unit, unitCommand: IndexedCommand, callOf: NonNullable<SessionCommand['script']>, next: Next): void {
    const { session, count } = this.#options
    count(unitCommand.command)
    try {
      session.server.scripts.prepare(callOf(unitCommand.args, session), (script) => {
        if (typeof script === 'string') this.#replies.set(unitCommand.index, () => this.#reply.error(script))
        else unit.unitCommands.push({ ...unitCommand, script })
        next(true)
      })
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      this.#replies.set(unitCommand.index, () => this.#reply.error(error.message, error.encoding))
      next(true)
    }
  }

  /**
   * Continues the transaction after one of its atomic units has been executed. If that was the
   * first unit, the reply of EXEC starts here, with its array header.
   */
  #executed(next: Next): void {
    if (!this.#begun) this.#reply.array(this.#queue.length)
    this.#begun = true
    next(true)
  }

  /**
   * Executes an atomic unit that has a script, or a command such as LMOVE whose operations depend
   * on earlier results.
   */
  #executeAtomically(unitCommands: readonly IndexedCommand[], watches: readonly Watch[], next: Next): void {
    const { session, clock, atomic } = this.#options
    const reply = this.#reply
    const groups = watches.length > 0 || this.#cache.cluster.alone ? [unitCommands] : bySlot(unitCommands)
    let isAborted = false
    const begin = (group: number, onFinish: () => void): boolean => {
      const commands = groups[group] as readonly IndexedCommand[]
      atomic.run({ session, protocol: reply.protocol, commands, watches }, (error, replies) => {
        isAborted = replies === null && !this.#begun && groups.length === 1
        if (isAborted && error === null) reply.nilArray()
        else if (isAborted && error !== null) reply.error(errorText(error, Op.Get))
        for (const [i, unitCommand] of commands.entries()) this.#keepReply(unitCommand, error, replies?.[i] ?? NO_BYTES)
        onFinish()
      })
      return true
    }
    beginEach(clock, groups.length, begin, () => (isAborted ? next(false) : this.#executed(next)))
  }

  #keepReply({ index, script }: IndexedCommand, error: CacheError | null, bytes: Buffer): void {
    const reply = this.#reply
    if (error !== null) this.#replies.set(index, () => reply.error(errorText(error, Op.Get)))
    else {
      this.#hold(bytes.length)
      this.#replies.set(index, () => reply.encoded(bytes, script !== undefined))
    }
  }

  #hold(bytes: number): void {
    this.#held += bytes
    if (this.#held > SMALL_RESULT_BYTES) this.#options.session.control.room?.collected(this.#held)
  }

  #direct(queued: Queued, next: Next): void {
    if (this.#held > this.#options.maxReplyBytes) {
      this.#reply.error(NO_ROOM_FOR_REPLY)
      next(true)
      return
    }
    this.#options.count(queued.command)
    const part = new BufferedReply(this.#reply.errors).open(this.#reply.protocol)
    this.#options.runDirect(queued, part.reply, () => {
      this.#reply.protocol = part.reply.protocol
      this.#hold(part.bytes)
      part.moveTo(this.#reply)
      next(true)
    })
  }

  /**
   * Executes an atomic unit as a fixed list of operations. This is possible if no command's
   * operations depend on the result of an earlier operation.
   */
  #transact(unitCommands: readonly IndexedCommand[], watches: readonly Watch[], next: Next): void {
    const first = !this.#begun
    const operations = watches.map(requirement)
    const required = operations.length
    const parts = unitCommands.map((unitCommand) => prepare(unitCommand, operations, this.#options.session))
    for (let i = required; i < operations.length; i++) this.#options.adapt(operations[i] as Operation)
    for (let i = 0; i < required; i++) (operations[i] as Operation).skipCount = operations.length - i - 1
    const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
    const save = (index: number, outcome: Outcome): void => {
      outcomes[index] = copyOutcome(outcome)
      this.#hold(outcomeBytes(outcome))
    }
    const finish = (errors: readonly (CacheError | null)[]): void => {
      if (first && outcomes.slice(0, required).some((outcome) => outcome?.requirementMet === false)) {
        this.#reply.nilArray()
        next(false)
        return
      }
      for (const part of parts)
        this.#replies.set(part.unitCommand.index, () => this.#writeReply(part, operations, outcomes, errors))
      this.#executed(next)
    }
    const executed = (error: CacheError | null): void => {
      if (first && error !== null) {
        const text = errorText(error, operations[required]?.code ?? Op.Get)
        const isDiscarded = this.#options.isExec && error.code === 'OUT_OF_MEMORY'
        this.#reply.error(isDiscarded ? `EXECABORT Transaction discarded because of: ${text}` : text)
        next(false)
      } else {
        finish(new Array(operations.length).fill(error))
      }
    }
    const { barrier } = this.#options.session
    const oneSlot = operations.length === 0 || this.#cache.cluster.alone || isOnOneSlot(operations, this.#cache)
    if (operations.length === 0) finish([])
    else if (!oneSlot && !this.#options.severalSlots) executed(new CacheError('CROSS_SLOT', CROSS_SLOT))
    else if (!oneSlot && required === 0 && !parts.some(({ spansSlots }) => spansSlots))
      executeBySlot(this.#cache, this.#options.clock, operations, barrier.around(save), barrier.around(finish))
    else this.#cache.transact(operations, barrier.around(save), barrier.around(executed))
  }

  #writeReply(
    part: Part,
    operations: readonly Operation[],
    outcomes: readonly (SavedOutcome | null)[],
    errors: readonly (CacheError | null)[],
  ): void {
    const { unitCommand, from, to, refused } = part
    const { action } = unitCommand.command
    const error = worstOf(errors.slice(from, to))
    if (refused !== null) {
      this.#reply.error(refused)
    } else if (error !== null) {
      const partly = outcomes.slice(from, to).some((outcome) => outcome?.written)
      this.#reply.error(errorText(error, operations[from]?.code ?? Op.Get, partly))
    } else if (action.kind === 'many') {
      action.writeReply(this.#reply, outcomes.slice(from, to), unitCommand.args)
    } else if (action.kind === 'one') {
      const outcome = outcomes[from] as SavedOutcome
      if (outcome.error !== null) {
        const failure = failureOf(outcome.error, outcome.length)
        this.#reply.error(errorText(failure, (operations[from] as Operation).code))
      } else {
        action.writeReply(this.#reply, outcome, unitCommand.args, action.needsTime === true ? this.#cache.nowMs : 0)
        // Free the memory of a large value right away instead of waiting for garbage collection.
        // That is safe because the value is a private copy, and it can be a whole collection.
        if (outcomeBytes(outcome) > SMALL_RESULT_BYTES) garbage.discard((outcome.entry as Entry).value.buffer)
      }
    }
  }
}

function isOnOneSlot(operations: readonly Operation[], { database }: Cache): boolean {
  const slot = (operations[0] as Operation).slotIn(database)
  return operations.every(
    (operation) =>
      operation.slotIn(database) === slot &&
      (operationRow(operation.code)?.twoKeys !== true || operation.secondSlotIn(database) === slot),
  )
}

function isOnKeys({ action }: ResolvedCommand): boolean {
  return action.kind === 'one' || action.kind === 'many' || action.kind === 'atomic'
}

/**
 * Whether a queued command splits the transaction, so that the commands before it and those after
 * it form separate atomic units. That is so for a command that cannot run inside an atomic unit but
 * must keep its position in the order: one that may use any key, or one on which later commands
 * depend, such as AUTH.
 */
function divides({ command, args }: Queued, database: number): boolean {
  const { action, row, reads, writes, name } = command
  if (action.kind === 'direct' && (action.script ?? action.runLocally) !== undefined)
    return isSharded(database) && keyAfter(row, args, 0) === 0
  return !isOnKeys(command) && (reads || writes || PREPARING.has(name))
}

const CALL_SCRIPT = Buffer.from('return redis.pcall(unpack(ARGV))')

/**
 * Wraps a command on all keys, such as KEYS, in a Lua script, so that the command can be part of an
 * atomic unit. The script is sent to the primary with the user's name, so that the primary can
 * check the permissions.
 */
function asScript({ writes }: ResolvedCommand): NonNullable<SessionCommand['script']> {
  return (args, session) => {
    const words = args.words()
    return { session, script: CALL_SCRIPT, isSha: false, keys: [], args: words, readOnly: !writes }
  }
}

/**
 * Groups the commands by slot. If any command has keys in several slots, or has operations that
 * depend on each other (such as LMOVE), all commands are returned as a single group instead.
 */
function bySlot(unitCommands: readonly IndexedCommand[]): (readonly IndexedCommand[])[] {
  const slots = unitCommands.map((unitCommand) => [...new Set(storedKeysOf(unitCommand).map((key) => slotOf(key)))])
  if (unitCommands.some(({ command }, i) => command.action.kind === 'atomic' || slots[i]?.length !== 1))
    return [unitCommands]
  return [...Map.groupBy(unitCommands, (_, i) => slots[i]?.[0]).values()]
}

/** Appends the operations of a queued command to `operations`, and returns their range. */
function prepare(unitCommand: IndexedCommand, operations: Operation[], session: Session): Part {
  const { command, args, database } = unitCommand
  const { cache } = session
  const { action } = command
  const from = operations.length
  try {
    if (action.kind === 'one') {
      const operation = new Operation()
      action.prepare(args, operation)
      operations.push(operation)
    } else if (action.kind === 'many') {
      for (const operation of action.prepare(args, cache.limits)) operations.push(operation)
    }
    if (database !== session.database) for (const operation of operations.slice(from)) operation.storeKeys(database)
    const atomic = action.kind === 'one' || (action.kind === 'many' && action.atomic)
    const spansSlots = atomic && !cache.cluster.alone && !isOnOneSlot(operations.slice(from), cache)
    return { unitCommand, from, to: operations.length, refused: null, spansSlots }
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    return { unitCommand, from, to: from, refused: error.message, spansSlots: false }
  }
}
