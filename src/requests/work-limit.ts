/**
 * Work limit: admission control for requests with several keys or commands. A member begins only as
 * much of this work as it can finish. Other requests wait before they are parsed into objects.
 *
 * The rule is that a request waits only behind requests of about its own size. Work is measured in
 * keys, and sorted into six size classes: up to 4, 16, 64, 256 and 1,024 keys, and larger. Each
 * class has its own queue, and may begin 450 keys in each round, so no class can starve another one
 * (deficit round robin; Shreedhar and Varghese, 1995).
 *
 * A round ends when the member has caught up: each request in the request queue has run a step, and
 * the primaries have answered the batches of the previous round. So work that waits for anything
 * else, such as a lock, a disk or a slow reader, delays no other class. Its own class slows down
 * once such work piles up, and its memory counts until it has finished.
 *
 * A single key with nothing ahead of it on its connection is never counted, and never waits.
 * Neither does anything that comes from another member, so members cannot wait for each other.
 *
 * A pipeline is admitted command by command, and its class grows with it (`pipeline-size.ts`). Two
 * rules keep it moving:
 *
 * - Portion: after a wait, the client may begin 300 keys before it has to queue again, unless it
 *   outgrows the class. Otherwise a pipeline would queue once for each command.
 * - Promotion: a client that keeps sending without waiting for its replies may use a larger class
 *   that can admit it now. This is an exception to the rule above: its backlog would otherwise
 *   grow without end behind a flood of its own size.
 *
 * Each connection or call has a ticket. `close` ends it in any state.
 *
 *           begin             admits: no            wait             refusal
 *     idle -------> running -------------> denied -------> waiting ----------> refused
 *      ^             | ^ ^                   |              | | ^
 *      +-------------+ | +--- admits: yes ---+              | +-+ promotion
 *       resetWhenIdle  +----- its turn, with a portion -----+
 *
 * Example: a new client sends 1,020 `GET`s at once. `work-limit.test.ts` follows these steps.
 *
 * 1. Command 1 is a single key with nothing ahead of it, so it is not counted.
 * 2. Commands 2 to 256 pass through the four smallest classes, and fit into their rounds.
 * 3. Commands 257 to 706 use up the 450 keys of a round in the class of up to 1,024 keys. Command
 *    707 waits. An `MGET` of 1,000 keys from another client queues behind it.
 * 4. The round ends, and the pipeline gets a portion: commands 707 to 1,006 begin, although the
 *    `MGET` is waiting. Command 1,007 queues again. The `MGET` begins, and uses up the round.
 * 5. The client sends three more times while it waits. It is promoted to the largest class, which
 *    is unused, and the remaining commands begin.
 * 6. The client has all its replies and is idle. Its next single key is not counted.
 *
 * This file has what the classes share: the memory, the overload state and the check for long
 * waits. `size-class.ts` has the queue and the rounds of one class, and `work-ticket.ts` the state
 * of one client. Other modules import only this file.
 */
import { ABANDONED, isAbandoned } from '../cache/requester.ts'
import { type Clock, coalesced } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { PipelineSource } from './pipeline-size.ts'
import { LARGEST_CLASS, type RefusableClient, SizeClass } from './size-class.ts'
import { type InputWait, WorkTicket } from './work-ticket.ts'

export { OVERLOADED } from './size-class.ts'
export { PORTION_KEYS } from './work-ticket.ts'
export type { InputWait, PipelineSource, RefusableClient, WorkTicket }

/** The memory of the objects for one key or command in progress. */
export const KEY_BYTES = 1200
/** A request to all members, such as an invalidation, counts as this many keys. */
export const FAN_OUT_KEYS = 64

/** One request is charged at most this share of the memory, so that others can run too. */
const MAX_REQUEST_SHARE = 3 / 4
/** A member is overloaded for `holdMs` after a refusal, or after a wait of `waitMs`. */
const OVERLOAD = { waitMs: 1000, holdMs: 5000 } as const
/** How often the limit looks for requests that have waited too long. */
const CHECK_MS = 50
/**
 * About this many clients are asked in each check whether they have left, which takes a system
 * call. Every request is asked when it is admitted, so this only frees memory earlier.
 */
