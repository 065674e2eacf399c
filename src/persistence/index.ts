/**
 * Persistence: keeps the entries of one member on disk, so that they survive a restart.
 *
 * After a restart, a member prefers the data of other members: if they are serving its slots, it
 * fetches the entries from them, like a member without a disk. The entries from its own disk are
 * used only for slots that no member serves, for example after all members were stopped.
 */
import { mkdir } from 'node:fs/promises'
import type { Background } from '../lib/background.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { StoreLog } from '../model/store-log.ts'
import { FolderDisk } from './disk.ts'
import { DiskLog, type DiskLogStats, type SyncMode } from './disk-log.ts'
import { KEPT } from './file-names.ts'
import { FolderLock } from './folder-lock.ts'
import type { Owner } from './records.ts'
import { type Recovered, type RecoveredStore, Recovery, refuseMalformed } from './recovery.ts'
import type { LoggedStore } from './snapshot.ts'

export type { Owner } from './records.ts'

export interface PersistenceStats extends DiskLogStats {
  /** The records that were read at the start. 0 on a new volume. */
  readonly loadedRecords: number
}

export interface PersistenceParts {
  readonly clock: Clock
  readonly background: Background
  readonly logger: Logger
  readonly store: RecoveredStore & LoggedStore & { log: StoreLog | null }
  /** Throws a `MalformedError` if replication cannot read this record of `StoreLog.copies`. */
  readonly checkCopies: (record: Buffer) => void
}

export interface PersistenceOptions {
  readonly sync: SyncMode
  /**
   * A store loads the entries that lost changes may have replaced (`recovery.ts`), and slows or
   * refuses writes rather than lose changes (`disk-log.ts`).
   */
  readonly isDurable: boolean
}

export class Persistence {
  readonly #log: DiskLog
  readonly #lock: FolderLock
  readonly #loadedRecords: number

  private constructor(log: DiskLog, lock: FolderLock, loadedRecords: number) {
    this.#log = log
    this.#lock = lock
    this.#loadedRecords = loadedRecords
  }

  /**
   * Loads the data in the folder into the store, and logs all later changes to that folder. Rejects
   * if the folder is not writable or another process uses it, if the data belongs to another member
   * or has another format, or if the data does not fit into the store.
   */
  static async open(
    path: string,
    owner: Owner,
    { isDurable, sync }: PersistenceOptions,
    { background, checkCopies, clock, logger, store }: PersistenceParts,
  ): Promise<Persistence> {
    await mkdir(path, { recursive: true })
    const disk = new FolderDisk(path)
    const lock = await FolderLock.take(disk, clock)
    let isLost = false
    lock.onLost = () => {
      isLost = true
    }
    const startedMs = clock.now()
    try {
      await disk.checkWritable()
      const recovered = await new Recovery(store, clock, isDurable).run(disk, owner)
      if (isLost) throw new Error(`another process has taken the data directory ${path}`)
      for (const record of recovered.copies) refuseMalformed('a record of copies', () => checkCopies(record))
      reportLosses(recovered, isDurable, logger)
      const { records } = recovered
      logger.info({ records, ms: Math.round(clock.now() - startedMs), dataDir: path }, 'data loaded from disk')
      const log = new DiskLog({ background, clock, disk, isDurable, logger, owner, store, sync, recovered })
      lock.onLost = () => log.abandon()
      store.log = log
      return new Persistence(log, lock, records)
    } catch (error) {
      await lock.release()
      throw error
    }
  }

  stats(): PersistenceStats {
    return { ...this.#log.stats(), loadedRecords: this.#loadedRecords }
  }

  /** Begins a snapshot. Returns false if one is being written. */
  beginSnapshot(): boolean {
    return this.#log.rewrite()
  }

  /**
   * Writes all pending changes, and unlocks the folder. Rejects if some changes could not be
   * written.
   */
  async close(): Promise<void> {
    const isComplete = await new Promise<boolean>((resolve) => this.#log.close(resolve))
    await this.#lock.release()
    if (!isComplete) throw new Error('the last changes could not be written to disk, and are lost here')
  }
}

function reportLosses(recovered: Recovered, loadsOutdated: boolean, logger: Logger): void {
  const { damaged, hadGap, kept, missing, evicted } = recovered
  if (missing !== null) logger.error({ file: missing }, 'a file is missing: the data directory is incomplete')
  for (const [file, bytes] of damaged) logger.warn({ file, bytes }, 'skipped truncated or damaged data')
  const fate = loadsOutdated ? 'are used only if no complete copy remains' : 'were left out'
  if (hadGap) logger.error({}, `changes are missing on disk: the entries before them may be outdated, and ${fate}`)
  if (kept.size > 0) logger.warn({ files: [...kept] }, `files that were not loaded completely get the suffix ${KEPT}`)
  if (evicted > 0) logger.warn({ evicted }, 'entries on disk did not fit into maxMemoryBytes, and were evicted')
}
