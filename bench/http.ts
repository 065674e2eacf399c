/**
 * Compares HTTP with a small Go server, and with nginx as the limit of the machine: GET of a key
 * over persistent connections, with wrk on one core as the load.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SeededRandom, shuffle } from '../src/lib/random.ts'
import { type HttpLoad, type Sample, wrk } from './load.ts'
import { mixedKey } from './loader.ts'
import { HOST } from './machine.ts'
import { decimals, ratioText, type Section, thousands } from './report.ts'
import { measureInTurn, type Plan, Samples } from './rounds.ts'
import type { ServerProcess, Subject } from './server-process.ts'
import { temporaryFolder } from './temporary-folder.ts'
import { throughputChart } from './throughput-chart.ts'

const CONNECTIONS = 50
const KEYS = 100_000
const PAIRS_AT_A_TIME = 1_000
const SECONDS = 5
const WARM_SECONDS = 1
const REQUEST_LIMIT_MS = 30_000
/** With its quotes, a JSON string of 100 bytes. */
export const HTTP_VALUE = 'x'.repeat(98)
const LARGE_VALUE_BYTES = 1_000_000

const GET_KEY = '`GET /get/{key}`'
const GET_LARGE = `${GET_KEY} of 1 MB`

export interface HttpSubjects {
  readonly jackdaw: Subject
  /** The server to compare with. */
  readonly rival: Subject | null
  /** A server that always returns the same value. */
  readonly ceiling: Subject | null
}

export async function measureHttp(
  plan: Plan,
  { jackdaw, rival, ceiling }: HttpSubjects,
  leftOut: readonly string[],
): Promise<Section> {
  const samples = new Samples<Sample>()
  const subjects = [ceiling, rival, jackdaw].filter((subject) => subject !== null)
  const pathsFile = join(temporaryFolder('http'), 'paths')
  const paths = Array.from({ length: KEYS }, (_, i) => `/get/${mixedKey(i)}`)
  writeFileSync(pathsFile, `${shuffle(new SeededRandom(1), paths).join('\n')}\n`)
  const load = { seconds: plan.quick ? 1 : SECONDS, connections: CONNECTIONS }
  const key: HttpLoad = { ...load, path: '/', pathsFile }
  const large: HttpLoad = { ...load, path: '/get/large' }
  await measureInTurn('HTTP', plan, subjects, async (server, subject) => {
    for (let from = 0; from < KEYS; from += PAIRS_AT_A_TIME) await setPairs(server, from, PAIRS_AT_A_TIME)
    await expectValue(server)
    await wrk(server, { ...key, seconds: WARM_SECONDS })
    samples.add(GET_KEY, subject.name, await wrk(server, key))
    if (subject === ceiling) return
    await post(server, { large: 'x'.repeat(LARGE_VALUE_BYTES - 2) })
    await wrk(server, { ...large, seconds: WARM_SECONDS })
    samples.add(GET_LARGE, subject.name, await wrk(server, large))
  })
  const row = (what: string, subject: Subject, against: Subject | null): string[] => [
    `${subject.name}, ${what}`,
    thousands(samples.median(what, subject.name, ({ perSecond }) => perSecond)),
    ratioText(against === null ? null : samples.ratio(what, subject.name, against.name, ({ perSecond }) => perSecond)),
    decimals(
      samples.median(what, subject.name, ({ p99Ms }) => p99Ms),
      2,
    ),
    decimals(
      samples.median(what, subject.name, ({ cpuMicros }) => cpuMicros),
      2,
    ),
  ]
  const names = subjects.map(({ name }) => name).reverse()
  const bars = [GET_KEY, GET_LARGE].map((title) => ({
    title,
    perSecond: names.map((name) => samples.median(title, name, ({ perSecond }) => perSecond)),
  }))
  return {
    title: 'One member: HTTP',
    text:
      `wrk on one core, ${CONNECTIONS} persistent connections, ${KEYS.toLocaleString('en')} keys in random order, responses of 100 B. nginx stores no keys. It ` +
      'always returns the same 100 B and shows the limit of the machine.',
    head: ['', 'requests/s', 'x Go net/http', 'p99, ms', 'CPU µs per request'],
    rows: [
      ...subjects.map((subject) => row(GET_KEY, subject, subject === rival ? null : rival)),
      ...(rival === null ? [] : [row(GET_LARGE, rival, null)]),
      row(GET_LARGE, jackdaw, rival),
    ],
    leftOut,
    notes: [],
    chart: { name: 'Requests per second over HTTP', file: 'throughput-http.svg', svg: throughputChart(names, bars) },
  }
}

/** Sets the keys `mixedKey(from)` and following to `HTTP_VALUE`. */
async function setPairs(server: Pick<ServerProcess, 'port'>, from: number, count: number): Promise<void> {
  const pairs = Object.fromEntries(Array.from({ length: count }, (_, i) => [mixedKey(from + i), HTTP_VALUE]))
  await post(server, pairs)
}

export async function post(server: Pick<ServerProcess, 'port'>, pairs: Record<string, string>): Promise<void> {
  const response = await request(server, '/set', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(pairs),
  })
  await response.arrayBuffer()
}

async function expectValue(server: ServerProcess): Promise<void> {
  const text = await (await request(server, `/get/${mixedKey(KEYS - 1)}`)).text()
  if (text !== JSON.stringify(HTTP_VALUE)) throw new Error(`a GET returned ${text.slice(0, 200)}`)
}

async function request(server: Pick<ServerProcess, 'port'>, path: string, init?: RequestInit): Promise<Response> {
  const response = await fetch(`http://${HOST}:${server.port}${path}`, {
    ...init,
    signal: AbortSignal.timeout(REQUEST_LIMIT_MS),
  })
  if (response.status !== 200) throw new Error(`${path} returned ${response.status}: ${await response.text()}`)
  return response
}
