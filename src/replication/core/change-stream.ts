/**
 * Change stream: reports the changes of all keys of the cluster to listeners of this member, for
 * example for clients that keep copies of values or wait for a key.
 *
 * The primary of a key reports each change once, without the value: to its own listeners at once,
 * and to the members that observe it in a frame of their replication streams. A member with
 * listeners observes all others. Its acknowledgements say so, and each message of a primary that
 * has read one says that the stream contains all changes. So nothing has to be repeated when a
 * member joins or a connection breaks.
 *
 * Changes can be missed if a stream has lost messages, if the owner of a slot has changed, or if a
 * primary has not confirmed its changes of the last `GAP_MS`. Listeners then get `reset`, once in
 * `GAP_MS` for as long as changes may be missing, and once after that.
 */
import { type Clock, coalesced } from '../../lib/clock.ts'
import { Entry } from '../../model/entry.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import { type ChangeListener, EventCode, keyEvent } from '../../model/key-event.ts'
import { DATABASES, databaseOf, PREFIX_BYTES } from '../../model/stored-key.ts'
import { GAP_MS, OBSERVE_LINGER_MS } from '../options.ts'
import { type PeerIdentity, sameProcess } from './peers.ts'
import type { SlotTable } from './slot-table.ts'

/** The stream to a member that observes this one. */
export interface ChangeObserver {
  /**
   * `null`: many keys have changed. The bytes of the entry are copied. For `EventCode.Invalidated`,
   * the key is a prefix.
   */
  writeChange(entry: Entry | null, event: number): void
}

interface Waiting {
  readonly listener: ChangeListener
  readonly ready: () => void
  readonly untilMs: number
}

export interface ChangeStreamParts {
  readonly self: () => PeerIdentity
  readonly clock: Clock
  readonly table: Pick<SlotTable, 'owners' | 'ownerVersion'>
  /** Until when this member has all changes of `owner`, in ms of the clock, or `-Infinity`. */
  readonly changesUntilMs: (owner: PeerIdentity) => number
  /** Sends the other members an acknowledgement soon. */
  readonly acknowledge: () => void
}

export class ChangeStream {
  /** Whether anybody wants to know of changes of this member. Checked for every write. */
  isObserved = false
  readonly #parts: ChangeStreamParts
  readonly #listeners = new Set<ChangeListener>()
  /** Listeners that begin when all changes arrive here. */
  #waiting: Waiting[] = []
  /** The streams to members that observe this one. */
  #observers: readonly ChangeObserver[] = []
  /** Since when this member observes the others, in ms of the clock. `null` if it does not. */
  #sinceMs: number | null = null
  #lastUsedMs = 0
  #isComplete = false
  #ownerVersion = 0
  #resetMs = Number.NEGATIVE_INFINITY
  readonly #resetSoon: () => void

