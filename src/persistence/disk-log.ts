/**
 * Disk log: writes the changes of the store to disk, so that they survive a restart.
 *
 * Changes are collected and written in batches, in the background. `everysec` syncs the file once a
 * second, as Redis does, so a power cut loses about the last second. With `always`, a write returns
 * when it is on disk. A batch never ends within an atomic unit, and recovery reads whole batches.
 *
 * A log that has grown too large is replaced: a new log begins, and then all entries are written to
 * a snapshot, while requests are served. The older files are deleted when the snapshot is complete.
 * All files together need up to three times the size of the data, plus 64 MiB.
 *
 * If the disk fails, or is slower than the changes for too long, the log gives up what is not
 * written and begins again with a new snapshot. The cache serves from memory meanwhile.
 */

import type { Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Delta } from '../model/delta.ts'
import { MIN_DELTA_BYTES } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import type { StoreLog } from '../model/store-log.ts'
import type { TagRule } from '../model/tags.ts'
import type { DiskFile } from './disk.ts'
import { BATCH_BYTES, BatchWriter, fileHeader } from './records.ts'
import { numberOf } from './recovery.ts'
import { Snapshot, type SnapshotParts } from './snapshot.ts'

export type SyncMode = 'always' | 'everysec' | 'no'

/** A batch below `BATCH_BYTES` is written after this time. */
const WRITE_MS = 20
const SYNC_MS = 1000
/** Changes that wait for the disk. Above this, the log begins again with a snapshot. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024
/** A log is replaced when it is larger than this and than a part of the last snapshot. */
const MIN_REWRITE_BYTES = 64 * 1024 * 1024
const LOG_SHARE = 3 / 4
const RETRY_MS = 10_000

export interface DiskLogParts extends SnapshotParts {
  readonly logger: Logger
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
  /** Changes are in memory only, until the log begins again. */
  readonly hasFailed: boolean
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
  /** `due`: `commit` was called while commits are deferred. */
  #commits: 'at once' | 'deferred' | 'due' = 'at once'
  #timer: Timer | null = null
  #logBytes = 0
  #snapshotBytes = 0
  /** The snapshot that is being written. */
  #snapshot: Snapshot | null = null
  #snapshotMs = 0
  #unsyncedSinceMs: number | null = null
  #syncing = false
  #snapshotsTotal = 0
  #failuresTotal = 0
  #retryMs = 0
  #closed: (() => void) | null = null

  /** Begins a new log after those of earlier processes, and a snapshot. */
  constructor(parts: DiskLogParts) {
    this.#parts = parts
    this.checkpoints = parts.checkpoints
    this.featureLevel = parts.featureLevel
    this.#number = Math.max(0, ...parts.disk.list().map(generationOf))
    this.rewrite()
    this.#scheduleTick()
  }

  /** Size of the changes since the last snapshot began, written or not. */
  get bytes(): number {
    return this.#logBytes + this.#batch.bytes + this.#spare.bytes
  }

