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

/** Reported bytes between two measurements, which take a few microseconds each. */
const MEASURE_BYTES = 256 * 1024
/** Growth after which the young generation is collected. Lower: more buffers survive. */
const YOUNG_BYTES = 4 * 1024 * 1024
/** Survivors after which the whole heap is collected. Lower: more CPU time. */
const OLD_BYTES = 8 * 1024 * 1024
/** A large heap takes longer to collect, so survivors may reach this share of it. */
const OLD_SHARE = 1 / 4
/**
 * After this much growth at once, the whole heap is collected without waiting for survivors. A very
 * large message is copied again right away, and the copies of the previous one must be gone first.
 */
const BURST_BYTES = 32 * 1024 * 1024

/**
 * For `Buffer.poolSize`: the blocks from which Node cuts small buffers. A block of its default
 * 64 KiB is in use for so long that it leaves the young generation. Small requests alone then cause
 * a collection of the whole heap from here.
 */
export const SHARED_BLOCK_BYTES = 8 * 1024

export interface Heap {
  /** `bufferBytes` is the memory outside the heap, including garbage. */
  measure(): { readonly heapBytes: number; readonly bufferBytes: number }
  collect(type: 'minor' | 'major'): void
  /** Calls `task` after the running code has returned, before any other event. */
  defer(task: () => void): void
}

/** The buffers that are freed after the running code. */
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

/** Node marks the memory that it shares among buffers. */
function detach(buffer: ArrayBuffer): void {
  if (discarded.delete(buffer) && !buffer.detached && !isMarkedAsUntransferable(buffer)) buffer.transfer(0)
}

export class GarbageLimit {
  #heap: Heap | null = null
  #reportedBytes = 0
  /**
   * The lowest measurements since the last collection, and since the last major one. One
   * measurement after a collection is not enough, because another thread frees the buffers.
   */
  #youngBaseBytes = Number.POSITIVE_INFINITY
  #oldBaseBytes = Number.POSITIVE_INFINITY

  /** The other methods have no effect before this call. */
  watch(heap: Heap): void {
    this.#heap = heap
  }

  /** Buffers of about this size were allocated or dropped. May collect garbage during the call. */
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

  /** Nothing may use the buffer or any view of it after the running code has returned. */
  discard(buffer: ArrayBufferLike): void {
    if (this.#heap === null) return
    discarded.add(buffer)
    this.#heap.defer(() => detach(buffer as ArrayBuffer))
  }

  /** Calls `release`, which gives up some memory, after the running code has returned. */
  releaseLater(release: () => void): void {
    this.#heap?.defer(release)
  }

  /** Takes back a `discard` of the running code, because the buffer has a new user. */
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

/** The limit of this process. */
export const garbage = new GarbageLimit()
