/**
 * KeyWriter: the last step of an operation that changes a key. It completes the new entry with its
 * version, tags and keyspace event, passes it to replication, and ends the key's stampede lease.
 * The caller has checked the operation's condition and computed the value.
 *
 * The replication stream contains the resulting entry or a deterministic delta, so replicas decide
 * nothing. The version of a write is above the versions of the replaced entry, of all earlier
 * writes of this member, and of the last flush.
 *
 * A value that was computed under a stampede lease counts as written when the lease was granted:
 * its version is derived from the lease's token. So a write or a deletion during the computation
 * wins, even if it arrives after the value.
 */

import type { CommandRunner } from '../../collections/index.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { Delta } from '../../model/delta.ts'
import { Entry, NEVER, ValueKind } from '../../model/entry.ts'
import type { EntryHandle } from '../../model/entry-handle.ts'
import { type HybridClock, raiseAbove } from '../../model/hybrid-clock.ts'
import { EVENT_NEW_KEY, EventCode } from '../../model/key-event.ts'
import { OWN_BUFFER_BYTES } from '../../model/own-buffer.ts'
import { setTagStamp } from '../../model/tags.ts'
import type { Store } from '../../store/index.ts'
import { Condition, ExpiryMode, Flag, Op, type Operation, type Outcome } from '../operation.ts'
import type { SlotOwnership } from '../ownership.ts'
import type { LeaseEntries } from '../stampede-leases.ts'
import type { KeyState } from './key-state.ts'
import type { OutcomeBuilder } from './outcome-builder.ts'

/**
 * The destination of the writes of operations: normally replication, and `LockedEntries` in a
 * cross-slot transaction.
 */
export type Writes = Pick<
  SlotOwnership,
  'write' | 'logWrite' | 'copiesHaveSpace' | 'hasReplicaOverLimit' | 'overflowsBacklog' | 'term'
>

type Rules = Pick<Store, 'rules' | 'tagRules' | 'mayHaveLeases'>

export class KeyWriter {
  /** The reused entry that is written. The caller sets its value before `write`. */
  readonly entry: Entry = new Entry()
  /** A reused delta, which the caller may fill and pass to `write`. */
  readonly delta: Delta = new Delta()
  readonly #store: Rules
  readonly #ownership: Writes
  readonly #hybrid: HybridClock
  readonly #name: () => string
  readonly #leases: LeaseEntries
  /** The source of the keyspace event for a write to a collection. */
  readonly #commands: Pick<CommandRunner, 'event'>
  readonly #outcome: OutcomeBuilder

  constructor(
    store: Rules,
    ownership: Writes,
    hybrid: HybridClock,
    name: () => string,
    leases: LeaseEntries,
    commands: Pick<CommandRunner, 'event'>,
    outcome: OutcomeBuilder,
  ) {
    this.#store = store
    this.#ownership = ownership
    this.#hybrid = hybrid
    this.#name = name
    this.#leases = leases
    this.#commands = commands
    this.#outcome = outcome
  }

  /**
   * Whether a large value must be refused because it would overflow a replica's backlog. This
   * applies to copied and computed values, whose size is known only during execution. A value that
   * a client has sent waits at the write gate before execution instead.
   */
  overflowsBacklog(slot: number, { valueStart, valueEnd }: Entry | Operation): boolean {
    return valueEnd - valueStart >= OWN_BUFFER_BYTES && this.#ownership.overflowsBacklog(slot, valueEnd - valueStart)
  }

