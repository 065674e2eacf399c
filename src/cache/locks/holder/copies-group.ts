/**
 * Copies group: executes requests that cannot be divided into parts, such as scripts and RENAME, on
 * working copies of their entries.
 *
 * 1. The primaries lock the keys, and return their entries (`primary/copy-server.ts`).
 *
 * 2. This member executes the requests one after the other, in one turn of the event loop. If the
 * result needs more memory at a primary that is full, nothing is written anywhere. Large
 * collections stay at their primaries. The primaries execute commands on them speculatively, and
 * the requests are executed again with the results (`remote-collection.ts`).
 *
 * A script finds the keys that it has not declared by running. These keys are locked in
 * addition, and it is executed again. If such a lock is refused, the group starts again with all
 * keys that it knows.
 *
 * 3. The primaries get what was written, apply it and release the locks.
 */
import { CallKind, type RecordedCall } from '../../../generated/peer.ts'
import type { ValueOf } from '../../../lib/protobuf.ts'
import { CacheError } from '../../../model/errors.ts'
import { slotOf } from '../../../model/slot.ts'
import { AttemptOnCopies } from '../../attempt.ts'
import { unchangedError } from '../../execute/executor.ts'
import { AckMode } from '../../operation.ts'
import {
  CONFIRM_SHARE,
  EXTEND_WAIT_MS,
  LOCK_MS,
  MAX_BATCH_EXECUTION_MS,
  MAX_FINDING_MS,
  MAX_LOCKED_BYTES,
  MAX_LOCKED_KEYS,
  MAX_WRITTEN_BYTES,
} from '../../options.ts'
import type { Reply } from '../../remote/call-codecs.ts'
import { EXTEND_LOCK, LOCK, type LockedWrite, SPECULATE, UNLOCK } from '../../remote/lock-calls.ts'
import { gather } from '../../remote/member-calls.ts'
import { UNKNOWN_BYTES } from '../../response-room.ts'
import { LARGE_VALUES, tooLarge } from '../primary/copy-server.ts'
import { type Answer, Commit, type Writer } from './commit.ts'
import { type GroupContext, GroupRun, isUnknown } from './group-run.ts'
import type { Job } from './job.ts'
import { type AskForLock, lockTimeoutMs, Share } from './lock-holder.ts'
import { LockedEntries, LockedRunner, tooManyKeys } from './locked-entries.ts'
import { primaryOf } from './primaries.ts'
import type { RemoteCollection } from './remote-collection.ts'
import type { Retry } from './scheduler.ts'
import type { Group } from './wave.ts'

/** An upper bound for the timestamps and length fields of one write in a message. */
const WRITE_OVERHEAD_BYTES = 96

class CopiesShare extends Share {
  /** The keys that the next request for a lock names, by their bytes as latin1. */
  readonly wanted = new Map<string, Buffer>()
  written: LockedWrite[] = []
  idleKeys: Buffer[] = []
}

export class CopiesGroup extends GroupRun<CopiesShare> implements Writer<CopiesShare> {
  readonly #entries: LockedEntries
  readonly #operations: LockedRunner
  /** The jobs that the last execution has run. The others return to the scheduler. */
  readonly #jobs: Job[]
  /** Why a primary has refused a lock or a speculation for good. */
  #failure: CacheError | null = null
  /** One for each share with writes. */
  readonly #results: (CacheError | null)[] = []

  constructor(uses: GroupContext, group: Group, ended: (retry: Retry) => void) {
    super(uses, group, ended, (name) => new CopiesShare(name))
    this.#jobs = [...group.jobs]
    this.#entries = new LockedEntries(uses.context.store)
    this.#operations = new LockedRunner(this.#entries, uses.context)
  }

