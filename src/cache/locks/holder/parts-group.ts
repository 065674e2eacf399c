/**
 * Parts group: executes requests in parts (`request.ts`).
 *
 * 1. The primaries lock their keys. One without memory or with a failing disk says so, and the
 *    requests that need it fail before they write.
 * 2. Each primary executes its parts in the order of their requests, and releases its keys. A long
 *    list takes several calls.
 *
 * Between these steps, the primaries try the parts with scripts. If one is stopped, its request
 * fails. If one needs another slot or meets a limit, its request runs on working copies instead.
 *
 * The last primary usually gets its parts with the request for its lock, which saves a round trip.
 * If the group only reads, all primaries do. Their results count once the last lock is granted.
 */
import { CallKind, type RecordedCall } from '../../../generated/peer.ts'
import { CacheError } from '../../../model/errors.ts'
import { SlotSet } from '../../../model/slot-set.ts'
import { notConfirmed, unchangedError } from '../../execute/executor.ts'
import { AckMode } from '../../operation.ts'
import { LOCK_RETRY_MS, MAX_CALL_PARTS, MAX_GROUP_BYTES, MAX_GROUP_RESULT_BYTES } from '../../options.ts'
import { type CallDone, gather } from '../../remote/member-calls.ts'
import { PARTS, type PartResults, type PartsCall, type PartsResponse, type SentPart } from '../../remote/part-calls.ts'
import { MAX_UNIT_RESULT_BYTES } from '../../response-room.ts'
import { hashOfKey } from '../primary/locked-keys.ts'
import type { Guard, Part } from '../request.ts'
import { type Answer, Commit, type Writer } from './commit.ts'
import { type GroupContext, GroupRun, isUnknown } from './group-run.ts'
import type { Job } from './job.ts'
import { type AskForLock, bareCall, lockTimeoutMs, Share } from './lock-holder.ts'
import type { Retry } from './scheduler.ts'
import type { Group } from './wave.ts'

interface JobPart {
  readonly job: Job
  readonly part: Part
  /** The encoded part. Only a small share keeps it, for the commit record. */
  body: Buffer | null
}

class PartsShare extends Share {
  parts: JobPart[] = []
  /** The index of the first part without a result. */
  next = 0
  /** The executed parts whose confirmation by the replicas comes with the last response. */
  readonly unconfirmed: JobPart[] = []
  /** Reads that were executed with the request for the lock, and the parts at that time. */
  early: { readonly of: readonly JobPart[]; readonly call: PartsCall; readonly response: PartResults } | null = null
}

/** The request for a lock that travels with the parts, and what to do if only the lock succeeds. */
interface WithLock {
  readonly fields: Partial<PartsCall>
  readonly locked: (recovers: boolean | null) => void
}

export class PartsGroup extends GroupRun<PartsShare> implements Writer<PartsShare> {
  #withLock: WithLock | null = null
  #resultBytes = 0
  /** The slots of the parts with scripts. */
  readonly #triedSlots = new Set<number>()

  constructor(uses: GroupContext, group: Group, ended: (retry: Retry) => void) {
    super(uses, group, ended, (name) => new PartsShare(name))
  }

