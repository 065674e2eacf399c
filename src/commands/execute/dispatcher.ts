/**
 * Dispatcher: begins the commands of one client in order.
 *
 * Most commands begin at once, and only their replies wait, in the `Pipeline`. The others are
 * barriers (`overlap.ts`). A barrier waits until the client's earlier commands have been answered,
 * and later commands wait for its reply. So only a barrier may change the state of the connection.
 *
 * `admission.ts` decides whether a client may send a command, and the work limit decides when the
 * command begins. `MultiQueue` holds the commands between MULTI and EXEC.
 */

import type { User } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import { AckMode, Op } from '../../cache/operation.ts'
import { ABANDONED } from '../../cache/requester.ts'
import { isSharded } from '../../model/slot.ts'
import type { KeyWaiters } from '../../requests/key-waiters.ts'
import type { Arguments } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { CommandTrace } from '../session/command-trace.ts'
import type { Session } from '../session/session.ts'
import type { DeferredReply, ManyOperations, OneOperation, PlainAccess, SavedOutcome } from '../table/command.ts'
import { type CommandTable, type ResolvedCommand, resolveCommand } from '../table/command-table.ts'
import { errorText, OPERATION_OVERHEAD_BYTES, writeCacheError } from '../table/outcome-reply.ts'
import { denialOf } from '../table/permissions.ts'
import { checkAllowed, checkArgumentCount, checkKeyCount } from './admission.ts'
import type { AtomicCall, AtomicDone } from './atomic-commands.ts'
import { BlockedCommand, type WaitEnd } from './blocked-command.ts'
import type { CommandBatch } from './command-batch.ts'
import type { CommandStats } from './command-stats.ts'
import { runDirect, runOf } from './direct-command.ts'
import { type InFlightRequest, NO_ARGUMENTS } from './in-flight-request.ts'
import { isLong } from './long-command.ts'
import { executeKeys, executeLong, type ManyKeysContext } from './many-keys.ts'
import { execAbortOf, MultiQueue, NOT_QUEUED } from './multi-queue.ts'
import { mayBlock, overlaps, spansSlots } from './overlap.ts'
import { adaptTo, type Output, Pipeline, type PipelineContext, rememberKeys } from './pipeline.ts'
import type { ClusterRedirects } from './redirects.ts'
import { type Queued, TransactionExecutor } from './transaction.ts'
import { workOf, workOfBatch } from './work-of.ts'

/** The commands that only delete whole keys or leases. */
const DELETIONS: ReadonlySet<string> = new Set(
  'del unlink delete getdel delex delifeq delifversion dellease invalidate flush flushdb flushall'.split(' '),
)

export interface DispatcherContext extends PipelineContext, ManyKeysContext {
  readonly table: CommandTable
  /** The memory limit for the queued commands of one transaction, in bytes. */
  readonly maxTransactionBytes: number
  /** The memory limit for the execution of one transaction, in bytes. */
  readonly maxExecutionBytes: number
  /**
   * The size limit for all replies of one transaction, in bytes. Beyond it, further commands
   * without operations on keys get an error reply instead of being executed.
   */
  readonly maxReplyBytes: number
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
  /** The command that is being begun on the slow path, and whether its reply is asynchronous. */
  #request: InFlightRequest | null = null
  #isPending = false
  #overlaps = false
  /** True if the client's next command waits for the end of CLIENT PAUSE. */
  #isPaused = false
  #lastWasCheap = false
  /** The value of `Session.commands` at the last command whose reply CLIENT REPLY SKIP dropped. */
  #skippedCommand = -1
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
    return this.#pipeline.idle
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
    return this.#pipeline.oldest?.command?.row.flags.includes('blocking') === true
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

  /** False if CLIENT REPLY has turned off the reply to the latest command, or to the next one. */
  get wantsReplies(): boolean {
    return !this.#repliesOff() && this.#session.commands !== this.#skippedCommand
  }

  get inTransaction(): boolean {
    return this.#queue !== null
  }

  get queued(): number {
    return this.#queue?.length ?? 0
  }

