/**
 * The history of all members as lines of charts. The browser asks only for new samples and keeps
 * the others.
 */
import type { Sample } from '../observability/overview/history.ts'
import type { Overview } from '../observability/overview/overview-types.ts'

/**
 * The number of sampling steps in a chart. The latest step is not shown, because some members may
 * not have sampled it yet.
 */
const SAMPLES = 180
/**
 * Each request asks for this many of the latest steps again, because they may have been incomplete.
 */
const OVERLAP = 2

/** One value for each sampling step. `null` is a gap in the line. */
export type Line = readonly (number | null)[]

export class History {
  /** The samples of each member by step. */
  readonly #members = new Map<string, Map<number, Sample>>()
  #figures: readonly string[] = []
  #last = 0
  #stepMs = 1

  /** Samples after this step are missing or may be incomplete. */
  get knownStep(): number {
    return Math.max(0, this.#last - OVERLAP)
  }

  /** The time of each step in ms since 1970. */
  get times(): number[] {
    return Array.from({ length: SAMPLES }, (_, i) => (this.#last - SAMPLES + i) * this.#stepMs)
  }

  add({ samples, figures, stepMs, members }: Overview): void {
    this.#figures = figures
    this.#stepMs = stepMs
    for (const [name, list] of Object.entries(samples)) {
      const known = this.#members.get(name) ?? new Map<number, Sample>()
      this.#members.set(name, known)
      for (const sample of list) {
        known.set(sample[0], sample)
        this.#last = Math.max(this.#last, sample[0])
      }
      for (const step of known.keys()) if (step < this.#last - SAMPLES) known.delete(step)
    }
    for (const name of this.#members.keys())
      if (!members.some((member) => member.name === name)) this.#members.delete(name)
  }

  /** Returns the line of one figure for the member `name`. */
  of(name: string, figure: string): Line {
    const at = this.#figures.indexOf(figure) + 1
    const samples = this.#members.get(name)
    return this.#each((step) => samples?.get(step)?.[at] ?? null)
  }

  /** Returns the line of the sum of the figures over all members. */
  sum(...figures: readonly string[]): Line {
    return this.#merge(figures, (values) => values.reduce((sum, value) => sum + value, 0))
  }

  /** Returns how many events the rate `figure` stands for, summed over all members and steps. */
  total(figure: string): number {
    return (this.sum(figure).reduce<number>((sum, rate) => sum + (rate ?? 0), 0) * this.#stepMs) / 1000
  }

  /** The highest value of `figure` among the members. */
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

  #each(valueAt: (step: number) => number | null): Line {
    return Array.from({ length: SAMPLES }, (_, i) => valueAt(this.#last - SAMPLES + i))
  }
}

/** Returns `part / whole` for each step, with a gap where `whole` is 0. */
export function share(part: Line, whole: Line): Line {
  return part.map((value, i) => (value === null || !whole[i] ? null : value / whole[i]))
}
