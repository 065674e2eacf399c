/** Primaries: how this member reaches the primaries whose slots it locks, itself included. */
import type { Context } from '../context.ts'
import { OLD_MEMBER_MS, SILENT_PRIMARY_MS } from '../options.ts'
import { type CallDone, MemberCalls } from '../remote/member-calls.ts'
import { PARTS, type PartsCall, type PartsResponse } from '../remote/part-calls.ts'
import type { PartRunner } from './part-runner.ts'

/** Returns the name of the slot's primary, or `null` if it is unknown or gone. */
export function primaryOf({ ownership, name }: Context, slot: number): string | null {
  // `route` returns `null` for a slot that is locked on this member, so check `isPrimary` first.
  const route = ownership.isPrimary(slot) ? 'here' : ownership.route(slot)
  return route === 'here' ? name() : route
}

export class Primaries {
  readonly #context: Context
  readonly #calls: MemberCalls
  readonly #runner: PartRunner
  /** By member name: when the member last answered a call, by `Clock.now`. */
  readonly #answeredMs = new Map<string, number>()
  /** By member name: when the member last did not know the call, by `Clock.now`. */
  readonly #unknownMs = new Map<string, number>()
  /**
   * Starts at the current time, so that a restarted member reuses no ID of its previous process.
   */
  #lastNumber: number

  constructor(context: Context, runner: PartRunner) {
    this.#context = context
    this.#calls = new MemberCalls(context.calls)
    this.#runner = runner
    this.#lastNumber = context.hybrid.physicalMs()
  }

  /** Returns an ID for locks that no other request of any member has. */
  newLockId(): string {
    return `${this.#context.name()} ${++this.#lastNumber}`
  }

  /** Whether the member runs a version that cannot execute parts under a lock. */
  lacksParts(name: string): boolean {
    return this.#unknownMs.size > 0 && this.#ageOf(this.#unknownMs.get(name)) < OLD_MEMBER_MS
  }

  /** Whether another member has answered a moment ago, so that it is unlikely to have failed. */
  hasJustAnswered(name: string): boolean {
    return this.#ageOf(this.#answeredMs.get(name)) < SILENT_PRIMARY_MS
  }

  /** Sends a call. `done` may be called synchronously. */
  call(name: string, call: PartsCall, timeoutMs: number, done: CallDone<PartsResponse>): void {
    const { clock } = this.#context
    if (name === this.#context.name()) {
      this.#runner.serve(name, call, (response) => done(null, response))
      return
    }
    this.#calls.call(name, PARTS, call, timeoutMs, (failure, response) => {
      if (failure === null) this.#answeredMs.set(name, clock.cachedNow())
      else if (failure === 'refused') this.#unknownMs.set(name, clock.cachedNow())
      done(failure, response)
    })
  }

  #ageOf(ms: number | undefined): number {
    return ms === undefined ? Number.POSITIVE_INFINITY : this.#context.clock.cachedNow() - ms
  }
}
