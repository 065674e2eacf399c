/**
 * Router: assigns each request to an outbox (a request queue with its own connection), and decides
 * about retries.
 *
 * Every member serves every key, so one connection would be enough. But its replies arrive in
 * order, so a request that waits for a crashed member would delay requests for all keys. Therefore
 * each member has an outbox for its own keys, and a shared outbox has all other requests. CLUSTER
 * OWNERS tells which member serves which key. An outbox connects directly to its member, or through
 * a configured address if the member is not reachable from the client.
 *
 * Reads that a replica may serve use separate outboxes, one for each member (`replica-choice.ts`).
 * If such an outbox does not work, or an attempt has failed, the read takes the outbox of its
 * primary.
 *
 * | event | result |
 * |---|---|
 * | The connection was lost. The request was not sent completely, or it may be repeated | immediate retry, further retries after a delay |
 * | The connection was lost. The request may have been executed and may not be repeated | `OutcomeUnknownError` |
 * | MOVED or ASK: another member serves the key, nothing was executed | retry on the shared outbox; the router reads the slot map again |
 * | TRYAGAIN: nothing was executed | retry after a delay |
 * | OUTCOMEUNKNOWN | retry after a delay if it may be repeated, else `OutcomeUnknownError` |
 * | any other error | the request fails |
 */
import { Backoff } from './backoff.ts'
import { Connection, type ConnectionOwner } from './connection.ts'
import {
  ClientClosedError,
  ConnectionLostError,
  ServerError,
  TooManyRequestsError,
  UnreachableError,
} from './errors.ts'
import type { Settings } from './options.ts'
import { Outbox } from './outbox.ts'
import { PendingRequests } from './pending-requests.ts'
import { ReplicaChoice } from './replica-choice.ts'
import type { Request } from './request.ts'
import { type Member, readSlotMap, type SlotMap } from './slot-map.ts'

/** Counters of connections and retries since the client was created. */
export interface ConnectionCounters {
  /** Currently open connections. */
  readonly connections: number
  readonly opened: number
  /** Connections closed by the server or by an error. */
  readonly lost: number
  /** The number of retries of all requests. First attempts are not counted. */
  readonly retries: number
}

const BACKOFF = { baseMs: 50, maxMs: 1000 }
const MAX_RETRIES = 5
/**
 * The slot map is first read this long after the client is created, so that short-lived programs
 * never need it.
 */
const FIRST_MAP_MS = 1000
const MAP_AGE_MS = 300_000
/**
 * A client that reads from replicas refreshes its slot map at this interval. It has no other way to
 * learn of a new replica, because redirects only name primaries.
 */
const COPIES_AGE_MS = 30_000
/**
 * The minimum interval between two requests for the slot map while the client suspects that its map
 * is outdated.
 */
const MAP_PAUSE_MS = 500
const REDIRECTS = new Set(['MOVED', 'ASK'])
/**
 * The name under which `#outboxes` stores the spare connection. The client opens that extra
 * connection only to fetch the slot map, when its other connections have stopped responding.
 */
const SPARE = 'spare'
const OWNERS = ['CLUSTER', 'OWNERS']
const COPIES = ['CLUSTER', 'COPIES']

export class Router implements ConnectionOwner {
  readonly #settings: Settings
  readonly #backoff: Backoff
  readonly #shared: Outbox
  readonly #replicas: ReplicaChoice
  /**
   * The outboxes (request queues with their own connections), keyed by the `runId` of their member.
   * A member can have two more outboxes, keyed by its `runId` plus a suffix: one for writes that
   * wait for replicas, and one for reads from replicas.
   */
  readonly #outboxes = new Map<string, Outbox>()
  readonly #connections = new Set<Connection>()
  /** All requests that are not settled yet. */
  readonly #calls = new PendingRequests()
  readonly #counters = { opened: 0, lost: 0, retries: 0 }
  #map: SlotMap | null = null
  #mapReadMs = Number.NEGATIVE_INFINITY
  #mapDueMs: number
  /**
   * The index, in the list of configured addresses, of the address that the next connection tries.
   */
  #next: number
  #state: 'open' | 'closing' | 'closed' = 'open'
  readonly #whenIdle: (() => void)[] = []

  constructor(settings: Settings) {
    const { addresses, clock, random } = settings
    this.#settings = settings
    this.#backoff = new Backoff(BACKOFF, random)
    this.#replicas = new ReplicaChoice(settings)
    this.#shared = new Outbox(null, settings, this.#backoff, () => this.#connect(null))
    this.#mapDueMs = clock.now() + FIRST_MAP_MS
    this.#next = Math.floor(random() * addresses.length)
  }

