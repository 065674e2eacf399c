/**
 * Client memory: limits the memory that the clients of all protocol servers use on this member.
 *
 * 1. Input, output and state such as subscriptions share one budget. A request with a large
 *    response waits until the budget has room for it (`room-queue.ts`).
 * 2. Unread responses stop the execution of a connection's requests, never the reading of its
 *    input.
 * 3. Input, state, messages and small responses cannot wait for room. If they alone exceed the
 *    budget or the limit for one connection, the connection with the most of them is closed, with a
 *    counter and a log line. Redis 7 calls this client eviction (`maxmemory-clients`).
 * 4. Reading pauses only while a connection waits for this member, which continues without the
 *    client. The oldest unfinished request always continues.
 *
 * Each protocol server opens one account for each connection, and reports every change of its size.
 * The accounts are also the list of clients for Top.
 *
 * Many large requests that arrive at once are slowed down instead of rejected. While waiting input
 * exceeds a quarter of the limit for all, a connection whose input grows is paused, unless its
 * input is the oldest. The connection that was paused first continues when others have released as
 * much input as it holds, and at the latest when none has continued for 100 ms. It is not paused
 * again before its input is used up. So a client that stalls within a request delays the others by
 * 100 ms, and no client waits for another one to read or write.
 */

import assert from 'node:assert/strict'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Logger } from '../../lib/logger.ts'
import type { ClientGroup } from '../../observability/top/top-report.ts'
import { Room, RoomQueue } from './room-queue.ts'

/** A connection as the limits see it. */
export interface MemoryClient {
  /** Protocol and address, for the log: `resp 10.0.0.7:51234`. */
  readonly description: string
  /** What the client calls itself. */
  readonly name?: string
  /** Requests since the connection was opened. Top does not list connections without any. */
  readonly requests?: number
  /**
   * Releases what the connection holds and closes it; `reason` is for the client, if the protocol
   * can still tell it. Called within any `ClientAccount.update`.
   */
  evict(reason: string): void
  /**
   * Updates the account, because a socket does not report every write that has ended. Returns the
   * number of bytes that were sent since the connection was opened.
   */
  measureOutput(): number
  /**
   * Stops reading from the connection, or continues. Absent if the library that reads the
   * connection cannot do it.
   */
  holdInput?(held: boolean): void
}

export interface ClientMemoryLimits {
  /** Limit for each connection. */
  readonly connectionBytes: number
  /** The budget of all connections together. */
  readonly totalBytes: number
}

/**
 * Share of the limit for all above which growing connections are paused. Each of them may still
 * double its buffer once.
 */
const PAUSE_SHARE = 1 / 4
const MAX_WAIT_MS = 100
/** A whole collection fits into a response of this size. */
const LARGEST_RESPONSE_BYTES = 64 * 1024 * 1024
const MAX_NAME_CHARS = 100

export class ClientMemory {
  readonly limits: ClientMemoryLimits
  readonly rooms: RoomQueue
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #open = new Set<ClientAccount>()
  /** Accounts with a size above 0, in the order in which they began to use memory. */
  readonly #holding = new Set<ClientAccount>()
  /** In the order in which they were paused. */
  readonly #paused = new Set<ClientAccount>()
  /** When a connection last continued or the first one was paused, by `Clock.now`. */
  #resumedMs = 0
  #watching: Timer | null = null
  inputBytes = 0
  outputBytes = 0
  #stateBytes = 0
  /** The part of the output that has had room. */
  #grantedBytes = 0
  /** Connections closed because of a limit. */
  evictedTotal = 0
  /** Gets the requests of a closed connection that `collect` has not returned. */
  onClose: (client: ClientGroup) => void = () => {}

  constructor(limits: ClientMemoryLimits, clock: Clock, logger: Logger) {
    this.limits = limits
    this.#clock = clock
    this.#logger = logger
    this.rooms = new RoomQueue(this, clock)
  }

  /** Limit for one response. */
  get maxResponseBytes(): number {
    return Math.max(this.limits.connectionBytes, LARGEST_RESPONSE_BYTES)
  }

  get usedBytes(): number {
    return this.inputBytes + this.outputBytes + this.#stateBytes
  }

  /** O(connections). */
  withOutput(): ClientAccount[] {
    return [...this.#holding].filter(({ outputBytes }) => outputBytes > 0)
  }

  open(client: MemoryClient): ClientAccount {
    const account = new ClientAccount(this, client)
    this.#open.add(account)
    return account
  }

  /** Called by accounts when their connection has closed. */
  closed(account: ClientAccount): void {
    if (this.#open.delete(account) && account.newRequests > 0) this.onClose(account.collect())
  }

  /** The open connections, each with its requests since the last call. O(connections). */
  collect(withIdle: boolean): ClientGroup[] {
    const isListed = ({ newRequests, client }: ClientAccount): boolean =>
      (withIdle ? (client.requests ?? 0) : newRequests) > 0
    return [...this.#open].filter(isListed).map((account) => account.collect())
  }

  /**
   * Called by accounts when their size has changed. O(1), plus O(accounts) for each connection that
   * must be closed.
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
    // Input that grows can leave a waiting request only the overdraft.
    this.rooms.wake()
    if (inputDelta <= 0 && stateDelta <= 0 && outputDelta <= 0) return
    const { connectionBytes, totalBytes } = this.limits
    if (account.ungrantedBytes > connectionBytes)
      this.evict(account, `this connection uses more than ${connectionBytes} bytes`)
    while (this.usedBytes - this.#grantedBytes > totalBytes)
      this.evict(this.#largest(), `all clients use more than ${totalBytes} bytes, and this connection uses most`)
    if (inputDelta > 0 && this.inputBytes > totalBytes * PAUSE_SHARE) this.#pause(account)
  }

  /** A response that has not asked for room has it all the same if it fits into the budget. */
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

  /** Runs while a connection is paused. */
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

  /** Without the responses that have had room. The earliest one of several with the same size. */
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

/** The memory of one connection. */
export class ClientAccount {
  readonly client: MemoryClient
  readonly #memory: ClientMemory
  /** Incomplete, waiting and current requests. */
  inputBytes = 0
  /** Responses and messages that the client has not read. */
  outputBytes = 0
  /** The part of `outputBytes` that the client has asked for. */
  responseBytes = 0
  /** The part of `responseBytes` that has had room. */
  grantedBytes = 0
  /** The rooms that its requests have taken: their number and their size. */
  rooms = 0
  reservedBytes = 0
  isClosed = false
  /** Subscriptions and watched keys. */
  stateBytes = 0
  /** The connection was paused before, so it is not paused again until its input is used up. */
  admitted = false
  #collectedRequests = 0

  /** Use `ClientMemory.open`. */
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

  /** Whether some of the budget is free for a further request. */
  get hasRoom(): boolean {
    return this.#memory.rooms.isOpen
  }

  newRoom(): Room {
    return new Room(this.#memory, this)
  }

  get newRequests(): number {
    return (this.client.requests ?? 0) - this.#collectedRequests
  }

  /** Returns the figures of this client for `ClientMemory.collect`. */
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

  /** Reports the memory that the connection uses. This call may close the connection. */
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
