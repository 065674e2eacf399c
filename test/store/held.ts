/**
 * Entries of store tests as plain objects with strings, with their conversion from and to `Entry`.
 */
import type { Entry, ValueKind } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import type { Version } from '../../src/model/version.ts'

/** Keys and values are strings with one character for each byte. */
export interface Held extends Version {
  readonly key: string
  readonly value: string
  readonly kind: ValueKind
  readonly tombstone: boolean
  readonly expiresAtMs: number
}

export function latin1(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

export function slotOfKey(key: string): number {
  return slotOf(latin1(key))
}

/**
 * Sets all fields of `entry`. Key and value are in the middle of a larger buffer, as in a message.
 */
export function fill(entry: Entry, held: Held): Entry {
  const key = embedded(held.key)
  const value = embedded(held.value)
  entry.setKey(key.bytes, key.start, key.end).setValue(value.bytes, value.start, value.end)
  entry.setVersion(held.ms, held.counter, held.writer)
  entry.kind = held.kind
  entry.tombstone = held.tombstone
  entry.expiresAtMs = held.expiresAtMs
  return entry
}

/** Copies an entry. */
export function read(entry: Entry): Held {
  return {
    key: entry.keyBytes().toString('latin1'),
    value: entry.valueBytes().toString('latin1'),
    kind: entry.kind,
    tombstone: entry.tombstone,
    expiresAtMs: entry.expiresAtMs,
    ms: entry.ms,
    counter: entry.counter,
    writer: entry.writer,
  }
}

/** Puts the text into the middle of a larger buffer. */
export function embedded(text: string): { bytes: Buffer; start: number; end: number } {
  return { bytes: latin1(`<<${text}>`), start: 2, end: 2 + text.length }
}