  /**
   * Replaces a live entry with a tombstone. If the key has no live entry, no tombstone is written,
   * but a stampede lease on the key is still ended.
   */
  writeTombstone(
    operation: Operation,
    state: KeyState,
    old: Entry | null,
    event: EventCode = EventCode.Delete,
  ): Outcome {
    const result = this.#outcome.result
    result.length = 0
    if (!state.live) {
      if (this.#store.mayHaveLeases(state.slot)) this.#leases.end(operation.keyBytes(), state.slot)
      result.entry = old
      return result
    }
    const entry = this.entry
    entry.tombstone = true
    entry.tagsLength = 0
    entry.kind = ValueKind.String
    entry.expiresAtMs = NEVER
    entry.event = event
    entry.setKey(operation.key, operation.keyStart, operation.keyEnd).setValue(NO_BYTES)
    if (!this.put(operation, entry, state.stored, state.slot, state.handle)) return this.#outcome.fail('OUT_OF_MEMORY')
    result.written = true
    result.entry = old
    return result.versionOf(entry)
  }

  /** Writes the value in `entry` under the key of the operation. */
  write(
    operation: Operation,
    state: KeyState,
    kind: ValueKind,
    expiresAtMs: number,
    returned: Entry | null,
    delta?: Delta,
  ): Outcome {
    const entry = this.entry
    entry.tombstone = false
    entry.kind = kind
    entry.expiresAtMs = expiresAtMs
    entry.event =
      (operation.code === Op.WriteCollection ? this.#commands.event : eventOf(operation)) +
      (state.live ? 0 : EVENT_NEW_KEY)
    entry.setKey(operation.key, operation.keyStart, operation.keyEnd)
    const isSet = operation.code === Op.Set
    entry.tagsLength = 0
    if (isSet && operation.tagsLength > 0) this.stampTags(operation, entry.copyTags(operation))
    else if (state.live && state.found.tagsLength > 0 && (!isSet || (operation.flags & Flag.KeepTags) !== 0))
      entry.copyTags(state.found)
    if (!this.put(operation, entry, state.stored, state.slot, state.handle, delta))
      return this.#outcome.fail('OUT_OF_MEMORY')
    const result = this.#outcome.result
    result.written = true
    result.entry = returned
    result.length = entry.valueEnd - entry.valueStart
    return result.versionOf(entry)
  }

  /**
   * Sets the timestamp of an entry's tags. Invalidating a tag hides the entry only if the
   * invalidation has this or a later timestamp. A value that was computed under a stampede lease
   * gets the lease's timestamp, so that an invalidation during the computation hides the value too.
   */
  stampTags(operation: Operation, entry: Entry): void {
    if (operation.condition === Condition.IfLease) {
      setTagStamp(entry, operation)
      return
    }
    const stamp = { ms: this.#hybrid.stampMs(), counter: 0 }
    const rule = this.#store.tagRules.latest(entry)
    if (rule !== null) raiseAbove(stamp, rule)
    setTagStamp(entry, stamp)
  }

  /** Sets the version of the entry and stores it. Returns false if there is no memory. */
  put(
    operation: Operation,
    entry: Entry,
    replaced: Entry | null,
    slot: number,
    handle?: EntryHandle,
    delta?: Delta,
  ): boolean {
    const token = operation.condition === Condition.IfLease ? operation : null
    if (token !== null) this.#hybrid.stampAt(token.ms, entry, token, replaced)
    else this.#hybrid.stamp(entry, this.#store.rules.highest, replaced)
    entry.writer = this.#name()
    entry.origin = operation.origin
    if (this.#ownership.write(entry, slot, handle, delta) === 'full') return false
    if (this.#store.mayHaveLeases(slot)) this.#leases.end(entry.keyBytes(), slot)
    return true
  }
}

/** The keyspace event that observers get for a write that has stored a value. */
function eventOf({ code, expiry, event }: Operation): EventCode {
  switch (code) {
    case Op.Expire:
      return expiry === ExpiryMode.None ? EventCode.Persist : EventCode.Expire
    case Op.Increment:
      return EventCode.Increment
    case Op.IncrementFloat:
      return EventCode.IncrementFloat
    case Op.Append:
      return EventCode.Append
    case Op.SetRange:
      return EventCode.SetRange
    case Op.BitField:
      return EventCode.SetBits
    case Op.HyperLogLogAdd:
      return EventCode.HyperLogLogAdd
    default:
      if (event !== null) return event
      return expiry === ExpiryMode.In || expiry === ExpiryMode.At ? EventCode.SetWithExpiry : EventCode.Set
  }
}
