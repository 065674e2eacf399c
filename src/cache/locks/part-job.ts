/** Part job: the progress of one request that is divided into parts (`parts.ts`). */
import { afterPartialEffect, type CacheError } from '../../model/errors.ts'
import type { Timing } from '../../model/timing.ts'
import { worstOf } from '../many-operations.ts'
import { AckMode } from '../operation.ts'
import { type ResponseRoom, SMALL_RESULT_BYTES } from '../response-room.ts'
import type { Part, PartedRequest } from './parts.ts'

export class PartJob {
  readonly request: PartedRequest
  readonly writes: boolean
  readonly ack: AckMode
  readonly bytes: number
  readonly arrivedMs: number
  /** The memory for the results. `null` if none is reserved. */
  room: ResponseRoom | null
  resultBytes = 0
  /**
   * When the request's timeout began, by `Clock.now`. Progress ahead of it restarts the timeout.
   */
  sinceMs: number
  /** The jobs that came last before this one on each of its slots, until all of them have ended. */
  earlier: PartJob[] = []
  /** True once no part can take effect any more, so that later jobs on its slots may begin. */
  hasEnded = false
  /** When the job ended without an error, by `Clock.now`. */
  succeededMs = Number.NEGATIVE_INFINITY
  /** True once the job has its response or was withdrawn. Its parts are not executed any more. */
  isAnswered = false
  wasSplit = false
  #error: CacheError | null = null
  #open: number
  #hasResult = false

  constructor(request: PartedRequest, nowMs: number) {
    const { parts, ack } = request
    this.request = request
    this.writes = parts.some(({ writes }) => writes)
    this.ack = this.writes ? ack : AckMode.Local
    this.bytes = parts.reduce((sum, { bytes }) => sum + bytes, 0)
    this.arrivedMs = this.sinceMs = nowMs
    this.#open = parts.length
    this.room = request.room
  }

  /** `null` after the response, because the client then reuses the object. */
  get timing(): Timing | null {
    return this.isAnswered ? null : this.request.timing
  }

  get hasFailed(): boolean {
    return this.#error !== null
  }

  /** Takes the job out of the queue before it has begun. Returns the job that replaces it. */
  withdraw(): PartJob {
    this.isAnswered = true
    return new PartJob(this.request, this.arrivedMs)
  }

  /** Forgets the results of a job that only reads, or has none, before it is executed again. */
  restart(): void {
    this.#open = this.request.parts.length
    this.resultBytes = 0
  }

  received(part: Part, result: Buffer): void {
    const { room } = this
    this.#hasResult = true
    this.resultBytes += result.length
    if (this.resultBytes > SMALL_RESULT_BYTES || room?.isBehind) room?.collected(this.resultBytes)
    part.onResult(result)
  }

  /** Ends one part. The request gets its response after the last one. */
  partEnded(error: CacheError | null): void {
    if (error !== null) this.#error = worstOf([this.#error, error])
    if (--this.#open === 0) this.#answer()
  }

  /** Answers the request with an error, and drops its remaining parts. */
  fail(error: CacheError): void {
    this.#error ??= error
    this.#answer()
  }

  #answer(): void {
    if (this.isAnswered) return
    this.isAnswered = true
    const error = this.#error
    const isPartial = error !== null && this.writes && this.#hasResult
    this.request.timing?.enter('execute')
    this.request.done(isPartial ? afterPartialEffect(error) : error, this.wasSplit)
  }
}
