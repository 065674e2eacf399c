/**
 * Copy choice: decides which copies of a slot a cache may use in a failover. Copies are never
 * combined, so one of them becomes the state of the slot, and all others are replaced. A cache
 * prefers a miss to an old value, so it uses only current copies. All functions are pure. A store
 * follows `in-sync-rule.ts` instead.
 *
 * 1. A history is the sequence of writes that began with one failover. Copies of the latest history
 *    are preferred. An earlier history is preferred instead if it has a term of a higher rank and
 *    kept receiving writes in parallel, as on the majority side of a partition.
 * 2. The copies of that history are current if they lag only a little behind the most advanced
 *    copy. A copy from a volume is not current if the copy of a running process is further.
 */
import { compareStamps } from '../../model/version.ts'
import { compareAges, compareRanks, sameHistory, type Term } from '../../placement/index.ts'
import type { Copy } from '../core/messages.ts'
import { CURRENT_MS, CURRENT_ON_DISK_MS } from '../options.ts'

/** A member's copy of the slot, as a candidate for the failover. */
export interface Offer {
  readonly name: string
  readonly copy: Copy
}

/** Returns the current copies of a slot. `known` is its highest term that any member knows. */
export function currentCopies(offers: readonly Offer[], known: Term | null): Offer[] {
  let latest = known
  for (const { copy } of offers) if (latest === null || compareAges(copy.term, latest) > 0) latest = copy.term
  if (latest === null) return []
  let leading = latest
  for (const { copy } of offers.toSorted((a, b) => compareAges(b.copy.term, a.copy.term)))
    if (outranks(copy, leading)) leading = copy.term
  const ofHistory = offers.filter(({ copy }) => sameHistory(copy.term, leading))
  const furthestStampMs = Math.max(leading.ms, ...ofHistory.map(({ copy }) => copy.position.ms))
  const isOvertaken = ({ isRestored, position }: Copy): boolean =>
    isRestored && ofHistory.some(({ copy }) => !copy.isRestored && compareStamps(copy.position, position) > 0)
  return ofHistory.filter(({ copy }) => reaches(copy, furthestStampMs) && !isOvertaken(copy))
}

/**
 * Whether the copy should replace the data of the primary that holds `term`. That is so if the
 * copy's own term has a higher rank, and the copy has writes from well after that primary's
 * history began.
 */
export function outranks(copy: Copy, term: Term): boolean {
  if (compareRanks(copy.term, term) <= 0 || sameHistory(copy.term, term)) return false
  return copy.position.ms > term.history.fork.ms + CURRENT_MS
}

/** Whether the copy received its primary's writes until about the timestamp `ms`. */
function reaches({ isRestored, position }: Copy, ms: number): boolean {
  return position.ms >= ms - (isRestored ? CURRENT_ON_DISK_MS : CURRENT_MS)
}
