/**
 * Part group: executes requests in parts (`parts.ts`) in isolation, by two-phase locking.
 *
 * 1. The primaries lock their slots, one after the other in the order of their names. All members
 *    use this order, so two holders of locks cannot wait for each other. A primary without memory
 *    or with a failing disk says so, and the requests that need it fail before they write.
 * 2. Each primary executes its parts in the order of their requests, and releases its slots. Long
 *    lists take several calls.
 *
 * The last primary usually gets its parts with the request for its lock, which saves a round trip:
 *
 *     lock at A -> lock, execute and release at B -> execute and release at A
 *
 * Until a part is written, any failure releases the locks, and the group starts again. Afterwards,
 * a lost response fails the requests that it concerns with `OUTCOME_UNKNOWN`.
 */
import type { Timer } from '../../lib/clock.ts'
import { hashOf } from '../../lib/hash.ts'
import { CacheError } from '../../model/errors.ts'
import { SlotSet } from '../../model/slot-set.ts'
import type { CallFailure } from '../../transport/calls.ts'
import type { Context } from '../context.ts'
import type { Counters } from '../counters.ts'
import { DiskWait } from '../execute/disk-wait.ts'
import { notConfirmed, unchangedError } from '../execute/executor.ts'
import { AckMode } from '../operation.ts'
import {
  LOCK_MS,
  LOCK_RETRY_MS,
  MAX_GROUP_BYTES,
  MAX_GROUP_RESULT_BYTES,
  MAX_LOCK_WAIT_MS,
  MIN_NAMING_SLOTS,
} from '../options.ts'
import { type CallDone, gather } from '../remote/member-calls.ts'
import type { PartResults, PartsCall, PartsResponse, SentPart } from '../remote/part-calls.ts'
import type { RequestRouter } from '../remote/request-router.ts'
import type { ReplicaReads } from '../replica-reads.ts'
import { MAX_UNIT_RESULT_BYTES } from '../response-room.ts'
import type { PartJob } from './part-job.ts'
import type { Part } from './parts.ts'
import type { Primaries } from './primaries.ts'

export interface GroupContext {
  readonly context: Context
  readonly primaries: Primaries
  readonly router: Pick<RequestRouter, 'responseWindow'>
  readonly replicaReads: ReplicaReads
  readonly counters: Counters
}

export interface JobPart {
  readonly job: PartJob
  readonly part: Part
}

export interface GroupEnd {
  readonly jobs: readonly PartJob[]
  /**
   * The parts that were not executed. `all` if nothing was written, and the jobs must start again.
   */
  readonly left: readonly JobPart[] | 'all'
  readonly haveRoutesChanged: boolean
}

/** The parts for one primary. */
interface Share {
  readonly name: string
  readonly slots: Set<number>
  /** See `PartsCall.keyHashes`. */
  keyHashes: readonly number[]
  parts: JobPart[]
  /** The index of the first part without a result. */
  next: number
  bytes: number
  /** The executed parts whose confirmation by the replicas comes with the last response. */
  unconfirmed: JobPart[]
  /** True while the primary may have locked the slots. */
  isLocked: boolean
  /** When the lock was granted or last renewed, by `Clock.now`. */
  renewedMs: number
}

const NONE: readonly number[] = []
const NOT_GRANTED = Number.POSITIVE_INFINITY

export class PartGroup {
  /** The approximate size of all parts. */
  bytes = 0
  readonly #group: GroupContext
  readonly #context: Context
  readonly #ended: (group: PartGroup, end: GroupEnd) => void
  readonly #first: PartJob
  readonly #jobs = new Set<PartJob>()
  readonly #shares: Share[] = []
  readonly #id: string
  readonly #routeVersion: number
  #lockedMs = Number.POSITIVE_INFINITY
  #renewal: Timer | null = null
  /** True once a part may have been written. */
  #hasWritten = false
  #resultBytes = 0

