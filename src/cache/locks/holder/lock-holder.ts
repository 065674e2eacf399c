/**
 * Lock holder: takes, renews and releases the locks of one group of requests (two-phase locking).
 *
 * The primaries lock their shares one after the other, in the order of their names. All members use
 * this order, so two holders cannot wait for each other. A holder without a lock delays nobody, so
 * it may wait longer for its first lock than for the others.
 */
import type { RecoveryRequest, RecoveryResponse } from '../../../generated/peer.ts'
import type { Timer } from '../../../lib/clock.ts'
import type { Context } from '../../context.ts'
import { AckMode } from '../../operation.ts'
import { GROUP_WAIT_MS, LOCK_MS, MAX_LOCK_WAIT_MS } from '../../options.ts'
import { gather } from '../../remote/member-calls.ts'
import { PARTS, type PartsCall } from '../../remote/part-calls.ts'
import { type Primaries, primaryOf } from './primaries.ts'

/** The keys of a group at one primary. */
export class Share {
  readonly name: string
  readonly slots = new Set<number>()
  /** `asked`: the primary may have granted the lock, although no response has said so. */
  status: 'free' | 'asked' | 'locked' = 'free'
  /** When the lock was granted or last renewed, by `Clock.now`. */
  renewedMs = 0
  /** See `Locked.recovers`. */
  recovers = false
  writes = false
  /** The approximate size of what the primary must execute. */
  bytes = 0

  constructor(name: string) {
    this.name = name
  }
}

/**
 * Sends the request for a lock. `done` gets the primary's `recovers` if it has granted the lock,
 * and otherwise `null`.
 */
export type AskForLock<S> = (share: S, waitMs: number, done: (recovers: boolean | null) => void) => void

/** Returns how long to wait for the response to a request for a lock. */
export function lockTimeoutMs(waitMs: number): number {
  return Math.min(waitMs, MAX_LOCK_WAIT_MS) + LOCK_MS / 2
}

/** A call without slots and parts, which only renews or releases a lock. */
export function bareCall(id: string, keepsLock: boolean): PartsCall {
  return {
    id,
    slots: [],
    keyHashes: [],
    waitMs: 0,
    writes: false,
    keepsLock,
    ack: AckMode.Local,
    heardBytes: 0,
    parts: [],
  }
}

export class LockHolder<S extends Share> {
  readonly id: string
  readonly context: Context
  readonly primaries: Primaries
  /** In the order of their names, except for those of `extend`. */
  readonly shares: S[] = []
  /** Set while the group commits. */
  commit: { recover(request: RecoveryRequest): RecoveryResponse } | null = null
  /** When the first lock was granted, by `Clock.now`. */
  lockedMs = Number.POSITIVE_INFINITY
  readonly #routeVersion: number
  readonly #newShare: (name: string) => S
  #renewal: Timer | null = null
  #hasLostLock = false

  constructor(context: Context, primaries: Primaries, newShare: (name: string) => S) {
    this.id = primaries.newLockId()
    this.context = context
    this.primaries = primaries
    this.#newShare = newShare
    this.#routeVersion = context.ownership.routeVersion
    primaries.holders.set(this.id, this)
  }

  get haveRoutesChanged(): boolean {
    return this.context.ownership.routeVersion !== this.#routeVersion
  }

  /** Whether no lock can have been lost, also not while the next call is under way. */
  get isIntact(): boolean {
    const { context } = this
    const nowMs = context.clock.now()
    const holds = ({ name, slots, status, recovers, renewedMs }: S): boolean =>
      status !== 'locked' ||
      (nowMs - renewedMs <= (recovers ? MAX_LOCK_WAIT_MS : LOCK_MS / 2) &&
        (!this.haveRoutesChanged || slots.values().every((slot) => primaryOf(context, slot) === name)))
    return !this.#hasLostLock && this.shares.every(holds)
  }

  shareOf(name: string): S {
    let share = this.shares.find((one) => one.name === name)
    if (share === undefined) {
      share = this.#newShare(name)
      this.shares.push(share)
    }
    return share
  }

  /**
   * Locks all shares in order. `deadlineMs` is that of the oldest request. A group that `isMerged`
   * waits only briefly, because most of its requests may need no key that is in use.
   */
  acquire(deadlineMs: number, isMerged: boolean, ask: AskForLock<S>, done: (isLocked: boolean) => void): void {
    const { clock } = this.context
    this.shares.sort((a, b) => (a.name < b.name ? -1 : 1))
    const lock = (i: number): void => {
      const share = this.shares[i]
      const nowMs = clock.now()
      if (!this.isIntact || nowMs - this.lockedMs > MAX_LOCK_WAIT_MS) done(false)
      else if (share === undefined) done(true)
      else {
        const waitMs = isMerged ? GROUP_WAIT_MS : i === 0 ? Math.max(1, Math.floor(deadlineMs - nowMs)) : LOCK_MS / 2
        this.#ask(share, waitMs, ask, (isLocked) => (isLocked ? lock(i + 1) : done(false)))
      }
    }
    lock(0)
  }

  /** Locks further keys of these shares at once. That is out of order, so keep `waitMs` short. */
  extend(shares: readonly S[], waitMs: number, ask: AskForLock<S>, done: (isLocked: boolean) => void): void {
    gather<S, boolean>(
      shares,
      (share, asked) => this.#ask(share, waitMs, ask, asked),
      (all) => done(!all.includes(false)),
    )
  }

  release(share: S): void {
    if (share.status === 'free') return
    share.status = 'free'
    this.primaries.calls.call(share.name, PARTS, bareCall(this.id, false), LOCK_MS, () => {})
  }

  /** Releases the remaining locks. */
  end(): void {
    this.#renewal?.cancel()
    this.primaries.holders.delete(this.id)
    for (const share of this.shares) this.release(share)
  }

  /** Answers a member that has the lock of a share, or has taken over its slots. */
  recover(request: RecoveryRequest): RecoveryResponse {
    if (!this.shares.some(({ name }) => name === request.primary)) return { isPending: false, calls: [] }
    if (this.commit !== null) return this.commit.recover(request)
    this.#hasLostLock ||= request.isLost
    return { isPending: !request.isLost, calls: [] }
  }

  #ask(share: S, waitMs: number, ask: AskForLock<S>, done: (isLocked: boolean) => void): void {
    const { clock } = this.context
    if (share.status === 'free') share.status = 'asked'
    if (this.lockedMs < Number.POSITIVE_INFINITY) this.keepLocks()
    ask(share, waitMs, (recovers) => {
      if (recovers !== null) {
        share.status = 'locked'
        share.recovers = recovers
        share.renewedMs = clock.now()
        this.lockedMs = Math.min(this.lockedMs, share.renewedMs)
      }
      done(recovers !== null)
    })
  }

  /** Renews the locks from now on. Call this before a step that may take long. */
  keepLocks(): void {
    this.#renewal ??= this.context.clock.after(LOCK_MS / 4, this.#renew)
  }

  readonly #renew = (): void => {
    const { clock } = this.context
    const sentMs = clock.now()
    this.#renewal = clock.after(LOCK_MS / 4, this.#renew)
    for (const share of this.shares) {
      if (share.status !== 'locked') continue
      this.primaries.calls.call(share.name, PARTS, bareCall(this.id, true), LOCK_MS, (_failure, response) => {
        if (response !== null && 'results' in response) share.renewedMs = sentMs
        else if (response !== null) this.#hasLostLock = true
      })
    }
  }
}
