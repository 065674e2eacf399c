/**
 * Disk queue: the part of the write gate in which writes wait while the volume of a store is behind
 * (`StoreLog.admission`).
 *
 * Writes leave in the order of their arrival, and no new write overtakes them. The queue needs no
 * timeout, because a disk that makes no progress soon counts as failing.
 */
import { coalesced } from '../../lib/clock.ts'
import { TimeSlice } from '../../lib/time-slice.ts'
import { CacheError } from '../../model/errors.ts'
import type { Context } from '../context.ts'
import { DISK_CHECK_MS, MAX_QUEUED, MAX_QUEUED_BYTES } from '../options.ts'

interface Waiting {
  readonly bytes: number
  /** The deadline of the wait, by `Clock.now`, or `null` if it has none. */
  readonly untilMs: number | null
  /** Must begin the write synchronously, or ask `delays` again later. */
  readonly begin: () => void
  readonly fail: (error: CacheError) => void
}

export class DiskQueue {
  readonly #context: Context
  readonly #waiting = new Set<Waiting>()
  /** The waiting writes that have an `untilMs`. */
  readonly #expiring = new Set<Waiting>()
  readonly #slice: TimeSlice
  readonly #runSoon: () => void
  readonly #runLater: () => void
  #waitingBytes = 0

  constructor(context: Context) {
    this.#context = context
    this.#slice = new TimeSlice(context.clock)
    this.#runSoon = coalesced(context.clock, 'soon', () => this.#run())
    this.#runLater = coalesced(context.clock, DISK_CHECK_MS, () => this.#run())
  }

  /** Whether a new write neither waits nor is refused. */
  get isOpen(): boolean {
    const { log } = this.#context.store
    return log === null || (log.admission === 'accept' && this.#waiting.size === 0)
  }

  /** Whether a new write must use `wait`. */
  get delays(): boolean {
    return this.#waiting.size > 0 || this.#context.store.log?.admission === 'wait'
  }

  /** Queues a write until the disk has caught up or has failed. */
  wait(write: Waiting): void {
    if (this.#waiting.size >= MAX_QUEUED || this.#waitingBytes > MAX_QUEUED_BYTES) {
      write.fail(new CacheError('BUSY', 'too many writes are waiting for the disk: nothing was written'))
      return
    }
    this.#waiting.add(write)
    if (write.untilMs !== null) this.#expiring.add(write)
    this.#waitingBytes += write.bytes
    this.#runLater()
  }

  close(): void {
    for (const write of this.#waiting) this.#take(write).fail(new CacheError('TRY_AGAIN', 'this member is stopping'))
  }

  #run(): void {
    const { clock, store } = this.#context
    const nowMs = clock.now()
    for (const write of this.#expiring)
      if (nowMs >= (write.untilMs as number)) this.#take(write).fail(new CacheError('TRY_AGAIN', 'the disk is behind'))
    this.#slice.begin()
    for (const write of this.#waiting) {
      if (store.log?.admission === 'wait') {
        this.#runLater()
        return
      }
      this.#runSoon()
      this.#take(write).begin()
      if (this.#slice.overNow()) return
    }
  }

  #take(write: Waiting): Waiting {
    this.#waiting.delete(write)
    this.#expiring.delete(write)
    this.#waitingBytes -= write.bytes
    return write
  }
}
