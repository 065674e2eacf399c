/**
 * Entry handle: caches the result of a lookup, so that a following write to the same key needs no
 * second lookup. Callers read only the stamp and `live`. If the store has changed between the
 * lookup and the write, the store ignores the handle and looks the key up again.
 */
export class EntryHandle {
  /** The stamp of the existing entry. Only `Store.handleAt` sets it. */
  ms = 0
  counter = 0
  /** Whether the entry is neither deleted nor expired. */
  live = false
  hash = 0
  address = 0
  revision = -1
}
