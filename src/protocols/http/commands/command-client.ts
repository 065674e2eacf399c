/**
 * Command client: executes the Redis commands of HTTP requests, with the dispatcher that also
 * serves RESP connections. So commands, permissions, limits and statistics exist only once.
 *
 * An HTTP connection uses one `CommandClient` for all its requests. Each request sets the user and
 * the settings of the session anew, and commands that would leave other state behind are refused.
 *
 * A transaction is executed as MULTI, its commands, and EXEC. An error before EXEC aborts the
 * transaction and becomes the response.
 */

import { isSameMachine, type User } from '../../../access/index.ts'
import type { AckMode } from '../../../cache/operation.ts'
import { ABANDONED } from '../../../cache/requester.ts'
import { type Arguments, argumentsOf } from '../../../commands/arguments.ts'
import type { CommandContext } from '../../../commands/command-context.ts'
import { Dispatcher } from '../../../commands/execute/dispatcher.ts'
import type { Output } from '../../../commands/execute/pipeline.ts'
import type { ReplyWriter } from '../../../commands/reply-writer.ts'
import { NO_CONNECTION } from '../../../commands/scripts/script-session.ts'
import { Session, type SessionControl } from '../../../commands/session/session.ts'
import type { ClientAccount } from '../../../connections/client-memory.ts'
import type { Room } from '../../../connections/room-queue.ts'
import { formatAddress } from '../../../lib/address.ts'
import { TimeSlice } from '../../../lib/time-slice.ts'
import type { CacheError } from '../../../model/errors.ts'
import { PORTION_KEYS, type WorkTicket } from '../../../requests/work-limit.ts'
import type { HttpConnection } from '../connection.ts'
import type { Exchange } from '../exchange.ts'
import { maxElements } from '../json/json-pairs.ts'
import { CommandReader } from './command-reader.ts'
import { CommandResponse, type RequestKind } from './command-response.ts'
import { connectionRefusalOf } from './connection-commands.ts'

/** The settings of an HTTP request, which apply to all Redis commands in it. */
export interface RequestSettings {
  readonly user: User
  readonly database: number
  readonly ack: AckMode
  readonly maxStaleMs: number
  readonly isBase64: boolean
}

/**
 * - `idle`: no request is being served.
 * - `commands`: executes the commands of the body.
 * - `multi`, `queueing`, `exec`: the steps of a transaction.
 * - `replies`: no further command begins.
 */
type State = 'idle' | 'commands' | 'multi' | 'queueing' | 'exec' | 'replies' | 'closed'

const MULTI = argumentsOf([Buffer.from('MULTI')])
const EXEC = argumentsOf([Buffer.from('EXEC')])
const MAX_NAME_CHARS = 100

export class CommandClient implements Output {
  readonly source: CommandReader
  readonly account: ClientAccount
  readonly ticket: WorkTicket
  readonly #exchange: Exchange
  readonly #context: CommandContext
  readonly #connection: HttpConnection
  readonly #session: Session
  readonly #dispatcher: Dispatcher
  readonly #response: CommandResponse
  readonly #timeSlice: TimeSlice
  #state: State = 'idle'
  /**
   * True if a command has been parsed from the body, but could not be started yet and must be
   * retried.
   */
  #commandWaiting = false
  /** True if the client has gone during a long wait. Its remaining commands then get an error. */
  #isAbandoned = false
  #working = false
  #scheduled = false
  /**
   * True if the client has used up its time slice, so that its commands continue in the next
   * event-loop turn.
   */
  #yielded = false
  /** True while the response waits at the reply gate. */
  #isHeld = false
  /** Whether a reply has been written since the last wait at the reply gate began. */
  #hasNewReplies = false

