/**
 * A quantile of measurements that were counted in buckets, interpolated within its bucket as
 * Prometheus does (`histogram_quantile`).
 */

/**
 * Returns the quantile `share`, from 0 to 1. `counts` has one number for each upper bound in
 * `bounds` and one for larger values. Returns `null` without measurements, and at most the largest
 * bound.
 */
export function quantileOf(share: number, counts: readonly number[], bounds: readonly number[]): number | null {
  const total = counts.reduce((sum, count) => sum + count, 0)
  if (total === 0) return null
  let left = share * total
  for (const [i, bound] of bounds.entries()) {
    const count = counts[i] ?? 0
    const lower = bounds[i - 1] ?? 0
    if (left <= count && count > 0) return lower + ((bound - lower) * left) / count
    left -= count
  }
  return bounds.at(-1) ?? null
}
