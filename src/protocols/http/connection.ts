/**
 * HTTP connection: a stream between the client's socket and Node's HTTP server. It passes one
 * request at a time to Node.
 *
 * Node parses all input that it reads, and keeps an object of several kilobytes for each pipelined
 * request. A pipeline of 150,000 small requests would block the process for minutes. So pipelined
 * input waits here as bytes. Node receives it in pieces that end where a request may end: after the
 * body if its length is known, otherwise after an empty line, which ends every head and every
 * chunked body. The next piece follows when the response has been sent: immediately while the time
 * slice lasts, otherwise in a later turn of the event loop, so that other clients are served too.
 *
 * Small responses of one time slice are sent in one write. Thousands of small packets would fill
 * the receive buffer of a client that writes before it reads. Its kernel then also drops the
 * acknowledgements in these packets, and can send no more requests.
 *
 * The rules of `ClientMemory` apply. While the client does not read its responses, its input is
 * still read and counted. While the member executes a request, reading pauses.
 */
import assert from 'node:assert/strict'
import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { NO_BYTES } from '../../lib/bytes.ts'
import type { Clock } from '../../lib/clock.ts'
import { TimeSlice } from '../../lib/time-slice.ts'
import type { ClientLogin } from '../connections/client-login.ts'
import type { ClientAccount, ClientMemory, MemoryClient } from '../connections/client-memory.ts'
import { type ClientTls, protectedBy } from '../connections/client-tls.ts'
import { WaitingInput } from '../connections/waiting-input.ts'
import type { BodyConnection } from './request/body-reader.ts'

interface Piece {
  readonly chunk: Buffer | string
  readonly encoding: BufferEncoding
}

type Done = (error?: Error | null) => void

/** Maximum input that waits while the member executes a request of this connection. */
const MAX_WAITING_BYTES = 64 * 1024

/**
 * Maximum size of a piece. Node calls the server for each chunk of a chunked body, however small,
 * so a piece takes up to 10 ms.
 */
const PIECE_BYTES = 16 * 1024
/** Responses are sent before the end of the time slice if they exceed this size. */
const MAX_GATHERED_BYTES = 64 * 1024
/** Node rejects longer heads. */
const MAX_HEAD_BYTES = 32 * 1024

const EMPTY_LINE = '\r\n\r\n'

export class HttpConnection extends Duplex implements MemoryClient, BodyConnection {
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #account: ClientAccount
  /** Input that Node has not received yet: `#input`, followed by `#waitingInput`. */
  #input: Buffer = NO_BYTES
  readonly #waitingInput = new WaitingInput()
  /** Size of the current request's body, while it is received or executed. */
  #bodyBytes = 0
  /**
   * Bytes of the current request's body that Node has not received yet. 0 without a
   * `Content-Length`.
   */
  #missingBytes = 0
  /** Bytes of an incomplete head that Node has received and holds. */
  #headBytes = 0
  /** How many bytes of an empty line the last piece ended with. */
  #matched = 0
  #response: ServerResponse | null = null
  /** Node is ready for the next piece. */
  #wanted = false
  #scheduled = false
  #inputEnded = false
  #ignoring = false
  /** `ClientMemory` has paused this connection. */
  #held = false
  #writeDone: Done = () => {}
  readonly #slice: TimeSlice
  /** Responses that are sent together. */
  readonly #gathered: Piece[] = []
  #gatheredBytes = 0
  /** Set while a body arrives. Rejects the request. */
  refuseBody: ((reason: string) => void) | null = null
  /** `null` for connections of the admin port. */
  login: ClientLogin | null = null
  /** The `User-Agent` of the first request. */
  name = ''
  requests = 0

