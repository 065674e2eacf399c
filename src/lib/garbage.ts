/**
 * Garbage limit: starts collections before unused buffers take much memory.
 *
 * A buffer is outside the heap, and only a garbage collection frees it. V8 waits for about 64 MiB
 * of them, because a few large values hardly fill its heap. The buffer pool avoids such garbage
 * where this project allocates. grpc-js cannot use the pool, and makes three copies of a message.
 *
 * Code that handles large buffers therefore reports them here. If the memory outside the heap has
 * grown, the young generation is collected, which takes about a millisecond. If much has survived
 * such collections, the whole heap is collected. Small values fill the heap fast enough for V8's
 * own collections to come first.
 *
 * A buffer that was in use for some time has left the young generation, and only a collection of
 * the whole heap would find it. That stops the process for tens of milliseconds. The last user of
 * such a buffer therefore calls `discard`, which frees its memory without a collection.
 *
 * Node needs the flag `--expose-gc` for this (scripts/node-flags.ts).
 */
import { getHeapStatistics } from 'node:v8'
import { isMarkedAsUntransferable } from 'node:worker_threads'

/** Memory is measured after this many reported bytes. A measurement takes a few microseconds. */
const MEASURE_BYTES = 256 * 1024
/**
 * The young generation is collected when buffer memory has grown by this much. Lower: more buffers
 * are still in use then, and move to the old generation.
 */
const YOUNG_BYTES = 4 * 1024 * 1024
/**
 * The whole heap is collected when this much buffer memory has survived collections of the young
 * generation. Lower: more CPU time.
 */
const OLD_BYTES = 8 * 1024 * 1024
/**
 * A large heap takes longer to collect, so the surviving buffers may also grow to this share of the
 * heap's size.
 */
const OLD_SHARE = 1 / 4
/**
 * If buffers have grown by this much since the last collection, the whole heap is collected at
 * once, not only the young generation. A very large message is copied again right away, and the
 * copies of the previous one must be gone first.
 */
const BURST_BYTES = 32 * 1024 * 1024

/**
 * The value for `Buffer.poolSize`, the size of the blocks from which Node cuts small buffers. A
 * block of the default 64 KiB is in use for so long that it reaches the old generation. Small
 * requests alone would then make this module collect the whole heap.
 */
export const SHARED_BLOCK_BYTES = 8 * 1024

export interface Heap {
  /** `bufferBytes` is the memory outside the heap, including garbage. */
  measure(): { readonly heapBytes: number; readonly bufferBytes: number }
  collect(type: 'minor' | 'major'): void
  /** Calls `task` after the running code has returned, before any other event. */
  defer(task: () => void): void
}

/** The buffers that will be freed after the current callback. */
const discarded = new WeakSet<ArrayBufferLike>()

/** The heap of this process. `storeBytes` returns the size of the store, which is no garbage. */
export function processHeap(storeBytes: () => number): Heap {
  return {
    measure: () => {
      const { used_heap_size, external_memory } = getHeapStatistics()
      return { heapBytes: used_heap_size, bufferBytes: external_memory - storeBytes() }
    },
    collect: (type) => globalThis.gc?.({ type }),
    defer: (task) => process.nextTick(task),
  }
}

/**
 * Frees a buffer that is still discarded. Skips the blocks that Node shares among small buffers,
 * which it marks as untransferable.
 */
function detach(buffer: ArrayBuffer): void {
  if (discarded.delete(buffer) && !buffer.detached && !isMarkedAsUntransferable(buffer)) buffer.transfer(0)
}

export class GarbageLimit {
  #heap: Heap | null = null
  #reportedBytes = 0
  /**
   * The lowest measured buffer memory since the last collection, and since the last major one. A
   * single measurement after a collection would be too high, because another thread frees the
   * buffers.
   */
  #youngBaseBytes = Number.POSITIVE_INFINITY
  #oldBaseBytes = Number.POSITIVE_INFINITY

  /** Starts to limit the garbage of `heap`. The other methods have no effect before this call. */
  watch(heap: Heap): void {
    this.#heap = heap
  }

  /**
   * Reports that buffers of about this size were allocated or dropped. May collect garbage
   * synchronously.
   */
  report(bytes: number): void {
    this.#reportedBytes += bytes
    if (this.#reportedBytes < MEASURE_BYTES) return
    this.#reportedBytes = 0
    if (this.#heap !== null) this.#limit(this.#heap)
  }

  /** Collects the whole heap now, for memory that `measure` does not see. */
  collect(): void {
    this.#heap?.collect('major')
  }

  /**
   * Frees a buffer after the current callback has returned. Nothing may use the buffer or a view of
   * it after that.
   */
  discard(buffer: ArrayBufferLike): void {
    if (this.#heap === null) return
    discarded.add(buffer)
    this.#heap.defer(() => detach(buffer as ArrayBuffer))
  }

  /** Calls `release`, which gives up some memory, after the running code has returned. */
  releaseLater(release: () => void): void {
    this.#heap?.defer(release)
  }

  /**
   * Cancels a `discard` that was made in the current callback, because the buffer has a new user.
   */
  keep(buffer: ArrayBufferLike): void {
    discarded.delete(buffer)
  }

  #limit(heap: Heap): void {
    const { heapBytes, bufferBytes } = heap.measure()
    this.#youngBaseBytes = Math.min(this.#youngBaseBytes, bufferBytes)
    this.#oldBaseBytes = Math.min(this.#oldBaseBytes, bufferBytes)
    const grownBytes = bufferBytes - this.#youngBaseBytes
    if (grownBytes < YOUNG_BYTES) return
    const survivedBytes = this.#youngBaseBytes - this.#oldBaseBytes
    const isMajor = grownBytes >= BURST_BYTES || survivedBytes >= Math.max(OLD_BYTES, heapBytes * OLD_SHARE)
    heap.collect(isMajor ? 'major' : 'minor')
    this.#youngBaseBytes = bufferBytes
    if (isMajor) this.#oldBaseBytes = bufferBytes
  }
}

/** The garbage limit that all code of this process shares. */
export const garbage = new GarbageLimit()
