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
 * A flush or the loss of a slot leaves no record of which keys it removed. It would therefore
 * explain every absent key, even one that was never written, so it is reported as the reason only
 * for this long.
 */
const BULK_REASON_MS = 60 * 60_000

/**
 * Returns when and why a key was removed. `lostMs` is when the key's slot was lost in a failover,
 * or 0. `lostMs` and the result are on the scale of version timestamps, which runs `leadMs` ahead
 * of the physical time `physicalMs`. O(1).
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
  // Call `peek` before searching `removed`. If an invalidation rule covers the entry, `peek`
  // removes the entry, and only then is that removal recorded in `removed`.
  if (store.peek(key, 0, key.length, found)) {
    if (found.tombstone) return { reason: 'deleted', ms: found.ms }
    // An entry with an invalidated tag stays only until the next sweep. This one is still here, so
    // the current time is close enough to the time of the invalidation.
    if (found.isTagInvalidated) return { reason: 'invalidated', ms: nowMs }
    if (found.isExpired(physicalMs)) return { reason: 'expired', ms: found.expiresAtMs + leadMs }
  }
  const recorded = removed.find(key)
  const flushedMs = Math.max(0, store.rules.databaseMs(databaseOf(key, 0)))
  const ruleMs = store.rules.latestMs(key, 0, key.length)
  // Invalidating a prefix can remove more keys than the table `removed` can hold, so this key's
  // record may have been overwritten. The invalidation rule is then the best explanation.
  const mayBeForgotten = recorded.reason === null && ruleMs > flushedMs && ruleMs < recorded.ms + PRECISION_MS
  const single: Removal = mayBeForgotten ? { reason: 'invalidated', ms: ruleMs } : recorded
  const bulk: Removal = lostMs > flushedMs ? { reason: 'lost', ms: lostMs } : { reason: 'flushed', ms: flushedMs }
  if (bulk.ms < single.ms || laterRemoval(single, bulk) === single) return single
  return nowMs - bulk.ms < BULK_REASON_MS ? bulk : { reason: null, ms: bulk.ms }
}
