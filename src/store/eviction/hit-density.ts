/**
 * Hit density: the hits that an entry is likely to get for each unit of time that it stays. This is
 * the idea of LHD (Beckmann, Chen and Cidon, "LHD: Improving Cache Hit Rate by Maximizing Hit
 * Density", NSDI 2018).
 *
 * Entries are grouped into cells by their number of reuses and by their age (idle time). There are
 * two age classes for each doubling of the age. The candidates for eviction are sampled at random,
 * so the number of samples in a cell shows how much memory the cell occupies. The hit density of a
 * cell is its hits divided by its samples. Until there are measurements, entries are evicted in LRU
 * order.
 *
 * Unlike in LHD, the size of an entry does not count. If it did, large collections would be evicted
 * first.
 */
import { AGE_EXPONENT, BURST_SHARE } from '../options.ts'

export const REUSE_BITS = 2
export const MAX_REUSES: number = 2 ** REUSE_BITS - 1
const AGES = 64
const CELLS = (MAX_REUSES + 1) * AGES
/** The eviction ranks are recomputed after this many evictions. */
const VICTIMS_PER_UPDATE = 256
/**
 * Added to every hit density. The eviction rank is divided by the density, and would otherwise be
 * infinite for a group of entries without hits.
 */
const MIN_DENSITY = 1e-4
/**
 * For each age class, the factor by which the eviction rank of its entries is multiplied. Older
 * entries have a higher factor, and are evicted sooner.
 */
const AGE_WEIGHTS = Float64Array.from({ length: AGES }, (_, step) => 2 ** ((AGE_EXPONENT * step) / 2))

/**
 * Statistics of hits by the age (idle time) and reuse count of entries. The methods take ages as
 * whole numbers below 2^30, in any fixed unit of time.
 */
export class HitDensity {
  readonly #hits = new Float64Array(CELLS)
  readonly #samples = new Float64Array(CELLS)
  readonly #ranks = Float64Array.from({ length: CELLS }, (_, cell) => AGE_WEIGHTS[cell % AGES] as number)
  /** The moving average of the idle times of the recently evicted entries. */
  #victimAge = 0
  #victims = 0

  /** Counts a hit on an entry, and returns the entry's new reuse count. */
  onHit(reuses: number, age: number): number {
    // Count hits only once eviction has begun. Hit density is the number of hits divided by the
    // number of entries sampled for eviction. Before the first eviction nothing is sampled, so hits
    // from that time would make the density too high.
    if (this.#victimAge > 0) (this.#hits[cellOf(reuses, age)] as number)++
    return reuses < MAX_REUSES && age >= BURST_SHARE * this.#victimAge ? reuses + 1 : reuses
  }

  onSample(reuses: number, age: number): void {
    ;(this.#samples[cellOf(reuses, age)] as number)++
  }

  /**
   * Counts an eviction, and recomputes the eviction ranks from time to time. `entries` is the
   * number of entries in the store. Each time that many have been evicted, the weight of older
   * statistics has halved.
   */
  onVictim(age: number, entries: number): void {
    this.#victimAge += (Math.max(1, age) - this.#victimAge) / 64
    if (++this.#victims < VICTIMS_PER_UPDATE) return
    this.#victims = 0
    const decay = 0.5 ** (VICTIMS_PER_UPDATE / entries)
    for (let cell = 0; cell < CELLS; cell++) {
      this.#ranks[cell] = (AGE_WEIGHTS[cell % AGES] as number) / (this.#bestDensityFrom(cell) + MIN_DENSITY)
      ;(this.#hits[cell] as number) *= decay
      ;(this.#samples[cell] as number) *= decay
    }
  }

  /** Returns the eviction rank of an entry, which is above 0. A higher rank is evicted sooner. */
  rank(reuses: number, age: number): number {
    return this.#ranks[cellOf(reuses, age)] as number
  }

  /**
   * Returns the best hit density that an entry in this cell (a class of age and reuse count) can
   * expect. For each later age, the density is averaged from the current age up to that age, and
   * the highest average wins. Looking ahead like this protects keys that are read at long
   * intervals, as in a loop over many keys.
   */
  #bestDensityFrom(cell: number): number {
    let best = 0
    for (let later = cell, hits = 0, samples = 1; later <= (cell | (AGES - 1)); later++) {
      hits += this.#hits[later] as number
      samples += this.#samples[later] as number
      if (hits > best * samples) best = hits / samples
    }
    return best
  }
}

function cellOf(reuses: number, age: number): number {
  const time = Math.max(0, age) + 2
  const log = 31 - Math.clz32(time)
  return reuses * AGES + 2 * log - 2 + ((time >>> (log - 1)) & 1)
}
