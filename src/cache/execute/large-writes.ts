/**
 * Large writes: writes that wait until all copies and the replication streams have room for them.
 *
 * A large value can evict thousands of small entries from a full store. The evictions run in steps
 * of a few milliseconds, so that other requests are executed in between. Large writes are executed
 * one after the other, in the order of their arrival.
 *
 * A primary accepts large values faster than a stream carries them. Without a wait, the backlog
 * would grow to its limit, and the replica would need a snapshot.
 */
import { TimeSlice } from '../../lib/time-slice.ts'
import { MAKE_ROOM_BYTES } from '../../store/index.ts'
import type { Context } from '../context.ts'

/** Steps of the store between two looks at the clock. */
const STEPS = 64
/**
 * Other writes can use the freed memory. After this time, the write is executed anyway and evicts
 * all remaining entries at once.
 */
const MAX_WAIT_MS = 1000
/** The part of `forwardTimeoutMs` that a write waits for a replica. After it, the backlog grows. */
const BACKLOG_WAIT_SHARE = 1 / 5
const BACKLOG_CHECK_MS = 1

interface Waiting {
  readonly slot: number
  readonly bytes: number
  readonly begin: () => void
  /** By `Clock.now`. */
  readonly arrivedMs: number
}

export class LargeWrites {
  readonly #context: Context
  readonly #waiting: Waiting[] = []
  readonly #slice: TimeSlice
  /** When the first began to wait for room, by `Clock.now`. */
  #startedMs = 0

  constructor(context: Context) {
    this.#context = context
    this.#slice = new TimeSlice(context.clock)
  }

  /** Whether a write of this size may be executed now. If not, it has to `wait`. */
  mayBegin(slot: number, bytes: number): boolean {
    if (bytes < MAKE_ROOM_BYTES) return true
    return this.#waiting.length === 0 && !this.#context.ownership.hasCongestedReplica && this.#makeRoom(slot, bytes)
  }

  /** Calls `begin` when there is room: the write has to be executed within that call. */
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
      if (!this.#makeRoom(first.slot, first.bytes) && clock.now() - this.#startedMs < MAX_WAIT_MS) continue
      // It stays the first meanwhile, so that `begin` cannot start a second run.
      first.begin()
      waiting.shift()
      this.#startedMs = clock.now()
    } while (waiting.length > 0 && !this.#slice.overNow())
    if (waiting.length > 0) clock.soon(this.#run)
  }

  #makeRoom(slot: number, requestBytes: number): boolean {
    const { hybrid, limits, ownership, store } = this.#context
    const bytes = Math.min(requestBytes, limits.maxKeyBytes + limits.maxValueBytes)
    // The replicas come first, because their evictions free memory here too.
    return ownership.makeRoomInCopies(slot, bytes, STEPS) && store.makeRoom(bytes, hybrid.physicalMs(), STEPS)
  }
}
