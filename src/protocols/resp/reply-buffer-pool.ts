/**
 * ReplyBufferPool: reply buffers that all connections share.
 *
 * A connection borrows a buffer for its first reply, and sends the replies at the end of the
 * event-loop turn, as Redis does. All replies of a connection then leave in one write. The writes
 * of all connections follow each other without a pause, so a client on the same machine is woken
 * once.
 *
 * If all buffers are borrowed, the replies are sent early. Allocating more buffers would be
 * expensive, because their bytes count toward the garbage collector's threshold and would trigger a
 * full collection every few hundred allocations.
 */

import { MAX_HELD_MS } from '../../cache/options.ts'
import { NOWHERE } from '../../commands/execute/buffered-reply.ts'
import { type Protocol, type ReplySink, ReplyWriter } from '../../commands/reply-writer.ts'
import { type Clock, coalesced } from '../../lib/clock.ts'

export const SLAB_BYTES = 64 * 1024
/**
 * The pool keeps at most this many reply buffers. If more connections than that are writing replies
 * at the same time, extra buffers are allocated and dropped after use.
 */
const MAX_SLABS = 64

export interface BufferUser {
  /**
   * Sends the replies and returns the buffer to the pool. Does nothing if the connection has no
   * buffer or is writing to it.
   */
  sendReplies(): void
}

export class ReplyBufferPool {
  readonly #idle: ReplyWriter[] = []
  #slabs = 0
  /**
   * The queue of connections that have replies to send, from index `#sent` up to `#queued`. The
   * array is reused to avoid allocations.
   */
  readonly #queue: (BufferUser | null)[] = []
  #sent = 0
  #queued = 0
  /** The connections whose replies wait for the next one. */
  readonly #waiting = new Set<BufferUser>()
  readonly #sendSoon: () => void
  readonly #sendWaitingLater: () => void

  constructor(clock: Clock) {
    this.#sendWaitingLater = coalesced(clock, MAX_HELD_MS, () => this.#sendWaiting())
    this.#sendSoon = coalesced(clock, 'soon', () => this.#sendAll())
  }

  borrow(sink: ReplySink, protocol: Protocol): ReplyWriter {
    if (this.#idle.length === 0 && this.#slabs >= MAX_SLABS) this.#sendAll()
    if (this.#idle.length === 0 && this.#slabs >= MAX_SLABS) this.#sendWaiting()
    if (this.#idle.length === 0) this.#slabs++
    const writer = this.#idle.pop() ?? new ReplyWriter(sink, SLAB_BYTES)
    writer.attach(sink, protocol)
    return writer
  }

  /**
   * Queues a connection, so that its `sendReplies` is called at the end of this event-loop turn, or
   * earlier if the pool runs out of buffers.
   */
  sendLater(user: BufferUser): void {
    this.#queue[this.#queued++] = user
    this.#sendSoon()
  }

  /**
   * Lets the first replies to a pipeline wait for the next one, which saves a write and a wake-up
   * of the client. They are sent after `MAX_HELD_MS` at the latest, or if buffers run out.
   */
  sendWithNext(user: BufferUser): void {
    this.#waiting.add(user)
    this.#sendWaitingLater()
  }

  isWaiting(user: BufferUser): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(user)
  }

  /** Ends the wait of `sendWithNext`, if there is one. */
  endWait(user: BufferUser): void {
    if (this.#waiting.size > 0 && this.#waiting.delete(user)) this.sendLater(user)
  }

  #sendWaiting(): void {
    for (const user of this.#waiting) {
      this.#waiting.delete(user)
      user.sendReplies()
    }
  }

  /** Puts a writer back into the pool. Its buffer must be empty. */
  giveBack(writer: ReplyWriter, user: BufferUser): void {
    if (this.#waiting.size > 0) this.#waiting.delete(user)
    writer.attach(NOWHERE, 2)
    if (this.#slabs > MAX_SLABS) this.#slabs--
    else this.#idle.push(writer)
  }

  #sendAll(): void {
    while (this.#sent < this.#queued) {
      const user = this.#queue[this.#sent]
      this.#queue[this.#sent++] = null
      user?.sendReplies()
    }
    this.#sent = this.#queued = 0
  }
}
