/** Results of the Kubernetes test, as a table and as JSON. */
import { writeFileSync } from 'node:fs'
import type { LoadResult } from './fortio.ts'

interface ScenarioResult {
  readonly name: string
  readonly seconds: number
  readonly error: string | null
  readonly notes: readonly string[]
}

/** The content of the JSON file. */
export interface Results {
  readonly loads: LoadResult[]
  readonly scenarios: ScenarioResult[]
  readonly leftOut: { readonly name: string; readonly reason: string }[]
}

export class Report {
  readonly #loads: Results['loads'] = []
  readonly #scenarios: Results['scenarios'] = []
  readonly #leftOut: Results['leftOut'] = []
  /** Of the running scenario. */
  readonly #notes: string[] = []

  note(what: string, value: number | string): void {
    this.#notes.push(`${what}: ${value}`)
    console.log(`      ${what}: ${value}`)
  }

  loaded(result: LoadResult): void {
    this.#loads.push(result)
  }

  scenario(name: string, seconds: number, error: string | null): void {
    this.#scenarios.push({ name, seconds, error, notes: this.#notes.splice(0) })
  }

  /** Records a scenario, or a part of one, that did not run. */
  leftOut(name: string, reason: string): void {
    this.#leftOut.push({ name, reason })
    console.log(`LEFT OUT  ${name}\n      ${reason}`)
  }

  print(): void {
    this.#printFigures()
    if (this.#leftOut.length === 0) return
    console.log(`\nNOT EVERYTHING RAN. ${this.#leftOut.length} left out, and nothing is known of:`)
    for (const { name, reason } of this.#leftOut) console.log(`LEFT OUT  ${name}\n          ${reason}`)
  }

  #printFigures(): void {
    for (const note of this.#scenarios.flatMap(({ notes }) => notes)) console.log(note)
    if (this.#loads.length === 0) return
    console.log(row(['run', 'calls', 'failures', 'avg ms', 'p50 ms', 'p90 ms', 'p99 ms', 'p99.9 ms', 'max ms']))
    for (const { name, calls, failures, avgMs, p50Ms, p90Ms, p99Ms, p999Ms, maxMs } of this.#loads) {
      console.log(row([name, calls, failures, avgMs, p50Ms, p90Ms, p99Ms, p999Ms, maxMs]))
    }
  }

  write(path: string): void {
    const results: Results = { loads: this.#loads, scenarios: this.#scenarios, leftOut: this.#leftOut }
    writeFileSync(path, `${JSON.stringify(results, null, 2)}\n`)
  }
}

function row(cells: readonly (string | number)[]): string {
  return cells.map((cell, i) => (i === 0 ? String(cell).padEnd(24) : String(cell).padStart(10))).join('')
}
