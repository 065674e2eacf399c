/**
 * Work limit: admission control for the requests of clients with many keys or commands. A member
 * begins only as much of this work as it can finish. The other requests wait in the order of their
 * arrival, before they are parsed into objects.
 *
 * Work is measured in keys, and has two bounds:
 *
 * - Active keys bound the latency of other requests. A request that makes no progress for a while
 *   is waiting for something else, such as a lock or a failover, and no longer counts as active.
 * - Held keys bound the memory. They count until their request has finished.
 *
 * A single key with nothing ahead of it on its connection is never counted, and never waits.
 * Neither does anything that comes from another member, so members cannot wait for each other.
 *
 * Finished work makes room only in a step of the request queue. Otherwise any number of requests
 * that finish synchronously could run in one turn of the event loop.
 */
import { isAbandoned } from '../cache/response-room.ts'
import { type Clock, coalesced } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { CacheError } from '../model/errors.ts'

/** The memory of the objects for one key or command in progress. */
export const KEY_BYTES = 1200
/** What a request to all members counts for, such as a page of a search or an invalidation. */
export const FAN_OUT_KEYS = 64

/**
 * No further work begins while this many keys are active. Higher: single requests wait behind
 * longer batches at the primaries. Lower: smaller batches, which cost more for each key.
 */
const MAX_ACTIVE_KEYS = 900
/**
 * The keys that a pipeline may begin in one turn. No client counts for more active keys, because a
 * long list is not begun all at once either.
 */
const PORTION_KEYS = 300
/** The share of the held keys that one request counts for at most, so that others run beside it. */
const MAX_REQUEST_SHARE = 3 / 4
/**
 * A client without progress for `ms`, plus `msPerKey` for each of its keys, is no longer active.
 * Higher: a failover delays more requests. Lower: a slow member begins more than it can finish.
 */
const STALL = { ms: 100, msPerKey: 0.1 } as const
/**
 * How long a request that can be refused may wait. The time grows with its keys or KiB, because the
 * requests ahead of it are usually as large. `ms` is below the usual timeouts of clients.
 */
const PATIENCE = { ms: 2000, msPerUnit: 1 } as const
/** A member is overloaded for `holdMs` after a refusal, or after a wait of `waitMs`. */
const OVERLOAD = { waitMs: 1000, holdMs: 5000 } as const
const CHECK_MS = 50

/** One error object for all refusals, because creating a stack trace is expensive. */
export const OVERLOADED = new CacheError('BUSY', 'this member is overloaded: nothing was executed, try again later')

/** A client whose protocol can refuse a request, rather than only delay it. */
export interface RefusableClient {
  /** Whether the client has closed its side of the connection. */
  readonly gone: boolean
  /** The memory that the request takes while it waits. */
  readonly requestBytes: number
  /** How long the request has already waited for client memory. */
  readonly delayMs: number
}

export interface WorkLimits {
  /** The memory for the held keys. */
  readonly executionBytes: number
  /** The memory for waiting requests that can be refused. Further ones are refused at once. */
  readonly waitingBytes: number
}

/** Gets `OVERLOADED`, or `null` when it is the client's turn. Must not throw. */
type Turn = (refusal: CacheError | null) => void

interface Waiter {
  readonly keys: number
  readonly bytes: number
  readonly sinceMs: number
  /** `null` if the request cannot be refused. */
  readonly requester: RefusableClient | null
  readonly untilMs: number
  readonly turn: Turn
}

export class WorkLimit {
  readonly limits: WorkLimits
  readonly clock: Clock
  /** The memory of the waiting requests that can be refused. */
  waitingBytes = 0
  readonly #logger: Logger
  readonly #maxHeldKeys: number
  #heldKeys = 0
  #activeKeys = 0
  /** The keys that have stopped being active since the last step. They still take up room. */
  #endedKeys = 0
  readonly #waiting = new Map<WorkTicket, Waiter>()
  /** The tickets that have been active since the last check. */
  readonly #watched = new Set<WorkTicket>()
  #isScheduled = false
  #overloadedMs = Number.NEGATIVE_INFINITY
  readonly #checkLater: () => void

  constructor(limits: WorkLimits, clock: Clock, logger: Logger) {
    this.limits = limits
    this.clock = clock
    this.#logger = logger
    this.#maxHeldKeys = limits.executionBytes / KEY_BYTES
    this.#checkLater = coalesced(clock, CHECK_MS, () => this.#check())
  }

  /** The number of waiting requests. */
  get length(): number {
    return this.#waiting.size
  }

