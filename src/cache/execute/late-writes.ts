/**
 * Late writes: writes that are executed more than `LATE_MS` after their receipt.
 *
 * The client of a late write may have given it up and written the key again. So the version of a
 * write is at most `LATE_MS` later than its receipt, however long the write had to wait. If the key
 * has a newer version, the late write is superseded:
 *
 * - A plain SET or DELETE succeeds without effect, as if executed just before the newer write.
 * - An increment or an append is executed if the key has a value, because it undoes nothing.
 * - Any other write fails with `TRY_AGAIN`, because the state that it was meant for is gone.
 */
import { Entry } from '../../model/entry.ts'
import { type HybridClock, MAX_LEAD_MS } from '../../model/hybrid-clock.ts'
import type { Store } from '../../store/index.ts'
import { Condition, FLUSH_MARGIN_MS, Flag, isIdempotent, LATE_MS, type Operation, operationRow } from '../operation.ts'

type Entries = Pick<Store, 'peek' | 'rules'>

export class LateWrites {
  readonly #store: Entries
  readonly #hybrid: HybridClock
  readonly #found = new Entry()

  constructor(store: Entries, hybrid: HybridClock) {
    this.#store = store
    this.#hybrid = hybrid
  }

  /** The time for the version of a late write, in ms since 1970. 0 if the operation is not late. */
  versionMsOf({ receivedMs, condition }: Operation): number {
    if (receivedMs === 0 || condition === Condition.IfLease) return 0
    const versionMs = this.#hybrid.physicalAt(receivedMs) + LATE_MS
    return versionMs < this.#hybrid.physicalMs() ? versionMs : 0
  }

  /** Whether the operation is a late write and its key has a newer version. O(1). */
  isSuperseded(operation: Operation, versionMs: number = this.versionMsOf(operation)): boolean {
    if (versionMs === 0) return false
    const { code, key, keyStart, keyEnd, value, valueStart, valueEnd } = operation
    const row = operationRow(code)
    if (row?.writes !== true) return false
    if (this.#isNewer(key, keyStart, keyEnd, versionMs, row.adds)) return true
    return row.twoKeys && this.#isNewer(value, valueStart, valueEnd, versionMs, false)
  }

  /** Whether an invalidation rule with the time `ruleMs` came after a late write. */
  precedesRule(versionMs: number, ruleMs: number): boolean {
    return versionMs !== 0 && ruleMs > versionMs + this.#hybrid.skewMs + FLUSH_MARGIN_MS
  }

  #isNewer(key: Buffer, start: number, end: number, versionMs: number, adds: boolean): boolean {
    const found = this.#found
    const nowMs = this.#hybrid.physicalMs()
    const isInvalidated = this.precedesRule(versionMs, this.#store.rules.latestMs(key, start, end))
    if (!this.#store.peek(key, start, end, found)) return isInvalidated
    if (adds && !found.tombstone && !found.isExpired(nowMs)) return false
    // After all clocks were set back, versions are ahead of them for a while.
    return isInvalidated || (found.ms > versionMs + this.#hybrid.skewMs && found.ms <= nowMs + MAX_LEAD_MS)
  }
}

/** Whether a superseded write succeeds without effect. Otherwise it fails. */
export function succeedsIfSuperseded(operation: Operation): boolean {
  return isIdempotent(operation) && (operation.flags & Flag.MaybeLater) === 0
}
