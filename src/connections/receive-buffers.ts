/**
 * Receive buffers: shares a pool of kernel memory among the connections that send large requests.
 *
 * A buffer grows with the requests of its connection, up to a share of the free pool. It becomes
 * spare when its connection has been idle, or has sent only much smaller requests, for a while. For
 * a request that arrives slowly, the spare buffers count as free too.
 *
 * A spare buffer shrinks only when such a request finds the pool empty, because TCP cannot take
 * back a window that it has offered (RFC 9293, 3.8.6). The kernel drops the part of the next burst
 * that does not fit. The client repeats it after a retransmission timeout, on Linux about 200 ms.
 *
 * `socket-buffers.ts` makes the calls to the kernel.
 */
import type { Clock } from '../lib/clock.ts'
import { FIRST_BYTES, leastBufferBytes, resizeReceiveBuffer } from './socket-buffers.ts'

/**
 * A buffer grows to at most this fraction of the free pool. Higher: the first large uploads are
 * faster, and less is left for later connections.
 */
const POOL_SHARE = 1 / 64
/** A request uses a buffer if it needs more than this fraction of it. */
const USED_SHARE = 1 / 4
/** A buffer is spare after this time without use. Lower: more bursts lose packets. */
const SPARE_MS = 2000
/**
 * A request is slow after it has been arriving for this long. Lower: nearby clients take buffers
 * from each other, and lose more time by retransmissions than they gain.
 */
const SLOW_MS = 50

/** The memory by which the receive buffers of all connections may exceed their first size. */
export class BufferPool {
  freeBytes: number
  readonly #clock: Clock
  /** The grown buffers in use, with the time of their last use. Both lists are oldest first. */
  readonly #used = new Map<ReceiveBuffer, number>()
  readonly #spare = new Set<ReceiveBuffer>()
  #spareBytes = 0

  constructor(bytes: number, clock: Clock) {
    this.freeBytes = bytes
    this.#clock = clock
  }

  /** Records that a request needs `wantedBytes`, and doubles the buffer as far as it may. */
  use(buffer: ReceiveBuffer, wantedBytes: number): void {
    const nowMs = this.#clock.cachedNow()
    buffer.arrivingSinceMs ??= nowMs
    const isSlow = nowMs - buffer.arrivingSinceMs >= SLOW_MS
    this.#unlist(buffer)
    while (buffer.bytes < wantedBytes && this.#makeRoomToDouble(buffer, isSlow)) this.#resize(buffer, 2 * buffer.bytes)
    this.#markUsed(buffer)
  }

  /** Takes back what the buffer has grown by. Must be called when its connection has closed. */
  release(buffer: ReceiveBuffer): void {
    this.#unlist(buffer)
    if (buffer.bytes > FIRST_BYTES) this.#resize(buffer, FIRST_BYTES)
  }

  /** Amortised O(1). */
  #makeRoomToDouble({ bytes }: ReceiveBuffer, isSlow: boolean): boolean {
    this.#findSpare()
    if (2 * bytes > (this.freeBytes + (isSlow ? this.#spareBytes : 0)) * POOL_SHARE) return false
    for (const spare of this.#spare) {
      if (this.freeBytes >= bytes) break
      this.#unlist(spare)
      while (spare.bytes / 2 >= leastBufferBytes(spare.socket)) this.#resize(spare, spare.bytes / 2)
      this.#markUsed(spare)
    }
    return this.freeBytes >= bytes
  }

  #findSpare(): void {
    for (const [buffer, usedMs] of this.#used) {
      if (this.#clock.cachedNow() - usedMs < SPARE_MS) return
      this.#used.delete(buffer)
      this.#spare.add(buffer)
      this.#spareBytes += buffer.bytes - FIRST_BYTES
    }
  }

  #markUsed(buffer: ReceiveBuffer): void {
    if (buffer.bytes > FIRST_BYTES) this.#used.set(buffer, this.#clock.cachedNow())
  }

  #unlist(buffer: ReceiveBuffer): void {
    this.#used.delete(buffer)
    if (this.#spare.delete(buffer)) this.#spareBytes -= buffer.bytes - FIRST_BYTES
  }

  #resize(buffer: ReceiveBuffer, bytes: number): void {
    this.freeBytes -= bytes - buffer.bytes
    buffer.bytes = bytes
    resizeReceiveBuffer(buffer.socket, bytes)
  }
}

/** One connection's receive buffer. */
export class ReceiveBuffer {
  readonly #pool: BufferPool
  readonly #flow: { readonly socket: { readonly bytesRead: number } }
  /** Only the pool changes the size. */
  bytes: number = FIRST_BYTES
  /** When the current request first used the buffer. */
  arrivingSinceMs: number | null = null
  /** The socket's `bytesRead` when the connection last held no input. */
  #idleBytesRead = 0

  constructor(pool: BufferPool, flow: { readonly socket: { readonly bytesRead: number } }) {
    this.#pool = pool
    this.#flow = flow
  }

  get socket(): object {
    return this.#flow.socket
  }

  /**
   * Asks for a buffer whose window, which is about half of it, holds the current request or
   * pipeline. Must be called after reads, and when the connection has released its input.
   */
  fit(holdsInput: boolean): void {
    const { bytesRead } = this.#flow.socket
    const wantedBytes = 2 * (bytesRead - this.#idleBytesRead)
    if (wantedBytes > Math.max(FIRST_BYTES, this.bytes * USED_SHARE)) this.#pool.use(this, wantedBytes)
    if (holdsInput) return
    this.#idleBytesRead = bytesRead
    this.arrivingSinceMs = null
  }
}
