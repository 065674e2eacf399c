/**
 * Garbage limit: starts garbage collections before unused buffers take much memory.
 *
 * A buffer is outside the heap, and only a garbage collection frees it. V8 starts a collection only
 * after about 64 MiB of buffers have been allocated, because a few large values hardly fill its
 * heap. The buffer pool avoids such garbage where this project allocates. grpc-js cannot use the
 * pool, and makes three copies of a message.
 *
 * Code that handles large buffers therefore reports them here. If the memory outside the heap has
 * grown, the young generation is collected, which takes about a millisecond. If much has survived
 * such collections, the whole heap is collected, in small steps if there is time. Small values need
 * no reports, because they fill the heap fast enough to trigger V8's own collections.
 *
 * A buffer that was in use for some time has left the young generation, and only a collection of
 * the whole heap would find it. That stops the process for tens of milliseconds. The last user of
 * such a buffer therefore calls `discard`, which frees its memory without a collection, after the
 * current callback. One callback can execute thousands of writes, and each can release a large
 * value. So the store calls `retire` instead, which frees the memory before the next write.
 *
 * This needs V8's flag `--expose-gc` (src/launcher/node-flags.ts). A process that was started
 * without it sets the flag itself.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { measureMemory, runInNewContext } from 'node:vm'
import { isMarkedAsUntransferable } from 'node:worker_threads'

/**
 * The memory in buffers is measured each time callers have reported this many bytes of allocations.
 * A measurement takes a few microseconds.
 */
const MEASURE_BYTES = 256 * 1024
/**
 * The young generation of the heap is collected when the memory in buffers has grown by this much.
 * Lower: collections come sooner, so more buffers are still in use at that time and are promoted to
 * the old generation.
 */
const YOUNG_BYTES = 4 * 1024 * 1024
/**
 * The whole heap is collected when this much buffer memory has survived collections of the young
 * generation. Lower: more CPU time.
 */
const OLD_BYTES = 8 * 1024 * 1024
/**
 * Buffers that have survived collections of the young generation cause a full garbage collection
 * only when they amount to at least this share of the heap's size. This makes full collections
 * rarer for a large heap, where they take longer.
 */
const OLD_SHARE = 1 / 4
/**
 * If the survivors have taken this many measurements to accumulate, they grow slowly. The whole
 * heap is then collected in small steps, which V8 has time to finish.
 */
const SLOW_MEASUREMENTS = 256
/**
 * If the memory in buffers has grown by this much since the last collection, the whole heap is
 * collected at once. Such growth comes from a very large message that is about to be copied again,
 * and the copies of the previous message must be freed before that.
 */
const BURST_BYTES = 32 * 1024 * 1024

/**
 * The value for `Buffer.poolSize`, the size of the blocks from which Node cuts small buffers. A
 * block of the default 64 KiB stays in use for so long that it reaches the old generation, where
 * only a full garbage collection frees it. Even small requests would then trigger full collections.
 */
export const SHARED_BLOCK_BYTES = 8 * 1024

export interface Heap {
  /**
   * Measures the memory of the process. `bufferBytes` is the memory outside the heap, including
   * garbage.
   */
  measure(): { readonly heapBytes: number; readonly bufferBytes: number }
  collect(type: 'minor' | 'major'): void
  /** Starts to collect the whole heap in small steps, and returns at once. */
  collectGradually(): void
  /** Calls `task` after the running code has returned, before any other event. */
  defer(task: () => void): void
}

/** The buffers that will be freed after the current callback. */
const discarded = new WeakSet<ArrayBufferLike>()

/**
 * Returns the heap of this process. `storeBytes` returns the size of the store, which is subtracted
 * from the measured buffer memory because it is not garbage.
 */
