/** Removals: when and why a key was removed. `EXPLAIN` and the metric of misses report them. */

/** `conflict`: the losing side of a partition, or a deposed primary, has written the key. */
export const REMOVAL_REASONS = ['evicted', 'expired', 'deleted', 'invalidated', 'flushed', 'lost', 'conflict'] as const
export type RemovalReason = (typeof REMOVAL_REASONS)[number]

/** `unknown`: the key was never written, or its removal is forgotten. */
export const MISS_REASONS = [...REMOVAL_REASONS, 'unknown'] as const
export type MissReason = (typeof MISS_REASONS)[number]
export const NO_MISSES = Object.fromEntries(MISS_REASONS.map((reason) => [reason, 0])) as Readonly<
  Record<MissReason, number>
>

/** The last removal of a key. */
export interface Removal {
  /** `null`: the key was not removed after `ms`. */
  readonly reason: RemovalReason | null
  /** In ms since 1970. Up to `PRECISION_MS` too early. */
  readonly ms: number
}

export const PRECISION_MS = 1000

/**
 * The better of two explanations: the later removal. A flush or a lost slot says nothing about one
 * key, so it must be clearly later than a record of that key.
 */
export function laterRemoval(a: Removal, b: Removal): Removal {
  if ((a.reason === null) !== (b.reason === null)) return a.reason === null ? b : a
  return rankOf(b) > rankOf(a) ? b : a
}

function rankOf({ reason, ms }: Removal): number {
  return reason === 'flushed' || reason === 'lost' ? ms - PRECISION_MS : ms
}
