/**
 * Transactions over several slots that cannot be divided into parts (`parts.ts`), such as scripts
 * and RENAME. They execute on copies of their entries, under two-phase locking.
 *
 * 1. The member that received the request asks the primaries of its keys, in the order of their
 * names, to lock the slots (`slot-locks.ts`). Because all members use this order, two transactions
 * cannot wait for each other. A transaction that holds no lock yet delays nobody, so it may wait
 * longer for its first lock than for the others.
 *
 * 2. The primaries return the entries. The coordinating member executes the operations on these
 * entries, in one turn of the event loop. If the result needs more memory at a primary that is
 * full, nothing is written anywhere. Large collections stay at their primaries. The primaries
 * execute commands on them speculatively, and the operations are executed again with the results
 * (`remote-collection.ts`).
 *
 * A script that declares no keys finds them by running. The keys that it has used are locked in
 * addition, and it is executed again. These locks are out of order, so they wait only briefly. If
 * one is refused, the transaction starts again with all keys that it knows.
 *
 * 3. The primaries get what was written, apply it and release the locks.
 *
 * No other request sees a state in between. If a lock is refused or expires, nothing has been
 * written, and the transaction starts again. If a member or a connection fails during step 3, a
 * part may have been written, and the error says so. Concurrent transactions of one member take
 * these steps together (`transaction-groups.ts`).
 */

import type { ValueOf } from '../../lib/protobuf.ts'
import { CacheError } from '../../model/errors.ts'
import { slotOf } from '../../model/slot.ts'
import type { Context } from '../context.ts'
import { unchangedError } from '../execute/executor.ts'
import { isCutOff, writesRefused } from '../execute/operation-check.ts'
import type { WriteGate } from '../execute/write-gate.ts'
import { AckMode } from '../operation.ts'
import {
  CONFIRM_SHARE,
  EXTEND_WAIT_MS,
  GROUP_WAIT_MS,
  LOCK_MS,
  MAX_FINDING_MS,
  MAX_LOCK_WAIT_MS,
  MAX_LOCKED_BYTES,
  MAX_LOCKED_KEYS,
  MAX_WRITTEN_BYTES,
  TRANSACTION_RETRY_MS,
} from '../options.ts'
import type { Reply } from '../remote/call-parts.ts'
import { EXTEND_LOCK, LOCK, type LockedWrite, SPECULATE, UNLOCK } from '../remote/lock-calls.ts'
import { type CallDone, gather, MemberCalls } from '../remote/member-calls.ts'
import type { ReplicaReads } from '../replica-reads.ts'
import { isAbandoned } from '../requester.ts'
import { UNKNOWN_BYTES, whenRoom } from '../response-room.ts'
import { LockedEntries, LockedRunner, tooManyKeys } from './locked-entries.ts'
import type { CrossSlotRequest, StartedRequest } from './locked-request.ts'
import { type Primaries, primaryOf } from './primaries.ts'
import type { RemoteCollection } from './remote-collection.ts'
import { LARGE_VALUES, type LockResponse, type SlotLocks, tooLarge } from './slot-locks.ts'
import { TransactionGroups } from './transaction-groups.ts'

/**
 * An upper bound for the bytes that one write needs in a message for its timestamps and length
 * fields.
 */
const WRITE_OVERHEAD_BYTES = 96

/** The end of a group's only attempt. No client gets this error. */
const GROUP_FAILED = new CacheError('TRY_AGAIN', 'the group could not commit: nothing was written')

interface Attempt {
  request: StartedRequest
  readonly deadlineMs: number
  /** When the first lock was granted, by `Clock.now`. */
  firstLockedMs: number
  /**
   * When the transaction's first slot lock was granted or last renewed, by `Clock.now`. Locks
   * expire after `LOCK_MS`.
   */
  lockedMs: number
  readonly id: string
  /**
   * The keys of the transaction, grouped by the member name of their primary. The groups are in the
   * order in which the primaries are locked.
   */
  readonly keys: [name: string, keys: Buffer[]][]
  readonly entries: LockedEntries
}

