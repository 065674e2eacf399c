/**
 * Tally: keeps sums of figures per name, such as per key or prefix, in bounded memory. If there are
 * too many names, the half with the smallest `total` is dropped. Frequent names survive this, as in
 * lossy counting (Manku and Motwani, 2002). So a sum can be too small, but never too large.
 */

export type Figures<Field extends string> = Record<Field | 'total', number>
export type Row<Field extends string> = readonly [name: string, figures: Figures<Field>]

const MAX_NAMES = 2000

export class Tally<Field extends string> {
  readonly #zero: Figures<Field>
  #rows = new Map<string, Figures<Field>>()

  constructor(zero: Figures<Field>) {
    this.#zero = zero
  }

  /**
   * Returns the sums for a name, so that the caller can add to them. The caller must do so before
   * it calls this method again, because that call may drop the name's row.
   */
  of(name: string): Figures<Field> {
    let figures = this.#rows.get(name)
    if (figures === undefined) {
      if (this.#rows.size >= MAX_NAMES) this.#rows = new Map(this.largest(MAX_NAMES / 2))
      figures = { ...this.#zero }
      this.#rows.set(name, figures)
    }
    return figures
  }

  largest(count: number): Row<Field>[] {
    return [...this.#rows].sort((a, b) => b[1].total - a[1].total).slice(0, count)
  }
}

/**
 * Adds up rows with the same name, and multiplies the sums by `factor`. The result is sorted by
 * `total`, largest first.
 */
export function sumRows<Field extends string>(rows: readonly Row<Field>[], factor: number = 1): Row<Field>[] {
  const sums = new Map<string, Figures<Field>>()
  for (const [name, figures] of rows) {
    const sum = sums.get(name) ?? ({} as Figures<Field>)
    for (const field of Object.keys(figures) as Field[]) sum[field] = (sum[field] ?? 0) + figures[field] * factor
    sums.set(name, sum)
  }
  return [...sums].sort((a, b) => b[1].total - a[1].total)
}
