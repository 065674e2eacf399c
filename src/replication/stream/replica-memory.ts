/**
 * Replica memory: what a primary knows about the memory of one replica.
 *
 * Each acknowledgement reports how much memory the replica has free, like the receive window of
 * TCP. Messages that are not acknowledged yet are missing from that figure. So the primary corrects
 * it by the memory that those messages will use or free.
 */

/**
 * A replica's report of its free memory. A number of bytes is negative if the replica is already
 * over the corresponding limit.
 */
export interface MemoryReport {
  /** The bytes that can be added without an eviction. */
  readonly freeBytes: number
  /**
   * The bytes that can be added if all evictable entries are evicted. See `Store.availableBytes`.
   */
  readonly availableBytes: number
  /** The number of bytes of snapshot data that the replica can still accept. */
  readonly snapshotBytes: number
  /** Whether the replica's store is far over its memory limit. See `Store.isOverdrawn`. */
  readonly isOverLimit: boolean
  /**
   * Each store divides time into periods, called epochs, and ranks entries for eviction by the
   * epoch of their last access. This is the time at which the replica's previous epoch began, in ms
   * since 1970. The primary keeps its own epochs in step with it, so that both rank entries alike.
   */
  readonly previousEpochMs: number
}

/**
 * A running total of the memory that a replication stream has added to the replica, in bytes.
 * Writes increase the total, and removals decrease it.
 */
export interface Growth {
  readonly bytes: number
  /** The part of `bytes` in entries that may not be evicted. */
  readonly protectedBytes: number
}

export const UNLIMITED: MemoryReport = {
  freeBytes: Number.POSITIVE_INFINITY,
  availableBytes: Number.POSITIVE_INFINITY,
  snapshotBytes: Number.POSITIVE_INFINITY,
  isOverLimit: false,
  previousEpochMs: 0,
}

export class ReplicaMemory {
  #report = UNLIMITED
  #acknowledged: Growth = { bytes: 0, protectedBytes: 0 }
  #bytes = 0
  #protectedBytes = 0
  #markedBytes = 0
  #markedProtectedBytes = 0

  get freeBytes(): number {
    return this.#report.freeBytes - (this.#bytes - this.#acknowledged.bytes)
  }

  get availableBytes(): number {
    return this.#report.availableBytes - (this.#protectedBytes - this.#acknowledged.protectedBytes)
  }

  get snapshotBytes(): number {
    return this.#report.snapshotBytes - (this.#bytes - this.#acknowledged.bytes)
  }

  get isOverLimit(): boolean {
    return this.#report.isOverLimit
  }

  /**
   * The net number of bytes that all frames written to the stream so far add to the replica's
   * memory.
   */
  get growth(): Growth {
    return { bytes: this.#bytes, protectedBytes: this.#protectedBytes }
  }

  /**
   * Records that the next frame adds `bytes` to the replica's memory. `bytes` is negative for a
   * removal.
   */
  add(bytes: number, isProtected: boolean = false): void {
    this.#bytes += bytes
    if (isProtected) this.#protectedBytes += bytes
  }

  mark(): void {
    this.#markedBytes = this.#bytes
    this.#markedProtectedBytes = this.#protectedBytes
  }

  /** Takes back the calls of `add` since `mark`. */
  rewind(): void {
    this.#bytes = this.#markedBytes
    this.#protectedBytes = this.#markedProtectedBytes
  }

  reported(report: MemoryReport): void {
    this.#report = report
  }

  /**
   * Called when the replica acknowledges a message. `growth` is the total memory that the stream
   * has added to the replica up to that message. The replica's reports of its free memory now
   * account for that memory, so the primary stops subtracting it from them.
   */
  acknowledged(growth: Growth): void {
    this.#acknowledged = growth
  }
}
