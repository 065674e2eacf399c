/**
 * Change stream: reports the changes of all keys of the cluster to listeners of this member, for
 * example for clients that keep copies of values or wait for a key.
 *
 * The primary of a key reports each change once, without the value. It tells its own listeners
 * directly, and other members through its replication streams to them. A member that has listeners
 * asks all primaries for their changes (it observes them), by setting a flag in its stream
 * acknowledgements. A primary that has seen the flag confirms in each message that the stream
 * contains all its changes. So no separate subscription has to be sent when a member joins or a
 * connection breaks.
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
   * Returns the time up to which this member has received all key changes from the given primary,
   * in monotonic ms. Returns `-Infinity` if that primary does not report its key changes to this
   * member.
   */
  readonly changesUntilMs: (owner: PeerIdentity) => number
  /**
   * Sends an acknowledgement to every primary that streams to this member. Each acknowledgement has
   * a flag that tells the primary whether this member wants its key changes.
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
   * Listeners that were just added. They are ready as soon as every primary has confirmed that it
   * reports its changes to this member, or after `GAP_MS` at the latest.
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
   * Adds a listener for the key changes of the whole cluster, and calls `ready` when the listener
   * gets all of them. That happens at once if this member is alone or already receives the other
   * members' changes, and otherwise within `GAP_MS`. Returns a function that removes the listener.
   */
  observe(listener: ChangeListener, ready: () => void): () => void {
    const nowMs = this.#parts.clock.now()
    if (!this.observes) {
      // The time is rounded down, because it is later compared with times that this member has sent
      // to the primaries and received back, and those travel as whole milliseconds.
      this.#sinceMs = Math.floor(nowMs)
      this.#parts.acknowledge()
    }
    this.#waiting.push({ listener, ready, untilMs: nowMs + GAP_MS })
    if (listener.beginsAtOnce) this.#listeners.add(listener)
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
   * Reports the change of a key to the local listeners, and to the other members that have asked
   * for this member's key changes. Call this only if `isObserved` is true.
   */
  report(entry: Entry, event: number): void {
    for (const observer of this.#observers) observer.writeChange(entry, event)
    if (this.#listeners.size > 0) this.#notify(entry.key, entry.keyStart, entry.keyEnd, event, entry.origin)
  }

  /**
   * Reports that a flush or a prefix invalidation has been applied on this member. The report goes
   * to the local listeners, and to the members that have asked for this member's key changes. Every
   * member sends its own report. With only one report for the cluster, a client could re-read a key
   * from a primary that has not applied the invalidation yet, and then keep the old value.
   */
  reportInvalidation(rule: InvalidationRule): void {
    if (rule.scope === 'database') this.reportReset()
    else this.report(new Entry().setKey(rule.prefix), EventCode.Invalidated)
  }

  /**
   * Reports that any key of this member may have changed. The report goes to the local listeners,
   * and to the members that have asked for this member's key changes.
   */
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

  /**
   * Tells the local listeners that they may have missed key changes. Several calls in one turn of
   * the event loop cause only one notification.
   */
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
    // Database numbers from `DATABASES` upwards hold internal entries, such as leases. Clients
    // cannot see these entries, so their changes are not reported.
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
