/**
 * Lock table: the keys that requests over several slots have locked on this member. Requests for
 * these keys wait, unless both sides only read. A slot with a locked key is not transferred.
 *
 * Requests for a lock are granted in the order of their deadlines. So a request that has to ask
 * again keeps its place, and one that holds locks at another member goes first.
 *
 * Locks must not starve others. A slot with waiting requests gets no new lock, and then stays free
 * for as long as it was locked. A slot that a transfer waits for gets no new lock either.
 *
 * A lock never expires by itself, because its holder may have written elsewhere. `recovery.ts` ends
 * the locks whose holders have failed.
 *
 * A request for a lock passes the write gate before it is granted. The size of the writes is known
 * only later, so they pass the gate again.
 */

import { coalesced } from '../../../lib/clock.ts'
import { CacheError } from '../../../model/errors.ts'
import type { Context } from '../../context.ts'
import type { Write, WriteGate } from '../../execute/write-gate.ts'
import { AckMode } from '../../operation.ts'
import { LOCK_MS, LOCK_RETRY_MS, MAX_LOCK_WAIT_MS, MAX_REST_MS, MAX_WAITING_LOCKS, MIN_REST_MS } from '../../options.ts'
import type { RequestRouter } from '../../remote/request-router.ts'
import { type Claim, LockedKeys, noClaim } from './locked-keys.ts'

export interface LockRequest extends Claim {
  /** If a lock with this ID exists, the keys are added to it. */
  readonly id: string
  readonly slots: readonly number[]
  readonly waitMs: number
  /** `null` if the holder only reads. */
  readonly write: Write | null
  readonly respond: (result: Lock | 'refused' | CacheError) => void
}

export interface Lock extends Claim {
  /** The name of the holder, a space and a number. */
  readonly id: string
  readonly slots: Set<number>
  keys: ReadonlySet<number> | null
  readonly sinceMs: number
  /** When the holder last called, by `Clock.now`. Infinite while its writes wait here. */
  heardMs: number
  /** The number of parts that were executed under this lock. */
  executed: number
  /** True if the lock was granted without free memory. Its scripts get none above the limit. */
  wasFull: boolean
  /** The total size of the large collections that the holder has fetched in full. */
  fetchedBytes: number
}

/** The ID is empty if no holder has asked for the slots. */
export type LockedSlots = Pick<Lock, 'id' | 'slots'>

interface Waiting {
  readonly request: LockRequest
  /** True while the request waits at the write gate. */
  isDelayed: boolean
  /** Until when the caller would wait. The request is refused at `endMs` already. */
  readonly deadlineMs: number
  endMs: number
}

export function holderOf(id: string): string {
  return id.slice(0, id.lastIndexOf(' '))
}

export class LockTable {
  /** Called after a lock was granted. */
  onLocked: () => void = () => {}
  readonly #context: Context
  readonly #router: RequestRouter
  readonly #gate: WriteGate
  /** The locks that their holders may use, by ID. */
  readonly #locks = new Map<string, Lock>()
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

  get locks(): ReadonlyMap<string, Lock> {
    return this.#locks
  }

  acquire(request: LockRequest): void {
    const waiting = this.#waiting
    const nowMs = this.#context.clock.now()
    const [deadlineMs, endMs] = [nowMs + request.waitMs, nowMs + Math.min(request.waitMs, MAX_LOCK_WAIT_MS)]
    const at = waiting.findLastIndex((other) => other.deadlineMs <= deadlineMs) + 1
    waiting.splice(at, 0, { request, isDelayed: false, deadlineMs, endMs })
    this.#grant()
  }