  constructor(group: GroupContext, first: PartJob, ended: (group: PartGroup, end: GroupEnd) => void) {
    this.#group = group
    this.#context = group.context
    this.#first = first
    this.#ended = ended
    this.#id = group.primaries.newLockId()
    this.#routeVersion = group.context.ownership.routeVersion
  }

  /** Reads have groups of their own, because they can start again after any failure. */
  takes({ writes, ack }: PartJob): boolean {
    return writes === this.#first.writes && ack === this.#first.ack
  }

  has(job: PartJob): boolean {
    return this.#jobs.has(job)
  }

  /** `primaries` has the name of the primary of each part. */
  add(job: PartJob, primaries: readonly string[]): void {
    this.#jobs.add(job)
    this.bytes += job.bytes
    for (const [i, part] of job.request.parts.entries()) {
      const name = primaries[i] as string
      let share = this.#shares.find((one) => one.name === name)
      if (share === undefined) {
        share = {
          name,
          slots: new Set(),
          keyHashes: NONE,
          parts: [],
          next: 0,
          bytes: 0,
          unconfirmed: [],
          isLocked: false,
          renewedMs: NOT_GRANTED,
        }
        this.#shares.push(share)
      }
      share.slots.add(part.slot)
      share.parts.push({ job, part })
      share.bytes += part.bytes
    }
  }

  start(): void {
    this.#shares.sort((a, b) => (a.name < b.name ? -1 : 1))
    for (const share of this.#shares) share.keyHashes = keyHashesOf(share)
    this.#lock(0)
  }

  /** Locks the slots of the primary at index `i`, and then those of the later primaries. */
  #lock(i: number): void {
    const { clock, forwardTimeoutMs } = this.#context
    const share = this.#shares[i]
    const nowMs = clock.now()
    if (this.#shares.some(({ isLocked, renewedMs }) => isLocked && nowMs - renewedMs > LOCK_MS / 2)) this.#retry()
    else if (share === undefined) this.#commit()
    else if (nowMs - this.#lockedMs > MAX_LOCK_WAIT_MS) this.#retry()
    else {
      // A group without a lock delays nobody, so it may wait longer for its first lock.
      const waitMs = i === 0 ? Math.max(1, Math.floor(this.#first.sinceMs + forwardTimeoutMs - nowMs)) : LOCK_MS / 2
      const parts = i === this.#shares.length - 1 && this.#executesAtOnce(share) ? this.#nextParts(share) : []
      const call = {
        ...this.#callOf(share, parts, parts.length === 0),
        slots: [...share.slots],
        keyHashes: share.keyHashes,
        waitMs,
      }
      const responseMs = parts.length === 0 ? LOCK_MS / 2 : i === 0 ? forwardTimeoutMs / 2 : 1.5 * LOCK_MS
      if (i > 0) this.#renewal ??= clock.after(LOCK_MS / 4, this.#renew)
      share.isLocked = true
      this.#send(share, call, Math.min(waitMs, MAX_LOCK_WAIT_MS) + responseMs, (failure, response) =>
        this.#locked(i, call, failure, response),
      )
    }
  }

  /**
   * Whether the last primary gets its parts with the request for its lock. The other locks are then
   * held until it responds, so it must wait for no replica or disk. It must also be known to be up,
   * because a request for a lock can be repeated after a failure, and a write cannot.
   */
  #executesAtOnce({ name, bytes }: Share): boolean {
    const { ack } = this.#first
    const isOnly = this.#shares.length === 1
    if (name === this.#context.name()) return isOnly
    const respondsAtOnce = ack === AckMode.Local && !new DiskWait(this.#context.store).isOn
    return (isOnly || respondsAtOnce) && bytes <= MAX_GROUP_BYTES && this.#group.primaries.hasJustAnswered(name)
  }

  #locked(i: number, call: PartsCall, failure: CallFailure | null, response: PartsResponse | null): void {
    const share = this.#shares[i] as Share
    const mayHaveWritten = call.writes && call.parts.length > 0 && isUnknown(failure)
    if (response instanceof CacheError || mayHaveWritten) {
      for (const { job } of share.parts) job.fail(response instanceof CacheError ? response : outcomeUnknown())
      this.#retry()
    } else if (response === null || 'moved' in response) {
      share.isLocked = isUnknown(failure)
      for (const [term, slots] of response?.moved ?? [])
        this.#context.ownership.adoptTerms(new Map([[term, SlotSet.of(slots)]]))
      this.#retry()
    } else {
      share.renewedMs = this.#context.clock.now()
      this.#lockedMs = Math.min(this.#lockedMs, share.renewedMs)
      this.#refuseWrites(share, response)
      this.#received(share, call, response)
      if (this.#hasWritten) this.#commit()
      else this.#lock(i + 1)
    }
  }

  /**
   * Fails the requests that a full primary or a failing disk cannot take, before any part writes.
   */
  #refuseWrites({ parts }: Share, { isFull, isDiskFailing }: PartResults): void {
    if (!isFull && !isDiskFailing) return
    for (const { job, part } of parts) {
      if (isDiskFailing && part.writes) job.fail(unchangedError('DISK_FAILING'))
      else if (isFull && part.stores) job.fail(unchangedError('OUT_OF_MEMORY'))
    }
  }

  /** Keeps the locks that wait for another primary from expiring. */
  readonly #renew = (): void => {
    const { clock } = this.#context
    for (const share of this.#shares) {
      if (!share.isLocked || share.renewedMs === NOT_GRANTED) continue
      const sentMs = clock.now()
      this.#send(share, this.#callOf(share, [], true), LOCK_MS, (_failure, response) => {
        if (response !== null && 'results' in response) share.renewedMs = sentMs
      })
    }
    this.#renewal = clock.after(LOCK_MS / 4, this.#renew)
  }

