/**
 * Locked request: a request over several slots that needs locks (`way.ts`).
 *
 * The member that has received the request holds its locks. `holder/scheduler.ts` decides when it
 * begins, and `primary/` has the side of the members whose keys it uses.
 */
import type { CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import type { Attempt } from '../attempt.ts'
import type { OperationRunner } from '../execute/operation-runner.ts'
import type { AckMode, Requester } from '../operation.ts'
import type { ResponseRoom } from '../response-room.ts'

/**
 * If the value of the key can reach this size, a limit may refuse a command, and with it the later
 * writes to other slots. Only working copies can do that, so the request then uses those.
 */
export type Guard = readonly [key: Buffer, bytes: number]

/**
 * The commands of a request that use one slot. The slot's primary executes them, so no entry
 * travels between members, and the size of the request and of the stored values does not matter.
 */
export interface Part {
  readonly slot: number
  readonly writes: boolean
  /** True if a primary without free memory must refuse the whole request. */
  readonly stores: boolean
  /** True if the part may use keys of its slot that `keys` does not list, as a script may. */
  readonly usesOtherKeys: boolean
  /** True if the part must be tried before the commit (`TrialAttempt`). */
  readonly hasScript?: boolean
  /** True if `encode` returns operations (`operation-parts.ts`), not a body for `AtomicHandler`. */
  readonly isOperations: boolean
  /** False if the request can succeed without `onResult`, provided that the part was executed. */
  readonly needsResult: boolean
  readonly guards: readonly Guard[]
  /** The approximate size of the encoded part. */
  readonly bytes: number
  /** The stored keys (`model/stored-key.ts`). At least one. */
  readonly keys: readonly Buffer[]
  encode(): Buffer
  /** Gets the primary's result. If no part writes, a later call may replace the result. */
  onResult(result: Buffer): void
}

export interface LockedRequest {
  /** At most one part for each slot. Without parts, the request runs on working copies. */
  readonly parts: readonly Part[] | null
  /** The stored keys of a request without parts. */
  readonly keys: readonly Buffer[]
  /**
   * Executes the request on working copies. May be called several times, and only the writes of the
   * last call are committed. A request with parts needs this too, if they cannot be executed.
   */
  readonly run: (operations: OperationRunner, attempt: Attempt) => void
  /** True if `run` may use further keys. */
  readonly findsKeys?: boolean
  readonly writes: boolean
  readonly ack: AckMode
  /** Identifies the client, so that it is not notified of the writes of its parts. */
  readonly origin?: string
  /** True if the reads of the parts do not count as accesses for eviction. */
  readonly noTouch?: boolean
  /** True if the metrics have counted the operations of the parts already. */
  readonly isCounted?: boolean
  /**
   * True for a request that has run without locks before. It keeps no order with other requests.
   */
  readonly isRepeat?: boolean
  readonly requester: Requester | null
  /** Reserves memory for the results. If `null`, nothing is reserved. */
  readonly room: ResponseRoom | null
  readonly timing: Timing | null
  /** Called once. */
  readonly done: (error: CacheError | null) => void
}
