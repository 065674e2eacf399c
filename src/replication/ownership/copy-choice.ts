/**
 * Copy choice: decides which of the members' copies of a slot is used in a failover. Copies are
 * never combined, so one of them becomes the state of the slot, and all others are replaced. All
 * functions are pure.
 *
 * 1. A history is the sequence of writes that began with one failover. Copies of the latest history
 *    are preferred. An earlier history is preferred instead if it has a term of a higher rank and
 *    kept receiving writes in parallel, as on the majority side of a partition.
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
   * Whether the chosen copies are up to date. They then come from the line of primaries that wins
   * the slot, and lack at most its last few writes.
   */
  readonly isCurrent: boolean
}

/**
 * Chooses the copies of a slot that a failover may use. `known` is the highest term of the slot
 * that any member knows. If two members have equally good copies, the function `precedes` decides
 * which member comes first.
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
 * Whether the copy should replace the data of the primary that holds `term`. That is so if the
 * copy's own term has a higher rank, and the copy has writes that this primary lacks.
 */
export function outranks(copy: Copy, term: Term): boolean {
  if (compareRanks(copy.term, term) <= 0 || sameHistory(copy.term, term)) return false
  // The copy has writes that the primary of `term` lacks if the copy's position is clearly later
  // than the data that this primary's history started from. That starting point is normally
  // `baseStampMs`, which for a provisional term is the position of the last complete copy. If the
  // copy's own term is provisional too, the copy may be just as incomplete, so it must be later
  // than the fork itself.
  const { baseStampMs, fork } = term.history
  return copy.position.ms > (copy.term.isProvisional ? fork.ms : baseStampMs) + CURRENT_MS
}

/** Whether the copy received its primary's writes until about the timestamp `ms`. */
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
