/** Makes tables of the report that `E2E_REPORT=FILE npm run test:e2e:full` has written. */
import { readFileSync } from 'node:fs'
import type { Results } from '../test/e2e/report.ts'
import { decimals, type Section } from './report.ts'

/** The notes of a scenario that say what clients noticed. The report has all notes. */
const NOTICED = /^(?:longest time .* during|failed |writes lost|milliseconds in which|seconds from apply to three)/

export function loadSection(file: string): Section {
  const results = read(file)
  return {
    title: 'Under the load of fortio',
    text: 'Requests through the ingress during each event. Response times in ms.',
    head: ['', 'calls', 'failed', 'p99', 'longest'],
    rows: results.loads.map(({ name, calls, failures, p99Ms, maxMs }) => [
      name,
      ...[calls, failures].map((count) => count.toLocaleString('en')),
      ...[p99Ms, maxMs].map((ms) => decimals(ms, 1)),
    ]),
    leftOut: leftOutOf(results),
    notes: [],
  }
}

export function scenarioSection(file: string): Section {
  const results = read(file)
  const { scenarios } = results
  const passed = scenarios.filter(({ error }) => error === null).length
  return {
    title: 'Scenarios',
    text: `${passed} of ${scenarios.length} scenarios passed. The table lists those that failed or measured an effect on clients.`,
    head: ['', 'passed', 'what clients noticed'],
    rows: scenarios.flatMap(({ name, error, notes }) => {
      const noticed = notes.filter((note) => NOTICED.test(note))
      if (error === null && noticed.length === 0) return []
      return [[name, error === null ? 'yes' : '**no**', noticed.join('<br>')]]
    }),
    leftOut: leftOutOf(results),
    notes: [],
  }
}

function leftOutOf({ leftOut }: Results): string[] {
  return leftOut.map(({ name, reason }) => `${name} (${reason})`)
}

function read(file: string): Results {
  return JSON.parse(readFileSync(file, 'utf8')) as Results
}
