/**
 * Work ticket: the place of one connection or call in the work limit. For each piece of work, the
 * client asks `admits`, calls `wait` if the answer is no, and counts the work with `begin` and
 * `finish`.
 *
 * The ticket chooses the size class, and keeps the client's free key, portion and keys in progress.
 * `size-class.ts` decides when a wait ends. `work-limit.ts` draws the states, with an example.
 */
import { ABANDONED } from '../cache/requester.ts'
import type { Clock } from '../lib/clock.ts'
import { PipelineSize, type PipelineSource } from './pipeline-size.ts'
import type { RefusableClient, SizeClass, WaitEnd } from './size-class.ts'

/** The keys that a pipeline may begin before it has to queue again. */
export const PORTION_KEYS = 300
/**
 * Work that is dropped with its connection never reports its end, so its memory is released after
 * this time. Lower: clients that time out and reconnect during a failover can fill the heap.
 */
const RELEASE_AFTER_CLOSE_MS = 5000

/** The wait of a connection's input, see `connections/abandonment.ts`. */
export interface InputWait {
  waited(ms: number): void
  readonly isInputAbandoned: boolean
  readonly isLate: boolean
  dropsWrite(isDeletion: boolean): boolean
}

/** The part of `WorkLimit` that a ticket uses. */
interface Limit {
  readonly clock: Clock
  classOf(keys: number): SizeClass
  counted(keys: number): number
  hold(keys: number): void
  release(keys: number): void
}

export class WorkTicket {
  readonly pipeline: PipelineSize
  readonly input: InputWait | null
  readonly #limit: Limit
  readonly #client: RefusableClient | null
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
  constructor(limit: Limit, client: RefusableClient | null, input: InputWait | null, source: PipelineSource | null) {
    this.#limit = limit
    this.pipeline = new PipelineSize(client === null, source)
    this.#heldClass = limit.classOf(1)
    this.input = input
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
    this.pipeline.lookAhead()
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
      this.#limit.hold(counted)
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
    this.input?.waited(waitedMs)
    this.#untakenWaitMs += waitedMs
  }

  admit(sizeClass: SizeClass, keys: number, end: WaitEnd): void {
    this.#hasBegun = true
    this.#portionClass = sizeClass
    this.#portionKeys = Math.max(keys, PORTION_KEYS)
    end(this.input?.isInputAbandoned ? ABANDONED : null)
    // A large request that has not begun must wait again, or many could begin at once.
    this.#portionKeys = Math.min(this.#portionKeys, PORTION_KEYS)
  }

  /** A growing pipeline takes its backlog along, so that it does not slow the smaller classes. */
  #hold(keys: number, sizeClass: SizeClass): void {
    this.#heldClass.removeBacklog(Math.min(this.#heldKeys, PORTION_KEYS))
    sizeClass.addBacklog(Math.min(keys, PORTION_KEYS))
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
