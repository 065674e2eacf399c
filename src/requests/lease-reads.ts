/**
 * Lease reads: reads that protect against cache stampedes. If the value is missing or due for a
 * refresh, one client gets the key's lease and computes it (see `cache/stampede-leases.ts`). The
 * other clients get the old value, or wait for the new one.
 *
 * A hit costs one ordinary read. For all clients that wait for the same key, this member asks the
 * primary only once per attempt, so the load on the primary does not grow with their number. An
 * attempt is made after each write to the key. The end of a lease causes no event, so an attempt is
 * also made every `RETRY_MS`.
 */

import type { Cache } from '../cache/cache.ts'
import { Op, Operation, type Requester } from '../cache/operation.ts'
import { type ResponseRoom, SMALL_RESULT_BYTES } from '../cache/response-room.ts'
import { askForLease, needsRefresh, releaseOf } from '../cache/stampede-leases.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Entry } from '../model/entry.ts'
import { CacheError } from '../model/errors.ts'
import type { Timing } from '../model/timing.ts'
import type { Version } from '../model/version.ts'
import { rethrowIfFatal } from './error-boundary.ts'
import { type Attempt, KeyWaiters } from './key-waiters.ts'

const RETRY_MS = 100

export interface LeaseRequest {
  readonly database: number
  /** The key is not copied, so the caller must not change its bytes. */
  readonly key: Buffer
  /**
   * The duration of the lease: how long the client has to compute the value. From 1 to
   * `MAX_LEASE_MS`.
   */
  readonly leaseMs: number
  /** How long the client waits while there is no value and another client has the lease. */
  readonly waitMs: number
  /**
   * An existing value that expires within this time is refreshed early: one client gets the lease
   * to compute it again.
   */
  readonly refreshMs: number
  readonly requester: Requester
  readonly room?: ResponseRoom | null
  /** The stopwatch to whose `blockedMs` the wait is added. */
  readonly timing?: Timing | null
}

/** The result of a lease read. All fields are `null` if another client still computes the value. */
export interface LeaseResult {
  readonly error: CacheError | null
  /** A copy of the entry, if the key has a value. Several clients may get the same object. */
  readonly entry: Entry | null
  /** The token of the lease, if this client has got it and should compute the value. */
  readonly token: Version | null
}

export type LeaseDone = (result: LeaseResult) => void

const NOTHING: LeaseResult = { error: null, entry: null, token: null }

interface Waiter {
  readonly request: LeaseRequest
  /** Removes this client from the clients that wait for the key, and responds to it. */
  readonly finish: LeaseDone
}

/** The waiters for one key, in the order of their arrival. */
interface Group {
  readonly waiters: Set<Waiter>
  readonly stop: () => unknown
}

export class LeaseReads {
  readonly #cache: Cache
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #changes: KeyWaiters
  readonly #groups = new Map<string, Group>()
  #retry: Timer | null = null
  #closed = false

  constructor(cache: Cache, clock: Clock, logger: Logger) {
    this.#logger = logger
    this.#cache = cache
    this.#clock = clock
    this.#changes = new KeyWaiters(cache.cluster, clock, ({ cause }) => cause === 'set')
  }

  /**
   * Reads a key. If the value is missing or expires within `refreshMs`, also asks for the key's
   * lease. Calls `done` once.
   */
  read(request: LeaseRequest, done: LeaseDone): void {
    const { database, key, waitMs, refreshMs } = request
    this.#execute(database, new Operation().reset(Op.Get).setKey(key), request.room ?? null, ({ error, entry }) => {
      if (error !== null || (entry !== null && !needsRefresh(entry, refreshMs, this.#cache.nowMs)))
        done({ error, entry, token: null })
      // The value exists but expires soon, so ask for the lease to refresh it. If that request
      // fails, return the old value, not the error.
      else if (entry !== null)
        this.#ask(request, (result) =>
          done(result.entry === null && result.token === null ? { ...NOTHING, entry } : result),
        )
      else this.#ask(request, (result) => (waitMs > 0 && isPending(result) ? this.#wait(request, done) : done(result)))
    })
  }

