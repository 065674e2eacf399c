/**
 * History: the recent metric samples of all members, as lines for the charts. The browser keeps the
 * samples that it has, and requests only new ones.
 */
import type { Sample } from '../../../src/observability/overview/history.ts'
import type { Overview } from '../../../src/observability/overview/overview-types.ts'

/**
 * The maximum number of sampling intervals that a chart shows. The latest interval is left out,
 * because some members may not have sampled it yet.
 */
const SAMPLES = 180
/** A chart of a young cluster begins at its first sample, but shows at least this many. */
const MIN_SAMPLES = 12
/**
 * Each request for new metric samples also fetches this many of the most recent sampling intervals
 * again, because the samples of some members may have been missing last time.
 */
const OVERLAP = 2

/** A line of a chart, with one value for each sampling interval. `null` is a gap in the line. */
export type Line = readonly (number | null)[]

export class History {
  /** The metric samples by member name, and then by the number of their sampling interval. */
  readonly #members = new Map<string, Map<number, Sample>>()
  #figures: readonly string[] = []
  #last = 0
  #stepMs = 1
  #shown = MIN_SAMPLES

  /**
   * The number of the last sampling interval whose samples are complete. The next request asks for
   * the intervals after it.
   */
  get knownStep(): number {
    return Math.max(0, this.#last - OVERLAP)
  }

  /** The time of each sampling interval of the charts, in ms since 1970. */
  get times(): number[] {
    return this.#each((step) => step * this.#stepMs)
  }

  /** The time that the charts span, rounded up. */
  get minutes(): number {
    return Math.ceil((this.#shown * this.#stepMs) / 60_000)
  }

  add({ samples, figures, stepMs }: Pick<Overview, 'samples' | 'figures' | 'stepMs'>): void {
    this.#figures = figures
    this.#stepMs = stepMs
    for (const [name, list] of Object.entries(samples)) {
      const known = this.#members.get(name) ?? new Map<number, Sample>()
      this.#members.set(name, known)
      for (const sample of list) {
        known.set(sample[0], sample)
        this.#last = Math.max(this.#last, sample[0])
      }
    }
    // The samples of a member that has left stay, because they are not sent again when it returns.
    for (const [name, known] of this.#members) {
      for (const step of known.keys()) if (step < this.#last - SAMPLES) known.delete(step)
      if (known.size === 0) this.#members.delete(name)
    }
    const first = Math.min(...Array.from(this.#members.values(), (known) => Math.min(...known.keys())))
    this.#shown = Math.max(MIN_SAMPLES, Math.min(SAMPLES, this.#last - first))
  }

  /** Returns the chart line of the metric `figure` for the member `name`. */
  of(name: string, figure: string): Line {
    const at = this.#figures.indexOf(figure) + 1
    const samples = this.#members.get(name)
    return this.#each((step) => samples?.get(step)?.[at] ?? null)
  }

  /** Returns a chart line with the sum of the given metrics over all members. */
  sum(...figures: readonly string[]): Line {
    return this.#merge(figures, (values) => values.reduce((sum, value) => sum + value, 0))
  }

  /**
   * Returns the total number of events in the charts' time range, over all members. `figure` names
   * a metric that is a rate per second.
   */
  total(figure: string): number {
    return (this.sum(figure).reduce<number>((sum, rate) => sum + (rate ?? 0), 0) * this.#stepMs) / 1000
  }

  /** Returns a chart line with the highest value of the metric `figure` among the members. */
  max(figure: string): Line {
    return this.#merge([figure], (values) => Math.max(...values))
  }

  #merge(figures: readonly string[], merge: (values: number[]) => number): Line {
    const columns = figures.map((figure) => this.#figures.indexOf(figure) + 1)
    const members = [...this.#members.values()]
    return this.#each((step) => {
      const values = members
        .flatMap((samples) => columns.map((at) => samples.get(step)?.[at] ?? null))
        .filter((value) => value !== null)
      return values.length === 0 ? null : merge(values)
    })
  }

  #each<T>(valueAt: (step: number) => T): T[] {
    return Array.from({ length: this.#shown }, (_, i) => valueAt(this.#last - this.#shown + i))
  }
}

/** Divides one chart line by another, point by point. The result has a gap where `whole` is 0. */
export function share(part: Line, whole: Line): Line {
  return part.map((value, i) => (value === null || !whole[i] ? null : value / whole[i]))
}
