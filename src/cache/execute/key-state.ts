/** Key state: what an operation finds under its key, and whether that meets its condition. */
import { NO_BYTES } from '../../lib/bytes.ts'
import { Entry, NEVER } from '../../model/entry.ts'
import { EntryHandle } from '../../model/entry-handle.ts'
import type { Version } from '../../model/version.ts'
import { Condition, ExpiryMode, Flag, type Operation } from '../operation.ts'

/** The result of looking up a key. The object is reused, and valid until the store changes. */
export class KeyState {
  /** The stored entry, valid if `known` is true. Its bytes are in the memory of the store. */
  readonly found: Entry = new Entry()
  readonly handle: EntryHandle = new EntryHandle()
  slot = 0
  /** The time of the lookup, in ms since 1970. */
  nowMs = 0
  /** True if the store has an entry for the key, even a tombstone or an expired entry. */
  known = false
  /** True if the key has an entry that is neither deleted nor expired. */
  live = false

  /**
   * Sets the remaining fields of this lookup result, after the store has filled `found` and
   * `handle`.
   */
  set(slot: number, known: boolean, nowMs: number): this {
    this.slot = slot
    this.nowMs = nowMs
    this.known = known
    this.live = known && this.found.isLive(nowMs)
    return this
  }

  /** The stored entry, even if it is expired or a tombstone. `null` if the store has none. */
  get stored(): Entry | null {
    return this.known ? this.found : null
  }

  /** A view of the value, which is empty if the key is not live. */
  get value(): Buffer {
    return this.live ? this.found.valueBytes() : NO_BYTES
  }

  /** The expiry of the entry in ms since 1970. `NEVER` if the key has none or is not live. */
  get expiresAtMs(): number {
    return this.live ? this.found.expiresAtMs : NEVER
  }
}

/**
 * Whether the condition of an operation holds. `newExpiryMs` is the expiry that EXPIRE would set.
 * The argument `other` is a version that two conditions need and that the entry does not hold. For
 * `Condition.IfLease`, it is the token of the key's valid lease. For `Condition.IfUnchanged`, it is
 * the version that WATCH has assigned to a missing key.
 */
export function conditionHolds(
  operation: Operation,
  { found, live }: KeyState,
  newExpiryMs: number,
  other: Version | null,
): boolean {
  switch (operation.condition) {
    case Condition.Always:
      return true
    case Condition.IfAbsent:
      return !live
    case Condition.IfPresent:
      return live
    case Condition.IfVersion:
      return live && isVersion(found, operation)
    case Condition.UnlessVersion:
      return !live || !isVersion(found, operation)
    case Condition.IfEqual:
      return live && hasValue(found, operation)
    case Condition.IfLease:
      // The entry whose tags should be kept may be missing because one of them was invalidated.
      if (!live && (operation.flags & Flag.KeepTags) !== 0) return false
      return other !== null && isVersion(other, operation)
    case Condition.IfPersistent:
      return live && found.expiresAtMs === NEVER
    case Condition.IfVolatile:
      return live && found.expiresAtMs !== NEVER
    case Condition.IfLater:
      return live && lastingUntil(newExpiryMs) > lastingUntil(found.expiresAtMs)
    case Condition.IfEarlier:
      return live && lastingUntil(newExpiryMs) < lastingUntil(found.expiresAtMs)
    case Condition.IfVolatileAndEarlier:
      return live && found.expiresAtMs !== NEVER && lastingUntil(newExpiryMs) < found.expiresAtMs
    case Condition.IfUnchanged:
      return live ? isVersion(found, operation) : other !== null && isVersion(other, operation)
    default:
      return false
  }
}

/** The expiry after the operation, in ms since 1970. */
export function expiryOf({ expiry, expiryMs }: Operation, state: KeyState): number {
  if (expiry === ExpiryMode.None) return NEVER
  if (expiry === ExpiryMode.Keep) return state.expiresAtMs
  // The result is at least 1, because 0 stands for "never expires".
  return Math.max(1, Math.ceil(expiry === ExpiryMode.In ? state.nowMs + expiryMs : expiryMs))
}

function lastingUntil(expiresAtMs: number): number {
  return expiresAtMs === NEVER ? Number.POSITIVE_INFINITY : expiresAtMs
}

/**
 * Whether the stored value equals the first `comparedBytes` bytes of the operation's value.
 * `comparedBytes` is checked against the size of that value, because it may come from the network.
 */
function hasValue(found: Entry, { value, valueStart, valueEnd, comparedBytes }: Operation): boolean {
  const end = valueStart + comparedBytes
  return end <= valueEnd && value.compare(found.value, found.valueStart, found.valueEnd, valueStart, end) === 0
}

function isVersion(found: Version, { ms, counter, writer }: Operation): boolean {
  return found.ms === ms && found.counter === counter && found.writer === writer
}
