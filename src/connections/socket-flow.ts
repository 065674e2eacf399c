/**
 * Socket flow: the flow control of one client socket, for RESP, HTTP and text. It decides when the
 * socket is read and when its requests give way to other clients, and it represents the connection
 * in `ClientMemory`. The connection parses requests and writes responses.
 *
 * Reading pauses while the member is behind with the client's requests, or while the connection
 * waits for memory. Unread responses never pause reading, because a client that writes its whole
 * pipeline before it reads would deadlock. The input of such a client is kept in `waiting`.
 */
import type { Socket } from 'node:net'
import type { Clock } from '../lib/clock.ts'
import { TimeSlice } from '../lib/time-slice.ts'
import type { PipelineSource, RefusableClient, WorkTicket } from '../requests/work-limit.ts'
import { Abandonment, type ReplyingConnection } from './abandonment.ts'
import type { ClientAccount, ClientMemory, MemoryClient } from './client-memory.ts'
import type { InputFlow } from './read-permit.ts'
import { READ_BYTES, type SocketReader, sentBytes } from './shared-read-buffer.ts'
import { WaitingInput } from './waiting-input.ts'

/** A request or pipeline with more keys may have its reading paused. */
export const FEW_KEYS = 16
const LINE_FEED = 0x0a

export interface FlowConnection
  extends MemoryClient,
    ReplyingConnection,
    PipelineSource,
    Pick<InputFlow, 'isExecuting' | 'hasManyKeys'> {
  /** Whether enough input waits for the member, and not for the client to read its responses. */
  readonly isBehind: boolean
  /** Whether the connection discards its input. It is then always read, to notice its close. */
  readonly ended: boolean
  /** Executes `shared[0, length)`, or adds it to `waiting`. The bytes are valid during the call. */
  receive(shared: Buffer, length: number): void
  /** Continues to execute requests after `yield` or `defer`. */
  resume(): void
}

interface FlowContext {
  readonly clock: Clock
  readonly clientMemory: ClientMemory
  readonly reader: SocketReader
}

export class SocketFlow implements InputFlow {
  readonly socket: Socket
  readonly account: ClientAccount
  /** Input that has arrived while execution was stopped. */
  readonly waiting = new WaitingInput()
  readonly slice: TimeSlice
  /** The connection's place in the work limit. */
  readonly ticket: WorkTicket
  /** The connection must check this for a client that has given up, before it executes input. */
  readonly abandonment: Abandonment
  /** True while the connection lets other clients run first, and must not execute requests. */
  yielded = false
  /** The time (`Clock.now`) of the last read. */
  readMs = 0
  readonly #connection: FlowConnection
  readonly #context: FlowContext
  /** True if the last read filled the buffer, so that another may follow in the same turn. */
  isLastReadFull = false
  #isHeld = false
  #isPaused = false
  /** The time of the last read, or of the end of a later pause. */
  #unreadSinceMs = Number.NEGATIVE_INFINITY
  #heldMs = 0
  #releasedMs = Number.NEGATIVE_INFINITY
  #sentBytes = 0

