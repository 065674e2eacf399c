/**
 * A quantile of measurements that were counted in buckets, interpolated within its bucket as
 * Prometheus does (`histogram_quantile`).
 */

/**
 * Returns the quantile given by `share`, such as 0.99 for the 99th percentile. `counts` has one
 * count for each upper bound in `bounds`, and a last count for larger values. The result never
 * exceeds the largest bound. It is `null` if all counts are 0.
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
