/**
 * Snapshot: writes all entries of the store to one file, while requests are served.
 *
 * Each step of background work adds a small part to the snapshot, and a larger part if many entries
 * have changed since the last step. So the pause is in proportion to the writes, and the
 * snapshot is complete before the log that began with it is large. The file gets its final name
 * only when it is complete and synced, and the log is synced too. The log must be synced because
 * the snapshot may contain only part of a transaction's writes, and the log has the rest.
 */

import type { Background } from '../lib/background.ts'
import { MAX_IDLE_BYTES } from '../lib/buffer-pool.ts'
import type { Clock } from '../lib/clock.ts'
import type { Entry } from '../model/entry.ts'
import { SLOT_COUNT, SLOT_ENTRIES_PER_TURN } from '../model/slot.ts'
import type { SlotSet } from '../model/slot-set.ts'
import type { Store } from '../store/index.ts'
import type { Disk, DiskDone, DiskFile } from './disk.ts'
import { PART } from './file-names.ts'
import { BATCH_BYTES, BATCH_HEADER_BYTES, BatchWriter, fileHeader, type Owner } from './records.ts'

/**
 * The minimum number of bytes that are added to the snapshot in each step.
 * Higher: requests wait longer.
 */
const STEP_BYTES = 16 * 1024
/**
 * The most slots that the snapshot scans in one turn of the event loop while the store has
 * invalidated entries. Skipping those entries takes time but writes no bytes, so the byte limit
 * `STEP_BYTES` alone would not bound the pause.
 */
const HIDDEN_SLOTS = 64
/**
 * For each byte that is added to the log, the snapshot writes this many extra bytes, so that it
 * finishes before the log grows large. Lower: more disk space is needed.
 */
const PACE = 4
/** Backpressure: the snapshot pauses while this many bytes wait for the disk. */
const MAX_WAITING_BYTES = 2 * 1024 * 1024

/** How often a snapshot that waits at a held slot checks whether the slot is released. */
const HELD_RETRY_MS = 100

export type LoggedStore = Pick<
  Store,
  'unit' | 'scanSlot' | 'forDisk' | 'hasHiddenEntries' | 'stats' | 'rules' | 'tagRules' | 'ownSlots'
>

export interface SnapshotParts {
  readonly clock: Clock
  readonly background: Background
  readonly disk: Disk
  readonly owner: Owner
  readonly store: LoggedStore
  /** Whether writers wait for the disk (`partition=refuse`). */
  readonly isDurable: boolean
}

/** The log that began with the snapshot. */
interface Log {
  readonly copies: readonly Buffer[]
  readonly featureLevel: number
  /** The snapshot waits at these slots, because only the older files have their old copies. */
  readonly held: SlotSet
  /**
   * The size in bytes of all changes in the log, including those that are not written to disk yet.
   */
  readonly bytes: number
  /** See `Backlog.windowBytes`. */
  readonly windowBytes: number
  /** Writes and syncs all changes that the log has so far. */
  syncAll(done: DiskDone): void
  /** Accounts for the space that the snapshot takes on the volume. */
  noteWritten(bytes: number): void
}

export class Snapshot {
  /** Size of the written records. */
  bytes = 0
  readonly #parts: SnapshotParts
  readonly #log: Log
  readonly #name: string
  readonly #done: DiskDone
  /** The snapshot file, or `null` until it is created. */
  #file: DiskFile | null = null
  #batch = new BatchWriter()
  #spare = new BatchWriter()
  #slot = 0
  #position: number | null = null
  /**
   * The size of the log when the snapshot last added entries. The log's growth since then decides
   * how much the snapshot adds next.
   */
  #logBytes = 0
  #syncedBytes = 0
  #isWriting = false
  #isPaused = false
  #hasEnded = false

