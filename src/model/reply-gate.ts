/**
 * Reply gate: the reply to a write leaves only after the kernel has the write, in the log and in
 * the streams to the replicas. A stream counts only the bytes for which the replica's kernel has
 * room, because a kill drops the others (`transport/send-window.ts`). Nothing here waits for an
 * acknowledgement or a sync. This is the "output commit" of rollback recovery.
 *
 * The log and each stream have an `Outlet`. Replies wait in rounds: a round flushes all outlets,
 * and ends when they have passed on what they had at its start. Later replies collect for the next
 * round, so that a busy member sends few messages.
 *
 * An outlet that stalls uses up its credit of time. It is then late, and holds no reply until it
 * keeps up again. So a frozen replica pauses replies once, and a slow one does not set their pace.
 *
 * The callers decide which replies pass the gate. Those of reads do not.
 */
import { type Clock, coalesced } from '../lib/clock.ts'

/** The longest time for which a stalled outlet holds replies, in addition to its `graceMs`. */
const STALL_CREDIT_MS = 180
/** Used credit returns at this share of the time. Higher: a slow outlet delays more replies. */
const CREDIT_SHARE = 1 / 10
/** When a round is checked for stalls. Most rounds end before that. Lower: more wake-ups. */
const FIRST_CHECK_MS = 10
const CHECK_MS = 1
/**
 * An outlet has stalled only after this many checks without progress. A healthy stream needs two
 * turns of the event loop, however long they take.
 */
const IDLE_CHECKS = 3

/** The way of writes to one file or socket. Its positions are counts of writes. */
export class Outlet {
  /** The owner raises this for each write. */
  written = 0
  /** Starts to pass on the collected writes. It may call `passed` before it returns. */
  readonly flush: () => void
  readonly #graceMs: number
  #passed = 0
  #awaited = 0
  #onPassed: () => void = () => {}
  #isLate = false
  #creditMs = STALL_CREDIT_MS
  /** When the credit was last used, by `Clock.now`. */
  #chargedMs = Number.NEGATIVE_INFINITY
  /** The checks since the last progress, and the time of the first one. */
  #idleChecks = 0
  #idleSinceMs = 0

  /** A wait of up to `graceMs` is no stall. */
  constructor(graceMs: number, flush: () => void) {
    this.#graceMs = graceMs
    this.flush = flush
  }

  /** Whether a reply would have to wait for this outlet. */
  get isBehind(): boolean {
    return this.#passed < this.written && !this.#isLate
  }

  /** Whether the current round waits for this outlet. */
  get isAwaited(): boolean {
    return this.#passed < this.#awaited && !this.#isLate
  }

  /**
   * Records that the kernel has the writes up to `position`. `keepsUp` ends the state of being
   * late. Replies may be sent during this call, and further writes may begin.
   */
  passed(position: number, keepsUp: boolean): void {
    const { isAwaited } = this
    this.#passed = Math.max(this.#passed, position)
    this.#idleChecks = 0
    if (keepsUp) this.#isLate = false
    if (isAwaited && !this.isAwaited) this.#onPassed()
  }

  /** Makes the outlet late, because its file or socket has failed. */
  giveUp(): void {
    this.#isLate = true
    this.#awaited = 0
  }

  /** For the gate: calls `onPassed` when the kernel has the writes so far. */
  await(onPassed: () => void): void {
    this.#awaited = this.written
    this.#onPassed = onPassed
    this.#idleChecks = 0
  }

  /** For the gate: charges the time of a stall to the credit. */
  check(nowMs: number): void {
    if (this.#idleChecks++ === 0) this.#idleSinceMs = nowMs
    const stalledSinceMs = Math.max(this.#idleSinceMs + this.#graceMs, this.#chargedMs)
    if (this.#idleChecks < IDLE_CHECKS || nowMs <= stalledSinceMs) return
    const returnedMs = (stalledSinceMs - this.#chargedMs) * CREDIT_SHARE
    this.#creditMs = Math.max(0, Math.min(STALL_CREDIT_MS, this.#creditMs + returnedMs) - (nowMs - stalledSinceMs))
    this.#chargedMs = nowMs
    if (this.#creditMs === 0) this.giveUp()
  }
}

interface LoggedStore {
  readonly log: { readonly outlet: Outlet } | null
}

export class ReplyGate {
  readonly #clock: Clock
  readonly #store: LoggedStore
  readonly #streams: () => readonly Outlet[]
  readonly #beginSoon: () => void
  readonly #checkLater: () => void
  readonly #checkAgain: () => void
  /** The replies of the current round, and the outlets that it has flushed. */
  #round: (() => void)[] = []
  #flushed: readonly Outlet[] = []
  #next: (() => void)[] = []

  constructor(clock: Clock, store: LoggedStore, streams: () => readonly Outlet[] = () => []) {
    this.#clock = clock
    this.#store = store
    this.#streams = streams
    this.#beginSoon = coalesced(clock, 'soon', () => this.#begin())
    this.#checkLater = coalesced(clock, FIRST_CHECK_MS, () => this.#check())
    this.#checkAgain = coalesced(clock, CHECK_MS, () => this.#check())
  }

  /** Whether `after` would call back at once. O(members). */
  get isOpen(): boolean {
    if (this.#next.length > 0 || this.#round.length > 0) return false
    return this.#store.log?.outlet.isBehind !== true && !this.#streams().some(isBehind)
  }

  /** Calls `send`, which must not throw, in order, once the kernel has all writes so far. */
  after(send: () => void): void {
    if (this.isOpen) send()
    else if (this.#next.push(send) === 1 && this.#round.length === 0) this.#beginSoon()
  }

  /** Wraps a function that sends a message, so that it waits at the gate with a copy. */
  holding(send: (message: Buffer) => void): (message: Buffer) => void {
    return (message) => {
      const kept = this.isOpen ? message : Buffer.from(message)
      this.after(() => send(kept))
    }
  }

  #begin(): void {
    this.#round = this.#next
    this.#next = []
    const { log } = this.#store
    this.#flushed = (log === null ? this.#streams() : [log.outlet, ...this.#streams()]).filter(isBehind)
    // A flush may call back at once, and the round must not end before the other outlets count.
    for (const outlet of this.#flushed) outlet.await(this.#endIfPassed)
    for (const outlet of this.#flushed) outlet.flush()
    this.#endIfPassed()
    if (this.#round.length > 0) this.#checkLater()
  }

  readonly #endIfPassed = (): void => {
    if (this.#flushed.some(({ isAwaited }) => isAwaited)) return
    this.#flushed = []
    for (const send of this.#round) send()
    this.#round = []
    if (this.#next.length > 0) this.#beginSoon()
  }

  #check(): void {
    if (this.#round.length === 0) return
    const nowMs = this.#clock.now()
    for (const outlet of this.#flushed) if (outlet.isAwaited) outlet.check(nowMs)
    this.#endIfPassed()
    if (this.#round.length > 0) this.#checkAgain()
  }
}

function isBehind(outlet: Outlet): boolean {
  return outlet.isBehind
}
