/** Locked request: a transaction that executes on copies of its entries (`cross-slot.ts`). */
import type { CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import type { KeyFinding } from '../cache.ts'
import type { AckMode, Requester } from '../operation.ts'
import type { ResponseRoom } from '../response-room.ts'
import type { LockedRunner } from './locked-entries.ts'
import type { LeaveQueue } from './transaction-queues.ts'

export interface CrossSlotRequest {
  /** The keys that `run` may use. */
  readonly keys: readonly Buffer[]
  /** If set, `run` may use further keys. */
  readonly finding?: KeyFinding | undefined
  /** False if `run` only reads. */
  readonly writes: boolean
  readonly ack: AckMode
  readonly requester: Requester | null
  /**
   * Reserves response memory for the results of the transaction. If `null`, nothing is reserved.
   */
  readonly room: ResponseRoom | null
  readonly timing: Timing | null
  /**
   * Executes the transaction's operations. May be called several times, and only the writes of the
   * last call are committed.
   */
  readonly run: (operations: LockedRunner) => void
  /** Called once, at the latest after the timeout, which `transaction-queues.ts` can extend. */
  readonly done: (error: CacheError | null) => void
}

export interface StartedRequest extends CrossSlotRequest {
  readonly leaveQueue: LeaveQueue
  /** When the timeout began. It starts again whenever a rival in the queue succeeds. */
  readonly sinceMs: () => number
  /** True for a group of transactions, which fails with `TRY_AGAIN` instead of starting again. */
  readonly isGroup?: boolean
}
