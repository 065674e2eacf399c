/**
 * Part queue: decides when this member's requests in parts (`parts.ts`) begin.
 *
 * Requests that share a slot take effect in the order of their arrival. So a connection can begin
 * several of them without waiting for replies. All requests that may begin at the end of an
 * event-loop turn form a group, which locks its slots once (group commit). `group-pace.ts` decides
 * how long they collect, and `part-memory.ts` how many may begin.
 *
 * The timeout of a request starts again when a request ahead of it succeeds, and while slots move.
 * So a queue that advances fails nobody, and one that stands still times out as usual.
 *
 * Members of version 0.7.0 cannot execute parts under a lock. While a request needs one of them,
 * each of its parts is a request of its own.
 */
import { coalesced } from '../../lib/clock.ts'
import { CacheError } from '../../model/errors.ts'
import { SLOT_COUNT } from '../../model/slot.ts'
import type { Context } from '../context.ts'
import { isCutOff, writesRefused } from '../execute/operation-check.ts'
import { beginEach } from '../many-operations.ts'
import { MAX_GROUP_BYTES, RESPONSE_WINDOW_BYTES, TRANSACTION_RETRY_MS } from '../options.ts'
import { ABANDONED, isAbandoned } from '../requester.ts'
import { UNKNOWN_BYTES } from '../response-room.ts'
import { GroupPace } from './group-pace.ts'
import { type GroupContext, type GroupEnd, type JobPart, PartGroup } from './part-group.ts'
import { PartJob } from './part-job.ts'
import { PartMemory } from './part-memory.ts'
import type { PartedRequest, RunPartAlone } from './parts.ts'
import { primaryOf } from './primaries.ts'

export class PartQueue {
  readonly #context: Context
  readonly #groupContext: GroupContext
  readonly #runAlone: RunPartAlone
  /** The jobs that are in no group. Jobs that share a slot are in the order of their arrival. */
  #waiting: PartJob[] = []
  /** By slot: the latest job, unless it has ended. */
  readonly #latest: (PartJob | undefined)[] = new Array(SLOT_COUNT).fill(undefined)
  readonly #pace: GroupPace
  readonly #memory = new PartMemory((job) => this.#enqueue(job))
  readonly #beginSoon: () => void
  readonly #beginLater: () => void

  constructor(groupContext: GroupContext, runAlone: RunPartAlone) {
    const { clock } = groupContext.context
    this.#context = groupContext.context
    this.#groupContext = groupContext
    this.#runAlone = runAlone
    this.#beginSoon = coalesced(clock, 'soon', () => this.#begin())
    this.#pace = new GroupPace(clock, () => this.#begin())
    this.#beginLater = coalesced(clock, TRANSACTION_RETRY_MS, () => this.#begin())
  }

