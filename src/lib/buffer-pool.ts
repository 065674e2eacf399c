/**
 * Buffer pool: reuses large buffers.
 *
 * V8 counts memory outside its heap, and marks the whole heap each time some tens of megabytes have
 * been allocated. With values of 1 MB, that costs several times as much as the requests themselves.
 * Small buffers are cheap, because Node cuts them from a shared one.
 */
import { garbage } from './garbage.ts'

/** Buffers below this size are not pooled, but allocated afresh each time. */
export const MIN_POOLED_BYTES = 32 * 1024
/**
 * The most memory that the pool keeps in unused buffers. A single buffer above this size is freed
 * instead of pooled.
 */
export const MAX_IDLE_BYTES = 16 * 1024 * 1024
/**
 * Pooled buffers are rounded up to one of 2^3 sizes between each two powers of two, so a buffer
 * wastes at most an eighth of its size.
 */
const SIZE_BITS = 3

export class BufferPool {
  /** Unused buffers, the least recently used first. */
  readonly #idle: Buffer[] = []
  #idleBytes = 0

  /** Returns a buffer of at least `bytes` bytes, with arbitrary content. */
  take(bytes: number): Buffer {
    if (bytes < MIN_POOLED_BYTES) return Buffer.allocUnsafe(bytes)
    // Report the bytes to the garbage limit, which decides when to start a garbage collection. Do
    // so even if a pooled buffer is reused, because storing the large value may turn one of the
    // store's memory segments into garbage.
    garbage.report(bytes)
    const step = 2 ** (31 - Math.clz32(bytes) - SIZE_BITS)
    const size = Math.ceil(bytes / step) * step
    const index = this.#idle.findLastIndex(({ length }) => length === size)
    return index === -1 ? Buffer.allocUnsafeSlow(size) : this.#remove(index)
  }

  /** Returns a buffer from `take` to the pool. Nothing may use it or a view of it afterwards. */
  release(buffer: Buffer): void {
    if (buffer.length < MIN_POOLED_BYTES) return
    if (buffer.length > MAX_IDLE_BYTES) {
      garbage.discard(buffer.buffer)
      return
    }
    this.#idle.push(buffer)
    this.#idleBytes += buffer.length
    while (this.#idleBytes > MAX_IDLE_BYTES) garbage.discard(this.#remove(0).buffer)
  }

  #remove(index: number): Buffer {
    const [buffer] = this.#idle.splice(index, 1) as [Buffer]
    this.#idleBytes -= buffer.length
    return buffer
  }
}

/** The pool of this process. */
export const buffers = new BufferPool()