  constructor(parts: ChangeStreamParts) {
    this.#parts = parts
    this.#resetSoon = coalesced(parts.clock, 'soon', () => {
      for (const listener of this.#listeners) listener.reset()
    })
  }

  /** Whether this member observes the others. */
  get observes(): boolean {
    return this.#sinceMs !== null
  }

  /**
   * Reports changes to `listener` from the call of `ready` on. This is during this call if this
   * member observes the others already or is the only one, and within `GAP_MS` otherwise. Returns a
   * function that ends the reports.
   */
  observe(listener: ChangeListener, ready: () => void): () => void {
    const nowMs = this.#parts.clock.now()
    if (!this.observes) {
      // Acknowledgements have whole milliseconds.
      this.#sinceMs = Math.floor(nowMs)
      this.#parts.acknowledge()
    }
    this.#waiting.push({ listener, ready, untilMs: nowMs + GAP_MS })
    this.tick(nowMs)
    return () => {
      this.#waiting = this.#waiting.filter((waiting) => waiting.listener !== listener)
      this.#listeners.delete(listener)
      this.#updateObserved()
    }
  }

  setObservers(observers: readonly ChangeObserver[]): void {
    this.#observers = observers
    this.#updateObserved()
  }

  /** A key of this member has changed. Call this only if `isObserved`. */
  report(entry: Entry, event: number): void {
    for (const observer of this.#observers) observer.writeChange(entry, event)
    if (this.#listeners.size > 0) this.#notify(entry.key, entry.keyStart, entry.keyEnd, event, entry.origin)
  }

  /**
   * Many keys of this member have disappeared. Each member reports this, because a client may have
   * read a key again before its primary had the rule.
   */
  reportInvalidation(rule: InvalidationRule): void {
    if (rule.scope === 'database') this.reportReset()
    else this.report(new Entry().setKey(rule.prefix), EventCode.Invalidated)
  }

  /** Any key of this member may have changed. */
  reportReset(): void {
    for (const observer of this.#observers) observer.writeChange(null, 0)
    this.reset()
  }

  /** A change of the key `buffer[start, end)` at another member. No key: any may have changed. */
  received(buffer: Buffer, start: number, end: number, event: number, origin: string): void {
    if (start === end) this.reset()
    else if (this.#listeners.size > 0) this.#notify(buffer, start, end, event, origin)
  }

  /** Changes may have been missed. Listeners hear of several resets in one turn once. */
  reset(): void {
    this.#resetMs = this.#parts.clock.now()
    if (this.#listeners.size > 0) this.#resetSoon()
  }

  tick(nowMs: number): void {
    if (!this.observes) return
    const wasComplete = this.#isComplete
    this.#isComplete = this.#hasAllChanges(nowMs)
    const { ownerVersion } = this.#parts.table
    const isOver = this.#isComplete && (!wasComplete || ownerVersion !== this.#ownerVersion)
    if (isOver || (!this.#isComplete && nowMs - this.#resetMs >= GAP_MS)) this.reset()
    this.#ownerVersion = ownerVersion
    this.#begin(nowMs)
    if (this.#listeners.size + this.#waiting.length > 0) this.#lastUsedMs = nowMs
    else if (nowMs - this.#lastUsedMs >= OBSERVE_LINGER_MS) {
      this.#sinceMs = null
      this.#isComplete = false
    }
  }

  /** Whether each member with slots has confirmed its changes of the last `GAP_MS`. */
  #hasAllChanges(nowMs: number): boolean {
    const { self, table, changesUntilMs } = this.#parts
    const fromMs = Math.max(this.#sinceMs ?? 0, nowMs - GAP_MS)
    return table
      .owners()
      .every((owner) => owner.slots.size === 0 || sameProcess(owner, self()) || changesUntilMs(owner) >= fromMs)
  }

  #begin(nowMs: number): void {
    if (this.#waiting.length === 0) return
    const isDue = ({ untilMs }: Waiting): boolean => this.#isComplete || nowMs >= untilMs
    const begun = this.#waiting.filter(isDue)
    this.#waiting = this.#waiting.filter((waiting) => !isDue(waiting))
    for (const { listener } of begun) this.#listeners.add(listener)
    this.#updateObserved()
    for (const { ready } of begun) ready()
  }

  #notify(buffer: Buffer, start: number, end: number, event: number, origin: string): void {
    const database = databaseOf(buffer, start)
    // Other numbers are for entries that no client sees.
    if (database >= DATABASES) return
    const key = buffer.toString('latin1', buffer[start] === 0 ? start + PREFIX_BYTES : start, end)
    if (event === EventCode.Invalidated) {
      for (const listener of this.#listeners) listener.invalidated(key, database)
      return
    }
    const known = keyEvent(event)
    for (const listener of this.#listeners) listener.changed(key, database, known, origin)
  }

  #updateObserved(): void {
    this.isObserved = this.#observers.length + this.#listeners.size > 0
  }
}
