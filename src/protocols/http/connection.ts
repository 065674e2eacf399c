/**
 * HTTP connection: one client's socket. It passes one request at a time to its handler, and frames
 * the response (RFC 9112). So responses are in order, and pipelined requests wait as unparsed
 * input.
 *
 * The limits are those of RESP connections. If a client does not read its responses, its requests
 * are not executed, but its input is still read. Input, the body and output count as client memory,
 * and the connection is closed if it exceeds a memory limit. `check` closes a connection that is
 * idle or too slow.
 *
 * After a malformed request, the connection drops all further input, because the start of the next
 * request is unknown (request smuggling).
 */

import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { ABANDONED } from '../../cache/requester.ts'
import type { ClientAccount, ClientMemory } from '../../connections/client-memory.ts'
import { isRequestLate, LINGER_MS } from '../../connections/request-timeout.ts'
import type { Room } from '../../connections/room-queue.ts'
import { type SocketReader, sentBytes } from '../../connections/shared-read-buffer.ts'
import { type FlowConnection, SocketFlow } from '../../connections/socket-flow.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import { CacheError, type Done } from '../../model/errors.ts'
import { rethrowIfFatal } from '../../requests/error-boundary.ts'
import type { RefusableClient, WorkTicket } from '../../requests/work-limit.ts'
import { errorResponse } from './error-response.ts'
import { RequestParser } from './wire/parser.ts'
import type { HttpRequest } from './wire/request.ts'
import { RequestBody } from './wire/request-body.ts'
import type { ResponseBuffer, ResponseSink } from './wire/response-buffer.ts'
import { contentTypeLines, type HeadEndings, headerLine, NO_CACHE_LINE, statusLine } from './wire/response-head.ts'

/** The settings and buffers that all connections of one listener share. */
export interface ConnectionContext {
  readonly clock: Clock
  readonly logger: Logger
  readonly clientMemory: ClientMemory
  readonly reader: SocketReader
  readonly output: ResponseBuffer
  readonly endings: HeadEndings
  readonly maxHeadBytes: number
  readonly idleTimeoutMs: number
  /** Returns the age after which a new connection ends with its next response. Default: never. */
  readonly connectionAgeMs?: () => number
  readonly counters: { malformedTotal: number }
  /**
   * Returns the request handler for a new connection. The handler is called when the headers of a
   * request have arrived, and must respond exactly once, now or later. If the handler throws, the
   * connection is closed.
   */
  readonly handlerOf: (connection: HttpConnection) => () => void
  /**
   * The state of the listener. While it is `draining`, each response ends its connection. While it
   * is `closing`, idle connections are closed too.
   */
  state: 'open' | 'draining' | 'closing'
}

/**
 * - `head`: waits for a request, or for the rest of its head.
 * - `serving`: waits for the handler.
 * - `body`: receives the body for the handler.
 * - `discarding`: the response has been sent, and the rest of the body is dropped.
 * - `ended`: the server has closed its side, and drops input until the client closes its own. A
 *   socket that is closed with unread input is reset, and the client could lose the response.
 */
type State = 'head' | 'serving' | 'body' | 'discarding' | 'ended' | 'closed'

/**
 * Reading from the socket pauses when more unparsed input than this waits behind the current
 * request (backpressure).
 */
const MAX_WAITING_INPUT_BYTES = 64 * 1024
/**
 * Backpressure: the next request is not parsed while this many bytes of earlier responses wait for
 * the socket.
 */
const MAX_UNSENT_BYTES = 64 * 1024

