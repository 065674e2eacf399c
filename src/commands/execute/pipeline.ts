/**
 * Pipeline: executes the commands of one client that consist of one operation, and keeps the order
 * of their replies.
 *
 * If the key is local to this member, the reply is written to the client's buffer synchronously,
 * without an allocation. A request that goes to another member is appended to a list of pending
 * requests, and later replies wait behind it. Two operations on the same slot overlap only if the
 * cache guarantees their order. While the memory budget of all clients is exhausted, the client
 * runs only one operation at a time.
 */
import type { Cache } from '../../cache/cache.ts'
import { AckMode, Flag, IS_OPERATION, Op, type Operation, type Outcome, operationRow } from '../../cache/operation.ts'
import type { ClientAccount } from '../../connections/client-memory.ts'
import type { Room } from '../../connections/room-queue.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError } from '../../model/errors.ts'
import { NO_VALUE } from '../../model/request-batch.ts'
import { clientKey } from '../../model/stored-key.ts'
import { Arguments } from '../arguments.ts'
import type { ErrorCounter, ReplyWriter } from '../reply-writer.ts'
import type { CommandTrace } from '../session/command-trace.ts'
import type { Session } from '../session/session.ts'
import type { OneOperation } from '../table/command.ts'
import type { ResolvedCommand } from '../table/command-table.ts'
import { keyAfter } from '../table/key-positions.ts'
import { errorText, writeCacheError } from '../table/outcome-reply.ts'
import type { CommandBatch } from './command-batch.ts'
import type { CommandStats } from './command-stats.ts'
import { type InFlightRequest, type InFlightRequestPool, NO_ARGUMENTS, type RequestOwner } from './in-flight-request.ts'

