/**
 * Absence: why a key is not in the store of this member. The evidence is a tombstone or an expired
 * entry, the removed keys, the invalidation rules, and the loss of the key's slot.
 */

import { Entry } from '../model/entry.ts'
import { laterRemoval, PRECISION_MS, type Removal } from '../model/removal-reason.ts'
import { databaseOf } from '../model/stored-key.ts'
import type { RemovedKeys } from './removed-keys.ts'
import type { Store } from './store.ts'

/**
 * A flush and a lost slot leave no record of single keys. They explain every absent key, also one
 * that was never written, so they count as its reason only for this time.
 */
const BULK_REASON_MS = 60 * 60_000

/**
 * `lostMs` is when the slot of the key was lost in a failover, or 0. It is in stamp time, like the
 * result. `leadMs` is how far that is ahead of `physicalMs`. O(1).
 */
export function absenceOf(
  store: Store,
  removed: RemovedKeys,
  key: Buffer,
  lostMs: number,
  physicalMs: number,
  leadMs: number = 0,
): Removal {
  const nowMs = physicalMs + leadMs
  const found = new Entry()
  // An invalidated entry moves to the removed keys during this call.
  if (store.peek(key, 0, key.length, found)) {
    if (found.tombstone) return { reason: 'deleted', ms: found.ms }
    // The next sweep removes such an entry, so its tag was invalidated just now.
    if (found.isTagInvalidated) return { reason: 'invalidated', ms: nowMs }
    if (found.isExpired(physicalMs)) return { reason: 'expired', ms: found.expiresAtMs + leadMs }
  }
  const recorded = removed.find(key)
  const flushedMs = Math.max(0, store.rules.databaseMs(databaseOf(key, 0)))
  const ruleMs = store.rules.latestMs(key, 0, key.length)
  // A prefix can have more keys than there are records.
  const mayBeForgotten = recorded.reason === null && ruleMs > flushedMs && ruleMs < recorded.ms + PRECISION_MS
  const single: Removal = mayBeForgotten ? { reason: 'invalidated', ms: ruleMs } : recorded
  const bulk: Removal = lostMs > flushedMs ? { reason: 'lost', ms: lostMs } : { reason: 'flushed', ms: flushedMs }
  if (bulk.ms < single.ms || laterRemoval(single, bulk) === single) return single
  return nowMs - bulk.ms < BULK_REASON_MS ? bulk : { reason: null, ms: bulk.ms }
}
