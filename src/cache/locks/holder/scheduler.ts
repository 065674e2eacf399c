/**
 * Scheduler: the one queue of this member's requests that need locks.
 *
 * The requests of a connection take effect in order if they share a slot, or belong to its chain
 * (`requester.ts`). So a connection can begin several without waiting for replies. Requests of any
 * clients that share a key wait for each other here instead of at the primaries, so that they can
 * share a lock. All other requests are independent.
 *
 * The jobs that may begin at the end of an event-loop turn form a wave of groups (`wave.ts`).
 * `group-pace.ts` decides how long they collect.
 *
 * The timeout of a job starts again when a job ahead of it succeeds, and while slots move. So a
 * queue that advances fails nobody, and one that stands still times out as usual.
 *
 * A holder of locks must not wait for memory, and its results are unknown in advance. So a job
 * begins only if its client has memory, and the expected results of a wave must fit into
 * `RESPONSE_WINDOW_BYTES`. A connection's last result is the estimate for its next.
 */
import { coalesced } from '../../../lib/clock.ts'
import { CacheError } from '../../../model/errors.ts'
import type { Context } from '../../context.ts'
import { isCutOff, writesRefused } from '../../execute/operation-check.ts'
import { MIN_EXPECTED_RESULT_BYTES, RESPONSE_WINDOW_BYTES, TRANSACTION_RETRY_MS } from '../../options.ts'
import { ABANDONED } from '../../requester.ts'
import { UNKNOWN_BYTES } from '../../response-room.ts'
import { hashOfKey } from '../primary/locked-keys.ts'
import type { LockedRequest } from '../request.ts'
import { GroupPace } from './group-pace.ts'
import { Job, type JobStatus } from './job.ts'
import { primaryOf } from './primaries.ts'
import { type Group, Wave } from './wave.ts'

/**
 * How a group has ended. Its unanswered jobs start again: `at-once`, at once and with a new timeout
 * because slots have `moved`, or `later`.
 */
export type Retry = 'at-once' | 'moved' | 'later'

/** Locks, executes and answers a group. */
export type RunGroup = (group: Group, ended: (retry: Retry) => void) => void

/** Tokens stay small integers, which a `Map` keeps without an allocation. */
const TOKEN_MASK = 2 ** 30 - 1

export class Scheduler {
  readonly #context: Context
  readonly #run: RunGroup
  readonly #isSilent: (name: string) => boolean
  /** The jobs that are in no group. A job comes after its predecessors. */
  #waiting: Job[] = []
  /** By the hash of a key and a kind of job: the latest such job, unless it has ended. */
  readonly #latest = new Map<number, Job>()
  /** By `ResponseRoom.account`, which identifies a connection: the size of its last result. */
  readonly #lastBytes = new WeakMap<object, number>()
  readonly #pace: GroupPace
  readonly #beginSoon: () => void
  readonly #beginLater: () => void
  #expectedBytes = 0

  constructor(context: Context, run: RunGroup, isSilent: (name: string) => boolean) {
    const { clock } = context
    this.#context = context
    this.#run = run
    this.#isSilent = isSilent
    this.#beginSoon = coalesced(clock, 'soon', () => this.#begin())
    this.#beginLater = coalesced(clock, TRANSACTION_RETRY_MS, () => this.#begin())
    this.#pace = new GroupPace(clock, () => this.#begin())
  }

  add(request: LockedRequest): void {
    const job = new Job(request, this.#context.clock.cachedNow(), this.#answered)
    request.timing?.wait('lock', job.sinceMs)
    // A script without keys needs no lock until it has found some.
    if (job.keys.length === 0) {
      this.#start({ jobs: [job], primaries: [[]], size: 0, mixture: 'related' }, () => {})
      return
    }
    this.#follow(job)
    this.#compete(job)
    this.#waiting.push(job)
    this.#beginSoon()
  }

  /** A job that has succeeded ends at once, although its group may wait for a silent primary. */
  readonly #answered = (job: Job): void => {
    if (job.error !== null || job.parts === null || !job.request.writes) return
    this.#end(job)
    if (this.#waiting.length > 0) this.#beginSoon()
  }

  /** Finds the predecessors of a new job. */
  #follow(job: Job): void {
    const { parts, requester, isRepeat } = job.request
    const chain = isRepeat ? undefined : requester?.chain
    if (chain === undefined) return
    const earlier = new Set([chain.last])
    if (parts === null) chain.last = job
    for (const { slot } of parts ?? []) {
      earlier.add(chain.bySlot.get(slot) ?? null)
      chain.bySlot.set(slot, job)
    }
    earlier.delete(null)
    job.predecessors = [...earlier] as Job[]
    job.hasWaited = earlier.size > 0
  }

