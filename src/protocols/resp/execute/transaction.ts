/**
 * Transaction: what MULTI has queued, and how EXEC executes it.
 *
 * The operations of the queue become one `cache.transact`, with the watched keys as requirements in
 * front: nothing comes in between. In a cluster, a queue with keys of several slots is executed
 * slot by slot if no key is watched and no command needs two slots. Errors of one slot take the
 * place of its replies.
 *
 * Commands that are no operations on keys, such as PUBLISH, divide the queue: what is before them
 * is executed first.
 *
 * Values that would make the reply larger than the limit of a connection are left out: an error
 * takes their place.
 */
import type { Cache } from '../../../cache/cache.ts'
import { copyOutcome, Op, Operation, type Outcome, operationRow } from '../../../cache/operation.ts'
import type { Clock } from '../../../lib/clock.ts'
import { forEachInSlices, TimeSlice } from '../../../lib/time-slice.ts'
import { CacheError, ERRORS } from '../../../model/errors.ts'
import { executeBySlot, worstOf } from '../../requests/parallel-operations.ts'
import type { SavedOutcome } from '../commands/command.ts'
import type { ResolvedCommand } from '../commands/command-table.ts'
import { CROSS_SLOT, errorText, outcomeBytes, replyTooLarge } from '../commands/outcome-reply.ts'
import type { Session, Watch } from '../session/session.ts'
import type { Arguments } from '../wire/arguments.ts'
import { ReplyError } from '../wire/reply-error.ts'
import type { ReplyWriter } from '../wire/reply-writer.ts'
import { type AtomicCommands, requirement } from './atomic-commands.ts'
import { BufferedReply } from './buffered-reply.ts'

export interface Queued {
  readonly command: ResolvedCommand
  /** With bytes of its own. */
  readonly args: Arguments
}

/** Runs a command that is no operation; `done` may be called at once. */
export type RunDirect = (queued: Queued, reply: ReplyWriter, done: () => void) => void

/**
 * A queued key command and where its operations are in the transaction; `refused` when there are
 * none because it makes no sense.
 */
interface Part {
  readonly queued: Queued
  readonly from: number
  readonly to: number
  readonly refused: string | null
  /** The command is atomic and has keys of several slots. */
  readonly spansSlots: boolean
}

export interface TransactionOptions {
  readonly queue: readonly Queued[]
  readonly watches: readonly Watch[]
  /** Its cache changes with SELECT. */
  readonly session: Session
  readonly clock: Clock
  /** Gets all of EXEC's reply before `done` is called. */
  readonly reply: ReplyWriter
  /**
   * Keys of several slots are executed slot by slot. False where clients follow the rules of Redis
   * Cluster.
   */
  readonly severalSlots: boolean
  /** Gives an operation what the client has said about all of its. */
  readonly adapt: (operation: Operation) => void
  readonly runDirect: RunDirect
  readonly atomic: AtomicCommands
  readonly done: () => void
  /** Limit for all replies together. */
  readonly maxReplyBytes: number
  /** The queue is that of EXEC, not a command of a script. */
  readonly isExec: boolean
  /** The client is no more: nobody waits for an end. */
  readonly gone: () => boolean
}

/** What a reply without a value may take, which each has a right to. */
const SMALL_REPLY_BYTES = 128

export class TransactionRun {
  readonly #options: TransactionOptions
  readonly #queue: readonly Queued[]
  readonly #reply: ReplyWriter
  readonly #turn: TimeSlice
  /** Room for values, in addition to the small reply that every command may have. */
  readonly #maxHeldBytes: number
  #at = 0
  #begun = false
  /** Bytes of values that are, or will be, in the reply. */
  #held = 0

  constructor(options: TransactionOptions) {
    this.#options = options
    this.#queue = options.queue
    this.#reply = options.reply
    this.#turn = new TimeSlice(options.clock)
    this.#maxHeldBytes = Math.max(0, options.maxReplyBytes - options.queue.length * SMALL_REPLY_BYTES)
  }