  start(): void {
    for (const [i, job] of this.group.jobs.entries()) {
      for (const [at, part] of (job.parts as readonly Part[]).entries()) {
        const share = this.holder.shareOf(this.group.primaries[i]?.[at] as string)
        share.slots.add(part.slot)
        share.parts.push({ job, part, body: null })
        share.bytes += part.bytes
        share.writes ||= part.writes
        if (part.hasScript) this.#triedSlots.add(part.slot)
      }
    }
    this.lock(this.#askForLock, () => (this.#triedSlots.size > 0 ? this.#tryScripts() : this.#commit()))
  }

  readonly #askForLock: AskForLock<PartsShare> = (share, waitMs, locked) => {
    const fields = { slots: [...share.slots], keyHashes: keyHashesOf(share), guards: guardsOf(share), waitMs }
    const isNeeded = share.parts.every(({ job }) => !job.isAnswered)
    const isMixed = this.group.mixture === 'mixed'
    const mayBegin = this.#triedSlots.size === 0
    if (mayBegin && isNeeded && this.writes && !isMixed && Commit.mayWriteWithLock(this.holder, share, this.ack)) {
      this.#withLock = { fields: { ...fields, sentMs: this.uses.context.hybrid.sentMs() }, locked }
      this.#commit(share)
      return
    }
    const { primaries, shares } = this.holder
    const reads = mayBegin && !this.writes && primaries.hasJustAnswered(share.name) ? sectionOf(share.parts, 0) : []
    const isDone = reads.length === share.parts.length && share === shares.at(-1)
    const call = { ...this.#callOf(share, reads, !isDone), ...fields }
    const timeoutMs = lockTimeoutMs(waitMs) + (reads.length > 0 ? this.uses.context.forwardTimeoutMs / 2 : 0)
    this.#send(share, call, isMixed ? 1.5 * waitMs : timeoutMs, (_failure, response) => {
      if (reads.length > 0 && response !== null && 'results' in response)
        share.early = { of: share.parts, call, response }
      this.#locked(share, response, locked)
    })
  }

  /** Handles the response to a request for a lock that has executed nothing. */
  #locked(share: PartsShare, response: PartsResponse | null, locked: WithLock['locked']): void {
    if (response === null || !('results' in response)) {
      this.#refused(share, response)
      locked(null)
      return
    }
    const { isFull, isDiskFailing, isNearLimit, recovers = false } = response
    for (const { job, part } of isFull || isDiskFailing ? share.parts : []) {
      if (isDiskFailing && part.writes) job.answer(unchangedError('DISK_FAILING'))
      else if (isFull && part.stores) job.answer(unchangedError('OUT_OF_MEMORY'))
    }
    const { jobs } = this.group
    if (isNearLimit && jobs.length > 1) this.dissolve()
    // Version 0.8.0 executes no operations as parts.
    else if (isNearLimit || (!recovers && share.parts.some(({ part }) => part.isOperations))) {
      for (const { job, part } of share.parts) if (isNearLimit || part.isOperations) job.parts = null
      this.end()
    } else locked(recovers)
  }

  #refused(share: PartsShare, response: Exclude<PartsResponse, PartResults> | null): void {
    if (response instanceof CacheError) for (const { job } of share.parts) job.answer(response)
    else
      for (const [term, slots] of response?.moved ?? [])
        this.uses.context.ownership.adoptTerms(new Map([[term, SlotSet.of(slots)]]))
  }

  #tryScripts(): void {
    const { holder } = this
    const { jobs } = this.group
    const tryShare = (share: PartsShare, done: (verdict: PartsResponse | 'passed' | null) => void): void => {
      // Version 0.8.0 would execute the parts.
      const parts = share.parts.filter(
        ({ job, part }) => share.recovers && !job.isAnswered && this.#triedSlots.has(part.slot),
      )
      const tryFrom = (first: number): void => {
        if (first >= parts.length) done('passed')
        else {
          const call = { ...this.#callOf(share, sectionOf(parts, first), true), isTrial: true }
          this.#send(share, call, this.uses.context.forwardTimeoutMs / 2, (_failure, response) => {
            if (response === null || !('results' in response) || response.isNearLimit) done(response)
            else this.uses.context.clock.queue.add(() => tryFrom(first + response.results.length))
          })
        }
      }
      tryFrom(0)
    }
    holder.keepLocks()
    gather(holder.shares, tryShare, (all) => {
      const others = all.filter((verdict) => verdict !== 'passed')
      const error = others.find((verdict) => verdict instanceof CacheError)
      const needsCopies = others.some((verdict) => verdict !== null && 'results' in verdict)
      if (others.length === 0 && holder.isIntact) this.#commit()
      else if (error === undefined && !needsCopies) this.retry()
      else if (jobs.length > 1) this.dissolve()
      else {
        const job = jobs[0] as Job
        if (needsCopies) job.parts = null
        else job.answer(error as CacheError)
        this.end()
      }
    })
  }

  #commit(last?: PartsShare): void {
    const nowMs = this.uses.context.clock.cachedNow()
    const { jobs } = this.group
    if (jobs.some((job) => !job.isAnswered && (job.isAbandoned(nowMs) || job.isPaused))) {
      this.end()
      return
    }
    // Jobs fail as a whole only before the first part is executed.
    for (const share of jobs.some(({ isAnswered }) => isAnswered) ? this.holder.shares : []) {
      share.parts = share.parts.filter(({ job }) => !job.isAnswered)
      share.writes = share.parts.some(({ part }) => part.writes)
      if (share.parts.length === 0) this.holder.release(share)
    }
    for (const { timing } of jobs) timing?.enter(this.ack === AckMode.Local ? 'forward' : 'replicate')
    new Commit(this.holder, this).start(false, last)
  }

  write(share: PartsShare, record: Buffer | undefined, answer: (answer: Answer) => void): void {
    const { early } = share
    share.early = null
    if (early?.of === share.parts) {
      this.#answered(share, early.call, early.response, answer)
      return
    }
    const { forwardTimeoutMs } = this.uses.context
    const withLock = this.#withLock
    // A small share begins with one call, which the primary can add to the commit record.
    const isWhole = share.next === 0 && share.bytes <= MAX_GROUP_BYTES
    const parts = sectionOf(share.parts, share.next, isWhole ? share.parts.length : MAX_CALL_PARTS)
    const call = { ...this.#callOf(share, parts, share.next + parts.length < share.parts.length), record }
    const timeoutMs =
      withLock === null ? forwardTimeoutMs : lockTimeoutMs(withLock.fields.waitMs ?? 0) + forwardTimeoutMs / 2
    this.#withLock = null
    this.#send(share, { ...call, ...withLock?.fields }, timeoutMs, (failure, response) => {
      if (response === null || !('results' in response)) {
        if (withLock !== null) this.#refused(share, response)
        answer(isUnknown(failure) ? 'lost' : 'refused')
      } else if (withLock !== null && (response.isFull || response.isDiskFailing || response.isNearLimit)) {
        this.holder.commit = null
        this.#locked(share, response, withLock.locked)
      } else this.#answered(share, call, response, answer)
    })
  }

  #answered(share: PartsShare, call: PartsCall, response: PartResults, answer: (answer: Answer) => void): void {
    const { clock } = this.uses.context
    if (this.#received(share, call, response)) {
      if (call.keepsLock) this.holder.release(share)
      answer('executed')
      return
    }
    const resume = (): void => this.write(share, undefined, answer)
    if (response.results.length > 0 || response.sentBytes !== call.heardBytes) clock.queue.add(resume)
    // The primary's earlier results for this member still wait for a replica or the disk.
    else clock.after(LOCK_RETRY_MS, resume)
    answer('begun')
  }

  *callsOf(share: PartsShare): Generator<RecordedCall> {
    for (let first = 0; first < share.parts.length; ) {
      const parts = sectionOf(share.parts, first)
      const body = PARTS.request.encode(this.#callOf(share, parts, true))
      yield { primary: share.name, kind: CallKind.PARTS, first, body }
      first += parts.length
    }
  }

  lost(share: PartsShare, isWritten: boolean): void {
    const parts = share.parts.slice(share.next)
    this.#noteWrites(share, parts)
    for (const { job } of share.unconfirmed.splice(0)) job.partEnded(notConfirmed())
    for (const { job, part } of parts) job.partEnded(this.errorOfLost(isWritten && !part.needsResult))
  }

  ended(isAbsent: boolean): void {
    if (isAbsent) this.retry()
    else this.end()
  }

  #callOf(share: PartsShare, parts: readonly JobPart[], keepsLock: boolean): PartsCall {
    const sentOf = (one: JobPart): SentPart => {
      const { slot, isOperations } = one.part
      const { origin = '', noTouch = false, isCounted = false } = one.job.request
      const refusesValues = one.job.resultBytes > MAX_UNIT_RESULT_BYTES || this.#resultBytes > MAX_GROUP_RESULT_BYTES
      const body = one.body ?? one.part.encode()
      if (share.bytes <= MAX_GROUP_BYTES) one.body = body
      return { slot, origin, noTouch, isRepeat: isCounted, refusesValues, isOperations, body }
    }
    const { heardBytes } = this.uses.router.responseWindow(share.name)
    const { ack, writes } = this
    return { ...bareCall(this.holder.id, keepsLock), writes, ack, heardBytes, parts: parts.map(sentOf) }
  }

  #send({ name }: PartsShare, call: PartsCall, timeoutMs: number, done: CallDone<PartsResponse>): void {
    const { context, counters, primaries, replicaReads } = this.uses
    if (name === context.name()) counters.localTotal += call.parts.length
    else replicaReads.countForwarded(name, call.parts.length)
    primaries.calls.call(name, PARTS, call, timeoutMs, (failure, response) => {
      if (response === null) primaries.missed(name)
      else if ('results' in response) primaries.heard(name, response.recovers === true)
      if (this.holder.primaries.holders.has(this.holder.id)) done(failure, response)
    })
  }

  /** Passes the results to their jobs. Returns true if they were the last ones of the share. */
  #received(share: PartsShare, call: PartsCall, { results, error, sentBytes }: PartResults): boolean {
    const answered = share.parts.slice(share.next, share.next + Math.min(results.length, call.parts.length))
    share.next += answered.length
    const isLast = share.next === share.parts.length
    if (!isLast) this.uses.router.responseWindow(share.name).heardBytes = sentBytes
    this.#noteWrites(share, answered)
    for (const [i, one] of answered.entries()) {
      const result = results[i] as Buffer
      this.#resultBytes += result.length
      one.job.received(one.part, result)
      share.unconfirmed.push(one)
    }
    if (isLast || call.ack === AckMode.Local) for (const { job } of share.unconfirmed.splice(0)) job.partEnded(error)
    return isLast
  }

  /** Keeps later reads of this member away from replicas that lack these writes. */
  #noteWrites({ name }: PartsShare, parts: readonly JobPart[]): void {
    const { context, replicaReads } = this.uses
    if (name === context.name()) return
    const nowMs = context.clock.now()
    for (const { part } of parts)
      if (part.writes) replicaReads.written(part.slot, part.usesOtherKeys ? null : part.keys, nowMs)
  }
}

