/**
 * Transactions over several slots, by two-phase locking.
 *
 * 1. The member that received the request asks the primaries of its keys, in the order of their
 * names, to lock the slots (`slot-locks.ts`). Because all members use this order, two transactions
 * cannot wait for each other. A transaction without a lock delays nobody, so it waits for longer at
 * the first primary than at the others.
 *
 * 2. The primaries return the entries. The operations are executed on them here, in one turn.
 *
 * 3. The primaries get what was written, apply it and release the locks.
 *
 * No other request sees a state in between. If a lock cannot be had or ends early, nothing has been
 * written, and the transaction starts again. If a member or a connection fails during step 3, a
 * part may have been written, and the error says so.
 */

import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { Entry } from '../../lib/entry.ts'
import { decodeEntry, encodeEntry } from '../../lib/entry-codec.ts'
import { CacheError } from '../../lib/errors.ts'
import { slotOf } from '../../lib/slot.ts'
import type { Timing } from '../../lib/timing.ts'
import type { Context } from '../context.ts'
import { Operations } from '../execute/operations.ts'
import { ACK_LOCAL, type AckMode, LATE_MS, type Requester } from '../operation.ts'
import { ANSWER_DONE, ANSWER_ERROR, decodeError } from '../remote/operation-messages.ts'
import { LockedEntries } from './locked-entries.ts'
import { KIND_LOCK, KIND_UNLOCK, LOCK_MS, MAX_LOCKED_KEYS, MAX_WAIT_MS, type SlotLocks } from './slot-locks.ts'

const RETRY_MS = 10

export interface CrossSlotRequest {
  /** The keys that `run` may use. */
  readonly keys: readonly Buffer[]
  readonly ack: AckMode
  readonly requester: Requester | null
  readonly timing: Timing | null
  /** Executes operations on these keys. Called again if nothing could be written. */
  readonly run: (operations: Operations) => void
  /** Called once, at the latest after the timeout. */
  readonly done: (error: CacheError | null) => void
}

interface Attempt {
  readonly request: CrossSlotRequest
  readonly deadlineMs: number
  /** When the first lock was known to be granted. It ends `LOCK_MS` after it was granted. */
  lockedMs: number
  readonly number: number
  /** By the names of the primaries, in the order of locking. */
  readonly keys: readonly (readonly [name: string, keys: readonly Buffer[]])[]
  readonly entries: LockedEntries
}

export class CrossSlotTransactions {
  readonly #context: Context
  readonly #locks: SlotLocks
  /** Above the numbers of an earlier process of this member. */
  #lastNumber: number

  constructor(context: Context, locks: SlotLocks) {
    this.#context = context
    this.#locks = locks
    this.#lastNumber = context.hybrid.physicalMs()
  }

  run(request: CrossSlotRequest): void {
    if (request.keys.length > MAX_LOCKED_KEYS) {
      request.done(new CacheError('MESSAGE_TOO_LARGE', `a transaction over several slots may have ${MAX_LOCKED_KEYS} keys`))
      return
    }
    this.#attempt(request, this.#context.clock.now() + this.#context.forwardTimeoutMs)
  }

