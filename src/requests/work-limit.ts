/**
 * Work limit: admission control for requests with several keys or commands. A member begins only as
 * much of this work as it can finish. Other requests wait before they are parsed into objects.
 *
 * The rule is that a request waits only behind requests of about its own size. Work is measured in
 * keys, and sorted into size classes. Each class has its own queue, and may begin the same number
 * of keys in each round, so no class can starve another one (deficit round robin; Shreedhar and
 * Varghese, 1995).
 *
 * A round ends when the member has caught up: each request in the request queue has run a step, and
 * the primaries have answered the batches of the previous round. So work that waits for anything
 * else, such as a lock, a disk or a slow reader, delays no other class. Its own class slows down
 * once such work piles up, and its memory counts until it has finished.
 *
 * A single key with nothing ahead of it on its connection is never counted, and never waits.
 * Neither does anything that comes from another member, so members cannot wait for each other.
 */
import { ABANDONED, isAbandoned, type Requester } from '../cache/requester.ts'
import { type Clock, coalesced } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { CacheError } from '../model/errors.ts'
import { PipelineSize } from './pipeline-size.ts'

/** The memory of the objects for one key or command in progress. */
export const KEY_BYTES = 1200
/** A request to all members, such as an invalidation, counts as this many keys. */
export const FAN_OUT_KEYS = 64
/** The keys that a pipeline may begin before it has to queue again. */
export const PORTION_KEYS = 300

/** The classes hold requests of up to 4, 16, 64, 256 and 1,024 keys, and all larger ones. */
const LARGEST_CLASS = 5
/**
 * The keys that each class may begin in one round. Higher: single requests wait behind longer
 * batches at the primaries. Lower: smaller batches, which cost more for each key.
 */
const ROUND_KEYS = 450
/**
 * While a class has more than `keys` in progress, each of its rounds lasts `roundMs`. Writes that
 * wait for a disk or a failover are retried one by one, so a large backlog would time out. Lower
 * `keys`: a few stalled clients slow their class down.
 */
const BACKLOG = { keys: 2000, roundMs: 100 } as const
/**
 * The memory limit of each class exceeds that of the next larger class by this share. Slow
 * downloads and stalled writes can hold their memory for a long time, and smaller requests then use
 * this reserve.
 */
const RESERVE_SHARE = 1 / 32
/** One request is charged at most this share of the memory, so that others can run too. */
const MAX_REQUEST_SHARE = 3 / 4
/**
 * Work that is dropped with its connection never reports its end, so its memory is released after
 * this time. Lower: clients that time out and reconnect during a failover can fill the heap.
 */
const RELEASE_AFTER_CLOSE_MS = 5000
/**
 * How long a request that can be refused may wait. The time grows with its keys or KiB, because the
 * requests ahead of it are about as large. `ms` is below the usual timeouts of clients.
 */
const MAX_WAIT = { ms: 2000, msPerUnit: 1 } as const
/** A member is overloaded for `holdMs` after a refusal, or after a wait of `waitMs`. */
const OVERLOAD = { waitMs: 1000, holdMs: 5000 } as const
/** How often the limit looks for requests that have waited too long. */
const CHECK_MS = 50
/** How often a class asks whether the primaries have caught up, if no work finishes meanwhile. */
const CATCH_UP_CHECK_MS = 1

/** One error object for all refusals, because creating a stack trace is expensive. */
export const OVERLOADED = new CacheError('BUSY', 'this member is overloaded: nothing was executed, try again later')

/** A client whose protocol can refuse a request, rather than only delay it. */
export interface RefusableClient extends Pick<Requester, 'hasGivenUp'> {
  /** The memory that the request takes while it waits. */
  readonly requestBytes: number
  /** How long the request has already waited for client memory. */
  readonly delayMs: number
}

/** The wait of a connection's input, see `connections/abandonment.ts`. */
export interface InputWait {
  waited(ms: number): void
  readonly isInputAbandoned: boolean
}

