/**
 * Part runner: the primary's side of requests in parts (`request.ts`). It locks keys for the
 * holder, and executes the holder's parts on them.
 *
 * The parts get memory even above the limit, because the holder has checked all primaries. The
 * runner stops after `MAX_BATCH_EXECUTION_MS`, or when the response window is full. The keys then
 * stay locked, and the holder sends the remaining parts again.
 */
import { CallKind } from '../../../generated/peer.ts'
import { NO_BYTES } from '../../../lib/bytes.ts'
import { ALL_PARTS } from '../../../model/commit-marks.ts'
import { Entry } from '../../../model/entry.ts'
import { CacheError } from '../../../model/errors.ts'
import type { Term } from '../../../placement/index.ts'
import { type Attempt, FINAL_ATTEMPT, SCRIPT_STOPPED } from '../../attempt.ts'
import type { AtomicHandler, Execute } from '../../cache.ts'
import type { Context } from '../../context.ts'
import { TrialAttempt } from '../../execute/direct-attempt.ts'
import type { Write, WriteGate } from '../../execute/write-gate.ts'
import { Flag, Op } from '../../operation.ts'
import { CONFIRM_SHARE, MAX_BATCH_EXECUTION_MS } from '../../options.ts'
import type { AtomicRequests } from '../../remote/atomic-requests.ts'
import type { MessageWait } from '../../remote/message-wait.ts'
import { PARTS, type PartResults, type PartsCall, type PartsResponse, type SentPart } from '../../remote/part-calls.ts'
import type { RequestRouter } from '../../remote/request-router.ts'
import { executeOperations } from '../operation-parts.ts'
import type { OwnCalls } from '../own-calls.ts'
import type { CommitRecords } from './commit-records.ts'
import type { Lock, LockTable } from './lock-table.ts'
import { type Claim, noClaim } from './locked-keys.ts'
import type { LockedWrites } from './locked-writes.ts'

export interface PartRunnerContext {
  readonly context: Context
  readonly calls: OwnCalls
  readonly locks: LockTable
  readonly writes: LockedWrites
  readonly records: CommitRecords
  readonly router: Pick<RequestRouter, 'responseWindow' | 'lateWrites'>
  readonly gate: WriteGate
  readonly messages: MessageWait
  readonly atomicRequests: Pick<AtomicRequests, 'handler'>
  /** Calls `run` as one atomic unit on this member's store. */
  readonly runUnit: (part: SentPart, run: (execute: Execute) => void, attempt: Attempt) => void
}

type Respond = (response: PartsResponse) => void

const NO_KEYS: readonly Buffer[] = []
const REFUSED: PartsResponse = { moved: new Map() }

export class PartRunner {
  readonly #context: Context
  readonly #uses: PartRunnerContext
  readonly #found = new Entry()

  constructor(uses: PartRunnerContext) {
    this.#context = uses.context
    this.#uses = uses
    uses.calls.handle(
      PARTS,
      (call, respond, from) =>
        call.slots.length > 0 ? this.#lock(from, call, respond) : this.#run(from, call, respond),
      ({ writes, parts }) => writes && parts.length > 0,
    )
  }

