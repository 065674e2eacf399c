/**
 * Client memory: limits the memory that the clients of all protocol servers use on this member.
 *
 * 1. The input, output and state (such as subscriptions) of all clients share one memory budget. A
 *    request with a large response waits until that response fits into the budget
 *    (`room-queue.ts`).
 * 2. If a client does not read its responses, its further requests are not executed, but its input
 *    is still read.
 * 3. Received input, state, pushed messages and small responses cannot wait. If they alone exceed
 *    the budget or the limit for one connection, the connection that holds the most of them is
 *    closed. That is counted and logged. Redis 7 calls it client eviction (`maxmemory-clients`).
 * 4. Reading from a connection pauses only for a wait that ends without any action of its client.
 *
 * Each protocol server opens one account for each connection, and reports every change of the
 * connection's memory use to it. The accounts are also the list of clients for `TOP`.
 *
 * While the buffered input exceeds a quarter of the budget, reading is paused on each connection
 * whose input grows. Large requests are then read one at a time (`read-permit.ts`).
 *
 * A complete request with many keys then waits for `requests/work-limit.ts`.
 */

import assert from 'node:assert/strict'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { ClientGroup } from '../observability/top/top-report.ts'
import { WorkLimit } from '../requests/work-limit.ts'
import { ConnectionGate } from './connection-gate.ts'
import { type InputFlow, ReadPermit } from './read-permit.ts'
import { BufferPool, ReceiveBuffer } from './receive-buffers.ts'
import { Room, RoomQueue } from './room-queue.ts'
import { SendQueues } from './send-queues.ts'
import { READ_BYTES } from './shared-read-buffer.ts'

/** The interface through which `ClientMemory` measures and closes a connection. */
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
}

export interface ClientMemoryLimits {
  /** The memory limit of a single connection. */
  readonly connectionBytes: number
  /** The memory budget of all client connections together. */
  readonly totalBytes: number
  /** The memory for the open connections themselves, in addition to `totalBytes`. */
  readonly socketBytes?: number
  /** The memory for the work in progress, in addition to `totalBytes`. Default: as much again. */
  readonly executionBytes?: number
  /** Ends the rounds of the work limit, see `Cache.hasCaughtUp`. Default: always true. */
  readonly hasCaughtUp?: (sinceMs: number) => boolean
  /** See `WorkLimits`. Default: true. */
  readonly runsLateDeletions?: boolean
}

/**
 * When the buffered input of all clients exceeds this fraction of their total memory budget,
 * reading is paused on connections whose input grows. The fraction is low because each connection
 * may still double its input buffer once.
 */
const PAUSE_SHARE = 1 / 4
/** The fraction of the budget for the requests that wait in the work limit and can be refused. */
const WAITING_SHARE = 1 / 2
/** The fraction of the budget for one read from each connection. */
const READ_SHARE = 1 / 8
/** The limit for one response is never below this size, so that a whole collection always fits. */
const LARGEST_RESPONSE_BYTES = 64 * 1024 * 1024
const MAX_NAME_CHARS = 100

export class ClientMemory {
  readonly limits: ClientMemoryLimits
  readonly rooms: RoomQueue
  readonly gate: ConnectionGate
  readonly bufferPool: BufferPool
  readonly work: WorkLimit
  readonly #logger: Logger
  readonly #open = new Set<ClientAccount>()
  /**
   * The accounts of the connections that use any memory, in the order in which they began to use
   * it.
   */
  readonly #holding = new Set<ClientAccount>()
  readonly #permit: ReadPermit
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

  constructor(
    limits: ClientMemoryLimits,
    clock: Clock,
    logger: Logger,
    sendQueues: Pick<SendQueues, 'bytesOf' | 'refresh'> = new SendQueues(),
  ) {
    this.limits = limits
    this.#logger = logger
    this.rooms = new RoomQueue(this, clock, sendQueues)
    this.bufferPool = new BufferPool(limits.totalBytes, clock)
    this.gate = new ConnectionGate(limits.socketBytes ?? Number.POSITIVE_INFINITY, clock, logger)
    const { totalBytes, executionBytes = totalBytes, hasCaughtUp = () => true, runsLateDeletions = true } = limits
    const waitingBytes = totalBytes * WAITING_SHARE
    this.work = new WorkLimit({ executionBytes, waitingBytes, hasCaughtUp, runsLateDeletions }, clock, logger)
    this.#permit = new ReadPermit(limits, clock)
  }

  /** The size limit for one response, in bytes. */
  get maxResponseBytes(): number {
    return Math.max(this.limits.connectionBytes, LARGEST_RESPONSE_BYTES)
  }

  get usedBytes(): number {
    return this.inputBytes + this.outputBytes + this.#stateBytes
  }

  /**
   * The size of a connection's next read. All connections may become readable at once, so each read
   * is limited to a share of the budget. A read that `continues` another one in the same turn of
   * the event loop can use what is free now.
   */
  readBytes(continues: boolean): number {
    if (continues && this.#freeInputBytes >= 0) return READ_BYTES
    return (this.limits.totalBytes * READ_SHARE) / this.#open.size
  }

  /** Returns the connections that have unread output. O(connections). */
  withOutput(): ClientAccount[] {
    return [...this.#holding].filter(({ outputBytes }) => outputBytes > 0)
  }

  open(client: MemoryClient, flow: InputFlow): ClientAccount {
    const account = new ClientAccount(this, client, flow)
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
    if (inputDelta < 0 && this.#permit.holder !== null) {
      this.#permit.inputReleased(account)
      this.#permit.resumeWithin(this.#freeInputBytes)
    }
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
    if (inputDelta > 0 && this.#freeInputBytes < 0) this.#permit.pause(account)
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

  /**
   * How much more input the connections without the read permit may hold. The requests that the
   * work limit can refuse have a share of their own, so they do not slow down other uploads.
   */
  get #freeInputBytes(): number {
    const { waitingBytes } = this.work
    const inputBytes = this.inputBytes - waitingBytes - (this.#permit.holder?.inputBytes ?? 0)
    return (this.limits.totalBytes - waitingBytes - this.#stateBytes) * PAUSE_SHARE - inputBytes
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
   * memory longest. The connection with the read permit is spared unless it is very large, because
   * otherwise no request might ever arrive completely.
   */
  #largest(): ClientAccount {
    let largest: ClientAccount | null = null
    let largestBytes = 0
    const sparedBytes = this.limits.totalBytes * PAUSE_SHARE
    for (const account of this.#holding) {
      const bytes = account.ungrantedBytes
      if (bytes <= largestBytes || (account === this.#permit.holder && bytes <= sparedBytes)) continue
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
  readonly flow: InputFlow
  readonly #memory: ClientMemory
  readonly #receiveBuffer: ReceiveBuffer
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
  #collectedRequests = 0

  /** Do not call this constructor directly: use `ClientMemory.open`. */
  constructor(memory: ClientMemory, client: MemoryClient, flow: InputFlow) {
    this.#memory = memory
    this.client = client
    this.flow = flow
    this.#receiveBuffer = new ReceiveBuffer(memory.bufferPool, flow)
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
    this.#memory.bufferPool.release(this.#receiveBuffer)
    this.update(0, 0)
    this.#memory.rooms.closed(this)
    this.#memory.closed(this)
  }

  /**
   * Reports the memory that the connection uses now. If that exceeds a limit, this connection or
   * another one is closed during the call.
   */
  update(inputBytes: number, outputBytes: number, stateBytes: number = 0, responseBytes: number = 0): void {
    if (!this.isClosed) this.#receiveBuffer.fit(inputBytes > 0)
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
