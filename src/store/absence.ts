/**
 * Absence: explains why a key is not in the store of this member. The evidence is a tombstone or an
 * expired entry, the table of removed keys, the invalidation rules, and the loss of the key's slot.
 */

import { Entry } from '../model/entry.ts'
import { laterRemoval, PRECISION_MS, type Removal } from '../model/removal-reason.ts'
import { databaseOf } from '../model/stored-key.ts'
import type { RemovedKeys } from './removed-keys.ts'
import type { Store } from './store.ts'

/**
 * How long a flush, or the loss of a slot in a failover, is reported as the reason why a key is
 * absent. The time is limited because neither event records which keys it removed. It would
 * otherwise be blamed forever for every absent key, even one that was never written.
 */
const BULK_REASON_MS = 60 * 60_000

/**
 * Returns when and why a key was removed. `lostMs` is the time at which the key's slot was lost in
 * a failover, or 0. The clock for version timestamps runs `leadMs` ahead of the physical time
 * `physicalMs`. Both `lostMs` and the result are times on that clock. O(1).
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
  // Look the key up in the store before searching the table of removed keys. If an invalidation
  // rule covers the entry, this lookup removes the entry, and only then does the table have a
  // record of it.
  if (store.peek(key, 0, key.length, found)) {
    if (found.tombstone) return { reason: 'deleted', ms: found.ms }
    // Report the current time as the time of the tag's invalidation. That is close enough, because
    // an entry with an invalidated tag stays in the store only until the next background sweep.
    if (found.isTagInvalidated) return { reason: 'invalidated', ms: nowMs }
    if (found.isExpired(physicalMs)) return { reason: 'expired', ms: found.expiresAtMs + leadMs }
  }
  const recorded = removed.find(key)
  const flushedMs = Math.max(0, store.rules.databaseMs(databaseOf(key, 0)))
  const ruleMs = store.rules.latestMs(key, 0, key.length)
  // Invalidating a prefix can remove more keys than the table of removed keys can hold, so this
  // key's record may have been overwritten. In that case, report the invalidation rule that matches
  // the key as the reason.
  const mayBeForgotten = recorded.reason === null && ruleMs > flushedMs && ruleMs < recorded.ms + PRECISION_MS
  const single: Removal = mayBeForgotten ? { reason: 'invalidated', ms: ruleMs } : recorded
  const bulk: Removal = lostMs > flushedMs ? { reason: 'lost', ms: lostMs } : { reason: 'flushed', ms: flushedMs }
  if (bulk.ms < single.ms || laterRemoval(single, bulk) === single) return single
  return nowMs - bulk.ms < BULK_REASON_MS ? bulk : { reason: null, ms: bulk.ms }
}
