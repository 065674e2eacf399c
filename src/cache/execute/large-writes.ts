/**
 * Large writes: the part of the write gate in which a large value waits until the primary and its
 * replicas have memory for it, and the replication streams are not congested.
 *
 * A large value can evict thousands of small entries from a full store. The evictions run in time
 * slices, so that other requests are executed in between. Large writes are executed one after the
 * other, in the order of their arrival.
 *
 * A primary accepts large values faster than a stream carries them. Without a wait, the backlog
 * would grow to its limit, and the replica would need a snapshot.
 */
import { TimeSlice } from '../../lib/time-slice.ts'
import type { Context } from '../context.ts'

/** The number of eviction steps between two checks of the time slice. */
const STEPS = 64
/**
 * How long a write waits for gradual eviction, which may never finish if other writes take the
 * freed memory. After this time, the write is executed and evicts what it needs at once.
 */
const MAX_WAIT_MS = 1000
/**
 * A large write waits while a replica has a large replication backlog, but at most for this
 * fraction of `forwardTimeoutMs`. After that, the write is executed anyway, and the backlog grows
 * further.
 */
const BACKLOG_WAIT_SHARE = 1 / 5
const BACKLOG_CHECK_MS = 1

interface Waiting {
  readonly slot: number
  readonly bytes: number
  readonly begin: () => void
  /** When the write was queued, by `Clock.now`. */
  readonly arrivedMs: number
}

export class LargeWrites {
  readonly #context: Context
  readonly #waiting: Waiting[] = []
  readonly #slice: TimeSlice
  /** When eviction began for the write at the head of the queue, by `Clock.now`. */
  #startedMs = 0

  constructor(context: Context) {
    this.#context = context
    this.#slice = new TimeSlice(context.clock)
  }

  /** Whether a large write may be executed now. If not, the caller must use `wait`. */
  mayBegin(slot: number, bytes: number): boolean {
    return this.#waiting.length === 0 && !this.#context.ownership.hasCongestedReplica && this.#makeSpace(slot, bytes)
  }

  /**
   * Queues a large write, and calls `begin` when the store has memory for it. `begin` must perform
   * the write synchronously.
   */
  wait(slot: number, bytes: number, begin: () => void): void {
    this.#waiting.push({ slot, bytes, begin, arrivedMs: this.#context.clock.now() })
    if (this.#waiting.length > 1) return
    this.#startedMs = this.#context.clock.now()
    this.#context.clock.soon(this.#run)
  }

  readonly #run = (): void => {
    const waiting = this.#waiting
    const { clock, ownership, forwardTimeoutMs } = this.#context
    this.#slice.begin()
    do {
      const first = waiting[0] as Waiting
      if (ownership.hasCongestedReplica && clock.now() - first.arrivedMs < forwardTimeoutMs * BACKLOG_WAIT_SHARE) {
        this.#startedMs = clock.now()
        clock.after(BACKLOG_CHECK_MS, this.#run)
        return
      }
      if (!this.#makeSpace(first.slot, first.bytes) && clock.now() - this.#startedMs < MAX_WAIT_MS) continue
      // The write is removed from the queue only after `begin`. If `begin` queues another write,
      // `wait` then sees a non-empty queue and does not start a second processing loop.
      first.begin()
      waiting.shift()
      this.#startedMs = clock.now()
    } while (waiting.length > 0 && !this.#slice.overNow())
    if (waiting.length > 0) clock.soon(this.#run)
  }

  #makeSpace(slot: number, requestBytes: number): boolean {
    const { hybrid, limits, ownership, store } = this.#context
    const bytes = Math.min(requestBytes, limits.maxKeyBytes + limits.maxValueBytes)
    // First evict entries until the replicas have memory for the write. Those evictions remove the
    // entries on this member too, so less may remain to be evicted for this member's own store.
    return ownership.makeSpaceInCopies(slot, bytes, STEPS) && store.makeSpace(bytes, hybrid.physicalMs(), STEPS)
  }
}
