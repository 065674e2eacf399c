/**
 * Entry handle: the result of a lookup, for a later write to the same key. Only the store uses its
 * content, except for the stamp. It is valid until the store changes. The store then looks the key
 * up again.
 */
export class EntryHandle {
  /** The stamp of the existing entry, if it was requested. */
  ms = 0
  counter = 0
  /** Whether the entry is neither deleted nor expired. */
  live = false
  hash = 0
  address = 0
  revision = -1
}