/** Returns up to `most` parts for one call, from the index `first` on. */
function sectionOf(parts: readonly JobPart[], first: number, most: number = parts.length): JobPart[] {
  let end = first
  for (let bytes = 0; end < Math.min(parts.length, first + most); end++) {
    bytes += (parts[end] as JobPart).part.bytes
    if (bytes > MAX_GROUP_BYTES && end > first) break
  }
  return parts.slice(first, end)
}

function keyHashesOf({ parts }: PartsShare): number[] {
  const hashes: number[] = []
  for (const { part } of parts) {
    if (part.usesOtherKeys) return []
    for (const key of part.keys) hashes.push(hashOfKey(key))
  }
  return hashes
}

/** Lowers the guards by what all parts of their slot can add, with the overhead of a collection. */
function guardsOf({ parts }: PartsShare): Guard[] | undefined {
  const guarded = parts.filter(({ part }) => part.guards.length > 0)
  if (guarded.length === 0) return undefined
  const added = new Map<number, number>()
  for (const { part } of parts) added.set(part.slot, (added.get(part.slot) ?? 0) + 2 * part.bytes)
  return guarded.flatMap(({ part: { guards, slot } }) =>
    guards.map(([key, bytes]): Guard => [key, Math.max(0, bytes - (added.get(slot) as number))]),
  )
}
