/**
 * Abandonment: finds out whether the client of a socket has given up (`cache/requester.ts`), and
 * sums up how long its unexecuted input has waited.
 *
 * A client has given up if it has closed its side, with two exceptions. A client that wants no
 * replies has nothing to wait for, so its close is no timeout. And a client that accepts a reply
 * after closing its side has only half-closed: a closed socket answers with a reset.
 *
 * Input can also wait in the kernel, while the member stalls. Such input is **late**. If its client
 * has given up, its writes are dropped one by one. Deletions in a cache still run: a late deletion
 * costs a miss, but a lost one leaves an old value.
 */
import type { Socket } from 'node:net'
import { HALF_CLOSE_MS } from '../cache/options.ts'
import { isAbandoned } from '../cache/requester.ts'
import type { InputWait } from '../requests/work-limit.ts'
import { sentBytes } from './shared-read-buffer.ts'
import { inputAgeMs, peerStateOf } from './socket-buffers.ts'

export interface ReplyingConnection {
  /** False while the client has turned its replies off. */
  readonly wantsReplies?: boolean
}

/** The part of `WorkLimit` that all connections share. */
interface Shared {
  abandonedTotal: number
  readonly limits: { readonly runsLateDeletions: boolean }
}

export class Abandonment implements InputWait {
  /** True from a read of late input until the client sends more after a reply. */
  isLate = false
  readonly #socket: Socket
  readonly #connection: ReplyingConnection
  readonly #shared: Shared
  /** The sum of the waits since the last reply, and the bytes sent at the end of the last wait. */
  #waitedMs = 0
  #sentBytes = 0
  #state: 'open' | 'closed' | 'half-closed' | 'given up' = 'open'
  /** The bytes sent before the late input was read. */
  #lateSentBytes = 0
  /** It stays true, so that no later write overtakes a dropped one. */
  #hasDroppedWrite = false

  constructor(socket: Socket, connection: ReplyingConnection, shared: Shared) {
    this.#socket = socket
    this.#connection = connection
    this.#shared = shared
  }

  /**
   * Call this before input is executed. `unreadMs` is the time for which the member has been ready
   * to read the socket, and has not read it. Only the kernel can tell a stall from an idle client.
   */
  received(unreadMs: number): void {
    if (unreadMs >= HALF_CLOSE_MS && inputAgeMs(this.#socket) >= HALF_CLOSE_MS) {
      this.isLate = true
      this.#lateSentBytes = sentBytes(this.#socket)
    } else if (this.isLate && !this.#hasDroppedWrite) this.isLate = sentBytes(this.#socket) === this.#lateSentBytes
  }

  /** If true, the caller must answer the next write with `ABANDONED`, and go on with the input. */
  dropsWrite(isDeletion: boolean): boolean {
    if (!this.isLate || this.#connection.wantsReplies === false) return false
    if (isDeletion && this.#shared.limits.runsLateDeletions) return false
    if (!this.#hasDroppedWrite && this.#hasLeft()) {
      if (this.#state !== 'given up') this.#shared.abandonedTotal++
      this.#hasDroppedWrite = true
    }
    return this.#hasDroppedWrite
  }

  /** Records the end of a wait that the member has imposed on the client's input. */
  waited(ms: number): void {
    this.#noticeReplies()
    if (this.#connection.wantsReplies !== false) this.#waitedMs += ms
  }

  /** Forgets the waits, once all input has been executed. */
  reset(): void {
    this.#waitedMs = 0
  }

  /** If true, the caller must drop the input and send `ABANDONED`. Cheap unless it has waited. */
  get isInputAbandoned(): boolean {
    if (this.#state === 'given up') return true
    if (this.#waitedMs > 0) this.#noticeReplies()
    if (this.#waitedMs === 0) return false
    // After a reset, no more time is needed to rule out a half-close.
    return isAbandoned({ requester: this }, this.#look() === 'reset' ? HALF_CLOSE_MS : this.#waitedMs)
  }

  /** See `Requester`. It stays true, so that no later request overtakes a dropped one. */
  hasGivenUp(): boolean {
    if (this.#state === 'given up') return true
    if (this.#connection.wantsReplies === false || !this.#hasLeft()) return false
    this.#state = 'given up'
    if (!this.#hasDroppedWrite) this.#shared.abandonedTotal++
    return true
  }

  #hasLeft(): boolean {
    const peer = this.#look()
    return peer === 'reset' || (peer === 'closed' && this.#state !== 'half-closed')
  }

  /** Asks the kernel, which knows of a close even while the socket is not read. */
  #look(): ReturnType<typeof peerStateOf> {
    if (this.#socket.destroyed) return 'reset'
    this.#noticeReplies()
    const peer = peerStateOf(this.#socket)
    if (peer === 'closed' && this.#state === 'open') this.#state = 'closed'
    return peer
  }

  #noticeReplies(): void {
    const bytes = sentBytes(this.#socket)
    if (bytes === this.#sentBytes) return
    this.#sentBytes = bytes
    this.#waitedMs = 0
    if (this.#state === 'closed') this.#state = 'half-closed'
  }
}
