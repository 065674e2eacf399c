/**
 * Connection: one client's socket. The parser turns input into commands, the dispatcher executes
 * them, and all replies of one event-loop turn leave in one write. Replies to writes first wait at
 * the reply gate (`held-replies.ts`).
 *
 * If a client does not read its replies, the execution of its requests stops, and further input
 * waits unparsed (`SocketFlow`): a client may write a whole pipeline before it reads. Input and
 * output, including Pub/Sub messages, count as client memory (`client-memory.ts`).
 * The connection is also closed if a command does not arrive completely in time, or if the client
 * is idle for too long (`check`).
 */

import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isSameMachine } from '../../access/index.ts'
import { HALF_CLOSE_MS } from '../../cache/options.ts'
import { ABANDONED } from '../../cache/requester.ts'
import type { CommandContext } from '../../commands/command-context.ts'
import type { WaitEnd } from '../../commands/execute/blocked-command.ts'
import { Dispatcher } from '../../commands/execute/dispatcher.ts'
import type { Output } from '../../commands/execute/pipeline.ts'
import type { ErrorCounter, ReplySink, ReplyWriter } from '../../commands/reply-writer.ts'
import type { ChannelKind, Receiver } from '../../commands/session/pubsub.ts'
import { Session, type SessionControl } from '../../commands/session/session.ts'
import { unsubscribeAll } from '../../commands/table/server/pubsub.ts'
import type { ClientAccount, ClientMemory } from '../../connections/client-memory.ts'
import { certificateName } from '../../connections/client-tls.ts'
import { isRequestLate, LINGER_MS, STOP_LINGER_MS } from '../../connections/request-timeout.ts'
import type { Room } from '../../connections/room-queue.ts'
import { type SocketReader, sentBytes } from '../../connections/shared-read-buffer.ts'
import { resetOnClose } from '../../connections/socket-buffers.ts'
import { FEW_KEYS, type FlowConnection, SocketFlow } from '../../connections/socket-flow.ts'
import { formatAddress } from '../../lib/address.ts'
import { buffers } from '../../lib/buffer-pool.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import type { WorkTicket } from '../../requests/work-limit.ts'
import { HeldReplies } from './held-replies.ts'
import { movingAddressFor } from './moving-address.ts'
import type { ParsedBatch } from './parsed-batch.ts'
import { type BufferUser, type ReplyBufferPool, SLAB_BYTES } from './reply-buffer-pool.ts'
import { COMMAND, CROSS_PROTOCOL, NEEDS_MORE, Parser, type ParserLimits } from './wire/parser.ts'

/** Counters that all connections of the server share. */
export interface RespCounters {
  bytesIn: number
  bytesOut: number
  protocolErrors: number
  idleKills: number
  halfRequestKills: number
  /**
   * The time (`Clock.now`) of the last warning about a client that sent an HTTP request to the
   * Redis port. It limits the rate of these warnings.
   */
  crossProtocolLoggedMs: number
}

export interface ConnectionContext extends CommandContext {
  /**
   * The batch into which consecutive commands are parsed. All connections can share it, because it
   * is filled and executed synchronously.
   */
  readonly batch: ParsedBatch
  readonly clock: Clock
  readonly reader: SocketReader
  readonly writers: ReplyBufferPool
  readonly counters: RespCounters
  readonly parserLimits: ParserLimits
  readonly clientMemory: ClientMemory
  readonly movingAddress: string | null
  /** Returns the time after which an idle connection is closed. 0: never. */
  readonly idleTimeoutMs: () => number
  /** Called when the connection is closed. */
  readonly left: (connection: Connection) => void
}

/**
 * Limits for a client that must log in and has not done so yet: the size of its buffered input, and
 * how long it may be idle.
 */
const MAX_UNAUTHENTICATED_INPUT_BYTES = 16 * 1024
const UNAUTHENTICATED_IDLE_MS = 10_000
/**
 * While a command waits for earlier commands to finish, the connection keeps reading its socket
 * until this many bytes of input are buffered.
 */
const MAX_WAITING_INPUT_BYTES = 64 * 1024
/**
 * While a command is in progress, Pub/Sub messages for its client can be held back so that the
 * command's reply is sent first. If the held messages exceed this many bytes, they are sent without
 * waiting for the reply.
 */
