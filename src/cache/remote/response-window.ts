/**
 * Response window: flow control for the large results of transactions and scripts that are in
 * flight to one member. It works like the window of TCP.
 *
 * A member forwards many transactions and scripts at once, because nearly all have small results.
 * To limit the large results, the primary counts the bytes of those that it produces for that
 * member. Each request acknowledges a byte count: the last one that the primary has reported.
 *
 * If too many bytes are unacknowledged, the primary refuses the request and reports its current
 * count. The refusal arrives after the counted results. So when the member sends the request again,
 * it has received these results and knows whether it still has response memory. Only a result in
 * a batch that waits for a replica can arrive later.
 */
import { RESPONSE_WINDOW_BYTES } from '../options.ts'
import { SMALL_RESULT_BYTES } from '../response-room.ts'

/** The counts wrap around here, because they travel in 48 bits. 100 MB/s reach that in a month. */
const WRAP_BYTES = 2 ** 48

/**
 * The flow-control counters for large results between this member and one other member, in both
 * directions.
 */
export class ResponseWindow {
  /**
   * The total bytes of large results that the other member has sent to this member, as the other
   * member reported when it last refused a request. Every request that this member forwards to it
   * carries this count as an acknowledgement.
   */
  heardBytes = 0
  /** The total bytes of all results for the other member, including the small ones. */
  resultBytes = 0
  /**
   * The total bytes of the large results that this member, as a primary, has produced for the other
   * member, and how many of these bytes it has sent.
   */
  #producedBytes = 0
  #sentBytes = 0

  /**
   * The total bytes of the large results that were sent to the other member. This count is reported
   * to that member whenever flow control refuses one of its requests.
   */
  get sentBytes(): number {
    return this.#sentBytes
  }

  /**
   * Whether a forwarded request may be executed. `heardBytes` is the number of result bytes that
   * its sender has acknowledged, and the unacknowledged rest must be below `RESPONSE_WINDOW_BYTES`.
   * A count above `sentBytes` dates from before a restart or a wrap-around, and is refused too.
   */
  admits(heardBytes: number): boolean {
    return heardBytes <= this.#sentBytes && this.#producedBytes - heardBytes < RESPONSE_WINDOW_BYTES
  }

  /** Records that the unsent results of a request have grown from `before` bytes to `bytes`. */
  produced(before: number, bytes: number): void {
    this.resultBytes += bytes - before
    this.#producedBytes += counted(bytes) - counted(before)
  }

  /** Records that a response was sent. `bytes` is the size of its results. */
  sent(bytes: number): void {
    this.#sentBytes += counted(bytes)
    if (this.#sentBytes < WRAP_BYTES) return
    this.#sentBytes -= WRAP_BYTES
    this.#producedBytes -= WRAP_BYTES
  }
}

function counted(bytes: number): number {
  return bytes > SMALL_RESULT_BYTES ? bytes : 0
}