  start(): void {
    if (this.#jobs.some(({ keys }) => keys.length > MAX_LOCKED_KEYS)) {
      this.#fail(tooManyKeys())
      return
    }
    for (const [i, { keys }] of this.#jobs.entries())
      for (const [at, key] of keys.entries()) this.#want(this.group.primaries[i]?.[at] as string, key)
    this.lock(this.#askForLock, this.#execute)
  }

  protected override retry(): void {
    if (this.#failure === null) super.retry()
    else this.#fail(this.#failure)
  }

  #want(primary: string, key: Buffer): CopiesShare {
    const share = this.holder.shareOf(primary)
    share.slots.add(slotOf(key))
    share.wanted.set(key.toString('latin1'), key)
    return share
  }

  readonly #askForLock: AskForLock<CopiesShare> = (share, waitMs, locked) => {
    const keys = [...share.wanted.values()]
    const hasScripts = this.#jobs.every(({ request }) => request.findsKeys)
    const request = {
      id: this.holder.id,
      waitMs,
      ack: this.ack,
      keys,
      ...(!this.writes && { isReadOnly: true }),
      ...(hasScripts && { takesRemoteStrings: true }),
    }
    const call = share.status === 'locked' ? EXTEND_LOCK : LOCK
    share.wanted.clear()
    this.uses.primaries.calls.call(share.name, call, request, lockTimeoutMs(waitMs), (_failure, reply) => {
      if (reply instanceof CacheError) this.#failure = reply
      if (reply === null) this.uses.primaries.missed(share.name)
      if (reply === null || reply === 'refused' || reply instanceof CacheError) locked(null)
      else {
        this.uses.primaries.heard(share.name, reply.recovers === true)
        this.#entries.addLocked(reply, keys)
        locked(reply.recovers === true)
      }
    })
  }

  /**
   * Executes the jobs once, and commits if that execution was complete. Otherwise fetches the keys
   * or results that it lacked, and executes the jobs again.
   */
  readonly #execute = (): void => {
    const { clock, forwardTimeoutMs } = this.uses.context
    const entries = this.#entries
    const startedMs = clock.now()
    this.#runJobs(startedMs)
    const [first] = this.#jobs
    const { predicted } = entries
    const isComplete = entries.unlockedKeys.size === 0 && predicted.length === 0
    if (first === undefined) this.end()
    else if (isComplete && entries.hasTooManyKeys) this.#fail(tooManyKeys())
    else if (isComplete && this.#jobs.some(({ attempt }) => attempt?.isCancelled)) this.#fail(null)
    // A second attempt would be just as slow.
    else if (!this.holder.isIntact && clock.now() - startedMs > LOCK_MS / 2) this.#fail(tooSlow())
    else if (!this.holder.isIntact) this.retry()
    else if (entries.unlockedKeys.size > 0) this.#lockMore()
    else if (!isComplete && clock.now() - first.sinceMs >= forwardTimeoutMs) this.#fail(tooManySteps(forwardTimeoutMs))
    else if (!isComplete) this.#speculate(predicted)
    else if (entries.isDiskFailing && entries.hasWrites) this.#fail(unchangedError('DISK_FAILING'))
    else if (entries.needsMissingMemory) this.#fail(unchangedError('OUT_OF_MEMORY'))
    else this.#commit()
  }

  /** Stops at the first job that must not run now, because later ones may depend on it. */
  #runJobs(startedMs: number): void {
    const { clock, hybrid } = this.uses.context
    const entries = this.#entries
    entries.beginRound(hybrid.physicalMs())
    for (const [i, job] of this.#jobs.entries()) {
      const nowMs = clock.now()
      const isOver = nowMs - startedMs > MAX_BATCH_EXECUTION_MS && i > 0
      // Other requests may have taken the memory for the response while the keys were being locked.
      if (isOver || job.isAbandoned(nowMs) || job.isPaused || job.room?.take(UNKNOWN_BYTES) === false) {
        this.#jobs.length = i
        return
      }
      const known = entries.unlockedKeys.size
      job.timing?.enter('execute', nowMs)
      job.attempt = new AttemptOnCopies(job.request.findsKeys === true)
      entries.beginTransaction(job.attempt)
      job.request.run(this.#operations, job.attempt)
      job.timing?.enter(this.ack === AckMode.Local ? 'forward' : 'replicate')
      if (entries.unlockedKeys.size > known) job.keys.push(...entries.unlockedKeys.values().drop(known))
    }
  }

  /** Locks the keys that the last execution has found. */
  #lockMore(): void {
    const { context } = this.uses
    const { holder } = this
    const keys = [...this.#entries.unlockedKeys.values()]
    const primaries = keys.map((key) => primaryOf(context, slotOf(key)))
    // Without a lock so far, the script can wait in the scheduler.
    if (holder.shares.length === 0) this.end()
    else if (context.clock.now() - holder.lockedMs > MAX_FINDING_MS) this.#fail(tooManyRounds())
    else if (primaries.includes(null)) this.retry()
    else {
      const shares = new Set(keys.map((key, i) => this.#want(primaries[i] as string, key)))
      for (const { timing } of this.#jobs) timing?.wait('lock')
      holder.extend([...shares], EXTEND_WAIT_MS, this.#askForLock, (isLocked) =>
        isLocked ? context.clock.soon(this.#execute) : this.retry(),
      )
    }
  }

  /** Fetches the real results of the commands on large collections that were only predicted. */
  #speculate(predicted: readonly RemoteCollection[]): void {
    const { context, primaries } = this.uses
    const ask = ({ name, slots }: CopiesShare, asked: (isAnswered: boolean) => void): void => {
      const own = predicted.filter(({ entry }) => slots.has(slotOf(entry.keyBytes())))
      const request = { id: this.holder.id, speculations: own.map((collection) => collection.request()) }
      if (own.length === 0) asked(true)
      else
        primaries.calls.call(name, SPECULATE, request, LOCK_MS, (failure, reply) => {
          if (failure === 'too large') this.#failure = tooLarge('writes', MAX_WRITTEN_BYTES)
          if (reply instanceof CacheError) this.#failure = reply
          if (Array.isArray(reply)) for (const [i, response] of reply.entries()) own[i]?.received(response)
          asked(Array.isArray(reply))
        })
    }
    this.holder.keepLocks()
    // The next execution waits for the end of the turn, so that many of them do not block it.
    gather(this.holder.shares, ask, (all) => (all.includes(false) ? this.retry() : context.clock.soon(this.#execute)))
  }

  /** Ends a group that has written nothing. The error may concern only one of several jobs. */
  #fail(error: CacheError | null): void {
    if (this.group.jobs.length > 1) this.dissolve()
    else {
      this.#jobs[0]?.answer(error)
      this.end()
    }
  }

  #commit(): void {
    const { shares } = this.holder
    const { written, idleKeys } = this.#entries
    for (const share of shares) {
      share.written = written.filter(({ entry }) => share.slots.has(slotOf(entry.key, entry.keyStart, entry.keyEnd)))
      share.idleKeys = idleKeys.filter((key) => share.slots.has(slotOf(key)))
      share.writes = share.written.length + share.idleKeys.length > 0
      share.bytes = bytesOf(share.written)
    }
    // All sizes are checked first, because no message may fail after another one was sent. A script
    // that has found keys may have fetched more than any one lock returns, so its total counts.
    const isFinding = this.#jobs.some(({ keys, request }) => keys.length > request.keys.length && request.findsKeys)
    const maxBytes = Math.min(
      isFinding ? MAX_LOCKED_BYTES + this.uses.context.limits.maxValueBytes : Number.POSITIVE_INFINITY,
      MAX_WRITTEN_BYTES,
    )
    if (isFinding ? bytesOf(written) > maxBytes : shares.some(({ bytes }) => bytes > maxBytes)) {
      this.#fail(tooLarge('writes', maxBytes))
      return
    }
    for (const share of shares) if (!share.writes) this.holder.release(share)
    new Commit(this.holder, this).start(true)
  }

  write(share: CopiesShare, record: Buffer | undefined, answer: (answer: Answer) => void): void {
    const { context, primaries } = this.uses
    const request = { ...this.#unlockOf(share), record, isDecided: record === undefined }
    primaries.calls.call(
      share.name,
      UNLOCK,
      request,
      context.forwardTimeoutMs,
      (failure, reply: Reply<void> | null) => {
        if (failure !== null || reply === 'refused') answer(isUnknown(failure) ? 'lost' : 'refused')
        else {
          if (share.written.length > 0) this.#results.push(reply ?? null)
          answer('executed')
        }
      },
    )
  }

  callsOf(share: CopiesShare): RecordedCall[] {
    return [
      { primary: share.name, kind: CallKind.UNLOCK, first: 0, body: UNLOCK.request.encode(this.#unlockOf(share)) },
    ]
  }

  lost({ written }: CopiesShare, isWritten: boolean): void {
    if (written.length > 0) this.#results.push(this.errorOfLost(isWritten))
  }

  ended(isAbsent: boolean): void {
    const { context, replicaReads } = this.uses
    const error = errorOf(this.#results)
    if (isAbsent) this.retry()
    else if (error?.row.touched === 'no') this.#fail(error)
    else {
      const nowMs = context.clock.now()
      // Unchanged keys count as written too. After deleting a missing key, the client must not read
      // an old value of that key from a stale replica.
      for (const { keys } of this.writes ? this.#jobs : [])
        for (const key of keys) replicaReads.keyWritten(slotOf(key), key, 0, key.length, nowMs)
      for (const job of this.#jobs) job.answer(error)
      this.end()
    }
  }

  #unlockOf({ written, idleKeys }: CopiesShare): ValueOf<typeof UNLOCK.request> {
    const ackMs = Math.floor(this.uses.context.forwardTimeoutMs * CONFIRM_SHARE)
    return { id: this.holder.id, ack: this.ack, ackMs, writes: written, idleKeys }
  }
}

/** An upper bound for the size of the writes in a message, in bytes. */
function bytesOf(writes: readonly LockedWrite[]): number {
  let bytes = 0
  for (const { entry, origin, delta } of writes) {
    bytes += entry.bytes + entry.writer.length + origin.length + WRITE_OVERHEAD_BYTES
    if (delta !== null) bytes += delta.writer.length + delta.end - delta.start
  }
  return bytes
}

function tooSlow(): CacheError {
  return new CacheError(
    'TRY_AGAIN',
    `the request took so long that it lost its locks: nothing was written. ${LARGE_VALUES}`,
  )
}

function tooManyRounds(): CacheError {
  return new CacheError(
    'MESSAGE_TOO_LARGE',
    `the keys of the script were not found within ${MAX_FINDING_MS} ms: nothing was written. Declare them in KEYS`,
  )
}

function tooManySteps(timeoutMs: number): CacheError {
  return new CacheError(
    'TRY_AGAIN',
    `the commands on collections of several slots did not end within ${timeoutMs} ms: nothing was written. ` +
      'Each command that depends on the one before takes a round trip, unless all keys have the same hash tag',
  )
}

/** Combines the results of the primaries. If only some have written, the outcome is unknown. */
function errorOf(results: readonly (CacheError | null)[]): CacheError | null {
  const cause = results.find((result) => result !== null) ?? null
  const unwritten = results.filter((result) => result?.row.touched === 'no').length
  if (unwritten === 0 || unwritten === results.length) return cause
  return new CacheError('OUTCOME_UNKNOWN', 'a part of the transaction was written, and another was not', { cause })
}