export class CrossSlotTransactions {
  readonly #context: Context
  readonly #locks: SlotLocks
  readonly #gate: WriteGate
  readonly #replicaReads: ReplicaReads
  readonly #calls: MemberCalls
  readonly #groups: TransactionGroups
  readonly #primaries: Primaries

  constructor(context: Context, locks: SlotLocks, primaries: Primaries, replicaReads: ReplicaReads, gate: WriteGate) {
    this.#gate = gate
    this.#replicaReads = replicaReads
    this.#context = context
    this.#locks = locks
    this.#calls = new MemberCalls(context.calls)
    this.#groups = new TransactionGroups(context.clock, (request) => this.#attempt(request))
    this.#primaries = primaries
  }

  run(request: CrossSlotRequest): void {
    request.timing?.wait('lock')
    this.#groups.add(request)
  }

  #runAgain(request: StartedRequest): void {
    request.timing?.wait('lock')
    this.#groups.addAgain(request)
  }

  #attempt(request: StartedRequest): void {
    if (request.keys.length > MAX_LOCKED_KEYS) {
      request.done(tooManyKeys())
      return
    }
    const { clock, forwardTimeoutMs, ownership, store } = this.#context
    const deadlineMs = request.sinceMs() + forwardTimeoutMs
    if (isCutOff(ownership) && request.keys.length > 0) {
      request.done(writesRefused())
      return
    }
    if (clock.now() >= deadlineMs || isAbandoned(request, clock.now() - (deadlineMs - forwardTimeoutMs))) {
      request.done(
        new CacheError(
          'TRY_AGAIN',
          `the keys could not be locked within ${forwardTimeoutMs} ms: nothing was written. ${LARGE_VALUES}`,
        ),
      )
      return
    }
    const keys = this.#byPrimary(request.keys)
    request.timing?.wait(keys === null ? 'primary' : 'lock')
    if (keys === null) {
      this.#retry(request)
      return
    }
    const entries = new LockedEntries(store)
    const nowMs = clock.now()
    const id = this.#primaries.newLockId()
    const attempt: Attempt = { request, deadlineMs, firstLockedMs: nowMs, lockedMs: nowMs, id, keys, entries }
    const operations = new LockedRunner(entries, this.#context, request.finding !== undefined)
    this.#lock(attempt, 0, () => this.#execute(attempt, operations))
  }

  /**
   * Executes the transaction once on the locked entries, and then commits or aborts it. The
   * exception is an execution that had to predict the results of commands on large collections,
   * which stay at their primaries. The real results are then fetched, and the transaction is
   * executed again.
   */
  #execute(attempt: Attempt, operations: LockedRunner): void {
    const { clock, forwardTimeoutMs, hybrid } = this.#context
    const { request, deadlineMs, entries, keys } = attempt
    const startedMs = clock.now()
    const abandoned = isAbandoned(request, startedMs - (deadlineMs - forwardTimeoutMs))
    // Abort if half of the locks' lifetime has passed. If locks expired during the commit, some
    // primaries might commit while others refuse.
    if (abandoned || startedMs - attempt.lockedMs > LOCK_MS / 2) {
      this.#abort(attempt, keys.length, null)
      return
    }
    // Check again that memory for the response is available, because other requests may have taken
    // that memory while the slots were being locked.
    const { room, requester, timing, done } = request
    if (room?.take(UNKNOWN_BYTES) === false) {
      this.#unlockAll(attempt, keys.length)
      request.leaveQueue(false)
      whenRoom(clock, { room, requester, timing, fail: done }, UNKNOWN_BYTES, () => this.#runAgain(request))
      return
    }
    request.timing?.enter('execute')
    entries.beginRound(hybrid.physicalMs())
    request.run(operations)
    const { predicted } = entries
    // The transaction is too slow if its locks have expired and this execution alone took over half
    // of their lifetime. It then fails instead of starting again, because a retry would be just as
    // slow.
    const isTooSlow = clock.now() - startedMs > LOCK_MS / 2 && clock.now() - attempt.lockedMs > LOCK_MS
    if (entries.hasTooManyKeys) this.#abort(attempt, keys.length, tooManyKeys())
    else if (entries.unlockedKeys.size > 0) this.#lockMore(attempt, () => this.#execute(attempt, operations))
    else if (predicted.length === 0 && request.finding?.isCancelled() === true) {
      this.#unlockAll(attempt, keys.length)
      done(null)
    } else if (isTooSlow && (entries.hasWrites || predicted.length > 0)) this.#abort(attempt, keys.length, tooSlow())
    else if (predicted.length > 0 && clock.now() >= deadlineMs)
      this.#abort(attempt, keys.length, tooManySteps(forwardTimeoutMs))
    else if (predicted.length > 0) this.#speculate(attempt, predicted, () => this.#execute(attempt, operations))
    else if (entries.isDiskFailing && entries.hasWrites) this.#abort(attempt, keys.length, this.#gate.refusal())
    else if (entries.needsMissingMemory) this.#abort(attempt, keys.length, unchangedError('OUT_OF_MEMORY'))
    else this.#commit(attempt)
  }

  /** Locks the keys that the last execution has found. */
  #lockMore(attempt: Attempt, done: () => void): void {
    const { clock, name: self } = this.#context
    const { id, entries, keys } = attempt
    const found = [...entries.unlockedKeys.values()]
    const request = { ...attempt.request, keys: attempt.request.keys.concat(found) }
    attempt.request = request
    if (keys.length === 0) {
      // Nothing is locked yet, so the script can wait in the queue. One without keys never does.
      request.leaveQueue(false)
      this.#runAgain(request)
      return
    }
    const byPrimary = this.#byPrimary(found)
    const isLate = clock.now() - attempt.firstLockedMs > MAX_FINDING_MS
    if (byPrimary === null || isLate) {
      this.#abort(attempt, keys.length, isLate ? tooManyRounds() : null)
      return
    }
    request.timing?.wait('lock')
    const ask = ([name, more]: Attempt['keys'][number], asked: (result: Reply<void>) => void): void => {
      const held = keys.find(([other]) => other === name)
      if (held === undefined) keys.push([name, more])
      else held[1] = held[1].concat(more)
      const locked: CallDone<LockResponse> = (_failure, reply) => {
        if (reply === null || reply === 'refused' || reply instanceof CacheError) asked(reply ?? 'refused')
        else asked(entries.addLocked(reply, more))
      }
      const call = { id, waitMs: EXTEND_WAIT_MS, ack: request.ack, keys: more }
      if (name !== self()) this.#calls.call(name, held ? EXTEND_LOCK : LOCK, call, LOCK_MS / 2, locked, true)
      else if (held) this.#locks.extend(call, (reply) => locked(null, reply))
      else this.#locks.lock(call, (reply) => locked(null, reply))
    }
    gather(byPrimary, ask, (results) => {
      if (results.some((result) => result !== undefined))
        this.#abort(attempt, keys.length, results.find((result) => result instanceof CacheError) ?? null)
      // A call without speculations only renews the locks.
      else if (clock.now() - attempt.lockedMs > LOCK_MS / 4) this.#speculate(attempt, [], done)
      else clock.soon(done)
    })
  }

  /**
   * Fetches the real results of the collection commands that the transaction's last execution could
   * only predict. The primaries of the collections compute these results by speculative execution.
   * If the locks are ageing, the other primaries are called too, because the call renews them.
   */
  #speculate(attempt: Attempt, predicted: readonly RemoteCollection[], done: () => void): void {
    const sentMs = this.#context.clock.now()
    const renewsAll = sentMs - attempt.lockedMs > LOCK_MS / 4
    attempt.request.timing?.enter('forward')
    let hasCalled = false
    const ask = ([name, keys]: Attempt['keys'][number], asked: (result: Reply<void>) => void): void => {
      const slots = new Set(keys.map((key) => slotOf(key)))
      const own = predicted.filter(({ entry }) => slots.has(slotOf(entry.keyBytes())))
      const request = { id: attempt.id, speculations: own.map((collection) => collection.request()) }
      const answered: CallDone<ValueOf<typeof SPECULATE.response>> = (failure, reply) => {
        if (failure === 'too large') asked(tooLarge('writes', MAX_WRITTEN_BYTES))
        else if (reply === null || reply === 'refused' || reply instanceof CacheError) asked(reply ?? 'refused')
        else {
          for (const [i, response] of reply.entries()) own[i]?.received(response)
          asked()
        }
      }
      if (own.length === 0 && !renewsAll) asked()
      else if (name === this.#context.name()) answered(null, this.#locks.speculate(request))
      else {
        hasCalled = true
        this.#calls.call(name, SPECULATE, request, LOCK_MS, answered, true)
      }
    }
    gather(attempt.keys, ask, (results) => {
      if (results.some((result) => result !== undefined))
        this.#abort(attempt, attempt.keys.length, results.find((result) => result instanceof CacheError) ?? null)
      else {
        if (renewsAll) attempt.lockedMs = sentMs
        // Without a call to another member, yield to the event loop, so that a transaction that is
        // executed many times does not block it.
        if (hasCalled) done()
        else this.#context.clock.soon(done)
      }
    })
  }

  #retry(request: StartedRequest): void {
    if (request.isGroup) request.done(GROUP_FAILED)
    else this.#context.clock.after(TRANSACTION_RETRY_MS, () => this.#attempt(request))
  }

  /**
   * Groups the keys by their primary, and sorts the groups by member name. Returns `null` if the
   * slot of any key has no known primary.
   */
  #byPrimary(keys: readonly Buffer[]): Attempt['keys'] | null {
    const byName = Map.groupBy(keys, (key) => primaryOf(this.#context, slotOf(key)) ?? '')
    return byName.has('') ? null : [...byName].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  /**
   * Asks the transaction's primaries one after the other to lock their slots, starting with the
   * primary at index `i`.
   */
  #lock(attempt: Attempt, i: number, done: () => void): void {
    const next = attempt.keys[i]
    if (next === undefined) {
      done()
      return
    }
    const [name, keys] = next
    const waitMs = i === 0 ? Math.max(0, attempt.deadlineMs - this.#context.clock.now()) : LOCK_MS / 2
    let isAnswered = false
    const patience = attempt.request.isGroup
      ? this.#context.clock.after(GROUP_WAIT_MS, () => locked('lost', null))
      : null
    const locked: CallDone<LockResponse> = (_failure, reply) => {
      if (isAnswered) return
      isAnswered = true
      patience?.cancel()
      if (reply === null || reply === 'refused') {
        // Unlock this primary too: it may have granted the lock even though no response has
        // arrived.
        this.#abort(attempt, i + 1, null)
      } else if (reply instanceof CacheError) {
        this.#abort(attempt, i, reply)
      } else {
        if (i === 0) attempt.firstLockedMs = attempt.lockedMs = this.#context.clock.now()
        attempt.entries.addLocked(reply, keys)
        this.#lock(attempt, i + 1, done)
      }
    }
    const request = { id: attempt.id, waitMs: Math.floor(waitMs), ack: attempt.request.ack, keys }
    if (name === this.#context.name()) this.#locks.lock(request, (reply) => locked(null, reply))
    else this.#calls.call(name, LOCK, request, Math.min(waitMs, MAX_LOCK_WAIT_MS) + LOCK_MS / 2, locked, true)
  }

  /**
   * Releases the locks at the first `count` primaries. Then fails the transaction with `error`, or
   * starts it again if `error` is `null`.
   */
  #abort(attempt: Attempt, count: number, error: CacheError | null): void {
    this.#unlockAll(attempt, count)
    if (error === null) this.#retry(attempt.request)
    else attempt.request.done(error)
  }

  #unlockAll(attempt: Attempt, count: number): void {
    const request = { id: attempt.id, ack: AckMode.Local, ackMs: 0, writes: [], idleKeys: [] }
    for (const [name] of attempt.keys.slice(0, count)) this.#unlock(name, request, LOCK_MS, () => {})
  }

  /**
   * Sends each primary the entries that were written to its slots, and releases its locks.
   * The other primaries are called too, but nobody waits for their responses.
   */
  #commit(attempt: Attempt): void {
    const { clock, forwardTimeoutMs, limits } = this.#context
    const { request, id, keys, entries } = attempt
    const ackMs = Math.floor(forwardTimeoutMs * CONFIRM_SHARE)
    request.timing?.enter(request.ack === AckMode.Local ? 'forward' : 'replicate')
    const { written } = entries
    const byPrimary = keys.map(([name, own]) => {
      const slots = new Set(own.map((key) => slotOf(key)))
      const writes = written.filter(({ entry }) => slots.has(slotOf(entry.key, entry.keyStart, entry.keyEnd)))
      return { name, writes, idleKeys: entries.idleKeys.filter((key) => slots.has(slotOf(key))) }
    })
    // Check the size of every commit message before sending any. Otherwise one message might be too
    // large to send after other primaries have already committed.
    // A script that finds its keys may have fetched more than any one lock returns, but its writes
    // must arrive before the locks expire.
    const isFinding = request.finding !== undefined
    const maxBytes = isFinding
      ? Math.min(MAX_LOCKED_BYTES + limits.maxValueBytes, MAX_WRITTEN_BYTES)
      : MAX_WRITTEN_BYTES
    if (isFinding ? bytesOf(written) > maxBytes : byPrimary.some(({ writes }) => bytesOf(writes) > maxBytes)) {
      this.#abort(attempt, keys.length, tooLarge('writes', maxBytes))
      return
    }
    const commit = (
      { name, writes, idleKeys }: (typeof byPrimary)[number],
      done: (results: Reply<void>[]) => void,
    ): void => {
      const isAwaited = writes.length + idleKeys.length > 0
      this.#unlock(name, { id, ack: request.ack, ackMs, writes, idleKeys }, forwardTimeoutMs, (result) => {
        if (isAwaited) done(writes.length > 0 ? [result] : [])
      })
      if (!isAwaited) done([])
    }
    gather(byPrimary, commit, (parts) => {
      const results = parts.flat()
      const nowMs = clock.now()
      // Record a write for every key of the transaction, so that later reads avoid replicas that
      // lack it. Keys that have not changed are included: after deleting a missing key, the
      // client must not read an old value of that key from a stale replica.
      if (request.writes)
        for (const key of request.keys) this.#replicaReads.keyWritten(slotOf(key), key, 0, key.length, nowMs)
      if (results.length > 0 && results.every((result) => result === 'refused')) this.#retry(request)
      else request.done(errorOf(results))
    })
  }

  /** Sends `UNLOCK` to one primary. A call that has certainly not arrived counts as `refused`. */
  #unlock(
    name: string,
    request: ValueOf<typeof UNLOCK.request>,
    timeoutMs: number,
    done: (result: Reply<void>) => void,
  ): void {
    const answered: CallDone<Reply<void>> = (failure, reply) => {
      if (reply !== null) done(reply)
      else if (failure === 'unreachable' || failure === 'busy') done('refused')
      else
        done(
          new CacheError(
            'OUTCOME_UNKNOWN',
            'a connection between members broke: the transaction may have been executed',
          ),
        )
    }
    if (name === this.#context.name()) this.#locks.unlock(request, done)
    else this.#calls.call(name, UNLOCK, request, timeoutMs, answered, true)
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
    `keys of several slots are locked for ${LOCK_MS} ms, which was too short: nothing was written. ${LARGE_VALUES}`,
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

/**
 * Combines the commit results of the primaries into one error, or `null` if all have written. If
 * only some have written, the error is `OUTCOME_UNKNOWN`.
 */
function errorOf(results: readonly Reply<void>[]): CacheError | null {
  const errors = results.filter((result) => result instanceof CacheError)
  const unwritten = results.filter(
    (result) => result === 'refused' || (result instanceof CacheError && result.row.touched === 'no'),
  ).length
  if (unwritten > 0 && unwritten < results.length)
    return new CacheError('OUTCOME_UNKNOWN', 'a part of the transaction was written, and another was not', {
      cause: errors[0],
    })
  return errors[0] ?? null
}