  stats(): DiskLogStats {
    return {
      behindMs: this.#unsyncedSinceMs === null ? 0 : this.#parts.clock.now() - this.#unsyncedSinceMs,
      behindBytes: this.#batch.bytes + this.#spare.bytes,
      logBytes: this.#logBytes,
      snapshotBytes: this.#snapshotBytes,
      snapshotsTotal: this.#snapshotsTotal,
      failuresTotal: this.#failuresTotal,
      snapshotMs: this.#snapshotMs,
      isWritingSnapshot: this.#snapshot !== null,
      hasFailed: this.#file === null,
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
    if (this.#parts.sync !== 'always') return
    const { unit } = this.#parts.store
    if (unit.isOpen) unit.atEnd(this.#commitUnit)
    else if (this.#commits === 'at once') this.#writeNow()
    else this.#commits = 'due'
  }

  readonly #commitUnit = (): void => this.commit()

  deferCommits(): void {
    if (this.#commits === 'at once') this.#commits = 'deferred'
  }

  commitDeferred(): void {
    const isDue = this.#commits === 'due'
    this.#commits = 'at once'
    if (isDue) this.#writeNow()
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
    if (this.#snapshot !== null || this.#closed !== null) return false
    if (this.#writing) {
      this.#rewriteDue = true
      return true
    }
    this.#rewriteDue = false
    return this.#tryTo(() => {
      const { disk, owner } = this.#parts
      const number = ++this.#number
      const old = this.#file
      this.#file = disk.create(`log-${number}`, fileHeader(owner))
      this.#logBytes = 0
      // It is needed until the snapshot is complete.
      old?.sync(() => old.close())
      const snapshot: Snapshot = new Snapshot(this.#parts, this, `snapshot-${number}`, (error) =>
        this.#snapshotEnded(snapshot, error),
      )
      this.#snapshot = snapshot
    })
  }

  /** Writes and syncs everything, then ends. */
  close(done: () => void): void {
    this.#closed = done
    this.#timer?.cancel()
    this.#snapshot?.cancel()
    this.#write()
  }

  #collected(): void {
    const batch = this.#batch
    if (this.#file === null) {
      // The next snapshot has the change.
      batch.reset()
      return
    }
    this.#unsyncedSinceMs ??= this.#parts.clock.now()
    const { unit } = this.#parts.store
    if (batch.bytes < BATCH_BYTES) this.#writeSoon()
    else if (!unit.isOpen) this.#write()
    else if (batch.bytes <= MAX_WAITING_BYTES) unit.atEnd(this.#writeUnit)
    else this.#failed(new Error('a transaction or script has written more than the log can hold'))
  }

  readonly #writeUnit = (): void => this.#write()

  #writeSoon(): void {
    this.#timer ??= this.#parts.clock.after(WRITE_MS, () => {
      this.#timer = null
      this.#write()
    })
  }

  #writeNow(): void {
    if (this.#batch.bytes === 0) return
    const bytes = this.#batch.finish()
    const isWritten = this.#tryTo(() => {
      this.#file?.writeNow(bytes)
      this.#file?.syncNow()
    })
    this.#batch.reset()
    if (!isWritten) return
    this.#unsyncedSinceMs = null
    this.#written(bytes.length)
  }

  #write(): void {
    const file = this.#file
    const batch = this.#batch
    // In this mode, all writes are in order without waiting for each other.
    if (this.#parts.sync === 'always') this.#writeNow()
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
        if (this.#parts.sync === 'no') this.#unsyncedSinceMs = null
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

  /** The log has a gap. A snapshot continues, because it still replaces the older files. */
  #failed(error: Error): void {
    const { clock, logger } = this.#parts
    this.#failuresTotal++
    logger.error({ error: error.message }, 'changes are not written to disk: trying again with a snapshot')
    this.#file?.close()
    this.#file = null
    this.#batch.reset()
    this.#retryMs = clock.now() + RETRY_MS
    this.#finishClosing()
  }

  /** Begins again. If the outdated files leave no room for a snapshot, they are deleted first. */
  #retry(): void {
    const { disk, logger, store } = this.#parts
    const missingBytes = store.stats().bytes - disk.freeBytes
    if (missingBytes > 0 && missingBytes <= disk.usedBytes) {
      logger.warn({ missingBytes }, 'the volume is full: deleting the outdated files to make room for a snapshot')
      this.#removeFilesBelow(Number.POSITIVE_INFINITY)
    } else this.rewrite()
  }

  #scheduleTick(): void {
    const { clock, sync } = this.#parts
    clock.after(SYNC_MS, () => {
      if (this.#closed !== null) return
      if (this.#file === null && this.#snapshot === null && clock.now() >= this.#retryMs)
        this.#tryTo(() => this.#retry())
      if (sync === 'everysec' && this.#unsyncedSinceMs !== null && !this.#syncing) this.#syncFile()
      this.#scheduleTick()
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
      else this.#unsyncedSinceMs = this.#batch.bytes > 0 || this.#writing || bytes !== this.#logBytes ? startedMs : null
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

  #snapshotEnded(snapshot: Snapshot, error: Error | null): void {
    const { clock, logger } = this.#parts
    this.#snapshot = null
    if (error !== null) {
      this.#failed(error)
      return
    }
    this.#snapshotBytes = snapshot.bytes
    this.#snapshotMs = clock.wallMs()
    this.#snapshotsTotal++
    logger.info({ bytes: snapshot.bytes, number: this.#number }, 'snapshot written')
    this.#tryTo(() => this.#removeFilesBelow(this.#number))
  }

  #removeFilesBelow(number: number): void {
    const { disk } = this.#parts
    for (const file of disk.list()) if (generationOf(file) >= 0 && generationOf(file) < number) disk.removeSoon(file)
  }

  /** Returns false if the disk has failed. */
  #tryTo(use: () => void): boolean {
    try {
      use()
      return true
    } catch (error) {
      this.#failed(error as Error)
      return false
    }
  }
}

/** The number of a log or a snapshot, or -1. */
function generationOf(file: string): number {
  return Math.max(numberOf(file, 'log'), numberOf(file, 'snapshot'))
}
