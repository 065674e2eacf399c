/**
 * Connections of the gRPC server. Each one has a login, and counts its memory against the limits of
 * `ClientMemory`.
 *
 * Each call reports the received part of its request and the unsent part of its response
 * (`CallMemory`), and the connection reports the sum. While a client has much unread output, its
 * further requests wait (backpressure). Streamed responses do not count as unread output here,
 * because a client may read one page of a stream and then wait for another call before it reads the
 * next page.
 */

import type { Socket } from 'node:net'
import { HALF_CLOSE_MS } from '../../cache/options.ts'
import { ClientLogin, type ClientLoginParts } from '../../connections/client-login.ts'
import type { ClientAccount, ClientMemory, MemoryClient } from '../../connections/client-memory.ts'
import type { InputFlow } from '../../connections/read-permit.ts'
import type { Room } from '../../connections/room-queue.ts'
import { sentBytes } from '../../connections/shared-read-buffer.ts'
import { inputAgeMs, peerStateOf, resetOnClose } from '../../connections/socket-buffers.ts'
import { Budget } from '../../lib/budget.ts'
import type { Clock } from '../../lib/clock.ts'
import { garbage } from '../../lib/garbage.ts'
import type { Logger } from '../../lib/logger.ts'
import { ErrorBoundary } from '../../requests/error-boundary.ts'
import { KeyOrder } from '../../requests/key-order.ts'
import type { RefusableClient, WorkLimit, WorkTicket } from '../../requests/work-limit.ts'

type ConnectionParts = ClientLoginParts & { readonly logger: Logger }

/**
 * Backpressure: further requests of a connection wait while this many bytes of its unary responses
 * are unsent.
 */
const BACKPRESSURE_BYTES = 256 * 1024
/**
 * The fraction of a connection's memory limit that its large requests may reserve together. The
 * rest of the limit is needed for two things: the bytes that paused calls still receive (their
 * HTTP/2 flow control windows), and a single message that is larger than this fraction.
 */
const BUDGET_SHARE = 1 / 4

interface Upload {
  readonly hasArrived: boolean
  updateReading(): void
}

export class Connection implements MemoryClient, InputFlow {
  readonly login: ClientLogin
  /** Limits the total size of the large requests that this connection receives at the same time. */
  readonly budget: Budget
  readonly socket: Socket
  readonly order: KeyOrder
  /** The calls with a large request that `budget` has admitted. */
  readonly uploads = new Set<Upload>()
  /** All calls with a large request, including those that wait for `budget`. */
  readonly largeCalls = new Set<{ dropFrames(): void }>()
  /** True while `ClientMemory` has paused the uploads. Small requests are still read. */
  isHeld = false
  readonly #boundary: ErrorBoundary
  readonly #clock: Clock
  readonly #account: ClientAccount
  readonly #work: WorkLimit
  #inputBytes = 0
  outputBytes = 0
  requests = 0
  /** The part of `outputBytes` that belongs to calls with a single response message. */
  #unaryBytes = 0
  readonly #waiting: (() => void)[] = []
  #scheduled = false
  #lastCallMs = Number.NEGATIVE_INFINITY
  /** The writes that wait in `beforeWrite`. `null` while none has to wait. */
  #lateWrites: ((isAbandoned: boolean) => void)[] | null = null
  #decompressed: Promise<unknown> = Promise.resolve()

  constructor(socket: Socket, loginParts: ConnectionParts, clientMemory: ClientMemory) {
    const boundary = new ErrorBoundary((error) => {
      loginParts.logger.error({ err: error }, 'internal error')
      socket.destroy()
    })
    this.login = new ClientLogin(loginParts, 'grpc', socket, boundary)
    this.budget = new Budget(clientMemory.limits.connectionBytes * BUDGET_SHARE)
    this.socket = socket
    this.#boundary = boundary
    this.#clock = boundary.clock(loginParts.clock)
    this.order = new KeyOrder(loginParts.clock)
    this.#account = clientMemory.open(this, this)
    this.#work = clientMemory.work
    socket.once('close', () => {
      this.#waiting.length = 0
      this.#account.close()
    })
  }

  get description(): string {
    return `grpc ${nameOf(this.socket)}`
  }

  get isClosed(): boolean {
    return this.socket.destroyed
  }

  get isExecuting(): boolean {
    return this.uploads.values().some(({ hasArrived }) => hasArrived)
  }

  holdInput(isHeld: boolean): void {
    this.isHeld = isHeld
    for (const upload of this.uploads) upload.updateReading()
  }

