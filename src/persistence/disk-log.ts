/**
 * Disk log: writes the changes of the store to disk, so that they survive a restart.
 *
 * Changes are collected and written in batches, in the background. The responses to writes wait
 * until the kernel has their batch (`model/reply-gate.ts`). `everysec` syncs the file once a
 * second, as Redis does, so a power cut loses about the last second. With `always`, each batch is
 * synced, and the responses to its writes wait for that. `whenSynced` starts a sync in every mode.
 * A batch never ends within an atomic unit, and recovery reads whole batches.
 *
 * A log that has grown too large is replaced: a new log begins, and then all entries are written to
 * a snapshot, while requests are served. The older files are deleted when the snapshot is complete.
 * All files together need up to three times the size of the data, plus 64 MiB.
 * They need more while a snapshot waits for a held slot (`holds.ts`).
 *
 * If the disk fails, or is slower than the changes for too long, the log drops the unwritten
 * changes and begins again with a new snapshot. The cache serves from memory meanwhile. Until the
 * snapshot is complete, the files have a gap. An empty marker file records the gap, so that a
 * restart knows that values may be outdated. With `always`, a primary needs no marker, because it
 * acknowledges no write after a gap.
 *
 * A store avoids gaps. Its primary waits for a slow disk, and stops shortly before the volume is
 * full (`disk-admission.ts`). If a write to the file fails all the same, the log is stuck: it keeps
 * the changes, and repeats the write every second. A marker exists meanwhile, in case the process
 * ends. A failed sync is still a gap, because the kernel may have dropped the pages. So is an
 * overflow on a replica, whose stream never waits for the disk.
 */

import { AssertionError } from 'node:assert'
import { MIN_POOLED_BYTES } from '../lib/buffer-pool.ts'
import { coalesced, type Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Delta } from '../model/delta.ts'
import { MIN_DELTA_BYTES } from '../model/delta.ts'
import type { Entry } from '../model/entry.ts'
import type { InvalidationRule } from '../model/invalidation-rule.ts'
import { Outlet } from '../model/reply-gate.ts'
import { SLOT_COUNT, slotOf } from '../model/slot.ts'
import { SlotSet } from '../model/slot-set.ts'
import type { StoreLog, VolumeStats } from '../model/store-log.ts'
import type { TagRule } from '../model/tags.ts'
import { Backlog } from './backlog.ts'
import { type DiskDone, type DiskFile, isExisting } from './disk.ts'
import { DiskAdmission, type LogState } from './disk-admission.ts'
import { LogFolder } from './log-folder.ts'
import { BATCH_BYTES, BATCH_HEADER_BYTES, BatchWriter, fileHeader, MAX_BATCH_BYTES } from './records.ts'
import { type Recovered, type RecoveredStore, Recovery } from './recovery.ts'
import { type LoggedStore, Snapshot, type SnapshotParts } from './snapshot.ts'

export type SyncMode = 'always' | 'everysec' | 'no'

/**
 * A batch of changes that has not reached its full size (`BATCH_BYTES`) is written to disk after
 * this time, unless a response waits for it.
 */
const WRITE_MS = 20
/** A write to the file that takes longer counts as a stall (`model/reply-gate.ts`). */
const WRITE_GRACE_MS = 20
const SYNC_MS = 1000
/**
 * The limit for changes that wait to be written. Above it, the log drops them and starts over with
 * a snapshot. The largest atomic unit or single change among them does not count.
 */
const MAX_WAITING_BYTES = 64 * 1024 * 1024
/** The limit including that largest unit. The free memory of the store is added to it. */
const MAX_WAITING_BYTES_WITH_UNIT = 128 * 1024 * 1024
/**
 * A stricter limit for the changes that wait to be written to disk. It applies when a large record
 * (`MIN_POOLED_BYTES` or more) is added, because the member also needs memory to receive and
 * process such large values. Any part of the store's memory limit that the store does not use is
 * added to this limit.
 */
const MAX_WAITING_BYTES_IF_POOLED = 32 * 1024 * 1024
/**
 * A log is replaced by a snapshot when the log is larger than this size, and also larger than
 * `LOG_SHARE` times the size of the last snapshot.
 */
const MIN_REWRITE_BYTES = 64 * 1024 * 1024
const LOG_SHARE = 3 / 4
/** In a store, this share of the free space replaces `MIN_REWRITE_BYTES` if it is less. */
const FREE_SHARE = 1 / 4
/** Backpressure: old copies are put back only while fewer bytes than this wait for the disk. */
const BEHIND_BYTES = 4 * 1024 * 1024
/** The shortest time between two attempts to recover from a failure with a snapshot. */
const RETRY_MS = 10_000
const TOO_SLOW = 'the disk cannot keep up with writes'
const NO_LOG = 'the log that belongs to the snapshot has failed'
const NO_SPACE = 'the volume has no space for a snapshot'
const TOO_LARGE = 'a transaction or script has written more than the log can hold'