  get #cache(): Cache {
    return this.#options.session.cache
  }

  /** Continues while results come at once. Uses a loop, because a queue may be long. */
  run(): void {
    this.#turn.begin()
    for (;;) {
      if (this.#options.gone()) return
      if (this.#turn.overNow()) {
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

  #step(next: (goOn: boolean) => void): void {
    const queued = this.#queue[this.#at]
    if (this.#begun && queued !== undefined && !isOnKeys(queued.command)) {
      this.#at++
      this.#direct(queued, next)
      return
    }
    const rest = this.#queue.slice(this.#at)
    const end = rest.findIndex(({ command }) => !isOnKeys(command))
    const commands = end < 0 ? rest : rest.slice(0, end)
    if (commands.some(({ command }) => command.action.kind === 'atomic')) this.#executeAtomically(commands, next)
    else this.#transact(next)
  }

  /** Executes commands of which one depends on the results of its operations. */
  #executeAtomically(commands: readonly Queued[], next: (goOn: boolean) => void): void {
    const first = !this.#begun
    this.#begun = true
    this.#at += commands.length
    const { session, watches } = this.#options
    const reply = this.#reply
    this.#options.atomic.run(
      { session, protocol: reply.protocol, commands, watches: first ? watches : [] },
      (error, replies) => {
        if (first && error !== null) {
          reply.error(errorText(error, Op.Get))
          next(false)
        } else if (error === null && replies === null) {
          reply.nilArray()
          next(false)
        } else {
          if (first) reply.array(this.#queue.length)
          if (error !== null) for (const _ of commands) reply.error(errorText(error, Op.Get))
          else if (replies !== null) reply.raw(replies)
          this.#held += replies?.length ?? 0
          next(true)
        }
      },
    )
  }

  #direct(queued: Queued, next: (goOn: boolean) => void): void {
    const roomBytes = Math.max(SMALL_REPLY_BYTES, this.#maxHeldBytes - this.#held)
    const part = new BufferedReply(this.#reply.errors).open(this.#reply.protocol, roomBytes)
    this.#options.runDirect(queued, part.reply, () => {
      this.#reply.protocol = part.reply.protocol
      if (part.bytes > roomBytes) {
        this.#reply.error(replyTooLarge(this.#options.maxReplyBytes))
      } else {
        this.#held += part.bytes
        part.moveTo(this.#reply)
      }
      next(true)
    })
  }

  /**
   * Everything up to the next command that is no operation; the first time with the watched keys in
   * front.
   */
  #transact(next: (goOn: boolean) => void): void {
    const first = !this.#begun
    this.#begun = true
    const operations = first ? this.#options.watches.map(requirement) : []
    const required = operations.length
    const parts: Part[] = []
    for (; this.#at < this.#queue.length; this.#at++) {
      const queued = this.#queue[this.#at] as Queued
      if (!isOnKeys(queued.command)) break
      parts.push(prepare(queued, operations, this.#cache))
    }
    for (let i = required; i < operations.length; i++) this.#options.adapt(operations[i] as Operation)
    for (let i = 0; i < required; i++) (operations[i] as Operation).skipCount = operations.length - i - 1
    const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
    const lost = new Set<number>()
    const save = (index: number, outcome: Outcome): void => {
      const bytes = outcomeBytes(outcome)
      if (index >= required && outcome.entry !== null && this.#held + bytes > this.#maxHeldBytes) {
        lost.add(index)
        return
      }
      outcomes[index] = copyOutcome(outcome)
      this.#held += bytes
    }
    const finish = (errors: readonly (CacheError | null)[]): void => {
      if (first && outcomes.slice(0, required).some((outcome) => outcome?.requirementMet === false)) {
        this.#reply.nilArray()
        next(false)
        return
      }
      if (first) this.#reply.array(this.#queue.length)
      const writeReply = (part: Part): boolean => {
        this.#writeReply(part, operations, outcomes, lost, errors)
        return !this.#options.gone()
      }
      forEachInSlices(this.#options.clock, parts, writeReply, () => next(true))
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
    const oneSlot = operations.length === 0 || this.#cache.cluster.alone || isOnOneSlot(operations)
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
    lost: ReadonlySet<number>,
    errors: readonly (CacheError | null)[],
  ): void {
    const { queued, from, to, refused } = part
    const { action } = queued.command
    const error = worstOf(errors.slice(from, to))
    if (refused !== null) {
      this.#reply.error(refused)
    } else if (error !== null) {
      const partly = outcomes.slice(from, to).some((outcome) => outcome?.written)
      this.#reply.error(errorText(error, operations[from]?.code ?? Op.Get, partly))
    } else if (lost.size > 0 && isAnyOf(lost, from, to)) {
      this.#reply.error(replyTooLarge(this.#options.maxReplyBytes))
    } else if (action.kind === 'many') {
      action.writeReply(this.#reply, outcomes.slice(from, to), queued.args)
    } else if (action.kind === 'one') {
      const outcome = outcomes[from] as SavedOutcome
      if (outcome.error !== null) {
        const failure = new CacheError(outcome.error, ERRORS[outcome.error].meaning)
        this.#reply.error(errorText(failure, (operations[from] as Operation).code))
      } else {
        action.writeReply(this.#reply, outcome, queued.args, action.needsTime === true ? this.#cache.nowMs : 0)
      }
    }
  }
}

function isAnyOf(indices: ReadonlySet<number>, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if (indices.has(i)) return true
  return false
}

function isOnOneSlot(operations: readonly Operation[]): boolean {
  const { slot } = operations[0] as Operation
  return operations.every(
    (operation) =>
      operation.slot === slot && (operationRow(operation.code)?.twoKeys !== true || operation.secondSlot === slot),
  )
}

function isOnKeys({ action }: ResolvedCommand): boolean {
  return action.kind === 'one' || action.kind === 'many' || action.kind === 'atomic'
}

/** Puts the command's operations behind those there are. */
function prepare(queued: Queued, operations: Operation[], cache: Cache): Part {
  const { command, args } = queued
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
    const atomic = action.kind === 'one' || (action.kind === 'many' && action.atomic)
    const spansSlots = atomic && !cache.cluster.alone && !isOnOneSlot(operations.slice(from))
    return { queued, from, to: operations.length, refused: null, spansSlots }
  } catch (error) {
    if (!(error instanceof ReplyError)) throw error
    return { queued, from, to: from, refused: error.message, spansSlots: false }
  }
}
