/**
 * Message pool: reusable memory for the messages of a stream.
 *
 * Allocating memory for each message would cost more than copying the message. The garbage
 * collector counts memory outside its heap, and at tens of megabytes per second it would mark the
 * whole heap several times a second. So messages are stored one after the other in chunks, and a
 * chunk is reused when all its messages have been freed. One chunk is enough while the receiver
 * keeps up.
 *
 * A message may be freed when it was acknowledged on the only link that it was sent over. Another
 * link may still refer to it, even if that link is broken.
 */
import { buffers } from './buffer-pool.ts'
import { MESSAGE_HEADROOM } from './bytes.ts'

const CHUNK_BYTES = 256 * 1024
/** A larger message gets a buffer of its own from the buffer pool. */
const MAX_SHARED_BYTES = CHUNK_BYTES / 2
const MAX_SPARE_CHUNKS = 4

interface Chunk {
  readonly bytes: Buffer
  /** Start of the free range. */
  at: number
  /** Number of messages that have not been freed. */
  held: number
}

export class MessagePool {
  /** Chunks in use, by their memory, including the one that is being filled. */
  readonly #chunks = new Map<ArrayBufferLike, Chunk>()
  /** Buffers of large messages that have not been freed, by their memory. */
  readonly #large = new Map<ArrayBufferLike, Buffer>()
  readonly #spare: Chunk[] = []
  #filling: Chunk | null = null

  /** Allocates `length` bytes, after `MESSAGE_HEADROOM` unused bytes. */
  allocate(length: number): Buffer {
    const needed = MESSAGE_HEADROOM + length
    if (needed > MAX_SHARED_BYTES) {
      const buffer = buffers.take(needed)
      this.#large.set(buffer.buffer, buffer)
      return buffer.subarray(MESSAGE_HEADROOM, needed)
    }
    const chunk = this.#chunkFor(needed)
    const at = chunk.at + MESSAGE_HEADROOM
    chunk.at = at + length
    chunk.held++
    return chunk.bytes.subarray(at, at + length)
  }

  copyOf(message: Buffer): Buffer {
    const copy = this.allocate(message.length)
    copy.set(message)
    return copy
  }

  /** The message is no longer used. */
  free(message: Buffer): void {
    const chunk = this.#chunks.get(message.buffer)
    if (chunk === undefined) {
      const large = this.#large.get(message.buffer)
      this.#large.delete(message.buffer)
      if (large !== undefined) buffers.release(large)
      return
    }
    if (--chunk.held > 0) return
    if (chunk === this.#filling) chunk.at = 0
    else this.#recycle(chunk)
  }

  /**
   * Must be called when a link closes that may still refer to messages. Memory in use is then not
   * reused.
   */
  detach(): void {
    this.#chunks.clear()
    this.#large.clear()
    this.#filling = null
  }

  #chunkFor(needed: number): Chunk {
    const last = this.#filling
    if (last !== null && last.at + needed <= CHUNK_BYTES) return last
    const chunk = this.#spare.pop() ?? { bytes: Buffer.allocUnsafeSlow(CHUNK_BYTES), at: 0, held: 0 }
    this.#chunks.set(chunk.bytes.buffer, chunk)
    this.#filling = chunk
    return chunk
  }

  #recycle(chunk: Chunk): void {
    this.#chunks.delete(chunk.bytes.buffer)
    if (this.#spare.length >= MAX_SPARE_CHUNKS) return
    chunk.at = 0
    this.#spare.push(chunk)
  }
}
