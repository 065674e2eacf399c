/**
 * Connection: one socket with many requests in flight. Replies arrive in the order of the requests,
 * so requests wait in a queue, and each reply belongs to the oldest request in the queue. A
 * cancelled request stays in the queue until its reply has arrived and is dropped.
 *
 * All requests of one turn of the event loop are sent in one write. A connection is not checked
 * before use. When the connection is lost, it hands all unanswered requests to its
 * `ConnectionOwner`. Each request knows whether it may have arrived. A retired connection
 * receives no new requests, and closes after the last reply.
 */
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { Address } from './address.ts'
import type { Timer } from './clock.ts'
import { ConnectionLostError, ProtocolError, ServerError, ValueTooLargeError } from './errors.ts'
import { parseInfo } from './info.ts'
import type { Settings, TlsOptions } from './options.ts'
import { arrayOf, bytesOf } from './reply-shape.ts'
import { Request } from './request.ts'
import { encodeCommands, type Reply, ReplyDecoder } from './resp.ts'

/**
 * Receives the events of a connection. The methods are called by the event loop, never within
 * `send`.
 */
export interface ConnectionOwner {
  /**
   * Called when all replies to a request have arrived. The owner completes the request or retries
   * it.
   */
  answered(connection: Connection, request: Request): void
  /**
   * Called repeatedly while requests wait for replies and no bytes arrive. `silentMs` is how long
   * the connection has been silent.
   */
  silent(connection: Connection, silentMs: number): void
  /**
   * Called on a connection with CLIENT TRACKING when keys have changed. `null` means that any key
   * may have changed.
   */
  invalidated?(keys: readonly Buffer[] | null): void
  /** Called when the server is about to stop, so requests must use another connection. */
  leaving(connection: Connection): void
  /**
   * Called once, when the connection has closed. `unanswered` lists the requests that got no reply,
   * in the order in which they were sent. Cancelled requests are left out.
   */
  lost(connection: Connection, error: Error, unanswered: readonly Request[]): void
}

/** The command that asks the server to announce its shutdown with the push message `MOVING`. */
const NOTIFY_STOP = ['CLIENT', 'MAINT_NOTIFICATIONS', 'ON', 'moving-endpoint-type', 'none']
/**
 * The kernel sends a TCP keep-alive probe when the connection has been idle for this long. Requests
 * do not depend on the probe, because they have their own timeouts.
 */
const KEEP_ALIVE_MS = 10_000
/** How often the connection checks for progress while requests wait for replies. */
const WATCH_MS = 250
/**
 * The client periodically checks whether a connection with unanswered requests has received bytes.
 * The connection counts as silent after this many checks in a row have found none. One check is not
 * enough, because the client process may have been too busy to read the socket.
 */
const SILENT_CHECKS = 2

