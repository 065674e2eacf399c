/**
 * Client memory: limits the memory that the clients of all protocol servers use on this member.
 *
 * 1. The input, output and state (such as subscriptions) of all clients share one memory budget. A
 *    request with a large response waits until that response fits into the budget
 *    (`room-queue.ts`).
 * 2. If a client does not read its responses, its further requests are not executed, but its input
 *    is still read.
 * 3. Input, state, pushed messages and small responses cannot wait for memory. If they alone exceed
 *    the budget or the limit for one connection, the connection that holds the most of them is
 *    closed. That is counted and logged. Redis 7 calls it client eviction (`maxmemory-clients`).
 * 4. Reading from a connection pauses only for a wait that ends without any action of its client.
 *    The oldest unfinished request always continues.
 *
 * Each protocol server opens one account for each connection, and reports every change of the
 * connection's memory use to it. The accounts are also the list of clients for `TOP`.
 *
 * If many large requests arrive at once, they are slowed down instead of rejected. While the
 * buffered input exceeds a quarter of the budget, reading is paused on each connection whose input
 * grows, except the one with the oldest input. The connection that was paused first resumes when
 * others have released as much input as it holds, or when no connection has resumed for 100 ms. It
 * is not paused again before its input is used up. So a client that stalls within a request delays
 * the others by 100 ms, and no client waits for another one to read or write.
 */

import assert from 'node:assert/strict'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { ClientGroup } from '../observability/top/top-report.ts'
import { Room, RoomQueue } from './room-queue.ts'

/** The interface through which `ClientMemory` measures, pauses and closes a connection. */
export interface MemoryClient {
  /** Protocol and address, for the log: `resp 10.0.0.7:51234`. */
  readonly description: string
  /** The name that the client has given itself, for example with `CLIENT SETNAME`. */
  readonly name?: string
  /**
   * The number of requests since the connection was opened. The `TOP` report omits connections that
   * have sent no request.
   */
  readonly requests?: number
  /**
   * Frees the connection's buffers and closes it. `reason` is sent to the client if the protocol
   * allows that. May be called synchronously whenever any connection, even another one, reports its
   * memory with `ClientAccount.update`.
   */
  evict(reason: string): void
  /**
   * Updates the connection's memory account with the current size of its unsent output. The account
   * may be outdated, because a socket does not signal every completed write. Returns the number of
   * bytes sent since the connection was opened.
   */
  measureOutput(): number
  /**
   * Pauses or resumes reading from the connection. Absent if the library that reads the connection
   * cannot pause.
   */
  holdInput?(held: boolean): void
}

export interface ClientMemoryLimits {
  /** The memory limit of a single connection. */
  readonly connectionBytes: number
  /** The memory budget of all client connections together. */
  readonly totalBytes: number
}

/**
 * When the buffered input of all clients exceeds this fraction of their total memory budget,
 * reading is paused on connections whose input grows. The fraction is low because each connection
 * may still double its input buffer once.
 */
const PAUSE_SHARE = 1 / 4
const MAX_WAIT_MS = 100
/** The limit for one response is never below this size, so that a whole collection always fits. */
const LARGEST_RESPONSE_BYTES = 64 * 1024 * 1024
const MAX_NAME_CHARS = 100

export class ClientMemory {
  readonly limits: ClientMemoryLimits
  readonly rooms: RoomQueue
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #open = new Set<ClientAccount>()
  /**
   * The accounts of the connections that use any memory, in the order in which they began to use
   * it.
   */
  readonly #holding = new Set<ClientAccount>()
  /** The paused connections, in the order in which they were paused. */
  readonly #paused = new Set<ClientAccount>()
  /**
   * When reading was last resumed on a paused connection, by `Clock.now`. Until the first
   * connection is resumed, this is the time at which the first connection was paused.
   */
  #resumedMs = 0
  #watching: Timer | null = null
  inputBytes = 0
  outputBytes = 0
  #stateBytes = 0
  /**
   * The part of `outputBytes` that backpressure has already admitted: responses that had a memory
   * reservation, or that fitted into the budget of all clients. These bytes never cause a client to
   * be evicted.
   */
  #grantedBytes = 0
  /** The number of connections that were closed because of a memory limit. */
  evictedTotal = 0
  /**
   * Called when a connection closes. The argument includes the requests that `collect` has not
   * reported yet, so that the traffic statistics do not lose them.
   */
  onClose: (client: ClientGroup) => void = () => {}

  constructor(limits: ClientMemoryLimits, clock: Clock, logger: Logger) {
    this.limits = limits
    this.#clock = clock
    this.#logger = logger
    this.rooms = new RoomQueue(this, clock)
  }

