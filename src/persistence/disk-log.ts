/**
 * Disk log: writes the changes of the store to disk, so that they survive a restart.
 *
 * Changes are collected and written in batches, in the background. `everysec` syncs the file once a
 * second, as Redis does, so a power cut loses about the last second. With `always`, a write returns
 * when it is on disk.
 *
 * A log that has grown too large is replaced: a new log begins, and then all entries are written to
 * a snapshot, while requests are served. The older files are deleted when the snapshot is complete.
 * All files together need up to three times the size of the data, plus 64 MiB.
 *
 * If the disk fails, or is slower than the changes for too long, the log gives up what is not
 * written and begins again with a new snapshot. The cache serves from memory meanwhile.
 */

import type { Clock, Timer } from '../lib/clock.ts'
import type { Delta } from '../lib/delta.ts'
import { MIN_DELTA_BYTES } from '../lib/delta.ts'
import type { Entry } from '../lib/entry.ts'
import type { InvalidationRule } from '../lib/invalidation-rule.ts'
import type { Logger } from '../lib/logger.ts'
import { SLOT_COUNT } from '../lib/slot.ts'
import type { StoreLog } from '../lib/store-log.ts'
import type { TagRule } from '../lib/tags.ts'
import type { Disk, DiskFile } from './disk.ts'
import { BatchWriter, fileHeader, type Owner } from './records.ts'
import { numberOf } from './recovery.ts'

export type SyncMode = 'always' | 'everysec' | 'no'

/** A batch of this size is written at once, and a smaller one after `WRITE_MS`. */
const BATCH_BYTES = 256 * 1024
const WRITE_MS = 20
const SYNC_MS = 1000
/** Changes that wait for the disk. Above this, the log begins again with a snapshot. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024
/** A log is replaced when it is larger than this and than a part of the last snapshot. */
const MIN_REWRITE_BYTES = 64 * 1024 * 1024
const LOG_SHARE = 3 / 4
const RETRY_MS = 10_000
/** A snapshot that is not complete. */
const PART = 'snapshot.part'
/** Entries of a snapshot in one turn of the event loop. */
const SNAPSHOT_ENTRIES = 1000
/**
 * A snapshot is written this many times as fast as the new log grows, with up to `MAX_STEPS` times
 * as many entries in a turn. Lower: more disk space is needed. Higher: requests wait for longer.
 */
const PACE = 4
const MAX_STEPS = 8

export interface LoggedStore {
  scanSlot(slot: number, from: number | null, visit: (entry: Entry) => boolean): number | null
  readonly rules: Iterable<InvalidationRule>
  readonly tagRules: { after(number: number): readonly TagRule[] }
}

export interface DiskLogParts {
  readonly clock: Clock
  readonly disk: Disk
  readonly logger: Logger
  readonly owner: Owner
  readonly store: LoggedStore
  readonly sync: SyncMode
  /** What recovery has found. */
  readonly checkpoints: Float64Array
  readonly featureLevel: number
}

export interface DiskLogStats {
  /** Time since everything was last on disk, in ms. 0 if nothing waits. */
  readonly behindMs: number
  /** Size of the changes that are not written yet. */
  readonly behindBytes: number
  readonly logBytes: number
  readonly snapshotBytes: number
  readonly snapshotsTotal: number
  readonly failuresTotal: number
  /** When the last snapshot was complete, in ms since 1970. 0: none yet. */
  readonly snapshotMs: number
  readonly isWritingSnapshot: boolean
}

export class DiskLog implements StoreLog {
  readonly checkpoints: Float64Array
  featureLevel: number
  readonly #parts: DiskLogParts
  /** The file of new changes. `null` after a failure. */
  #file: DiskFile | null = null
  #number: number
  #batch = new BatchWriter()
  #spare = new BatchWriter()
  /** A batch is being written. */
  #writing = false
  /** `rewrite` was called meanwhile. */
  #rewriteDue = false
  #timer: Timer | null = null
  #logBytes = 0
  #snapshotBytes = 0
  /** The present snapshot. A later one replaces it. */
  #snapshot = 0
  #snapshotMs = 0
  #unsyncedSinceMs = -1
  #syncing = false
  #snapshotsTotal = 0
  #failuresTotal = 0
  #closed: (() => void) | null = null

  /** Begins a new log after those of earlier processes, and a snapshot. */
  constructor(parts: DiskLogParts) {
    this.#parts = parts
    this.checkpoints = parts.checkpoints
    this.featureLevel = parts.featureLevel
    this.#number = Math.max(0, ...parts.disk.list().map((file) => Math.max(numberOf(file, 'log'), numberOf(file, 'snapshot'))))
    this.rewrite()
    this.#scheduleSync()
  }