  #attempt(request: CrossSlotRequest, deadlineMs: number): void {
    const { authority, clock, forwardTimeoutMs, hybrid, limits, name, store } = this.#context
    if (clock.now() >= deadlineMs || request.requester?.gone === true) {
      request.done(new CacheError('TRY_AGAIN', `the keys could not be locked within ${forwardTimeoutMs} ms: nothing was written`))
      return
    }
    request.timing?.enter('queue')
    const keys = this.#byPrimary(request.keys)
    if (keys === null) {
      this.#retry(request, deadlineMs)
      return
    }
    const entries = new LockedEntries(store, authority)
    const attempt: Attempt = { request, deadlineMs, lockedMs: 0, number: ++this.#lastNumber, keys, entries }
    this.#lock(attempt, 0, () => {
      const abandoned = request.requester?.gone === true && clock.now() >= deadlineMs - forwardTimeoutMs + LATE_MS
      // The primaries would refuse to write after the end of a lock, but perhaps not all of them.
      if (abandoned || clock.now() - attempt.lockedMs > LOCK_MS / 2) this.#abort(attempt, attempt.keys.length, null)
      else {
        const startedMs = clock.now()
        request.timing?.enter('execute')
        request.run(new Operations(entries, entries, hybrid, name, limits.maxValueBytes))
        // The next attempt would take as long.
        const isTooSlow = clock.now() - startedMs > LOCK_MS / 2 && clock.now() - attempt.lockedMs > LOCK_MS
        if (isTooSlow && entries.hasWrites) this.#abort(attempt, attempt.keys.length, tooSlow())
        else this.#commit(attempt)
      }
    })
  }

  #retry(request: CrossSlotRequest, deadlineMs: number): void {
    this.#context.clock.after(RETRY_MS, () => this.#attempt(request, deadlineMs))
  }

  /** `null` while a slot has no known primary. */
  #byPrimary(keys: readonly Buffer[]): (readonly [string, Buffer[]])[] | null {
    const byName = new Map<string, Buffer[]>()
    for (const key of keys) {
      const slot = slotOf(key, 0, key.length)
      const { authority, name } = this.#context
      // A slot that is locked here has no route, but its primary is known.
      const route = authority.isPrimary(slot) ? name() : authority.route(slot)
      if (route === null) return null
      const list = byName.get(route)
      if (list === undefined) byName.set(route, [key])
      else list.push(key)
    }
    return [...byName].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  /** Locks the slots of the `i`th primary and the following ones. */
  #lock(attempt: Attempt, i: number, done: () => void): void {
    const next = attempt.keys[i]
    if (next === undefined) {
      done()
      return
    }
    const [name, keys] = next
    const waitMs = i === 0 ? Math.min(MAX_WAIT_MS, attempt.deadlineMs - this.#context.clock.now()) : LOCK_MS / 2
    const body = new ByteWriter(256).u48(attempt.number).u32(waitMs).u8(attempt.request.ack).u32(keys.length)
    for (const key of keys) body.block(key)
    this.#call(name, KIND_LOCK, body.toBuffer(), waitMs + LOCK_MS / 2, (failure, answer) => {
      const reader = answer === null ? null : new ByteReader(answer)
      const result = reader?.u8()
      if (reader !== null && result === ANSWER_DONE) {
        if (i === 0) attempt.lockedMs = this.#context.clock.now()
        for (let k = 0; k < keys.length; k++) if (reader.u8() === 1) attempt.entries.add(decodeEntry(reader, new Entry()))
        while (reader.remaining > 0) attempt.entries.addLease(decodeEntry(reader, new Entry()))
        this.#lock(attempt, i + 1, done)
      } else if (reader !== null && result === ANSWER_ERROR) {
        const { code, message } = decodeError(reader)
        this.#abort(attempt, i, new CacheError(code, message))
      } else if (failure === 'refused') {
        this.#abort(attempt, i, new CacheError('CROSS_SLOT', 'a member of an earlier version does not support keys of several slots'))
      } else {
        // The lock may have been granted although its answer was lost.
        this.#abort(attempt, i + 1, null)
      }
    })
  }

  /**
   * Releases the locks of the first `count` primaries. Without an error, the transaction starts
   * again.
   */
  #abort(attempt: Attempt, count: number, error: CacheError | null): void {
    const body = new ByteWriter(16).u48(attempt.number).u8(0).u32(0).u32(0).toBuffer()
    for (const [name] of attempt.keys.slice(0, count)) this.#call(name, KIND_UNLOCK, body, LOCK_MS, () => {})
    if (error === null) this.#retry(attempt.request, attempt.deadlineMs)
    else attempt.request.done(error)
  }

  /** Sends each primary its written entries. The others only release their locks. */
  #commit(attempt: Attempt): void {
    const { clock, forwardTimeoutMs } = this.#context
    const { request, keys, entries } = attempt
    const primaries = new Map<string, Entry[]>(keys.map(([name]) => [name, []]))
    const owners = new Map<number, Entry[]>()
    for (const [name, own] of keys) for (const key of own) owners.set(slotOf(key, 0, key.length), primaries.get(name) as Entry[])
    for (const entry of entries.written) owners.get(slotOf(entry.key, entry.keyStart, entry.keyEnd))?.push(entry)
    const ackMs = Math.max(0, attempt.deadlineMs - clock.now())
    request.timing?.enter(request.ack === ACK_LOCAL ? 'forward' : 'replicate')
    const results: Result[] = []
    let open = primaries.size
    for (const [name, list] of primaries) {
      const body = new ByteWriter(256).u48(attempt.number).u8(request.ack).u32(ackMs).u32(list.length)
      for (const entry of list) encodeEntry(body, entry)
      for (const { event, origin } of list) body.u8(event).text(origin)
      this.#call(name, KIND_UNLOCK, body.toBuffer(), forwardTimeoutMs, (failure, answer) => {
        if (list.length > 0) results.push(readResult(failure, answer))
        if (--open > 0) return
        const refused = results.filter((result) => result === 'refused').length
        if (refused > 0 && refused === results.length) this.#retry(request, attempt.deadlineMs)
        else request.done(errorOf(results))
      })
    }
  }

  #call(name: string, kind: number, body: Buffer, timeoutMs: number, done: (failure: string | null, answer: Buffer | null) => void): void {
    const { calls } = this.#context
    if (name === this.#context.name()) this.#locks.serve(name, kind, body, (answer) => done(null, answer))
    else calls.call(name, kind, body, timeoutMs, done, true)
  }
}

function tooSlow(): CacheError {
  return new CacheError('TRY_AGAIN', `keys of several slots are locked for ${LOCK_MS} ms, which was too short: nothing was written`)
}

/** What became of one primary's part. */
type Result = 'written' | 'refused' | CacheError

function readResult(failure: string | null, answer: Buffer | null): Result {
  if (answer === null) {
    if (failure === 'unreachable' || failure === 'busy') return 'refused'
    return new CacheError('OUTCOME_UNKNOWN', 'a connection between members broke: the transaction may have been executed')
  }
  const reader = new ByteReader(answer)
  const result = reader.u8()
  if (result === ANSWER_DONE) return 'written'
  if (result !== ANSWER_ERROR) return 'refused'
  const { code, message } = decodeError(reader)
  return new CacheError(code, message)
}

/** `null` if all parts were written. An error that denies any change must be true for all parts. */
function errorOf(results: readonly Result[]): CacheError | null {
  const errors = results.filter((result) => result instanceof CacheError)
  const unwritten = results.filter((result) => result === 'refused' || (result instanceof CacheError && result.row.touched === 'no')).length
  if (unwritten > 0 && unwritten < results.length)
    return new CacheError('OUTCOME_UNKNOWN', 'a part of the transaction was written, and another was not', { cause: errors[0] })
  return errors[0] ?? null
}