  /** The size limit for one response, in bytes. */
  get maxResponseBytes(): number {
    return Math.max(this.limits.connectionBytes, LARGEST_RESPONSE_BYTES)
  }

  get usedBytes(): number {
    return this.inputBytes + this.outputBytes + this.#stateBytes
  }

  /** Returns the connections that have unread output. O(connections). */
  withOutput(): ClientAccount[] {
    return [...this.#holding].filter(({ outputBytes }) => outputBytes > 0)
  }

  open(client: MemoryClient): ClientAccount {
    const account = new ClientAccount(this, client)
    this.#open.add(account)
    return account
  }

  /** Called by a connection's account when that connection has closed. */
  closed(account: ClientAccount): void {
    if (this.#open.delete(account) && account.newRequests > 0) this.onClose(account.collect())
  }

  /**
   * Returns statistics for each open connection, with its number of requests since the last call.
   * Connections without new requests are included only if `withIdle` is set. O(connections).
   */
  collect(withIdle: boolean): ClientGroup[] {
    const isListed = ({ newRequests, client }: ClientAccount): boolean =>
      (withIdle ? (client.requests ?? 0) : newRequests) > 0
    return [...this.#open].filter(isListed).map((account) => account.collect())
  }

  /**
   * Called by a connection's account when its memory use has changed. Pauses, resumes or closes
   * connections as needed. O(1), plus O(connections) for each connection that must be closed.
   */
  changed(
    account: ClientAccount,
    inputDelta: number,
    outputDelta: number,
    stateDelta: number,
    responseDelta: number,
  ): void {
    this.#stateBytes += stateDelta
    this.inputBytes += inputDelta
    this.outputBytes += outputDelta
    if (account.bytes === 0) this.#holding.delete(account)
    else this.#holding.add(account)
    if (responseDelta !== 0) this.#responsesChanged(account, responseDelta)
    if (account.inputBytes === 0) this.#resume(account)
    if (inputDelta < 0) this.#resumeNext(-inputDelta)
    // Recheck the requests that wait for response memory, even if memory use has grown. One
    // response at a time may exceed the clients' budget if it could not fit otherwise. After the
    // growth, a waiting response may qualify for that exception.
    this.rooms.wake()
    if (inputDelta <= 0 && stateDelta <= 0 && outputDelta <= 0) return
    const { connectionBytes, totalBytes } = this.limits
    if (account.ungrantedBytes > connectionBytes)
      this.evict(account, `this connection uses more than ${connectionBytes} bytes`)
    while (this.usedBytes - this.#grantedBytes > totalBytes)
      this.evict(this.#largest(), `all clients use more than ${totalBytes} bytes, and this connection uses most`)
    if (inputDelta > 0 && this.inputBytes > totalBytes * PAUSE_SHARE) this.#pause(account)
  }

  /**
   * Updates the connection's count of granted bytes: the unread response bytes that cannot get the
   * client evicted. A response is granted if its request had reserved memory, or if it fits into
   * the memory budget of all clients anyway.
   */
  #responsesChanged(account: ClientAccount, deltaBytes: number): void {
    this.rooms.outputChanged(account, deltaBytes)
    const isGranted = deltaBytes > 0 && (account.rooms > 0 || this.rooms.freeBytes >= 0)
    const grantedBytes = Math.min(account.responseBytes, account.grantedBytes + (isGranted ? deltaBytes : 0))
    this.#grantedBytes += grantedBytes - account.grantedBytes
    account.grantedBytes = grantedBytes
  }

  #pause(account: ClientAccount): void {
    if (account.bytes === 0 || account.admitted || this.#paused.has(account) || account === this.#oldest()) return
    this.#paused.add(account)
    account.client.holdInput?.(true)
    if (this.#paused.size > 1) return
    this.#resumedMs = this.#clock.now()
    this.#watch()
  }

  /**
   * While reading is paused on any connections, this timer resumes one of them if none was resumed
   * for `MAX_WAIT_MS`. So a client that stalls in the middle of a request cannot keep the others
   * paused forever.
   */
  #watch(): void {
    this.#watching ??= this.#clock.after(this.#resumedMs + MAX_WAIT_MS - this.#clock.now(), () => {
      this.#watching = null
      if (this.#clock.now() - this.#resumedMs >= MAX_WAIT_MS) this.#resumeNext(Number.POSITIVE_INFINITY)
      if (this.#paused.size > 0) this.#watch()
    })
  }

  #resumeNext(releasedBytes: number): void {
    for (const account of this.#paused) {
      if (account.inputBytes > releasedBytes) return
      this.#resume(account)
      account.admitted = true
      this.#resumedMs = this.#clock.now()
      return
    }
  }

  #resume(account: ClientAccount): void {
    account.admitted = false
    if (this.#paused.delete(account)) account.client.holdInput?.(false)
  }

  /** The connection whose input has waited longest. */
  #oldest(): ClientAccount | undefined {
    for (const account of this.#holding) if (account.inputBytes > 0) return account
    return undefined
  }

  evict(account: ClientAccount, reason: string): void {
    const { client, inputBytes, outputBytes, stateBytes } = account
    this.evictedTotal++
    this.#logger.warn(
      { client: client.description, inputBytes, outputBytes, stateBytes },
      `closing a client: ${reason}`,
    )
    account.update(0, 0)
    client.evict(reason)
  }

  /**
   * Returns the connection to evict: the one that uses the most memory. Responses that backpressure
   * has admitted (`grantedBytes`) are not counted. In a tie, returns the connection that has held
   * memory longest.
   */
  #largest(): ClientAccount {
    let largest: ClientAccount | null = null
    let largestBytes = 0
    for (const account of this.#holding) {
      const bytes = account.ungrantedBytes
      if (bytes <= largestBytes) continue
      largest = account
      largestBytes = bytes
    }
    assert(largest !== null, 'client memory is in use, and no connection uses it')
    return largest
  }
}

/** The memory accounting of one connection. */
export class ClientAccount {
  readonly client: MemoryClient
  readonly #memory: ClientMemory
  /** The memory of requests that are incomplete, waiting or being executed. */
  inputBytes = 0
  /** The memory of responses and pushed messages that the client has not read. */
  outputBytes = 0
  /** The part of `outputBytes` that is responses to requests, not pushed messages. */
  responseBytes = 0
  /**
   * The part of `responseBytes` that backpressure has already admitted: responses that had a memory
   * reservation, or that fitted into the budget of all clients. These bytes never cause the client
   * to be evicted.
   */
  grantedBytes = 0
  /**
   * The number of this connection's requests that have reserved memory for their responses, and the
   * total bytes that they have reserved.
   */
  rooms = 0
  reservedBytes = 0
  isClosed = false
  /** The memory of the connection's subscriptions and watched keys. */
  stateBytes = 0
  /**
   * True if reading from the connection was paused and then resumed. The connection is not paused
   * again until its buffered input is used up, so that it can complete its request.
   */
  admitted = false
  #collectedRequests = 0