export interface DiskLogParts extends SnapshotParts {
  readonly store: LoggedStore & RecoveredStore
  readonly logger: Logger
  readonly sync: SyncMode
  readonly recovered: Pick<Recovered, 'copies' | 'isIntact' | 'featureLevel' | 'lastNumber' | 'kept' | 'hasHolds'>
}

export interface DiskLogStats {
  /** The time for which changes have been waiting to reach the disk. 0 if none are waiting. */
  readonly behindMs: number
  /** Size of the changes that are not written yet. */
  readonly behindBytes: number
  readonly logBytes: number
  readonly snapshotBytes: number
  readonly snapshotsTotal: number
  readonly failuresTotal: number
  /** The free space on the data volume in bytes, as measured about a second ago. */
  readonly freeBytes: number
  readonly capacityBytes: number
  /** When the last snapshot was complete, in ms since 1970. 0: none yet. */
  readonly snapshotMs: number
  /** The changes of this process that are not in the last complete snapshot. */
  readonly changesSinceSnapshot: number
  readonly isWritingSnapshot: boolean
  /** See `VolumeStats.isFailing`. */
  readonly hasFailed: boolean
}

/**
 * A response that waits until its write is on disk. The response may be sent once the log's total
 * number of synced changes has reached `changes`.
 */
interface Waiter {
  readonly changes: number
  readonly timer: Timer
  readonly done: (isSynced: boolean) => void
}

export class DiskLog implements StoreLog {
  copies: Buffer[]
  beforeBatch = (): void => {}
  readonly wasIntact: boolean
  readonly syncsWrites: boolean
  featureLevel: number
  changes = 0
  readonly held = new SlotSet()
  /** Its positions are values of `changes`. */
  readonly outlet: Outlet = new Outlet(WRITE_GRACE_MS, () => this.#proceed())
  readonly #parts: DiskLogParts
  readonly #folder: LogFolder
  readonly #backlog = new Backlog()
  readonly #admission: DiskAdmission
  /**
   * The log file that gets new changes. `null` before the first one is created, and after a
   * failure.
   */
  #file: DiskFile | null = null
  /**
   * The sequence numbers of two log files: the last one that was opened for writing, and the last
   * one that exists. No number may be skipped, because recovery would treat it as a missing file.
   */
  #number: number
  #lastNumber: number
  /**
   * Whether changes are collected for writing. After a disk failure, they are ignored until a new
   * log file begins. The snapshot that starts with that file includes their effects.
   */
  #collects = true
  /**
   * If changes were lost and the files on disk therefore have a gap, this is the number of the last
   * log file before that gap. Otherwise `null`.
   */
  #gapAfter: number | null = null
  #batch = new BatchWriter()
  /** The batch that is being written, or whose write must be repeated. Otherwise empty. */
  #spare = new BatchWriter()
  /** The value of `changes` at the end of the batch in `#spare`. */
  #spareChanges = 0
  /** Whether the log of a store keeps changes that it has failed to write. */
  #isStuck = false
  #mayRepeatWrite = false
  /**
   * Set after a failed write, until the changes kept in memory have been written. `after` is the
   * number of the gap marker, and `changes` is the change count when the log was last stuck.
   */
  #kept: { readonly after: number; readonly changes: number } | null = null
  /** The size of `#batch` at the end of the last atomic unit or single change. */
  #unitStart = 0
  /** The size of the largest unit or single change in `#batch`, and in `#spare`. */
  #largestBytes = 0
  #largestSpareBytes = 0
  /** The state at the last `mark`. */
  readonly #marked = { changes: 0, unitStart: 0, largestBytes: 0, unsyncedSinceMs: null as number | null }
  /**
   * The next log file, or `creating` while it is being created. Until the log has switched to it,
   * changes go to the current file.
   */
  #next: DiskFile | 'creating' | null = null
  /** True while a batch is being written, or the log is switching to the next file. */
  #isBusy = false
  /** True while the disk reads the buffers of `#spare`. */
  #isWriting = false
  /** The number of syncs in progress. A sync can overlap with the write of a batch. */
  #syncs = 0
  /**
   * How many of the changes so far have been written to the file, and how many have also been
   * synced.
   */
  #writtenChanges = 0
  #syncedChanges = 0
  /** Whether a batch was written after the last sync began. */
  #hasUnsyncedBytes = false
  #unsyncedSinceMs: number | null = null
  /** The responses that wait for a sync, oldest first. */
  readonly #waiters = new Set<Waiter>()
  /**
   * Schedules the next disk operation for the end of this turn of the event loop, so that all
   * writes of the turn share one sync.
   */
  readonly #proceedSoon: () => void
  #timer: Timer | null = null
  /**
   * The state of a rewrite, which replaces the files on disk by a new log and a snapshot. A rewrite
   * is `running` until its snapshot has ended.
   */
  #rewrite: 'none' | 'due' | 'running' = 'none'
  #snapshot: Snapshot | null = null
  /** The callback of a pending `syncAll`, which waits for the disk operation in progress to end. */
  #allSynced: DiskDone | null = null
  #needsRetry = false
  /** When the last attempt to recover from a failure began, by `Clock.now`. */
  #retriedMs = Number.NEGATIVE_INFINITY
  #logBytes = 0
  #snapshotBytes = 0
  #snapshotMs = 0
  #snapshotChanges = 0
  #snapshotsTotal = 0
  #failuresTotal = 0
  #closing: { readonly done: (isComplete: boolean) => void; mayRetry: boolean } | null = null
  #isClosed = false

  /**
   * Starts a new log file, numbered after those of earlier processes, and starts to write a
   * snapshot.
   */
  constructor(parts: DiskLogParts) {
    const { copies, isIntact, featureLevel, lastNumber, kept } = parts.recovered
    this.#parts = parts
    this.#proceedSoon = coalesced(parts.clock, 'soon', () => this.#proceed())
    this.#folder = new LogFolder(parts.disk, parts.logger, kept)
    this.#admission = new DiskAdmission(parts, this.#folder, this.#backlog)
    this.copies = copies
    this.wasIntact = isIntact
    this.featureLevel = featureLevel
    this.syncsWrites = parts.sync === 'always'
    this.#number = lastNumber
    this.#lastNumber = lastNumber
    if (parts.recovered.hasHolds) this.#batch.holdsAbandoned()
    this.rewrite()
    this.#tick()
  }

  /**
   * The size in bytes of all changes since the last snapshot began, including those that are not
   * written to disk yet.
   */
  get bytes(): number {
    return this.#logBytes + this.#waitingBytes
  }

  /**
   * The size of the changes that are not written yet, including the batch that is being written.
   */
  get #waitingBytes(): number {
    return this.#batch.bytes + this.#spare.bytes
  }

