/**
 * Refused connections: clients over `maxClients` receive an error in their protocol, and are
 * closed.
 *
 * If a socket is closed while it has unread input, the kernel resets the connection, and the client
 * never sees the error. So the input of a refused connection is read for a moment. Only a few
 * connections are kept open for this, because each needs a file descriptor. Others are closed as
 * soon as the error is written.
 */
import type { Socket } from 'node:net'
import type { Clock } from '../lib/clock.ts'

const LINGER_MS = 1000
const MAX_LINGERING_SOCKETS = 32

export class RefusedConnections {
  readonly #clock: Clock
  readonly #error: string | Buffer
  readonly #lingering = new Set<Socket>()

  constructor(clock: Clock, error: string | Buffer) {
    this.#clock = clock
    this.#error = error
  }

  add(socket: Socket): void {
    socket.on('error', () => socket.destroy())
    socket.end(this.#error)
    if (this.#lingering.size === MAX_LINGERING_SOCKETS) {
      socket.destroySoon()
      return
    }
    this.#lingering.add(socket)
    const deadline = this.#clock.after(LINGER_MS, () => socket.destroy())
    socket.on('close', () => {
      deadline.cancel()
      this.#lingering.delete(socket)
    })
    socket.resume()
  }

  destroy(): void {
    for (const socket of this.#lingering) socket.destroy()
  }
}
