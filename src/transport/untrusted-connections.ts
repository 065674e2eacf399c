/**
 * Untrusted connections: incoming connections to the ports for members, until the other side has
 * identified itself. Their number, duration and received bytes are limited. When a limit is
 * exceeded, the oldest connections are closed. A real member identifies itself at once, so an
 * attacker cannot lock it out with idle connections.
 */
import type { Socket } from 'node:net'
import type { Clock, Timer } from '../lib/clock.ts'

export interface UntrustedLimits {
  readonly maxConnections: number
  /** Limits for the received bytes of all connections together, and of each one. */
  readonly maxBytes: number
  readonly maxBytesEach: number
  readonly timeoutMs: number
}

export class UntrustedConnections {
  readonly #clock: Clock
  readonly #limits: UntrustedLimits
  /** The untrusted connections with their timeouts, oldest first. */
  readonly #open = new Map<Socket, Timer>()

  constructor(clock: Clock, limits: UntrustedLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  add(socket: Socket): void {
    const close = (): void => this.#close(socket)
    this.#open.set(socket, this.#clock.after(this.#limits.timeoutMs, close))
    socket.on('close', () => this.trust(socket))
    this.check()
  }

  has(socket: Socket): boolean {
    return this.#open.has(socket)
  }

  /** Exempts a connection from the limits, because its peer has identified itself. */
  trust(socket: Socket): void {
    this.#open.get(socket)?.cancel()
    this.#open.delete(socket)
  }

  /**
   * Closes the connections that exceed a limit. Must be called whenever a connection has received
   * data.
   */
  check(): void {
    const { maxConnections, maxBytes, maxBytesEach } = this.#limits
    let bytes = 0
    for (const socket of this.#open.keys()) {
      if (socket.bytesRead > maxBytesEach) this.#close(socket)
      else bytes += socket.bytesRead
    }
    for (const socket of this.#open.keys()) {
      if (this.#open.size <= maxConnections && bytes <= maxBytes) return
      bytes -= socket.bytesRead
      this.#close(socket)
    }
  }

  #close(socket: Socket): void {
    this.trust(socket)
    socket.destroy()
  }
}
