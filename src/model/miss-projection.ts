/** Miss projection: the recent misses of a store, and those with more memory. */

/** The sizes, as multiples of the present memory. */
export const MEMORY_FACTORS: readonly number[] = [1.5, 2, 4]

/** Counts of a recent window. They are not whole numbers, because older reads have less weight. */
export interface MissProjection {
  readonly reads: number
  readonly misses: number
  /** The misses for each of `MEMORY_FACTORS`. `null` while too few entries were evicted. */
  readonly projected: readonly (number | null)[]
  /** The length of the window. */
  readonly forMs: number
}