export function processHeap(storeBytes: () => number): Heap {
  const gc = globalThis.gc ?? exposeGc()
  return {
    measure: () => {
      const { used_heap_size, external_memory } = getHeapStatistics()
      return { heapBytes: used_heap_size, bufferBytes: external_memory - storeBytes() }
    },
    collect: (type) => {
      gc({ type })
      // Another thread frees the buffers, and may get no CPU before the caller allocates again. A
      // further collection waits for that thread.
      if (type === 'major') gc({ type: 'minor' })
    },
    // An eager measurement is the only call that starts incremental marking.
    collectGradually: () => void measureMemory({ execution: 'eager' }),
    defer: (task) => process.nextTick(task),
  }
}

/** The flag takes effect only in new contexts. */
function exposeGc(): NodeJS.GCFunction {
  setFlagsFromString('--expose-gc')
  return runInNewContext('gc')
}

/**
 * Frees the memory of a buffer that was passed to `discard`, unless `keep` was called for it since.
 * A pool block that Node shares among small buffers is never freed. Such blocks are recognized
 * because Node marks them as untransferable.
 */
function detach(buffer: ArrayBuffer): void {
  if (discarded.delete(buffer) && !buffer.detached && !isMarkedAsUntransferable(buffer)) buffer.transfer(0)
}

export class GarbageLimit {
  #heap: Heap | null = null
  #reportedBytes = 0
  /** The measurements since this class last started a full collection. */
  #measurements = 0
  readonly #retired: ArrayBuffer[] = []
  /**
   * The baselines for measuring the growth of buffer memory. The first is the lowest measurement
   * since the last garbage collection, and the second the lowest since the last full collection.
   * The lowest measurement is used because one taken right after a collection would be too high:
   * another thread frees the buffers a little later.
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

  /**
   * Runs a full garbage collection now. Use this if garbage holds memory that this class cannot
   * measure, and that would therefore never trigger a collection.
   */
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

  /** Like `discard`, but `freeRetired` frees the buffer earlier. For the memory of the store. */
  retire(buffer: ArrayBufferLike): void {
    if (this.#heap === null) return
    discarded.add(buffer)
    if (this.#retired.push(buffer as ArrayBuffer) === 1) this.#heap.defer(() => this.freeRetired())
  }

  /**
   * Frees the buffers that were passed to `retire`. Call this between two operations on the store,
   * when no view of a removed entry is in use.
   */
  freeRetired(): void {
    while (this.#retired.length > 0) detach(this.#retired.pop() as ArrayBuffer)
  }

  /**
   * Calls `release` after the current synchronous code has returned. The callback is meant to free
   * memory that this code may still be using.
   */
  releaseLater(release: () => void): void {
    this.#heap?.defer(release)
  }

  /**
   * Cancels a `discard` or `retire` that has not taken effect, because the buffer has a new user.
   */
  keep(buffer: ArrayBufferLike): void {
    discarded.delete(buffer)
  }

  #limit(heap: Heap): void {
    const { heapBytes, bufferBytes } = heap.measure()
    this.#youngBaseBytes = Math.min(this.#youngBaseBytes, bufferBytes)
    this.#oldBaseBytes = Math.min(this.#oldBaseBytes, bufferBytes)
    this.#measurements++
    const grownBytes = bufferBytes - this.#youngBaseBytes
    if (grownBytes < YOUNG_BYTES) return
    const survivedBytes = this.#youngBaseBytes - this.#oldBaseBytes
    const isDue = survivedBytes >= Math.max(OLD_BYTES, heapBytes * OLD_SHARE)
    const isMajor = grownBytes >= BURST_BYTES || (isDue && this.#measurements < SLOW_MEASUREMENTS)
    heap.collect(isMajor ? 'major' : 'minor')
    if (isDue && !isMajor) heap.collectGradually()
    if (isDue || isMajor) this.#measurements = 0
    this.#youngBaseBytes = bufferBytes
    if (isMajor) this.#oldBaseBytes = bufferBytes
  }
}

/** The garbage limit that all code of this process shares. */
export const garbage = new GarbageLimit()
