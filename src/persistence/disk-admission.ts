/**
 * Disk admission: decides whether the volume of a store can take a write or a snapshot.
 *
 * The primary asks before each write. The write waits while the disk is behind (`backlog.ts`), and
 * is refused while the log has failed, the disk hangs, or the volume is nearly full. A cache
 * accepts every write.
 *
 * Only a snapshot frees space, so the log of a store never takes the space of one in progress. The
 * primary counts that space as used, and a replica accepts a gap instead.
 *
 * `log-folder.ts` measures the volume. `disk-log.ts` acts on the answers, and passes its state and
 * `waitingBytes`, the size of the changes that are not written yet.
 */
import type { Logger } from '../lib/logger.ts'
import type { StoreLog, VolumeStats } from '../model/store-log.ts'
import type { Backlog } from './backlog.ts'
import type { LogFolder } from './log-folder.ts'

/**
 * A store refuses writes while less space is free than the smaller of this size and this share of
 * the volume. The reserve takes the last write that was accepted, and the records of a restart.
 */
const RESERVE_BYTES = 64 * 1024 * 1024
const RESERVE_SHARE = 1 / 16

/** `opening`: the log has no file yet. `failed`: the log drops changes, has a gap, or is stuck. */
export type LogState = 'opening' | 'open' | 'failed'

interface DiskAdmissionParts {
  readonly isDurable: boolean
  readonly logger: Logger
  readonly store: { stats(): { readonly bytes: number } }
}

type FolderSpace = Readonly<Pick<LogFolder, 'capacityBytes' | 'freeBytes' | 'replacedBytes'>>
type DiskProgress = Readonly<Pick<Backlog, 'isHung' | 'exceedsWindow'>>

interface RunningSnapshot {
  /** The bytes that are written so far. */
  readonly bytes: number
}

export class DiskAdmission {
  readonly #parts: DiskAdmissionParts
  readonly #folder: FolderSpace
  readonly #backlog: DiskProgress
  /** The size of the store's data at the last write to a file. 0 in a cache. */
  #dataBytes = 0
  #snapshot: RunningSnapshot | null = null
  #wasRefusing = false

  constructor(parts: DiskAdmissionParts, folder: FolderSpace, backlog: DiskProgress) {
    this.#parts = parts
    this.#folder = folder
    this.#backlog = backlog
  }

  /** Must be called after each write to a file. */
  measureData(): void {
    if (this.#parts.isDurable) this.#dataBytes = this.#parts.store.stats().bytes
  }

  /** Reserves space for a snapshot that has begun. `null` ends the reservation. */
  reserveFor(snapshot: RunningSnapshot | null): void {
    this.#snapshot = snapshot
  }

  /** See `StoreLog.admission`. */
  decide(state: LogState, waitingBytes: number): StoreLog['admission'] {
    if (!this.#parts.isDurable) return 'accept'
    if (this.#isFailing(state, waitingBytes)) return 'refuse'
    return state === 'opening' || this.#backlog.exceedsWindow(waitingBytes) ? 'wait' : 'accept'
  }

  /** Logs a message if the refusal of writes has begun or ended since the last call. */
  logChange(state: LogState, waitingBytes: number): void {
    const { logger } = this.#parts
    if (this.#wasRefusing === (this.decide(state, waitingBytes) === 'refuse')) return
    this.#wasRefusing = !this.#wasRefusing
    const volume = this.volume(state, waitingBytes)
    if (this.#wasRefusing)
      logger.error({ ...volume }, 'the volume is full or failing: as a primary, this member refuses writes')
    else logger.info({}, 'the volume takes writes again')
  }

  volume(state: LogState, waitingBytes: number): VolumeStats {
    const { capacityBytes, freeBytes } = this.#folder
    const isFailing = this.#isFailing(state, waitingBytes)
    return { usedBytes: Math.max(0, capacityBytes - freeBytes), capacityBytes, isFailing }
  }

  /** The space that will be free when the waiting changes and the running snapshot are written. */
  availableBytes(waitingBytes: number): number {
    const { capacityBytes, freeBytes } = this.#folder
    if (capacityBytes === 0) return Number.POSITIVE_INFINITY
    return freeBytes - waitingBytes - this.#snapshotSpaceBytes
  }

  /** Whether only the reserve is left. This and the next three methods return false in a cache. */
  isFull(waitingBytes: number): boolean {
    return this.#parts.isDurable && this.availableBytes(waitingBytes) < this.#reserveBytes
  }

  isHalfOfReserveUsed(waitingBytes: number): boolean {
    return this.#parts.isDurable && this.availableBytes(waitingBytes) < this.#reserveBytes / 2
  }

  lacksSnapshotSpace(waitingBytes: number): boolean {
    const { isDurable, store } = this.#parts
    return isDurable && this.availableBytes(waitingBytes) < store.stats().bytes
  }

  /**
   * Whether a log of `logBytes` is too large for the volume. On a small volume, the log gets only
   * half of the space that the next snapshot does not need.
   */
  isTight(logBytes: number, waitingBytes: number): boolean {
    const spareBytes = this.availableBytes(waitingBytes) - this.#dataBytes - this.#reserveBytes
    return this.#parts.isDurable && logBytes > Math.max(spareBytes, this.#reserveBytes / 2)
  }

  #isFailing(state: LogState, waitingBytes: number): boolean {
    return state === 'failed' || this.#backlog.isHung || this.isFull(waitingBytes)
  }

  /**
   * The disk space to reserve for the rest of the running snapshot. If deleting the replaced files
   * will not free enough space for the next snapshot, the shortfall is reserved too.
   */
  get #snapshotSpaceBytes(): number {
    if (this.#snapshot === null) return 0
    const bytes = this.#dataBytes
    return Math.max(0, bytes - this.#snapshot.bytes) + Math.max(0, bytes - this.#folder.replacedBytes)
  }

  get #reserveBytes(): number {
    return Math.min(RESERVE_BYTES, this.#folder.capacityBytes * RESERVE_SHARE)
  }
}