export class HttpConnection implements FlowConnection, ResponseSink, RefusableClient {
  readonly socket: Socket
  readonly request: HttpRequest
  readonly account: ClientAccount
  readonly ticket: WorkTicket
  /** The reservation of client memory for a large response to the current request. */
  readonly room: Room
  /**
   * The client's `User-Agent` and its number of requests, for the list of clients in `GET /top`.
   * The request handler sets both.
   */
  name = ''
  requests = 0
  /** Called if the connection closes before the current response has ended. */
  onAbort: (() => void) | null = null
  /**
   * Called when the client has closed its side of the connection, or when the connection is closed
   * completely.
   */
  onGone: () => void = () => {}
  /**
   * The bytes of memory that the request handler holds for the current request, and for its
   * response. They are charged to this connection.
   */
  heldInputBytes = 0
  heldOutputBytes = 0
  /**
   * Returns an error if the user of the current request has lost a permission since the request
   * began. The request handler sets this function.
   */
  lossOfRights: () => CacheError | null = () => null
  readonly #context: ConnectionContext
  readonly #parser: RequestParser
  readonly #handle: () => void
  #state: State = 'head'
  /** Input that is not parsed yet: `#input` from `#at` on, followed by `#flow.waiting`. */
  #input = NO_BYTES
  #at = 0
  readonly #flow: SocketFlow
  readonly #body = new RequestBody()
  #maxBodyBytes = 0
  #bodyDone: Done<Buffer> = () => {}
  #isBodyTooLarge = false
  /** True while the client waits for `100 Continue` before it sends its body. */
  #expectsContinue = false
  /** The header lines that `header()` has collected for the current response. */
  #headers = NO_CACHE_LINE
  /**
   * How the body of a streamed response is sent: in chunks, unframed until the connection closes
   * (HTTP/1.0), or not at all (HEAD). `null` if no stream is in progress.
   */
  #stream: 'chunked' | 'plain' | 'omitted' | null = null
  #working = false
  /** True if the next request had arrived before the previous one was answered. */
  #isPipelined = false
  /** True from `dropRequest` until the response. */
  #isDropped = false
  #inputEnded = false
  /** The times (`Clock.now`) of the last traffic, and of the first byte of the current request. */
  #activeMs: number
  #requestSinceMs = 0
  /** The time (`Clock.now`) from which a response ends the connection because of its age. */
  #endMs: number

