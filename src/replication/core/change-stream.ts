/**
 * Change stream: reports the changes of all keys of the cluster to listeners of this member, for
 * example for clients that keep copies of values or wait for a key.
 *
 * The primary of a key reports each change once, without the value: to its own listeners at once,
 * and to the members that observe it in a frame of their replication streams. A member with
 * listeners observes all others. Its acknowledgements say so, and a primary that has read such an
 * acknowledgement confirms in each message that the stream contains all changes. So no separate
 * subscription has to be sent when a member joins or a connection breaks.
 *
 * Changes can be missed if a stream has lost messages, if the owner of a slot has changed, or if a
 * primary has not confirmed its changes of the last `GAP_MS`. The listeners' `reset` is then called
 * every `GAP_MS` for as long as changes may be missing, and once more when the reports are complete
 * again.
 */
import { type Clock, coalesced } from '../../lib/clock.ts'
import { Entry } from '../../model/entry.ts'
import type { InvalidationRule } from '../../model/invalidation-rule.ts'
import { type ChangeListener, EventCode, keyEvent } from '../../model/key-event.ts'
import { DATABASES, databaseOf, PREFIX_BYTES } from '../../model/stored-key.ts'
import { GAP_MS, OBSERVE_LINGER_MS } from '../options.ts'
import { type PeerIdentity, sameProcess } from './peers.ts'
import type { SlotTable } from './slot-table.ts'

/** The stream to another member that has asked for this member's key changes. */
export interface ChangeObserver {
  /**
   * Sends the change of a key, and copies its bytes. A `null` entry means that any key may have
   * changed. For `EventCode.Invalidated`, the key is a prefix.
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
  /**
   * Returns the time up to which this member has received all key changes from the primary `owner`,
   * in monotonic ms. Returns `-Infinity` if that primary does not report its changes.
   */
  readonly changesUntilMs: (owner: PeerIdentity) => number
  /**
   * Sends an acknowledgement in every incoming stream, which tells the primaries whether this
   * member observes them.
   */
  readonly acknowledge: () => void
}

export class ChangeStream {
  /**
   * Whether a local listener or another member wants this member's key changes. Every write reads
   * this flag.
   */
  isObserved = false
  readonly #parts: ChangeStreamParts
  readonly #listeners = new Set<ChangeListener>()
  /**
   * Listeners that were just added and get no changes yet. They become active when all primaries
   * report their changes to this member, or after `GAP_MS` at the latest.
   */
  #waiting: Waiting[] = []
  /** The streams to the members that have asked for this member's key changes. */
  #observers: readonly ChangeObserver[] = []
  /**
   * Since when this member has been asking the other members for their key changes, in monotonic
   * ms. `null` while it does not ask.
   */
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

  /** Whether this member asks the other members to report their key changes. */
  get observes(): boolean {
    return this.#sinceMs !== null
  }

  /**
   * Adds a listener for key changes, and calls `ready` when the reports begin. They begin at once
   * if this member is alone or already observes the others, and within `GAP_MS` otherwise. Returns
   * a function that removes the listener.
   */
  observe(listener: ChangeListener, ready: () => void): () => void {
    const nowMs = this.#parts.clock.now()
    if (!this.observes) {
      // The time is rounded down, because it is compared with times that the primaries echo back in
      // whole milliseconds.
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

  /**
   * Reports a changed key of this member to all observers and listeners. Call this only if
   * `isObserved`.
   */
  report(entry: Entry, event: number): void {
    for (const observer of this.#observers) observer.writeChange(entry, event)
    if (this.#listeners.size > 0) this.#notify(entry.key, entry.keyStart, entry.keyEnd, event, entry.origin)
  }

  /**
   * Tells observers and listeners that an invalidation rule has hidden keys of this member. Every
   * member does so when it applies the rule. One report for the cluster would not be enough: a
   * client could read a key again from a primary that does not have the rule yet, and keep the old
   * value.
   */
  reportInvalidation(rule: InvalidationRule): void {
    if (rule.scope === 'database') this.reportReset()
    else this.report(new Entry().setKey(rule.prefix), EventCode.Invalidated)
  }

  /** Tells all observers and listeners that any key of this member may have changed. */
  reportReset(): void {
    for (const observer of this.#observers) observer.writeChange(null, 0)
    this.reset()
  }

  /**
   * Tells the listeners that another member has changed the key `buffer[start, end)`. An empty key
   * means that any key may have changed.
   */
  received(buffer: Buffer, start: number, end: number, event: number, origin: string): void {
    if (start === end) this.reset()
    else if (this.#listeners.size > 0) this.#notify(buffer, start, end, event, origin)
  }

  /** Tells the listeners that changes may have been missed, at most once in each turn. */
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

  /**
   * Whether every other member that owns slots has recently confirmed that it reports all its key
   * changes to this member. A confirmation is recent if it is at most `GAP_MS` old.
   */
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
    // Higher database numbers are for internal entries, such as leases, which no client sees.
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
