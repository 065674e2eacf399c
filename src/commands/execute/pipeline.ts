/**
 * Pipeline: the commands of one client that are in progress, in the order of their replies.
 *
 * A command that finishes at once, with no other one before it, writes its reply to the client's
 * buffer without an allocation. Any other command is appended to the queue, which holds its reply
 * until all earlier replies have been written. `request-order.ts` keeps the order of the effects on
 * keys, and this queue that of published messages.
 *
 * The queue is limited in length and in bytes, and counts against the memory of all clients. While
 * that memory is exhausted, the client runs only one command at a time.
 */
import type { Cache } from '../../cache/cache.ts'
import { AckMode, Flag, IS_OPERATION, Op, type Operation, type Outcome, operationRow } from '../../cache/operation.ts'
import { MAX_BATCHED_BYTES } from '../../cache/options.ts'
import type { ClientAccount } from '../../connections/client-memory.ts'
import type { Room } from '../../connections/room-queue.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError } from '../../model/errors.ts'
import { NO_VALUE } from '../../model/request-batch.ts'
import { clientKey } from '../../model/stored-key.ts'
import type { WorkTicket } from '../../requests/work-limit.ts'
import { Arguments } from '../arguments.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { CommandTrace } from '../session/command-trace.ts'
import type { Session } from '../session/session.ts'
import type { DeferredReply, OneOperation } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { errorText, writeCacheError } from '../table/outcome-reply.ts'
import type { CommandBatch } from './command-batch.ts'
import type { CommandStats } from './command-stats.ts'
import { type InFlightRequest, type InFlightRequestPool, NO_ARGUMENTS, type RequestOwner } from './in-flight-request.ts'
import { READS_SLAB_BYTES, ReadsBehind } from './reads-behind.ts'
import type { RequestOrder } from './request-order.ts'

/**
 * No further command begins while the queue has this length, or while its commands and replies take
 * this much memory. Lower: a long pipeline needs more round trips.
 */
export const MAX_QUEUED_COMMANDS = 512
const MAX_QUEUED_BYTES = 4 * 1024 * 1024
/** The estimated memory of a queued command without its arguments and its reply. */
const COMMAND_BYTES = 1536

/** What the pipeline and the dispatcher need from the connection. */
export interface Output {
  /**
   * Returns the writer for the client's next reply. Its content is sent no later than the end of
   * this event-loop turn.
   */
  reply(): ReplyWriter
  /**
   * The connection's parser. If a command still needs its arguments after the parser has moved on,
   * the caller must do two things: call `own()`, which keeps the parser from reusing the input
   * buffer, and assign a new object to `args`.
   */
  readonly source: { args: Arguments; own(): void }
  readonly account: ClientAccount
  readonly ticket: WorkTicket
  /** Call this after a reply was written with `reply`, to release the memory reserved for it. */
  replied(room: Room): void
  /** Tells the connection to retry the command that could not be started earlier. */
  proceed(): void
  /**
   * Called instead of `proceed` when the wait in the work limit has ended. The connection must
   * retry the command synchronously, unless the request is refused.
   */
  onAdmission(refusal: CacheError | null): void
}

export interface PipelineContext {
  readonly cache: Cache
  readonly commandStats: CommandStats
  readonly logger: Logger
  readonly requestPool: InFlightRequestPool
  /** A writer that discards its input. It receives the replies that CLIENT REPLY has turned off. */
  readonly nowhere: ReplyWriter
}

export class Pipeline implements RequestOwner {
  readonly #session: Session
  readonly #output: Output
  readonly #context: PipelineContext
  readonly #commandStats: CommandStats
  readonly #trace: CommandTrace
  /**
   * An idle request object that is kept for the next command. A command on a local key finishes
   * synchronously, so it can reuse this object without going to the shared pool.
   */
  #spare: InFlightRequest | null = null
  #head: InFlightRequest | null = null
  #tail: InFlightRequest | null = null
  #length = 0
  /** A pool of idle `Room` objects. Each `Room` is a reservation of client memory for one reply. */
  readonly #rooms: Room[] = []
  /** The reservation for the commands behind the oldest one, and its size. */
  readonly #queueRoom: Room
  #queuedBytes = 0
  /** The input buffer that a queued command has been charged for. Later commands may share it. */
  #chargedInput: Buffer | null = null
  readonly #order: RequestOrder
  readonly #ticket: WorkTicket
  #isPublishing = false
  #closed = false