  /** Finds the rivals of a job. */
  #compete(job: Job): void {
    const { kind } = job
    const rivals = new Set<Job>()
    job.tokens = job.keys.map((key) => (hashOfKey(key) ^ kind) & TOKEN_MASK)
    for (const token of job.tokens) {
      const latest = this.#latest.get(token)
      if (latest !== undefined && latest !== job) rivals.add(latest)
      this.#latest.set(token, job)
    }
    job.rivals = [...rivals]
  }

  /** Starts a wave. O(waiting jobs + keys of those that begin). */
  #begin(): void {
    if (this.#waiting.length === 0 || !this.#pace.mayBegin(this.#waiting.length)) return
    const jobs = this.#waiting.splice(0)
    const wave = new Wave()
    this.#expectedBytes = 0
    for (const job of jobs) job.status = this.#place(job, wave)
    // A response in the loop may have added jobs.
    this.#waiting = jobs.filter(({ status }) => status === 'blocked' || status === 'aside').concat(this.#waiting)
    if (this.#expectedBytes >= RESPONSE_WINDOW_BYTES) this.#beginSoon()
    const groups = wave.finish(this.#context.name(), this.#isSilent)
    if (groups.length === 0) return
    const returning = groups.flatMap((group) => group.jobs).filter((job) => job.predecessors.length === 0).length
    let open = groups.length
    const ended = (): void => {
      if (--open === 0) this.#pace.ended(wave, returning + this.#waiting.length)
    }
    this.#pace.started(wave)
    for (const group of groups) this.#start(group, ended)
  }

  /** Adds a job to the wave if it may begin. Returns its new status. */
  #place(job: Job, wave: Wave): JobStatus {
    job.predecessors = this.#stillOpen(job, job.predecessors)
    job.rivals = this.#stillOpen(job, job.rivals)
    const { predecessors, rivals } = job
    if (job.isAnswered && predecessors.length === 0) return this.#end(job)
    if (job.room?.isWaiting || predecessors.some(({ status }) => status === 'aside')) return 'aside'
    const related = predecessors.concat(rivals.filter(({ status }) => status !== 'aside'))
    if (job.isAnswered || related.some(({ status }) => status !== 'grouped')) return 'blocked'
    const failure = this.#failureOf(job, related.length === 0)
    if (failure !== null) {
      // A job must not end before its predecessors, because later jobs follow only that job.
      if (predecessors.length > 0) return 'blocked'
      job.answer(failure)
      return this.#end(job)
    }
    if (this.#expectedBytes >= RESPONSE_WINDOW_BYTES || !wave.takes(job, related)) return 'blocked'
    const primaries = job.isPaused || !this.#hasRoom(job) ? null : this.#primariesOf(job)
    if (primaries === null) {
      if (job.isPaused) job.sinceMs = this.#context.clock.cachedNow()
      if (!job.room?.isWaiting) this.#beginLater()
      return 'aside'
    }
    wave.add(job, related, primaries)
    if (job.parts !== null && job.room !== null)
      this.#expectedBytes += Math.max(MIN_EXPECTED_RESULT_BYTES, this.#lastBytes.get(job.room.account) ?? 0)
    return 'grouped'
  }

  /** Drops the earlier jobs that have ended, and lets `job` inherit their progress. */
  #stillOpen(job: Job, earlier: Job[]): Job[] {
    if (!earlier.some(hasEnded)) return earlier
    for (const { sinceMs, arrivedMs, error, request } of earlier.filter(hasEnded)) {
      job.sinceMs = Math.max(job.sinceMs, sinceMs)
      // If a job was dropped because its client has given up, the next one must be dropped too.
      if (error === ABANDONED && request.requester === job.request.requester) job.arrivedMs = arrivedMs
    }
    return earlier.filter((other) => !hasEnded(other))
  }

  /** Returns why a job cannot succeed any more. Only the first of related jobs can time out. */
  #failureOf(job: Job, isFirst: boolean): CacheError | null {
    const { clock, forwardTimeoutMs, ownership } = this.#context
    const nowMs = clock.cachedNow()
    if (job.isAbandoned(nowMs)) return ABANDONED
    if (isCutOff(ownership)) return writesRefused()
    if (!isFirst || nowMs - job.sinceMs < forwardTimeoutMs) return null
    return new CacheError(
      'TRY_AGAIN',
      `the keys could not be locked within ${forwardTimeoutMs} ms: nothing was written`,
    )
  }

  /** Reserves memory for the response, or lets the job wait for it without a timeout. */
  #hasRoom(job: Job): boolean {
    const { room } = job
    if (room === null || room.take(UNKNOWN_BYTES)) return true
    job.timing?.wait('response-memory')
    room.wait(UNKNOWN_BYTES, (error) => {
      // Nothing is kept for a client that has left. `#failureOf` decides whether its job runs.
      if (error !== null) job.room = null
      job.sinceMs = this.#context.clock.now()
      job.timing?.wait('lock')
      this.#beginSoon()
    })
    return false
  }

  /** Returns the primary of each of the job's slots, or `null` if one cannot be reached. */
  #primariesOf(job: Job): string[] | null {
    const { calls, name } = this.#context
    const primaries = job.slots.map((slot) => primaryOf(this.#context, slot))
    const isReached = (one: string | null): boolean => one !== null && (one === name() || calls.reaches(one))
    if (new Set(primaries).values().every(isReached)) return primaries as string[]
    job.timing?.wait('primary')
    return null
  }

  #start(group: Group, ended: () => void): void {
    for (const job of group.jobs) job.status = 'running'
    const { jobs } = group
    this.#run(group, (retry) => {
      ended()
      if (jobs.every(({ isAnswered }) => isAnswered)) for (const job of jobs) this.#end(job)
      else if (retry === 'later') this.#context.clock.after(TRANSACTION_RETRY_MS, () => this.#return(jobs, retry))
      else this.#return(jobs, retry)
      if (this.#waiting.length > 0) this.#beginSoon()
    })
  }

  /** Answered jobs return to the queue too, because they must not end before their predecessors. */
  #return(all: readonly Job[], retry: Retry): void {
    const jobs = all.filter((job) => !hasEnded(job))
    const nowMs = this.#context.clock.now()
    for (const job of jobs) {
      job.status = 'blocked'
      job.restart()
      job.timing?.wait('lock', nowMs)
      if (retry === 'moved') job.sinceMs = nowMs
    }
    // A script that has found its first keys enters the queue only now.
    const newcomers = jobs.filter(({ tokens }) => tokens.length === 0)
    this.#waiting = jobs.filter(({ tokens }) => tokens.length > 0).concat(this.#waiting, newcomers)
    for (const job of newcomers) this.#compete(job)
    this.#beginSoon()
  }

  #end(job: Job): 'ended' {
    if (hasEnded(job)) return 'ended'
    const { room, resultBytes, request } = job
    const bySlot = request.requester?.chain?.bySlot
    job.status = 'ended'
    job.predecessors = job.rivals = []
    if (job.error === null) job.sinceMs = this.#context.clock.cachedNow()
    if (room !== null && resultBytes > 0) this.#lastBytes.set(room.account, resultBytes)
    for (const token of job.tokens) if (this.#latest.get(token) === job) this.#latest.delete(token)
    for (const { slot } of request.parts ?? []) if (bySlot?.get(slot) === job) bySlot.delete(slot)
    return 'ended'
  }
}

function hasEnded({ status }: Job): boolean {
  return status === 'ended'
}
