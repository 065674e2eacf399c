/**
 * TLS for the clients of one port.
 *
 * `ClientTls` sits between the listener of a protocol server and its connection handlers, which do
 * not know whether a connection is encrypted. One port can serve clients with and without TLS,
 * because TLS begins with the byte 0x16, and no protocol of this member does. So clients can change
 * to TLS one after the other.
 *
 * A handshake takes some milliseconds. After a restart, thousands of clients connect at once, so
 * each turn of the event loop begins only a few handshakes, and other clients are served in
 * between.
 */
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { createServer, type Server, TLSSocket } from 'node:tls'
import type { Certificate } from '../lib/certificate.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { resetOnClose } from './socket-buffers.ts'

/** Receives a new connection. */
export type Accept = (socket: Socket) => void

export interface ClientTlsOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly certificate: Certificate
  /** Whether clients without TLS are served too. */
  readonly allowsPlain: boolean
  /**
   * Whether clients may, or must, present a certificate that one of the configured CAs has signed.
   */
  readonly clientCertificates: 'none' | 'optional' | 'require'
  /** The protocol to offer in ALPN negotiation: `h2` for gRPC. */
  readonly protocol: 'h2' | 'http/1.1' | undefined
  /**
   * Limit for open connections, including those that have not finished the TLS handshake. Further
   * connections are closed.
   */
  readonly maxConnections: number
}

/**
 * Time limit for a new connection to send its first byte. The rest of the TLS handshake then gets
 * the same time again.
 */
const HANDSHAKE_MS = 30_000
const HANDSHAKES_PER_TURN = 5
const HANDSHAKE_RECORD = 0x16
const PIECE_BYTES = 64 * 1024
/** The encoding that streams give to a Buffer. */
const RAW = 'buffer' as BufferEncoding

export class ClientTls {
  readonly #options: ClientTlsOptions
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  /**
   * The sockets whose client has begun a TLS handshake that this server has not yet answered, in
   * the order of their arrival.
   */
  readonly #waiting: Socket[] = []
  #accept: Accept = () => {}
  /** The number of open connections without TLS. */
  plainConnections = 0
  plainConnectionsTotal = 0

  constructor(options: ClientTlsOptions) {
    const { certificate, clientCertificates, protocol, logger } = options
    this.#options = options
    this.#server = createServer({
      ...contextOf(certificate),
      handshakeTimeout: HANDSHAKE_MS,
      requestCert: clientCertificates !== 'none',
      rejectUnauthorized: clientCertificates === 'require',
      ...(protocol === undefined ? {} : { ALPNProtocols: [protocol] }),
    })
    this.#server.on('secureConnection', (socket) => {
      const { authorizationError } = socket
      // If certificates are optional, a client may have none, but must not have an invalid one.
      if (clientCertificates === 'optional' && !socket.authorized && socket.getPeerX509Certificate() !== undefined) {
        logger.debug({ client: socket.remoteAddress, error: String(authorizationError) }, 'client certificate refused')
        socket.destroy()
        return
      }
      // Node.js cannot reset a TLS socket. Where `resetOnClose` cannot either, the client can still
      // tell that a response was aborted, because it gets no TLS `close_notify`.
      socket.resetAndDestroy = () => resetOnClose(socket).destroy()
      writeInPieces(socket)
      this.#accept(socket)
    })
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      logger.debug({ client: socket.remoteAddress, error: error.code ?? error.message }, 'TLS handshake failed')
      socket.destroy()
    })
  }

  /**
   * Returns the handler for new TCP sockets. The handler calls `accept` after the TLS handshake, or
   * without a handshake for a client that does not use TLS.
   */
  protect(accept: Accept): Accept {
    this.#accept = accept
    return (socket) => this.#identify(socket)
  }

  /** Uses another certificate for new connections. */
  replace(certificate: Certificate): void {
    this.#server.setSecureContext(contextOf(certificate))
  }

  /** Closes all connections, also those without a complete handshake. */
  destroy(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Waits for the first byte of a connection, which tells whether the client uses TLS. */
  #identify(socket: Socket): void {
    const { clock, allowsPlain, maxConnections } = this.#options
    if (this.#sockets.size >= maxConnections) {
      socket.destroy()
      return
    }
    this.#sockets.add(socket)
    socket.on('error', () => socket.destroy())
    const timer = clock.after(HANDSHAKE_MS, () => {
      socket.off('readable', begin)
      // A TLS client begins its handshake right after connecting. So a client that has sent nothing
      // for this long is an idle client without TLS.
      if (allowsPlain) this.#acceptPlain(socket)
      else socket.destroy()
    })
    const begin = (): void => {
      timer.cancel()
      const first: Buffer | null = socket.read(1)
      if (first === null) {
        socket.destroy()
        return
      }
      socket.unshift(first)
      if (allowsPlain && first[0] !== HANDSHAKE_RECORD) this.#acceptPlain(socket)
      else if (this.#waiting.push(socket) === 1) clock.soon(this.#startHandshakes)
    }
    socket.once('readable', begin)
    socket.once('close', () => {
      timer.cancel()
      this.#sockets.delete(socket)
    })
  }

  readonly #startHandshakes = (): void => {
    for (const socket of this.#waiting.splice(0, HANDSHAKES_PER_TURN)) {
      if (!socket.destroyed) this.#server.emit('connection', socket)
    }
    if (this.#waiting.length > 0) this.#options.clock.soon(this.#startHandshakes)
  }

  #acceptPlain(socket: Socket): void {
    this.plainConnections++
    this.plainConnectionsTotal++
    socket.once('close', () => this.plainConnections--)
    this.#accept(socket)
  }
}

/** Returns the common name in the verified certificate of a client, or an empty string. */
export function certificateName(socket: Socket): string {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return ''
  // The peer certificate may be missing if the TLS session was resumed.
  const name = socket.getPeerCertificate()?.subject?.CN
  return typeof name === 'string' ? name : ''
}

/** Returns the handler for the new sockets of a port. Without TLS, that is `accept` itself. */
export function protectedBy(tls: ClientTls | undefined, accept: Accept): Accept {
  return tls === undefined ? accept : tls.protect(accept)
}

/**
 * Splits the large writes of a TLS socket, or of an HTTP/2 stream on one. Node.js would encrypt a
 * whole write into one buffer, and keep that buffer until the connection closes.
 */
export function writeInPieces(socket: Writable): void {
  const { _write: write, _writev: writev } = socket
  socket._write = (chunk: Buffer | string, encoding, done) => {
    if (chunk.length <= PIECE_BYTES) return write.call(socket, chunk, encoding, done)
    const bytes = bytesOf({ chunk, encoding })
    write.call(socket, bytes.subarray(0, PIECE_BYTES), RAW, (error) => {
      if (error) done(error)
      else socket._write(bytes.subarray(PIECE_BYTES), RAW, done)
    })
  }
  socket._writev = (chunks, done) => {
    if (chunks.reduce((sum, { chunk }) => sum + chunk.length, 0) <= PIECE_BYTES) writev?.call(socket, chunks, done)
    else socket._write(Buffer.concat(chunks.map(bytesOf)), RAW, done)
  }
}

function bytesOf({ chunk, encoding }: { chunk: Buffer | string; encoding: BufferEncoding }): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
}

function contextOf({ cert, key, ca }: Certificate): {
  cert: string
  key: string
  ca: string | undefined
  minVersion: 'TLSv1.2'
} {
  return { cert, key, ca, minVersion: 'TLSv1.2' }
}
