/**
 * Response room: backpressure for large responses. The room of a request is the memory that is
 * reserved for its response, out of the budget of all clients. A request gets its room before it
 * changes anything, so a result never has to be dropped.
 *
 * - An operation knows the size of its result before it writes. If the result is not small and has
 *   no room, the operation fails with `NoRoomError`, waits, and is executed again.
 * - The size of a transaction's or a script's results is unknown. It waits before it begins.
 *
 * `connections/room-queue.ts` decides which request gets its memory next.
 */
import type { Clock } from '../lib/clock.ts'
import { CacheError, ERRORS } from '../model/errors.ts'
import type { Timing } from '../model/timing.ts'
import { ABANDONED, isAbandoned, type Requester } from './requester.ts'

/**
 * A result up to this size needs no reserved response memory, so its request never waits for any.
 * All members must use the same value.
 */
export const SMALL_RESULT_BYTES = 64 * 1024

/**
 * Limit for the total size of the results of one transaction or script. They must fit into one
 * message between members, along with that message's other fields.
 */
export const MAX_UNIT_RESULT_BYTES = 63 * 1024 * 1024

/**
 * The size to reserve for a result whose real size is known only after the request was executed.
 */
export const UNKNOWN_BYTES = 0

export interface ResponseRoom {
  /** Identifies the client connection. All requests of one connection share this object. */
  readonly account: object
  /** Whether the request is waiting for memory in `wait`. */
  readonly isWaiting: boolean
  /** Whether this response is queued behind an earlier response on the same connection. */
  readonly isBehind?: boolean
  /**
   * Reserves `bytes` more for the response if that is possible without waiting. Else returns false.
   */
  take(bytes: number): boolean
  /**
   * Reserves `bytes` more, and calls `done` when they are available, perhaps synchronously. `done`
   * gets an error if the client has left, or if the response would be over its limit.
   */
  wait(bytes: number, done: (error: CacheError | null) => void): void
  /**
   * Raises the reservation to `bytes` without waiting. Used for results that the request has
   * already collected, whose memory is in use anyway.
   */
  collected(bytes: number): void
  /**
   * Releases the reserved memory, except for `keptBytes`. A response that has been written to the
   * connection needs no reservation, because it is accounted as the client's output.
   */
  release(keptBytes?: number): void
}

/** An operation was not executed, because no memory is reserved for its result of `bytes`. */
export class NoRoomError extends CacheError {
  readonly bytes: number

  constructor(bytes: number) {
    super('RESPONSE_TOO_LARGE', ERRORS.RESPONSE_TOO_LARGE.meaning)
    this.bytes = bytes
  }
}

export interface WaitingRequest {
  /** Reserves memory for the response. If `null`, the request begins without waiting. */
  readonly room: ResponseRoom | null
  readonly requester: Requester | null
  readonly timing: Timing | null
  fail(error: CacheError): void
}

/**
 * Calls `begin` once `bytes` are reserved for the response. Fails the request if its client has
 * given up.
 */
export function whenRoom(clock: Clock, request: WaitingRequest, bytes: number, begin: () => void): void {
  if (request.room === null) {
    begin()
    return
  }
  const sinceMs = clock.now()
  request.timing?.wait('response-memory', sinceMs)
  request.room.wait(bytes, (error) => {
    request.timing?.enter('execute')
    if (error !== null) request.fail(error)
    else if (isAbandoned(request, clock.now() - sinceMs)) request.fail(ABANDONED)
    else begin()
  })
}
