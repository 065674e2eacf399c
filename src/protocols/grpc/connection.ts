/**
 * Connections of the gRPC server, for the limits of `ClientMemory`.
 *
 * Each call reports the received part of its request and the unsent part of its response
 * (`CallMemory`), and the connection reports the sum. While a client has much unread output, its
 * further requests wait. Streams of responses do not count for this, because a client may read one
 * page and make another call before it reads the next page.
 */
import type { ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import type { Clock } from '../../lib/clock.ts'
import { ClientLogin, type ClientLoginParts } from '../connections/client-login.ts'
import type { ClientAccount, ClientMemory, MemoryClient } from '../connections/client-memory.ts'

/**
 * Memory of each DATA frame in addition to its data. grpc-js keeps a Buffer for each frame until
 * the message is complete.
 */
const FRAME_BYTES = 128

/** If a client leaves more than this unread, its requests are not executed. */
const PAUSE_BYTES = 256 * 1024

class Connection implements MemoryClient {
  readonly login: ClientLogin
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #account: ClientAccount
  #inputBytes = 0
  outputBytes = 0
  requests = 0
  /** The part of the output that belongs to calls with a single response. */
  #unaryBytes = 0
  readonly #waiting: (() => void)[] = []
  #scheduled = false

  constructor(socket: Socket, loginParts: ClientLoginParts, clientMemory: ClientMemory) {
    this.login = new ClientLogin(loginParts, 'grpc', socket)
    this.#socket = socket
    this.#clock = loginParts.clock
    this.#account = clientMemory.open(this)
    socket.once('close', () => {
      this.#waiting.length = 0
      this.#account.close()
    })
  }

  get description(): string {
    return `grpc ${nameOf(this.#socket)}`
  }

  evict(): void {
    this.#socket.destroy()
  }

  /** Calls `run` once the client has read enough of its responses. */
  execute(run: () => void): void {
    this.requests++
    if (this.#waiting.length === 0 && this.#unaryBytes < PAUSE_BYTES) {
      run()
    } else {
      this.#waiting.push(run)
      this.#schedule()
    }
  }

  change(inputDelta: number, outputDelta: number, isStream: boolean): void {
    this.#inputBytes += inputDelta
    this.outputBytes += outputDelta
    if (!isStream) this.#unaryBytes += outputDelta
    if (!this.#socket.destroyed) this.#account.update(this.#inputBytes, this.outputBytes)
    this.#schedule()
  }

  /**
   * Executes the next waiting request in a later turn of the event loop, after other clients. If
   * the client has disconnected, all its calls have ended. The unread output then shrinks with each
   * of them, but no further request may be executed.
   */
  #schedule(): void {
    if (this.#scheduled || this.#waiting.length === 0 || this.#unaryBytes >= PAUSE_BYTES) return
    this.#scheduled = true
    this.#clock.soon(() => {
      this.#scheduled = false
      if (this.#socket.destroyed) return
      if (this.#unaryBytes < PAUSE_BYTES) this.#waiting.shift()?.()
      this.#schedule()
    })
  }
}

export class Connections {
  readonly #loginParts: ClientLoginParts
  readonly #clientMemory: ClientMemory
  readonly #connections = new Map<string, Connection>()

  constructor(loginParts: ClientLoginParts, clientMemory: ClientMemory) {
    this.#loginParts = loginParts
    this.#clientMemory = clientMemory
  }

  /** Size of the responses that clients have not read. O(connections). */
  get outputBytes(): number {
    let sum = 0
    for (const { outputBytes } of this.#connections.values()) sum += outputBytes
    return sum
  }

  add(socket: Socket): void {
    const name = nameOf(socket)
    this.#connections.set(name, new Connection(socket, this.#loginParts, this.#clientMemory))
    socket.once('close', () => this.#connections.delete(name))
  }

  /** Returns `null` if the connection has closed. */
  loginOf(peer: string): ClientLogin | null {
    return this.#connections.get(peer)?.login ?? null
  }

  /** Called when a call has begun. `peer` is the client's address in the format of grpc-js. */
  begin(stream: ServerHttp2Stream, peer: string, isStream: boolean): CallMemory {
    return new CallMemory(stream, this.#connections.get(peer) ?? null, isStream)
  }
}

/** The memory of one call. */
export class CallMemory {
  readonly #stream: ServerHttp2Stream
  readonly #connection: Connection | null
  readonly #isStream: boolean
  #inputBytes = 0
  #outputBytes = 0

  /** `connection` is `null` if it has closed. `isStream`: the response is a stream. */
  constructor(stream: ServerHttp2Stream, connection: Connection | null, isStream: boolean) {
    this.#stream = stream
    this.#connection = connection
    this.#isStream = isStream
    stream.on('data', (frame: Buffer) => this.#report(this.#inputBytes + frame.length + FRAME_BYTES, this.#outputBytes))
    stream.once('close', () => this.#report(0, 0))
  }

  /** Calls `run` when the request may be executed, or never if the call ends first. */
  execute(run: () => void): void {
    const runOpen = (): void => {
      if (!this.#stream.closed) run()
    }
    if (this.#connection === null) runOpen()
    else this.#connection.execute(runOpen)
  }

  /** The request, or its last message, is no longer needed. */
  releaseInput(): void {
    this.#report(0, this.#outputBytes)
  }

  /** Must be called when a part of the response was written, and when it was sent. */
  reportOutput(): void {
    this.#report(this.#inputBytes, this.#stream.closed ? 0 : this.#stream.writableLength)
  }

  #report(inputBytes: number, outputBytes: number): void {
    const inputDelta = inputBytes - this.#inputBytes
    const outputDelta = outputBytes - this.#outputBytes
    this.#inputBytes = inputBytes
    this.#outputBytes = outputBytes
    if (inputDelta !== 0 || outputDelta !== 0) this.#connection?.change(inputDelta, outputDelta, this.#isStream)
  }
}

/** The format of `getPeer()` in grpc-js. */
function nameOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`
}