  /** Ends all current and future waits with `TRY_AGAIN`. */
  close(): void {
    this.#closed = true
    this.#retry?.cancel()
    for (const { waiters } of this.#groups.values()) for (const { finish } of waiters) finish(stopping())
  }

  #ask(request: LeaseRequest, done: LeaseDone): void {
    const operation = askForLease(new Operation().reset(Op.Lease).setKey(request.key), request)
    operation.requester = request.requester
    this.#execute(request.database, operation, request.room ?? null, done)
  }

  /**
   * Executes an operation and passes a copy of its outcome to `done`. An exception during copying
   * becomes an error result. Otherwise the other clients that wait for the same result would get no
   * response.
   */
  #execute(database: number, operation: Operation, room: ResponseRoom | null, done: LeaseDone): void {
    operation.setRoom(room)
    this.#cache.select(database).execute(operation, (error, outcome) => {
      let result: LeaseResult
      try {
        result = { error, entry: outcome?.entry?.copy() ?? null, token: outcome?.token ?? null }
      } catch (fault) {
        rethrowIfFatal(fault)
        this.#logger.error({ err: fault }, 'internal error')
        result = { ...NOTHING, error: new CacheError('INTERNAL', 'internal error') }
      }
      done(result)
    })
  }

  #wait(request: LeaseRequest, done: LeaseDone): void {
    if (this.#closed) {
      done(stopping())
      return
    }
    const name = `${request.database} ${request.key.toString('latin1')}`
    const group = this.#groups.get(name) ?? this.#createGroup(request)
    this.#groups.set(name, group)
    const sinceMs = this.#clock.now()
    const finish: LeaseDone = (result) => {
      if (!group.waiters.delete(waiter)) return
      timer.cancel()
      if (request.timing) request.timing.blockedMs = this.#clock.now() - sinceMs
      if (group.waiters.size === 0) {
        this.#groups.delete(name)
        group.stop()
      }
      // The waiting clients share one copy of the value, but each response copies it again. So if
      // the value is large, first reserve memory for this client's response.
      const bytes = result.entry?.bytes ?? 0
      if (request.room == null || bytes <= SMALL_RESULT_BYTES) done(result)
      else request.room.wait(bytes, (error) => done(error === null ? result : { ...NOTHING, error }))
    }
    const waiter = { request, finish }
    const timer = this.#clock.after(request.waitMs, () => finish(NOTHING))
    group.waiters.add(waiter)
    this.#scheduleRetry()
  }

  #createGroup({ database, key }: LeaseRequest): Group {
    const waiters = new Set<Waiter>()
    return { waiters, stop: this.#changes.wait({ database, keys: [key], attempt: () => this.#attempt(waiters) }) }
  }

  /**
   * Asks for the lease on behalf of the first waiting client. If the result is a value or an error,
   * all waiting clients get it.
   */
  async #attempt(waiters: ReadonlySet<Waiter>): Promise<Attempt> {
    for (const { request, finish } of waiters) if (request.requester.gone) finish(NOTHING)
    // Take the list of waiting clients now, before asking the primary, and give the result only to
    // these clients. A client that arrives later may just have deleted the key, and must not get
    // the old value that this attempt may still find.
    const [first, ...others] = waiters
    if (first === undefined) return 'nothing'
    const result = await new Promise<LeaseResult>((resolve) => this.#ask({ ...first.request, room: null }, resolve))
    if (isPending(result)) return 'nothing'
    if (result.token !== null && !waiters.has(first)) {
      const { database, key } = first.request
      this.#cache.select(database).execute(releaseOf(key, result.token), () => {})
    }
    first.finish(result)
    const shared = { ...result, token: null }
    if (!isPending(shared)) for (const { finish } of others) finish(shared)
    return 'nothing'
  }

  #scheduleRetry(): void {
    this.#retry ??= this.#clock.after(RETRY_MS, () => {
      this.#retry = null
      this.#changes.reset()
      if (this.#groups.size > 0) this.#scheduleRetry()
    })
  }
}

/** Whether the key has no value yet and another client holds the lease to compute it. */
function isPending({ error, entry, token }: LeaseResult): boolean {
  return error === null && entry === null && token === null
}

function stopping(): LeaseResult {
  return { ...NOTHING, error: new CacheError('TRY_AGAIN', 'this member is stopping') }
}