  get #state(): LogState {
    if (!this.#collects || this.hasGap || this.#isStuck) return 'failed'
    return this.#file === null ? 'opening' : 'open'
  }

  /**
   * Whether logging must stop to leave disk space for the running snapshot. Never true in the sync
   * mode `always`, where a failed log also fails the snapshot.
   */
  get #displacesSnapshot(): boolean {
    if (this.#snapshot === null || !this.#collects || this.syncsWrites) return false
    return this.#admission.isHalfOfReserveUsed(this.#waitingBytes)
  }

  /**
   * Whether a store should skip a snapshot because it would not fit on the volume. Applies only
   * while the log is intact, because the attempt would use up space that the log needs.
   */
  get #lacksSnapshotSpace(): boolean {
    return this.#file !== null && !this.hasGap && this.#admission.lacksSnapshotSpace(this.#waitingBytes)
  }

  get windowBytes(): number {
    return this.#backlog.windowBytes
  }

  get hasGap(): boolean {
    return this.#gapAfter !== null
  }

  get admission(): StoreLog['admission'] {
    return this.#admission.decide(this.#state, this.#waitingBytes)
  }

  get volume(): VolumeStats {
    return this.#admission.volume(this.#state, this.#waitingBytes)
  }

  noteWritten(bytes: number): void {
    this.#folder.noteWritten(bytes)
    this.#admission.measureData()
  }

  stats(): DiskLogStats {
    return {
      behindMs: this.#unsyncedSinceMs === null ? 0 : this.#parts.clock.now() - this.#unsyncedSinceMs,
      behindBytes: this.#waitingBytes,
      logBytes: this.#logBytes,
      snapshotBytes: this.#snapshotBytes,
      snapshotsTotal: this.#snapshotsTotal,
      failuresTotal: this.#failuresTotal,
      freeBytes: this.#folder.freeBytes,
      capacityBytes: this.#folder.capacityBytes,
      snapshotMs: this.#snapshotMs,
      changesSinceSnapshot: this.changes - this.#snapshotChanges,
      isWritingSnapshot: this.#rewrite !== 'none',
      hasFailed: this.volume.isFailing,
    }
  }

  applied(stored: Entry, delta: Delta | undefined): void {
    const entry = this.#parts.store.forDisk(stored)
    if (delta !== undefined && entry.valueEnd - entry.valueStart > MIN_DELTA_BYTES) this.#batch.delta(entry, delta)
    else this.#batch.entry(entry)
    this.#changed()
    if (this.#displacesSnapshot && !this.#parts.store.ownSlots.has(slotOf(entry.key, entry.keyStart, entry.keyEnd)))
      this.#failed(new Error(TOO_SLOW))
  }

  dropped(entry: Entry): void {
    this.#batch.dropped(entry)
    // Tombstones and expired entries are removed even while writes are refused. The files are
    // complete without these records.
    if (entry.isLive(this.#parts.clock.wallMs())) this.#changed()
    else this.#collected()
  }

  mark(): void {
    const marked = this.#marked
    this.#batch.mark()
    marked.changes = this.changes
    marked.unitStart = this.#unitStart
    marked.largestBytes = this.#largestBytes
    marked.unsyncedSinceMs = this.#unsyncedSinceMs
  }

  rewind(): void {
    // After a failure, the batch is empty, and the snapshot that ends the gap has the undone state.
    if (!this.#collects) return
    const marked = this.#marked
    this.#batch.rewind()
    this.changes = marked.changes
    if (!this.syncsWrites) this.outlet.written = Math.min(this.outlet.written, this.changes)
    this.#unitStart = marked.unitStart
    this.#largestBytes = marked.largestBytes
    this.#unsyncedSinceMs = marked.unsyncedSinceMs
  }

  writeCopies(record: Buffer, isWhole: boolean): void {
    if (isWhole) this.copies = []
    this.copies.push(record)
    this.#batch.copies(record, isWhole)
    this.#collected()
  }

  raiseFeatureLevel(level: number): void {
    if (level <= this.featureLevel) return
    this.featureLevel = level
    this.#batch.featureLevel(level)
    this.#collected()
  }

  slotDropped(slot: number): void {
    this.#batch.slotDropped(slot)
    this.#changed()
  }

  hold(slot: number): void {
    if (this.#gapAfter !== null) return
    this.held.add(slot)
    this.#batch.held(slot)
    this.#changed()
  }

  release(slot: number): void {
    if (!this.held.has(slot)) return
    this.held.delete(slot)
    this.#batch.released(slot)
    this.#changed()
  }

  get needsRelease(): boolean {
    if (this.held.size === 0) return false
    if (this.#gapAfter !== null) return true
    // The free space is 0 until it has been measured. A disk that is really full fails instead.
    const { freeBytes } = this.#folder
    if (this.#rewrite === 'none' || freeBytes === 0) return false
    return freeBytes < this.#parts.store.stats().bytes + MIN_REWRITE_BYTES
  }

  get isBehind(): boolean {
    return this.#collects && !this.#isStuck && this.#waitingBytes > BEHIND_BYTES
  }

  loadHeld(slots: SlotSet, done: DiskDone): void {
    const { clock, disk, owner, store } = this.#parts
    const { changes } = this
    const steps = new Recovery(store, clock).stepsForHeld(disk, owner, slots)
    this.#folder.read((ended) => {
      const end: DiskDone = (error) => {
        ended()
        done(error)
      }
      const step = (): void => {
        if (this.#closing !== null) ended()
        else if (this.hasGap || (this.#isStuck && this.#writtenChanges < changes))
          end(new Error('changes are missing on disk'))
        else if (this.isBehind || this.#writtenChanges < changes) clock.after(WRITE_MS, step)
        else advance(steps, () => clock.soon(step), end)
      }
      step()
    })
  }

  tagsInvalidated(rules: readonly TagRule[]): void {
    this.#batch.tagRules(rules)
    this.#changed()
  }

  invalidated(rule: InvalidationRule): void {
    this.#batch.rule(rule)
    this.#changed()
  }

  whenSynced(timeoutMs: number, done: (isSynced: boolean) => void): void {
    const { clock } = this.#parts
    if (this.hasGap || this.#isStuck || this.#syncedChanges === this.changes) {
      done(!this.hasGap && this.#syncedChanges === this.changes)
      return
    }
    const timer = clock.after(timeoutMs, () => this.#answer(waiter, false))
    const waiter: Waiter = { changes: this.changes, timer, done }
    this.#waiters.add(waiter)
    this.#proceedSoon()
  }

  /**
   * Writes and syncs all changes so far. A snapshot calls this before it replaces the older files.
   */
  syncAll(done: DiskDone): void {
    this.#allSynced = done
    // If the log has failed, do not wait for its last write, which may be stalled.
    if (this.#file === null) this.#writeAndSync(done)
    else this.#proceed()
  }

  /**
   * Begins a new log, and writes a snapshot of the store. Returns false if a snapshot is already
   * being written, or the log is closing.
   */
  rewrite(): boolean {
    if (this.#rewrite !== 'none' || this.#closing !== null || this.#isClosed) return false
    if (this.#lacksSnapshotSpace) this.#rewriteFailed(new Error(NO_SPACE))
    else {
      this.#rewrite = 'due'
      this.#proceed()
    }
    return true
  }

  /**
   * Writes and syncs all changes, then closes the log. If an earlier failure has lost changes,
   * first tries to write a snapshot. `done` is told whether the files now have every change.
   */
  close(done: (isComplete: boolean) => void): void {
    if (this.#isClosed) {
      done(false)
      return
    }
    this.#closing = { done, mayRetry: true }
    this.#proceed()
  }

  /** Stops all writing, because another process has taken the data directory. */
  abandon(): void {
    if (this.#isClosed) return
    this.#failuresTotal++
    this.#parts.logger.error({}, 'another process has taken the data directory: changes stay in memory only')
    this.#folder.abandon()
    this.#noteGap()
    this.#end(false)
  }

  /**
   * Whether the changes that wait for the disk take too much memory. `addedBytes` is the size of
   * the last change, or of the open unit so far. The stricter limit for large records applies
   * neither to a unit nor in the sync mode `always`, where it would fail the waiting writes.
   */
  #overflows(addedBytes: number): boolean {
    const { store } = this.#parts
    const bytes = this.#waitingBytes
    const otherBytes = bytes - Math.max(this.#largestBytes, this.#largestSpareBytes)
    if (otherBytes > MAX_WAITING_BYTES || bytes > MAX_BATCH_BYTES - BATCH_BYTES) return true
    const isPooled = addedBytes >= MIN_POOLED_BYTES && !store.unit.isOpen && !this.syncsWrites
    const excessBytes = Math.max(
      bytes - MAX_WAITING_BYTES_WITH_UNIT,
      isPooled ? otherBytes - MAX_WAITING_BYTES_IF_POOLED : 0,
    )
    if (excessBytes <= 0) return false
    const { maxBytes, allocatedBytes } = store.stats()
    return excessBytes > maxBytes - allocatedBytes
  }

  #changed(): void {
    this.changes++
    if (!this.syncsWrites) this.outlet.written = this.changes
    if (!this.#collects) this.#noteGap()
    this.#collected()
  }

  #collected(): void {
    const batch = this.#batch
    if (!this.#collects) {
      batch.reset()
      return
    }
    this.#unsyncedSinceMs ??= this.#parts.clock.now()
    const { unit } = this.#parts.store
    const addedBytes = batch.bytes - this.#unitStart
    if (addedBytes > this.#largestBytes) this.#largestBytes = addedBytes
    if (batch.bytes < BATCH_BYTES) {
      // While the batch is small, treat each change as the end of a unit, to avoid an `atEnd`
      // callback. This underestimates the size of a unit by less than `BATCH_BYTES`.
      this.#unitStart = batch.bytes
      this.#writeSoon()
    } else if (this.#overflows(addedBytes))
      this.#failed(new Error(addedBytes > MAX_WAITING_BYTES ? TOO_LARGE : TOO_SLOW))
    else if (unit.isOpen) unit.atEnd(this.#unitEnded)
    else this.#unitEnded()
  }

  readonly #unitEnded = (): void => {
    this.#unitStart = this.#batch.bytes
    if (this.#file !== null) this.#proceed()
  }

  #writeSoon(): void {
    this.#timer ??= this.#parts.clock.after(WRITE_MS, () => {
      this.#timer = null
      this.#proceed()
    })
  }

  /** Starts the most urgent disk operation of the log, unless one is in progress. */
  readonly #proceed = (): void => {
    if (this.#isBusy || this.#isClosed) return
    if (this.#rewrite === 'due') this.#beginLog()
    else if (this.#next !== null && this.#next !== 'creating') this.#changeLog(this.#next)
    else if (this.#allSynced !== null) this.#writeAndSync(this.#allSynced)
    else if (this.#file !== null && this.#isWriteDue) this.#write(this.#file)
    else if (this.#closing !== null) this.#finishClosing(this.#closing)
    else if (this.#file !== null && this.#waiters.size > 0 && this.#syncs === 0) this.#sync(this.#file)
  }

  get #isWriteDue(): boolean {
    return this.#waitingBytes > 0 && (!this.#isStuck || this.#mayRepeatWrite || this.#closing !== null)
  }

  #stepEnded(): void {
    this.#isBusy = false
    const isAwaited = this.#waiters.size > 0 || this.outlet.isAwaited
    const isUrgent = isAwaited || this.#closing !== null || this.#rewrite === 'due' || this.#next !== null
    if (isUrgent || this.#allSynced !== null || this.#batch.bytes >= BATCH_BYTES) this.#proceed()
    else if (this.#isWriteDue) this.#writeSoon()
  }

  #writeAndSync(done: DiskDone): void {
    const file = this.#file
    // If the log has failed in the sync mode `always`, fail the snapshot too. The snapshot may
    // contain only part of a transaction, and the rest was lost with the log. In the other modes, a
    // marker file keeps recovery from loading such a snapshot, but this mode writes no marker.
    // A log that is stuck lacks that rest too.
    const end = (): void => done(this.#isStuck || (this.#file === null && this.syncsWrites) ? new Error(NO_LOG) : null)
    const sync = (): void => (this.#file === null || this.#isStuck ? end() : this.#sync(this.#file, end))
    this.#allSynced = null
    if (file !== null && !this.#isStuck && this.#batch.bytes > 0) this.#write(file, sync)
    else sync()
  }

  #write(file: DiskFile, ended?: () => void): void {
    this.#isBusy = true
    this.#mayRepeatWrite = false
    if (this.#spare.bytes === 0) this.#endBatch()
    const batch = this.#spare
    const bytes = BATCH_HEADER_BYTES + batch.bytes
    const { clock } = this.#parts
    const [changes, beganMs] = [this.#spareChanges, clock.now()]
    this.#isWriting = true
    const written: DiskDone = (error) => {
      this.#isWriting = false
      if (file !== this.#file || error === null) this.#dropSpare()
      if (file === this.#file) {
        if (error === null) this.#written(bytes, changes)
        else this.#writeFailed(error)
      }
      if (file === this.#file && error === null) this.outlet.passed(changes, clock.now() - beganMs < WRITE_GRACE_MS)
      ended?.()
      const isAwaited = this.syncsWrites || this.#waiters.size > 0
      if (file === this.#file && isAwaited) this.#sync(file, () => this.#stepEnded())
      else this.#stepEnded()
    }
    // Pass `true` to mark the write as urgent, so that it does not queue behind syncs and
    // deletions. Changes take memory for as long as they wait to be written.
    file.write(batch.finish(), written, true)
  }

  #endBatch(): void {
    this.beforeBatch()
    const batch = this.#batch
    this.#batch = this.#spare
    this.#spare = batch
    this.#spareChanges = this.changes
    this.#largestSpareBytes = this.#largestBytes
    this.#largestBytes = 0
    this.#unitStart = 0
  }

  #dropSpare(): void {
    this.#spare.reset()
    this.#largestSpareBytes = 0
  }

  #written(bytes: number, changes: number): void {
    const { isDurable, sync } = this.#parts
    this.#logBytes += bytes
    this.#backlog.writtenBytes += bytes
    this.noteWritten(bytes)
    this.#writtenChanges = changes
    this.#hasUnsyncedBytes = true
    if (this.#isStuck) this.#noteKept()
    this.#isStuck = false
    if (this.#kept !== null) this.#updateMarker()
    if (sync === 'no') {
      this.#unsyncedSinceMs = null
      this.#backlog.settle(this.#backlog.writtenBytes)
    }
    this.#syncEarly()
    const availableBytes = this.#admission.availableBytes(this.#waitingBytes)
    const minBytes = isDurable ? Math.min(MIN_REWRITE_BYTES, availableBytes * FREE_SHARE) : MIN_REWRITE_BYTES
    const isLarge = this.#logBytes > Math.max(minBytes, this.#snapshotBytes * LOG_SHARE)
    const isTight = this.#admission.isTight(this.#logBytes, this.#waitingBytes)
    // If a snapshot would not fit, postpone the rewrite without reporting a failure. The files that
    // the last snapshot has replaced may not have been deleted yet.
    if ((isLarge || isTight) && !this.#needsRetry && !this.#lacksSnapshotSpace) this.rewrite()
  }

  #syncEarly(): void {
    const { isDurable, sync } = this.#parts
    const isDue = isDurable && sync === 'everysec' && this.#syncs === 0 && this.#backlog.needsSync
    if (isDue && this.#file !== null) this.#sync(this.#file)
  }

  /** Syncs what was written to the current log. */
  #sync(file: DiskFile, done: () => void = () => {}): void {
    const startedMs = this.#parts.clock.now()
    const [changes, bytes] = [this.#writtenChanges, this.bytes]
    const isAll = bytes === this.#logBytes
    const { writtenBytes } = this.#backlog
    this.#syncs++
    this.#hasUnsyncedBytes = false
    file.sync((error) => {
      this.#syncs--
      this.#backlog.settle(writtenBytes)
      // Treat a sync error as a failure of the log even if the file is no longer the current log
      // file, because recovery needs the older file too.
      if (error !== null) this.#failed(error)
      else if (file === this.#file) {
        this.#unsyncedSinceMs = isAll && bytes === this.bytes ? null : startedMs
        this.#synced(changes)
      }
      done()
      this.#syncEarly()
      if (this.#closing !== null || this.#waiters.size > 0) this.#proceed()
    })
  }

  #synced(changes: number): void {
    this.#syncedChanges = Math.max(this.#syncedChanges, changes)
    for (const waiter of this.#waiters) {
      if (waiter.changes > changes) break
      this.#answer(waiter, true)
    }
  }

  #answer(waiter: Waiter, isSynced: boolean): void {
    this.#waiters.delete(waiter)
    waiter.timer.cancel()
    waiter.done(isSynced)
  }

  #beginLog(): void {
    const { disk, isDurable, owner, store } = this.#parts
    const number = this.#lastNumber + 1
    const created = (file: DiskFile | Error): void => {
      this.#next = null
      if (!(file instanceof Error) || isExisting(file)) this.#lastNumber = number
      if (this.#isClosed) {
        if (!(file instanceof Error)) file.close()
      } else if (file instanceof Error) this.#rewriteFailed(file)
      else this.#next = file
      this.#proceed()
    }
    const create = (): void => disk.create(`log-${number}`, fileHeader(owner), created)
    this.#rewrite = 'running'
    this.#next = 'creating'
    if (isDurable) this.#folder.prepareSnapshot(create)
    else if (this.#gapAfter === null || this.syncsWrites) create()
    else this.#folder.freeSpace(store.stats().bytes, create)
    // Write the next batch only at the end of this turn of the event loop. A transaction or script
    // may be running right now, and its writes must not be split between two batches.
    this.#proceedSoon()
  }

  #changeLog(next: DiskFile): void {
    const change = (): void => {
      if (this.#isClosed) next.close()
      else this.#useLog(next, this.#lastNumber)
      this.#stepEnded()
    }
    this.#next = null
    this.#isBusy = true
    // Sync the old log file before the new one is used. Otherwise a power cut could lose the end of
    // the old file but keep the new one. The new file may have a delta (a command to replay on the
    // previous version of a value) whose previous version was lost. Recovery would skip that delta,
    // and so apply only part of its transaction. The sync mode `no` omits this sync, because too
    // many changes could pile up while it runs.
    if (this.#file !== null && this.#gapAfter === null && this.#parts.sync === 'everysec')
      this.#sync(this.#file, change)
    else change()
  }

  #useLog(file: DiskFile, number: number): void {
    const old = this.#file
    // Sync the old log before closing it, because recovery needs it until the snapshot is complete.
    if (old !== null && this.#hasUnsyncedBytes) this.#sync(old, () => old.close())
    else old?.close()
    // This gap needs a marker even with `always`: a replica has confirmed writes during it, and the
    // new log would make its copy look current.
    if (this.#gapAfter !== null && this.#parts.store.ownSlots.size < SLOT_COUNT)
      this.#folder.markGap(this.#gapAfter, false)
    this.#file = file
    this.#number = number
    this.#logBytes = 0
    this.#collects = true
    this.#needsRetry = false
    this.#mayRepeatWrite = true
    if (this.#waitingBytes === 0) this.#isStuck = false
    if (this.#lacksSnapshotSpace) {
      this.#rewriteFailed(new Error(NO_SPACE))
      return
    }
    const { changes } = this
    const snapshot: Snapshot = new Snapshot(this.#parts, this, `snapshot-${number}`, (error) => {
      this.#setSnapshot(null)
      if (error === null) this.#snapshotWritten(snapshot, number, changes)
      else this.#rewriteFailed(error)
      this.#proceed()
    })
    this.#setSnapshot(snapshot)
  }

  #setSnapshot(snapshot: Snapshot | null): void {
    this.#snapshot = snapshot
    this.#admission.reserveFor(snapshot)
  }

  /**
   * Records a completed snapshot, and removes the files that it replaces. `changes` is the number
   * of changes when the snapshot began.
   */
  #snapshotWritten({ bytes }: Snapshot, number: number, changes: number): void {
    const { clock, logger } = this.#parts
    this.#rewrite = 'none'
    this.#snapshotBytes = bytes
    this.#snapshotMs = clock.wallMs()
    this.#snapshotChanges = changes
    this.#snapshotsTotal++
    if (this.#gapAfter !== null && this.#gapAfter < number) this.#gapAfter = null
    this.#writtenChanges = Math.max(this.#writtenChanges, changes)
    this.#syncedChanges = Math.max(this.#syncedChanges, changes)
    logger.info({ bytes, number }, 'snapshot written')
    this.#folder.removeBelow(number)
  }

  /**
   * Handles a failure to create a new log file or a snapshot. If the current log file still works,
   * it stays in use, so no change is lost.
   */
  #rewriteFailed(error: Error): void {
    this.#rewrite = 'none'
    if (this.#file === null) this.#writeFailed(error)
    else this.#retryLater(error, 'no snapshot was written: trying again')
  }

  /** Handles a failure that leaves the files intact, so that a store can try again. */
  #writeFailed(error: Error): void {
    if (!this.#parts.isDurable || !this.#collects || this.hasGap || this.#closing !== null) {
      this.#failed(error)
      return
    }
    if (!this.#isStuck || !this.#needsRetry)
      this.#retryLater(error, 'changes are not written to disk: keeping them, and trying again')
    this.#isStuck = true
    this.outlet.giveUp()
    this.#updateMarker()
    this.#failWaiters()
    if (this.#file !== null && this.#hasUnsyncedBytes) this.#sync(this.#file)
  }

  #noteKept(): void {
    if (this.changes > this.#writtenChanges)
      this.#kept = { after: this.#kept?.after ?? this.#number, changes: this.changes }
  }

  /**
   * Closes the log after a failure, and drops its unwritten changes. A snapshot in progress
   * continues, because it still replaces the older files.
   */
  #failed(error: Error): void {
    if (this.#isClosed) return
    this.#retryLater(error, 'changes are not written to disk: trying again with a snapshot')
    this.#file?.close()
    this.#file = null
    this.#collects = false
    this.outlet.giveUp()
    this.#isStuck = false
    this.#kept = null
    this.#backlog.settle(this.#backlog.writtenBytes)
    if (!this.#isWriting) this.#dropSpare()
    this.#largestBytes = 0
    this.#unitStart = 0
    this.#batch.reset()
    if (this.changes > this.#syncedChanges) this.#noteGap()
  }

  #retryLater(error: Error, message: string): void {
    this.#failuresTotal++
    this.#parts.logger.error({ error: error.message }, message)
    this.#needsRetry = true
  }

  #noteGap(): void {
    if (this.#gapAfter === this.#number) return
    this.#gapAfter = this.#number
    this.#unsyncedSinceMs ??= this.#parts.clock.now()
    this.#updateMarker()
    this.#failWaiters()
  }

  #failWaiters(): void {
    // Fail the responses that wait for the disk at the end of this turn of the event loop, and not
    // now, because the store may be in the middle of a change.
    this.#parts.clock.soon(() => {
      for (const waiter of this.#waiters) this.#answer(waiter, false)
    })
  }

  /** Makes sure that a marker exists exactly while the files lack dropped or kept changes. */
  #updateMarker(): void {
    if (this.syncsWrites) return
    if (this.#isStuck) this.#noteKept()
    else if (this.#kept !== null && this.#writtenChanges >= this.#kept.changes) this.#kept = null
    const after = this.#gapAfter ?? this.#kept?.after
    if (after === undefined) this.#folder.unmarkGap()
    else this.#folder.markGap(after, !this.#parts.isDurable)
  }

  #tick(): void {
    const { clock, sync } = this.#parts
    if (this.#closing !== null || this.#isClosed) return
    this.#updateMarker()
    this.#folder.measure()
    this.#backlog.tick(this.#waitingBytes)
    this.#admission.logChange(this.#state, this.#waitingBytes)
    this.#mayRepeatWrite = true
    if (this.#isStuck) this.#proceed()
    // A snapshot frees space if the files have many replaced or expired entries.
    this.#needsRetry ||= this.#admission.isFull(this.#waitingBytes) && this.#rewrite === 'none'
    if (this.#needsRetry && clock.now() - this.#retriedMs >= RETRY_MS && this.rewrite()) this.#retriedMs = clock.now()
    const isDue = sync === 'everysec' && this.#unsyncedSinceMs !== null && this.#syncs === 0
    if (isDue && this.#file !== null) this.#sync(this.#file)
    clock.after(SYNC_MS, () => this.#tick())
  }

  /**
   * Takes the next step of closing the log, after all batches have been written. If the file has
   * unsynced bytes, syncs it. Otherwise, if changes were lost earlier, tries once to write a last
   * snapshot. Otherwise completes the closing.
   */
  #finishClosing(closing: { mayRetry: boolean }): void {
    if (this.#isStuck && this.#next === null) this.#failed(new Error('no log could be created'))
    // A snapshot would wait forever at a held slot.
    const wantsSnapshot = this.#gapAfter !== null && this.held.size === 0
    if (this.#syncs > 0 || this.#next !== null || (wantsSnapshot && this.#snapshot !== null)) return
    if (this.#file !== null && this.#hasUnsyncedBytes) this.#sync(this.#file)
    else if (wantsSnapshot && closing.mayRetry) {
      closing.mayRetry = false
      this.#beginLog()
    } else {
      this.#updateMarker()
      this.#end(this.#gapAfter === null)
    }
  }

  #end(isComplete: boolean): void {
    this.#isClosed = true
    this.#collects = false
    this.outlet.giveUp()
    this.#timer?.cancel()
    this.#snapshot?.cancel()
    if (this.#next !== 'creating') this.#next?.close()
    this.#file?.close()
    this.#file = null
    this.#folder.close(() => this.#closing?.done(isComplete))
  }
}

/** Runs one of the steps and then calls `next`. Calls `done` instead if the steps end or fail. */
function advance(steps: ReturnType<Recovery['stepsForHeld']>, next: () => void, done: DiskDone): void {
  let step: ReturnType<typeof steps.next>
  try {
    step = steps.next()
  } catch (error) {
    if (error instanceof AssertionError) throw error
    done(error as Error)
    return
  }
  if (step.done) done(null)
  else step.value(next)
}
