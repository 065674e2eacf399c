/**
 * Request body: collects the parts of a body in one buffer. The buffer grows with the bytes that
 * have arrived, so a length that a client only announces takes no memory.
 */
import { buffers } from '../../../lib/buffer-pool.ts'
import { copyBytes, NO_BYTES } from '../../../lib/bytes.ts'

export class RequestBody {
  #buffer = NO_BYTES
  length = 0

  /** The size of the allocated buffer, which can exceed the length of the body. */
  get heldBytes(): number {
    return this.#buffer.length
  }

  /** The body that was received so far. The buffer is valid until `release`. */
  get bytes(): Buffer {
    return this.length === this.#buffer.length ? this.#buffer : this.#buffer.subarray(0, this.length)
  }

  /**
   * Appends a copy of `part`. The buffer doubles as needed, up to `maxBytes`, which the body must
   * not exceed.
   */
  append(part: Buffer, maxBytes: number): void {
    const length = this.length + part.length
    if (length > this.#buffer.length) {
      const larger = buffers.take(Math.min(maxBytes, Math.max(length, 2 * this.length)))
      copyBytes(this.#buffer, 0, this.length, larger, 0)
      buffers.release(this.#buffer)
      this.#buffer = larger
    }
    this.#buffer.set(part, this.length)
    this.length = length
  }

  release(): void {
    buffers.release(this.#buffer)
    this.#buffer = NO_BYTES
    this.length = 0
  }
}
