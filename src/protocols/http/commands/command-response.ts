/**
 * Command response: collects the replies of one request in RESP, and sends them as JSON.
 *
 * A short response is sent as a whole. A long one is streamed in parts, and the next part is
 * encoded when the socket has accepted the previous one. Replies that wait here count as memory of
 * the connection, so the budget of all clients covers them as it covers a RESP socket.
 */
import { SMALL_RESULT_BYTES } from '../../../cache/response-room.ts'
import { ByteWriter } from '../../../lib/bytes.ts'
import { type ErrorCounter, type ReplySink, ReplyWriter } from '../../commands/reply-writer.ts'
import type { Session } from '../../commands/session/session.ts'
import type { Exchange, ResponseStream } from '../exchange.ts'
import { JSON_TYPE } from '../request/media-type.ts'
import { failureStatusOf } from './failure-status.ts'
import { isErrorReply, ReplyEncoder } from './reply-encoder.ts'

/** What a request contains. */
export type RequestKind = 'command' | 'pipeline' | 'transaction'

/** A part of a streamed response ends with the value or piece that reaches this size. */
const PART_BYTES = SMALL_RESULT_BYTES
const SLAB_BYTES = 1024
/** An idle connection keeps no larger buffer. */
const MAX_KEPT_BYTES = 4096
const LF = 0x0a

/**
 * The JSON of one part. All responses share this writer, because a part is encoded and sent within
 * one call.
 */
const part = new ByteWriter()

export class CommandResponse implements ReplySink {
  readonly errors: ErrorCounter
  readonly writer = new ReplyWriter(this, SLAB_BYTES)
  readonly #exchange: Exchange
  readonly #session: Session
  readonly #proceed: () => void
  readonly #encoder = new ReplyEncoder()
  #replies = new ByteWriter()
  /** The replies before this position have been sent. */
  #sentTo = 0
  #kind: RequestKind = 'command'
  #isBase64 = false
  #stream: ResponseStream | null = null
  /** True until the socket has accepted the last part. */
  #isSending = false

  /** `proceed` is called when `send` can continue. */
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

  /** The bytes of the buffered replies. */
  get bytes(): number {
    return this.#replies.length + this.writer.length
  }

  /** True if no command may begin until the client has read more (backpressure). */
  get isFull(): boolean {
    return this.#isSending || this.bytes >= PART_BYTES
  }

  take(buffer: Buffer, end: number): boolean {
    this.#replies.raw(buffer, 0, end)
    return true
  }

  /** Removes the only reply unless it is an error. Returns whether it was removed. */
  dropSuccess(): boolean {
    this.writer.flush()
    if (isErrorReply(this.#replies.buffer)) return false
    this.#replies.reset()
    return true
  }

  /**
   * Sends the next part if one is due. `hasAllReplies`: no command remains. Returns true if the
   * response has ended.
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
    if (isLast && replies.capacity > MAX_KEPT_BYTES) this.#replies = new ByteWriter()
    return isLast
  }

  /** Opens the encoder for the first part of the response, and returns the HTTP status. */
  #begin(): number {
    const { buffer } = this.#replies
    const hasFailed = this.#kind !== 'pipeline' && isErrorReply(buffer)
    this.#encoder.open(this.#kind !== 'command' && !hasFailed, this.#isBase64)
    // Skip the array header of the reply to EXEC, because its elements are the replies to send.
    if (this.#kind === 'transaction' && !hasFailed) this.#sentTo = buffer.indexOf(LF) + 1
    if (!hasFailed) return 200
    // A script may have written before its error, so a proxy must not repeat the request.
    return this.#session.lastErrorIsOfScript ? 400 : failureStatusOf(buffer)
  }

  #write(status: number, isLast: boolean): void {
    const exchange = this.#exchange
    const { connection } = exchange
    connection.heldOutputBytes = this.#replies.length
    // Memory was reserved for the replies in RESP. Count their longer JSON as reserved too, so that
    // it is no reason to close the connection.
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
