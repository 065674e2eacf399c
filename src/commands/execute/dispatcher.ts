/**
 * Dispatcher: executes the commands of one client in order.
 *
 * A command that consists of a single cache operation, such as GET, is passed to the `Pipeline` at
 * once, unless the connection is in a special state such as MULTI. Every other command runs alone:
 * it waits until the client's earlier commands have finished, and later commands wait for its
 * reply. A command that runs alone can therefore read and change any state of the connection.
 *
 * `admission.ts` decides whether a client may send a command. `MultiQueue` holds the commands
 * between MULTI and EXEC.
 */

import type { User } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import { executeBySlot, executeMany } from '../../cache/many-operations.ts'
import { AckMode, copyOutcome, Op, type Outcome } from '../../cache/operation.ts'
import { SMALL_RESULT_BYTES } from '../../cache/response-room.ts'
import type { Budget, Reservation } from '../../lib/budget.ts'
import type { CacheError } from '../../model/errors.ts'
import { isSharded } from '../../model/slot.ts'
import { storedKey } from '../../model/stored-key.ts'
import type { KeyWaiters } from '../../requests/key-waiters.ts'
import { Arguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { CommandTrace } from '../session/command-trace.ts'
import type { Session } from '../session/session.ts'
import type { TrackedRead } from '../session/tracked-client.ts'
import type { Call, DeferredReply, ManyOperations, OneOperation, PlainAccess, SavedOutcome } from '../table/command.ts'
import { type CommandTable, type ResolvedCommand, resolveCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { errorText, outcomeBytes, replyTooLarge, writeCacheError } from '../table/outcome-reply.ts'
import { denialOf } from '../table/permissions.ts'
import { checkAllowed, checkArgumentCount, checkKeyCount } from './admission.ts'
import type { AtomicCall, AtomicCommands, AtomicDone } from './atomic-commands.ts'
import { BlockedCommand, type WaitEnd } from './blocked-command.ts'
import { BufferedReply } from './buffered-reply.ts'
import type { CommandBatch } from './command-batch.ts'
import { CommandReply } from './command-reply.ts'
import type { CommandStats } from './command-stats.ts'
import { runDirect, runOf } from './direct-command.ts'
import { NO_ARGUMENTS } from './in-flight-request.ts'
import type { KeyBatch } from './key-batch.ts'
import { isLong, LongCommand } from './long-command.ts'
import { execAbortOf, MultiQueue, NOT_QUEUED } from './multi-queue.ts'
import { adaptTo, type Output, Pipeline, type PipelineContext, rememberKeys } from './pipeline.ts'
import type { ClusterRedirects } from './redirects.ts'
import { type Queued, TransactionExecutor } from './transaction.ts'

export interface DispatcherContext extends PipelineContext {
  readonly table: CommandTable
  /**
   * The helper that executes the keys of MGET and MSET in bulk. All clients can share one instance,
   * because it is filled and emptied synchronously.
   */
  readonly keyBatch: KeyBatch
  /** The memory limit for the queued commands of one transaction, in bytes. */
  readonly maxTransactionBytes: number
  /** The memory for executing the large transactions of all clients. */
  readonly executions: Budget
  /**
   * The limit for the total bytes of keys and values of a command such as MGET. It equals the
   * output limit of a connection.
   */
  readonly maxManyBytes: number
  /**
   * The size limit for all replies of one transaction, in bytes. Beyond it, further commands
   * without operations on keys get an error reply instead of being executed.
   */
  readonly maxReplyBytes: number
  readonly atomic: AtomicCommands
  /** The queues of blocked commands, such as BLPOP, that wait for changes of their keys. */
  readonly waiters: KeyWaiters
  /** Redirects cluster clients; `null` for standalone clients. */
  readonly redirects: ClusterRedirects | null
}

/**
 * While the dispatcher starts the commands of a batch, it stops after any reply of at least this
 * many bytes. The connection then gets a chance to check whether it must yield to the event loop.
 */
const LONG_BYTES = 4096
/** A transaction whose execution takes at most this much memory never waits for others. */
const SMALL_EXECUTION_BYTES = 32 * 1024
/** The memory of a transaction is released at the latest this long after its client has gone. */
const ABANDONED_EXECUTION_MS = 10_000

const NO_OUTCOMES: readonly SavedOutcome[] = []

export class Dispatcher {
  readonly #session: Session
  readonly #output: Output
  readonly #context: DispatcherContext
  readonly #table: CommandTable
  readonly #commandStats: CommandStats
  readonly #trace: CommandTrace
  readonly #pipeline: Pipeline
  readonly #redirects: ClusterRedirects | null
  /**
   * The reply of the command in progress, if that command completes asynchronously. Commands with a
   * single operation do not use this field, because the pipeline orders their replies.
   */
  #deferred: DeferredReply | null = null
  /**
   * The size, in bytes, of the arguments that stay in memory while the current command completes
   * asynchronously.
   */
  #deferredBytes = 0
  /**
   * The command in progress, for the slow log and the latency monitor. `null` for a command with a
   * single operation, which the pipeline reports itself.
   */
  #command: ResolvedCommand | null = null
  #commandArgs = NO_ARGUMENTS
  /** The keys that the command in progress reads, if the client tracks them (CLIENT TRACKING). */
  #read: TrackedRead | null = null
  /**
   * True if commands with a single operation may skip the usual checks of login and connection
   * state. That requires that the client is logged in, is not in MULTI, is not a RESP2 subscriber,
   * has not turned replies off, and has not just sent ASKING or CLIENT CACHING.
   */
  #unrestricted = false
  /**
   * The session's user when `refresh` last ran, to detect that the client has logged in as another
   * user.
   */
  #user: User | null = null
  /**
   * The client's user, if its ACL permissions must be checked for each command with a single
   * operation. `null` if the user may execute every command.
   */
  #limitedUser: User | null = null
  /** The client's blocking command, such as BLPOP, while it waits for a change of its keys. */
  #blocked: BlockedCommand | null = null
  #unblockedMs = Number.NEGATIVE_INFINITY
  /** The commands that were queued since MULTI. `null` outside a transaction. */
  #queue: MultiQueue | null = null
  /** The memory for which an EXEC is waiting, or with which it runs. */
  #execution: Reservation | null = null
  /** True if the client's next command waits for the end of CLIENT PAUSE. */
  #isPaused = false
  #lastWasCheap = false
  #closed = false

  constructor(session: Session, output: Output, context: DispatcherContext) {
    this.#session = session
    this.#output = output
    this.#context = context
    this.#table = context.table
    this.#commandStats = context.commandStats
    this.#trace = session.server.trace
    this.#pipeline = new Pipeline(session, output, context)
    this.#redirects = context.redirects
    this.refresh()
  }

  /** The cache of the database that the client has selected. */
  get #cache(): Cache {
    return this.#session.cache
  }

  /** True if no command is in progress. */
  get idle(): boolean {
    return this.#pipeline.idle && this.#deferred === null
  }

  /**
   * True if the last command was a single cheap operation. The connection can then skip reading the
   * clock to see whether it must yield to the event loop.
   */
  get plain(): boolean {
    return this.#lastWasCheap
  }

  /** True while a blocking command, such as BLPOP, is in progress, or a command is paused. */
  get blocked(): boolean {
    if (this.#isPaused) return true
    return this.#deferred !== null && this.#command?.row.flags.includes('blocking') === true
  }

  /** True while a blocked command waits for a change of its keys. */
  get waitsForKeys(): boolean {
    return this.#blocked !== null
  }

  /**
   * Whether a blocking command may be popping an item now, or may have popped one since `sinceMs`.
   */
  mayHaveTaken(sinceMs: number): boolean {
    return this.#blocked?.isAttempting ?? this.#unblockedMs >= sinceMs
  }

  /** Ends the wait of a blocked command. Returns false if the client is not waiting for keys. */
  unblock(how: WaitEnd): boolean {
    this.#blocked?.end(how)
    return this.#blocked !== null
  }

  get inTransaction(): boolean {
    return this.#queue !== null
  }

  get queued(): number {
    return this.#queue?.length ?? 0
  }

  /**
   * The memory that the client's commands hold, in bytes: the commands queued by MULTI, and the
   * arguments of the command in progress.
   */
  get heldBytes(): number {
    return (this.#queue?.bytes ?? 0) + (this.#deferred === null ? 0 : this.#deferredBytes)
  }

  /** Drops the references to the input of the last command, so that its buffer can be freed. */
  release(): void {
    this.#pipeline.release()
  }

  /**
   * Closes the dispatcher: ends a blocked command, drops a queued transaction, and discards all
   * further replies.
   */
  close(): void {
    this.#closed = true
    this.unblock('closed')
    this.#queue = null
    // A running transaction keeps its memory until it notices the close. After a fault, it never
    // does.
    if (this.#deferred === null || this.#execution === null) this.#releaseExecution()
    else this.#session.clock.after(ABANDONED_EXECUTION_MS, () => this.#releaseExecution())
    this.#pipeline.close()
  }

  /**
   * Executes or queues a command. Returns false if the command has to wait. In that case the
   * command had no effect, and the caller retries it when `Output.proceed` is called.
   */
  execute(args: Arguments): boolean {
    this.#isPaused = false
    const command = this.#table.find(args)?.formFor(args.count)
    if (
      this.#unrestricted &&
      command !== undefined &&
      command.action.kind === 'one' &&
      command.accepts(args.count) &&
      this.#deferred === null &&
      this.#session.server.pause === null &&
      !this.#trace.every &&
      (this.#limitedUser === null || denialOf(this.#limitedUser, command, args) === null) &&
      (this.#redirects === null || this.#redirects.isHere(command, args))
    ) {
      this.#lastWasCheap = command.isCheap
      if (!this.#pipeline.begin(command, args, false)) return false
      this.#session.commands++
      this.#session.lastCommand = command.name
      return true
    }
    this.#lastWasCheap = false
    // Keep the parser from reusing the input buffer, because the command may still read its
    // arguments after this call has returned.
    this.#output.source.own()
    return this.idle && this.#executeChecked(command, args)
  }

  /**
   * Replies with `error` to a command that the connection has rejected, for example because it
   * exceeds a size limit. Returns false if earlier commands are still in progress; the caller must
   * then try again later.
   */
  refuse(error: string, command: ResolvedCommand | null = null): boolean {
    if (!this.idle) return false
    this.#lastWasCheap = false
    this.#queue?.abort()
    this.#session.answering = command
    this.#writerFor(this.#repliesOff()).error(error)
    this.#commandEnded()
    return true
  }

  /**
   * Whether the client's next commands may be executed together as a batch, which is the fast path.
   * They may not while an earlier command is still completing asynchronously, or if the client has
   * a setting that batches would ignore, such as CLIENT NO-TOUCH.
   */
  get takesBatches(): boolean {
    const { server, database, noTouch, ack, writtenSlots, tracking } = this.#session
    return (
      this.#unrestricted &&
      this.#deferred === null &&
      // Only database 0 can be batched. A batch uses the keys exactly as they are in the input, but
      // the keys of other databases are stored with a prefix.
      database === 0 &&
      server.pause === null &&
      !this.#trace.every &&
      !noTouch &&
      ack === AckMode.Local &&
      writtenSlots === null &&
      (tracking === null || !(tracking.keepsReplies || tracking.options.noLoop))
    )
  }

  /**
   * The user whose ACL permissions must be checked for each command of a batch, or `null` if the
   * client's user may execute all commands.
   */
  get limitedUser(): User | null {
    return this.#limitedUser
  }

  /**
   * Executes a batch of commands. The caller must have checked their permissions, and
   * `takesBatches` must be true. As long as the keys are local to this member, the commands are
   * executed together. The remaining commands are started one by one in the pipeline. Returns the
   * input offset after the last started command, or -1 if the caller must parse and execute the
   * next command without a batch.
   */
  executeBatch(batch: CommandBatch): number {
    if (batch.count === 0) return -1
    const executed = this.#pipeline.idle ? this.#executeLocally(batch) : 0
    const begun = this.#redirects === null ? this.#startBatch(batch, executed) : executed
    if (begun === 0) return -1
    const session = this.#session
    session.commands += begun
    session.lastCommand = batch.commandOf(begun - 1).name
    this.#lastWasCheap = true
    return batch.end[begun - 1] as number
  }

  #executeLocally(batch: CommandBatch): number {
    const reply = this.#output.reply()
    batch.maxStaleMs = this.#session.readStaleMs
    const executed = this.#cache.executeBatch(batch, reply, (i, outcome) => {
      const command = batch.commandOf(i)
      const { action } = command
      this.#session.answering = command
      ;(action as OneOperation).writeReply(
        reply,
        outcome,
        NO_ARGUMENTS,
        (action as OneOperation).needsTime === true ? this.#cache.nowMs : 0,
      )
    })
    let writes = false
    for (let i = 0; i < executed; ) {
      const command = batch.commandOf(i)
      const first = i
      do i++
      while (i < executed && batch.commandOf(i) === command)
      this.#commandStats.countMany(command.id, i - first)
      writes ||= command.writes
    }
    if (writes) this.#session.writes(this.#cache)
    return executed
  }

  /**
   * Starts the commands of the batch in the pipeline, one by one, from index `i` on. Stops after a
   * long reply, or as soon as the pipeline is idle, because the remaining commands may then be
   * executed together, which is faster. Returns the index of the first command that was not
   * started.
   */
  #startBatch(batch: CommandBatch, i: number): number {
    const pipeline = this.#pipeline
    for (; i < batch.count; i++) {
      if (!pipeline.beginAt(batch, i)) return i
      if (pipeline.idle || pipeline.lastBytes >= LONG_BYTES) return i + 1
    }
    return i
  }

  multi(): void {
    const { maxTransactionBytes, executions } = this.#context
    this.#queue = new MultiQueue(this.#session.user, maxTransactionBytes, executions.limitBytes)
  }

  /** Reserves the memory for EXEC. Returns false if EXEC has to wait for other transactions. */
  #reserveExecution(): boolean {
    const bytes = this.#queue?.executionBytes ?? 0
    if (bytes <= SMALL_EXECUTION_BYTES) return true
    const { executions } = this.#context
    if (this.#execution === null) {
      this.#execution = { bytes, granted: () => this.#session.clock.soon(() => this.#output.proceed()) }
      executions.reserve(this.#execution)
    }
    return !executions.isWaiting(this.#execution)
  }

  #releaseExecution(): void {
    if (this.#execution !== null) this.#context.executions.release(this.#execution)
    this.#execution = null
  }

  discard(): void {
    this.#queue = null
    this.#session.watches = []
  }

  /** Executes the queued commands and writes the reply of EXEC. */
  exec(): void {
    const queue = this.#queue
    if (queue === null) throw new Error('EXEC without MULTI')
    const { user, watches } = this.#session
    this.discard()
    queue.checkExec(user)
    for (const { command, args } of queue.commands) rememberKeys(this.#session, command, args)
    const later = this.#later(this.#repliesOff(), new Arguments())
    this.#deferredBytes = queue.bytes + (this.#execution === null ? queue.executionBytes : 0)
    // The session does not record which slots a transaction writes to, so the next WAIT must wait
    // for the replicas of all slots.
    if (queue.writes) {
      this.#session.writes(this.#cache)
      this.#session.writtenSlots = null
    }
    new TransactionExecutor({
      queue: queue.commands,
      watches,
      session: this.#session,
      reply: later.reply,
      clock: this.#session.clock,
      severalSlots: this.#redirects === null,
      isExec: true,
      adapt: (operation) => {
        adaptTo(this.#session, operation, false, this.#cache)
        if (queue.writes) operation.requester = this.#session
        if (queue.writes || watches.length > 0) operation.maxStaleMs = 0
      },
      gone: () => {
        if (this.#closed) this.#releaseExecution()
        return this.#closed
      },
      maxReplyBytes: this.#context.maxReplyBytes,
      atomic: this.#context.atomic,
      count: ({ id }) => this.#commandStats.count(id),
      runDirect: (queued, reply, done) => this.#directInTransaction(queued, reply, done),
      done: (wasSplit) => {
        if (wasSplit) this.#commandStats.splitTransactionsTotal++
        later.finish()
      },
    }).run()
  }

  /**
   * Executes a command on the slow path, with all checks of login, permissions and connection
   * state. The client must have no other command in progress.
   */
  #executeChecked(found: ResolvedCommand | undefined, args: Arguments): boolean {
    const session = this.#session
    const { server } = session
    const { pause } = server
    this.#isPaused =
      pause !== null &&
      found !== undefined &&
      found.row.name !== 'CLIENT' &&
      (!pause.writesOnly || this.#mayWrite(found, args))
    if (this.#isPaused) {
      this.#releaseExecution()
      return false
    }
    if (server.handover.isHolding && found !== undefined && this.#needsSubscribers(found)) return false
    if (found?.name === 'exec' && !this.#reserveExecution()) return false
    session.commands++
    const silent = this.#repliesOff()
    let admitted = false
    session.answering = found ?? null
    try {
      const command = resolveCommand(found, args)
      session.answering = command
      checkAllowed(session, command, args, this.#queue !== null)
      const elsewhere = this.#redirects?.redirectFor(command, args, session) ?? null
      session.asking = false
      if (elsewhere !== null) throw new ReplyError(elsewhere)
      session.lastCommand = command.name
      admitted = this.#queue === null || NOT_QUEUED.has(command.name)
      if (command.dangerous && session.user !== null && server.access.administrates(command.name)) {
        server.access.log.administered(session.client, session.user.name, command.name)
      }
      if (admitted) this.#runTraced(command, args, silent)
      else {
        this.#queue?.add(command, args, this.#cache)
        this.#writerFor(silent).simple('QUEUED')
      }
    } catch (error) {
      // As in Redis, a command that is refused while it is being queued after MULTI makes the later
      // EXEC fail. An error during execution does not abort the transaction.
      if (!admitted) this.#queue?.abort()
      const isRefusedExec = !admitted && found?.row.name === 'EXEC'
      if (isRefusedExec) this.discard()
      writeCacheError(this.#writerFor(silent), isRefusedExec ? execAbortOf(error) : error, this.#context.logger)
    }
    this.#commandEnded()
    return true
  }

  #commandEnded(): void {
    const session = this.#session
    if (session.replyMode === 'skip') session.replyMode = 'on'
    else if (session.replyMode === 'skipping') session.replyMode = 'skip'
    // CLIENT CACHING is valid for the next command, or for all of a transaction.
    if (session.tracking !== null && this.#queue === null && !session.lastCommand.startsWith('client|'))
      session.tracking.caching = false
    this.refresh()
  }

  /**
   * Recomputes whether the client's commands may skip the admission checks. Call this after each
   * change of the client's state, such as a login, MULTI or a subscription.
   */
  refresh(): void {
    if (this.#queue === null && this.#deferred === null) this.#releaseExecution()
    const session = this.#session
    const { user } = session
    if (user !== this.#user) {
      this.#user = user
      this.#limitedUser = user === null || this.#table.isOpenTo(user) ? null : user
    }
    const subscriber = session.protocol === 2 && session.subscriptions > 0
    this.#unrestricted =
      user !== null &&
      this.#queue === null &&
      !subscriber &&
      session.replyMode === 'on' &&
      !session.asking &&
      session.tracking?.caching !== true
  }

  #mayWrite(command: ResolvedCommand, args: Arguments): boolean {
    if (command.name === 'exec') return this.#queue?.some((one) => this.#mayWrite(one.command, one.args)) ?? false
    const { action } = command
    if (action.kind !== 'direct' || action.script === undefined) return command.writes || command.publishes
    try {
      return command.accepts(args.count) && this.#session.server.scripts.mayWrite(action.script(args, this.#session))
    } catch (error) {
      // An invalid call fails again when it is executed.
      if (error instanceof ReplyError) return false
      throw error
    }
  }

  #needsSubscribers(command: ResolvedCommand): boolean {
    if (command.name === 'exec') return this.#queue?.some((queued) => queued.command.publishes) ?? false
    return this.#queue === null && (command.publishes || command.name === 'pubsub')
  }

  #repliesOff(): boolean {
    return this.#session.replyMode !== 'on'
  }

  #runTraced(command: ResolvedCommand, args: Arguments, silent: boolean): void {
    const session = this.#session
    if (command.name === 'exec' && this.#queue?.aborted === false) {
      for (const queued of this.#queue.commands) this.#trace.started(session, queued.command, queued.args)
    }
    this.#trace.started(session, command, args)
    // Start the timing and the key tracking (CLIENT TRACKING) of the command. For a command with a
    // single operation, the pipeline does that.
    if (command.action.kind !== 'one') {
      this.#command = command
      this.#commandArgs = args
      session.timing.start()
      this.#read = session.tracking?.begin() ?? null
      rememberKeys(session, command, args)
    }
    try {
      this.#run(command, args, silent)
    } finally {
      if (this.#deferred === null) this.#replied()
    }
  }

  /**
   * Cleans up after the reply of the current command was written: releases the memory reserved for
   * the reply, tells CLIENT TRACKING that the read has ended, and logs the command if it was slow.
   */
  #replied(): void {
    this.#output.replied(this.#output.room)
    if (this.#read !== null) this.#session.tracking?.end(this.#read)
    this.#read = null
    const command = this.#command
    if (command === null) return
    const timing = this.#session.timing.update()
    if (timing.durationMs >= this.#trace.thresholdMs) {
      const args = this.#commandArgs
      const keyAt = keyAfter(command.row, args, 0)
      this.#trace.finished(this.#session, command, args, keyAt === 0 ? null : args.bytes(keyAt), timing)
    }
    this.#command = null
    this.#commandArgs = NO_ARGUMENTS
  }

  #run(command: ResolvedCommand, args: Arguments, silent: boolean): void {
    const { action } = command
    if (action.kind === 'one') {
      this.#pipeline.begin(command, args, silent)
    } else if (action.kind === 'many') {
      this.#commandStats.count(command.id)
      const { maxManyBytes, maxTransactionBytes } = this.#context
      if (action.atomic) checkKeyCount(command, args, Math.min(maxManyBytes, maxTransactionBytes))
      if (isLong(command, args)) this.#long(command, action, args, silent)
      else if (action.plain !== undefined && this.takesBatches) this.#manyInBatches(action, action.plain, args)
      else this.#manyAndReply(action, command.writes, args, silent, 0)
    } else if (action.kind === 'atomic') {
      checkArgumentCount(args)
      this.#commandStats.count(command.id)
      this.#executeAtomically(command, action.timeoutMs?.(args), args, silent)
    } else {
      checkArgumentCount(args)
      this.#commandStats.count(command.id)
      runOf(action)(this.#call(args, silent))
    }
  }

  /**
   * Executes MGET or MSET. The keys are executed in bulk by `KeyBatch`, the fast path, up to the
   * first key that it cannot handle. Each remaining key becomes a separate `Operation`.
   */
  #manyInBatches(action: ManyOperations, access: PlainAccess, args: Arguments): void {
    const { keyBatch, maxManyBytes } = this.#context
    const writes = access === 'set'
    const executed = keyBatch.execute(this.#cache, args, access, this.#session.protocol, this.#session.readStaleMs)
    if (writes && executed > 0) this.#session.writes(this.#cache)
    if (executed * (writes ? 2 : 1) === args.count - 1 && keyBatch.heldBytes <= maxManyBytes)
      action.writeReply(this.#output.reply(), NO_OUTCOMES, args, keyBatch.values)
    else if (executed === 0 || isSharded(this.#cache.database))
      this.#manyAndReply(action, writes, args, false, executed)
    else {
      // In an unsharded database, MGET must read all its keys atomically. The fast path has read
      // only some of the keys, so discard those values and execute the whole command again on the
      // slow path.
      keyBatch.takeValues()
      this.#manyAndReply(action, writes, args, false, 0)
    }
  }

  #manyAndReply(action: ManyOperations, writes: boolean, args: Arguments, silent: boolean, executed: number): void {
    let later: DeferredReply | null = null
    let finished = false
    this.#many(action, writes, args, executed, (write) => {
      finished = true
      write(later === null ? this.#writerFor(silent) : later.reply)
      later?.finish()
    })
    if (!finished) later = this.#later(silent, args)
  }

  /** Executes a command with very many keys in parts, one after the other (`long-command.ts`). */
  #long(command: ResolvedCommand, action: ManyOperations, args: Arguments, silent: boolean): void {
    const session = this.#session
    const { protocol, database } = session
    const { maxManyBytes, atomic } = this.#context
    const long = new LongCommand(command, args, this.#cache.limits)
    const isUnit = !isSharded(database) || (command.writes && this.#cache.cluster.alone)
    const parts = isUnit ? [args].values() : command.writes ? long.bySlot(database) : long.inOrder()
    const later = this.#later(silent, args)
    const partReply = new CommandReply(protocol)
    const replied = (reply: Buffer): void => {
      if (long.add(reply) && long.replyBytes <= maxManyBytes) {
        if (long.replyBytes > SMALL_RESULT_BYTES) this.#output.room.release(long.replyBytes)
        session.clock.soon(next)
        return
      }
      if (long.replyBytes > maxManyBytes) later.reply.error(replyTooLarge(maxManyBytes))
      else long.writeReply(later.reply)
      later.finish()
    }
    const next = (): void => {
      if (this.#closed) return
      const part = parts.next().value as Arguments | undefined
      if (part === undefined) {
        long.writeReply(later.reply)
        later.finish()
      } else if (isLong(command, part)) {
        const commands = [{ command, args: part, database }]
        const route = storedKey(database, part.copy(1))
        atomic.run({ session, protocol, commands, watches: [], route }, (error, replies) => {
          if (error !== null) partReply.writer.error(errorText(error, Op.Get))
          replied(replies?.[0] ?? partReply.toOwnBuffer())
        })
      } else {
        this.#many(action, command.writes, part, 0, (write) => {
          write(partReply.writer)
          replied(partReply.toOwnBuffer())
        })
      }
    }
    next()
  }

  /**
   * Executes a command that has several operations, such as MGET or DEL. If the command is atomic
   * or its database is unsharded, the operations run as one transaction. So do the writes of a
   * single member. Otherwise the writes to each slot are applied atomically, and reads run in
   * parallel. `executed` is the number of leading keys to skip, because the fast path (`KeyBatch`)
   * has already read them.
   */
  #many(
    action: ManyOperations,
    writes: boolean,
    args: Arguments,
    executed: number,
    done: (write: (reply: ReplyWriter) => void) => void,
  ): void {
    const { keyBatch, maxManyBytes } = this.#context
    const batched = executed > 0 ? keyBatch.takeValues() : undefined
    let held = executed > 0 ? keyBatch.heldBytes : 0
    const operations = action.prepare(args, this.#cache.limits).slice(executed)
    for (const operation of operations) adaptTo(this.#session, operation, writes, this.#cache)
    const outcomes: (SavedOutcome | null)[] = new Array(operations.length).fill(null)
    const cache = this.#cache
    const isUnit =
      action.atomic || !isSharded(cache.database) || (writes && operations.length > 1 && cache.cluster.alone)
    let partly = false
    const save = (index: number, outcome: Outcome): void => {
      partly ||= outcome.written
      if (this.#closed || held > maxManyBytes) return
      try {
        held += outcomeBytes(outcome)
        if (held > maxManyBytes) outcomes.fill(null)
        else outcomes[index] = copyOutcome(outcome)
      } catch (fault) {
        this.#session.barrier.fail(fault)
      }
    }
    const finish = (error: CacheError | null): void => {
      if (this.#closed) return
      try {
        done((reply) => {
          if (held > maxManyBytes) reply.error(replyTooLarge(maxManyBytes))
          else if (error === null) action.writeReply(reply, outcomes, args, batched)
          else reply.error(errorText(error, operations[0]?.code ?? Op.Get, partly && !isUnit))
        })
      } catch (fault) {
        this.#session.barrier.fail(fault)
      }
    }
    if (isUnit) cache.transact(operations, save, finish)
    else if (writes) executeBySlot(cache, this.#session.clock, operations, save, finish)
    else executeMany(cache, this.#session.clock, operations, save, finish)
  }

  /**
   * Executes an atomic command such as LMOVE. If `timeoutMs` is set, the command is a blocking one,
   * and the client waits while the reply is null.
   */
  #executeAtomically(command: ResolvedCommand, timeoutMs: number | undefined, args: Arguments, silent: boolean): void {
    const { reply, finish } = this.#later(silent, args)
    const session = this.#session
    const { protocol, database } = session
    const call: AtomicCall = { session, protocol, commands: [{ command, args, database }], watches: [] }
    const done: AtomicDone = (error, replies) => {
      if (this.#blocked !== null) this.#unblockedMs = session.clock.now()
      this.#blocked = null
      if (error !== null) reply.error(errorText(error, Op.Get))
      // `replies` is null only if a watched key has changed, and this call watches no keys.
      else for (const one of replies ?? []) reply.encoded(one, false)
      finish()
    }
    if (timeoutMs === undefined) this.#context.atomic.runAlone(call, done)
    else this.#blocked = new BlockedCommand(call, timeoutMs, this.#context, done)
  }

  #call(args: Arguments, silent: boolean): Call {
    const session = this.#session
    return {
      args,
      session,
      cache: session.guardedCache,
      reply: this.#writerFor(silent),
      later: () => this.#later(silent, args),
    }
  }

  /**
   * Executes a queued command that has no operations on keys, such as PUBLISH. The command writes
   * its reply to `reply`, as one element of the reply of EXEC.
   */
  #directInTransaction(queued: Queued, reply: ReplyWriter, done: () => void): void {
    const { command, args } = queued
    const session = this.#session
    let complete = true
    try {
      complete = runDirect(command, { args, session, cache: session.guardedCache, reply, isOfTransaction: true }, done)
    } catch (error) {
      writeCacheError(reply, error, this.#context.logger)
    }
    if (complete) done()
  }

  /**
   * Switches the current command to an asynchronous reply. The client's next command is not
   * executed until `finish` is called on the returned object. The parser gets a new `Arguments`
   * object, so that the arguments of the current command stay valid.
   */
  #later(silent: boolean, args: Arguments): DeferredReply {
    const collector = new BufferedReply(this.#session).open(this.#session.protocol)
    const later: DeferredReply = {
      args,
      reply: silent ? this.#context.nowhere : collector.reply,
      finish: () => {
        // Ignore the call if the connection is closed, or the command has already replied.
        if (this.#closed || this.#deferred !== later) return
        this.#deferred = null
        collector.moveTo(this.#output.reply())
        this.#replied()
        this.refresh()
        this.#output.proceed()
      },
    }
    this.#deferred = later
    this.#deferredBytes = args.buffer.length
    this.#output.source.args = new Arguments()
    return later
  }

  #writerFor(silent: boolean): ReplyWriter {
    return silent ? this.#context.nowhere : this.#output.reply()
  }
}