const LOOKS_PER_CHECK = 25

export interface WorkLimits {
  /** The memory for the keys in progress, without the reserves of the smaller classes. */
  readonly executionBytes: number
  /** The memory for waiting requests that can be refused. Above it, they are refused at once. */
  readonly waitingBytes: number
  /** See `Cache.hasCaughtUp`. */
  readonly hasCaughtUp: (sinceMs: number) => boolean
  /** True in a cache, false in a store. See `connections/abandonment.ts`. */
  readonly runsLateDeletions: boolean
}

export class WorkLimit {
  readonly limits: WorkLimits
  readonly clock: Clock
  /** The connections whose client has given up while its requests were waiting. */
  abandonedTotal = 0
  readonly checkLater: () => void
  readonly classes: readonly SizeClass[]
  readonly #logger: Logger
  readonly #maxRequestKeys: number
  #length = 0
  #waitingBytes = 0
  #heldKeys = 0
  #overloadedMs = Number.NEGATIVE_INFINITY

  constructor(limits: WorkLimits, clock: Clock, logger: Logger) {
    this.limits = limits
    this.clock = clock
    this.#logger = logger
    this.#maxRequestKeys = Math.floor((limits.executionBytes / KEY_BYTES) * MAX_REQUEST_SHARE)
    this.classes = Array.from({ length: LARGEST_CLASS + 1 }, (_, rank) => new SizeClass(this, rank))
    this.checkLater = coalesced(clock, CHECK_MS, () => this.#check())
  }

  /** The number of waiting requests. */
  get length(): number {
    return this.#length
  }

  /** The memory of the waiting requests that can be refused. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }

  /** The keys that have begun and not finished. */
  get heldKeys(): number {
    return this.#heldKeys
  }

  get isOverloaded(): boolean {
    return this.clock.now() - this.#overloadedMs < OVERLOAD.holdMs
  }

  /** Returns the ticket of a connection or call. Without `client`, nothing is ever refused. */
  newTicket(
    client: RefusableClient | null = null,
    input: InputWait | null = null,
    source: PipelineSource | null = null,
  ): WorkTicket {
    return new WorkTicket(this, client, input, source)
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

  /** Whether `keys` more fit into `share` times the memory for work in progress. */
  hasMemoryFor(keys: number, share: number): boolean {
    return (this.#heldKeys + this.counted(keys)) * KEY_BYTES <= this.limits.executionBytes * share
  }

  /** Whether the waiting requests have used up `share` times their memory. */
  isWaitingFull(share: number): boolean {
    return this.#waitingBytes >= this.limits.waitingBytes * share
  }

  hold(keys: number): void {
    this.#heldKeys += keys
  }

  release(keys: number): void {
    this.#heldKeys -= keys
    if (this.#length > 0) for (const sizeClass of this.classes) if (sizeClass.waiting.size > 0) sizeClass.schedule()
  }

  queued(bytes: number): void {
    this.#length++
    this.#waitingBytes += bytes
  }

  dequeued(bytes: number): void {
    this.#length--
    this.#waitingBytes -= bytes
  }

  noteOverload(): void {
    if (!this.isOverloaded)
      this.#logger.warn({ waiting: this.#length }, 'overloaded: requests with many keys or commands are delayed')
    this.#overloadedMs = this.clock.now()
  }

  /** Refuses the requests that have waited too long, or whose client has left. */
  #check(): void {
    const nowMs = this.clock.now()
    const lookEveryMs = Math.floor(this.#length / LOOKS_PER_CHECK) * CHECK_MS
    for (const sizeClass of this.classes)
      for (const [ticket, waiter] of sizeClass.waiting) {
        if (nowMs - waiter.sinceMs >= OVERLOAD.waitMs) this.noteOverload()
        const looks = nowMs - waiter.lookedMs >= lookEveryMs
        if (looks) waiter.lookedMs = nowMs
        if (looks && isAbandoned(waiter, nowMs - waiter.sinceMs)) sizeClass.remove(ticket)?.end(ABANDONED)
        else if (nowMs >= waiter.untilMs) sizeClass.refuse(ticket)
      }
    if (this.#length > 0) this.checkLater()
  }
}