  constructor(socket: Socket, clock: Clock, clientMemory: ClientMemory) {
    super({ allowHalfOpen: true, decodeStrings: false, readableHighWaterMark: 0 })
    this.#socket = socket
    this.#clock = clock
    this.#slice = new TimeSlice(clock)
    this.#account = clientMemory.open(this)
    socket.on('data', (chunk: Buffer) => this.#received(chunk))
    socket.on('end', () => {
      this.#inputEnded = true
      this.#next()
    })
    socket.on('timeout', () => {
      if (!this.#isExecuting) this.emit('timeout')
    })
    socket.on('error', (error) => this.destroy(error))
    socket.on('close', () => this.destroy())
  }

  get description(): string {
    return `http ${this.#socket.remoteAddress}:${this.#socket.remotePort}`
  }

  /** Whether the client has sent anything. */
  get used(): boolean {
    return this.#socket.bytesRead > 0
  }

  /** Whether the client has closed its side of the connection. */
  get gone(): boolean {
    return this.#inputEnded || this.destroyed
  }

  /** The current response. */
  get response(): ServerResponse | null {
    return this.#response
  }

  evict(reason: string): void {
    if (this.refuseBody === null) this.destroy()
    else this.refuseBody(reason)
  }

  holdInput(held: boolean): void {
    this.#held = held
    this.#regulate()
  }

  /** Whether the client uses TLS. Fastify reads this property. */
  get encrypted(): boolean {
    return this.#socket instanceof TLSSocket
  }

  /** Called by the server for each request, while Node parses it. */
  begin(response: ServerResponse): void {
    this.#response = response
    if (this.login !== null && this.requests++ === 0) this.name = response.req.headers['user-agent'] ?? ''
    this.#missingBytes = Number(response.req.headers['content-length'] ?? 0)
    response.on('close', this.#answered)
  }

  /** Drops waiting and future input. */
  ignoreInput(): void {
    this.#ignoring = true
    this.#dropInput()
  }

  /** Sets the memory that the request's body uses. Reset to 0 when the response has been sent. */
  holdBody(bytes: number): void {
    this.#bodyBytes = bytes
    this.#reportMemory()
  }

  /** Node calls these methods because it expects a socket. */
  setTimeout(ms: number): this {
    this.#socket.setTimeout(ms)
    return this
  }

  destroySoon(): void {
    this.end(() => this.destroy())
  }

  resetAndDestroy(): this {
    this.#socket.resetAndDestroy()
    return this
  }

  override _read(): void {
    this.#wanted = true
    this.#schedule()
  }

  override _write(chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
    this._writev([{ chunk, encoding }], done)
  }

  override _writev(pieces: Piece[], done: Done): void {
    let bytes = this.#gatheredBytes
    for (const { chunk } of pieces) bytes += chunk.length
    // A response may wait for the responses to the next requests.
    const mayWait = this.#inputBytes > 0 && this.#socket.writableLength === 0 && bytes <= MAX_GATHERED_BYTES
    if (mayWait && this.#gathered.length === 0) this.#clock.soon(() => this.#flush())
    this.#gathered.push(...pieces)
    this.#gatheredBytes = bytes
    if (mayWait) {
      done()
      return
    }
    this.#writeDone = done
    this.#flush(this.#written)
    this.#regulate()
  }

  /** Sends all waiting responses in one write. */
  #flush(written?: Done): void {
    const pieces = this.#gathered
    const last = pieces.pop()
    if (last === undefined) return
    const socket = this.#socket
    socket.cork()
    for (const { chunk, encoding } of pieces) socket.write(chunk, encoding)
    socket.write(last.chunk, last.encoding, written)
    socket.uncork()
    pieces.length = 0
    this.#gatheredBytes = 0
  }

  override _final(done: Done): void {
    this.#flush()
    this.#socket.end(done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#dropInput()
    this.#flush()
    // The client could mistake a truncated response for a complete one.
    if (this.outputBytes > 0) this.#socket.resetAndDestroy()
    else this.#socket.destroy()
    this.#account.close()
    done(error)
  }

  readonly #written: Done = (error) => {
    this.#writeDone(error)
    this.#regulate()
  }

  readonly #answered = (): void => {
    this.#response = null
    this.#bodyBytes = 0
    if (this.#slice.overNow()) this.#schedule()
    else this.#next()
    this.#regulate()
  }

  /** Whether the client waits for the member, and not the member for the client. */
  get #isExecuting(): boolean {
    return this.#response?.req.complete === true && this.outputBytes === 0
  }

  #received(chunk: Buffer): void {
    if (this.#ignoring) return
    if (this.#inputBytes === 0) this.#input = chunk
    else this.#waitingInput.push(chunk, 0, chunk.length)
    this.#slice.begin()
    if (!this.#scheduled) this.#next()
    this.#regulate()
  }

  get #inputBytes(): number {
    return this.#input.length + this.#waitingInput.heldBytes
  }

  #dropInput(): void {
    this.#input = NO_BYTES
    this.#waitingInput.clear()
  }

  /** Other connections are served before the next piece. */
  #schedule(): void {
    if (this.#scheduled || (this.#inputBytes === 0 && !this.#inputEnded)) return
    this.#scheduled = true
    this.#clock.soon(() => {
      this.#scheduled = false
      this.#slice.begin()
      this.#next()
      this.#regulate()
    })
  }

  /** Passes the next piece to Node, unless a complete request waits for its response. */
  #next(): void {
    if (!this.#wanted || this.#ignoring || this.destroyed || this.#response?.req.complete === true) return
    if (this.#input.length === 0) this.#input = this.#waitingInput.shift() ?? NO_BYTES
    const input = this.#input
    if (input.length > 0) {
      const end = this.#endOfPiece(input)
      this.#input = end === input.length ? NO_BYTES : input.subarray(end)
      this.#wanted = false
      this.push(input.subarray(0, end))
    } else if (this.#inputEnded) {
      this.push(null)
    }
  }

  #endOfPiece(input: Buffer): number {
    if (this.#missingBytes > 0) {
      const end = Math.min(this.#missingBytes, input.length)
      this.#missingBytes -= end
      return end
    }
    const emptyLineEnd = this.#emptyLineEnd(input)
    if (emptyLineEnd !== -1 && emptyLineEnd <= PIECE_BYTES) {
      this.#matched = 0
      this.#headBytes = 0
      return emptyLineEnd
    }
    const end = Math.min(input.length, PIECE_BYTES)
    const last =
      EMPTY_LINE.slice(0, this.#matched) + input.toString('latin1', Math.max(0, end - EMPTY_LINE.length), end)
    this.#matched = [3, 2, 1].find((length) => last.endsWith(EMPTY_LINE.slice(0, length))) ?? 0
    this.#headBytes = this.#response === null ? Math.min(this.#headBytes + end, MAX_HEAD_BYTES) : 0
    return end
  }

  /** Returns the end of the first empty line, which may have begun in the previous piece, or -1. */
  #emptyLineEnd(input: Buffer): number {
    if (this.#matched > 0) {
      const seam = EMPTY_LINE.slice(0, this.#matched) + input.toString('latin1', 0, EMPTY_LINE.length - 1)
      const at = seam.indexOf(EMPTY_LINE)
      if (at !== -1) return at + EMPTY_LINE.length - this.#matched
    }
    const at = input.indexOf(EMPTY_LINE)
    return at === -1 ? -1 : at + EMPTY_LINE.length
  }

  /** Bytes of responses that the client's socket has not accepted. */
  get outputBytes(): number {
    const { writableLength } = this.#socket
    return writableLength === 0 ? 0 : Math.max(writableLength, this.writableLength)
  }

  /** Reading pauses only while the member executes requests. */
  #regulate(): void {
    if (this.destroyed) return
    const isBusy = this.#inputBytes > MAX_WAITING_BYTES && this.outputBytes === 0
    if (isBusy || this.#held) this.#socket.pause()
    else if (this.#socket.isPaused()) this.#socket.resume()
    this.#reportMemory()
  }

  #reportMemory(): void {
    if (!this.destroyed) this.#account.update(this.#inputBytes + this.#headBytes + this.#bodyBytes, this.outputBytes)
  }
}

/** Node calls the connection a socket. */
export function connectionOf(socket: Socket): HttpConnection {
  assert(socket instanceof HttpConnection)
  return socket
}

/** The login of a connection that is not of the admin port. */
export function loginOf(socket: Socket): ClientLogin {
  const { login } = connectionOf(socket)
  assert(login !== null)
  return login
}

/**
 * Passes each connection that `accept` returns to `server` instead of the socket. `accept` returns
 * `null` for a rejected connection.
 */
export function interposeConnections(
  server: Server,
  accept: (socket: Socket) => HttpConnection | null,
  tls?: ClientTls,
): void {
  const [serve, ...others] = server.listeners('connection')
  assert(serve !== undefined && others.length === 0)
  server.removeAllListeners('connection')
  server.on(
    'connection',
    protectedBy(tls, (socket) => {
      const connection = accept(socket)
      if (connection !== null) serve.call(server, connection as unknown as Socket)
    }),
  )
  server.prependListener('request', (_request, response) => connectionOf(response.req.socket).begin(response))
}
