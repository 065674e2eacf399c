/** Job: a locked request (`request.ts`) in the scheduler, and its progress. */
import { afterPartialEffect, type CacheError } from '../../../model/errors.ts'
import { slotOf } from '../../../model/slot.ts'
import type { Timing } from '../../../model/timing.ts'
import type { Attempt } from '../../attempt.ts'
import { worstOf } from '../../many-operations.ts'
import { AckMode } from '../../operation.ts'
import { isAbandoned } from '../../requester.ts'
import { type ResponseRoom, SMALL_RESULT_BYTES } from '../../response-room.ts'
import type { LockedRequest, Part } from '../request.ts'

/**
 * - `blocked`: waits for a job that needs the same keys.
 * - `aside`: waits for something else, such as memory, so other clients' jobs may pass it.
 * - `grouped`: is in a group of the wave that is being formed.
 */
export type JobStatus = 'blocked' | 'aside' | 'grouped' | 'running' | 'ended'

export class Job {
  readonly request: LockedRequest
  readonly ack: AckMode
  /** `null` if the job runs on working copies. */
  parts: readonly Part[] | null
  /** The stored keys, including those that a script has found so far. */
  readonly keys: Buffer[]
  readonly bytes: number
  status: JobStatus = 'blocked'
  /** With whom the job may share its locks. Each failure of a group can lower this. */
  joins: 'any' | 'related' | 'none' = 'any'
  /** The open jobs of the same connection that must take effect first. */
  predecessors: Job[] = []
  /** The open jobs that came last before this one with each of its keys. */
  rivals: Job[] = []
  /** The job's entries in the scheduler's table of keys. */
  tokens: readonly number[] = []
  /** True if the job has had a predecessor, so that its client may have been stopped since. */
  hasWaited = false
  arrivedMs: number
  /** When the timeout began, by `Clock.now`. The success of an earlier job restarts it. */
  sinceMs: number
  /** The memory for the results. `null` if none is reserved. */
  room: ResponseRoom | null
  resultBytes = 0
  /** True once the job has its response. It is not executed any more. */
  isAnswered = false
  error: CacheError | null = null
  /** The latest attempt on working copies. */
  attempt: Attempt | null = null
  readonly #onAnswer: (job: Job) => void
  #openParts = 0
  #hasResult = false

  constructor(request: LockedRequest, nowMs: number, onAnswer: (job: Job) => void) {
    this.#onAnswer = onAnswer
    const { parts, keys, writes, ack, room } = request
    this.request = request
    this.ack = writes ? ack : AckMode.Local
    this.parts = parts
    this.keys = parts === null ? [...keys] : parts.flatMap((part) => part.keys)
    this.bytes = parts?.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0
    this.arrivedMs = this.sinceMs = nowMs
    this.room = room
    this.restart()
  }

  /** Only jobs of one kind form a group. Reads can start again after any failure, writes cannot. */
  get kind(): number {
    return Number(this.parts === null) + 2 * Number(this.request.writes) + 4 * this.ack
  }

  /** The slot of each part, or else of each key. */
  get slots(): number[] {
    return this.parts?.map(({ slot }) => slot) ?? this.keys.map((key) => slotOf(key))
  }

  /** `null` after the response, because the client then reuses the object. */
  get timing(): Timing | null {
    return this.isAnswered ? null : this.request.timing
  }

  /** Whether the client has given up, or has lost a permission while the job waited. */
  isAbandoned(nowMs: number): boolean {
    const { request } = this
    return (this.hasWaited && request.requester?.chain?.isRevoked) || isAbandoned(request, nowMs - this.arrivedMs)
  }

  /** Whether CLIENT PAUSE began while the job waited. */
  get isPaused(): boolean {
    return this.hasWaited && this.request.writes && this.request.requester?.chain?.server.pause != null
  }

  /** Forgets the results of a job that only reads, or has none, before it is executed again. */
  restart(): void {
    this.#openParts = this.parts?.length ?? 0
    this.resultBytes = 0
  }

  received(part: Part, result: Buffer): void {
    const { room } = this
    if (this.isAnswered) return
    this.#hasResult = true
    this.resultBytes += result.length
    if (this.resultBytes > SMALL_RESULT_BYTES || room?.isBehind) room?.collected(this.resultBytes)
    part.onResult(result)
  }

  /** Ends one part. The request gets its response after the last one. */
  partEnded(error: CacheError | null): void {
    if (error !== null) this.error = worstOf([this.error, error])
    if (--this.#openParts === 0) this.answer(null)
  }

  answer(failure: CacheError | null): void {
    if (this.isAnswered) return
    const { request } = this
    const chain = request.requester?.chain
    const error = this.error ?? failure
    this.error = error
    this.isAnswered = true
    if (chain?.last === this) chain.last = null
    this.#onAnswer(this)
    request.timing?.enter('execute')
    if (error?.row.touched !== 'no') this.attempt?.runEffects()
    request.done(error !== null && request.writes && this.#hasResult ? afterPartialEffect(error) : error)
  }
}
