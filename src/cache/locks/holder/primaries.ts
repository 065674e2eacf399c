/** Primaries: what this member knows about the members whose keys it locks, itself included. */
import type { RecoveryRequest, RecoveryResponse } from '../../../generated/peer.ts'
import { coalesced } from '../../../lib/clock.ts'
import { randomBelow } from '../../../lib/random.ts'
import type { Context } from '../../context.ts'
import { FORGET_MS, LOCK_MS, SILENT_PRIMARY_MS } from '../../options.ts'
import { RECORD } from '../../remote/lock-calls.ts'
import type { OwnCalls } from '../own-calls.ts'

/** Returns the name of the slot's primary, or `null` if it is unknown or gone. */
export function primaryOf({ ownership, name }: Context, slot: number): string | null {
  // `route` returns `null` for a slot that is locked on this member, so check `isPrimary` first.
  const route = ownership.isPrimary(slot) ? 'here' : ownership.route(slot)
  return route === 'here' ? name() : route
}

export class Primaries {
  readonly calls: OwnCalls
  /** This member's holders of locks, by ID. */
  readonly holders = new Map<string, { recover(request: RecoveryRequest): RecoveryResponse }>()
  /** The members that have not answered their last call. */
  readonly silent = new Set<string>()
  readonly #context: Context
  /** By member name: when the member last answered as one that `recovers`, by `Clock.now`. */
  readonly #answeredMs = new Map<string, number>()
  /** By witness: the IDs of the records that it may forget. */
  readonly #finished = new Map<string, string[]>()
  readonly #forgetLater: () => void
  /**
   * Starts at the current time, so that a restarted member reuses no ID of its previous process.
   */
  #lastNumber: number

  constructor(context: Context, calls: OwnCalls) {
    this.#context = context
    this.calls = calls
    this.#lastNumber = context.hybrid.physicalMs() * 1000
    this.#forgetLater = coalesced(context.clock, FORGET_MS, () => this.forgetNow())
  }

  /** Returns an ID for locks that no other request of any member has. */
  newLockId(): string {
    return `${this.#context.name()} ${(++this.#lastNumber).toString(36)}`
  }

  /** Records a call without a response. */
  missed(name: string): void {
    this.#answeredMs.delete(name)
    this.silent.add(name)
  }

  /** Records a response. */
  heard(name: string, recovers: boolean): void {
    this.silent.delete(name)
    if (recovers) this.#answeredMs.set(name, this.#context.clock.cachedNow())
    else this.#answeredMs.delete(name)
  }

  /** Whether another member has answered a moment ago, so that it is unlikely to have failed. */
  hasJustAnswered(name: string): boolean {
    return this.#context.clock.cachedNow() - this.#lastAnswerMs(name) < SILENT_PRIMARY_MS
  }

  /** Returns the other member that is least likely to have failed, if there is one. */
  anyWitness(): string | undefined {
    const { calls, ownership, random } = this.#context
    const reached = ownership.otherMembers().filter((name) => calls.reaches(name))
    const [latest] = reached.toSorted((a, b) => this.#lastAnswerMs(b) - this.#lastAnswerMs(a))
    return latest === undefined || this.#answeredMs.has(latest) ? latest : reached[randomBelow(random, reached.length)]
  }

  /** Lets a witness forget a record, with the next record that it gets, or a little later. */
  forget(witness: string, id: string): void {
    this.#finished.getOrInsertComputed(witness, () => []).push(id)
    this.#forgetLater()
  }

  takeFinished(witness: string): string[] {
    const ids = this.#finished.get(witness) ?? []
    this.#finished.delete(witness)
    return ids
  }

  forgetNow(): void {
    for (const witness of [...this.#finished.keys()]) {
      const record = { id: '', calls: [], decides: false, finished: this.takeFinished(witness) }
      this.calls.call(witness, RECORD, record, LOCK_MS, () => {})
    }
  }

  /** Answers a member that recovers, for all holders. */
  recover(request: RecoveryRequest): RecoveryResponse {
    const asked = request.id === '' ? [...this.holders.values()] : [this.holders.get(request.id)]
    const answers = asked.flatMap((holder) => holder?.recover(request) ?? [])
    return { isPending: answers.some(({ isPending }) => isPending), calls: answers.flatMap(({ calls }) => calls) }
  }

  #lastAnswerMs(name: string): number {
    return this.#answeredMs.get(name) ?? -Number.MAX_SAFE_INTEGER
  }
}