  stats(): DiskLogStats {
    return {
      behindMs: this.#unsyncedSinceMs < 0 ? 0 : this.#parts.clock.now() - this.#unsyncedSinceMs,
      behindBytes: this.#batch.bytes + this.#spare.bytes,
      logBytes: this.#logBytes,
      snapshotBytes: this.#snapshotBytes,
      snapshotsTotal: this.#snapshotsTotal,
      failuresTotal: this.#failuresTotal,
      snapshotMs: this.#snapshotMs,
      isWritingSnapshot: this.#snapshot > 0,
    }
  }

  applied(entry: Entry, delta: Delta | undefined): void {
    if (delta !== undefined && entry.valueEnd - entry.valueStart > MIN_DELTA_BYTES) this.#batch.delta(entry, delta)
    else this.#batch.entry(entry)
    this.#collected()
  }

  dropped(entry: Entry): void {
    this.#batch.dropped(entry)
    this.#collected()
  }

  writeCheckpoints(): void {
    this.#batch.checkpoints(this.checkpoints)
    this.#collected()
  }

  raiseFeatureLevel(level: number): void {
    if (level <= this.featureLevel) return
    this.featureLevel = level
    this.#batch.featureLevel(level)
    this.#collected()
  }

  commit(): void {
    if (this.#parts.sync === 'always' && this.#batch.bytes > 0) this.#writeNow()
  }

  slotDropped(slot: number): void {
    this.checkpoints[slot] = 0
    this.#batch.slotDropped(slot)
    this.#collected()
  }

  tagsInvalidated(rules: readonly TagRule[]): void {
    this.#batch.tagRules(rules)
    this.#collected()
    this.commit()
  }

  invalidated(rule: InvalidationRule): void {
    this.#batch.rule(rule)
    this.#collected()
    // The client gets its response next.
    this.commit()
  }

  /**
   * Begins a new log, and writes a snapshot of the store. Returns false if one is being written or
   * the disk fails.
   */
  rewrite(): boolean {
    if (this.#snapshot > 0) return false
    if (this.#writing) {
      this.#rewriteDue = true
      return true
    }
    this.#rewriteDue = false
    const { disk, owner } = this.#parts
    const number = ++this.#number
    const name = `log-${number}`
    let file: DiskFile | null = null
    const header = fileHeader(owner)
    try {
      // A part of a snapshot may have filled the disk.
      disk.remove(PART)
      file = disk.create(name)
      file.writeNow(header)
      // It is needed until the snapshot is complete.
      const old = this.#file
      old?.sync(() => old.close())
      this.#file = file
      this.#logBytes = header.length
    } catch (error) {
      file?.close()
      disk.removeSoon(name)
      this.#failed(error as Error)
      return false
    }
    this.#snapshot = number
    this.#writeSnapshot(number)
    return true
  }

  /** Writes and syncs everything, then ends. */
  close(done: () => void): void {
    this.#closed = done
    this.#timer?.cancel()
    this.#write()
  }

  #collected(): void {
    const batch = this.#batch
    if (this.#file === null) {
      // The next snapshot has the change.
      batch.reset()
      return
    }
    if (this.#unsyncedSinceMs < 0) this.#unsyncedSinceMs = this.#parts.clock.now()
    if (batch.bytes >= BATCH_BYTES) this.#write()
    else this.#writeSoon()
  }

  #writeSoon(): void {
    this.#timer ??= this.#parts.clock.after(WRITE_MS, () => {
      this.#timer = null
      this.#write()
    })
  }

  #writeNow(): void {
    try {
      const bytes = this.#batch.finish()
      this.#file?.writeNow(bytes)
      this.#file?.syncNow()
      this.#written(bytes.length)
      this.#unsyncedSinceMs = -1
    } catch (error) {
      this.#failed(error as Error)
    }
    this.#batch.reset()
  }

  #write(): void {
    const file = this.#file
    const batch = this.#batch
    // In this mode, all writes are in order without waiting for each other.
    if (this.#parts.sync === 'always') this.commit()
    if (this.#writing) {
      if (batch.bytes > MAX_WAITING_BYTES) this.#failed(new Error('the disk is slower than the changes'))
      return
    }
    if (file === null || batch.bytes === 0) {
      this.#finishClosing()
      return
    }
    this.#writing = true
    this.#batch = this.#spare
    this.#spare = batch
    const bytes = batch.finish()
    file.write(bytes, (error) => {
      this.#writing = false
      batch.reset()
      if (file === this.#file) {
        if (error !== null) this.#failed(error)
        else this.#written(bytes.length)
        if (this.#parts.sync === 'no') this.#unsyncedSinceMs = -1
      }
      if (this.#rewriteDue) this.rewrite()
      if (this.#batch.bytes >= BATCH_BYTES || this.#closed !== null) this.#write()
      else if (this.#batch.bytes > 0) this.#writeSoon()
    })
  }

  #written(bytes: number): void {
    this.#logBytes += bytes
    if (this.#logBytes > Math.max(MIN_REWRITE_BYTES, this.#snapshotBytes * LOG_SHARE)) this.rewrite()
  }

  /** The log has a gap. It begins again with a snapshot. */
  #failed(error: Error): void {
    const { clock, logger } = this.#parts
    this.#failuresTotal++
    logger.error({ error: error.message }, 'changes are not written to disk: trying again with a snapshot')
    this.#file?.close()
    this.#file = null
    this.#batch.reset()
    this.#snapshot = 0
    clock.after(RETRY_MS, () => {
      if (this.#file === null && this.#closed === null) this.rewrite()
    })
    this.#finishClosing()
  }

  #scheduleSync(): void {
    this.#parts.clock.after(SYNC_MS, () => {
      if (this.#closed !== null) return
      if (this.#parts.sync === 'everysec' && this.#unsyncedSinceMs >= 0 && !this.#syncing) this.#syncFile()
      this.#scheduleSync()
    })
  }

  #syncFile(): void {
    const file = this.#file
    if (file === null) return
    const startedMs = this.#parts.clock.now()
    const bytes = this.#logBytes
    this.#syncing = true
    file.sync((error) => {
      this.#syncing = false
      if (file !== this.#file) this.#unsyncedSinceMs = startedMs
      else if (error !== null) this.#failed(error)
      // Changes that were written since the start of the sync may not be on disk.
      else this.#unsyncedSinceMs = this.#batch.bytes > 0 || this.#writing || bytes !== this.#logBytes ? startedMs : -1
    })
  }

  #finishClosing(): void {
    const done = this.#closed
    if (done === null || this.#writing) return
    this.#closed = () => {}
    const file = this.#file
    this.#file = null
    if (file === null) done()
    else
      file.sync((error) => {
        if (error !== null) this.#parts.logger.error({ error: error.message }, 'the last changes may not be on disk')
        file.close()
        done()
      })
  }

  /** Writes all entries in small steps, one batch at a time, so that requests are served. */
  #writeSnapshot(number: number): void {
    const { clock, disk, logger, owner, store } = this.#parts
    const batch = new BatchWriter()
    let file: DiskFile
    try {
      file = disk.create(PART)
      file.writeNow(fileHeader(owner))
    } catch (error) {
      this.#failed(error as Error)
      return
    }
    for (const rule of store.rules) batch.rule(rule)
    batch.checkpoints(this.checkpoints)
    if (this.featureLevel > 0) batch.featureLevel(this.featureLevel)
    batch.tagRules(store.tagRules.after(0))
    let slot = 0
    let position: number | null = null
    let bytes = 0
    const next = (error: Error | null): void => {
      if (error !== null || this.#snapshot !== number || this.#closed !== null) {
        file.close()
        if (error !== null) this.#failed(error)
        return
      }
      const steps = bytes + BATCH_BYTES < PACE * this.#logBytes ? MAX_STEPS : 1
      let entries = 0
      const isFull = (): boolean => entries >= steps * SNAPSHOT_ENTRIES || batch.bytes >= steps * BATCH_BYTES
      while (slot < SLOT_COUNT && !isFull()) {
        position = store.scanSlot(slot, position, (entry) => {
          batch.entry(entry)
          entries++
          return !isFull()
        })
        if (position === null) slot++
      }
      const written = batch.finish()
      bytes += written.length
      file.write(written, (failure) => {
        batch.reset()
        if (slot === SLOT_COUNT) finish(failure)
        else clock.soon(() => next(failure))
      })
    }
    const finish = (failure: Error | null): void => {
      if (failure !== null) next(failure)
      else
        file.sync((error) => {
          if (error !== null || this.#snapshot !== number) {
            next(error)
            return
          }
          file.close()
          disk.rename(PART, `snapshot-${number}`, finished)
        })
    }
    const finished = (error: Error | null): void => {
      if (error !== null || this.#snapshot !== number || this.#closed !== null) {
        next(error)
        return
      }
      const isOld = (of: number): boolean => of >= 0 && of < number
      try {
        for (const old of disk.list()) if (isOld(numberOf(old, 'log')) || isOld(numberOf(old, 'snapshot'))) disk.removeSoon(old)
      } catch (unexpected) {
        next(unexpected as Error)
        return
      }
      this.#snapshot = 0
      this.#snapshotBytes = bytes
      this.#snapshotMs = clock.wallMs()
      this.#snapshotsTotal++
      logger.info({ bytes, number }, 'snapshot written')
    }
    clock.soon(() => next(null))
  }
}
