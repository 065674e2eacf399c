/**
 * Entry handle: caches the result of a lookup, so that a following write to the same key needs no
 * second lookup. Code outside the store may read only `ms`, `counter` and `live`. If the store has
 * changed between the lookup and the write, the store ignores the handle and looks the key up
 * again.
 */
export class EntryHandle {
  /**
   * The timestamp and counter of the version of the entry that was found. Only `Store.handleAt`
   * sets them.
   */
  ms = 0
  counter = 0
  /** Whether the entry is neither deleted nor expired. */
  live = false
  hash = 0
  address = 0
  revision = -1
}
