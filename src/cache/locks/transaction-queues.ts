/**
 * Transaction queues: where this member's transactions on the same slots wait for each other, as
 * in a burst at one rate limit.
 *
 * Each of them holds its locks for some round trips, so a burst can take longer than the timeout.
 * Only the first few ask the primaries for locks. The timeout of each starts again whenever
 * another one succeeds. So a queue that moves fails nobody, and one that stands still times
 * out as usual.
 */
import type { Clock } from '../../lib/clock.ts'
import { slotOf } from '../../model/slot.ts'
import { MAX_RIVAL_TRANSACTIONS } from '../options.ts'

/** Lets the next transaction in the queue start. Only the first call counts. */
export type LeaveQueue = (hasSucceeded: boolean) => void

interface Queue {
  readonly waiting: (() => void)[]
  running: number
  lastSuccessMs: number
}

/**
 * Returns the name of a transaction's queue. Scripts that find their keys share one, because their
 * rivals are unknown.
 */
export function queueOf(keys: readonly Buffer[], findsKeys: boolean): string {
  if (findsKeys && keys.length > 0) return 'scripts'
  return [...new Set(keys.map((key) => slotOf(key)))].sort().join()
}

export class TransactionQueues {
  readonly #clock: Clock
  /** The queues with running transactions, by their names. */
  readonly #queues = new Map<string, Queue>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Calls `start`, now or later, with the time from which the transaction's timeout counts. */
  enter(name: string, start: (sinceMs: () => number, leaveQueue: LeaveQueue) => void): void {
    const arrivedMs = this.#clock.now()
    const queue = this.#queues.get(name) ?? { waiting: [], running: 0, lastSuccessMs: arrivedMs }
    this.#queues.set(name, queue)
    let hasEnded = false
    const leaveQueue: LeaveQueue = (hasSucceeded) => {
      if (hasEnded) return
      hasEnded = true
      if (hasSucceeded) queue.lastSuccessMs = this.#clock.now()
      const next = queue.waiting.shift()
      if (next !== undefined) this.#clock.soon(next)
      else if (--queue.running === 0) this.#queues.delete(name)
    }
    const begin = (): void => start(() => Math.max(arrivedMs, queue.lastSuccessMs), leaveQueue)
    if (queue.running === MAX_RIVAL_TRANSACTIONS) queue.waiting.push(begin)
    else {
      queue.running++
      begin()
    }
  }
}
