/**
 * Command response: collects the replies of one request in RESP, and sends them as JSON.
 *
 * A short response is sent as a whole. A long one is streamed in parts, and the next part is
 * encoded when the socket has accepted the previous one. Buffered replies are charged to the
 * connection, so they count toward the memory budget of all clients, just like unsent replies on a
 * RESP socket.
 */
import { SMALL_RESULT_BYTES } from '../../../cache/response-room.ts'
import { causeOf, codeOf } from '../../../commands/reply-error.ts'
import { type ErrorCounter, type ReplySink, ReplyWriter } from '../../../commands/reply-writer.ts'
import type { Session } from '../../../commands/session/session.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import { garbage } from '../../../lib/garbage.ts'
import { SERVER_FAULTS } from '../../../model/errors.ts'
import type { Exchange, ResponseStream } from '../exchange.ts'
import { JSON_TYPE } from '../request/media-type.ts'
import { isErrorReply, ReplyEncoder } from './reply-encoder.ts'

/** Whether an HTTP request has a single command, a pipeline of commands, or a transaction. */
export type RequestKind = 'command' | 'pipeline' | 'transaction'

/**
 * A long response is streamed in parts of about this size. Each part ends at the first boundary
 * between values after it has reached the size.
 */
const PART_BYTES = SMALL_RESULT_BYTES
const SLAB_BYTES = 1024
/**
 * A reply buffer that has grown beyond this size is freed after the response, so that idle
 * connections use little memory.
 */
const MAX_KEPT_BYTES = 4096
const LF = 0x0a

/**
 * The buffer in which the next part of a response is encoded. All responses can share it, because
 * it is filled and sent within one call.
 */
const part = new ByteWriter()

export class CommandResponse implements ReplySink {
  readonly errors: ErrorCounter
  readonly writer = new ReplyWriter(this, SLAB_BYTES)
  readonly #exchange: Exchange
  readonly #session: Session
  readonly #proceed: () => void
  readonly #encoder = new ReplyEncoder()
  readonly #replies = new ByteWriter()
  /** The offset in the buffer of RESP replies up to which they have been sent to the client. */
  #sentTo = 0
  #kind: RequestKind = 'command'
  #isBase64 = false
  #stream: ResponseStream | null = null
  /** True while the socket has not yet accepted the part of the response that was sent last. */
  #isSending = false

  /**
   * `proceed` is called when the socket has accepted a part of the response, so that the caller can
   * go on executing commands and call `send` again.
   */
  constructor(exchange: Exchange, session: Session, proceed: () => void) {
    this.#exchange = exchange
    this.#session = session
    this.errors = session
    this.#proceed = proceed
  }

  open(kind: RequestKind, isBase64: boolean): void {
    this.#kind = kind
    this.#isBase64 = isBase64
  }

  /** The size of the buffered replies, in bytes. */
  get bytes(): number {
    return this.#replies.length + this.writer.length
  }

  /**
   * True if no further command may start until the client has read more of the response
   * (backpressure).
   */
  get isFull(): boolean {
    return this.#isSending || this.bytes >= PART_BYTES
  }

  take(buffer: Buffer, end: number): boolean {
    this.#replies.raw(buffer, 0, end)
    return true
  }

  /**
   * Discards the single buffered reply, such as the OK of MULTI or QUEUED, unless it is an error.
   * Returns whether the reply was discarded.
   */
  dropSuccess(): boolean {
    this.writer.flush()
    if (isErrorReply(this.#replies.buffer)) return false
    this.#replies.reset()
    return true
  }

  /**
   * Sends the next part of the response if enough replies are buffered to fill a part. If
   * `hasAllReplies` is true, no further reply will come, so a shorter part is sent too. Returns
   * true if the response is complete.
   */
  send(hasAllReplies: boolean): boolean {
    if (this.#isSending || !(hasAllReplies || this.isFull)) return false
    this.writer.flush()
    const replies = this.#replies
    const status = this.#stream === null ? this.#begin() : 200
    part.reset()
    this.#sentTo = this.#encoder.encode(replies.buffer, this.#sentTo, replies.length, part, PART_BYTES)
    if (this.#sentTo === replies.length) {
      replies.recycle()
      this.#sentTo = 0
    }
    const isLast = hasAllReplies && replies.length === 0
    if (isLast) this.#encoder.close(part)
    this.#write(status, isLast)
    part.recycle()
    // The buffer of a streamed response has grown old, so only a full collection would find it.
    if (isLast && replies.capacity > MAX_KEPT_BYTES) garbage.discard(replies.detach().buffer)
    return isLast
  }

  /**
   * Prepares the encoding of the response, and returns its HTTP status. If a single command or a
   * transaction has failed, the status is 400, or 5xx for a fault of the server. Otherwise it is
   * 200.
   */
  #begin(): number {
    const { buffer } = this.#replies
    const hasFailed = this.#kind !== 'pipeline' && isErrorReply(buffer)
    this.#encoder.open(this.#kind !== 'command' && !hasFailed, this.#isBase64)
    // Skip the array header of the reply to EXEC, because each of its elements becomes one result
    // in the response.
    if (this.#kind === 'transaction' && !hasFailed) this.#sentTo = buffer.indexOf(LF) + 1
    if (!hasFailed) return 200
    // An error of a script always gets the status 400, even if it looks like a server fault. The
    // script may have written before it failed, and some proxies would repeat the request after a
    // 503.
    if (this.#session.lastErrorIsOfScript) return 400
    return SERVER_FAULTS.get(codeOf(causeOf(buffer.toString('latin1', 1, buffer.indexOf('\r\n')))))?.http ?? 400
  }

  #write(status: number, isLast: boolean): void {
    const exchange = this.#exchange
    const { connection } = exchange
    connection.heldOutputBytes = this.#replies.length
    // Client memory was reserved only for the RESP form of the replies, and their JSON form is
    // longer. Reserve memory for this JSON part too, so that the connection is not closed for
    // exceeding its memory limit.
    if (part.length > SMALL_RESULT_BYTES) connection.room.collected(part.length)
    if (isLast && this.#stream === null) {
      exchange.send(status, JSON_TYPE, part.view())
      return
    }
    const stream = this.#stream ?? exchange.beginStream(JSON_TYPE)
    this.#stream = isLast ? null : stream
    this.#isSending = !isLast
    stream.write(part.view(), isLast ? undefined : this.#onSent)
    connection.room.release()
    if (isLast) stream.endStream()
  }

  readonly #onSent = (): void => {
    this.#isSending = false
    this.#proceed()
  }
}