const MAX_HELD_MESSAGE_BYTES = 1024 * 1024
const MESSAGE_OVERHEAD_BYTES = 200
/** Minimum interval between two log messages about clients that send HTTP. */
const CROSS_PROTOCOL_LOG_MS = 60_000

/**
 * - `ending`: executes no more commands. `#finalError` follows the replies of those in progress.
 * - `ended`: the server closes its side after the pending replies, and waits for the client's.
 * - `closed`: the socket is destroyed.
 */
type State = 'open' | 'ending' | 'ended' | 'closed'

export class Connection implements SessionControl, Receiver, ReplySink, Output, FlowConnection, BufferUser {
  readonly session: Session
  readonly source: Parser
  readonly account: ClientAccount
  readonly ticket: WorkTicket
  readonly #flow: SocketFlow
  readonly #socket: Socket
  readonly #encrypted: boolean
  readonly #context: ConnectionContext
  readonly #dispatcher: Dispatcher
  /** The reply buffer. It is borrowed from the pool while there is something to write. */
  #writer: ReplyWriter | null = null
  readonly #held: HeldReplies
  #state: State = 'open'
  #working = false
  #scheduled = false
  /**
   * True if the client's last command has finished asynchronously and no further input is waiting.
   * There is then nothing to execute, so the execution loop (`#work`) is not scheduled, and
   * `sendReplies` does the cleanup that the loop would have done.
   */
  #isAnswered = false
  /**
   * True while a parsed command cannot start, for example because earlier commands are in progress.
   */
  #commandWaiting = false
  /** The time at which that command began to wait for this member, by `Clock.now`. */
  #waitingSinceMs = 0
  /** Backpressure: true while execution is stopped because the client does not read its replies. */
  #throttled = false
  /**
   * Pub/Sub messages that are held back until the command in progress has replied, see
   * `Session.holdsMessages`. Later messages queue behind them to keep their order.
   */
  #heldMessages: ((reply: ReplyWriter) => void)[] = []
  #heldMessageBytes = 0
  #inputEnded = false
  /** The error reply, if any, that is sent before a connection in the state `ending` is closed. */
  #finalError = ''
  /** When the state became `ended`, by `Clock.now`. */
  #endedMs = 0
  /**
   * These two fields detect a command that takes too long to arrive. The first is the sequence
   * number of the command that was incomplete at the last periodic timeout check. The second is the
   * time at which a check first found that command incomplete.
   */
  #partialCommand: number | null = null
  #partialSinceMs = 0
  /**
   * The total bytes of replies that the reply writer has flushed to this connection (through
   * `take`).
   */
  #takenBytes = 0
  /**
   * The bytes of push messages, such as Pub/Sub messages, that were written since the socket's
   * output was last empty.
   */
  #pushedBytes = 0