  add(request: PartedRequest): void {
    const job = new PartJob(request, this.#context.clock.cachedNow())
    if (!this.#memory.keeps(job)) this.#enqueue(job)
  }

  #enqueue(job: PartJob): void {
    const { request } = job
    job.sinceMs = this.#context.clock.cachedNow()
    const earlier = new Set<PartJob>()
    for (const { slot } of request.parts) {
      const latest = this.#latest[slot]
      if (latest !== undefined) earlier.add(latest)
      this.#latest[slot] = job
    }
    job.earlier = [...earlier]
    request.timing?.wait('lock', job.sinceMs)
    this.#waiting.push(job)
    this.#beginSoon()
  }

  /** Starts groups with the jobs that may begin. O(waiting jobs + parts of those that begin). */
  #begin(): void {
    if (!this.#pace.mayBegin(this.#waiting.length)) return
    const jobs = this.#waiting
    const left: PartJob[] = []
    const groups: PartGroup[] = []
    let group: PartGroup | undefined
    let expectedBytes = 0
    this.#waiting = []
    for (const [i, job] of jobs.entries()) {
      const isFirst = job.earlier.every(({ hasEnded }) => hasEnded)
      if (isFirst && this.#dropIfLate(job)) continue
      const joins = group?.takes(job) === true && group.bytes + job.bytes <= MAX_GROUP_BYTES
      const mayBegin = isFirst || (joins && job.earlier.every((other) => other.hasEnded || group?.has(other)))
      const fits = expectedBytes < RESPONSE_WINDOW_BYTES
      if (mayBegin && fits && !job.isAnswered && job.room?.take(UNKNOWN_BYTES) === false) {
        this.#memory.park(job, jobs.slice(i + 1).concat(this.#waiting))
        this.#beginSoon()
      }
      const primaries = mayBegin && fits && !job.isAnswered ? this.#primariesOf(job) : null
      if (primaries === null) left.push(job)
      else if (primaries.some((name) => this.#groupContext.primaries.lacksParts(name))) {
        if (isFirst) this.#split(job)
        else left.push(job)
      } else {
        if (group === undefined || !joins) {
          group = new PartGroup(this.#groupContext, job, this.#ended)
          groups.push(group)
        }
        group.add(job, primaries)
        expectedBytes += this.#memory.expectedBytes(job)
      }
    }
    // A response in the loop may have added jobs.
    this.#waiting = left.concat(this.#waiting)
    if (expectedBytes >= RESPONSE_WINDOW_BYTES) this.#beginSoon()
    for (const one of groups) this.#pace.started(one)
    for (const one of groups) one.start()
  }

  /** Returns the primary of each part, or `null` and retries later if one cannot be reached. */
  #primariesOf({ request, timing }: PartJob): string[] | null {
    const { calls, name } = this.#context
    const primaries = request.parts.map(({ slot }) => primaryOf(this.#context, slot))
    if (
      primaries.every((one) => one !== null) &&
      [...new Set(primaries)].every((one) => one === name() || calls.reaches(one))
    )
      return primaries
    timing?.wait('primary')
    this.#beginLater()
    return null
  }

  /** Ends a job that is answered or cannot succeed. All earlier jobs must have ended. */
  #dropIfLate(job: PartJob): boolean {
    const { clock, forwardTimeoutMs, ownership } = this.#context
    for (const { succeededMs } of job.earlier.splice(0)) job.sinceMs = Math.max(job.sinceMs, succeededMs)
    const nowMs = clock.cachedNow()
    if (isAbandoned(job.request, nowMs - job.arrivedMs)) job.fail(ABANDONED)
    else if (isCutOff(ownership)) job.fail(writesRefused())
    else if (nowMs - job.sinceMs >= forwardTimeoutMs)
      job.fail(
        new CacheError('TRY_AGAIN', `the keys could not be locked within ${forwardTimeoutMs} ms: nothing was written`),
      )
    if (job.isAnswered) this.#end(job)
    return job.isAnswered
  }

  readonly #ended = (group: PartGroup, { jobs, left, haveRoutesChanged }: GroupEnd): void => {
    const { clock } = this.#context
    this.#pace.ended(group, jobs.length + this.#waiting.length)
    if (this.#waiting.length > 0) this.#beginSoon()
    if (left !== 'all') {
      this.#complete([...Map.groupBy(left, ({ job }) => job)], () => {
        for (const job of jobs) this.#end(job)
      })
      return
    }
    // An answered job returns to the queue too, because it must not end before the jobs ahead of
    // it.
    for (const job of jobs) {
      job.restart()
      if (haveRoutesChanged) job.sinceMs = clock.now()
    }
    const retry = (): void => {
      this.#waiting = jobs.concat(this.#waiting)
      this.#beginSoon()
    }
    if (haveRoutesChanged) retry()
    else clock.after(TRANSACTION_RETRY_MS, retry)
  }

  /**
   * Executes the parts that a primary has refused after others had written, one job after the
   * other. Their requests then take effect as a whole, but other clients may have seen a part.
   */
  #complete(left: readonly (readonly [PartJob, readonly JobPart[]])[], done: () => void, i: number = 0): void {
    const next = left[i]
    if (next === undefined) {
      done()
      return
    }
    const [job, parts] = next
    const error = new CacheError('OUTCOME_UNKNOWN', 'a lock was lost, so the request was not executed in isolation')
    this.#runParts(job, parts, error, () => this.#context.clock.soon(() => this.#complete(left, done, i + 1)))
  }

  #split(job: PartJob): void {
    job.wasSplit = true
    const parts = job.request.parts.map((part) => ({ job, part }))
    this.#runParts(job, parts, null, () => this.#end(job))
  }

  /** Executes parts without locks. Each ends with `error` if it has no error of its own. */
  #runParts(job: PartJob, parts: readonly JobPart[], error: CacheError | null, done: () => void): void {
    const begin = (index: number, onFinish: () => void): boolean => {
      const { part } = parts[index] as JobPart
      const onResult = (result: Buffer): void => job.received(part, result)
      this.#runAlone(job.request, part, onResult, (failure) => {
        job.partEnded(error ?? failure)
        onFinish()
      })
      return true
    }
    beginEach(this.#context.clock, parts.length, begin, done)
  }

  #end(job: PartJob): void {
    job.hasEnded = true
    job.earlier = []
    this.#memory.ended(job)
    if (job.resultBytes > 0 && !job.hasFailed) job.succeededMs = this.#context.clock.cachedNow()
    for (const { slot } of job.request.parts) if (this.#latest[slot] === job) this.#latest[slot] = undefined
    if (this.#waiting.length > 0) this.#beginSoon()
  }
}
