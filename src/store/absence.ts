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
 * A flush and a lost slot leave no record of single keys. They explain every absent key, also one
 * that was never written, so they are given as the reason only for this long.
 */
const BULK_REASON_MS = 60 * 60_000

/**
 * Returns when and why a key was removed. `lostMs` is when the key's slot was lost in a failover,
 * or 0. `lostMs` and the result are in stamp time, which is `leadMs` ahead of `physicalMs`. O(1).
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
  // Call `peek` before reading `removed`: it removes an invalidated entry and records it there.
  if (store.peek(key, 0, key.length, found)) {
    if (found.tombstone) return { reason: 'deleted', ms: found.ms }
    // The next sweep removes such an entry, so its tag was invalidated just now.
    if (found.isTagInvalidated) return { reason: 'invalidated', ms: nowMs }
    if (found.isExpired(physicalMs)) return { reason: 'expired', ms: found.expiresAtMs + leadMs }
  }
  const recorded = removed.find(key)
  const flushedMs = Math.max(0, store.rules.databaseMs(databaseOf(key, 0)))
  const ruleMs = store.rules.latestMs(key, 0, key.length)
  // An invalidated prefix can cover more keys than `removed` can hold, so the key's record may be
  // gone. The rule is then the best explanation.
  const mayBeForgotten = recorded.reason === null && ruleMs > flushedMs && ruleMs < recorded.ms + PRECISION_MS
  const single: Removal = mayBeForgotten ? { reason: 'invalidated', ms: ruleMs } : recorded
  const bulk: Removal = lostMs > flushedMs ? { reason: 'lost', ms: lostMs } : { reason: 'flushed', ms: flushedMs }
  if (bulk.ms < single.ms || laterRemoval(single, bulk) === single) return single
  return nowMs - bulk.ms < BULK_REASON_MS ? bulk : { reason: null, ms: bulk.ms }
}