  get isOverloaded(): boolean {
    return this.clock.now() - this.#overloadedMs < OVERLOAD.holdMs
  }

  /** Returns the ticket of a connection or call. Without `client`, nothing is ever refused. */
  newTicket(client: RefusableClient | null = null): WorkTicket {
    return new WorkTicket(this, client)
  }

  // The following methods are for `WorkTicket`.

  /** Whether new work may begin without overtaking a waiting request. */
  get isOpen(): boolean {
    return this.#waiting.size === 0 && this.#activeKeys + this.#endedKeys < MAX_ACTIVE_KEYS
  }

  /** The keys that a request with `keys` counts for. */
  counted(keys: number): number {
    return Math.min(keys, Math.floor(this.#maxHeldKeys * MAX_REQUEST_SHARE))
  }

  hasMemoryFor(keys: number): boolean {
    return this.#heldKeys + this.counted(keys) <= this.#maxHeldKeys
  }

  changed(heldDelta: number, activeDelta: number): void {
    this.#heldKeys += heldDelta
    this.#activeKeys += activeDelta
    if (activeDelta < 0) this.#endedKeys -= activeDelta
    if (heldDelta < 0 || activeDelta < 0) this.#schedule()
  }

  watch(ticket: WorkTicket): void {
    this.#watched.add(ticket)
    this.#checkLater()
  }

  add(ticket: WorkTicket, keys: number, requester: RefusableClient | null, turn: Turn): void {
    const sinceMs = this.clock.now()
    const bytes = requester?.requestBytes ?? 0
    const untilMs = requester === null ? Number.POSITIVE_INFINITY : sinceMs + patienceMs(requester, keys)
    const isFull = this.waitingBytes >= this.limits.waitingBytes
    this.#waiting.set(ticket, { keys, bytes, sinceMs, requester, untilMs, turn })
    this.waitingBytes += bytes
    if (isFull || untilMs < sinceMs) this.refuse(ticket)
    this.#schedule()
    this.#checkLater()
  }

  /** Takes the ticket out of the queue, if it is waiting. */
  remove(ticket: WorkTicket): Waiter | undefined {
    const waiter = this.#waiting.get(ticket)
    if (waiter === undefined) return undefined
    this.#waiting.delete(ticket)
    this.waitingBytes -= waiter.bytes
    ticket.isWaiting = false
    this.#schedule()
    return waiter
  }

  /** Refuses the waiting request of a ticket. Returns false if it has none that can be refused. */
  refuse(ticket: WorkTicket): boolean {
    if (this.#waiting.get(ticket)?.requester == null) return false
    this.#noteOverload()
    this.remove(ticket)?.turn(OVERLOADED)
    return true
  }

  #noteOverload(): void {
    if (!this.isOverloaded)
      this.#logger.warn({ waiting: this.length }, 'overloaded: requests with many keys or commands are delayed')
    this.#overloadedMs = this.clock.now()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.clock.queue.add(this.#step)
  }

  /** Gives the waiting requests their turns, while there is room and the step has time. */
  readonly #step = (): void => {
    this.#isScheduled = false
    this.#endedKeys = 0
    for (const [ticket, { keys, turn }] of this.#waiting) {
      if (this.#activeKeys >= MAX_ACTIVE_KEYS || !this.hasMemoryFor(keys)) return
      this.remove(ticket)
      ticket.grant(keys, turn)
      if (this.clock.now() >= this.clock.queue.stepEndMs) return
    }
  }

  /** Finds the stalled clients, and refuses the requests that have waited too long. */
  #check(): void {
    for (const ticket of this.#watched) if (!ticket.staysActive()) this.#watched.delete(ticket)
    const nowMs = this.clock.now()
    const [first] = this.#waiting.values()
    if (first !== undefined && nowMs - first.sinceMs >= OVERLOAD.waitMs) this.#noteOverload()
    for (const [ticket, waiter] of this.#waiting)
      if (nowMs >= waiter.untilMs || isAbandoned(waiter, nowMs - waiter.sinceMs)) this.refuse(ticket)
    if (this.#watched.size > 0 || this.#waiting.size > 0) this.#checkLater()
  }
}

function patienceMs({ requestBytes, delayMs }: RefusableClient, keys: number): number {
  return PATIENCE.ms + PATIENCE.msPerUnit * Math.max(keys, requestBytes / 1024) - delayMs
}

/**
 * The place of one connection or call in the work limit. For each piece of work, the client asks
 * `admits`, calls `wait` if the answer is no, and counts the work with `begin` and `finish`.
 */
export class WorkTicket {
  isWaiting = false
  readonly #limit: WorkLimit
  readonly #client: RefusableClient | null
  #heldKeys = 0
  #activeKeys = 0
  /** What is left of the one key that is not counted. */
  #freeKeys = 1
  /** What is left of the client's turn. */
  #portionKeys = 0
  /** True once a part of the current request has been admitted, so that it cannot be refused. */
  #hasBegun = false
  /** Counts checks instead of time, so that a pause of this process does not look like a stall. */
  #checksWithoutProgress = 0
  #isWatched = false
  #isClosed = false

  /** Do not call this constructor directly: use `WorkLimit.newTicket`. */
  constructor(limit: WorkLimit, client: RefusableClient | null) {
    this.#limit = limit
    this.#client = client
  }

  /** Whether the client has work that counts, in progress or waiting. */
  get isCounted(): boolean {
    return this.isWaiting || this.#heldKeys > 0
  }

  /** Whether work on `keys` may begin now. */
  admits(keys: number): boolean {
    if (this.isWaiting) return false
    if (keys <= this.#freeKeys) return true
    return (keys <= this.#portionKeys || this.#limit.isOpen) && this.#limit.hasMemoryFor(keys)
  }

  /**
   * Joins the queue, unless the client is waiting already. `admits(keys)` is true during the call
   * of `turn`. A refusal may be synchronous. After `close`, `turn` is never called.
   */
  wait(keys: number, turn: Turn): void {
    if (this.isWaiting || this.#isClosed) return
    this.isWaiting = true
    this.#portionKeys = 0
    this.#limit.add(this, keys, this.#hasBegun ? null : this.#client, turn)
  }

  /** Counts work that has begun. Returns the number that the caller must pass to `finish`. */
  begin(keys: number): number {
    this.#hasBegun = true
    if (keys <= this.#freeKeys) {
      this.#freeKeys -= keys
      return 0
    }
    const counted = this.#limit.counted(keys)
    this.#freeKeys = 0
    this.#portionKeys -= keys
    this.#update(this.#heldKeys + counted, Math.min(this.#activeKeys + counted, PORTION_KEYS))
    if (!this.#isWatched) this.#limit.watch(this)
    this.#isWatched = true
    return counted
  }

  /** Ends a part of the client's work, or without an argument all of it. */
  finish(counted: number = this.#heldKeys): void {
    if (counted === 0) return
    const heldKeys = Math.max(0, this.#heldKeys - counted)
    this.#update(heldKeys, Math.min(this.#activeKeys, heldKeys))
  }

  /** Calls `turn` now or after a wait. Unless it gets a refusal, work on `keys` has then begun. */
  run(keys: number, turn: Turn): void {
    const begin: Turn = (refusal) => {
      if (refusal === null) this.begin(keys)
      turn(refusal)
    }
    if (this.admits(keys)) begin(null)
    else this.wait(keys, begin)
  }

  /** Call this when the connection has nothing left to do: its next request has nothing ahead. */
  rest(): void {
    if (this.isWaiting) return
    this.#freeKeys = 1
    this.#portionKeys = 0
    this.#hasBegun = false
  }

  /** Refuses the waiting request now. Returns false if there is none that can be refused. */
  refuse(): boolean {
    return this.#limit.refuse(this)
  }

  /**
   * Drops the waiting request. Work in progress may never report its end once its client has gone,
   * so it counts only while it is active.
   */
  close(): void {
    this.#isClosed = true
    this.#limit.remove(this)
    if (this.#activeKeys === 0) this.finish()
  }

  // The following methods are for `WorkLimit`.

  grant(keys: number, turn: Turn): void {
    this.#hasBegun = true
    this.#portionKeys = Math.max(keys, PORTION_KEYS)
    turn(null)
    // A large request that has not used its turn must wait again, or many could begin at once.
    this.#portionKeys = Math.min(this.#portionKeys, PORTION_KEYS)
  }

  /** Called at each check. Ends the activity of a client that has stalled. */
  staysActive(): boolean {
    if (this.#checksWithoutProgress++ * CHECK_MS >= STALL.ms + STALL.msPerKey * this.#heldKeys)
      this.#update(this.#isClosed ? 0 : this.#heldKeys, 0)
    this.#isWatched = this.#activeKeys > 0
    return this.#isWatched
  }

  #update(heldKeys: number, activeKeys: number): void {
    this.#limit.changed(heldKeys - this.#heldKeys, activeKeys - this.#activeKeys)
    this.#heldKeys = heldKeys
    this.#activeKeys = activeKeys
    this.#checksWithoutProgress = 0
  }
}