  constructor(accepted: Socket, context: ConnectionContext) {
    this.#flow = new SocketFlow(accepted, this, context, this)
    this.socket = this.#flow.socket
    this.#context = context
    this.#parser = new RequestParser(context.maxHeadBytes, (part) => this.#onBody(part))
    this.request = this.#parser.request
    this.account = this.#flow.account
    this.ticket = this.#flow.ticket
    this.room = this.account.newRoom()
    this.#activeMs = context.clock.now()
    this.#endMs = this.#activeMs + (context.connectionAgeMs?.() ?? Number.POSITIVE_INFINITY)
    this.#handle = context.handlerOf(this)
    this.socket.on('end', () => {
      this.#inputEnded = true
      this.onGone()
      this.#proceed()
    })
    this.socket.on('close', () => this.#onClose())
  }

  get description(): string {
    return `http ${this.socket.remoteAddress}:${this.socket.remotePort}`
  }

  /** Whether the client has closed its side of the connection. */
  get gone(): boolean {
    return this.#inputEnded || this.#state === 'closed'
  }

  hasGivenUp(): boolean {
    return this.#flow.abandonment.hasGivenUp()
  }

  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  get requestBytes(): number {
    return this.#body.heldBytes
  }

  get delayMs(): number {
    return this.#flow.delayMs(this.#requestSinceMs)
  }

  /** Bytes of responses that the socket has not accepted. */
  get outputBytes(): number {
    return this.socket.writableLength
  }

  /**
   * Receives the request body and passes it to `done`. The buffer is valid until the response has
   * ended. Fails with `BODY_TOO_LARGE`, `TOO_MUCH_INPUT` or the error of `lossOfRights`.
   *
   * If the body is malformed or late, the connection responds by itself, and `done` is not called.
   * If a handler responds without calling `readBody`, the body is discarded.
   */
  readBody(maxBytes: number, done: Done<Buffer>): void {
    if (this.#state !== 'serving') return
    const { state, missingBytes } = this.#parser
    if (state === 'complete') done(null, NO_BYTES)
    else if (missingBytes > maxBytes) done(bodyTooLarge(maxBytes), null)
    else this.#beginBody(missingBytes || maxBytes, done)
  }

  #beginBody(maxBytes: number, done: Done<Buffer>): void {
    if (this.#expectsContinue) this.#context.output.append(this, `${statusLine(100)}\r\n`, NO_BYTES)
    this.#expectsContinue = false
    this.#maxBodyBytes = maxBytes
    this.#isBodyTooLarge = false
    this.#bodyDone = done
    this.#state = 'body'
    this.#proceed()
  }

  /** Frees the body of a request that will be refused, and discards the rest of it. */
  dropRequest(): void {
    this.#isDropped = true
    this.#body.release()
    this.#proceed()
  }

  /** Adds a header to the current response. `cache-control` replaces the default. */
  header(name: string, value: string): void {
    if (name === 'cache-control') this.#headers = this.#headers.replace(NO_CACHE_LINE, '')
    this.#headers += headerLine(name, value)
  }

  /**
   * Sends a response. `type` is `null` for a response without content. `body` is copied. `quote` is
   * written before and after it, which turns a plain string into JSON without another copy.
   */
  respond(status: number, type: string | null, body: Buffer, quote: string = ''): void {
    this.ticket.finish()
    if (this.#state !== 'serving' || this.#stream !== null) return
    const typeLines = type === null ? '' : contentTypeLines(type)
    const lengthLine = status === 204 || status === 304 ? '' : `content-length: ${body.length + 2 * quote.length}\r\n`
    const head = this.#head(status, typeLines + lengthLine)
    if (this.request.method === 'HEAD') this.#context.output.append(this, head, NO_BYTES)
    else this.#context.output.append(this, head + quote, body, quote)
    this.#finish()
  }

  /** Begins a streamed response with status 200. */
  beginStream(type: string): void {
    if (this.#state !== 'serving') return
    const { method, version } = this.request
    this.#stream = method === 'HEAD' ? 'omitted' : version === '1.1' ? 'chunked' : 'plain'
    if (this.#stream === 'plain') this.request.keepAlive = false
    if (this.#stream === 'chunked') this.header('transfer-encoding', 'chunked')
    this.#context.output.append(this, this.#head(200, contentTypeLines(type)), NO_BYTES)
    this.#proceed()
  }

  /**
   * Sends a part of a stream, which is copied. Calls `sent` in a later turn of the event loop, when
   * the socket has accepted the part. Does nothing after the end of the stream.
   */
  write(part: Buffer, sent?: () => void): void {
    if (this.#stream === null) return
    const { output, clock } = this.#context
    if (this.#stream === 'plain') output.append(this, '', part)
    else if (this.#stream === 'chunked' && part.length > 0) {
      output.append(this, `${part.length.toString(16)}\r\n`, part, '\r\n')
    }
    output.flush()
    if (this.room.isTaken) this.reportMemory()
    if (sent !== undefined) this.socket.write(NO_BYTES, () => clock.soon(sent))
    this.#proceed()
  }

  /**
   * Ends a streamed response. The trailer is only sent if the response uses chunked encoding. No
   * `Trailer` header announces it, because a proxy in Node.js fails on that header if its own
   * client uses HTTP/1.0.
   */
  endStream(trailer?: readonly [name: string, value: string]): void {
    if (this.#stream === null) return
    if (this.#stream === 'chunked') {
      this.#context.output.append(this, `0\r\n${trailer === undefined ? '' : headerLine(...trailer)}\r\n`, NO_BYTES)
    }
    this.#stream = null
    this.#finish()
  }

  /**
   * Closes the connection at once. If a response is incomplete, the socket is reset, because after
   * a normal close the client could take the response for complete.
   */
  destroy(): void {
    if (this.#state === 'closed') return
    this.#context.output.flush()
    if (this.#stream !== null || this.outputBytes > 0) this.socket.resetAndDestroy()
    else this.socket.destroy()
    this.#state = 'closed'
    this.#stream = null
    this.onGone()
  }

  /** Ends the connection after an exception in the code of its request. */
  fail(error: unknown): void {
    this.#context.logger.error({ err: error }, 'request failed')
    this.destroy()
  }

  /**
   * Ends the current request if its user has lost a permission. A request that is already executing
   * may have changed data, and an error response would wrongly suggest that it has not, so its
   * connection is just closed.
   */
  renewUser(): void {
    const loss = this.#state === 'body' || this.#state === 'serving' ? this.lossOfRights() : null
    if (loss === null) return
    if (this.#state === 'body') this.#endBody(loss)
    else this.destroy()
  }

  evict(reason: string): void {
    if (this.#state === 'body' && this.outputBytes === 0) this.#endBody(new CacheError('TOO_MUCH_INPUT', reason))
    else if (!this.ticket.refuse()) this.destroy()
  }

  measureOutput(): number {
    this.#settle()
    return sentBytes(this.socket)
  }

  take(buffer: Buffer, start: number, end: number, release?: () => void): boolean {
    const { socket } = this
    if (start === end || !socket.writable) return true
    const bytes = buffer.subarray(start, end)
    // Copy the bytes if this write must queue behind an earlier one, so that the shared response
    // buffer can be reused at once. Over TLS, every write is asynchronous and therefore needs the
    // copy.
    const isCopied = release === undefined && (socket.writableLength > 0 || socket instanceof TLSSocket)
    // Pass no callback with the data, because Node would schedule a `process.nextTick` for every
    // such write, even one that completes at once.
    socket.write(isCopied ? Buffer.from(bytes) : bytes)
    if (socket.writableLength === 0) return true
    this.#context.clock.soon(() => this.#settle())
    socket.write(NO_BYTES, () => {
      release?.()
      this.#proceed()
    })
    return isCopied
  }

  /** Closes the connection if it is idle, or its client is too slow to send, read or close. */
  check(nowMs: number): void {
    const { idleTimeoutMs, state: serverState } = this.#context
    const { requestBytes } = this.#parser
    if (this.outputBytes > 0) {
      if (this.#flow.isDownloading()) this.#activeMs = nowMs
      if (nowMs - this.#activeMs >= idleTimeoutMs) this.destroy()
      return
    }
    if (this.#state === 'serving' || this.#state === 'closed' || this.#flow.yielded) return
    const silentMs = this.#flow.elapsedMs(this.#activeMs, nowMs)
    if (this.#state === 'ended' || requestBytes === 0) {
      if (serverState === 'closing' || silentMs >= (this.#state === 'ended' ? LINGER_MS : idleTimeoutMs)) this.destroy()
    } else if (
      isRequestLate(requestBytes, this.#flow.elapsedMs(this.#requestSinceMs, nowMs), silentMs, idleTimeoutMs)
    ) {
      this.#refuse(new CacheError('REQUEST_TIMEOUT', 'the client did not send the complete request in time'))
    }
  }

  receive(shared: Buffer, length: number): void {
    if (this.ended) return
    this.#activeMs = this.#flow.readMs
    if (this.#inputBytes > 0) {
      this.#flow.waiting.push(shared, 0, length)
    } else {
      this.#setInput(length === shared.length ? shared : shared.subarray(0, length))
      if (!this.#flow.yielded) this.#work()
      if (this.#input.length > 0) this.#flow.waiting.push(shared, this.#at, length)
      this.#setInput(NO_BYTES)
    }
    this.#settle()
  }

  #setInput(input: Buffer): void {
    this.#input = input
    this.#at = 0
  }

  get #inputBytes(): number {
    return this.#input.length - this.#at + this.#flow.waiting.heldBytes
  }

  /**
   * Whether the connection can parse more input now. False while it waits for the request handler,
   * or for the client to read earlier responses.
   */
  get #wantsInput(): boolean {
    const state = this.#state
    if (state === 'serving') return this.#isDropped && this.#parser.state === 'body'
    return state === 'head' ? this.outputBytes < MAX_UNSENT_BYTES : state === 'body' || state === 'discarding'
  }

  /**
   * Parses input and serves requests, until a request has to wait or the connection has used up its
   * time slice.
   */
  #work(): void {
    this.#working = true
    try {
      this.#serve()
    } catch (error) {
      rethrowIfFatal(error)
      this.fail(error)
    }
    this.#working = false
  }

  #serve(): void {
    const parser = this.#parser
    for (let pieces = 0; this.#wantsInput && this.#inputBytes > 0; pieces++) {
      // A body that came with its head is taken now. To yield, it would have to be copied anyway.
      const isBodyOfHead = pieces === 1 && this.#state === 'body' && this.#input.length > 0
      if (pieces > 0 && !isBodyOfHead && this.#flow.slice.overNow()) {
        this.#flow.yield()
        return
      }
      if (this.#state !== 'serving' && this.#flow.abandonment.isInputAbandoned) {
        this.#endWith(ABANDONED)
        return
      }
      if (this.#isPipelined && !this.#flow.admitNext()) return
      this.#isPipelined = false
      if (this.#input.length === 0) this.#setInput(this.#flow.waiting.shift() ?? NO_BYTES)
      if (parser.requestBytes === 0) this.#requestSinceMs = this.#activeMs
      this.#at = parser.parse(this.#input, this.#at)
      if (this.#at === this.#input.length) this.#setInput(NO_BYTES)
      this.#advance()
    }
  }

  /**
   * Acts on the parser's state after it has consumed some input. Invalid input is refused, a
   * complete body is passed to the request handler, and a complete request head starts the handler.
   */
  #advance(): void {
    const { state } = this.#parser
    if (state === 'malformed') {
      this.#refuse(new CacheError('REQUEST_INVALID', this.#parser.problem))
    } else if (state === 'url-too-long') {
      this.#refuse(new CacheError('URL_TOO_LONG', 'the URL is too long'))
    } else if (state === 'head-too-long') {
      this.#refuse(new CacheError('REQUEST_INVALID', 'the request line and headers are too long'))
    } else if (this.#state === 'body') {
      if (this.#isBodyTooLarge) this.#endBody(bodyTooLarge(this.#maxBodyBytes))
      else if (state === 'complete') this.#endBody(null)
    } else if (this.#state === 'discarding') {
      if (state === 'complete') this.#nextRequest()
    } else if (this.#state === 'head' && state !== 'head') {
      const { request } = this
      this.#expectsContinue = state === 'body' && request.version === '1.1' && request.header('expect') !== undefined
      this.#state = 'serving'
      this.#handle()
    }
  }

  #onBody(part: Buffer): void {
    if (this.#state !== 'body') return
    this.#isBodyTooLarge ||= this.#body.length + part.length > this.#maxBodyBytes
    if (!this.#isBodyTooLarge) this.#body.append(part, this.#maxBodyBytes)
  }

  #endBody(error: CacheError | null): void {
    this.#state = 'serving'
    if (error === null) this.#bodyDone(null, this.#body.bytes)
    else this.#bodyDone(error, null)
  }

  /** Returns the head of the response, and decides whether the connection stays open after it. */
  #head(status: number, lines: string): string {
    const { state, endings } = this.#context
    // Close the connection after this response if the server is draining. Also close it if the
    // client is still waiting for `100 Continue`, because its next bytes could be either the body
    // or a new request.
    if (state !== 'open' || this.#expectsContinue) this.request.keepAlive = false
    // A client that pipelines keeps its connection at any age, because a close would drop the
    // requests that it has already sent. Pipelining can be detected only once the current request
    // is complete.
    if (this.#parser.state === 'complete') {
      if (this.#inputBytes > 0) this.#endMs = Number.POSITIVE_INFINITY
      if (this.#activeMs >= this.#endMs) this.request.keepAlive = false
    }
    const head = statusLine(status) + this.#headers + lines + endings.get(this.request.keepAlive)
    this.#headers = NO_CACHE_LINE
    return head
  }

  /**
   * Releases the memory of the request after its response, and then closes the connection or
   * prepares it for the next request.
   */
  #finish(): void {
    this.onAbort = null
    this.#isDropped = false
    this.ticket.finish()
    this.#body.release()
    if (this.room.isTaken) {
      this.reportMemory()
      this.room.release()
    }
    if (!this.request.keepAlive) this.#end()
    else if (this.#parser.state === 'complete') this.#nextRequest()
    else this.#state = 'discarding'
    this.#proceed()
  }

  #nextRequest(): void {
    this.#parser.next()
    this.#state = 'head'
    this.#isPipelined = this.#inputBytes > 0
    if (!this.#isPipelined) this.ticket.resetWhenIdle()
  }

  /**
   * Closes the connection after invalid or late input. Sends the error, unless the request already
   * has a response.
   */
  #refuse(error: CacheError): void {
    this.#context.counters.malformedTotal++
    this.#endWith(error)
  }

  #endWith(error: CacheError): void {
    if (this.#state !== 'discarding') this.#context.output.append(this, errorResponse(error), NO_BYTES)
    this.#body.release()
    this.#end()
    this.#proceed()
  }

  #end(): void {
    this.#context.output.flush()
    this.#state = 'ended'
    this.#dropInput()
    this.socket.end()
  }

  #dropInput(): void {
    this.#setInput(NO_BYTES)
    this.#flow.waiting.clear()
  }

  /**
   * Resumes the connection after an event other than new input, such as the end of a response:
   * resets the idle timer and schedules the parsing of waiting input. The next request always
   * starts asynchronously, never on the caller's stack.
   */
  #proceed(): void {
    if (this.#working) return
    this.#activeMs = this.#context.clock.now()
    this.#settle()
  }

  /**
   * Schedules the parsing of waiting input, or closes the connection if the client has ended its
   * input. Then pauses or resumes reading, and reports the memory in use.
   */
  #settle(): void {
    if (this.#state === 'closed') return
    if (this.#wantsInput && !this.#flow.yielded) {
      if (this.#inputBytes > 0) this.#flow.defer()
      else if (this.#inputEnded && this.#parser.requestBytes === 0) this.#end()
      else if (this.#inputEnded) this.#refuse(new CacheError('REQUEST_INVALID', 'the request is incomplete'))
    }
    this.#flow.updateReading()
    this.reportMemory()
  }

  /**
   * Reports the connection's current input and output bytes to `ClientMemory`, which may close the
   * connection if a limit is exceeded.
   */
  reportMemory(): void {
    if (this.account.isClosed) return
    const headBytes = this.#state === 'head' ? this.#parser.requestBytes : 0
    const inputBytes = this.#inputBytes + headBytes + this.#body.heldBytes + this.heldInputBytes
    const outputBytes = this.outputBytes + this.heldOutputBytes
    this.account.update(inputBytes, outputBytes, 0, outputBytes)
  }

  resume(): void {
    this.#work()
    this.#proceed()
  }

  get isBehind(): boolean {
    return this.#inputBytes > MAX_WAITING_INPUT_BYTES && (this.#flow.yielded || this.outputBytes === 0)
  }

  get isExecuting(): boolean {
    return this.#state === 'serving' && this.#stream === null
  }

  get ended(): boolean {
    return this.#state === 'ended' || this.#state === 'closed'
  }

  /**
   * Cleans up after the socket has closed. The buffer of the request body is not returned to the
   * pool, because the request handler may still use it.
   */
  #onClose(): void {
    this.#state = 'closed'
    this.#stream = null
    this.#dropInput()
    this.#parser.close()
    this.#flow.close()
    this.onGone()
    this.onAbort?.()
  }
}

function bodyTooLarge(maxBytes: number): CacheError {
  return new CacheError('BODY_TOO_LARGE', `the body is over maxBodyBytes (${maxBytes})`)
}