export class Connection {
  readonly address: Address
  /**
   * The `run_id` from INFO, which identifies the server's process. Empty if the server reports
   * none.
   */
  runId = ''
  /**
   * The server's option `maxStaleMs`: how old the data of a read may be, in ms, if the connection
   * sets no limit of its own.
   */
  defaultStaleMs = 0
  readonly #settings: Settings
  readonly #owner: ConnectionOwner
  readonly #socket: Socket
  readonly #decoder = new ReplyDecoder(
    (reply) => this.#answer(reply),
    undefined,
    (message) => this.#handlePush(message),
  )
  readonly #unanswered: Request[] = []
  /** The server's size limit for one argument of a command, in bytes. */
  #maxValueBytes = Number.POSITIVE_INFINITY
  #state: 'greeting' | 'open' | 'retired' | 'closed' = 'greeting'
  /** The requests for the next write, which begins when the previous one has ended. */
  readonly #unwritten: Request[] = []
  #isWriting = false
  #watch: Timer | null = null
  #received = false
  #silentChecks = 0

  constructor(address: Address, settings: Settings, owner: ConnectionOwner) {
    this.address = address
    this.#settings = settings
    this.#owner = owner
    const socket = open(address, settings.tls)
    this.#socket = socket
    // Unreference the socket, so that an idle connection does not keep the process from exiting.
    // While a call is in progress, its timeout timer keeps the process alive.
    socket.unref()
    socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    socket.on('end', () => this.destroy(new ConnectionLostError(address.text, 'was closed by the server')))
    socket.on('error', (error) => this.destroy(new ConnectionLostError(address.text, `broke: ${error.message}`, error)))
    socket.on('close', () => this.destroy(new ConnectionLostError(address.text, 'was closed')))
  }

  get greeted(): boolean {
    return this.#state !== 'greeting'
  }

  /** True if requests are waiting for replies and the server has sent nothing for too long. */
  get silent(): boolean {
    return this.#silentChecks >= SILENT_CHECKS
  }

  /**
   * Performs the handshake: logs in, applies the client's settings and reads the server's INFO.
   * `runId` is the `run_id` that the server must report, or `null` to accept any member. Reads on
   * the connection are answered by the primary, unless `acceptsReplicas` is true.
   *
   * Rejects with `ServerError` if the server refuses, and with other errors if there is no response
   * within `connectTimeoutMs`. The connection is then closed, and its `ConnectionOwner` is not
   * notified.
   */
  async greet(runId: string | null, acceptsReplicas: boolean = false): Promise<void> {
    const { auth, ack, maxStaleMs, database } = this.#settings
    const demands: string[][] = []
    if (auth !== null)
      demands.push(auth.username === undefined ? ['AUTH', auth.password] : ['AUTH', auth.username, auth.password])
    if (ack !== null) demands.push(['CLIENT', 'ACK', ack])
    if (acceptsReplicas && maxStaleMs !== null) demands.push(['CLIENT', 'MAXSTALE', String(maxStaleMs)])
    if (database > 0) demands.push(['SELECT', String(database)])
    const commands = [...demands, ['INFO', 'server'], ['CONFIG', 'GET', 'proto-max-bulk-len'], NOTIFY_STOP]
    try {
      const replies = await this.ask(commands)
      for (const reply of replies.slice(0, demands.length)) if (reply instanceof ServerError) throw reply
      const [info, limit] = replies.slice(demands.length)
      const server = Buffer.isBuffer(info) ? parseInfo(info.toString())['server'] : undefined
      this.runId = server?.['run_id'] ?? ''
      if (Array.isArray(limit) && limit.length === 2) this.#maxValueBytes = Number(limit[1])
      if (runId !== null && this.runId !== runId)
        throw new ConnectionLostError(this.address.text, 'belongs to another process')
      if (runId === null && server !== undefined) this.#refuseCluster(server)
      this.defaultStaleMs = Number(server?.['max_stale_ms'] ?? 0)
      if (this.defaultStaleMs > 0 && !acceptsReplicas && this.#state !== 'closed') {
        const [reply] = await this.ask([['READWRITE']])
        if (reply instanceof ServerError && maxStaleMs === 0) throw reply
      }
      if (this.#state === 'closed') throw new ConnectionLostError(this.address.text, 'was closed by the server')
      this.#state = 'open'
    } catch (error) {
      this.destroy(error as Error)
      throw error
    }
  }

  /**
   * Sends read commands that the client library needs for itself, such as those of the handshake.
   * These commands do not keep the process running, and they fail after `connectTimeoutMs`.
   */
  ask(commands: readonly string[][]): Promise<Reply[]> {
    const { clock, connectTimeoutMs } = this.#settings
    const request = new Request({
      payload: encodeCommands(commands),
      replies: commands.length,
      effect: 'read',
      clock,
      timeoutMs: connectTimeoutMs,
      background: true,
    })
    this.send(request)
    return request.promise
  }

  /**
   * Throws if the server is a node in Redis Cluster mode, because such a node serves only some
   * keys. Valkey reports the mode in the INFO field `server_mode` instead of `redis_mode`.
   */
  #refuseCluster(server: Readonly<Record<string, string>>): void {
    if ((server['redis_mode'] ?? server['server_mode']) !== 'cluster') return
    const { text } = this.address
    if ('jackdaw_version' in server)
      throw new ServerError(`MOVED ${text} is the Redis Cluster port; this client needs the plain one, 6379 by default`)
    if (!this.#settings.clusterNode)
      throw new ServerError(`CLUSTER ${text} is a Redis or Valkey cluster node, which only \`jackdaw export\` supports`)
  }

  send(request: Request): void {
    const { longestBytes } = request.payload
    if (longestBytes > this.#maxValueBytes) {
      request.fail(new ValueTooLargeError(longestBytes, this.#maxValueBytes))
      return
    }
    if (request.impatient && this.silent) {
      request.fail(this.#silence())
      return
    }
    this.#unanswered.push(request)
    request.sent()
    this.#unwritten.push(request)
    if (!this.#isWriting) process.nextTick(() => this.#write())
    this.#isWriting = true
    if (this.#watch === null) {
      this.#received = true
      this.#checkReplies()
    }
  }

  /** Stops accepting new requests, and closes the connection after the last outstanding reply. */
  retire(): void {
    if (this.#state === 'open') this.#state = 'retired'
    this.#closeIfDone()
  }

  destroy(error: Error): void {
    if (this.#state === 'closed') return
    const { greeted } = this
    this.#state = 'closed'
    this.#watch?.cancel()
    this.#socket.destroy()
    const unanswered = this.#unanswered.splice(0)
    for (const request of unanswered) request.interrupted()
    const waiting = unanswered.filter((request) => !request.settled)
    if (greeted) this.#owner.lost(this, error, waiting)
    else for (const request of waiting) request.fail(error)
  }

  /**
   * Sends the waiting requests with one system call. If that fails, Node.js does not say how much
   * was sent. So only the last command has certainly not arrived.
   */
  #write(): void {
    const requests = this.#unwritten.splice(0)
    const last = requests.pop()
    this.#isWriting = last !== undefined
    if (last === undefined || this.#state === 'closed') return
    this.#socket.cork()
    for (const request of requests) {
      request.flushed()
      this.#socket.write(request.payload.bytes)
    }
    if (last.hasSeveralCommands) last.flushed()
    this.#socket.write(last.payload.bytes, (error) => {
      if (error) return
      last.flushed()
      process.nextTick(() => this.#write())
    })
    this.#socket.uncork()
  }

  #receive(chunk: Buffer): void {
    this.#received = true
    this.#silentChecks = 0
    try {
      this.#decoder.push(chunk)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      // The reply that cannot be parsed belongs to the oldest unanswered request. Fail that
      // request, because a retry would get the same reply.
      this.#unanswered[0]?.fail(error)
      this.destroy(error)
      return
    }
    this.#closeIfDone()
  }

  #answer(reply: Reply): void {
    const request = this.#unanswered[0]
    // In protected mode, the server sends this error before any command and closes the connection.
    if (reply instanceof ServerError && reply.replyCode === 'DENIED') {
      this.destroy(reply)
      return
    }
    if (request === undefined) throw new ProtocolError('the server sent an unexpected reply')
    if (!request.take(reply)) return
    this.#unanswered.shift()
    if (request.settled) return
    if (this.#state === 'greeting') request.succeed()
    else this.#owner.answered(this, request)
  }

  /**
   * Handles two push messages: `invalidate` (keys have changed) and `MOVING` (the member is
   * stopping). `MOVING` states in how many seconds the server will close the connection. The client
   * waits for half of that time before it reconnects, because by then the Kubernetes Service no
   * longer routes new connections to the stopping member.
   */
  #handlePush([kind, keys, seconds]: readonly Reply[]): void {
    if (String(kind) === 'MOVING') this.#settings.clock.after(Number(seconds) * 500, () => this.#owner.leaving(this))
    else if (String(kind) === 'invalidate') this.#owner.invalidated?.(keys === null ? null : arrayOf(keys).map(bytesOf))
  }

  #closeIfDone(): void {
    if (this.#state === 'retired' && this.#unanswered.every((request) => request.settled)) {
      this.destroy(new ConnectionLostError(this.address.text, 'was retired'))
    }
  }

  #checkReplies(): void {
    this.#watch = this.#settings.clock.after(WATCH_MS, () => {
      this.#watch = null
      this.#closeIfDone()
      if (this.#state === 'closed' || this.#unanswered.length === 0) return
      this.#silentChecks = this.#received ? 0 : this.#silentChecks + 1
      this.#received = false
      this.#checkReplies()
      if (!this.silent || !this.greeted) return
      for (const request of this.#unanswered) if (request.impatient) request.fail(this.#silence())
      this.#owner.silent(this, this.#silentChecks * WATCH_MS)
    })
  }

  #silence(): Error {
    return new ConnectionLostError(this.address.text, 'received no replies')
  }
}

function open({ host, port }: Address, tls: TlsOptions | null): Socket {
  const target = { host, port, noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS }
  if (tls === null) return connect(target)
  // TLS does not allow an IP address as the server name (SNI), so send none for such a host.
  // Node.js then checks the certificate against `host`.
  return connectTls({ ...target, ...(isIP(host) === 0 ? { servername: host } : {}), ...tls })
}