  get counters(): ConnectionCounters {
    return { connections: [...this.#connections].filter(({ greeted }) => greeted).length, ...this.#counters }
  }

  /** Sends a request. The caller gets the result through `request.promise`. */
  submit(request: Request): void {
    const { maxPending } = this.#settings
    if (request.settled) return
    if (this.#state !== 'open') request.fail(new ClientClosedError())
    else if (this.#calls.size >= maxPending) request.fail(new TooManyRequestsError(maxPending))
    else {
      this.#calls.add(request)
      const isNoted = request.effect !== 'read' && this.#settings.maxStaleMs !== 0
      const written = isNoted ? this.#replicas.writing(request.key) : null
      request.onSettled = () => {
        written?.()
        this.#calls.delete(request)
        if (this.#calls.size === 0) for (const resolve of this.#whenIdle.splice(0)) resolve()
      }
      this.#route(request)
    }
  }

  /**
   * Accepts no further requests. Resolves when the current ones have ended and the connections are
   * closed.
   */
  async close(): Promise<void> {
    if (this.#state === 'open') this.#state = 'closing'
    if (this.#calls.size > 0) await new Promise<void>((resolve) => this.#whenIdle.push(resolve))
    this.destroy()
  }

  /** Fails the current requests and closes all connections immediately. */
  destroy(): void {
    this.#state = 'closed'
    for (const request of this.#calls.all()) request.fail(new ClientClosedError(request.touched))
    for (const connection of [...this.#connections]) connection.destroy(new ClientClosedError())
  }

  answered(connection: Connection, request: Request): void {
    const [reply] = request.replies
    if (request.replies.length > 1 || !(reply instanceof ServerError)) {
      request.succeed()
      return
    }
    if (reply.touched === 'maybe') request.doubted()
    if (REDIRECTS.has(reply.replyCode) && !request.redirected) {
      request.redirected = true
      // The member that sent this redirect may be about to stop. So stop using the connection to
      // that member until the slot map has been fetched again.
      const outbox = this.#outboxWith(connection)
      if (outbox !== undefined) outbox.usable = false
      outbox?.retire()
      this.#doubtMap()
      this.#route(request)
    } else if (reply.transient && request.repeatable) this.#retry(request, reply, true)
    else request.fail(reply)
  }

  silent(connection: Connection, silentMs: number): void {
    this.#doubtMap()
    this.#readMap()
    if (this.#map !== null && this.#answering() === undefined) this.#openSpareOutbox()
    // Stop using a connection that has been silent for a whole request timeout, because a running
    // member would have replied by then, at least with TRYAGAIN.
    if (silentMs >= this.#settings.requestTimeoutMs) this.#outboxWith(connection)?.retire()
  }

  leaving(connection: Connection): void {
    this.#outboxWith(connection)?.retire()
    this.#doubtMap()
  }

  lost(connection: Connection, error: Error, unanswered: readonly Request[]): void {
    this.#connections.delete(connection)
    const outbox = this.#outboxWith(connection)
    if (outbox !== undefined) outbox.connection = null
    if (this.#state === 'closed') return
    if (outbox !== undefined) {
      this.#counters.lost++
      this.#doubtMap()
    }
    for (const request of unanswered) {
      if (request.repeatable) this.#retry(request, error, false)
      else request.fail(error)
    }
  }

  #route(request: Request): void {
    this.#readMap()
    const outbox = this.#replicaOutboxOf(request) ?? this.#outboxOf(request)
    outbox.send(request)
  }

  #replicaOutboxOf({ key, redirected, effect, failures }: Request): Outbox | undefined {
    if (key === undefined || effect !== 'read' || redirected || failures > 0) return undefined
    const member = this.#replicas.memberFor(key)
    if (member === undefined) return undefined
    const id = `${member.runId} replica`
    const outbox = this.#outboxes.get(id) ?? this.#openOutbox(member, true)
    this.#outboxes.set(id, outbox)
    return outbox.usable && outbox.connection?.silent === false ? outbox : undefined
  }

  /**
   * Returns the outbox (request queue and connection) of the member that serves the request's key.
   * If that member is unknown or not connected yet, returns the shared outbox, which takes requests
   * for any key.
   */
  #outboxOf({ key, redirected, effect }: Request): Outbox {
    const member = key === undefined || redirected ? undefined : this.#map?.ownerOf(key)
    if (member === undefined) return this.#shared
    const waitsForReplicas = effect !== 'read' && (this.#settings.ack ?? 'local') !== 'local'
    const id = waitsForReplicas ? `${member.runId} acknowledged` : member.runId
    const outbox = this.#outboxes.get(id) ?? this.#openOutbox(member)
    this.#outboxes.set(id, outbox)
    return outbox.usable ? outbox : this.#shared
  }

  #openOutbox(member: Member, acceptsReplicas: boolean = false): Outbox {
    // Only the outbox's first connection goes directly to the member. If that connection is lost,
    // the member may be dead, so the outbox reconnects through the configured addresses: any other
    // member can forward requests to the new primary.
    let straight = member.online
    const outbox = new Outbox(member, this.#settings, this.#backoff, () => {
      const to = straight ? member : null
      straight = false
      return this.#connect(to, acceptsReplicas)
    })
    void outbox.connect()
    return outbox
  }

  #outboxWith(connection: Connection): Outbox | undefined {
    return [this.#shared, ...this.#outboxes.values()].find((outbox) => outbox.connection === connection)
  }

  /**
   * Retries a request with backoff, up to `MAX_RETRIES` times. The first retry is immediate, unless
   * the argument `patiently` is true because the server has asked the client to wait.
   */
  #retry(request: Request, error: Error, patiently: boolean): void {
    request.lastError = error
    if (request.failures === MAX_RETRIES) {
      request.fail(error)
      return
    }
    this.#counters.retries++
    const waits = request.failures + (patiently ? 1 : 0)
    request.failures++
    if (waits === 0) this.#route(request)
    else {
      this.#settings.clock.after(this.#backoff.delayMs(waits), () => {
        if (!request.settled) this.#route(request)
      })
    }
  }

  /**
   * Opens one connection. Tries the member first if one is given, and then the configured addresses
   * until one accepts the connection.
   */
  async #connect(member: Member | null, acceptsReplicas: boolean = false): Promise<Connection> {
    const { addresses } = this.#settings
    const from = this.#next++ % addresses.length
    const candidates = [...addresses.slice(from), ...addresses.slice(0, from)]
    if (member !== null) candidates.unshift(member.address)
    const errors: Error[] = []
    for (const address of candidates) {
      if (this.#state === 'closed') throw new ClientClosedError()
      const connection = new Connection(address, this.#settings, this)
      this.#connections.add(connection)
      try {
        await connection.greet(address === member?.address ? member.runId : null, acceptsReplicas)
        this.#replicas.noteDefault(connection.defaultStaleMs)
        this.#counters.opened++
        return connection
      } catch (error) {
        this.#connections.delete(connection)
        errors.push(error as Error)
      }
    }
    throw (
      errors.find((error) => error instanceof ServerError && !error.transient) ??
      new UnreachableError(
        candidates.map(({ text }) => text),
        errors,
      )
    )
  }

  /**
   * Schedules an early refresh of the slot map, which may be outdated. The refresh is at least
   * `MAP_PAUSE_MS` after the previous one.
   */
  #doubtMap(): void {
    this.#mapDueMs = Math.min(this.#mapDueMs, this.#mapReadMs + MAP_PAUSE_MS)
  }

  /**
   * Returns an open connection whose member still responds, so that it can be asked for the slot
   * map.
   */
  #answering(): Connection | undefined {
    const outboxes = [this.#shared, ...this.#outboxes.values()]
    return outboxes.find(({ connection }) => connection?.silent === false)?.connection ?? undefined
  }

  /**
   * Opens a spare connection to fetch the slot map. Behind a Kubernetes Service, all existing
   * connections can lead to the same member. If that member stops responding, only another member
   * can report that it is dead. The spare connection is closed when the next slot map arrives.
   */
  #openSpareOutbox(): void {
    const outbox =
      this.#outboxes.get(SPARE) ?? new Outbox(null, this.#settings, this.#backoff, () => this.#connect(null))
    this.#outboxes.set(SPARE, outbox)
    if (outbox.retire()) void outbox.connect()
  }

  #readMap(): void {
    const now = this.#settings.clock.now()
    if (now < this.#mapDueMs) return
    const connection = this.#answering()
    if (connection === undefined) return
    this.#mapReadMs = now
    const usesCopies = this.#replicas.limitMs > 0
    const commands = usesCopies ? [OWNERS, COPIES] : [OWNERS]
    this.#mapDueMs = now + (usesCopies ? COPIES_AGE_MS : MAP_AGE_MS)
    connection
      .ask(commands)
      .then(([owners, copies = []]) => {
        if (owners instanceof ServerError) throw owners
        this.#useMap(readSlotMap(owners))
        this.#replicas.use(copies instanceof ServerError ? [] : copies, this.#map)
      })
      .catch((error: unknown) => {
        // An error reply means that the server does not support CLUSTER OWNERS (Redis, for
        // example), so asking again would not help. After any other error, ask again soon.
        if (!(error instanceof ServerError)) this.#doubtMap()
      })
  }

  #useMap(map: SlotMap | null): void {
    this.#map = map
    const quiet = ![...this.#connections].some(({ silent }) => silent)
    for (const [id, outbox] of this.#outboxes) {
      const member = map?.members.get(outbox.member?.runId ?? '')
      // An outbox that is meant for one member can end up connected to another member, through a
      // configured address. Drop such an outbox, so that the next request connects to the right
      // member directly. Keep it, though, while any connection has stopped responding.
      const detour = member?.online === true && outbox.connection?.runId !== member.runId
      if ((member === undefined || !outbox.usable || (quiet && detour)) && outbox.retire()) this.#outboxes.delete(id)
    }
    for (const connection of this.#connections) {
      // The server at the other end of this connection counts as dead if the slot map marks it
      // offline, or no longer lists its `runId`, as happens after a restart.
      const isDead = map !== null && connection.greeted && map.members.get(connection.runId)?.online !== true
      if (isDead && connection.silent) {
        connection.destroy(
          new ConnectionLostError(connection.address.text, 'belongs to a member that the others have declared dead'),
        )
      } else if (map?.members.get(connection.runId)?.online === false) this.#outboxWith(connection)?.retire()
    }
  }
}
