/** The tombstone that takes the place of an entry without a request of a client. */
import { keepCreation } from '../../model/creation.ts'
import { type Entry, NEVER, ValueKind } from '../../model/entry.ts'

/**
 * It beats exactly the entries that `entry` beats, and loses against `entry` itself: it has the
 * same stamps, and no writer.
 */
export function tombstoneOf(entry: Entry): Entry {
  const tombstone = entry.copy(false)
  keepCreation(tombstone, entry)
  tombstone.tombstone = true
  tombstone.kind = ValueKind.String
  tombstone.expiresAtMs = NEVER
  tombstone.setVersion(entry.ms, entry.counter, '')
  return tombstone
}
