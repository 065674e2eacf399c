/**
 * Copy choice: which copy of a slot takes over. Copies are never combined, so one of them becomes
 * the state of the slot, and all others are replaced. All functions are pure.
 *
 * 1. The latest history is preferred. An earlier history is preferred instead if it has a term of a
 *    higher rank and continued in parallel, like the majority's history during a partition.
 * 2. The copies of that history are current if they lag only a little behind the most advanced
 *    copy. Among these, complete copies come first, then those with a later position.
 * 3. If entries may be evicted, only current copies are used, because the others may have old
 *    values. Otherwise an outdated complete copy comes before a partial one.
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

export interface Choice {
  /** The copies that may take over, best first. */
  readonly offers: readonly Offer[]
  /**
   * Whether the chosen copies are up to date: they belong to the preferred history of the slot, and
   * lack at most its last few writes.
   */
  readonly isCurrent: boolean
}

/**
 * Chooses the copies that may take over a slot. `known` is the highest term that any member knows,
 * and `precedes` breaks the tie between members with equal copies.
 */
export function chooseCopies(
  offers: readonly Offer[],
  known: Term | null,
  evictsAnyKey: boolean,
  precedes: (a: string, b: string) => boolean,
): Choice {
  const current = currentOf(offers, known, precedes)
  if (evictsAnyKey || current[0]?.copy.isComplete === true) return { offers: current, isCurrent: true }
  const complete = offers.filter(({ copy }) => copy.isComplete)
  if (complete.length === 0) return { offers: current, isCurrent: true }
  return { offers: currentOf(complete, null, precedes), isCurrent: false }
}

/**
 * Whether the copy should replace the history of `term`. That is so if the copy's own term has a
 * higher rank, and the copy has writes that this history lacks.
 */
export function outranks(copy: Copy, term: Term): boolean {
  if (compareRanks(copy.term, term) <= 0 || sameHistory(copy.term, term)) return false
  // The copy has additional writes if its position is clearly after the point where the history of
  // `term` began. For a provisional history, that point is the position of the last complete copy
  // (`baseStampMs`). A copy whose own term is provisional is no substitute for that complete copy,
  // so it is compared with the time of the fork.
  const { baseStampMs, fork } = term.history
  return copy.position.ms > (copy.term.isProvisional ? fork.ms : baseStampMs) + CURRENT_MS
}

/** Whether the copy was kept up to date until about the stamp time `ms`. */
export function reaches({ isRestored, position }: Copy, ms: number): boolean {
  return position.ms >= ms - (isRestored ? CURRENT_ON_DISK_MS : CURRENT_MS)
}

function currentOf(offers: readonly Offer[], known: Term | null, precedes: (a: string, b: string) => boolean): Offer[] {
  let latest = known
  for (const { copy } of offers) if (latest === null || compareAges(copy.term, latest) > 0) latest = copy.term
  if (latest === null) return []
  let leading = latest
  for (const { copy } of offers.toSorted((a, b) => compareAges(b.copy.term, a.copy.term)))
    if (outranks(copy, leading)) leading = copy.term
  const ofHistory = offers.filter(({ copy }) => sameHistory(copy.term, leading))
  const furthestStampMs = Math.max(leading.ms, ...ofHistory.map(({ copy }) => copy.position.ms))
  return ofHistory
    .filter(({ copy }) => reaches(copy, furthestStampMs))
    .sort(
      (a, b) =>
        Number(b.copy.isComplete) - Number(a.copy.isComplete) ||
        compareStamps(b.copy.position, a.copy.position) ||
        (precedes(a.name, b.name) ? -1 : 1),
    )
}