  constructor(context: CommandContext, exchange: Exchange) {
    const { connection } = exchange
    const { remoteAddress, remotePort = 0, localAddress, localPort = 0 } = connection.socket
    const { maxKeyBytes, maxValueBytes } = context.cache.limits
    this.#context = context
    this.#connection = connection
    this.source = new CommandReader(Math.max(maxKeyBytes, maxValueBytes))
    this.account = connection.account
    this.ticket = connection.ticket
    this.#exchange = exchange
    this.#timeSlice = new TimeSlice(context.server.clock)
    this.#session = new Session({
      id: 0,
      via: 'http',
      address: formatAddress(remoteAddress ?? '?', remotePort),
      localAddress: formatAddress(localAddress ?? '?', localPort),
      local: isSameMachine(remoteAddress, localAddress),
      server: context.server,
      control: this.#buildControl(),
      cache: context.cache,
    })
    this.#session.name = connection.name.slice(0, MAX_NAME_CHARS)
    this.#dispatcher = new Dispatcher(this.#session, this, context)
    this.#response = new CommandResponse(exchange, this.#session, this.#work)
    connection.onGone = () => this.#onGone()
    if (connection.gone) this.#onGone()
  }

  /** Executes the commands in `body` and responds, now or later. Throws `BODY_INVALID`. */
  serve(kind: RequestKind, body: Buffer, settings: RequestSettings): void {
    // A list waits before its first command, because it can be refused only as a whole.
    const commands = kind === 'command' ? 1 : Math.min(maxElements(body), PORTION_KEYS)
    if (commands === 1 || this.ticket.admits(commands)) this.#open(kind, body, settings)
    else {
      const open = (refusal: CacheError | null): void => {
        if (refusal !== null) throw refusal
        this.#open(kind, body, settings)
      }
      this.ticket.wait(commands, this.#exchange.boundary.around(open))
    }
  }

  #open(kind: RequestKind, body: Buffer, settings: RequestSettings): void {
    if (this.#state === 'closed') return
    this.source.open(body, kind !== 'command')
    const session = this.#session
    session.hasWritten = false
    session.user = settings.user
    session.ack = settings.ack
    session.maxStaleMs = settings.maxStaleMs
    if (session.database !== settings.database) session.select(settings.database)
    this.#dispatcher.refresh()
    this.#response.open(kind, settings.isBase64)
    this.#state = kind === 'transaction' ? 'multi' : 'commands'
    this.#work()
  }

  reply(): ReplyWriter {
    this.#hasNewReplies = true
    return this.#response.writer
  }

  replied(room: Room): void {
    if (!room.isTaken) return
    this.#reportMemory()
    room.release()
  }

  proceed(): void {
    if (this.#working || this.#scheduled) return
    this.#scheduled = true
    process.nextTick(() => {
      this.#scheduled = false
      this.#work()
    })
  }

  onAdmission(refusal: CacheError | null): void {
    this.#isAbandoned ||= refusal === ABANDONED
    if (refusal === null || this.#isAbandoned) {
      this.#work()
      return
    }
    this.#state = 'idle'
    this.#commandWaiting = false
    this.source.close()
    this.#exchange.fail(refusal)
  }

  #buildControl(): SessionControl {
    const client = this
    return {
      ...NO_CONNECTION,
      multi: () => this.#dispatcher.multi(),
      exec: () => this.#dispatcher.exec(),
      fail: (error) => this.#connection.fail(error),
      hasGivenUp: () => this.#connection.hasGivenUp(),
      get inTransaction() {
        return client.#dispatcher.inTransaction
      },
      get ended() {
        return client.#state === 'closed'
      },
    }
  }

  get #isServing(): boolean {
    return this.#state !== 'idle' && this.#state !== 'closed'
  }

  /**
   * Executes as many commands of the request as possible now, and sends the replies that are ready.
   */
  readonly #work = (): void => {
    if (this.#working || this.#isHeld || !this.#isServing) return
    const { commandStats, server } = this.#context
    this.#working = true
    const measured = commandStats.begin()
    this.#timeSlice.begin(measured ? commandStats.startedMs : server.clock.now())
    try {
      try {
        this.#execute()
      } finally {
        if (measured) commandStats.end()
      }
      if (this.#isServing) this.#respond()
    } catch (error) {
      this.#session.boundary.fail(error)
    }
    this.#working = false
  }

  #execute(): void {
    while (this.#hasCommand() && !this.#yielded && !this.#response.isFull) {
      if (!this.#step()) {
        // If the command waits neither for earlier ones nor for the work limit, a server-wide pause
        // such as CLIENT PAUSE is the reason, so register to be resumed when it ends.
        if (this.#dispatcher.idle && this.#isServing && !this.ticket.isWaiting) this.#context.paused.add(this)
        return
      }
      if (this.source.remaining === 0) continue
      if (this.#dispatcher.plain ? this.#timeSlice.over() : this.#timeSlice.overNow()) this.#yield()
    }
  }

  /**
   * Whether the request has another command to start. After the last command of the body, this
   * advances the state: to EXEC for a transaction, otherwise to sending the replies.
   */
  #hasCommand(): boolean {
    if (this.source.remaining === 0 && !this.#commandWaiting) {
      if (this.#state === 'commands') this.#state = 'replies'
      else if (this.#state === 'queueing') this.#state = 'exec'
    }
    return this.#isServing && this.#state !== 'replies'
  }

  /** Begins the next command. Returns false if it has to wait. */
  #step(): boolean {
    const state = this.#state
    const hasBegun =
      state === 'multi' || state === 'exec' ? this.#dispatch(state === 'multi' ? MULTI : EXEC) : this.#beginFromBody()
    if (!hasBegun || this.#state === 'closed' || state === 'commands') return hasBegun
    if (state === 'exec') this.#state = 'replies'
    else if (this.#response.dropSuccess()) this.#state = 'queueing'
    else {
      this.#dispatcher.discard()
      this.#state = 'replies'
    }
    return true
  }

  #beginFromBody(): boolean {
    const { source } = this
    if (!this.#commandWaiting) source.next()
    const hasBegun = source.refusal === null ? this.#begin(source.args) : this.#dispatcher.refuse(source.refusal)
    this.#commandWaiting = !hasBegun && this.#isServing
    return hasBegun
  }

  #begin(args: Arguments): boolean {
    const command = this.#context.table.find(args)
    const refusal = command === undefined ? null : connectionRefusalOf(command, args)
    return refusal === null ? this.#dispatch(args) : this.#dispatcher.refuse(refusal, command)
  }

  #dispatch(args: Arguments): boolean {
    return this.#isAbandoned ? this.#dispatcher.refuse(`TRYAGAIN ${ABANDONED.message}`) : this.#dispatcher.execute(args)
  }

  #yield(): void {
    this.#yielded = true
    this.#context.server.clock.queue.add(() => {
      this.#yielded = false
      this.#work()
    })
  }

  #respond(): void {
    const hasAllReplies = this.#state === 'replies' && this.#dispatcher.idle
    if (hasAllReplies) {
      this.source.close()
      this.#dispatcher.release()
      this.#connection.heldInputBytes = 0
    }
    if (hasAllReplies || this.#response.isFull) this.#holdAfterWrites()
    if (this.#isHeld || !this.#response.send(hasAllReplies)) this.#reportMemory()
    else if (this.#state !== 'closed') this.#state = 'idle'
  }

  #holdAfterWrites(): void {
    const { replyGate } = this.#context.cache.cluster
    this.#isHeld = this.#session.hasWritten && this.#hasNewReplies && !replyGate.isOpen
    this.#hasNewReplies = false
    if (!this.#isHeld) return
    replyGate.after(() => {
      this.#isHeld = false
      this.#work()
    })
  }

  /**
   * Reports the memory of this request to the connection. The request body is already charged to
   * the connection, so commands queued by MULTI add only what they use beyond the body's size.
   * Buffered replies count as input as long as they are too short to be sent. If they counted as
   * output, the client would look as if it did not read, and its connection could be closed for
   * that.
   */
  #reportMemory(): void {
    const connection = this.#connection
    const { bytes, isFull } = this.#response
    const queuedBytes = Math.max(0, this.#dispatcher.heldBytes - this.source.bodyBytes)
    connection.heldInputBytes = queuedBytes + (isFull ? 0 : bytes)
    connection.heldOutputBytes = isFull ? bytes : 0
    connection.reportMemory()
  }

  /**
   * Handles the end of the client's input. If the client has only half-closed the connection, it
   * still gets its response.
   */
  #onGone(): void {
    this.#session.gone = true
    if (!this.#connection.isClosed) return
    this.#state = 'closed'
    this.#dispatcher.close()
    this.#context.paused.delete(this)
  }
}
