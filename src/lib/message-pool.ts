/**
 * Message pool: reusable memory for the messages of a stream.
 *
 * Allocating memory for each message would cost more than copying the message. The garbage
 * collector counts memory outside its heap, and at tens of megabytes per second it would mark the
 * whole heap several times a second. So messages are stored one after the other in chunks, and a
 * chunk is reused when all its messages have been freed. One chunk is enough while the receiver
 * keeps up.
 *
 * A message may be freed once it is acknowledged, but only if it was sent over a single link. If
 * the message was resent after a link had broken, the broken link may still refer to the message's
 * memory.
 */
import { buffers } from './buffer-pool.ts'
import { MESSAGE_HEADROOM } from './bytes.ts'

const CHUNK_BYTES = 256 * 1024
/**
 * A message above this size gets a buffer of its own from the buffer pool, instead of a part of a
 * chunk.
 */
const MAX_SHARED_BYTES = CHUNK_BYTES / 2
const MAX_SPARE_CHUNKS = 4

interface Chunk {
  readonly bytes: Buffer
  /** The position in `bytes` at which the next message is placed. */
  at: number
  /** Number of messages that have not been freed. */
  held: number
}

export class MessagePool {
  /** The chunks in use, including the one that is being filled, keyed by their `ArrayBuffer`. */
  readonly #chunks = new Map<ArrayBufferLike, Chunk>()
  /**
   * The buffers of the unfreed messages that are too large for a chunk, keyed by their
   * `ArrayBuffer`.
   */
  readonly #large = new Map<ArrayBufferLike, Buffer>()
  readonly #spare: Chunk[] = []
  #filling: Chunk | null = null

  /**
   * Allocates a message of `length` bytes. `MESSAGE_HEADROOM` unused bytes precede it in memory, so
   * that a transport can prepend its header.
   */
  allocate(length: number): Buffer {
    const needed = MESSAGE_HEADROOM + length
    if (needed > MAX_SHARED_BYTES) return this.adopt(buffers.take(needed), length)
    const chunk = this.#chunkFor(needed)
    const at = chunk.at + MESSAGE_HEADROOM
    chunk.at = at + length
    chunk.held++
    return chunk.bytes.subarray(at, at + length)
  }

  /** Takes over a buffer from the buffer pool that has a message after `MESSAGE_HEADROOM` bytes. */
  adopt(buffer: Buffer, length: number): Buffer {
    this.#large.set(buffer.buffer, buffer)
    return buffer.subarray(MESSAGE_HEADROOM, MESSAGE_HEADROOM + length)
  }

  copyOf(message: Buffer): Buffer {
    const copy = this.allocate(message.length)
    copy.set(message)
    return copy
  }

  /** Returns the memory of a message to the pool. Nothing may use the message afterwards. */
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
   * Forgets all memory that is in use by messages, so that the pool never reuses that memory. Must
   * be called when a link closes, because the link may still be reading unsent messages from it.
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
