/**
 * Response window: flow control for the large results of transactions and scripts that are in
 * flight to one member. It works like the window of TCP.
 *
 * A member forwards many such requests at once, because nearly all have small results. So the
 * primary counts the bytes of the large results, and each request carries the count that its sender
 * has last heard of. If that count is too far behind, the primary refuses the request and sends the
 * current count. The refusal arrives after those results, so the sender then knows whether it still
 * has response memory.
 */
import { RESPONSE_WINDOW_BYTES } from '../options.ts'
import { SMALL_RESULT_BYTES } from '../response-room.ts'

/**
 * The flow-control counters for large results between this member and one other member, in both
 * directions.
 */
export class ResponseWindow {
  /**
   * Used when this member forwards requests: how many bytes of large results the other member had
   * sent here, according to its last refusal. Requests carry this count as an acknowledgement.
   */
  heardBytes = 0
  /**
   * Used when this member is the primary: the total bytes of the large results that it has produced
   * for the other member, and how many of these bytes it has sent.
   */
  #producedBytes = 0
  #sentBytes = 0

  /**
   * The total bytes of the large results sent to the other member. A refusal reports this count.
   */
  get sentBytes(): number {
    return this.#sentBytes
  }

  /**
   * Whether a forwarded request may be executed. `heardBytes` is the number of result bytes that
   * its sender has acknowledged, and the unacknowledged rest must be below `RESPONSE_WINDOW_BYTES`.
   * A count above `sentBytes` dates from before a restart of this member, and is refused too.
   */
  admits(heardBytes: number): boolean {
    return heardBytes <= this.#sentBytes && this.#producedBytes - heardBytes < RESPONSE_WINDOW_BYTES
  }

  /** Records that the unsent results of a request have grown from `before` bytes to `bytes`. */
  produced(before: number, bytes: number): void {
    this.#producedBytes += counted(bytes) - counted(before)
  }

  /** Records that a response was sent. `bytes` is the size of its results. */
  sent(bytes: number): void {
    this.#sentBytes += counted(bytes)
  }
}

function counted(bytes: number): number {
  return bytes > SMALL_RESULT_BYTES ? bytes : 0
}
