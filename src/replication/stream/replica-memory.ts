/**
 * Replica memory: what a primary knows about the memory of one replica.
 *
 * Each acknowledgement reports the free memory after the acknowledged messages, like the receive
 * window of TCP. The primary subtracts what the later messages will add, and adds what they free.
 */

/** The numbers of bytes may be negative. */
export interface MemoryReport {
  /** Can be added without an eviction. */
  readonly freeBytes: number
  /** Can be added if all evictable entries are evicted. See `Store.roomBytes`. */
  readonly roomBytes: number
  /** Snapshots may add this much. */
  readonly snapshotBytes: number
  /** See `Store.isOverLimit`. */
  readonly isOverLimit: boolean
  /** When the previous access epoch began, in ms since 1970. */
  readonly previousEpochMs: number
}

/** The sums of all changes up to a position of the stream, in bytes. */
export interface Growth {
  readonly bytes: number
  /** The part that may not be evicted. */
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

  /** The growth by all frames so far. */
  get growth(): Growth {
    return { bytes: this.#bytes, protectedBytes: this.#protectedBytes }
  }

  /** The next frame adds `bytes` to the replica. Negative for a removal. */
  add(bytes: number, isProtected: boolean = false): void {
    this.#bytes += bytes
    if (isProtected) this.#protectedBytes += bytes
  }

  reported(report: MemoryReport): void {
    this.#report = report
  }

  /** The reports include the frames up to this growth. */
  acknowledged(growth: Growth): void {
    this.#acknowledged = growth
  }
}
