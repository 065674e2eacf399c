/** Removals: when and why a key was removed. `EXPLAIN` and the metric of misses report them. */

/**
 * The reasons why a key was removed. `conflict`: the key was written by a deposed primary, for
 * example on the losing side of a partition.
 */
export const REMOVAL_REASONS = ['evicted', 'expired', 'deleted', 'invalidated', 'flushed', 'lost', 'conflict'] as const
export type RemovalReason = (typeof REMOVAL_REASONS)[number]

/** The reasons for a miss. `unknown`: the key was never written, or its removal is forgotten. */
export const MISS_REASONS = [...REMOVAL_REASONS, 'unknown'] as const
export type MissReason = (typeof MISS_REASONS)[number]
export const NO_MISSES = Object.fromEntries(MISS_REASONS.map((reason) => [reason, 0])) as Readonly<
  Record<MissReason, number>
>

/** The last removal of a key. */
export interface Removal {
  /**
   * Why the key was removed. `null` means that no removal is known: the key has not been removed at
   * any time since `ms`.
   */
  readonly reason: RemovalReason | null
  /** The time of the removal in ms since 1970. It may be up to `PRECISION_MS` too early. */
  readonly ms: number
}

export const PRECISION_MS = 1000

/**
 * Chooses between two removals of a key, and returns the one that better explains why the key is
 * missing. Usually that is the later one. A flush or the loss of a slot does not prove that the key
 * existed, so it is chosen only if it is later by more than `PRECISION_MS`.
 */
export function laterRemoval(a: Removal, b: Removal): Removal {
  if ((a.reason === null) !== (b.reason === null)) return a.reason === null ? b : a
  return rankOf(b) > rankOf(a) ? b : a
}

function rankOf({ reason, ms }: Removal): number {
  return reason === 'flushed' || reason === 'lost' ? ms - PRECISION_MS : ms
}