  /** Do not call this constructor directly: use `ClientMemory.open`. */
  constructor(memory: ClientMemory, client: MemoryClient) {
    this.#memory = memory
    this.client = client
  }

  get bytes(): number {
    return this.inputBytes + this.outputBytes + this.stateBytes
  }

  get ungrantedBytes(): number {
    return this.bytes - this.grantedBytes
  }

  /**
   * Whether the memory budget of all clients has free memory, and no earlier request is waiting for
   * it.
   */
  get hasRoom(): boolean {
    return this.#memory.rooms.isOpen
  }

  newRoom(): Room {
    return new Room(this.#memory, this)
  }

  get newRequests(): number {
    return (this.client.requests ?? 0) - this.#collectedRequests
  }

  /**
   * Returns this client's statistics for `ClientMemory.collect`, and restarts its count of
   * requests.
   */
  collect(): ClientGroup {
    const { description, name = '' } = this.client
    const [protocol = '', host = ''] = description.slice(0, description.lastIndexOf(':')).split(' ')
    const requests = this.newRequests
    this.#collectedRequests += requests
    return { protocol, host, name: name.slice(0, MAX_NAME_CHARS), connections: 1, requests, bufferedBytes: this.bytes }
  }

  /** Must be called when the connection has closed. */
  close(): void {
    this.isClosed = true
    this.update(0, 0)
    this.#memory.rooms.closed(this)
    this.#memory.closed(this)
  }

  /**
   * Reports the memory that the connection uses now. If that exceeds a limit, this connection or
   * another one is closed during the call.
   */
  update(inputBytes: number, outputBytes: number, stateBytes: number = 0, responseBytes: number = 0): void {
    const responseDelta = responseBytes - this.responseBytes
    const inputDelta = inputBytes - this.inputBytes
    const outputDelta = outputBytes - this.outputBytes
    const stateDelta = stateBytes - this.stateBytes
    if (inputDelta === 0 && outputDelta === 0 && stateDelta === 0 && responseDelta === 0) return
    this.responseBytes = responseBytes
    this.stateBytes = stateBytes
    this.inputBytes = inputBytes
    this.outputBytes = outputBytes
    this.#memory.changed(this, inputDelta, outputDelta, stateDelta, responseDelta)
  }
}
