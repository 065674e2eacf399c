/**
 * Part runner: the primary's side of requests in parts (`parts.ts`). It locks slots for the caller,
 * and executes the caller's parts on them, each as one atomic unit.
 *
 * The parts get memory even above the limit, because the caller has checked all primaries. The
 * runner stops after `MAX_BATCH_EXECUTION_MS`, or when the response window is full. The slots then
 * stay locked, and the caller sends the remaining parts again.
 */
import type { UnitAdmission } from '../../model/atomic-unit.ts'
import { CacheError } from '../../model/errors.ts'
import type { Term } from '../../placement/index.ts'
import type { AtomicHandler, Execute } from '../cache.ts'
import type { Context } from '../context.ts'
import type { Write, WriteGate } from '../execute/write-gate.ts'
import { Flag, Op } from '../operation.ts'
import { CONFIRM_SHARE, MAX_BATCH_EXECUTION_MS } from '../options.ts'
import type { AtomicRequests } from '../remote/atomic-requests.ts'
import type { MessageWait } from '../remote/message-wait.ts'
import { PARTS, type PartResults, type PartsCall, type PartsResponse, type SentPart } from '../remote/part-calls.ts'
import type { RequestRouter } from '../remote/request-router.ts'
import type { Lock, LockTable } from './lock-table.ts'
import type { LockedWrites } from './locked-writes.ts'

export interface PartRunnerContext {
  readonly context: Context
  readonly locks: LockTable
  readonly writes: LockedWrites
  readonly router: Pick<RequestRouter, 'responseWindow'>
  readonly gate: WriteGate
  readonly messages: MessageWait
  readonly atomicRequests: Pick<AtomicRequests, 'handler'>
  /** Calls `run` as one atomic unit on this member's store. */
  readonly runUnit: (part: SentPart, run: (execute: Execute) => void) => void
}

type Respond = (response: PartsResponse) => void

const NO_KEYS: readonly Buffer[] = []

export class PartRunner {
  readonly #context: Context
  readonly #parts: PartRunnerContext
  /** The locks that were granted without free memory. Their scripts get none above the limit. */
  readonly #fullLocks = new WeakSet<Lock>()

  constructor(parts: PartRunnerContext) {
    const { context } = parts
    this.#context = context
    this.#parts = parts
    context.calls.handle(PARTS.kind, (from, body, respond) => {
      const call = PARTS.request.decode(body)
      this.serve(from.name, call, (response) => {
        const send = (): void => respond?.(PARTS.response.encode(response))
        if (call.writes && call.parts.length > 0) context.ownership.replyGate.after(send)
        else send()
      })
    })
  }

  /** Answers a call of the member `from`, which may be this member. */
  serve(from: string, call: PartsCall, respond: Respond): void {
    const { atomicRequests, locks, gate } = this.#parts
    const { id, slots, waitMs, writes } = call
    if (slots.length === 0) {
      this.#run(from, call, respond)
      return
    }
    // After a pause of this process the call may be old, and its caller may have given up. The
    // handler is missing only while the member starts.
    if (this.#context.ownership.wasPaused || atomicRequests.handler === null) {
      respond({ moved: new Map() })
      return
    }
    const locked = (lock: Lock | 'refused' | CacheError): void => {
      if (lock === 'refused') respond({ moved: this.#moved(slots) })
      else if (lock instanceof CacheError) respond(lock)
      else {
        const [isFull, isDiskFailing] = [writes && locks.isFull(lock), writes && gate.refuses]
        if (isFull) this.#fullLocks.add(lock)
        if (call.parts.length > 0 && !isFull && !isDiskFailing) this.#run(from, call, respond)
        else respond({ ...this.#resultsOf(from, [], null), isFull, isDiskFailing })
      }
    }
    const keyHashes = call.keyHashes.length > 0 ? call.keyHashes : undefined
    locks.acquire({ id, slots, keyHashes, waitMs, write: writes ? writeOf(call, slots, 0) : null, respond: locked })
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
    const { locks } = this.#parts
    const { id, parts, writes, keepsLock } = call
    if (parts.length === 0) {
      const lock = locks.renew(id)
      if (!keepsLock) locks.release(id)
      respond(lock === undefined ? { moved: new Map() } : this.#resultsOf(from, [], null))
      return
    }
    const largest = parts.reduce((most, part) => (part.body.length > most.body.length ? part : most))
    const write = writes ? { ...writeOf(call, [largest.slot], largest.body.length), isCommit: true } : null
    locks.whenWritable(id, write, (lock) => {
      if (lock === null) respond({ moved: new Map() })
      else if (parts.every(({ slot }) => lock.slots.has(slot))) this.#execute(from, call, lock, respond)
      else {
        locks.release(id)
        respond(new CacheError('CROSS_SLOT', 'a part of a request uses a slot that is not locked'))
      }
    })
  }

  #execute(from: string, call: PartsCall, lock: Lock, respond: Respond): void {
    const { clock, forwardTimeoutMs } = this.#context
    const { locks, messages, router, writes } = this.#parts
    const window = router.responseWindow(from)
    const endMs = clock.now() + MAX_BATCH_EXECUTION_MS
    const { published } = messages
    const results: Buffer[] = []
    const admission = this.#fullLocks.has(lock) ? 'undecided' : 'admitted'
    let bytes = 0
    const confirm = writes.run(call.ack, (written) => {
      for (const part of call.parts) {
        if (!window.admits(call.heardBytes) || (results.length > 0 && clock.now() > endMs)) break
        const result = this.#resultOf(part, admission)
        results.push(result)
        window.produced(bytes, bytes + result.length)
        bytes += result.length
        if (call.writes) written.add(part.slot)
      }
    })
    const lastMessage = messages.published
    const keepsLock = call.keepsLock || results.length < call.parts.length
    if (keepsLock) locks.renew(call.id)
    else locks.release(call.id)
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

  #resultOf(part: SentPart, admission: UnitAdmission): Buffer {
    const { noTouch, refusesValues, body } = part
    const handler = this.#parts.atomicRequests.handler as AtomicHandler
    let result: Buffer = body
    this.#context.store.unit.run(admission, () =>
      this.#parts.runUnit(part, (execute) => {
        const adapted: Execute = (operation) => {
          if (noTouch && (operation.code === Op.Get || operation.code === Op.ReadString))
            operation.flags |= Flag.NoTouch
          if (refusesValues) operation.maxResultBytes = 0
          return execute(operation)
        }
        // Only a script that is sent by itself can pause, so the result is no promise.
        result = handler(body, NO_KEYS, noTouch || refusesValues ? adapted : execute, 0) as Buffer
      }),
    )
    return result
  }

  #resultsOf(from: string, results: readonly Buffer[], error: CacheError | null): PartResults {
    const { sentBytes } = this.#parts.router.responseWindow(from)
    return { results, error, isFull: false, isDiskFailing: false, sentBytes }
  }
}

function writeOf({ ack }: PartsCall, slots: readonly number[], bytes: number): Write {
  return { slots, bytes, ack, changedKeys: () => NO_KEYS, mayChangeOthers: true }
}
