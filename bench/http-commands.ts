/** Compares the CPU time of GET as a command over HTTP with that of `GET /get/{key}`. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SeededRandom, shuffle } from '../src/lib/random.ts'
import { HTTP_VALUE, setPairs } from './http.ts'
import { wrk } from './load.ts'
import { mixedKey } from './loader.ts'
import { HOST } from './machine.ts'
import { decimals, ratioText, type Section } from './report.ts'
import { measureInTurn, type Plan, Samples } from './rounds.ts'
import type { Subject } from './server-process.ts'
import { temporaryFolder } from './temporary-folder.ts'

const CONNECTIONS = 50
const KEYS = 100_000
const PAIRS_AT_A_TIME = 1_000
const SECONDS = 2
const WARM_SECONDS = 1
const CPU = 'CPU'

interface Way {
  readonly name: string
  /** A line for paths.lua. */
  readonly lineOf: (key: string) => string
  readonly headers: readonly string[]
}

const JSON_BODY = 'Content-Type: application/json'
const ROUTE: Way = { name: '`GET /get/{key}`', lineOf: (key) => `/get/${key}`, headers: [] }
const WAYS: readonly Way[] = [
  ROUTE,
  { name: '`POST /`', lineOf: (key) => `/ ["GET","${key}"]`, headers: [JSON_BODY] },
  {
    name: '`POST /pipeline` of one command, in base64',
    lineOf: (key) => `/pipeline [["GET","${key}"]]`,
    headers: [JSON_BODY, 'Upstash-Encoding: base64'],
  },
]

export async function measureHttpCommands(plan: Plan, jackdaw: Subject): Promise<Section> {
  const samples = new Samples<number>()
  const keys = Array.from({ length: KEYS }, (_, i) => mixedKey(i))
  const mixed = shuffle(new SeededRandom(1), keys)
  const folder = temporaryFolder('commands')
  const loads = WAYS.map(({ name, lineOf, headers }, i) => {
    const pathsFile = join(folder, String(i))
    writeFileSync(pathsFile, `${mixed.map(lineOf).join('\n')}\n`)
    return { name, path: '/', pathsFile, headers, connections: CONNECTIONS }
  })
  await measureInTurn('Commands over HTTP', plan, [jackdaw], async (server) => {
    for (let from = 0; from < KEYS; from += PAIRS_AT_A_TIME) await setPairs(server, from, PAIRS_AT_A_TIME)
    await expectValue(server.port)
    for (const load of loads) {
      await wrk(server, { ...load, seconds: WARM_SECONDS })
      samples.add(CPU, load.name, (await wrk(server, { ...load, seconds: plan.quick ? 1 : SECONDS })).cpuMicros)
    }
    loads.reverse()
  })
  return {
    title: 'CPU time of a GET',
    text:
      `One member, wrk with ${CONNECTIONS} persistent connections, ${KEYS.toLocaleString('en')} keys in random order, ` +
      'values of 100 B.',
    head: ['', 'CPU µs per request', `x ${ROUTE.name}`],
    rows: WAYS.map(({ name }) => [
      name,
      decimals(samples.median(CPU, name, Number), 2),
      ratioText(name === ROUTE.name ? null : samples.ratio(CPU, name, ROUTE.name, Number)),
    ]),
    notes: [],
  }
}

/** A miss has the status 200 too, so wrk would not notice it. */
async function expectValue(port: number): Promise<void> {
  const body = JSON.stringify(['GET', mixedKey(KEYS - 1)])
  const text = await (await fetch(`http://${HOST}:${port}/`, { method: 'POST', body })).text()
  if (!text.includes(HTTP_VALUE)) throw new Error(`a GET returned ${text.slice(0, 200)}`)
}
