/**
 * Size class: the queue and the rounds of the requests of one size in the work limit.
 *
 * A class may begin `ROUND_KEYS` in each round (deficit round robin; Shreedhar and Varghese, 1995).
 * Further requests wait in the order of arrival, and a step of the request queue admits them.
 *
 * `work-limit.ts` explains the whole mechanism, and counts the memory of all classes. The ticket of
 * a client chooses its class (`work-ticket.ts`).
 */
import type { Requester } from '../cache/requester.ts'
import { type Clock, coalesced } from '../lib/clock.ts'
import { CacheError } from '../model/errors.ts'

/** The classes hold requests of up to 4, 16, 64, 256 and 1,024 keys, and all larger ones. */
export const LARGEST_CLASS = 5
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
/**
 * How long a request that can be refused may wait. The time grows with its keys or KiB, because the
 * requests ahead of it are about as large. `ms` is below the usual timeouts of clients.
 */
const MAX_WAIT = { ms: 2000, msPerUnit: 1 } as const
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

/** Gets `OVERLOADED`, `ABANDONED`, or `null` if the request may begin. Must not throw. */
export type WaitEnd = (refusal: CacheError | null) => void

interface Waiter {
  readonly keys: number
  readonly bytes: number
  readonly sinceMs: number
  /** When the limit last looked whether the client has left. */
  lookedMs: number
  /** `null` if the request cannot be refused. */
  readonly requester: RefusableClient | null
  readonly untilMs: number
  readonly end: WaitEnd
}

/** The part of `WorkLimit` that a class uses. */
interface Limit {
  readonly clock: Clock
  readonly limits: { readonly hasCaughtUp: (sinceMs: number) => boolean }
  readonly classes: readonly SizeClass[]
  hasMemoryFor(keys: number, share: number): boolean
  isWaitingFull(share: number): boolean
  queued(bytes: number): void
  dequeued(bytes: number): void
  noteOverload(): void
  checkLater(): void
}

/** The part of `WorkTicket` that a class uses. */
interface Ticket {
  queued(queue: SizeClass): void
  dequeued(waitedMs: number): void
  admit(sizeClass: SizeClass, keys: number, end: WaitEnd): void
}

export class SizeClass {
  /** 0 for the smallest requests. */
  readonly rank: number
  readonly #limit: Limit
  readonly #memoryShare: number
  readonly #waiting = new Map<Ticket, Waiter>()
  #backlogKeys = 0
  /** The keys that have begun in this round. A large request carries its excess into later ones. */
  #begunKeys = 0
  #roundSinceMs = 0
  #isScheduled = false
  readonly #scheduleLater: () => void

  constructor(limit: Limit, rank: number) {
    this.rank = rank
    this.#limit = limit
    this.#memoryShare = 1 + (LARGEST_CLASS - rank) * RESERVE_SHARE
    this.#scheduleLater = coalesced(limit.clock, CATCH_UP_CHECK_MS, () => this.schedule())
  }

  /** In the order of arrival. */
  get waiting(): ReadonlyMap<Ticket, Waiter> {
    return this.#waiting
  }

  /** The keys in progress, at most one portion for each client. */
  get backlogKeys(): number {
    return this.#backlogKeys
  }

  /** Whether new work may begin in this round without overtaking a waiting request. */
  get isOpen(): boolean {
    return this.#waiting.size === 0 && this.#begunKeys < ROUND_KEYS
  }

  hasMemoryFor(keys: number): boolean {
    return this.#limit.hasMemoryFor(keys, this.#memoryShare)
  }

  charge(keys: number): void {
    this.#begunKeys += keys
    this.schedule()
  }

  addBacklog(keys: number): void {
    this.#backlogKeys += keys
  }

  removeBacklog(keys: number): void {
    this.#backlogKeys -= keys
  }

  add(ticket: Ticket, keys: number, requester: RefusableClient | null, end: WaitEnd): void {
    const limit = this.#limit
    const sinceMs = limit.clock.now()
    const bytes = requester?.requestBytes ?? 0
    const untilMs = requester === null ? Number.POSITIVE_INFINITY : sinceMs + maxWaitMs(requester, keys)
    // One large body can exceed all reserves, so the first request of a class may always wait.
    const isFull = this.#waiting.size > 0 && limit.isWaitingFull(this.#memoryShare)
    this.#waiting.set(ticket, { keys, bytes, sinceMs, lookedMs: sinceMs, requester, untilMs, end })
    limit.queued(bytes)
    ticket.queued(this)
    if (isFull || untilMs < sinceMs) this.refuse(ticket)
    this.schedule()
    limit.checkLater()
  }

  /** Takes the ticket out of the queue, if it is waiting. */
  remove(ticket: Ticket): Waiter | undefined {
    const waiter = this.#waiting.get(ticket)
    if (waiter === undefined) return undefined
    this.#waiting.delete(ticket)
    this.#limit.dequeued(waiter.bytes)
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
  promote(ticket: Ticket): void {
    const { keys, requester, end } = this.#waiting.get(ticket) as Waiter
    const larger = this.orLarger(keys)
    if (larger === this) return
    this.remove(ticket)
    larger.add(ticket, keys, requester, end)
  }

  /** Refuses the waiting request of a ticket. Returns false if it has none that can be refused. */
  refuse(ticket: Ticket): boolean {
    if (this.#waiting.get(ticket)?.requester == null) return false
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
    const isSlowed = this.#backlogKeys > BACKLOG.keys && clock.now() - this.#roundSinceMs < BACKLOG.roundMs
    if (!isSlowed && limits.hasCaughtUp(this.#roundSinceMs)) {
      this.#roundSinceMs = clock.now()
      this.#begunKeys = Math.max(0, this.#begunKeys - ROUND_KEYS)
      if (this.#begunKeys > 0) this.schedule()
    } else if (this.#begunKeys >= ROUND_KEYS) this.#scheduleLater()
    for (const [ticket, { keys, end }] of this.#waiting) {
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
