/**
 * Backlog: how far the disk is behind the log, in bytes and in time. The log reports its progress
 * here, and decides from the result whether the writers of a store must wait.
 *
 * Written bytes count until they are synced, because the page cache takes them far faster than the
 * volume does. Time is counted in the ticks of the log, so a pause of the process does not count.
 */

/**
 * The window is what the disk has recently saved in this time, within the two limits. Higher:
 * longer waits and larger losses in a power cut on a slow volume. Lower: more syncs, and their
 * latency limits the rate of writes.
 */
const WINDOW_SECONDS = 0.5
const MIN_WINDOW_BYTES = 4 * 1024 * 1024
const MAX_WINDOW_BYTES = 24 * 1024 * 1024
/** The writers also wait after this many seconds without progress. */
const LATE_SECONDS = 2
/**
 * The disk counts as hung after this many seconds without progress, plus the time that the backlog
 * takes at `MIN_BYTES_PER_SECOND`. Lower: a hiccup of the volume fails writes.
 */
const HUNG_SECONDS = 10
const MIN_BYTES_PER_SECOND = 1024 * 1024

export class Backlog {
  /** The bytes that were written to all logs of this process. */
  writtenBytes = 0
  /** The writers of a store wait while more bytes than this are not on disk. */
  windowBytes = MIN_WINDOW_BYTES
  isHung = false
  #settledBytes = 0
  #settledBytesAtTick = 0
  #waitedSeconds = 0

  /** Whether a sync must begin without waiting for the next tick, so that the window stays open. */
  get needsSync(): boolean {
    const bytes = this.#bytes(0)
    return bytes >= this.windowBytes / 2 || (bytes > 0 && this.#waitedSeconds > 0)
  }

  exceedsWindow(unwrittenBytes: number): boolean {
    return this.#bytes(unwrittenBytes) > this.windowBytes || this.#waitedSeconds >= LATE_SECONDS
  }

  /**
   * Removes the first `writtenBytes` from the backlog, because they are synced or never will be.
   */
  settle(writtenBytes: number): void {
    if (writtenBytes <= this.#settledBytes) return
    this.#settledBytes = writtenBytes
    this.#waitedSeconds = 0
    this.isHung = false
  }

  /** Must be called once a second. */
  tick(unwrittenBytes: number): void {
    const bytes = this.#bytes(unwrittenBytes)
    this.#waitedSeconds = bytes === 0 ? 0 : this.#waitedSeconds + 1
    this.isHung = this.#waitedSeconds > HUNG_SECONDS + bytes / MIN_BYTES_PER_SECOND
    const bytesPerSecond = this.#settledBytes - this.#settledBytesAtTick
    this.#settledBytesAtTick = this.#settledBytes
    this.windowBytes = Math.min(MAX_WINDOW_BYTES, Math.max(MIN_WINDOW_BYTES, bytesPerSecond * WINDOW_SECONDS))
  }

  #bytes(unwrittenBytes: number): number {
    return unwrittenBytes + this.writtenBytes - this.#settledBytes
  }
}