  #commit(): void {
    this.#renewal?.cancel()
    for (const { timing, ack } of this.#jobs) timing?.enter(ack === AckMode.Local ? 'forward' : 'replicate')
    const locked = this.#shares.filter(({ isLocked }) => isLocked)
    gather<Share, void>(
      locked,
      (share, done) => this.#execute(share, done),
      () => {
        const left = this.#shares.flatMap(({ parts, next }) => parts.slice(next)).filter(({ job }) => !job.isAnswered)
        this.#end(left.length > 0 && !this.#hasWritten ? 'all' : left)
      },
    )
  }

  /** Sends the remaining parts of a share, until all have a result or a call fails. */
  #execute(share: Share, done: () => void): void {
    const { clock, forwardTimeoutMs } = this.#context
    const call = this.#callOf(share, this.#nextParts(share), false)
    this.#send(share, call, forwardTimeoutMs, (failure, response) => {
      if (response === null || !('results' in response)) {
        if (call.writes && isUnknown(failure)) this.#lost(share)
        for (const { job } of share.unconfirmed) job.partEnded(notConfirmed())
        done()
        return
      }
      this.#received(share, call, response)
      const resume = (): void => this.#execute(share, done)
      if (!share.isLocked) done()
      else if (response.results.length > 0 || response.sentBytes !== call.heardBytes) clock.queue.add(resume)
      // The primary's earlier results for this member still wait for a replica or the disk.
      else clock.after(LOCK_RETRY_MS, resume)
    })
  }

  /** Returns the parts for the next call to a primary. */
  #nextParts(share: Share): JobPart[] {
    // Jobs fail as a whole only before the first part is executed.
    if (share.next === 0) share.parts = share.parts.filter(({ job }) => !job.isAnswered)
    const { parts, next } = share
    let end = next
    for (let bytes = 0; end < parts.length; end++) {
      bytes += (parts[end] as JobPart).part.bytes
      if (bytes > MAX_GROUP_BYTES && end > next) break
    }
    return parts.slice(next, end)
  }

  #callOf(share: Share, parts: readonly JobPart[], keepsLock: boolean): PartsCall {
    const sentOf = ({ job, part }: JobPart): SentPart => {
      const { origin, noTouch, isRepeat } = job.request
      const refusesValues = job.resultBytes > MAX_UNIT_RESULT_BYTES || this.#resultBytes > MAX_GROUP_RESULT_BYTES
      return { slot: part.slot, origin, noTouch, isRepeat, refusesValues, body: part.encode() }
    }
    return {
      id: this.#id,
      slots: NONE,
      keyHashes: NONE,
      waitMs: 0,
      writes: this.#first.writes,
      keepsLock: keepsLock || share.next + parts.length < share.parts.length,
      ack: this.#first.ack,
      heardBytes: this.#group.router.responseWindow(share.name).heardBytes,
      parts: parts.map(sentOf),
    }
  }

  #send({ name }: Share, call: PartsCall, timeoutMs: number, done: CallDone<PartsResponse>): void {
    if (name === this.#context.name()) this.#group.counters.localTotal += call.parts.length
    else this.#group.replicaReads.countForwarded(name, call.parts.length)
    this.#group.primaries.call(name, call, timeoutMs, done)
  }

  #received(share: Share, call: PartsCall, { results, error, sentBytes }: PartResults): void {
    const answered = share.parts.slice(share.next, share.next + Math.min(results.length, call.parts.length))
    share.next += answered.length
    share.isLocked = call.keepsLock || answered.length < call.parts.length
    if (share.isLocked) this.#group.router.responseWindow(share.name).heardBytes = sentBytes
    this.#hasWritten ||= call.writes && answered.length > 0
    this.#noteWrites(share, answered)
    const isConfirmed = call.ack === AckMode.Local || !share.isLocked
    for (const [i, { job, part }] of answered.entries()) {
      const result = results[i] as Buffer
      this.#resultBytes += result.length
      job.received(part, result)
    }
    for (const one of answered) share.unconfirmed.push(one)
    if (isConfirmed) for (const { job } of share.unconfirmed.splice(0)) job.partEnded(error)
  }

  #lost(share: Share): void {
    const parts = share.parts.slice(share.next)
    share.next = share.parts.length
    this.#hasWritten ||= parts.length > 0
    this.#noteWrites(share, parts)
    for (const { job } of parts) job.partEnded(outcomeUnknown())
  }

  /** Keeps later reads of this member away from replicas that lack these writes. */
  #noteWrites({ name }: Share, parts: readonly JobPart[]): void {
    if (name === this.#context.name()) return
    const nowMs = this.#context.clock.now()
    for (const { part } of parts)
      if (part.writes) this.#group.replicaReads.written(part.slot, part.usesOtherKeys ? null : part.keys(), nowMs)
  }

  #retry(): void {
    this.#renewal?.cancel()
    for (const share of this.#shares)
      if (share.isLocked) this.#send(share, { ...this.#callOf(share, [], false), keepsLock: false }, LOCK_MS, () => {})
    this.#end('all')
  }

  #end(left: GroupEnd['left']): void {
    const haveRoutesChanged = this.#context.ownership.routeVersion !== this.#routeVersion
    this.#ended(this, { jobs: [...this.#jobs], left, haveRoutesChanged })
  }
}

function keyHashesOf({ slots, parts }: Share): readonly number[] {
  if (slots.size < MIN_NAMING_SLOTS || parts.some(({ part }) => part.usesOtherKeys)) return NONE
  return parts.flatMap(({ part }) => part.keys().map((key) => hashOf(key, 0, key.length)))
}

/** Whether a call that has failed in this way may have been executed. */
function isUnknown(failure: CallFailure | null): boolean {
  return failure === 'lost' || failure === 'response too large'
}

function outcomeUnknown(): CacheError {
  return new CacheError('OUTCOME_UNKNOWN', 'a connection between members broke: the request may have been executed')
}
