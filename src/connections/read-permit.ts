/**
 * Read permit: decides which connection is read while memory for input is short.
 *
 * Paused connections wait in a queue. One connection holds the permit, and is read until its
 * request is done, so half-read requests cannot deadlock. The permit then passes to the connection
 * that has waited longest. A client that stalls loses the permit. Small requests with few keys
 * never wait.
 *
 * `client-memory.ts` counts the memory, and says when to pause and how much is free again.
 */
import { type Clock, coalesced } from '../lib/clock.ts'
import type { Ports } from './send-queues.ts'
import { READ_BYTES } from './shared-read-buffer.ts'

/** A request with few keys is never paused while it takes at most this fraction of the budget. */
const SMALL_INPUT_SHARE = 1 / 2048
/**
 * A connection loses the read permit if it sends less than `progressBytes` within `stalledChecks`
 * checks, or after `maxChecks` in any case. Fewer checks: one lost packet costs a connection the
 * permit, and half-read requests pile up. More: a client that hangs delays the others for longer.
 */
const PERMIT = { checkMs: 100, progressBytes: 64 * 1024, stalledChecks: 4, maxChecks: 100 } as const

/** The interface through which the input of a connection is slowed down. */
export interface InputFlow {
  readonly socket: Ports & { readonly bytesRead: number }
  /** Whether the client is waiting for this member to execute a request. */
  readonly isExecuting: boolean
  /** Whether the input is known to be a pipeline, or a request with many keys. */
  readonly hasManyKeys?: boolean
  /** Pauses or resumes reading from the connection. */
  holdInput(isHeld: boolean): void
}

/** The part of `ClientAccount` that the permit uses. */
interface Account {
  readonly inputBytes: number
  readonly flow: InputFlow
}

/** The time for which one connection holds the permit. */
interface Turn {
  readonly account: Account
  /** The socket's `bytesRead` when it got the permit, and when it last made progress. */
  readonly startBytes: number
  progressBytes: number
  /** The number of checks since that progress. */
  checks: number
  /** The number of checks since the connection got the permit. */
  age: number
}

export class ReadPermit {
  readonly #limits: { readonly totalBytes: number }
  /** The paused connections, in the order in which they were paused. */
  readonly #paused = new Set<Account>()
  #turn: Turn | null = null
  readonly #checkLater: () => void

  /** `totalBytes` is the memory budget of all clients. */
  constructor(limits: { readonly totalBytes: number }, clock: Clock) {
    this.#limits = limits
    this.#checkLater = coalesced(clock, PERMIT.checkMs, () => this.#check())
  }

  /** The connection that has the permit. If it is `null`, no connection is paused. */
  get holder(): Account | null {
    return this.#turn?.account ?? null
  }

  /** Stops reading from a connection, unless its input is small, or it has or gets the permit. */
  pause(account: Account): void {
    if (this.#hasSmallInput(account) || account === this.holder || this.#paused.has(account)) return
    this.#paused.add(account)
    account.flow.holdInput(true)
    if (this.#turn === null) this.#pass()
  }

  /** Call this when the input of a connection has shrunk. The permit may pass to the next one. */
  inputReleased(account: Account): void {
    const turn = this.#turn
    if (this.#hasSmallInput(account)) this.#resume(account)
    if (account === turn?.account && this.#isServed(turn)) this.#pass()
  }

  /** Resumes paused connections in order, and counts one read of each against `freeBytes`. */
  resumeWithin(freeBytes: number): void {
    let leftBytes = freeBytes
    for (const paused of this.#paused) {
      if (leftBytes < 0) break
      this.#resume(paused)
      leftBytes -= READ_BYTES
    }
  }

  #hasSmallInput({ inputBytes, flow }: Account): boolean {
    return inputBytes <= (flow.hasManyKeys ? 0 : this.#limits.totalBytes * SMALL_INPUT_SHARE)
  }

  #resume(account: Account): void {
    if (this.#paused.delete(account)) account.flow.holdInput(false)
  }

  /**
   * Whether the connection has completed a request since it got the permit. The input of a pipeline
   * may never be empty, but it holds much less than the client has sent.
   */
  #isServed({ account, startBytes }: Turn): boolean {
    return this.#hasSmallInput(account) || account.flow.socket.bytesRead - startBytes > 2 * account.inputBytes
  }

  #pass(): void {
    const [account] = this.#paused
    this.#turn = null
    if (account === undefined) return
    const { bytesRead } = account.flow.socket
    this.#turn = { account, startBytes: bytesRead, progressBytes: bytesRead, checks: 0, age: 0 }
    this.#resume(account)
    this.#checkLater()
  }

  /**
   * Counts checks instead of time, so that a pause of this process does not cost a connection its
   * permit.
   */
  #check(): void {
    const turn = this.#turn
    if (turn === null) return
    const { socket, isExecuting } = turn.account.flow
    if (socket.bytesRead - turn.progressBytes >= PERMIT.progressBytes) {
      turn.progressBytes = socket.bytesRead
      turn.checks = 0
    } else turn.checks++
    const isStalled = !isExecuting && turn.checks >= PERMIT.stalledChecks
    if (this.#isServed(turn) || isStalled || ++turn.age >= PERMIT.maxChecks) this.#pass()
    else this.#checkLater()
  }
}
