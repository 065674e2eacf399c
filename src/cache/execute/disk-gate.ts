/**
 * Disk gate: backpressure from the volume of a store (`StoreLog.admission`). At the primary, a
 * write waits here while the disk is behind, and is refused while it is full or failing. Both
 * happen before a transaction or script begins. Reads and replication do not pass the gate.
 *
 * Writes leave in the order of their arrival, and no new write overtakes them. The queue needs no
 * timeout, because a disk that makes no progress soon counts as failing.
 */
import { coalesced } from '../../lib/clock.ts'
import { TimeSlice } from '../../lib/time-slice.ts'
import { CacheError, ERRORS } from '../../model/errors.ts'
import type { Context } from '../context.ts'
import { type Operation, operationRow } from '../operation.ts'
import { DISK_CHECK_MS, MAX_QUEUED, MAX_QUEUED_BYTES } from '../options.ts'

interface Waiting {
  readonly bytes: number
  /** For the request of another member: when the write must fail instead, by `Clock.now`. */
  readonly untilMs?: number
  /** Must begin the write synchronously, or ask `delays` again later. */
  readonly begin: () => void
  readonly fail: (error: CacheError) => void
}

export class DiskGate {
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

  get refuses(): boolean {
    return this.#context.store.log?.admission === 'refuse'
  }

  /** Whether the operation is a write that must wait or be refused. */
  stops({ code }: Operation): boolean {
    return !this.isOpen && operationRow(code)?.writes === true
  }

  /** Returns the error for a refused write. */
  refusal(): CacheError {
    return new CacheError('DISK_FAILING', ERRORS.DISK_FAILING.meaning)
  }

  /** Queues a write until the disk has caught up or has failed. */
  wait(write: Waiting): void {
    if (this.#waiting.size >= MAX_QUEUED || this.#waitingBytes > MAX_QUEUED_BYTES) {
      write.fail(new CacheError('BUSY', 'too many writes are waiting for the disk: nothing was written'))
      return
    }
    this.#waiting.add(write)
    if (write.untilMs !== undefined) this.#expiring.add(write)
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
