/**
 * Listener: wraps each connection of the HTTP server in an `HttpConnection`, and rejects
 * connections over `maxClients` with a 503 response.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { CacheError } from '../../model/errors.ts'
import { ClientLogin, type ClientLoginParts } from '../connections/client-login.ts'
import type { ClientMemory } from '../connections/client-memory.ts'
import type { ClientTls } from '../connections/client-tls.ts'
import { RefusedConnections } from '../connections/refused-connections.ts'
import { HttpConnection, interposeConnections } from './connection.ts'
import { errorResponse } from './error-response.ts'
import type { ExchangeContext } from './exchange.ts'

export interface ListenerOptions {
  readonly context: ExchangeContext
  readonly loginParts: ClientLoginParts
  readonly clientMemory: ClientMemory
  readonly tls: ClientTls | undefined
  readonly maxClients: number
}

export class Listener {
  readonly #options: ListenerOptions
  readonly #refused: RefusedConnections
  readonly #connections = new Set<HttpConnection>()

  constructor(options: ListenerOptions) {
    this.#options = options
    const error = new CacheError('TOO_MANY_CLIENTS', `maxClients (${options.maxClients}) connections are open`)
    this.#refused = new RefusedConnections(options.context.clock, errorResponse(error))
  }

  /** Handles all new connections of `server`. */
  attach(server: Server): void {
    interposeConnections(server, (socket) => this.#accept(socket), this.#options.tls)
  }

  /** Size of the responses that clients have not read. O(connections). */
  get outputBytes(): number {
    let sum = 0
    for (const { outputBytes } of this.#connections) sum += outputBytes
    return sum
  }

  #accept(socket: Socket): HttpConnection | null {
    const { context, loginParts, clientMemory, maxClients } = this.#options
    const { counters, clock } = context
    if (counters.connections >= maxClients) {
      counters.refusedConnectionsTotal++
      this.#refused.add(socket)
      return null
    }
    counters.connections++
    const connection = new HttpConnection(socket, clock, clientMemory)
    connection.login = new ClientLogin(loginParts, 'http', socket)
    this.#connections.add(connection)
    socket.once('close', () => {
      counters.connections--
      this.#connections.delete(connection)
    })
    return connection
  }
}
