/**
 * Copy choice: which copy of a slot takes over. Copies are never combined, so one of them becomes
 * the state of the slot, and all others are replaced. All functions are pure.
 *
 * 1. The latest history leads, unless a copy with a term of a higher rank shows that its own
 *    history continued in parallel, as that of the majority does during a partition.
 * 2. The copies of that history are current if they are about as far as the furthest one. A
 *    complete copy comes first, then the further one.
 * 3. If entries may be evicted, no other copy is used: it may have old values. Otherwise an
 *    outdated complete copy comes before a partial one.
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
  /** Whether the chosen copies belong to the leading history, and lack at most its last moments. */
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

/** Whether the copy has writes that the history of `term` lacks, and its own term ranks higher. */
export function outranks(copy: Copy, term: Term): boolean {
  if (compareRanks(copy.term, term) <= 0 || sameHistory(copy.term, term)) return false
  // The base of a provisional history is its last complete copy. A copy with a provisional term
  // cannot replace that one, so it is compared with the fork instead.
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