export interface WorkLimits {
  /** The memory for the keys in progress, without the reserves of the smaller classes. */
  readonly executionBytes: number
  /** The memory for waiting requests that can be refused. Above it, they are refused at once. */
  readonly waitingBytes: number
  /** See `Cache.hasCaughtUp`. */
  readonly hasCaughtUp: (sinceMs: number) => boolean
}

/** Gets `OVERLOADED`, `ABANDONED`, or `null` if the request may begin. Must not throw. */
type WaitEnd = (refusal: CacheError | null) => void

interface Waiter {
  readonly keys: number
  readonly bytes: number
  readonly sinceMs: number
  /** `null` if the request cannot be refused. */
  readonly requester: RefusableClient | null
  readonly untilMs: number
  readonly end: WaitEnd
}

export class WorkLimit {
  readonly limits: WorkLimits
  readonly clock: Clock
  /** The number of waiting requests. */
  length = 0
  /** The memory of the waiting requests that can be refused. */
  waitingBytes = 0
  /** The keys that have begun and not finished. */
  heldKeys = 0
  /** The connections whose client has given up while its requests were waiting. */
  abandonedTotal = 0
  readonly checkLater: () => void
  readonly classes: readonly SizeClass[]
  readonly #logger: Logger
  readonly #maxRequestKeys: number
  #overloadedMs = Number.NEGATIVE_INFINITY

  constructor(limits: WorkLimits, clock: Clock, logger: Logger) {
    this.limits = limits
    this.clock = clock
    this.#logger = logger
    this.#maxRequestKeys = Math.floor((limits.executionBytes / KEY_BYTES) * MAX_REQUEST_SHARE)
    this.classes = Array.from({ length: LARGEST_CLASS + 1 }, (_, rank) => new SizeClass(this, rank))
    this.checkLater = coalesced(clock, CHECK_MS, () => this.#check())
  }

  get isOverloaded(): boolean {
    return this.clock.now() - this.#overloadedMs < OVERLOAD.holdMs
  }

  /** Returns the ticket of a connection or call. Without `client`, nothing is ever refused. */
  newTicket(client: RefusableClient | null = null, input: InputWait | null = null): WorkTicket {
    return new WorkTicket(this, client, input)
  }

  // The following methods are for `SizeClass` and `WorkTicket`.

  classOf(keys: number): SizeClass {
    // Each class covers two more binary digits.
    const rank = (31 - Math.clz32((Math.ceil(keys) - 1) | 1)) >> 1
    return this.classes[Math.min(rank, LARGEST_CLASS)] as SizeClass
  }

  /** The number of keys that a request is charged: `keys`, capped by `MAX_REQUEST_SHARE`. */
  counted(keys: number): number {
    return Math.min(keys, this.#maxRequestKeys)
  }

  release(keys: number): void {
    this.heldKeys -= keys
    if (this.length > 0) for (const sizeClass of this.classes) if (sizeClass.waiting.size > 0) sizeClass.schedule()
  }

  noteOverload(): void {
    if (!this.isOverloaded)
      this.#logger.warn({ waiting: this.length }, 'overloaded: requests with many keys or commands are delayed')
    this.#overloadedMs = this.clock.now()
  }

  /** Refuses the requests that have waited too long, or whose client has left. */
  #check(): void {
    const nowMs = this.clock.now()
    for (const sizeClass of this.classes)
      for (const [ticket, waiter] of sizeClass.waiting) {
        if (nowMs - waiter.sinceMs >= OVERLOAD.waitMs) this.noteOverload()
        if (isAbandoned(waiter, nowMs - waiter.sinceMs)) sizeClass.remove(ticket)?.end(ABANDONED)
        else if (nowMs >= waiter.untilMs) sizeClass.refuse(ticket)
      }
    if (this.length > 0) this.checkLater()
  }
}

/** The queue and the rounds of the requests of one size. */
class SizeClass {
  /** 0 for the smallest requests. */
  readonly rank: number
  /** In the order of arrival. */
  readonly waiting = new Map<WorkTicket, Waiter>()
  /** The keys in progress, at most one portion for each client. */
  backlogKeys = 0
  readonly #limit: WorkLimit
  readonly #memoryShare: number
  /** The keys that have begun in this round. A large request carries its excess into later ones. */
  #begunKeys = 0
  #roundSinceMs = 0
  #isScheduled = false
  readonly #scheduleLater: () => void

