/**
 * Response room: the memory for the response to one request, as the cache sees it. A request gets
 * its room before it changes anything, so a result never has to be dropped.
 *
 * - An operation knows the size of its result before it writes. If the result is not small and has
 *   no room, the operation fails with `NoRoomError`, waits, and is executed again.
 * - The size of a transaction's or a script's results is unknown. It waits before it begins.
 *
 * `protocols/connections/room-queue.ts` decides who gets room.
 */
import type { Clock } from '../lib/clock.ts'
import { CacheError, ERRORS } from '../model/errors.ts'
import { HALF_CLOSE_MS } from './options.ts'

/** A result up to this size needs no room, so it never waits. All members must agree on it. */
export const SMALL_RESULT_BYTES = 64 * 1024

/** Limit for the results of one unit. It is as close to a message as its other fields allow. */
export const MAX_UNIT_RESULT_BYTES = 63 * 1024 * 1024

/** In place of a size that is known only after the request was executed. */
export const UNKNOWN_BYTES = 0

export interface ResponseRoom {
  /** The same for all requests of one connection. */
  readonly account: object
  /** Whether a call of `wait` has not ended. */
  readonly isWaiting: boolean
  /** Adds room for a result if that needs no wait. Returns false otherwise. */
  take(bytes: number): boolean
  /**
   * Calls `done` when the room has been added, perhaps during this call. It gets an error if the
   * client has left, or if the response would be over its limit.
   */
  wait(bytes: number, done: (error: CacheError | null) => void): void
  /** The results that the request has collected so far have this size. */
  collected(bytes: number): void
  /** Gives up all room except for `keptBytes`. The client's output counts from then on. */
  release(keptBytes?: number): void
}

/** An operation was not executed, because its result of `bytes` has no room. */
export class NoRoomError extends CacheError {
  readonly bytes: number

  constructor(bytes: number) {
    super('RESPONSE_TOO_LARGE', ERRORS.RESPONSE_TOO_LARGE.meaning)
    this.bytes = bytes
  }
}

export interface WaitingRequest {
  /** `null`: the request never waits. */
  readonly room: ResponseRoom | null
  readonly requester: { readonly gone: boolean } | null
  fail(error: CacheError): void
}

/** Calls `begin` when the request has room. It fails instead if its client has left meanwhile. */
export function whenRoom(clock: Clock, request: WaitingRequest, bytes: number, begin: () => void): void {
  if (request.room === null) {
    begin()
    return
  }
  const sinceMs = clock.now()
  request.room.wait(bytes, (error) => {
    if (error !== null) request.fail(error)
    else if (request.requester?.gone === true && clock.now() - sinceMs >= HALF_CLOSE_MS) request.fail(clientGone())
    else begin()
  })
}

export function clientGone(): CacheError {
  return new CacheError('TRY_AGAIN', 'the client has gone, or its deadline has passed')
}