  constructor(session: Session, output: Output, context: PipelineContext) {
    this.#session = session
    this.#output = output
    this.#context = context
    this.#commandStats = context.commandStats
    this.#trace = session.server.trace
    this.#queueRoom = output.account.newRoom()
    this.#ticket = output.ticket
    this.#order = session.order
    this.#order.oldest = () => this.#head
    this.#order.onComplete = () => {
      if (this.#tail?.isLate === true) output.proceed()
    }
  }

  /** The cache of the database that the client has selected. */
  get #cache(): Cache {
    return this.#session.cache
  }

  /** True if no command is in progress. */
  get idle(): boolean {
    return this.#head === null
  }

  /** The command whose reply is written next. */
  get oldest(): InFlightRequest | null {
    return this.#head
  }

  /** Whether the next reply is that of a read in a batch, which takes one round trip. */
  get awaitsBatchedRead(): boolean {
    const head = this.#head
    return head?.command?.action.kind === 'one' && !head.command.writes && head.operation.isBatched
  }

  /** Whether a command that overlaps with earlier ones may begin now. */
  get isOpen(): boolean {
    if (this.#head === null) return true
    const isAdmitted = this.#order.admitsNext((this.#tail as InFlightRequest).isFinished)
    return isAdmitted && this.#hasSpace && !this.#readsKeyspace
  }

  /** Whether a barrier may begin now, behind others that it cannot affect. */
  isOpenFor(barrier: ResolvedCommand | undefined): boolean {
    return this.#readsKeyspace && barrier?.readsKeyspace === true && this.#hasSpace
  }

  get #readsKeyspace(): boolean {
    return this.#head?.command?.readsKeyspace === true
  }

  get #hasSpace(): boolean {
    const { account } = this.#output
    return (
      this.#length < MAX_QUEUED_COMMANDS &&
      account.reservedBytes < MAX_QUEUED_BYTES &&
      account.hasRoom &&
      this.#head?.room.isWaiting !== true
    )
  }

  /**
   * Whether the work limit admits a command for `keys` now. If not, the client joins a queue, but
   * only once its earlier commands have finished: until then, their keys would put it into too
   * large a size class.
   */
  requestAdmission(keys: number): boolean {
    if (this.#ticket.admits(keys)) return true
    if (this.idle) this.#ticket.wait(keys, (refusal) => this.#output.onAdmission(refusal))
    return false
  }

  /**
   * The size of the newest reply in bytes, if that reply is buffered behind earlier commands.
   * Otherwise 0.
   */
  get lastBytes(): number {
    return this.#tail?.isHeld === true ? this.#tail.held.bytes : (this.#tail?.reads?.replies.bytes ?? 0)
  }

  /** Drops the references to the input of the last command, so that its buffer can be freed. */
  release(): void {
    this.#spare?.release()
  }

  /** Closes the pipeline. The replies of commands that finish later are discarded. */
  close(): void {
    this.#closed = true
    this.#order.close()
    this.#ticket.close()
  }

  /**
   * Begins a command for `keys`, which the work limit must have admitted. The pipeline must be
   * idle, or open to the command. The caller then writes the reply to `writerOf`, or calls
   * `execute` or `defer`. Finally it calls `settle`.
   */
  open(overlaps: boolean, silent: boolean, keys: number): InFlightRequest {
    const request = this.#nextRequest()
    request.workKeys = this.#ticket.begin(keys)
    const room = this.#rooms.pop() ?? this.#output.account.newRoom()
    room.isBehind = this.#head !== null
    request.room = this.#session.room = room
    this.#session.timing = request.timing
    request.command = null
    request.silent = silent
    request.isLate = false
    request.isFinished = request.hasEnded = false
    request.bytes = 0
    this.#order.begin(request, overlaps)
    if (this.#head !== null) this.#append(request)
    return request
  }

  /** Starts the timing of an admitted command, and the tracking of its keys (CLIENT TRACKING). */
  admit(request: InFlightRequest, command: ResolvedCommand, args: Arguments, isTimed: boolean): void {
    request.command = command
    request.rank = command.rank
    request.args = args
    const waitMs = this.#ticket.takeWaitMs()
    request.isTimed = isTimed || waitMs > 0
    request.startedMs = this.#commandStats.startedMs
    request.timing.start(isTimed ? undefined : request.startedMs)
    if (waitMs > 0) request.timing.waited('work-limit', waitMs)
    const { tracking } = this.#session
    if (tracking === null) return
    request.read = tracking.begin()
    rememberKeys(this.#session, command, args)
  }

  /**
   * Call this when the synchronous part of a command has returned. If the reply is still pending,
   * the command waits in the queue.
   */
  settle(request: InFlightRequest, isPending: boolean): void {
    if (request.room.isBehind) {
      this.#queuedBytes += COMMAND_BYTES + request.bytes
      this.#queueRoom.collected(this.#queuedBytes)
    }
    request.isCharged = request.room.isBehind
    if (!isPending || request.isFinished) this.#end(request)
    else {
      request.isLate = true
      if (this.#head === null) this.#append(request)
    }
  }

  /** Stops counting a command in the work limit. */
  endWork(request: InFlightRequest): void {
    this.#ticket.finish(request.workKeys)
    request.workKeys = 0
  }

  /** Returns the writer for a reply that is written completely before anything else happens. */
  writerOf(request: InFlightRequest): ReplyWriter {
    return request.room.isBehind || request.silent || this.#closed ? this.#heldWriter(request) : this.#output.reply()
  }

  /**
   * Makes the reply of a command asynchronous. The parser gets a new `Arguments` object, so that
   * those of the command stay valid. `finished` is called when the reply is complete.
   */
  defer(request: InFlightRequest, finished: () => void): DeferredReply {
    this.#keepArguments(request)
    let isFinished = false
    const finish = (): void => {
      if (isFinished) return
      isFinished = true
      finished()
      this.#finish(request)
    }
    return { args: request.args, reply: this.#heldWriter(request), finish }
  }

  /** Announces that the command publishes `count` messages, each with `inMessageOrder`. */
  expectMessages(request: InFlightRequest, count: number): void {
    request.unsentMessages = count
    this.#order.publishers++
  }

  /**
   * Calls `publish` when each earlier command has finished or has sent all its messages. `publish`
   * gets a function to call when no later message can overtake its own.
   */
  inMessageOrder(request: InFlightRequest, publish: (sent: () => void) => void): void {
    // A transaction publishes after its writes, so later commands on its slot may go on.
    this.#order.finished(request)
    const unsent = request.unsentMessages as number
    const sent = (): void => {
      if (request.isFinished) return
      request.unsentMessages = unsent - 1
      this.#publish()
    }
    if (!request.room.isBehind) publish(sent)
    else {
      request.publish = () => publish(sent)
      this.#publish()
    }
  }

  /**
   * Starts a command that consists of one operation. Returns false if the command has to wait; it
   * then had no effect.
   */
  begin(command: ResolvedCommand, args: Arguments): boolean {
    if (!this.isOpen || !this.requestAdmission(1)) return false
    try {
      ;(command.action as OneOperation).prepare(args, this.#nextRequest().operation)
    } catch (error) {
      const request = this.open(true, false, 1)
      this.#commandStats.count(command.id)
      this.#session.answering = command
      writeCacheError(this.writerOf(request), error, this.#context.logger)
      this.settle(request, false)
      return true
    }
    return this.#start(command, args)
  }

  /**
   * Starts request `i` of a batch. Returns false if the request has to wait; it then had no effect.
   */
  beginAt(batch: CommandBatch, i: number): boolean {
    if (!this.isOpen || !this.requestAdmission(1)) return false
    const request = this.#nextRequest()
    const { buffer, keyStart, keyEnd, valueStart, valueEnd } = batch
    const valueAt = valueStart[i] as number
    if (valueAt === IS_OPERATION) {
      request.operation = batch.exchange(i, request.operation)
    } else {
      const operation = request.operation.reset(valueAt === NO_VALUE ? Op.Get : Op.Set)
      operation.setKey(buffer, keyStart[i] as number, keyEnd[i] as number)
      if (valueAt !== NO_VALUE) operation.setValue(buffer, valueAt, valueEnd[i] as number)
    }
    return this.#start(batch.commandOf(i), NO_ARGUMENTS)
  }

  /** Executes the plain GETs from index `i` on that need no hop, and returns their number. */
  readAt(batch: CommandBatch, i: number): number {
    if (this.idle || !this.isOpen || this.#order.chain.last !== null || !this.#ticket.admits(1)) return 0
    const reads = ReadsBehind.execute(batch, i, this.#session)
    if (reads === null) return 0
    const request = this.open(true, false, 1)
    request.reads = reads
    request.bytes = Math.max(READS_SLAB_BYTES, reads.replies.bytes)
    this.#commandStats.countMany(batch.commandOf(i).id, reads.count)
    this.settle(request, false)
    return reads.count
  }

  /** Executes the operation of `request`, which the command has filled in from its arguments. */
  execute(request: InFlightRequest, command: ResolvedCommand, args: Arguments): void {
    const { operation } = request
    // Time operations on collections individually, because they can be slow even if they are local.
    const isTimed = this.#trace.every || operation.code === Op.ReadCollection || operation.code === Op.WriteCollection
    this.admit(request, command, args, isTimed)
    adaptTo(this.#session, operation, command.writes, this.#cache)
    this.#order.expect(1)
    this.#order.execute(operation, request.done)
    if (request.isFinished) {
      this.#commandStats.count(command.id)
      return
    }
    request.keepKey()
    if (request.room.isBehind) request.bytes = operation.bytes
    if ((command.action as OneOperation).needsArguments?.(args)) {
      this.#output.source.own()
      this.#keepArguments(request)
    } else request.release()
  }

  arrived(request: InFlightRequest, result: Outcome | CacheError): void {
    try {
      if (!this.#closed) this.#writeReply(request, result)
      this.#finish(request)
    } catch (error) {
      this.#session.boundary.fail(error)
    }
  }

  countError({ command }: InFlightRequest, text: string, isOfScript: boolean): void {
    // For EXEC, the transaction itself sets `answering` to the queued command that has failed.
    if (command !== null && command.name !== 'exec') this.#session.answering = command
    this.#session.countError(text, isOfScript)
  }

  #nextRequest(): InFlightRequest {
    this.#spare ??= this.#context.requestPool.take(this)
    return this.#spare
  }

  #start(command: ResolvedCommand, args: Arguments): boolean {
    const { operation } = this.#nextRequest()
    // If a large operation would have to wait for its slot, do not start the command yet. Its value
    // then stays in the input buffer, and need not be copied.
    const isLarge = this.#head !== null && operation.bytes > MAX_BATCHED_BYTES
    if (isLarge && this.#order.delays(operation.slotIn(this.#cache.database))) return false
    const request = this.open(true, false, 1)
    this.execute(request, command, args)
    this.settle(request, true)
    return true
  }

  #keepArguments(request: InFlightRequest): void {
    const { buffer } = request.args
    if (buffer !== this.#chargedInput) request.bytes += buffer.length
    this.#chargedInput = buffer
    this.#output.source.args = new Arguments()
  }

  #append(request: InFlightRequest): void {
    this.#spare = null
    this.#length++
    if (this.#tail === null) this.#head = request
    else this.#tail.next = request
    this.#tail = request
  }

  #heldWriter(request: InFlightRequest): ReplyWriter {
    if (request.silent || this.#closed) return this.#context.nowhere
    if (!request.isHeld) request.held.open(this.#session.protocol)
    request.isHeld = true
    return request.held.reply
  }

  #writeReply(request: InFlightRequest, result: Outcome | CacheError): void {
    const reply = this.writerOf(request)
    this.#session.answering = request.command
    if (result instanceof CacheError) {
      reply.error(errorText(result, request.operation.code))
      return
    }
    const action = (request.command as ResolvedCommand).action as OneOperation
    action.writeReply(reply, result, request.args, action.needsTime === true ? this.#cache.nowMs : 0)
  }

  #finish(request: InFlightRequest): void {
    request.isFinished = true
    if (!request.isLate) return
    this.#end(request)
    if (!this.#closed) this.#output.proceed()
  }

  /** Handles a command whose reply is complete. */
  #end(request: InFlightRequest): void {
    request.isFinished = request.hasEnded = true
    this.endWork(request)
    if (request.command !== null && (request.isLate || request.isTimed)) this.#report(request, request.command)
    if (request.unsentMessages !== null) this.#order.publishers--
    request.unsentMessages = null
    this.#order.finished(request)
    if (this.#head === null) {
      this.#reply(request)
      this.#chargedInput = null
      if (!request.isReusable) this.#spare = null
      return
    }
    if (request === this.#head) this.#advance()
    else if (request.isHeld) request.room.collected(request.held.bytes)
    this.#publish()
  }

  /** Passes a command to the slow log if it was slow, and counts a late operation. */
  #report(request: InFlightRequest, command: ResolvedCommand): void {
    const { args, isLate, timing } = request
    const isOne = command.action.kind === 'one'
    const durationMs =
      isOne && isLate ? this.#commandStats.countLate(command.id, request.startedMs) : timing.update().durationMs
    // The statistics of commands omit a wait before the start, but the slow log includes it.
    if (durationMs + timing.queueMs < this.#trace.thresholdMs || this.#closed) return
    const keyAt = isOne ? 0 : keyAfter(command.row, args, 0)
    let key = keyAt === 0 ? null : args.bytes(keyAt)
    if (isOne) key = isLate ? request.key : clientKey(request.operation.keyBytes())
    this.#trace.finished(this.#session, command, args, key, timing.update())
  }

  /**
   * Publishes the waiting messages that no earlier command holds back. O(commands in the queue).
   */
  #publish(): void {
    if (this.#order.publishers === 0 || this.#isPublishing || this.#order.isAbandoned) return
    this.#isPublishing = true
    for (let request = this.#head; request !== null; ) {
      const { publish } = request
      if (request.isFinished || request.unsentMessages === 0) request = request.next
      else if (publish === null) break
      else {
        request.publish = null
        publish()
        // A command that has finished may have left the queue.
        if (request.isFinished) request = this.#head
      }
    }
    this.#isPublishing = false
  }

  /**
   * Writes a held reply to the connection, releases the memory reserved for the reply, and tells
   * CLIENT TRACKING that the read has ended.
   */
  #reply(request: InFlightRequest): void {
    if (request.isHeld) request.held.moveTo(this.#closed ? this.#context.nowhere : this.#output.reply())
    request.reads?.finish(this.#closed ? this.#context.nowhere : this.#output.reply())
    request.reads = null
    request.isHeld = false
    if (!this.#closed) this.#output.replied(request.room)
    this.#rooms.push(request.room)
    if (request.read !== null) this.#session.tracking?.end(request.read)
    request.read = null
    if (!request.isReusable) request.release()
  }

  /** Writes the replies of finished commands in order, up to the first one in progress. */
  #advance(): void {
    let request = this.#head
    for (; request?.hasEnded; request = this.#head) {
      this.#reply(request)
      this.#head = request.next
      this.#length--
      request.next = null
      if (request.isCharged) this.#queuedBytes -= COMMAND_BYTES + request.bytes
      if (this.#closed || !request.isReusable) continue
      if (this.#spare === null) this.#spare = request
      else this.#context.requestPool.giveBack(request)
    }
    // The reservation shrinks by halves, which is cheaper than for each reply.
    if (2 * this.#queuedBytes < this.#queueRoom.bytes) {
      this.#queueRoom.release()
      this.#queueRoom.collected(this.#queuedBytes)
    }
    if (request !== null) request.room.isBehind = false
    else {
      this.#tail = null
      this.#chargedInput = null
    }
  }
}

/** Remembers the keys that a command reads or writes, if the client tracks its reads. */
export function rememberKeys(
  { tracking, readKeys }: Session,
  { reads, writes, row }: ResolvedCommand,
  args: Arguments,
): void {
  const reader = tracking ?? readKeys
  if (reader === null) return
  // A command may block forever, so `BlockedCommand` holds invalidations only during an attempt.
  if (!reads && (!writes || row.flags.includes('blocking'))) return
  for (let i = keyAfter(row, args, 0); i > 0; i = keyAfter(row, args, i)) {
    if (reads) reader.remember(args.text(i, 'latin1'))
    else tracking?.writes(args.text(i, 'latin1'))
  }
}

/** Applies the settings of the client, such as CLIENT NO-TOUCH, to an operation. */
export function adaptTo(session: Session, operation: Operation, writes: boolean, cache: Cache): void {
  operation.timing = session.timing
  operation.setRoom(session.room)
  if (session.noTouch && (operation.code === Op.Get || operation.code === Op.ReadString))
    operation.flags |= Flag.NoTouch
  if (session.ack !== AckMode.Local && operationRow(operation.code)?.writes === true) operation.ack = session.ack
  if (session.tracking !== null) operation.origin = session.tracking.origin
  if (!writes) operation.maxStaleMs = session.readStaleMs
  if (!writes) return
  operation.requester = session
  session.writes(cache)
  session.writtenSlots?.add(operation.slotIn(cache.database))
}
