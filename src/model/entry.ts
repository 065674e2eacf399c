/**
 * Entry: one key with its value, version and expiry. An entry does not own its bytes. The store or
 * a decoder fills it, and the caller reads it before the next call. Entry objects are reused, so
 * that requests allocate none.
 */
import { copyBytes, copyOf } from '../lib/bytes.ts'
import { garbage } from '../lib/garbage.ts'
import { Item } from './item.ts'
import type { EventBits } from './key-event.ts'
import { PREFIX_BYTES } from './stored-key.ts'

export { isCollection, ValueKind } from './item.ts'

/** `expiresAtMs` of an entry without expiry. */
export const NEVER = 0
/**
 * The special expiry time that marks an entry whose tag was invalidated. This time is long past, so
 * the entry counts as expired.
 */
const TAG_INVALIDATED = 1

export class Entry extends Item {
  /** The key was deleted. The value is empty. */
  tombstone = false
  /** Expiry in ms since 1970, or `NEVER` (0). */
  expiresAtMs: number = NEVER
  /**
   * The key event (such as `set` or `del`) that change listeners get for this write. This field is
   * neither stored nor encoded.
   */
  event: EventBits = 0
  /**
   * Identifies the client that made this write, but only if that client wants no notification of
   * its own changes. Otherwise empty. The store does not keep this field.
   */
  origin = ''

  /** An independent copy that owns its bytes, optionally without the value and its tags. */
  copy(withValue: boolean = true): Entry {
    if (withValue) garbage.report(this.bytes)
    const copy = this.#describe(new Entry()).setKey(copyOf(this.key, this.keyStart, this.keyEnd))
    return withValue ? copy.setValue(copyOf(this.value, this.valueStart, this.valueEnd)).copyTags(this) : copy
  }

  /** A new entry that refers to the same bytes. */
  view(): Entry {
    return this.#describe(new Entry())
      .setKey(this.key, this.keyStart, this.keyEnd)
      .setValue(this.value, this.valueStart, this.valueEnd)
      .setTags(this.tags, this.tagsStart, this.tagsLength)
  }

  /**
   * Copies the entry, without its tags, into `copy`. The bytes of key and value are copied to
   * `buffer`, which must be long enough. Allocates nothing.
   */
  copyTo(copy: Entry, buffer: Buffer): Entry {
    const keyBytes = this.keyEnd - this.keyStart
    copyBytes(this.key, this.keyStart, this.keyEnd, buffer, 0)
    copyBytes(this.value, this.valueStart, this.valueEnd, buffer, keyBytes)
    return this.#describe(copy)
      .setKey(buffer, 0, keyBytes)
      .setValue(buffer, keyBytes, this.bytes - this.tagsLength)
  }

  #describe(copy: Entry): Entry {
    copy.kind = this.kind
    copy.tombstone = this.tombstone
    copy.expiresAtMs = this.expiresAtMs
    copy.event = this.event
    copy.origin = this.origin
    return copy.setVersion(this.ms, this.counter, this.writer)
  }

  /** Removes the database prefix from the stored key, which leaves the key that clients see. */
  useClientKey(): void {
    if (this.key[this.keyStart] === 0) this.keyStart += PREFIX_BYTES
  }

  /** Whether the entry counts as expired because one of its tags was invalidated. */
  get isTagInvalidated(): boolean {
    return this.expiresAtMs === TAG_INVALIDATED
  }

  markTagInvalidated(): this {
    this.expiresAtMs = TAG_INVALIDATED
    return this
  }

  /** Whether the entry is neither deleted nor expired at `nowMs` (since 1970). */
  isLive(nowMs: number): boolean {
    return !this.tombstone && !this.isExpired(nowMs)
  }

  /** Whether `nowMs` (since 1970) has reached the expiry. */
  isExpired(nowMs: number): boolean {
    return this.expiresAtMs !== NEVER && this.expiresAtMs <= nowMs
  }
}

/** Returns the key of an entry as latin1, for use in a `Map`. */
export function nameOf({ key, keyStart, keyEnd }: Entry): string {
  return key.toString('latin1', keyStart, keyEnd)
}