  /**
   * Starts to write a snapshot. Calls `done` asynchronously at the end, unless the snapshot is
   * cancelled.
   */
  constructor(parts: SnapshotParts, log: Log, name: string, done: DiskDone) {
    const { disk, owner, store } = parts
    this.#parts = parts
    this.#log = log
    this.#name = name
    this.#done = done
    this.#batch.memoryLimit(store.stats().maxBytes)
    for (const rule of store.rules) this.#batch.rule(rule)
    for (const record of log.copies) this.#batch.copies(record, false)
    if (log.featureLevel > 0) this.#batch.featureLevel(log.featureLevel)
    this.#batch.tagRules(store.tagRules.after(0))
    const create = (): void => disk.create(PART, fileHeader(owner), (file) => this.#created(file))
    // Remove a partial snapshot that an earlier process may have left.
    disk.remove(PART, this.#then(create))
  }

  cancel(): void {
    this.#hasEnded = true
    this.#file?.close()
  }

  #created(file: DiskFile | Error): void {
    if (file instanceof Error) {
      if (!this.#hasEnded) this.#done(file)
    } else if (this.#hasEnded) file.close()
    else {
      this.#file = file
      this.#logBytes = this.#log.bytes
      this.#step()
    }
  }

  readonly #step = (): void => {
    if (this.#hasEnded) return
    const grownBytes = Math.max(0, this.#log.bytes - this.#logBytes)
    this.#logBytes = this.#log.bytes
    this.#collect(Math.min(this.#batch.bytes + STEP_BYTES + PACE * grownBytes, MAX_WAITING_BYTES))
    const isCollected = this.#slot === SLOT_COUNT
    if (!this.#isWriting && (isCollected || this.#batch.bytes >= BATCH_BYTES)) this.#write(isCollected)
    // Also pause while a very large batch is being written. Copies of two values of the maximum
    // size would exceed the pod's memory.
    this.#isPaused = isCollected || this.#batch.bytes >= MAX_WAITING_BYTES || this.#spare.bytes > MAX_IDLE_BYTES
    if (this.#isPaused) return
    if (this.#log.held.has(this.#slot)) this.#parts.clock.after(HELD_RETRY_MS, this.#step)
    else this.#parts.background.run(this.#step)
  }

  /**
   * Adds the next entries of the store to the current batch, until the batch has a size of `bytes`.
   */
  #collect(bytes: number): void {
    const batch = this.#batch
    const add = (entry: Entry): boolean => {
      batch.entry(this.#parts.store.forDisk(entry))
      return batch.bytes < bytes
    }
    const end = this.#parts.store.hasHiddenEntries ? Math.min(SLOT_COUNT, this.#slot + HIDDEN_SLOTS) : SLOT_COUNT
    while (this.#slot < end && batch.bytes < bytes && !this.#log.held.has(this.#slot)) {
      this.#position = this.#parts.store.scanSlot(this.#slot, this.#position, add, SLOT_ENTRIES_PER_TURN)
      if (this.#position !== null) return
      this.#slot++
    }
  }

  #write(isLast: boolean): void {
    const batch = this.#batch
    this.#batch = this.#spare
    this.#spare = batch
    this.#isWriting = true
    const bytes = BATCH_HEADER_BYTES + batch.bytes
    const written = (): void => {
      this.#isWriting = false
      const wasLarge = batch.bytes > MAX_IDLE_BYTES
      batch.reset()
      if (isLast) this.#finish()
      else if (this.#isPaused) {
        this.#logBytes = this.#log.bytes
        // A large buffer is freed only after this callback.
        if (wasLarge) this.#parts.background.run(this.#step)
        else this.#step()
      }
    }
    const sync = (): void => {
      this.#syncedBytes = this.bytes
      this.#file?.sync(this.#then(written))
    }
    const count = (): void => {
      this.bytes += bytes
      this.#log.noteWritten(bytes)
      // One sync of the whole snapshot would hold up the syncs of the log, for which writers wait.
      if (this.#parts.isDurable && this.bytes - this.#syncedBytes >= this.#log.windowBytes) sync()
      else written()
    }
    this.#file?.write(batch.finish(), this.#then(count))
  }

  #finish(): void {
    const renamed = this.#then(() => this.#end(null))
    const rename = this.#then(() => this.#parts.disk.rename(PART, this.#name, renamed))
    this.#file?.sync(this.#then(() => this.#log.syncAll(rename)))
  }

  /**
   * Returns a callback for a disk operation. It calls `next` on success, and ends the snapshot on
   * an error.
   */
  #then(next: () => void): DiskDone {
    return (error) => {
      if (this.#hasEnded) return
      if (error === null) next()
      else this.#end(error)
    }
  }

  #end(error: Error | null): void {
    this.cancel()
    if (error === null) this.#done(null)
    else this.#parts.disk.remove(PART, () => this.#done(error))
  }
}