  /** If `refusable` is set, the work limit may refuse the connection's requests. */
  constructor(accepted: Socket, connection: FlowConnection, context: FlowContext, refusable?: RefusableClient) {
    this.#connection = connection
    this.#context = context
    this.slice = new TimeSlice(context.clock)
    this.socket = context.reader.adopt(
      accepted,
      (shared, length, isFull) => this.#onRead(shared, length, isFull),
      // A request that is refused frees its input. Other requests keep it while they wait.
      () => (refusable ? READ_BYTES : context.clientMemory.readBytes(this.isLastReadFull && !this.#isPaused)),
    )
    this.account = context.clientMemory.open(connection, this)
    this.abandonment = new Abandonment(this.socket, connection, context.clientMemory.work)
    this.ticket = context.clientMemory.work.newTicket(refusable, this.abandonment, connection)
    this.socket.on('error', ignore)
  }

  get isExecuting(): boolean {
    return this.yielded || this.#connection.isExecuting
  }

  get hasManyKeys(): boolean {
    const { isDelayed, pipeline } = this.ticket
    return isDelayed || pipeline.keys > FEW_KEYS || this.#connection.hasManyKeys === true
  }

  holdInput(isHeld: boolean): void {
    this.#isHeld = isHeld
    const nowMs = this.#context.clock.now()
    if (isHeld) this.#heldMs = nowMs
    else {
      this.#releasedMs = nowMs
      this.abandonment.waited(nowMs - this.#heldMs)
    }
    this.updateReading()
  }

  /** Pauses or resumes reading. Must be called when `isBehind` or `ended` may have changed. */
  updateReading(): void {
    const connection = this.#connection
    const isPaused = (this.#isHeld || connection.isBehind) && !connection.ended
    if (isPaused || this.#isPaused) this.#context.reader.setPaused(this.socket, isPaused)
    if (this.#isPaused && !isPaused) this.#unreadSinceMs = this.#context.clock.now()
    this.#isPaused = isPaused
  }

  /** Resumes the connection in the request queue. Call this when its time slice is over. */
  yield(): void {
    this.yielded = true
    this.#context.clock.queue.add(() => this.#resume())
  }

  /** Resumes the connection at the end of this turn, or of a burst of new connections. */
  defer(): void {
    this.yielded = true
    const { clock, clientMemory } = this.#context
    if (clientMemory.gate.isInBurst) clientMemory.gate.afterBurst(() => this.#resume())
    else clock.soon(() => this.#resume())
  }

  /**
   * Counts the next request of a pipeline, for a connection that executes one at a time. Returns
   * false if the request has to wait, and resumes the connection when the work limit admits it.
   */
  admitNext(): boolean {
    const { ticket } = this
    if (ticket.admits(1)) ticket.charge(1)
    else {
      this.yielded = true
      ticket.wait(1, () => this.#resume())
    }
    return !this.yielded
  }

  /** Must be called when the connection has closed. */
  close(): void {
    this.ticket.close()
    this.account.close()
  }

  #resume(): void {
    this.yielded = false
    this.slice.begin()
    this.#connection.resume()
  }

  /**
   * Returns the time since `sinceMs` that counts against a timeout. A wait for memory is not the
   * client's fault, so it restarts that time.
   */
  elapsedMs(sinceMs: number, nowMs: number): number {
    return this.#isHeld ? 0 : nowMs - Math.max(sinceMs, this.#releasedMs)
  }

  /** How long a request that began to arrive at `sinceMs` was held back by a wait for memory. */
  delayMs(sinceMs: number): number {
    return Math.max(0, this.#releasedMs - sinceMs)
  }

  /** Whether the client has unread output, and has read some since the last call. */
  isDownloading(): boolean {
    if (this.socket.writableLength === 0) return false
    const earlierBytes = this.#sentBytes
    this.#sentBytes = sentBytes(this.socket)
    return this.#sentBytes !== earlierBytes
  }

  #onRead(shared: Buffer, length: number, isFull: boolean): void {
    const { clock, clientMemory } = this.#context
    this.readMs = clock.now()
    this.abandonment.received(this.readMs - this.#unreadSinceMs)
    this.#unreadSinceMs = this.readMs
    // Consecutive reads in one turn of the event loop share one time slice, so that a fast sender
    // cannot starve other connections.
    if (!this.isLastReadFull) this.slice.begin(this.readMs)
    this.isLastReadFull = isFull
    this.ticket.pipeline.countBytes(length)
    // A small receive window can also cut a read short, but rarely at the end of a line.
    if (!isFull && shared[length - 1] === LINE_FEED) this.ticket.received()
    if (clientMemory.gate.isInBurst && !this.yielded) this.defer()
    this.#connection.receive(shared, length)
  }
}

/** Socket errors need no handling, because a 'close' event follows each of them. */
function ignore(): void {}