  constructor(id: number, accepted: Socket, context: ConnectionContext) {
    this.#flow = new SocketFlow(accepted, this, context)
    const { socket } = this.#flow
    this.#socket = socket
    this.#encrypted = socket instanceof TLSSocket
    this.#context = context
    this.#held = new HeldReplies(context.cache.cluster.replyGate, (buffer, end) => this.#sendHeld(buffer, end))
    this.source = new Parser(context.parserLimits)
    this.session = new Session({
      id,
      // The fallbacks are needed because a socket that is already closed has no address.
      address: formatAddress(socket.remoteAddress ?? '?', socket.remotePort ?? 0),
      localAddress: formatAddress(socket.localAddress ?? '?', socket.localPort ?? 0),
      movingAddress: movingAddressFor(socket, context.movingAddress),
      local: isSameMachine(socket.remoteAddress, socket.localAddress),
      server: context.server,
      control: this,
      cache: context.cache,
    })
    const user = this.#encrypted ? context.server.access.certified(certificateName(socket)) : null
    if (user !== null) this.session.logIn(user)
    this.account = this.#flow.account
    this.ticket = this.#flow.ticket
    this.#dispatcher = new Dispatcher(this.session, this, context)
    socket.setNoDelay(true)
    socket.on('drain', () => this.#onDrain())
    socket.on('end', () => this.#onEnd())
    socket.on('close', () => this.#onClose())
  }

  get errors(): ErrorCounter {
    return this.session
  }

  get inTransaction(): boolean {
    return this.#dispatcher.inTransaction
  }

  get ended(): boolean {
    return this.#state === 'ended' || this.#state === 'closed'
  }

  get wantsReplies(): boolean {
    return this.#dispatcher.wantsReplies
  }

  hasGivenUp(): boolean {
    return this.#flow.abandonment.hasGivenUp()
  }

  get queued(): number {
    return this.#dispatcher.queued
  }

  get blocked(): boolean {
    return this.#dispatcher.blocked
  }

  get outputBytes(): number {
    return this.#socket.writableLength + this.#held.bytes + (this.#writer?.length ?? 0)
  }

  get inputBytes(): number {
    return this.source.pendingBytes + this.#flow.waiting.bytes + (this.#working ? this.source.commandBytes : 0)
  }

  /**
   * True if the connection can be closed without losing a reply: it has no unsent output, and
   * either no command is pending or the client is blocked on keys.
   */
  get quiet(): boolean {
    const isIdle = this.#dispatcher.idle && !this.#commandWaiting && !this.source.partial && !this.#flow.yielded
    return (isIdle || this.#dispatcher.waitsForKeys) && this.outputBytes === 0
  }

  /**
   * Whether a blocking command such as BLPOP may be popping an item now, or may have popped one
   * since `sinceMs`.
   */
  mayHaveTaken(sinceMs: number): boolean {
    return this.#dispatcher.mayHaveTaken(sinceMs)
  }

  unblock(how: WaitEnd): boolean {
    return this.#dispatcher.unblock(how)
  }

  multi(): void {
    this.#dispatcher.multi()
  }

  exec(): void {
    this.#dispatcher.exec()
  }

  discard(): void {
    this.#dispatcher.discard()
  }

  reply(): ReplyWriter {
    if (this.#writer === null) {
      const { writers } = this.#context
      this.#writer = writers.borrow(this, this.session.protocol)
      if (!this.#working) writers.sendLater(this)
    }
    this.#writer.protocol = this.session.protocol
    return this.#writer
  }

  send(write: (reply: ReplyWriter) => void): void {
    if (this.ended) return
    this.#context.writers.endWait(this)
    // Handle an exception here, so that it closes only this connection. The caller is the cache or
    // another client's command, which must not fail because of it.
    try {
      const reply = this.reply()
      const start = this.#takenBytes + reply.length
      write(reply)
      const bytes = this.#takenBytes + reply.length - start
      this.#pushedBytes += bytes
      this.#schedule()
    } catch (error) {
      this.session.boundary.fail(error)
    }
  }

  replied(room: Room): void {
    if (!room.isTaken) return
    // If the reply is long, pass it to the socket before releasing its memory reservation. After
    // the release, only bytes in the socket are charged to the client, so a reply that stayed in
    // the reply buffer would not be counted anywhere.
    if (room.bytes > SLAB_BYTES || (this.#writer?.length ?? 0) > SLAB_BYTES) this.#writer?.flush()
    room.release()
  }

  proceed(): void {
    if (this.#working) return
    // If no further input is waiting, there is nothing to execute, so do not schedule the execution
    // loop. That is the common case: most clients wait for the reply, which is sent at the end of
    // the event-loop turn anyway.
    const hasInput = this.#commandWaiting || this.inputBytes > 0 || this.#inputEnded
    const isQueued = this.#writer !== null && this.#writer.length <= SLAB_BYTES && this.#heldMessages.length === 0
    if (isQueued && !hasInput && this.#state === 'open' && this.#dispatcher.idle) {
      this.#isAnswered = true
      this.#context.writers.endWait(this)
    } else this.#schedule()
  }

  onAdmission(): void {
    this.#work()
  }

  end(): void {
    if (this.ended) return
    // End a blocked command without an error reply, as Redis does. The workers of job queue
    // libraries reconnect if the connection is closed, but they exit if they get an error.
    this.#dispatcher.unblock('closed')
    this.#state = 'ended'
    this.#endedMs = this.#context.server.clock.now()
    this.#stopMessages()
    this.#dropInput()
    this.#schedule()
  }

  /** If commands are in progress, begins no further one, and closes after their replies. */
  endAfterReplies(): void {
    if (this.#state !== 'open' || this.#dispatcher.idle) return
    this.#state = 'ending'
    this.#dropInput()
    this.#schedule()
  }

  destroy(): void {
    // Send the buffered replies before destroying the socket, because they may acknowledge writes
    // that have already been executed.
    if (!this.#working) this.#writer?.flush()
    this.#state = 'closed'
    this.session.gone = true
    this.#dispatcher.close()
    this.#held.after(() => this.#socket.destroy())
    this.#schedule()
  }

  fail(error: unknown): void {
    this.#context.logger.error({ err: error }, 'internal error')
    this.destroy()
  }

  mayRead(key: Buffer): boolean {
    return this.session.user?.mayRead(key) === true
  }

  message(channel: Buffer, message: Buffer, kind: ChannelKind): void {
    this.#pushMessage(message.length, (reply) => {
      reply.push(3)
      reply.bulk(kind === 'shard' ? SHARD_MESSAGE : MESSAGE)
      reply.bulk(channel)
      reply.bulk(message)
    })
  }

  patternMessage(pattern: Buffer, channel: Buffer, message: Buffer): void {
    this.#pushMessage(message.length, (reply) => {
      reply.push(4)
      reply.bulk(PATTERN_MESSAGE)
      reply.bulk(pattern)
      reply.bulk(channel)
      reply.bulk(message)
    })
  }

  #pushMessage(bytes: number, write: (reply: ReplyWriter) => void): void {
    if (!this.session.holdsMessages && this.#heldMessages.length === 0) {
      this.send(write)
      return
    }
    this.#heldMessages.push(write)
    this.#heldMessageBytes += MESSAGE_OVERHEAD_BYTES + bytes
    if (this.#heldMessageBytes > MAX_HELD_MESSAGE_BYTES) this.#sendHeldMessages()
  }

  #sendHeldMessages(): void {
    for (const write of this.#heldMessages.splice(0)) this.send(write)
    this.#heldMessageBytes = 0
  }

  get name(): string {
    return this.session.name || this.session.libName
  }

  get requests(): number {
    return this.session.commands
  }

  get description(): string {
    return `resp ${this.session.address}`
  }

  evict(reason: string): void {
    if (this.#state === 'closed') return
    // Send the reason as an error reply only if it would be the next thing that the client reads.
    // If the client has unread replies or a command in progress, destroy the connection without an
    // error reply.
    if (this.#socket.writableLength > 0) resetOnClose(this.#socket)
    if (this.#socket.writableLength > 0 || !this.#dispatcher.idle) this.destroy()
    else this.#refuse(`ERR ${reason}`)
  }

  measureOutput(): number {
    this.#reportMemory()
    return sentBytes(this.#socket)
  }

  /**
   * Applies a change of the ACL users to this connection. If its user has lost a permission,
   * commands in progress must neither continue nor reply. They may already have changed data, and
   * an error reply would wrongly suggest that they have not, so the connection is just closed.
   */
  renewUser(): void {
    const { session } = this
    const earlier = session.user
    const mayStay = session.renewUser()
    const hasLost = earlier !== null && session.user?.covers(earlier) !== true
    // Do not close the connection that is executing ACL LOAD, so that it gets the reply to the
    // command that changed the users.
    if (hasLost && !this.#dispatcher.idle && session.lastCommand !== 'acl|load') {
      session.order.abandon()
      this.destroy()
    } else if (mayStay) this.#dispatcher.refresh()
    else this.end()
  }

  /**
   * Retries the command that was held back, after a pause has ended. The pause is CLIENT PAUSE, or
   * the wait for the subscribers of a stopping member to reconnect.
   */
  wake(): void {
    if (this.#commandWaiting) this.proceed()
  }

  /**
   * Enforces the timeouts. Closes the connection if the client has been idle for too long, takes
   * too long to send the rest of a command, or does not close its side after the server has closed
   * its own.
   */
  check(nowMs: number): void {
    if (this.#state === 'closed') return
    const { counters } = this.#context
    const idleTimeoutMs = this.#context.idleTimeoutMs()
    if (this.#flow.isDownloading()) this.session.lastActiveMs = nowMs
    const silentMs = this.#flow.elapsedMs(this.session.lastActiveMs, nowMs)
    if (this.#state === 'ended') {
      // A client that has half-closed may still be reading its last replies.
      if (this.#inputEnded && this.outputBytes > 0) this.#endedMs = nowMs
      if (nowMs - this.#endedMs >= LINGER_MS) this.destroy()
    } else if (this.#hasPartialCommand() && this.#isPartialLate(nowMs, silentMs)) {
      counters.halfRequestKills++
      this.#refuse('ERR Protocol error: the client did not send the complete command in time')
    } else if (
      this.#mayBeIdle() &&
      silentMs >= (this.session.user === null ? UNAUTHENTICATED_IDLE_MS : idleTimeoutMs || Number.POSITIVE_INFINITY)
    ) {
      counters.idleKills++
      this.destroy()
    }
  }

  /**
   * Called while the server stops. Destroys a half-closed connection shortly after all its replies
   * have been passed to the kernel, without waiting for the client to close its side. A client that
   * keeps the connection idle in a pool does not read from it, so it would never notice the close.
   */
  stopLingering(nowMs: number): void {
    if (this.#state === 'ended' && this.#socket.writableFinished && nowMs - this.#endedMs >= STOP_LINGER_MS)
      this.destroy()
  }

  sendReplies(): void {
    const writer = this.#writer
    if (writer === null || this.#working) return
    this.#writer = null
    writer.flush()
    this.#context.writers.giveBack(writer, this)
    if (this.#dispatcher.idle) this.session.hasWritten = false
    if (!this.#isAnswered) return
    this.#isAnswered = false
    this.#resetWhenIdle()
    this.#context.commandStats.reportLate()
    this.#reportMemory()
  }

  take(buffer: Buffer, end: number): boolean {
    const socket = this.#socket
    if (this.#state === 'closed' || socket.destroyed) return true
    this.#context.counters.bytesOut += end
    this.#takenBytes += end
    let isFree = end <= SLAB_BYTES
    if (!this.#held.holds(this.session.hasWritten))
      isFree = end > SLAB_BYTES ? this.#writePooled(buffer, end) : this.#write(buffer, end)
    else this.#held.add(isFree ? Buffer.from(buffer.subarray(0, end)) : buffer, end)
    this.#noteUnsent()
    return isFree
  }

  #sendHeld(buffer: Buffer, end: number): void {
    if (this.#socket.destroyed) return
    if (end <= SLAB_BYTES) this.#socket.write(buffer)
    else if (this.#writePooled(buffer, end)) buffers.release(buffer)
    if (this.#throttled && !this.#isOutputFull) this.#onDrain()
    else this.#noteUnsent()
  }

  get #isOutputFull(): boolean {
    return this.#socket.writableNeedDrain || this.#held.bytes >= SLAB_BYTES
  }

  #noteUnsent(): void {
    if (this.#unsentBytes > 0) {
      if (this.#isOutputFull) this.#throttled = true
      // Report the unsent bytes immediately. One Pub/Sub message can be written to many subscribers
      // within one event-loop turn, so a later report could come after the memory limit has been
      // exceeded.
      this.#reportMemory()
    } else this.#pushedBytes = 0
  }

  /** Writes to the socket. Returns whether the buffer may be overwritten at once. */
  #write(buffer: Buffer, end: number): boolean {
    const socket = this.#socket
    // Copy the bytes if the write must queue behind an earlier one, so that the reply buffer can be
    // reused. A client that does not read then holds at most one reply buffer. Over TLS every write
    // is asynchronous, so the bytes are always copied.
    const isCopied = socket.writableLength > 0 || this.#encrypted
    if (isCopied) socket.write(Buffer.from(buffer.subarray(0, end)))
    else socket.write(buffer.subarray(0, end))
    return isCopied || socket.writableLength === 0
  }

  /**
   * Writes a buffer from the buffer pool to the socket, and returns whether the buffer may be
   * reused at once. If not, the buffer is returned to the pool when the write has completed.
   */
  #writePooled(buffer: Buffer, end: number): boolean {
    const socket = this.#socket
    // Node always calls this write callback asynchronously, so the constant `isFree` below has been
    // assigned when the callback runs. By then the socket no longer uses the buffer, even if the
    // write has failed.
    socket.write(buffer.subarray(0, end), () => {
      if (!isFree) buffers.release(buffer)
    })
    const isFree = socket.writableLength === 0
    return isFree
  }

  /** Discards unexecuted input and closes the connection with an error. */
  #refuse(words: string): void {
    this.#dropInput()
    this.#dispatcher.discard()
    this.#endWith(words)
    this.#reportMemory()
    this.#schedule()
  }

  #endWith(error: string): void {
    if (this.ended) return
    this.#state = 'ending'
    this.#finalError = error
  }

  receive(shared: Buffer, length: number): void {
    this.#context.counters.bytesIn += length
    if (this.#state !== 'open') return
    if (this.#throttled || this.#commandWaiting || this.#flow.yielded) {
      this.session.lastActiveMs = this.#flow.readMs
      this.#flow.waiting.push(shared, 0, length)
      this.#flow.updateReading()
      this.#reportMemory()
      return
    }
    this.source.push(shared, length)
    this.#work(true, true)
    this.source.detach()
    this.#limitUnauthenticated()
  }

  resume(): void {
    this.#work(false, true)
    this.#limitUnauthenticated()
  }

  #limitUnauthenticated(): void {
    if (this.session.user === null && this.inputBytes > MAX_UNAUTHENTICATED_INPUT_BYTES) {
      this.#refuse('ERR Protocol error: the request is too large for a client that has not logged in')
    }
  }

  #dropInput(): void {
    this.source.clear()
    this.#flow.waiting.clear()
    this.#commandWaiting = false
  }

  #onEnd(): void {
    this.#inputEnded = true
    this.session.gone = true
    if (this.#dispatcher.waitsForKeys) this.destroy()
    if (this.#context.clock.now() - this.#waitingSinceMs >= HALF_CLOSE_MS) this.#reportWait()
    this.#work()
  }

  /** Reports how long the next command has waited for this member, since the last report. */
  #reportWait(): void {
    if (!this.#commandWaiting || this.#throttled) return
    const nowMs = this.#context.clock.now()
    this.#flow.abandonment.waited(nowMs - this.#waitingSinceMs)
    this.#waitingSinceMs = nowMs
  }

  #onDrain(): void {
    this.#throttled = false
    this.#pushedBytes = 0
    this.#waitingSinceMs = this.#context.clock.cachedNow()
    this.#work(true)
  }

  /**
   * Executes as much input as possible and flushes the replies. `byClient` is true if the call is
   * caused by the client sending input or reading replies, which counts as activity. If `continues`
   * is true, the current time slice goes on instead of a new one.
   */
  #work(byClient: boolean = false, continues: boolean = false): void {
    if (this.#working || this.#state === 'closed') return
    this.#working = true
    this.#isAnswered = false
    // Replies wait only for reads that were sent with them. Further input ends the wait.
    const mayWait = this.#writer === null ? this.#dispatcher.idle : !byClient && this.#context.writers.isWaiting(this)
    const { commandStats } = this.#context
    const measured = commandStats.begin()
    if (byClient) this.session.lastActiveMs = commandStats.startedMs
    if (!continues) this.#flow.slice.begin()
    try {
      this.#execute()
    } catch (error) {
      this.session.boundary.fail(error)
    }
    if (measured) commandStats.end()
    this.#closeIfDone()
    this.#working = false
    this.#flush(mayWait && this.#dispatcher.awaitsBatchedRead && !this.session.hasWritten && this.inputBytes === 0)
    this.#flow.updateReading()
    this.#reportMemory()
  }

  /**
   * The bytes of output that the client has not read yet. Over TLS, an amount below the socket's
   * high-water mark counts as 0. TLS completes even short writes only in a later event-loop turn,
   * and no 'drain' event would signal their completion. Likewise, a few held replies count as 0.
   */
  get #unsentBytes(): number {
    const { writableLength, writableNeedDrain } = this.#socket
    const heldBytes = this.#held.bytes < SLAB_BYTES ? 0 : this.#held.bytes
    return heldBytes + (this.#encrypted && !writableNeedDrain ? 0 : writableLength)
  }

  #reportMemory(): void {
    if (this.#state === 'closed') this.account.close()
    else {
      const inputBytes = this.source.heldBytes + this.#flow.waiting.heldBytes + this.#dispatcher.heldBytes
      const outputBytes = this.#unsentBytes
      this.account.update(
        inputBytes,
        outputBytes,
        this.#state === 'open' ? this.session.heldBytes : 0,
        Math.max(0, outputBytes - this.#pushedBytes),
      )
    }
  }

  #execute(): void {
    const { source } = this
    const dispatcher = this.#dispatcher
    const slice = this.#flow.slice
    const hasInput =
      this.#state === 'open' && (this.#commandWaiting || source.pendingBytes + this.#flow.waiting.bytes > 0)
    // The work limit reports a wait in its queues, but not one behind the client's own commands.
    if (this.ticket.isDelayed && !this.ticket.isWaiting) this.#reportWait()
    if (hasInput && this.#flow.abandonment.isInputAbandoned) this.#refuse(`TRYAGAIN ${ABANDONED.message}`)
    while (!this.#flow.yielded && !this.#throttled && this.#state === 'open') {
      if (this.#heldMessages.length > 0 && dispatcher.idle) this.#sendHeldMessages()
      if (!this.#commandWaiting && this.#executeBatch()) {
        if (source.pendingBytes > 0 && slice.overNow()) this.#flow.yield()
        continue
      }
      if (!this.#commandWaiting) {
        this.#waitingSinceMs = this.#context.commandStats.startedMs
        const found = source.next()
        if (found === NEEDS_MORE) {
          const waiting = this.#flow.waiting.shift()
          if (waiting === null) break
          source.pushOwned(waiting)
          continue
        }
        if (found === CROSS_PROTOCOL) {
          this.#crossProtocol()
          break
        }
        if (found !== COMMAND) {
          this.#context.counters.protocolErrors++
          this.#endWith(`ERR ${source.error}`)
          break
        }
      }
      this.#commandWaiting = !(source.refusal === null
        ? dispatcher.execute(source.args)
        : dispatcher.refuse(source.refusal))
      if (this.#commandWaiting) break
      if (source.pendingBytes > 0 && (dispatcher.plain ? slice.over() : slice.overNow())) this.#flow.yield()
    }
    if (source.pendingBytes === 0 && dispatcher.idle) this.#resetWhenIdle()
  }

  /** Called when all input has been parsed, and no command is in progress. */
  #resetWhenIdle(): void {
    this.#dispatcher.release()
    this.ticket.resetWhenIdle()
    if (!this.source.partial) this.#flow.abandonment.reset()
  }

  /**
   * Executes the next commands as a batch. Returns false if the next command does not belong in a
   * batch or has to wait.
   */
  #executeBatch(): boolean {
    const dispatcher = this.#dispatcher
    if (!dispatcher.takesBatches) return false
    const { batch } = this.#context
    batch.read(this.source, dispatcher.limitedUser)
    const end = dispatcher.executeBatch(batch)
    if (end >= 0) this.source.passed(end)
    return end >= 0
  }

  /**
   * Closes a connection that has sent HTTP. A web page can make a browser send commands to the
   * Redis port, so nothing after the HTTP header is executed.
   */
  #crossProtocol(): void {
    const { counters, server, logger } = this.#context
    counters.protocolErrors++
    const nowMs = server.clock.now()
    if (nowMs - counters.crossProtocolLoggedMs >= CROSS_PROTOCOL_LOG_MS) {
      counters.crossProtocolLoggedMs = nowMs
      logger.warn(
        { client: this.session.address },
        'connection closed: HTTP request on the Redis port, possibly a cross-protocol attack',
      )
    }
    this.destroy()
  }

  /** Sends the final error or closes the connection, once no command is in progress. */
  #closeIfDone(): void {
    if (!this.#dispatcher.idle || this.ended) return
    if (this.#state === 'ending') {
      // Drop the reference from the last command's arguments to the input buffer, so that the
      // buffer is freed even if the client keeps its side of the connection open.
      this.source.args.reset(NO_BYTES)
      this.session.answering = null
      this.#sendHeldMessages()
      if (this.#finalError !== '') this.reply().error(this.#finalError)
      this.end()
    } else if (this.#inputEnded && !this.#commandWaiting && !this.#throttled && !this.#flow.yielded) {
      this.end()
    }
  }

  /**
   * Schedules the buffered replies to be sent at the end of the event-loop turn. An empty or
   * oversized reply buffer is flushed and returned to its pool at once, so that the next reply can
   * reuse it. With `awaitsNext`, the replies wait for that of a forwarded read.
   */
  #flush(awaitsNext: boolean): void {
    const bytes = this.#writer?.length ?? 0
    if (this.ended || bytes === 0 || bytes > SLAB_BYTES) this.sendReplies()
    else if (awaitsNext) this.#context.writers.sendWithNext(this)
    else this.#context.writers.sendLater(this)
    if (this.#state === 'ended' && this.#dispatcher.idle && !this.#socket.writableEnded)
      this.#held.after(() => this.#socket.end())
  }

  /**
   * A blocked command such as BLPOP must not pause reading: a paused socket does not notice a
   * disconnect, so the command would pop an item that nobody receives. For the same reason, a wait
   * in the work limit pauses reading only if more input is on its way.
   */
  get isBehind(): boolean {
    const waitsForReplies = this.#commandWaiting && !this.#dispatcher.waitsForKeys
    const hasMore = this.inputBytes > MAX_WAITING_INPUT_BYTES || (this.ticket.isDelayed && this.#flow.isLastReadFull)
    const hasBacklog = this.#flow.yielded || (waitsForReplies && hasMore)
    return hasBacklog && this.#unsentBytes === 0 && !this.#throttled
  }

  get isExecuting(): boolean {
    return (this.#commandWaiting || !this.#dispatcher.idle) && !this.blocked && !this.#throttled
  }

  get hasManyKeys(): boolean {
    return this.source.missingArguments > FEW_KEYS || this.#dispatcher.queued > FEW_KEYS
  }

  #schedule(): void {
    if ((this.#working && this.#state !== 'closed') || this.#scheduled) return
    this.#scheduled = true
    process.nextTick(() => {
      this.#scheduled = false
      if (this.#state === 'closed') this.#release()
      else this.#work()
    })
  }

  #hasPartialCommand(): boolean {
    const stopped = this.#commandWaiting || this.#throttled || this.#flow.yielded
    return this.source.partial && !stopped && this.#dispatcher.idle
  }

  #isPartialLate(nowMs: number, silentMs: number): boolean {
    const { ended, arrivedBytes } = this.source
    if (ended !== this.#partialCommand) {
      this.#partialCommand = ended
      this.#partialSinceMs = nowMs
    }
    return isRequestLate(
      arrivedBytes,
      this.#flow.elapsedMs(this.#partialSinceMs, nowMs),
      silentMs,
      this.#context.idleTimeoutMs(),
    )
  }

  #mayBeIdle(): boolean {
    return this.session.subscriptions === 0 && this.#dispatcher.idle && !this.#commandWaiting
  }

  #onClose(): void {
    this.#state = 'closed'
    this.session.gone = true
    this.#dispatcher.close()
    this.#release()
    this.#context.left(this)
  }

  /**
   * Frees the memory of a closed connection immediately, without waiting for the socket's 'close'
   * event. That event comes only after Node has read from all other sockets, and by then their
   * input may have pushed the clients over their memory limit.
   */
  #release(): void {
    this.#dropInput()
    this.#reportMemory()
    this.sendReplies()
    this.#stopMessages()
  }

  /**
   * Ends the subscriptions, MONITOR, tracking and watches, even if the client keeps its side open.
   */
  #stopMessages(): void {
    const { trace, tracking } = this.#context.server
    trace.removeMonitor(this.session)
    this.session.tracking?.close()
    tracking.turnOff(this.session)
    unsubscribeAll(this.session)
    this.session.watches = []
    this.session.expectWatches([])
  }
}

const MESSAGE = Buffer.from('message')
const SHARD_MESSAGE = Buffer.from('smessage')
const PATTERN_MESSAGE = Buffer.from('pmessage')
