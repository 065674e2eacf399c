/**
 * Response window: limits the large results of transactions and scripts that are on their way to
 * one member. It works like the window of TCP.
 *
 * A member forwards many such requests at once while it has room, because nearly all have small
 * results. So the primary counts the bytes of the large ones, and each request names the count that
 * its sender has last heard of. If that is too far behind, the request is refused with the present
 * count. The refusal arrives after those results, and the sender asks for room again.
 */
import { RESPONSE_WINDOW_BYTES } from '../options.ts'
import { SMALL_RESULT_BYTES } from '../response-room.ts'

/** Both directions between this member and one other. */
export class ResponseWindow {
  /** As the sender of requests: the count in the last refusal. */
  heardBytes = 0
  /** As the primary: large results that were produced, and those of them that were sent. */
  #producedBytes = 0
  #sentBytes = 0

  /** The count for a refusal. */
  get sentBytes(): number {
    return this.#sentBytes
  }

  /** Whether a request with this count may be executed. That of another process may be ahead. */
  admits(heardBytes: number): boolean {
    return heardBytes <= this.#sentBytes && this.#producedBytes - heardBytes < RESPONSE_WINDOW_BYTES
  }

  /** The results of a request have grown from `before` to `bytes`. They may wait for a replica. */
  produced(before: number, bytes: number): void {
    this.#producedBytes += counted(bytes) - counted(before)
  }

  /** The response to a request whose results had grown to `bytes` was sent. */
  sent(bytes: number): void {
    this.#sentBytes += counted(bytes)
  }
}

function counted(bytes: number): number {
  return bytes > SMALL_RESULT_BYTES ? bytes : 0
}