/** Limit for the operations that one client has in progress at the same time. */
const MAX_IN_FLIGHT_OPERATIONS = 128
const SLOT_MASK = 0xff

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
  /**
   * The reservation of client memory for the reply of the command in progress. Commands that run in
   * the pipeline each have their own reservation instead.
   */
  readonly room: Room
  /** Call this after a reply was written with `reply`, to release the memory reserved for it. */
  replied(room: Room): void
  /** Tells the connection to retry the command that could not be started earlier. */
  proceed(): void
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
  #inFlight = 0
  /**
   * A counting filter: the number of operations in progress, indexed by the low 8 bits of their
   * slot number. A count of 0 proves that a slot has no operation in progress, which saves a search
   * through the list of pending requests.
   */
  #slotCounts: Uint8Array | null = null
  /** A pool of idle `Room` objects. Each `Room` is a reservation of client memory for one reply. */
  readonly #rooms: Room[] = []
  #closed = false

  constructor(session: Session, output: Output, context: PipelineContext) {
    this.#session = session
    this.#output = output
    this.#context = context
    this.#commandStats = context.commandStats
    this.#trace = session.server.trace
  }

  get errors(): ErrorCounter {
    return this.#session
  }

  /** The cache of the database that the client has selected. */
  get #cache(): Cache {
    return this.#session.cache
  }

  /** True if no operation is in progress. */
  get idle(): boolean {
    return this.#head === null
  }

  /**
   * The size of the newest reply in bytes, if that reply is buffered behind earlier commands.
   * Otherwise 0.
   */
  get lastBytes(): number {
    return this.#tail?.isHeld === true ? this.#tail.held.bytes : 0
  }

  /** Drops the references to the input of the last command, so that its buffer can be freed. */
  release(): void {
    this.#spare?.release()
  }

  /** Closes the pipeline. The replies of operations that finish later are discarded. */
  close(): void {
    this.#closed = true
  }

  /**
   * Starts a command that consists of one operation. Returns false if the command has to wait; it
   * then had no effect.
   */
  begin(command: ResolvedCommand, args: Arguments, silent: boolean): boolean {
    const request = this.#spare ?? this.#context.requestPool.take(this)
    this.#spare = request
    const { operation } = request
    try {
      ;(command.action as OneOperation).prepare(args, operation)
    } catch (error) {
      if (this.#head !== null) return false
      this.#commandStats.count(command.id)
      this.#session.answering = command
      writeCacheError(silent ? this.#context.nowhere : this.#output.reply(), error, this.#context.logger)
      return true
    }
    return this.#start(request, command, args, silent)
  }

  /**
   * Starts request `i` of a batch. Returns false if the request has to wait; it then had no effect.
   */
  beginAt(batch: CommandBatch, i: number): boolean {
    const request = this.#spare ?? this.#context.requestPool.take(this)
    this.#spare = request
    const { buffer, keyStart, keyEnd, valueStart, valueEnd } = batch
    const valueAt = valueStart[i] as number
    if (valueAt === IS_OPERATION) {
      request.operation = batch.exchange(i, request.operation)
    } else {
      const operation = request.operation.reset(valueAt === NO_VALUE ? Op.Get : Op.Set)
      operation.setKey(buffer, keyStart[i] as number, keyEnd[i] as number)
      if (valueAt !== NO_VALUE) operation.setValue(buffer, valueAt, valueEnd[i] as number)
    }
    return this.#start(request, batch.commandOf(i), NO_ARGUMENTS, false)
  }

  /**
   * Starts the operation of `request`, which the command has already filled in from its arguments.
   */
  #start(request: InFlightRequest, command: ResolvedCommand, args: Arguments, silent: boolean): boolean {
    const { operation } = request
    // Apply the client's settings first, because they set the operation's acknowledgement mode,
    // which `#mayBegin` needs.
    adaptTo(this.#session, operation, command.writes, this.#cache)
    if (this.#head !== null && !this.#mayBegin(request)) return false
    const room = this.#rooms.pop() ?? this.#output.account.newRoom()
    room.isBehind = this.#head !== null
    request.room = operation.room = room
    request.state = 'running'
    request.command = command
    request.args = args
    request.silent = silent
    const { tracking } = this.#session
    if (tracking !== null) {
      request.read = tracking.begin()
      rememberKeys(this.#session, command, args)
    }
    // Time operations on collections individually, because they can be slow even if they are local.
    const isTimed = this.#trace.every || operation.code === Op.ReadCollection || operation.code === Op.WriteCollection
    const timing = isTimed ? request.timing.start() : request.timing.start(this.#commandStats.startedMs)
    operation.timing = timing
    this.#cache.execute(operation, request.done)
    if (isFinished(request)) {
      if (isTimed && timing.update().durationMs >= this.#trace.thresholdMs) {
        this.#trace.finished(this.#session, command, args, clientKey(operation.keyBytes()), timing)
      }
      this.#commandStats.count(command.id)
      // If the reply was buffered, append the request to the list of pending requests, so that its
      // reply is sent after the earlier ones.
      if (request.isHeld) {
        this.#chain(request)
        if (request === this.#head) this.#advance()
      } else this.#replied(request)
      return true
    }
    request.state = 'late'
    request.keepKey()
    // If other operations are in progress, `#mayBegin` has already computed the slot.
    if (this.#head === null) request.slot = operation.slotIn(this.#cache.database)
    request.startedMs = this.#commandStats.startedMs
    this.#countSlot(request.slot, 1)
    this.#inFlight++
    this.#chain(request)
    if ((command.action as OneOperation).needsArguments?.(args)) {
      // The command needs its arguments again to write its reply. So keep the parser from reusing
      // the input buffer, and give the parser a new `Arguments` object for the next command.
      this.#output.source.own()
      this.#output.source.args = new Arguments()
    } else {
      request.release()
    }
    return true
  }

  #mayBegin(next: InFlightRequest): boolean {
    const { operation } = next
    if (!this.#output.account.hasRoom || this.#head?.room?.isWaiting === true) return false
    // An operation on two keys, such as RENAME, must wait until no other operation of this client
    // is in progress. The pipeline orders operations by the slot of their first key only, so it
    // could not keep the order of operations on the second key.
    if (this.#inFlight >= MAX_IN_FLIGHT_OPERATIONS || hasTwoKeys(next) || hasTwoKeys(this.#head as InFlightRequest))
      return false
    const slot = operation.slotIn(this.#cache.database)
    next.slot = slot
    if (this.#slotCounts === null || this.#slotCounts[slot & SLOT_MASK] === 0) return true
    const latest = this.#latestOn(slot)
    if (latest === null) return true
    operation.batch = latest.operation.batch
    return this.#cache.keepsOrder(operation)
  }

  /** Returns the latest operation in progress on the slot. */
  #latestOn(slot: number): InFlightRequest | null {
    const tail = this.#tail
    if (tail?.state === 'late' && tail.slot === slot) return tail
    let latest: InFlightRequest | null = null
    for (let request = this.#head; request !== null; request = request.next)
      if (request.state === 'late' && request.slot === slot) latest = request
    return latest
  }

  #countSlot(slot: number, by: 1 | -1): void {
    this.#slotCounts ??= new Uint8Array(SLOT_MASK + 1)
    const at = slot & SLOT_MASK
    this.#slotCounts[at] = (this.#slotCounts[at] as number) + by
  }

  #chain(request: InFlightRequest): void {
    this.#spare = null
    request.next = null
    if (this.#tail === null) this.#head = request
    else this.#tail.next = request
    this.#tail = request
  }

  arrived(request: InFlightRequest, result: Outcome | CacheError): void {
    try {
      this.#deliver(request, result)
    } catch (error) {
      this.#session.barrier.fail(error)
    }
  }

  #deliver(request: InFlightRequest, result: Outcome | CacheError): void {
    const late = request.state === 'late'
    request.state = 'finished'
    if (this.#closed) return
    if (late) {
      this.#inFlight--
      this.#countSlot(request.slot, -1)
      const command = request.command as ResolvedCommand
      const durationMs = this.#commandStats.countLate(command.id, request.startedMs)
      if (durationMs >= this.#trace.thresholdMs) {
        this.#trace.finished(this.#session, command, request.args, request.key, request.timing.update())
      }
    }
    if (late ? request === this.#head : this.#head === null) {
      this.#writeReply(request, request.silent ? this.#context.nowhere : this.#output.reply(), result)
    } else {
      const held = request.held.open(this.#session.protocol)
      this.#writeReply(request, request.silent ? this.#context.nowhere : held.reply, result)
      request.isHeld = true
      request.room?.collected(held.bytes)
    }
    if (!late) return
    if (request === this.#head) this.#advance()
    this.#output.proceed()
  }

  #writeReply(request: InFlightRequest, reply: ReplyWriter, result: Outcome | CacheError): void {
    this.#session.answering = request.command
    if (result instanceof CacheError) {
      reply.error(errorText(result, request.operation.code))
      return
    }
    const action = (request.command as ResolvedCommand).action as OneOperation
    action.writeReply(reply, result, request.args, action.needsTime === true ? this.#cache.nowMs : 0)
  }

  /**
   * Cleans up after the reply of a request was written: releases the memory reserved for the reply,
   * and tells CLIENT TRACKING that the read has ended.
   */
  #replied(request: InFlightRequest): void {
    const room = request.room as Room
    request.room = null
    this.#output.replied(room)
    this.#rooms.push(room)
    if (request.read !== null) this.#session.tracking?.end(request.read)
    request.read = null
  }

  /**
   * Sends the buffered replies of finished requests in order, and stops at the first request that
   * is still in progress.
   */
  #advance(): void {
    let request = this.#head
    while (request !== null && request.state === 'finished') {
      if (request.isHeld) {
        request.held.moveTo(this.#output.reply())
        request.isHeld = false
      }
      this.#replied(request)
      this.#head = request.next
      request.next = null
      if (this.#spare === null) this.#spare = request
      else this.#context.requestPool.giveBack(request)
      request = this.#head
    }
    if (request === null) this.#tail = null
    else (request.room as Room).isBehind = false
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
  // No invalidation may wait for the reply of a command that can block without limit.
  if (!reads && (!writes || row.flags.includes('blocking'))) return
  for (let i = keyAfter(row, args, 0); i > 0; i = keyAfter(row, args, i)) {
    if (reads) reader.remember(args.text(i, 'latin1'))
    else tracking?.writes(args.text(i, 'latin1'))
  }
}

/** Applies the settings of the client, such as CLIENT NO-TOUCH, to an operation. */
export function adaptTo(session: Session, operation: Operation, writes: boolean, cache: Cache): void {
  operation.timing = session.timing
  operation.setRoom(session.control.room)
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

function hasTwoKeys({ operation }: InFlightRequest): boolean {
  return operationRow(operation.code)?.twoKeys === true
}

/**
 * Whether the request has finished. The comparison is wrapped in a function because TypeScript
 * would otherwise narrow the type of `state`, not knowing that a callback can change it.
 */
function isFinished(request: InFlightRequest): boolean {
  return request.state === 'finished'
}