  /**
   * Executes the first of these parts, for `MAX_BATCH_EXECUTION_MS` or while `mayBegin` is true.
   * `isLast` is true if the share has no further parts.
   */
  execute(
    lock: Lock,
    parts: readonly SentPart[],
    isLast: boolean,
    onResult: (part: SentPart, result: Buffer) => void,
    mayBegin: () => boolean = () => true,
  ): void {
    const { clock, store } = this.#context
    const endMs = clock.now() + MAX_BATCH_EXECUTION_MS
    let next = 0
    const hasNext = (): boolean => next < parts.length && mayBegin() && (next === 0 || clock.now() <= endMs)
    const runUnit = (): void => {
      const slots: number[] = []
      // At a full primary, each part is a unit of its own, because a unit gets memory as a whole.
      do {
        const part = parts[next++] as SentPart
        slots.push(part.slot)
        onResult(part, this.#resultOf(part))
      } while (!lock.wasFull && hasNext())
      lock.executed += slots.length
      if (lock.writes) this.#uses.writes.mark(lock, isLast && next === parts.length ? ALL_PARTS : lock.executed, slots)
    }
    while (hasNext()) store.unit.run(lock.wasFull ? 'undecided' : 'admitted', runUnit)
  }

  #lock(from: string, call: PartsCall, respond: Respond): void {
    const { ownership } = this.#context
    const { atomicRequests, locks, gate, router } = this.#uses
    const { id, slots, waitMs, writes, keyHashes, guards = [], sentMs = 0 } = call
    const isOld = ownership.wasPaused || router.lateWrites.areOvertaken(sentMs, slots)
    // After a pause of this process the call may be old, and its caller may have given up. The
    // handler is missing only while the member starts.
    if (isOld || (atomicRequests.handler === null && call.parts.some((part) => !part.isOperations))) {
      respond(REFUSED)
      return
    }
    const locked = (lock: Lock | 'refused' | CacheError): void => {
      if (lock === 'refused') respond({ moved: this.#moved(slots) })
      else if (lock instanceof CacheError) respond(lock)
      else {
        const [isFull, isDiskFailing] = [writes && locks.isFull(lock), writes && gate.refuses]
        const isNearLimit = guards.some(([key, bytes]) => this.#sizeOf(key) >= bytes)
        lock.wasFull = isFull
        if (call.parts.length > 0 && !isFull && !isDiskFailing && !isNearLimit) this.#run(from, call, respond)
        else respond({ ...this.#resultsOf(from, [], null), isFull, isDiskFailing, isNearLimit })
      }
    }
    const claim = { writes, keys: keyHashes.length > 0 ? new Set(keyHashes) : null }
    const write = writes ? writeOf(call, slots, 0, () => claim) : null
    locks.acquire({ id, slots, ...claim, waitMs, write, respond: locked })
  }

  #sizeOf(key: Buffer): number {
    const found = this.#found
    return this.#context.store.peek(key, 0, key.length, found) ? found.valueEnd - found.valueStart : 0
  }

  /** Returns the slots of which this member is not the primary, by their terms. */
  #moved(slots: readonly number[]): Map<Term, number[]> {
    const { ownership } = this.#context
    const moved = new Map<Term, number[]>()
    for (const slot of slots) {
      const term = ownership.isPrimary(slot) ? null : ownership.term(slot)
      if (term !== null) moved.getOrInsertComputed(term, () => []).push(slot)
    }
    return moved
  }

  #run(from: string, call: PartsCall, respond: Respond): void {
    const { locks, records } = this.#uses
    const { id, parts, writes, keepsLock, record } = call
    if (parts.length === 0) {
      const lock = locks.renew(id)
      if (!keepsLock) locks.release(id)
      respond(lock === undefined ? REFUSED : this.#resultsOf(from, [], null))
      return
    }
    const largest = parts.reduce((most, part) => (part.body.length > most.body.length ? part : most))
    const write = writes ? { ...writeOf(call, [largest.slot], largest.body.length, noClaim), isCommit: true } : null
    locks.whenWritable(id, write, (lock) => {
      if (lock === null) respond(REFUSED)
      else if (!parts.every(({ slot }) => lock.slots.has(slot))) {
        locks.release(id)
        respond(new CacheError('CROSS_SLOT', 'a part of a request uses a slot that is not locked'))
      } else if (call.isTrial) respond(this.#try(from, parts, lock))
      else if (record !== undefined && !records.accept(record)) respond(REFUSED)
      else this.#answer(from, call, lock, respond)
    })
  }

  /** Tries the first of these parts, for `MAX_BATCH_EXECUTION_MS`. */
  #try(from: string, parts: readonly SentPart[], lock: Lock): PartsResponse {
    const { clock, store } = this.#context
    const endMs = clock.now() + MAX_BATCH_EXECUTION_MS
    const attempt = new TrialAttempt(this.#context)
    const results: Buffer[] = []
    store.unit.run(lock.wasFull ? 'undecided' : 'admitted', () => {
      attempt.begin()
      try {
        for (const part of parts) {
          attempt.enter(part.slot)
          this.#resultOf(part, attempt)
          results.push(NO_BYTES)
          if (attempt.obstacle !== null || attempt.isCancelled || clock.now() > endMs) break
        }
      } finally {
        attempt.end()
      }
    })
    if (attempt.isCancelled && !attempt.isVoid) return SCRIPT_STOPPED
    return { ...this.#resultsOf(from, results, null), isNearLimit: attempt.obstacle === 'other slot' }
  }

  #answer(from: string, call: PartsCall, lock: Lock, respond: Respond): void {
    const { forwardTimeoutMs, name } = this.#context
    const { locks, messages, records, router, writes } = this.#uses
    const window = router.responseWindow(from)
    const { published } = messages
    const results: Buffer[] = []
    let bytes = 0
    const confirm = writes.run(call.ack, (written) => {
      const onResult = ({ slot }: SentPart, result: Buffer): void => {
        results.push(result)
        window.produced(bytes, bytes + result.length)
        bytes += result.length
        if (call.writes) written.add(slot)
      }
      this.execute(lock, call.parts, !call.keepsLock, onResult, () => window.admits(call.heardBytes))
    })
    const lastMessage = messages.published
    const keepsLock = call.keepsLock || results.length < call.parts.length
    if (!keepsLock) locks.release(call.id)
    // The record has only the shares of the other primaries.
    else if (call.record !== undefined)
      records.append(call.id, { primary: name(), kind: CallKind.PARTS, first: 0, body: PARTS.request.encode(call) })
    const confirmed = (error: CacheError | null): void => {
      const finish = (): void => {
        window.sent(bytes)
        respond(this.#resultsOf(from, results, error))
      }
      if (lastMessage === published) finish()
      else messages.after(lastMessage, finish)
    }
    // The replicas confirm all parts at the end, because a slow one must not prolong the lock.
    confirm((forwardTimeoutMs / 2) * CONFIRM_SHARE, confirmed, keepsLock ? [] : lock.slots)
  }

  #resultOf(part: SentPart, attempt: Attempt = FINAL_ATTEMPT): Buffer {
    const { noTouch, refusesValues, isOperations, body } = part
    const handler = this.#uses.atomicRequests.handler as AtomicHandler
    let result: Buffer = body
    this.#uses.runUnit(
      part,
      (plain) => {
        const adapted: Execute = (operation) => {
          if (noTouch && (operation.code === Op.Get || operation.code === Op.ReadString))
            operation.flags |= Flag.NoTouch
          if (refusesValues) operation.maxResultBytes = 0
          return plain(operation)
        }
        const execute = noTouch || refusesValues ? adapted : plain
        // Only a script that is sent by itself can pause, so the handler's result is no promise.
        result = isOperations
          ? executeOperations(body, execute)
          : (handler(body, NO_KEYS, execute, 0, attempt) as Buffer)
      },
      attempt,
    )
    return result
  }

  #resultsOf(from: string, results: readonly Buffer[], error: CacheError | null): PartResults {
    const { sentBytes } = this.#uses.router.responseWindow(from)
    return { results, error, isFull: false, isDiskFailing: false, recovers: true, sentBytes }
  }
}

function writeOf({ ack }: PartsCall, slots: readonly number[], bytes: number, claim: () => Claim): Write {
  return { slots, bytes, ack, claim, changedKeys: () => NO_KEYS, mayChangeOthers: true }
}
