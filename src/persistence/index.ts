/**
 * Persistence: keeps the entries of one member on disk, so that they survive a restart.
 *
 * A member that finds other members with its slots gets them from there, like a member without a
 * disk. Its own entries count if no member serves a slot, for example after all were stopped.
 */
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { StoreLog } from '../model/store-log.ts'
import { FolderDisk } from './disk.ts'
import { DiskLog, type DiskLogStats, type SyncMode } from './disk-log.ts'
import { FolderLock } from './folder-lock.ts'
import type { Owner } from './records.ts'
import { type RecoveredStore, Recovery } from './recovery.ts'
import type { LoggedStore } from './snapshot.ts'

export type { DiskLogStats as PersistenceStats } from './disk-log.ts'

export interface PersistenceParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly store: RecoveredStore & LoggedStore & { log: StoreLog | null }
}

export class Persistence {
  readonly #log: DiskLog
  readonly #disk: FolderDisk
  readonly #lock: FolderLock

  private constructor(log: DiskLog, disk: FolderDisk, lock: FolderLock) {
    this.#log = log
    this.#disk = disk
    this.#lock = lock
  }

  /**
   * Reads the data of the folder into the store, and logs all later changes there. Rejects if
   * another process uses the folder, or if its data belongs to another member or a later release.
   */
  static async open(
    path: string,
    owner: Owner,
    sync: SyncMode,
    { clock, logger, store }: PersistenceParts,
  ): Promise<Persistence> {
    const disk = new FolderDisk(path)
    const lock = await FolderLock.take(path, clock)
    const startedMs = clock.now()
    try {
      const { records, refused, damaged, checkpoints, featureLevel } = await new Recovery(store, clock).run(disk, owner)
      for (const [file, bytes] of damaged) logger.warn({ file, bytes }, 'a damaged part of the data was skipped')
      if (refused > 0) logger.warn({ refused }, 'some entries on disk do not fit into memory: raise maxMemoryBytes')
      logger.info({ records, ms: Math.round(clock.now() - startedMs), dataDir: path }, 'data loaded from disk')
      const log = new DiskLog({ clock, disk, logger, owner, store, sync, checkpoints, featureLevel })
      store.log = log
      return new Persistence(log, disk, lock)
    } catch (error) {
      lock.release()
      throw error
    }
  }

  stats(): DiskLogStats {
    return this.#log.stats()
  }

  /** Free space of the volume. Asks the operating system. */
  get freeBytes(): number {
    return this.#disk.freeBytes
  }

  /** Begins a snapshot. Returns false if one is being written, or the disk fails. */
  beginSnapshot(): boolean {
    return this.#log.rewrite()
  }

  /** Holds commits back until `commitDeferred`, so that a pipeline needs one sync. */
  deferCommits(): void {
    this.#log.deferCommits()
  }

  commitDeferred(): void {
    this.#log.commitDeferred()
  }

  /** Writes everything that waits, and releases the folder. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => this.#log.close(resolve))
    this.#lock.release()
  }
}