  constructor(limit: WorkLimit, rank: number) {
    this.rank = rank
    this.#limit = limit
    this.#memoryShare = 1 + (LARGEST_CLASS - rank) * RESERVE_SHARE
    this.#scheduleLater = coalesced(limit.clock, CATCH_UP_CHECK_MS, () => this.schedule())
  }

  /** Whether new work may begin in this round without overtaking a waiting request. */
  get isOpen(): boolean {
    return this.waiting.size === 0 && this.#begunKeys < ROUND_KEYS
  }

  hasMemoryFor(keys: number): boolean {
    const limit = this.#limit
    return (limit.heldKeys + limit.counted(keys)) * KEY_BYTES <= limit.limits.executionBytes * this.#memoryShare
  }

  charge(keys: number): void {
    this.#begunKeys += keys
    this.schedule()
  }

  add(ticket: WorkTicket, keys: number, requester: RefusableClient | null, end: WaitEnd): void {
    const limit = this.#limit
    const sinceMs = limit.clock.now()
    const bytes = requester?.requestBytes ?? 0
    const untilMs = requester === null ? Number.POSITIVE_INFINITY : sinceMs + maxWaitMs(requester, keys)
    // One large body can exceed all reserves, so the first request of a class may always wait.
    const isFull = this.waiting.size > 0 && limit.waitingBytes >= limit.limits.waitingBytes * this.#memoryShare
    this.waiting.set(ticket, { keys, bytes, sinceMs, requester, untilMs, end })
    limit.length++
    limit.waitingBytes += bytes
    ticket.queued(this)
    if (isFull || untilMs < sinceMs) this.refuse(ticket)
    this.schedule()
    limit.checkLater()
  }

  /** Takes the ticket out of the queue, if it is waiting. */
  remove(ticket: WorkTicket): Waiter | undefined {
    const waiter = this.waiting.get(ticket)
    if (waiter === undefined) return undefined
    this.waiting.delete(ticket)
    this.#limit.length--
    this.#limit.waitingBytes -= waiter.bytes
    ticket.dequeued(this.#limit.clock.now() - waiter.sinceMs)
    this.schedule()
    return waiter
  }

  /** Returns the first class from this one up in which `keys` may begin now, or else this one. */
  orLarger(keys: number): SizeClass {
    const { classes } = this.#limit
    for (let rank = this.rank; rank <= LARGEST_CLASS; rank++) {
      const sizeClass = classes[rank] as SizeClass
      if (sizeClass.isOpen && sizeClass.hasMemoryFor(keys)) return sizeClass
    }
    return this
  }

  /** Moves a waiting ticket to a larger class that can admit it now, if there is one. */
  promote(ticket: WorkTicket): void {
    const { keys, requester, end } = this.waiting.get(ticket) as Waiter
    const larger = this.orLarger(keys)
    if (larger === this) return
    this.remove(ticket)
    larger.add(ticket, keys, requester, end)
  }

  /** Refuses the waiting request of a ticket. Returns false if it has none that can be refused. */
  refuse(ticket: WorkTicket): boolean {
    if (this.waiting.get(ticket)?.requester == null) return false
    this.#limit.noteOverload()
    this.remove(ticket)?.end(OVERLOADED)
    return true
  }

  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#limit.clock.queue.add(this.#step)
  }

