/**
 * Lock table: the slots that requests over several slots have locked on this member. A locked slot
 * executes no other request for the holder's keys, and is not transferred. A lock expires after
 * `LOCK_MS` without a call, and its holder can then no longer write.
 *
 * Requests for a lock are granted in the order of their deadlines. So a request that has to ask
 * again keeps its place, and one that holds locks at another member goes first.
 *
 * Locks must not starve others. If a lock has delayed requests for a slot, that slot then stays
 * free for as long as it was locked. A slot that a transfer waits for gets no new lock either.
 *
 * A request for a lock passes the write gate before it is granted. The size of the writes is known
 * only later, so they pass the gate again. Their lock does not expire meanwhile.
 */

import { coalesced, type Timer } from '../../lib/clock.ts'
import { CacheError } from '../../model/errors.ts'
import type { Context } from '../context.ts'
import type { Write, WriteGate } from '../execute/write-gate.ts'
import { AckMode } from '../operation.ts'
import { LOCK_MS, LOCK_RETRY_MS, MAX_LOCK_WAIT_MS, MAX_REST_MS, MAX_WAITING_LOCKS, MIN_REST_MS } from '../options.ts'
import type { RequestRouter } from '../remote/request-router.ts'

export interface LockRequest {
  /** If a lock with this ID exists, the slots are added to it. */
  readonly id: string
  readonly slots: Iterable<number>
  /**
   * If set, operations on other keys pass the lock (`locked-keys.ts`). Not for an existing lock.
   */
  readonly keyHashes?: readonly number[] | undefined
  readonly waitMs: number
  /** `null` if the holder only reads. */
  readonly write: Write | null
  readonly respond: (result: Lock | 'refused' | CacheError) => void
}

export interface Lock {
  readonly id: string
  readonly slots: ReadonlySet<number>
}

interface Waiting {
  readonly request: LockRequest
  /** The slots that the lock does not have yet. */
  readonly slots: readonly number[]
  /** True while the request waits at the write gate. */
  isDelayed: boolean
  /** Until when the caller would wait. The request is refused at `endMs` already. */
  readonly deadlineMs: number
  endMs: number
}

interface HeldLock extends Lock {
  readonly slots: Set<number>
  readonly sinceMs: number
  timer: Timer | null
}

export class LockTable {
  readonly #context: Context
  readonly #router: RequestRouter
  readonly #gate: WriteGate
  readonly #locks = new Map<string, HeldLock>()
  /** Sorted by deadline. */
  readonly #waiting: Waiting[] = []
  /** The slots that stay free for now, because their last lock has delayed other requests. */
  readonly #resting = new Set<number>()
  #isGranting = false
  #mayGrantMore = false
  readonly #retryLater: () => void

  constructor(context: Context, router: RequestRouter, gate: WriteGate) {
    this.#context = context
    this.#router = router
    this.#gate = gate
    this.#retryLater = coalesced(context.clock, LOCK_RETRY_MS, () => this.#grant())
  }

  acquire(request: LockRequest): void {
    const waiting = this.#waiting
    const nowMs = this.#context.clock.now()
    const [deadlineMs, endMs] = [nowMs + request.waitMs, nowMs + Math.min(request.waitMs, MAX_LOCK_WAIT_MS)]
    const held = this.#locks.get(request.id)?.slots
    const slots = [...request.slots].filter((slot) => held?.has(slot) !== true)
    const at = waiting.findLastIndex((other) => other.deadlineMs <= deadlineMs) + 1
    waiting.splice(at, 0, { request, slots, isDelayed: false, deadlineMs, endMs })
    this.#grant()
  }

  /** Restarts the expiry of a lock, and returns the lock. `undefined` if it has expired. */
  renew(id: string): Lock | undefined {
    const lock = this.#locks.get(id)
    lock?.timer?.cancel()
    if (lock !== undefined) lock.timer = this.#context.clock.after(LOCK_MS, () => this.release(id))
    return lock
  }

  /** Whether this member, or a replica of a locked slot, has no memory for another entry. */
  isFull({ slots }: Lock): boolean {
    const { hybrid, ownership, store } = this.#context
    return !store.hasSpace(hybrid.physicalMs()) || !slots.values().every((slot) => ownership.copiesHaveSpace(slot))
  }

