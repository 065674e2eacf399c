/**
 * Send window: backpressure for the large requests that are in flight to one member.
 *
 * Once a request is sent, its bytes exist several times: in the send queue of its stream, in gRPC,
 * and at the primary, where the request may wait. A request that is held back here exists only
 * once, and counts toward the memory limit of clients. A long send queue would also delay the
 * stream's keepalive pings, so that the connection would be closed.
 */
import type { Clock } from '../../lib/clock.ts'
import { MAKE_ROOM_BYTES } from '../../store/index.ts'
import { SEND_WINDOW_BYTES } from '../options.ts'

interface Window {
  /** The total size of the large requests that were sent and have no response yet. */
  bytes: number
  readonly waiting: (() => void)[]
}

export class SendWindows {
  /**
   * The large requests in flight, by receiving member. A member has an entry only while there are
   * any.
   */
  readonly #windows = new Map<string, Window>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Returns true if a request may be sent now. The caller must then call `leave` after the response
   * or failure. Otherwise `retry` is called when an earlier request has finished.
   */
  enter(name: string, bytes: number, retry: () => void): boolean {
    if (bytes < MAKE_ROOM_BYTES) return true
    const window = this.#windows.get(name) ?? { bytes: 0, waiting: [] }
    this.#windows.set(name, window)
    const hasRoom = window.bytes < SEND_WINDOW_BYTES
    if (hasRoom) window.bytes += bytes
    else window.waiting.push(retry)
    return hasRoom
  }

  /**
   * Subtracts a finished request from the bytes in flight, which lets waiting requests be sent. The
   * subtraction is deferred to avoid recursion, because a waiting request may fail and call `leave`
   * synchronously.
   */
  leave(name: string, bytes: number): void {
    if (bytes >= MAKE_ROOM_BYTES) this.#clock.soon(() => this.#release(name, bytes))
  }

  #release(name: string, bytes: number): void {
    const window = this.#windows.get(name) as Window
    window.bytes -= bytes
    while (window.bytes < SEND_WINDOW_BYTES && window.waiting.length > 0) window.waiting.shift()?.()
    if (window.bytes === 0) this.#windows.delete(name)
  }
}
