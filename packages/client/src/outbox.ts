/**
 * Outbox: a queue of requests with one connection, which is replaced when it is lost. The server
 * executes the requests in the order of the calls. The client has several outboxes, so that a slow
 * reply in one outbox does not delay the others.
 *
 * Requests wait while the outbox connects. If no address is reachable for `PATIENCE_MS`, the outbox
 * counts as down, and its requests fail immediately. While the outbox is down, one request every
 * `PAUSE_MS` triggers a new attempt to connect. That attempt can take seconds if addresses do not
 * respond, and only the request that triggered it waits for longer than `PATIENCE_MS`.
 */
import type { Backoff } from './backoff.ts'
import type { Connection } from './connection.ts'
import { UnreachableError } from './errors.ts'
import type { Settings } from './options.ts'
import type { Request } from './request.ts'
import type { Member } from './slot-map.ts'

/**
 * How long an outbox (a request queue with its own connection) keeps trying to connect before it
 * fails its requests. The time is long enough for a Kubernetes Service to stop routing connections
 * to a crashed member.
 */
const PATIENCE_MS = 250
const PAUSE_MS = 1000

export class Outbox {
  /**
   * The member that serves the keys of this outbox's requests, or `null` if the outbox takes
   * requests for any key.
   */
  readonly member: Member | null
  /** The current connection, or `null` while the outbox has none. */
  connection: Connection | null = null
  /**
   * True if the router may send requests through this outbox: the outbox has connected, and the
   * client has seen no sign that the keys of the outbox's member have moved elsewhere.
   */
  usable = false
  readonly #settings: Settings
  readonly #backoff: Backoff
  /** Opens a connection, trying each address at most once. */
  readonly #connect: () => Promise<Connection>
  readonly #waiting: Request[] = []
  #connecting = false
  #outage: { readonly error: Error; readonly untilMs: number } | null = null

  constructor(member: Member | null, settings: Settings, backoff: Backoff, connect: () => Promise<Connection>) {
    this.member = member
    this.#settings = settings
    this.#backoff = backoff
    this.#connect = connect
  }

  send(request: Request): void {
    if (this.connection === null) this.#await(request)
    else this.connection.send(request)
  }

  /**
   * Closes the outbox's connection once all its replies have arrived. Returns false if the outbox
   * is still connecting. The caller must not discard the outbox in that case, because requests are
   * queued in it.
   */
  retire(): boolean {
    const { connection } = this
    // Clear `this.connection` before retiring the connection. An idle connection closes
    // synchronously, and the router would count it as lost if the outbox still referred to it.
    this.connection = null
    connection?.retire()
    return !this.#connecting
  }

  #await(request: Request): void {
    const outage = this.#outage
    const pausing = outage !== null && this.#settings.clock.now() < outage.untilMs
    if (outage !== null && (pausing || request.impatient)) request.fail(outage.error)
    else this.#waiting.push(request)
    if (!pausing) void this.connect()
  }

  /**
   * Connects, and then sends the waiting requests, or fails them if no address is reachable. Never
   * rejects.
   */
  async connect(): Promise<void> {
    if (this.#connecting) return
    this.#connecting = true
    const { clock } = this.#settings
    const beganMs = clock.now()
    const outage = this.#outage
    const patience = outage && clock.after(PATIENCE_MS, () => this.#stayDown(outage.error))
    for (let round = 1; this.connection === null; round++) {
      try {
        this.connection = await this.#connect()
        this.#outage = null
        this.usable = true
      } catch (error) {
        // Try again only if no address was reachable. Other errors, such as a rejected password,
        // would happen again.
        const mayPass =
          error instanceof UnreachableError && this.#outage === null && clock.now() - beganMs < PATIENCE_MS
        if (!mayPass) {
          this.#outage = { error: error as Error, untilMs: clock.now() + PAUSE_MS }
          break
        }
        await new Promise<void>((resolve) => clock.after(this.#backoff.delayMs(round), resolve))
      }
    }
    patience?.cancel()
    this.#connecting = false
    for (const request of this.#waiting.splice(0)) if (!request.settled) this.send(request)
  }

  /**
   * Marks the outbox as down until the current attempt to connect ends. Fails all waiting requests
   * except the one that started the attempt.
   */
  #stayDown(error: Error): void {
    this.#outage = { error, untilMs: Number.POSITIVE_INFINITY }
    for (const request of this.#waiting.splice(1)) request.fail(error)
  }
}
