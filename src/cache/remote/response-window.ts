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

/** The state of the window between this member and one other member, for both directions. */
export class ResponseWindow {
  /** As the sender of requests: the primary's `sentBytes` in its last refusal. */
  heardBytes = 0
  /**
   * As the primary: the total bytes of the large results that were produced, and that were sent.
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
   * Whether a request whose sender has heard of `heardBytes` may be executed. A count above
   * `sentBytes` stems from an earlier process of this member, and is refused.
   */
  admits(heardBytes: number): boolean {
    return heardBytes <= this.#sentBytes && this.#producedBytes - heardBytes < RESPONSE_WINDOW_BYTES
  }

  /**
   * Records that the results of a request have grown from `before` to `bytes`. They are not sent
   * yet.
   */
  produced(before: number, bytes: number): void {
    this.#producedBytes += counted(bytes) - counted(before)
  }

  /** Records that the response to a request was sent, whose results had a size of `bytes`. */
  sent(bytes: number): void {
    this.#sentBytes += counted(bytes)
  }
}

function counted(bytes: number): number {
  return bytes > SMALL_RESULT_BYTES ? bytes : 0
}