  /** Begins the next round if it is due, and admits waiting requests while the step has time. */
  readonly #step = (): void => {
    const { clock, limits } = this.#limit
    this.#isScheduled = false
    const isSlowed = this.backlogKeys > BACKLOG.keys && clock.now() - this.#roundSinceMs < BACKLOG.roundMs
    if (!isSlowed && limits.hasCaughtUp(this.#roundSinceMs)) {
      this.#roundSinceMs = clock.now()
      this.#begunKeys = Math.max(0, this.#begunKeys - ROUND_KEYS)
      if (this.#begunKeys > 0) this.schedule()
    } else if (this.#begunKeys >= ROUND_KEYS) this.#scheduleLater()
    for (const [ticket, { keys, end }] of this.waiting) {
      if (this.#begunKeys >= ROUND_KEYS || !this.hasMemoryFor(keys)) return
      this.remove(ticket)
      ticket.admit(this, keys, end)
      if (clock.now() >= clock.queue.stepEndMs) return
    }
  }
}

function maxWaitMs({ requestBytes, delayMs }: RefusableClient, keys: number): number {
  return MAX_WAIT.ms + MAX_WAIT.msPerUnit * Math.max(keys, requestBytes / 1024) - delayMs
}

/**
 * The place of one connection or call in the work limit. For each piece of work, the client asks
 * `admits`, calls `wait` if the answer is no, and counts the work with `begin` and `finish`.
 */
export class WorkTicket {
  readonly pipeline: PipelineSize
  readonly #limit: WorkLimit
  readonly #client: RefusableClient | null
  readonly #input: InputWait | null
  /** The time in queues since `takeWaitMs`. */
  #untakenWaitMs = 0
  /** The class in which the client waits. */
  #queue: SizeClass | null = null
  /** The keys in progress, and the class whose backlog they are part of. */
  #heldKeys = 0
  #heldClass: SizeClass
  /** The unused allowance for single-key requests, in keys. */
  #freeKeys = 1
  /** The keys that the client may begin without queueing again, and the class that is charged. */
  #portionKeys = 0
  #portionClass: SizeClass | null = null
  /** True once a part of the current request has been admitted, so that it cannot be refused. */
  #hasBegun = false
  #isDenied = false
  #isClosed = false

  /** Do not call this constructor directly: use `WorkLimit.newTicket`. */
  constructor(limit: WorkLimit, client: RefusableClient | null, input: InputWait | null) {
    this.#limit = limit
    this.pipeline = new PipelineSize(client === null)
    this.#heldClass = limit.classOf(1)
    this.#input = input
    this.#client = client
  }

  get isWaiting(): boolean {
    return this.#queue !== null
  }

  /** Whether the limit holds the client back, in a queue or until its own work has finished. */
  get isDelayed(): boolean {
    return this.isWaiting || this.#isDenied
  }

  /** Call this after the last read of each burst of input. */
  received(): void {
    this.pipeline.countSend()
    if (this.pipeline.isSteady) this.#queue?.promote(this)
  }

  /** Whether work on `keys` may begin now. */
  admits(keys: number): boolean {
    if (this.isWaiting) return false
    if (keys <= this.#freeKeys) return true
    const sizeClass = this.#classOf(keys)
    this.#isDenied = !((sizeClass.isOpen || this.#hasPortion(sizeClass, keys)) && sizeClass.hasMemoryFor(keys))
    return !this.#isDenied
  }

  /**
   * Joins a queue, unless the client is waiting already. Calls `end` with a refusal, perhaps
   * synchronously, or with `null`. In the second case, `admits(keys)` is true during the call.
   * `end` is never called after `close`.
   */
  wait(keys: number, end: WaitEnd): void {
    if (this.isWaiting || this.#isClosed) return
    this.#portionKeys = 0
    this.#classOf(keys).add(this, keys, this.#hasBegun ? null : this.#client, end)
  }

  /** Counts work that has begun. Returns the number that the caller must pass to `finish`. */
  begin(keys: number): number {
    const isFree = keys <= this.#freeKeys
    const counted = isFree ? 0 : this.#limit.counted(keys)
    if (isFree) this.#freeKeys -= keys
    else {
      const sizeClass = this.#classOf(keys)
      const payer = this.#hasPortion(sizeClass, keys) ? (this.#portionClass as SizeClass) : sizeClass
      payer.charge(counted)
      this.#freeKeys = 0
      this.#portionKeys -= keys
      this.#hold(this.#heldKeys + counted, payer)
      this.#limit.heldKeys += counted
    }
    this.#hasBegun = true
    this.pipeline.countKeys(keys)
    return counted
  }

  /** Ends a part of the client's work, or without an argument all of it. */
  finish(counted: number = this.#heldKeys): void {
    const keys = Math.min(counted, this.#heldKeys)
    if (keys === 0) return
    this.#hold(this.#heldKeys - keys, this.#heldClass)
    this.#limit.release(keys)
  }

  /** Counts work that has already finished. */
  charge(keys: number): void {
    this.finish(this.begin(keys))
  }

  /** Waits for admission if necessary, calls `begin(keys)` unless refused, and then calls `end`. */
  run(keys: number, end: WaitEnd): void {
    const begin: WaitEnd = (refusal) => {
      if (refusal === null) this.begin(keys)
      end(refusal)
    }
    if (this.admits(keys)) begin(null)
    else this.wait(keys, begin)
  }

  /** Call this when the connection becomes idle, so that its next single key does not wait. */
  resetWhenIdle(): void {
    if (this.isWaiting) return
    this.pipeline.resetWhenIdle()
    this.#freeKeys = 1
    this.#portionKeys = this.#untakenWaitMs = 0
    this.#hasBegun = this.#isDenied = false
  }

  /** Returns how long the next request has waited, for the slow log. A second call returns 0. */
  takeWaitMs(): number {
    const waitMs = this.#untakenWaitMs
    this.#untakenWaitMs = 0
    return waitMs
  }

  /** Refuses the waiting request now. Returns false if there is none that can be refused. */
  refuse(): boolean {
    return this.#queue?.refuse(this) ?? false
  }

  /** Drops the waiting request. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#queue?.remove(this)
    if (this.#heldKeys > 0) this.#limit.clock.after(RELEASE_AFTER_CLOSE_MS, () => this.finish())
  }

  // The following three methods are for `SizeClass`.

  queued(queue: SizeClass): void {
    this.#queue = queue
  }

  dequeued(waitedMs: number): void {
    this.#queue = null
    this.#isDenied = false
    this.#input?.waited(waitedMs)
    this.#untakenWaitMs += waitedMs
  }

  admit(sizeClass: SizeClass, keys: number, end: WaitEnd): void {
    this.#hasBegun = true
    this.#portionClass = sizeClass
    this.#portionKeys = Math.max(keys, PORTION_KEYS)
    end(this.#input?.isInputAbandoned ? ABANDONED : null)
    // A large request that has not begun must wait again, or many could begin at once.
    this.#portionKeys = Math.min(this.#portionKeys, PORTION_KEYS)
  }

  /** A growing pipeline takes its backlog along, so that it does not slow the smaller classes. */
  #hold(keys: number, sizeClass: SizeClass): void {
    this.#heldClass.backlogKeys -= Math.min(this.#heldKeys, PORTION_KEYS)
    sizeClass.backlogKeys += Math.min(keys, PORTION_KEYS)
    this.#heldKeys = keys
    this.#heldClass = sizeClass
  }

  #classOf(keys: number): SizeClass {
    const own = this.#limit.classOf(keys + Math.max(this.#heldKeys, this.pipeline.keys))
    // The backlog of a steady client would grow without end behind a flood of its own size.
    return this.pipeline.isSteady ? own.orLarger(keys) : own
  }

  /**
   * Whether `#portionKeys` covers `keys`. It does not apply once the client is in a larger class.
   */
  #hasPortion({ rank }: SizeClass, keys: number): boolean {
    return keys <= this.#portionKeys && rank <= (this.#portionClass as SizeClass).rank
  }
}
