/**
 * Write basis: how far a write depends on what it has found under its key, and the creation stamp
 * that follows from that (`model/creation.ts`).
 */
import { baseMsOf, keepCreation } from '../../model/creation.ts'
import type { Entry } from '../../model/entry.ts'
import { MAX_COUNTER } from '../../model/version.ts'
import type { Store } from '../../store/index.ts'
import { Condition, Flag, Op, type Operation } from '../operation.ts'

/**
 * - `nothing`: a plain SET or DELETE. It creates its value.
 * - `check`: it replaces or deletes the whole value, because a condition holds or a script has read
 *   the key. It beats all changes of that value, and loses against a later creation.
 * - `value`: it changes the value or its expiry.
 */
type Basis = 'nothing' | 'check' | 'value'

/** The basis of the entry that an operation writes. */
export function basisOf({ code, condition, flags }: Operation, entry: Entry): Basis {
  const isTarget = (code === Op.Rename || code === Op.Copy) && !entry.tombstone
  if (code === Op.Set || code === Op.Delete || isTarget) {
    const isPlain = condition === Condition.Always || condition === Condition.IfLease
    return isPlain && (flags & Flag.AfterRead) === 0 ? 'nothing' : 'check'
  }
  return entry.tombstone && code !== Op.WriteCollection ? 'check' : 'value'
}

/** The keys on which the later writes of a script or a transaction may depend. */
export class KeysRead {
  /** As latin1. */
  #keys: Set<string> | null = null

  add({ key, keyStart, keyEnd }: Operation): void {
    this.#keys ??= new Set()
    this.#keys.add(key.toString('latin1', keyStart, keyEnd))
  }

  /** Sets `Flag.AfterRead` if the operation writes one of the keys. */
  mark(operation: Operation): void {
    const { code, key, keyStart, keyEnd } = operation
    if (code !== Op.Set && code !== Op.Delete) return
    if (this.#keys?.has(key.toString('latin1', keyStart, keyEnd))) operation.flags |= Flag.AfterRead
  }
}

/**
 * Sets the stamps of an entry that replaces `found`. The entry has its version. The
 * primary has all writes of the slot up to `completeMs`.
 */
export function deriveFromEntry(entry: Entry, basis: 'check' | 'value', found: Entry, completeMs: number): void {
  keepCreation(entry, found)
  if (completeMs < entry.ms) entry.baseMs = baseMsOf(found)
  if (basis === 'value') return
  if (entry.createdCounter === MAX_COUNTER) entry.createdMs++
  entry.createdCounter = (entry.createdCounter + 1) & MAX_COUNTER
}

/**
 * Sets the creation stamp of an entry that was written because its key had no value. The entry has
 * its version. `stored` is a tombstone or an expired entry. The primary has all writes of the slot
 * up to `completeMs`, and whatever another member has created since then must win.
 */
export function deriveFromAbsent(entry: Entry, stored: Entry | null, completeMs: number, rules: Store['rules']): void {
  if (completeMs >= entry.ms) return
  if (stored !== null) deriveFromEntry(entry, 'value', stored, completeMs)
  else if (completeMs === 0) {
    entry.createdMs = -entry.ms
    entry.createdCounter = entry.counter
  } else {
    // An invalidation rule would hide an entry that was created before it.
    const ms = Math.max(completeMs, rules.latestMs(entry.key, entry.keyStart, entry.keyEnd) + 1)
    if (ms < entry.ms) entry.createdMs = ms
    entry.createdCounter = 0
  }
}
