/**
 * Parts: a request over several slots that can be divided by slot, such as MSET or a transaction
 * whose commands each use one slot. Each part is executed by the primary of its slot, so no entry
 * travels between members, and the size of the request and of the stored values does not matter.
 *
 * `part-queue.ts` orders the requests of this member, `part-group.ts` locks their slots and sends
 * the parts, and `part-runner.ts` executes them at a primary.
 */
import type { CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import type { AckMode, Requester } from '../operation.ts'
import type { ResponseRoom } from '../response-room.ts'

/** The commands of a request that use one slot. They are executed as one atomic unit. */
export interface Part {
  readonly slot: number
  readonly writes: boolean
  /** True if a primary without free memory must refuse the whole request. */
  readonly stores: boolean
  /** True if the part may write keys of its slot that `keys` does not list, as a script may. */
  readonly usesOtherKeys: boolean
  /** The approximate size of the encoded part. */
  readonly bytes: number
  /** The stored keys (`model/stored-key.ts`). At least one. */
  keys(): readonly Buffer[]
  /** Serializes the part for the `AtomicHandler` of its primary. */
  encode(): Buffer
  /** Gets the result of the handler. If no part writes, a later call may replace the result. */
  onResult(result: Buffer): void
}

export interface PartedRequest {
  /** At most one part for each slot. */
  readonly parts: readonly Part[]
  readonly ack: AckMode
  /** Identifies the client, so that it is not notified of its own writes. */
  readonly origin: string
  /** True if reads do not count as accesses for eviction. */
  readonly noTouch: boolean
  /**
   * True for a read that has run without locks before, and has been counted in the metrics then.
   */
  readonly isRepeat: boolean
  readonly requester: Requester | null
  readonly room: ResponseRoom | null
  readonly timing: Timing | null
  /** Called once. `wasSplit` is true if the parts were executed without locks. */
  readonly done: (error: CacheError | null, wasSplit: boolean) => void
}

/** Executes one part as a request of its own, without a lock. */
export type RunPartAlone = (
  request: PartedRequest,
  part: Part,
  onResult: (result: Buffer) => void,
  done: (error: CacheError | null) => void,
) => void
