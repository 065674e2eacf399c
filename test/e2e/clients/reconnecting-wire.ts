/**
 * A connection that reconnects like a client library. If the server closed it while it was idle,
 * the next request opens a new one. If the close crosses a request, so that no byte of a response
 * arrived, the request is repeated once. All other cases are errors.
 */
import { connect, type Socket } from 'node:net'

export interface WireOptions {
  readonly host: string
  readonly port: number
  /** Whether the bytes are a complete response. */
  complete(bytes: Buffer): boolean
  /** For pipelines: whether a close after this part of the response counts as one before it. */
  mayCloseAfter?(bytes: Buffer): boolean
}

const CONNECT_MS = 1_000
const ANSWER_MS = 3_000

class ClosedBeforeAnswer extends Error {}

export class ReconnectingWire {
  readonly #options: WireOptions
  #socket: Socket | null = null
  #received: Buffer = Buffer.alloc(0)
  #waiting: { resolve: (answer: Buffer) => void; reject: (error: Error) => void } | null = null
  /** Number of connections, including the first one. */
  connections = 0
  /** Number of repeated requests. */
  repeats = 0

  constructor(options: WireOptions) {
    this.#options = options
  }

  /** One request at a time. */
  async ask(request: Buffer): Promise<Buffer> {
    try {
      return await this.#attempt(request)
    } catch (error) {
      if (!(error instanceof ClosedBeforeAnswer)) throw error
      this.repeats++
      return await this.#attempt(request)
    }
  }

  close(): void {
    this.#socket?.destroy()
    this.#socket = null
  }

  async #attempt(request: Buffer): Promise<Buffer> {
    const socket = this.#socket ?? (await this.#connect())
    const answered = new Promise<Buffer>((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
    // A connection is not used again after a timeout, because a late response would be taken for
    // the next one.
    const late = setTimeout(() => this.#lose(socket, new Error(`no answer within ${ANSWER_MS} ms`)), ANSWER_MS)
    socket.write(request)
    try {
      return await answered
    } finally {
      clearTimeout(late)
    }
  }

  #connect(): Promise<Socket> {
    const { host, port } = this.#options
    return new Promise((resolve, reject) => {
      const socket = connect({ host, port, noDelay: true })
      const late = setTimeout(
        () => socket.destroy(new Error(`no connection to ${host}:${port} within ${CONNECT_MS} ms`)),
        CONNECT_MS,
      )
      socket.once('error', reject)
      socket.on('close', () => clearTimeout(late))
      socket.once('connect', () => {
        clearTimeout(late)
        socket.off('error', reject)
        socket.on('data', (bytes: Buffer) => this.#take(socket, bytes))
        socket.on('error', () => this.#ended(socket))
        socket.on('end', () => this.#ended(socket))
        socket.on('close', () => this.#ended(socket))
        this.#socket = socket
        this.#received = Buffer.alloc(0)
        this.connections++
        resolve(socket)
      })
    })
  }

  #take(socket: Socket, bytes: Buffer): void {
    if (socket !== this.#socket) return
    this.#received = this.#received.length === 0 ? bytes : Buffer.concat([this.#received, bytes])
    if (this.#waiting === null) {
      this.#lose(socket, new Error('bytes that nobody asked for'))
      return
    }
    if (!this.#options.complete(this.#received)) return
    const { resolve } = this.#waiting
    const answer = this.#received
    this.#waiting = null
    this.#received = Buffer.alloc(0)
    resolve(answer)
  }

  #ended(socket: Socket): void {
    const broken = this.#received.length > 0 && !this.#options.mayCloseAfter?.(this.#received)
    this.#lose(
      socket,
      broken
        ? new Error('closed in the middle of an answer')
        : new ClosedBeforeAnswer('closed before an answer, twice'),
    )
  }

  #lose(socket: Socket, error: Error): void {
    if (socket !== this.#socket) return
    this.#socket = null
    socket.destroy()
    this.#waiting?.reject(error)
    this.#waiting = null
  }
}
