/**
 * Miss projection: the recent misses of a store, and an estimate of its misses with more memory.
 */

/** The memory sizes for which misses are estimated, as multiples of the current size. */
export const MEMORY_FACTORS: readonly number[] = [1.5, 2, 4]

/**
 * The reads and misses of a recent time window. The counts have fractions, because older reads have
 * less weight.
 */
export interface MissProjection {
  readonly reads: number
  readonly misses: number
  /**
   * For each memory size in `MEMORY_FACTORS`, the number of misses that the store would have had
   * with that size. An element is `null` if the store has evicted entries lately, but not yet
   * enough for an estimate.
   */
  readonly projected: readonly (number | null)[]
  /** The length of the time window that the counts cover, in ms. */
  readonly forMs: number
}

/** A projection from which no advice follows. */
export const NO_PROJECTION: MissProjection = {
  reads: 0,
  misses: 0,
  projected: MEMORY_FACTORS.map(() => null),
  forMs: 0,
}