  /** Records a call of the holder, and returns its lock. `undefined` if it has lost the lock. */
  renew(id: string): Lock | undefined {
    const lock = this.#locks.get(id)
    if (lock !== undefined) lock.heardMs = Math.max(lock.heardMs, this.#context.clock.cachedNow())
    return lock
  }

  /** Takes a lock away from its holder. Its keys stay locked until `unlock`. */
  seize({ id }: Lock): void {
    this.#locks.delete(id)
    this.refuseWaiting(id)
  }

  /** Locks whole slots at once, whatever waits for them, until `unlock`. */
  block(slots: Iterable<number>): Lock {
    const lock = this.#newLock('', true)
    this.#add(lock, [...slots], null)
    return lock
  }

  /** Whether this member, or a replica of a locked slot, has no memory for another entry. */
  isFull({ slots }: LockedSlots): boolean {
    const { hybrid, ownership, store } = this.#context
    return !store.hasSpace(hybrid.physicalMs()) || !slots.values().every((slot) => ownership.copiesHaveSpace(slot))
  }

  /**
   * Calls `begin` when the holder of a lock may execute `write`, which it must do synchronously.
   * `begin` gets `null`, and the lock is released, if the lock was lost or a slot has moved.
   */
  whenWritable(id: string, write: Write | null, begin: (lock: Lock | null) => void): void {
    const { clock } = this.#context
    const lock = this.#locks.get(id)
    if (lock === undefined) {
      begin(null)
      return
    }
    const proceed = (): void =>
      this.whenServing(lock, (isServing) => {
        lock.heardMs = clock.cachedNow()
        if (!isServing) this.release(id)
        begin(this.#locks.get(id) ?? null)
      })
    const resume = (): void => {
      const delay = this.#gate.delayOf(write)
      if (delay === null) proceed()
      else this.#gate.wait(write as Write, delay, waiter)
    }
    // Other primaries may have written their share, so this one writes even if its wait fails.
    const waiter = { deadlineMs: clock.cachedNow() + LOCK_MS, ignoresDeadline: false, resume, fail: proceed }
    lock.heardMs = Number.POSITIVE_INFINITY
    resume()
  }

  /**
   * A primary that is fenced or lacks its majority lease may resume within a round trip. So it
   * waits instead of refusing, because other primaries may have written their share already.
   */
  whenServing(lock: Lock, begin: (isServing: boolean) => void, sinceMs = this.#context.clock.cachedNow()): void {
    const { clock, forwardTimeoutMs, ownership } = this.#context
    const mayResume = (): boolean =>
      clock.cachedNow() - sinceMs < forwardTimeoutMs && lock.slots.values().every((slot) => ownership.isPrimary(slot))
    if (lock.slots.values().every((slot) => ownership.acceptsWrites(slot))) begin(true)
    else if (mayResume()) clock.after(LOCK_RETRY_MS, () => this.whenServing(lock, begin, sinceMs))
    else begin(false)
  }

  /** Releases the lock of a holder, and refuses its waiting requests. */
  release(id: string): void {
    const lock = this.#locks.get(id)
    if (lock === undefined) this.refuseWaiting(id)
    else {
      this.#locks.delete(id)
      this.#expire(id)
      this.unlock(lock)
    }
  }

  refuseWaiting(id: string): void {
    this.#expire(id)
    this.#grant()
  }

  /** Frees the keys of a lock that its holder can no longer use. */
  unlock(lock: Lock): void {
    const { clock, ownership } = this.#context
    this.#rest(lock, clock.now() - lock.sinceMs)
    ownership.unlockSlots(this.#router.lockedKeys.delete(lock, lock.slots))
    this.#router.retryQueued()
    this.#grant()
  }

  #expire(id: string): void {
    for (const waiting of this.#waiting) if (waiting.request.id === id) waiting.endMs = Number.NEGATIVE_INFINITY
  }

  /**
   * The queued requests run before the next lock in any case. But the rest of a forwarded pipeline
   * follows only a round trip later, and would otherwise advance by one request for each lock.
   */
  #rest({ id, slots }: Lock, heldMs: number): void {
    if (heldMs < MIN_REST_MS || id === '') return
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
    const wantedEarlier = new LockedKeys()
    for (let i = 0; i < all.length && !this.#mayGrantMore; ) {
      const waiting = all[i] as Waiting
      const { request } = waiting
      const isLate = nowMs >= waiting.endMs || i >= MAX_WAITING_LOCKS
      const admission = isLate ? 'forward' : this.#admission(waiting, wantedEarlier)
      if (admission === 'wait') {
        if (++i < all.length) wantedEarlier.add(request, request.slots)
        continue
      }
      all.splice(i, 1)
      if (admission === 'execute') this.#lock(request)
      else request.respond('refused')
    }
  }

  #admission(waiting: Waiting, wantedEarlier: LockedKeys): 'execute' | 'forward' | 'wait' {
    const { ownership } = this.#context
    const { request, endMs } = waiting
    const own = this.#locks.get(request.id)
    if (wantedEarlier.conflicts(request, request.slots)) return 'wait'
    let mustWait = waiting.isDelayed || this.#router.lockedKeys.conflicts(request, request.slots, own)
    for (const slot of request.slots) {
      if (own?.slots.has(slot)) continue
      const admission = this.#router.admission(slot, noClaim)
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

  #lock({ id, slots, keys, writes, write, respond }: LockRequest): void {
    const { ownership } = this.#context
    if (write !== null && write.ack !== AckMode.Local && slots.some((slot) => !ownership.canAcknowledge(slot))) {
      respond(new CacheError('NO_REPLICAS', 'no replica of a key can be reached: nothing was written'))
      return
    }
    const lock = this.renew(id) ?? this.#newLock(id, writes)
    this.#locks.set(id, lock)
    this.#add(lock, slots, keys)
    this.onLocked()
    respond(lock)
  }

  #newLock(id: string, writes: boolean): Lock {
    const sinceMs = this.#context.clock.now()
    const slots = new Set<number>()
    return { id, slots, keys: null, writes, sinceMs, heardMs: sinceMs, executed: 0, wasFull: false, fetchedBytes: 0 }
  }

  #add(lock: Lock, slots: readonly number[], keys: Claim['keys']): void {
    lock.keys = lock.slots.size === 0 ? keys : keys && (lock.keys?.union(keys) ?? null)
    const added = slots.filter((slot) => !lock.slots.has(slot) && lock.slots.add(slot))
    this.#context.ownership.lockSlots(added)
    this.#router.lockedKeys.add(lock, added)
  }
}
