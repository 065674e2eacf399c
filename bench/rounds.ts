/**
 * Rounds: each round measures every subject once, directly after each other, and every second round
 * in reverse order. If the machine is slow for a while, all subjects of the round are affected. So
 * ratios are computed within a round. Results are medians of all rounds.
 */
import type { ServerProcess, Subject } from './server-process.ts'

/** The size of a benchmark. */
export interface Plan {
  readonly rounds: number
  /** Few entries and one second for each load, to test the benchmark itself. */
  readonly quick: boolean
}

export function median(figures: readonly number[]): number {
  const sorted = figures.toSorted((a, b) => a - b)
  const upper = sorted[sorted.length >> 1] as number
  return sorted.length % 2 === 1 ? upper : (upper + (sorted[(sorted.length >> 1) - 1] as number)) / 2
}

/** Returns the subjects in the order of a round. */
export function inTurn<S>(subjects: readonly S[], round: number): readonly S[] {
  return round % 2 === 0 ? subjects : subjects.toReversed()
}

/** A result of several rounds. */
export interface Spread {
  readonly median: number
  readonly least: number
  readonly most: number
}

export function spreadOf(figures: readonly number[]): Spread {
  return { median: median(figures), least: Math.min(...figures), most: Math.max(...figures) }
}

/** Samples by benchmark and subject, one for each round. */
export class Samples<T> {
  readonly #samples = new Map<string, T[]>()

  add(what: string, subject: string, sample: T): void {
    const key = JSON.stringify([what, subject])
    const known = this.#samples.get(key)
    if (known === undefined) this.#samples.set(key, [sample])
    else known.push(sample)
  }

  /** In the order of the rounds. Empty if the subject was not measured. */
  of(what: string, subject: string): readonly T[] {
    return this.#samples.get(JSON.stringify([what, subject])) ?? []
  }

  /** Returns `null` if the subject was not measured. */
  median(what: string, subject: string, figureOf: (sample: T) => number): number | null {
    const samples = this.of(what, subject)
    return samples.length === 0 ? null : median(samples.map(figureOf))
  }

  /**
   * Returns the ratio of two subjects, computed for each round, or `null` if one was not measured.
   */
  ratio(what: string, subject: string, other: string, figureOf: (sample: T) => number): Spread | null {
    const others = this.of(what, other)
    const ratios = this.of(what, subject).flatMap((sample, round) => {
      const rival = others[round]
      return rival === undefined ? [] : [figureOf(sample) / figureOf(rival)]
    })
    return ratios.length === 0 ? null : spreadOf(ratios)
  }
}

/**
 * Calls `measure` for each subject in each round. Only the server of this subject runs, because
 * even an idle server uses some CPU.
 */
export async function measureInTurn<S extends Subject>(
  title: string,
  plan: Plan,
  subjects: readonly S[],
  measure: (server: ServerProcess, subject: S) => Promise<void>,
): Promise<void> {
  for (let round = 0; round < plan.rounds; round++) {
    console.error(`${title}: round ${round + 1} of ${plan.rounds}`)
    for (const subject of inTurn(subjects, round)) {
      const server = await subject.start()
      try {
        await measure(server, subject)
      } finally {
        await server.end()
      }
    }
  }
}
