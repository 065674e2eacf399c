/**
 * Replica memory: what a primary knows about the memory of one replica.
 *
 * Each acknowledgement reports the free memory after the acknowledged messages, like the receive
 * window of TCP. The primary subtracts what the later messages will add, and adds what they free.
 */

/** A replica's report of its memory. The numbers of bytes are negative if it is over a limit. */
export interface MemoryReport {
  /** The bytes that can be added without an eviction. */
  readonly freeBytes: number
  /** The bytes that can be added if all evictable entries are evicted. See `Store.roomBytes`. */
  readonly roomBytes: number
  /** The bytes that snapshots may add. */
  readonly snapshotBytes: number
  /** Whether the replica's store exceeds its memory limit. See `Store.isOverLimit`. */
  readonly isOverLimit: boolean
  /**
   * When the previous access epoch of the replica's store began, in ms since 1970. Stores divide
   * time into epochs to rank entries for eviction. The primary keeps its epochs in step with the
   * replica's, so that both rank entries alike.
   */
  readonly previousEpochMs: number
}

/** The net memory that all frames up to a position of the stream add to the replica, in bytes. */
export interface Growth {
  readonly bytes: number
  /** The part of `bytes` in entries that may not be evicted. */
  readonly protectedBytes: number
}

export const UNLIMITED: MemoryReport = {
  freeBytes: Number.POSITIVE_INFINITY,
  roomBytes: Number.POSITIVE_INFINITY,
  snapshotBytes: Number.POSITIVE_INFINITY,
  isOverLimit: false,
  previousEpochMs: 0,
}

export class ReplicaMemory {
  #report = UNLIMITED
  #acknowledged: Growth = { bytes: 0, protectedBytes: 0 }
  #bytes = 0
  #protectedBytes = 0

  get freeBytes(): number {
    return this.#report.freeBytes - (this.#bytes - this.#acknowledged.bytes)
  }

  get roomBytes(): number {
    return this.#report.roomBytes - (this.#protectedBytes - this.#acknowledged.protectedBytes)
  }

  get snapshotBytes(): number {
    return this.#report.snapshotBytes - (this.#bytes - this.#acknowledged.bytes)
  }

  get isOverLimit(): boolean {
    return this.#report.isOverLimit
  }

  /** The net memory that all frames so far add to the replica. */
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

  reported(report: MemoryReport): void {
    this.#report = report
  }

  /**
   * Called when the replica acknowledges a message. `growth` is the memory that all frames up to
   * that message add. The replica's own reports include this memory from now on, so it is no longer
   * subtracted from them.
   */
  acknowledged(growth: Growth): void {
    this.#acknowledged = growth
  }
}
