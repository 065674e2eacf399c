/**
 * Exchanges over TCP: one short connection for one message and its response.
 *
 *     message   length u32 | bytes, at most 4 MiB
 *
 * The length is checked when it arrives, and memory is allocated as bytes arrive. Anybody can
 * connect, so the number, the duration and the received bytes of incoming connections are limited
 * (untrusted-connections.ts). The sender's address that the handler gets has an ephemeral port, so
 * it does not identify a member.
 */

import { once } from 'node:events'
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import { formatAddress, parseAddress } from '../lib/address.ts'
import { ByteWriter } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'
import type { Done } from '../model/errors.ts'
import { type Address, type ExchangeTransport, RefusedError } from './transport.ts'
import { UntrustedConnections } from './untrusted-connections.ts'

export interface TcpOptions {
  /** The local address to listen at. `0.0.0.0` or `::` for all. */
  readonly host: string
  /** The port to listen at. 0 selects a free one, which `address()` returns. */
  readonly port: number
  readonly clock: Clock
  /** Maximum duration of an incoming connection, in ms. Default: 10,000. */
  readonly inboundTimeoutMs?: number
}

type Handler = (message: Buffer, from: Address, respond: (response: Buffer) => void) => void

const MAX_MESSAGE_BYTES = 4 * 1024 * 1024
const LENGTH_BYTES = 4
const DEFAULT_INBOUND_TIMEOUT_MS = 10_000
const MAX_INBOUND_CONNECTIONS = 64
/** Limit for the bytes of all incoming messages that are incomplete or not yet answered. */
const MAX_INBOUND_BYTES = 16 * 1024 * 1024

export class TcpExchanges implements ExchangeTransport {
  readonly #options: TcpOptions
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #inbound: UntrustedConnections
  #handle: Handler | null = null
  #closed = false

  constructor(options: TcpOptions) {
    this.#options = options
    this.#server = createServer({ noDelay: true }, (socket) => this.#accept(socket))
    this.#inbound = new UntrustedConnections(options.clock, {
      maxConnections: MAX_INBOUND_CONNECTIONS,
      maxBytes: MAX_INBOUND_BYTES,
      maxBytesEach: LENGTH_BYTES + MAX_MESSAGE_BYTES,
      timeoutMs: options.inboundTimeoutMs ?? DEFAULT_INBOUND_TIMEOUT_MS,
    })
  }

  /** Starts to listen. Rejects if the address cannot be bound. */
  async listen(): Promise<void> {
    this.#server.listen({ host: this.#options.host, port: this.#options.port })
    await once(this.#server, 'listening')
    // Errors in accepting a connection, such as too many open files, are ignored. The connecting
    // member sees its exchange fail.
    this.#server.on('error', () => {})
  }

  /** The address of the server. Valid after `listen`. */
  address(): Address {
    const bound = this.#server.address()
    if (bound === null || typeof bound === 'string') throw new Error('not listening')
    return formatAddress(bound.address, bound.port)
  }

  exchange(to: Address, message: Buffer, timeoutMs: number, done: Done<Buffer, Error>): void {
    const target = parseAddress(to)
    if (target === null || message.length > MAX_MESSAGE_BYTES || this.#closed) {
      const error =
        target === null
          ? new Error(`${to} is not a valid address`)
          : new RangeError(`a message of ${message.length} bytes`)
      this.#options.clock.soon(() => {
        if (!this.#closed) done(error, null)
      })
      return
    }
    const socket = this.#keep(createConnection({ host: target.host, port: target.port, noDelay: true }))
    let ended = false
    const finish: Done<Buffer, Error> = (...result) => {
      if (ended) return
      ended = true
      timer.cancel()
      socket.destroy()
      if (!this.#closed) done(...result)
    }
    const timer = this.#options.clock.after(timeoutMs, () =>
      finish(new Error(`no response within ${timeoutMs} ms`), null),
    )
    socket.on('error', (error: NodeJS.ErrnoException) =>
      finish(error.code === 'ECONNREFUSED' ? new RefusedError(error.message) : error, null),
    )
    socket.on('close', () => finish(new Error('the connection ended without a response'), null))
    readMessage(socket, finish)
    writeMessage(socket, message)
  }

  onExchange(handle: Handler): void {
    this.#handle = handle
  }

  /** Closes all connections. Current exchanges end without a callback. May be called twice. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    for (const socket of this.#sockets) socket.destroy()
    if (this.#server.listening) await new Promise<void>((resolve) => this.#server.close(() => resolve()))
  }

  #accept(socket: Socket): void {
    this.#keep(socket)
    this.#inbound.add(socket)
    socket.on('error', () => {})
    socket.on('data', () => this.#inbound.check())
    const from = formatAddress(socket.remoteAddress ?? '', socket.remotePort ?? 0)
    readMessage(socket, (error, message) => {
      if (error !== null || this.#closed) {
        socket.destroy()
        return
      }
      let responded = false
      this.#handle?.(message, from, (response) => {
        if (responded || socket.destroyed) return
        responded = true
        if (response.length > MAX_MESSAGE_BYTES) {
          socket.destroy()
          return
        }
        writeMessage(socket, response)
        socket.end()
      })
    })
  }

  #keep(socket: Socket): Socket {
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    return socket
  }
}

/**
 * Calls `done` once: with the message, or with an error if its length exceeds the limit. Does not
 * call it if the connection ends early.
 */
function readMessage(socket: Socket, done: Done<Buffer, Error>): void {
  const received = new ByteWriter()
  let expected = Number.POSITIVE_INFINITY
  const receive = (chunk: Buffer): void => {
    received.raw(chunk)
    if (received.length < LENGTH_BYTES) return
    if (expected === Number.POSITIVE_INFINITY) {
      const length = received.toBuffer().readUInt32BE(0)
      if (length > MAX_MESSAGE_BYTES) {
        stop()
        done(new RangeError(`a message of ${length} bytes was announced`), null)
        return
      }
      expected = LENGTH_BYTES + length
    }
    if (received.length < expected) return
    stop()
    done(null, received.toBuffer().subarray(LENGTH_BYTES, expected))
  }
  const stop = (): void => {
    socket.off('data', receive)
    // Further data is read and dropped, so that the end of the connection is noticed.
    socket.resume()
  }
  socket.on('data', receive)
}

function writeMessage(socket: Socket, message: Buffer): void {
  const length = Buffer.allocUnsafe(LENGTH_BYTES)
  length.writeUInt32BE(message.length)
  socket.cork()
  socket.write(length)
  socket.write(message)
  socket.uncork()
}
