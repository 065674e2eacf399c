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
import { hashOf } from '../lib/hash.ts'
import type { Done } from '../model/errors.ts'

/** The unanswered requests for a key, since the first write among them. */
interface Lane {
  begun: number
  /** `Operation.batch` of the last one that has begun. */
  batch: number
  /** Each returns false if it must wait longer. */
  readonly waiting: (() => boolean)[]
  isResuming: boolean
}

export class KeyOrder {
  readonly #lanes = new Map<number, Lane>()

  /** Like `Cache.execute`, but the operation must stay valid until `done` is called. */
  execute(cache: Cache, operation: Operation, done: Done<Outcome>): void {
    const { ack, code, key, keyStart, keyEnd } = operation
    const opensLane = ack === AckMode.Local && operationRow(code)?.writes === true
    const hash = opensLane || this.#lanes.size > 0 ? hashOf(key, keyStart, keyEnd) : 0
    const lane = opensLane ? this.#lanes.getOrInsertComputed(hash, newLane) : this.#lanes.get(hash)
    if (lane === undefined) {
      cache.execute(operation, done)
      return
    }
    const finish: Done<Outcome> = (...result) => {
      done(...result)
      if (--lane.begun === 0) this.#resume(hash, lane)
    }
    lane.waiting.push(() => {
      operation.batch = lane.begun === 0 ? NO_PREDECESSOR : lane.batch
      if (lane.begun > 0 && !cache.keepsOrder(operation)) return false
      lane.begun++
      cache.execute(operation, finish)
      lane.batch = operation.batch
      return true
    })
    if (lane.waiting.length === 1) this.#resume(hash, lane)
  }

  #resume(hash: number, lane: Lane): void {
    if (lane.isResuming) return
    lane.isResuming = true
    while (lane.waiting[0]?.() === true) lane.waiting.shift()
    lane.isResuming = false
    if (lane.begun === 0) this.#lanes.delete(hash)
  }
}

function newLane(): Lane {
  return { begun: 0, batch: NO_PREDECESSOR, waiting: [], isResuming: false }
}