  /**
   * Calls `begin` when the holder of a lock may execute `write`, which it must do synchronously.
   * `begin` gets `null`, and the lock is released, if the lock has expired or a slot has moved.
   */
  whenWritable(id: string, write: Write | null, begin: (lock: Lock | null) => void): void {
    const lock = this.#locks.get(id)
    const firstDelay = this.#gate.delayOf(write)
    if (lock === undefined || write === null || firstDelay === null) {
      this.#whenServing(id, begin)
      return
    }
    const proceed = (): void => {
      this.renew(id)
      this.#whenServing(id, begin)
    }
    const resume = (): void => {
      const delay = this.#gate.delayOf(write)
      if (delay === null) proceed()
      else this.#gate.wait(write, delay, waiter)
    }
    // Other primaries may have written their part, so this one writes even if its wait fails.
    const waiter = { deadlineMs: this.#context.clock.now() + LOCK_MS, ignoresDeadline: false, resume, fail: proceed }
    lock.timer?.cancel()
    this.#gate.wait(write, firstDelay, waiter)
  }

  /**
   * A primary that is fenced or lacks its majority lease may resume within a round trip. So it
   * waits instead of refusing, because other primaries may have written their part already.
   */
  #whenServing(id: string, begin: (lock: Lock | null) => void): void {
    const { clock, ownership } = this.#context
    const lock = this.#locks.get(id)
    if (lock?.slots.values().every((slot) => ownership.acceptsWrites(slot))) begin(lock)
    else if (lock?.slots.values().every((slot) => ownership.isPrimary(slot)))
      clock.after(LOCK_RETRY_MS, () => this.#whenServing(id, begin))
    else {
      this.release(id)
      begin(null)
    }
  }

  /** Releases a lock, and refuses the waiting requests for it. */
  release(id: string): void {
    const { clock, ownership } = this.#context
    const lock = this.#locks.get(id)
    for (const waiting of this.#waiting) if (waiting.request.id === id) waiting.endMs = Number.NEGATIVE_INFINITY
    if (lock !== undefined) {
      lock.timer?.cancel()
      this.#locks.delete(id)
      this.#rest(lock, clock.now() - lock.sinceMs)
      ownership.unlockSlots(lock.slots)
      this.#router.lockedKeys.delete(lock.slots)
      this.#router.retryQueued()
    }
    this.#grant()
  }

  /**
   * The queued requests run before the next lock in any case. But the rest of a forwarded pipeline
   * follows only a round trip later, and would otherwise advance by one request for each lock.
   */
  #rest({ slots }: Lock, heldMs: number): void {
    if (heldMs < MIN_REST_MS) return
    const delayed = [...slots].filter((slot) => this.#router.hasQueue(slot))
    if (delayed.length === 0) return
    for (const slot of delayed) this.#resting.add(slot)
    this.#context.clock.after(Math.min(heldMs, MAX_REST_MS), () => {
      for (const slot of delayed) this.#resting.delete(slot)
      this.#grant()
    })
  }

  /** Answers the requests that need not wait. A response may lock and unlock during this call. */
  #grant(): void {
    this.#mayGrantMore = true
    if (this.#isGranting || this.#waiting.length === 0) return
    this.#isGranting = true
    try {
      while (this.#mayGrantMore) {
        this.#mayGrantMore = false
        this.#grantInOrder()
      }
    } finally {
      this.#isGranting = false
      if (this.#waiting.length > 0) this.#retryLater()
    }
  }

  #grantInOrder(): void {
    const all = this.#waiting
    const nowMs = this.#context.clock.now()
    const wantedEarlier = new Set<number>()
    for (let i = 0; i < all.length && !this.#mayGrantMore; ) {
      const waiting = all[i] as Waiting
      const isLate = nowMs >= waiting.endMs || i >= MAX_WAITING_LOCKS
      const admission = isLate ? 'forward' : this.#admission(waiting, wantedEarlier)
      if (admission === 'wait') {
        if (++i < all.length) for (const slot of waiting.slots) wantedEarlier.add(slot)
        continue
      }
      all.splice(i, 1)
      if (admission === 'execute') this.#lock(waiting, nowMs)
      else waiting.request.respond('refused')
    }
  }

  #admission(waiting: Waiting, wantedEarlier: ReadonlySet<number>): 'execute' | 'forward' | 'wait' {
    const { ownership } = this.#context
    const { slots, request, endMs } = waiting
    if (slots.some((slot) => wantedEarlier.has(slot))) return 'wait'
    let mustWait = waiting.isDelayed
    for (const slot of slots) {
      const admission = this.#router.admission(slot)
      if (admission === 'forward') return 'forward'
      mustWait ||= admission === 'wait' || this.#resting.has(slot) || ownership.awaitsTransfer(slot)
    }
    if (mustWait) return 'wait'
    const delay = this.#gate.delayOf(request.write)
    if (delay === null) return 'execute'
    const leave = (): void => {
      waiting.isDelayed = false
    }
    const resume = (): void => {
      leave()
      this.#grant()
    }
    waiting.isDelayed = true
    this.#gate.wait(request.write as Write, delay, { deadlineMs: endMs, ignoresDeadline: false, resume, fail: leave })
    return 'wait'
  }

  #lock({ request: { id, keyHashes, write, respond }, slots }: Waiting, nowMs: number): void {
    const { ownership } = this.#context
    if (write !== null && write.ack !== AckMode.Local && slots.some((slot) => !ownership.canAcknowledge(slot))) {
      respond(new CacheError('NO_REPLICAS', 'no replica of a key can be reached: nothing was written'))
      return
    }
    const lock = this.#locks.getOrInsert(id, { id, slots: new Set(), sinceMs: nowMs, timer: null })
    for (const slot of slots) lock.slots.add(slot)
    ownership.lockSlots(slots)
    if (keyHashes !== undefined) this.#router.lockedKeys.add(slots, new Set(keyHashes))
    this.renew(id)
    respond(lock)
  }
}