  newTicket(call: RefusableClient): WorkTicket {
    return this.#work.newTicket(call)
  }

  newRoom(): Room {
    return this.#account.newRoom()
  }

  measureOutput(): number {
    return sentBytes(this.socket)
  }

  evict(): void {
    resetOnClose(this.socket).destroy()
    // The calls end only after this turn of the event loop, which can read hundreds of MiB more.
    garbage.releaseLater(() => {
      for (const call of this.largeCalls) call.dropFrames()
    })
  }

  /** Must be called when a call begins. */
  callBegan(nowMs: number): void {
    const isFirst = nowMs - this.#lastCallMs >= HALF_CLOSE_MS
    this.#lastCallMs = nowMs
    if (!isFirst) return
    this.#lateWrites ??= []
    const isOld = inputAgeMs(this.socket) >= HALF_CLOSE_MS
    // This waits for the socket, not for time: a cancellation can take a turn to reach its call.
    const run = this.#boundary.around(() => this.#runLateWrites(isOld))
    setImmediate(() => setImmediate(run))
  }

  /**
   * Calls `run` for a write, with true if its client has closed the connection during a stall of
   * this member (`connections/abandonment.ts`). The first calls after a silence may have waited in
   * the kernel. Their writes wait until the cancellations behind them have been read.
   */
  beforeWrite(isDeletion: boolean, run: (isAbandoned: boolean) => void): void {
    if (this.#lateWrites === null || (isDeletion && this.#work.limits.runsLateDeletions)) run(false)
    else this.#lateWrites.push(run)
  }

  #runLateWrites(isOld: boolean): void {
    const writes = this.#lateWrites ?? []
    this.#lateWrites = null
    const isAbandoned = isOld && peerStateOf(this.socket) !== 'open'
    for (const run of writes) run(isAbandoned)
  }

  /** Calls `run` once the client has read enough of its responses. */
  execute(run: () => void): void {
    if (this.#waiting.length === 0 && this.#unaryBytes < BACKPRESSURE_BYTES) {
      run()
    } else {
      this.#waiting.push(run)
      this.#schedule()
    }
  }

  /**
   * Runs the decompressions of this connection one at a time. The decompressed size of a message is
   * not known in advance, so several at once could exceed the memory limit.
   */
  decompress(run: () => Promise<Buffer>): Promise<Buffer> {
    const result = this.#decompressed.then(run)
    const ignore = (): void => {}
    this.#decompressed = result.then(ignore, ignore)
    return result
  }

  change(inputDelta: number, outputDelta: number, isStream: boolean): void {
    this.#inputBytes += inputDelta
    this.outputBytes += outputDelta
    if (!isStream) this.#unaryBytes += outputDelta
    if (!this.socket.destroyed) this.#account.update(this.#inputBytes, this.outputBytes, 0, this.outputBytes)
    this.#schedule()
  }

  /**
   * Schedules the next request that backpressure has held back. It runs in a later turn of the
   * event loop, so that other clients are served in between. No request runs if the socket has been
   * destroyed, even though the disconnect has emptied the unsent output.
   */
  #schedule(): void {
    if (this.#scheduled || this.#waiting.length === 0 || this.#unaryBytes >= BACKPRESSURE_BYTES) return
    this.#scheduled = true
    this.#clock.soon(() => {
      this.#scheduled = false
      if (this.socket.destroyed) return
      if (this.#unaryBytes < BACKPRESSURE_BYTES) this.#waiting.shift()?.()
      this.#schedule()
    })
  }
}

export class Connections {
  readonly #loginParts: ConnectionParts
  readonly #clientMemory: ClientMemory
  readonly #connections = new Map<string, Connection>()

  constructor(loginParts: ConnectionParts, clientMemory: ClientMemory) {
    this.#loginParts = loginParts
    this.#clientMemory = clientMemory
  }

  /** The total bytes of responses that clients have not read yet. O(connections). */
  get outputBytes(): number {
    let sum = 0
    for (const { outputBytes } of this.#connections.values()) sum += outputBytes
    return sum
  }

  add(socket: Socket): void {
    const name = nameOf(socket)
    this.#connections.set(name, new Connection(socket, this.#loginParts, this.#clientMemory))
    socket.once('close', () => this.#connections.delete(name))
  }

  /**
   * Returns the connection of a client, or `null` if it has closed. `peer` is the client's address
   * in the format of grpc-js.
   */
  get(peer: string): Connection | null {
    return this.#connections.get(peer) ?? null
  }
}

/** Returns the client's address in the format that `getPeer()` of grpc-js returns. */
function nameOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`
}