  /**
   * The memory that the client's commands hold, in bytes: the commands queued by MULTI, and the
   * arguments of the oldest command in progress. The pipeline reserves memory for the later ones.
   */
  get heldBytes(): number {
    const { oldest } = this.#pipeline
    return (this.#queue?.bytes ?? 0) + (oldest === null || oldest.isCharged ? 0 : oldest.bytes)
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
    this.#pipeline.close()
  }

  /**
   * Executes or queues a command. Returns false if the command has to wait. In that case the
   * command had no effect, and the caller retries it when `Output.proceed` is called.
   */
  execute(args: Arguments): boolean {
    this.#isPaused = false
    const command = this.#table.find(args)?.formFor(args.count)
    const { order } = this.#session
    if (order.endsInChain && command !== undefined && spansSlots(command, args, this.#session)) order.follow()
    if (
      this.#unrestricted &&
      !this.#isLate &&
      command !== undefined &&
      command.action.kind === 'one' &&
      command.accepts(args.count) &&
      this.#session.server.pause === null &&
      !this.#trace.every &&
      (this.#limitedUser === null || denialOf(this.#limitedUser, command, args) === null) &&
      (this.#redirects === null || this.#redirects.isHere(command, args))
    ) {
      this.#lastWasCheap = command.isCheap
      if (!this.#pipeline.begin(command, args)) return false
      this.#session.commands++
      this.#session.lastCommand = command.name
      return true
    }
    this.#lastWasCheap = false
    // Keep the parser from reusing the input buffer, because the command may still read its
    // arguments after this call has returned.
    this.#output.source.own()
    const joins = this.#pipeline.isOpenFor(command)
    if (!joins && !this.#pipeline.isOpen) return false
    this.#overlaps = command !== undefined && this.#mayOverlap(command, args)
    return (this.#overlaps || joins || this.idle) && this.#executeChecked(command, args)
  }

  #mayOverlap(command: ResolvedCommand, args: Arguments): boolean {
    const queue = this.#queue
    const { watches, database } = this.#session
    if (queue !== null && !NOT_QUEUED.has(command.name)) return true
    if (queue === null || command.name !== 'exec')
      return overlaps(command.subcommandFor(args), args, this.#session) || spansSlots(command, args, this.#session)
    return queue.overlaps && watches.length === 0 && !(isSharded(database) && queue.messages > 0)
  }

  /**
   * Replies with `error` to a command that the connection has rejected, for example because it
   * exceeds a size limit. Returns false if earlier commands are still in progress; the caller must
   * then try again later.
   */
  refuse(error: string, command: ResolvedCommand | null = null): boolean {
    if (!this.idle || !this.#pipeline.requestAdmission(1)) return false
    this.#output.ticket.charge(1)
    this.#lastWasCheap = false
    this.#queue?.abort()
    this.#session.answering = command
    if (!this.#repliesOff()) this.#output.reply().error(error)
    this.#commandEnded()
    return true
  }

  /**
   * Whether the client's next commands may be executed together as a batch, which is the fast path.
   * They may not if the client has a setting that batches would ignore, such as CLIENT NO-TOUCH.
   */
  get takesBatches(): boolean {
    const { server, database, noTouch, writtenSlots, tracking } = this.#session
    return (
      this.#unrestricted &&
      !this.#isLate &&
      // Only database 0 can be batched. A batch uses the keys exactly as they are in the input, but
      // the keys of other databases are stored with a prefix.
      database === 0 &&
      server.pause === null &&
      !this.#trace.every &&
      !noTouch &&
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
    const mayRun = this.#pipeline.idle && this.#output.ticket.admits(workOfBatch(batch.count))
    const executed = mayRun ? this.#executeLocally(batch) : 0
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
    batch.readsOnly = this.#session.ack !== AckMode.Local
    // A full reply buffer is sent during the batch, so its writes are announced first.
    for (let i = 0; i < batch.count && !this.#session.hasWritten; i++)
      this.#session.hasWritten = batch.commandOf(i).writes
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
    if (executed > 0) this.#output.ticket.charge(workOfBatch(executed))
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
    while (i < batch.count) {
      if (!pipeline.beginAt(batch, i)) return i
      i++
      if (pipeline.idle || pipeline.lastBytes >= LONG_BYTES) return i
      i += pipeline.readAt(batch, i)
      if (pipeline.lastBytes >= LONG_BYTES) return i
    }
    return i
  }

  /** See `Pipeline.awaitsBatchedRead`. */
  get awaitsBatchedRead(): boolean {
    return this.#pipeline.awaitsBatchedRead
  }

  multi(): void {
    const { maxTransactionBytes, maxExecutionBytes } = this.#context
    this.#queue = new MultiQueue(this.#session.user, maxTransactionBytes, maxExecutionBytes)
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
    const request = this.#request as InFlightRequest
    const later = this.#later(request)
    request.bytes += queue.bytes
    request.rank = queue.rank
    if (queue.messages > 0) this.#pipeline.expectMessages(request, queue.messages)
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
        if (this.#closed) later.finish()
        return this.#closed
      },
      maxReplyBytes: this.#context.maxReplyBytes,
      atomic: this.#context.atomic,
      count: ({ id }) => this.#commandStats.count(id),
      runDirect: (queued, reply, done) => this.#runInOrder(request, queued, reply, done),
      done: (wasSplit) => {
        if (wasSplit) this.#commandStats.splitTransactionsTotal++
        later.finish()
      },
    }).run()
  }

  /**
   * Executes a command on the slow path, with all checks of login, permissions and connection
   * state.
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
    if (this.#isPaused) return false
    if (server.handover.isHolding && found !== undefined && this.#needsSubscribers(found)) return false
    const pipeline = this.#pipeline
    const keys = workOf(found, args, this.#queue)
    if (!pipeline.requestAdmission(keys)) return false
    session.commands++
    const request = pipeline.open(this.#overlaps, this.#repliesOff(), keys)
    if (found !== undefined && mayBlock(found, args)) {
      // The command may wait for ever, so its keys count as client memory instead of work.
      pipeline.endWork(request)
      if (keys > 1) request.bytes += keys * OPERATION_OVERHEAD_BYTES
    }
    this.#request = request
    this.#isPending = false
    let admitted = false
    session.answering = found ?? null
    try {
      const command = resolveCommand(found, args)
      session.answering = command
      checkAllowed(session, command, args, this.#queue !== null)
      const elsewhere = this.#redirects?.redirectFor(command, args, session) ?? null
      session.asking = false
      if (elsewhere !== null) throw new ReplyError(elsewhere)
      if (this.#isLate && (this.#queue === null || command.name === 'exec') && this.#isDropped(command, args))
        throw new ReplyError(`TRYAGAIN ${ABANDONED.message}`)
      session.lastCommand = command.name
      admitted = this.#queue === null || NOT_QUEUED.has(command.name)
      if (command.dangerous && session.user !== null && server.access.administrates(command.name)) {
        server.access.log.administered(session.client, session.user.name, command.name)
      }
      if (admitted) this.#run(request, command, args)
      else if (this.#queue !== null) {
        this.#queue.add(command, args, this.#cache)
        this.#queue.overlaps &&= overlaps(command, args, session)
        pipeline.writerOf(request).simple('QUEUED')
      }
    } catch (error) {
      // The command may still write its reply, so the connection cannot go on.
      if (this.#isPending) throw error
      // As in Redis, a command that is refused while it is being queued after MULTI makes the later
      // EXEC fail. An error during execution does not abort the transaction.
      if (!admitted) this.#queue?.abort()
      const isRefusedExec = !admitted && found?.row.name === 'EXEC'
      if (isRefusedExec) this.discard()
      writeCacheError(pipeline.writerOf(request), isRefusedExec ? execAbortOf(error) : error, this.#context.logger)
    }
    this.#request = null
    pipeline.settle(request, this.#isPending)
    this.#commandEnded()
    return true
  }

  #commandEnded(): void {
    const session = this.#session
    if (session.replyMode === 'skip') {
      session.replyMode = 'on'
      this.#skippedCommand = session.commands
    } else if (session.replyMode === 'skipping') session.replyMode = 'skip'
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

  /** Whether the input has waited for a stalled member (`connections/abandonment.ts`). */
  get #isLate(): boolean {
    return this.#output.ticket.input?.isLate === true
  }

  /** Whether a late command is a write that its client has given up. */
  #isDropped(command: ResolvedCommand, args: Arguments): boolean {
    if (command.name === 'exec') return this.#queue?.some((one) => this.#isDropped(one.command, one.args)) ?? false
    if (command.publishes || !this.#mayWrite(command, args)) return false
    return this.#output.ticket.input?.dropsWrite(DELETIONS.has(command.name)) === true
  }

  #needsSubscribers(command: ResolvedCommand): boolean {
    if (command.name === 'exec') return this.#queue?.some((queued) => queued.command.publishes) ?? false
    return this.#queue === null && (command.publishes || command.name === 'pubsub')
  }

  #repliesOff(): boolean {
    return this.#session.replyMode !== 'on'
  }

  #run(request: InFlightRequest, command: ResolvedCommand, args: Arguments): void {
    const session = this.#session
    const { action } = command
    if (command.name === 'exec' && this.#queue?.aborted === false) {
      for (const queued of this.#queue.commands) this.#trace.started(session, queued.command, queued.args)
    }
    this.#trace.started(session, command, args)
    if (action.kind === 'one') {
      this.#one(request, command, action, args)
      return
    }
    this.#pipeline.admit(request, command, args, true)
    if (action.kind !== 'many') checkArgumentCount(args)
    this.#commandStats.count(command.id)
    if (action.kind === 'many') this.#many(request, command, action, args)
    else if (action.kind === 'atomic') this.#executeAtomically(request, command, action.timeoutMs?.(args), args)
    else if (command.publishes) {
      const { reply, finish } = this.#later(request)
      session.order.expect(0)
      this.#pipeline.expectMessages(request, 1)
      this.#runInOrder(request, { command, args }, reply, finish)
    } else {
      const later = (): DeferredReply => {
        // Do not reuse the request object of a barrier. Many different commands use this path, and
        // if one of them replied twice, its second reply could reach another client.
        if (!this.#overlaps && !command.readsKeyspace) request.isReusable = false
        return this.#later(request)
      }
      runOf(action)({ args, session, cache: session.guardedCache, reply: this.#pipeline.writerOf(request), later })
    }
  }

  #one(request: InFlightRequest, command: ResolvedCommand, action: OneOperation, args: Arguments): void {
    try {
      action.prepare(args, request.operation)
    } catch (error) {
      this.#commandStats.count(command.id)
      throw error
    }
    this.#isPending = true
    this.#pipeline.execute(request, command, args)
  }

  #many(request: InFlightRequest, command: ResolvedCommand, action: ManyOperations, args: Arguments): void {
    const { maxManyBytes, maxTransactionBytes } = this.#context
    if (action.atomic) checkKeyCount(command, args, Math.min(maxManyBytes, maxTransactionBytes))
    if (isLong(command, args)) {
      executeLong(this.#session, this.#context, command, args, () => this.#later(request))
      return
    }
    const executed = action.plain === undefined ? 0 : this.#manyInBatches(request, action, action.plain, args)
    if (executed === null) return
    let later: DeferredReply | null = null
    let isFinished = false
    executeKeys(this.#session, this.#context, command, args, executed, (write) => {
      isFinished = true
      if (!this.#closed) write(this.#pipeline.writerOf(request))
      later?.finish()
    })
    if (isFinished) return
    later = this.#later(request)
    if (request.room.isBehind) request.bytes += args.count * OPERATION_OVERHEAD_BYTES
  }

  /**
   * Executes the keys of MGET or MSET in bulk, up to the first key that `KeyBatch` cannot handle.
   * Returns the number of executed keys, or `null` if the reply has been written.
   */
  #manyInBatches(
    request: InFlightRequest,
    action: ManyOperations,
    access: PlainAccess,
    args: Arguments,
  ): number | null {
    const { keyBatch, maxManyBytes } = this.#context
    const { ack, order, protocol, readStaleMs } = this.#session
    const writes = access === 'set'
    if (!this.takesBatches || !order.isExecuted || (writes && ack !== AckMode.Local)) return 0
    const executed = keyBatch.execute(this.#cache, args, access, protocol, request.room.isBehind ? 0 : readStaleMs)
    if (writes && executed > 0) this.#session.writes(this.#cache)
    if (executed * (writes ? 2 : 1) === args.count - 1 && keyBatch.heldBytes <= maxManyBytes) {
      action.writeReply(this.#pipeline.writerOf(request), NO_OUTCOMES, args, keyBatch.values)
      return null
    }
    return executed
  }

  /**
   * Executes an atomic command such as LMOVE. If `timeoutMs` is set, the command is a blocking one,
   * and the client waits while the reply is null.
   */
  #executeAtomically(
    request: InFlightRequest,
    command: ResolvedCommand,
    timeoutMs: number | undefined,
    args: Arguments,
  ): void {
    let later: DeferredReply | null = null
    let isFinished = false
    const session = this.#session
    const { protocol, database } = session
    const call: AtomicCall = { session, protocol, commands: [{ command, args, database }], watches: [] }
    const done: AtomicDone = (error, replies) => {
      if (this.#blocked !== null) this.#unblockedMs = session.clock.now()
      this.#blocked = null
      isFinished = true
      const reply = later?.reply ?? this.#pipeline.writerOf(request)
      if (error !== null) reply.error(errorText(error, Op.Get))
      // `replies` is null only if a watched key has changed, and this call watches no keys.
      else for (const one of replies ?? []) reply.encoded(one, false)
      later?.finish()
    }
    if (timeoutMs === undefined) this.#context.atomic.runAlone(call, done)
    else this.#blocked = new BlockedCommand(call, timeoutMs, this.#context, done)
    if (!isFinished) later = this.#later(request)
  }

  /**
   * Executes PUBLISH, or a queued command that has no operations on keys. A message first waits for
   * the earlier commands.
   */
  #runInOrder(request: InFlightRequest, { command, args }: Queued, reply: ReplyWriter, done: () => void): void {
    const session = this.#session
    const isOfTransaction = command !== request.command
    const run = (sent?: () => void): void => {
      let complete = true
      try {
        complete = runDirect(
          command,
          { args, session, cache: session.guardedCache, reply, isOfTransaction, sent },
          done,
        )
      } catch (error) {
        writeCacheError(reply, error, this.#context.logger)
      }
      if (complete) done()
    }
    if (command.publishes) this.#pipeline.inMessageOrder(request, run)
    else run()
  }

  /** Switches the command that is being begun to an asynchronous reply. */
  #later(request: InFlightRequest): DeferredReply {
    this.#isPending = true
    return this.#pipeline.defer(request, this.#onFinish)
  }

  readonly #onFinish = (): void => this.refresh()
}
