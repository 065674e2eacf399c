/**
 * Key order: keeps the order of concurrent requests for one key, for a connection that has no
 * pipeline of its own, as in gRPC.
 *
 * A write of a lent key waits for its recall, while a read of that key is answered at once. So a
 * request that follows an unanswered write must join that write's batch, or wait for its response.
 * Writes that wait for replicas are left alone, because they would run one at a time.
 */
import type { Cache } from '../cache/cache.ts'
import { AckMode, NO_PREDECESSOR, type Operation, type Outcome, operationRow } from '../cache/operation.ts'
import { ABANDONED, isAbandoned } from '../cache/requester.ts'
import type { Clock } from '../lib/clock.ts'
import { hashOf } from '../lib/hash.ts'
import type { Done } from '../model/errors.ts'
import type { ErrorBoundary } from './error-boundary.ts'

interface Request {
  readonly cache: Cache
  readonly operation: Operation
  readonly done: Done<Outcome>
  readonly boundary: ErrorBoundary
  readonly sinceMs: number
}

/** The unanswered requests for a key, since the first write among them. */
interface Lane {
  readonly hash: number
  readonly begun: Set<Request>
  /** `Operation.batch` of the last one that has begun. */
  batch: number
  readonly waiting: Request[]
  isResuming: boolean
}

export class KeyOrder {
  readonly #clock: Clock
  readonly #lanes = new Map<number, Lane>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Like `Cache.execute`, but the operation must stay valid until `done` is called. */
  execute(cache: Cache, operation: Operation, done: Done<Outcome>, boundary: ErrorBoundary): void {
    const { ack, code, key, keyStart, keyEnd } = operation
    const opensLane = ack === AckMode.Local && operationRow(code)?.writes === true
    const hash = opensLane || this.#lanes.size > 0 ? hashOf(key, keyStart, keyEnd) : 0
    const lane = opensLane ? this.#lanes.getOrInsertComputed(hash, newLane) : this.#lanes.get(hash)
    if (lane === undefined) cache.execute(operation, done)
    else if (lane.waiting.push({ cache, operation, done, boundary, sinceMs: this.#clock.cachedNow() }) === 1)
      this.#resume(lane)
  }

  #resume(lane: Lane): void {
    const { begun, waiting } = lane
    if (lane.isResuming) return
    lane.isResuming = true
    try {
      for (let next = waiting[0]; next !== undefined; next = waiting[0]) {
        next.operation.batch = begun.size === 0 ? NO_PREDECESSOR : lane.batch
        if (begun.size > 0 && !next.cache.keepsOrder(next.operation)) break
        this.#begin(lane, waiting.shift() as Request)
      }
    } finally {
      lane.isResuming = false
    }
    if (begun.size === 0) this.#lanes.delete(lane.hash)
  }

  #begin(lane: Lane, request: Request): void {
    const { boundary, cache, done, operation, sinceMs } = request
    const finish: Done<Outcome> = (...result) => {
      lane.begun.delete(request)
      done(...result)
      if (lane.begun.size === 0) this.#resume(lane)
    }
    lane.begun.add(request)
    try {
      if (isAbandoned(operation, this.#clock.cachedNow() - sinceMs)) finish(ABANDONED, null)
      else cache.execute(operation, finish)
    } catch (error) {
      lane.begun.delete(request)
      boundary.fail(error)
    }
    lane.batch = operation.batch
  }
}

function newLane(hash: number): Lane {
  return { hash, begun: new Set(), batch: NO_PREDECESSOR, waiting: [], isResuming: false }
}
