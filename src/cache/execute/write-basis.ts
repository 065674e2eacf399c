/**
 * Write basis: how far a write depends on what it has found under its key, and the creation stamp
 * that follows from that (`model/creation.ts`).
 */
import { baseCounterOf, baseMsOf, keepCreation } from '../../model/creation.ts'
import { AT_VERSION, type Entry } from '../../model/entry.ts'
import { MAX_COUNTER } from '../../model/version.ts'
import { Condition, Flag, Op, type Operation } from '../operation.ts'

/**
 * - `nothing`: a plain SET or DELETE. It creates its value.
 * - `check`: it replaces or deletes the whole value, because a condition holds or a script has read
 *   the key. It beats all changes of that value, and loses against a later creation.
 * - `value`: it changes the value or its expiry.
 */
type Basis = 'nothing' | 'check' | 'value'

/** A primary that may lack writes of its slot. */
export interface Behind {
  readonly isInMinority: boolean
  /** When its term began, in ms since 1970. 0 if that is unknown. */
  readonly termMs: number
}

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
 * Sets the creation stamp and the base of an entry that has its version. `stored` is what it
 * replaces, live or not. `behind` is `null` if the primary has all writes of the slot.
 */
export function setCreation(
  entry: Entry,
  basis: Basis,
  stored: Entry | null,
  nowMs: number,
  behind: Behind | null,
): void {
  entry.createdMs = entry.baseMs = AT_VERSION
  if (basis === 'nothing') return
  const isLive = stored?.isLive(nowMs) === true
  if (!isLive && behind === null) {
    // Changes usually follow. The first one would have to move the entry to add the stamp.
    if (basis === 'value') keepCreation(entry, entry)
    return
  }
  if (stored === null) {
    entry.createdMs = -entry.ms
    entry.createdCounter = entry.counter
    return
  }
  keepCreation(entry, stored)
  if (behind !== null) setBase(entry, stored, behind)
  if (basis === 'value' || !isLive) return
  if (entry.createdCounter === MAX_COUNTER) entry.createdMs++
  entry.createdCounter = (entry.createdCounter + 1) & MAX_COUNTER
}

/**
 * A primary notices only after a second that it is cut off. Its successor must win against the
 * changes of that second, so the first change under a new term advances the base by a millisecond.
 */
function setBase(entry: Entry, stored: Entry, { isInMinority, termMs }: Behind): void {
  const counter = baseCounterOf(stored) + (isInMinority ? 0 : 1)
  const isNextMs = counter > MAX_COUNTER || (!isInMinority && stored.ms < Math.min(termMs, entry.ms))
  entry.baseMs = baseMsOf(stored) + (isNextMs ? 1 : 0)
  entry.baseCounter = isNextMs ? 0 : counter
}
