/**
 * `npm run bench`: measures the tables of the documentation, see docs/concepts/benchmarks.md. Each
 * server is started on a free port and ended afterwards.
 *
 * `--only` takes a comma-separated list of the names in `BENCHMARKS`. `--rounds N` sets the number
 * of rounds (3). `--report FILE` is the input of `kubernetes` and `scenarios`. `--seconds N` is the
 * length of each scene in `sockets` (8), and `--scenes REGEX` selects those of a quick run.
 * `--rows REGEX` selects the rows of a quick `sweep` or `interfaces`.
 * `--quick` runs one short round, and changes no page. Tables go to stdout, messages to stderr.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import project from '../package.json' with { type: 'json' }
import { whyNoNetwork } from '../test/support/namespaces.ts'
import { measureApplications } from './applications/index.ts'
import { measureFailovers, measureStops } from './cluster/index.ts'
import { measureCapacity } from './gateway/capacity.ts'
import { measureNeighbours } from './gateway/neighbours.ts'
import { measureOverload } from './gateway/overload.ts'
import { measureSmallRequests } from './gateway/small-requests.ts'
import { measureHostile, measureSockets } from './hostile.ts'
import { HTTP_VALUE, measureHttp } from './http.ts'
import { measureInfinispan } from './infinispan/index.ts'
import { measureInterfaces } from './interfaces/index.ts'
import { loadSection, scenarioSection } from './kubernetes.ts'
import { MEMCACHED, REDIS } from './loader.ts'
import {
  describeMachine,
  describePrograms,
  isInstalled,
  missingMessage,
  moveToLoadCore,
  type Program,
  whyUnsuitable,
} from './machine.ts'
import { measureMemory } from './memory.ts'
import { measurePaced } from './production/paced.ts'
import { type Section, sectionText, withReport } from './report.ts'
import { measureResp } from './resp.ts'
import type { Plan } from './rounds.ts'
import { goServer, jackdaw, memcached, nginx, valkeyServer } from './servers.ts'
import { measureSweep } from './sweep/index.ts'

/** The table of a benchmark replaces the text between its markers in one of these pages. */
const PAGES = [
  'docs/concepts/benchmarks.md',
  'docs/concepts/scaling.md',
  'docs/internals/kubernetes-tests.md',
  'bench/RESULTS.md',
].map((page) => new URL(`../${page}`, import.meta.url))
const DEFAULT_ROUNDS = 3
const MOST_ROUNDS = 100

/** Benchmarks in the order of their execution. They return `null` if a program is missing. */
const BENCHMARKS: Readonly<Record<string, (plan: Plan) => Promise<Section | null>>> = {
  async resp(plan) {
    if (!has('redis-benchmark')) return null
    const { installed, leftOut } = installedRivals('valkey-server')
    return measureResp(plan, [jackdaw('resp'), ...(installed.has('valkey-server') ? [valkeyServer()] : [])], leftOut)
  },

  async http(plan) {
    if (!has('wrk')) return null
    const { installed, leftOut } = installedRivals('go', 'nginx')
    const rival = installed.has('go') ? await goServer() : null
    const ceiling = installed.has('nginx') ? nginx(JSON.stringify(HTTP_VALUE)) : null
    return measureHttp(plan, { jackdaw: jackdaw('http'), rival, ceiling }, leftOut)
  },

  async neighbours(plan) {
    return has('wrk') ? measureNeighbours(plan) : null
  },

  async overload(plan) {
    return has('wrk') ? measureOverload(plan) : null
  },

  async small(plan) {
    return has('wrk') && has('redis-benchmark') ? measureSmallRequests(plan) : null
  },

  async capacity(plan) {
    return has('wrk') ? measureCapacity(plan) : null
  },

  memory(plan) {
    const { installed, leftOut } = installedRivals('valkey-server', 'memcached')
    const valkey = installed.has('valkey-server') ? [{ ...valkeyServer(), dialect: REDIS }] : []
    const memcache = installed.has('memcached') ? [{ ...memcached(), dialect: MEMCACHED }] : []
    return measureMemory(plan, [{ ...jackdaw('resp'), dialect: REDIS }, ...valkey, ...memcache], leftOut)
  },

  async paced(plan) {
    return has('valkey-server') ? measurePaced(plan) : null
  },

  async sweep(plan) {
    const rows = new RegExp(plan.quick ? options.rows : '')
    return has('redis-benchmark') && has('valkey-server') ? measureSweep(plan, rows) : null
  },

  interfaces: (plan) => measureInterfaces(plan, new RegExp(plan.quick ? options.rows : '')),

  async infinispan(plan) {
    return has('redis-benchmark') && has('java') && has('javac') && has('mvn') ? measureInfinispan(plan) : null
  },

  async applications(plan) {
    return has('valkey-server') ? measureApplications(plan) : null
  },

  async kubernetes() {
    return options.report === undefined ? null : loadSection(options.report)
  },

  async scenarios() {
    return options.report === undefined ? null : scenarioSection(options.report)
  },

  hostile: measureHostile,

  sockets: ({ quick }) => measureSockets(new RegExp(quick ? options.scenes : ''), Number(options.seconds)),

  async failover(plan) {
    return hasNetwork() ? measureFailovers(plan.quick) : null
  },

  async stop(plan) {
    return hasNetwork() ? measureStops(plan.quick) : null
  },
}

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string' },
    only: { type: 'string' },
    report: { type: 'string' },
    rows: { type: 'string', default: '' },
    scenes: { type: 'string', default: '^300 ' },
    seconds: { type: 'string', default: '8' },
    quick: { type: 'boolean', default: false },
  },
})
const plan: Plan = {
  quick: options.quick,
  rounds: wholeRounds(options.rounds ?? String(options.quick ? 1 : DEFAULT_ROUNDS)),
}
const chosen = options.only === undefined ? Object.keys(BENCHMARKS) : options.only.split(',')
if (chosen.some((name) => BENCHMARKS[name] === undefined))
  refuse(`--only names some of ${Object.keys(BENCHMARKS).join(', ')}`)
const reason = whyUnsuitable()
if (reason !== null) refuse(reason)
const used = new Set<Program>()
const commit = String(execFileSync('git', ['rev-parse', '--short=8', 'HEAD'], { cwd: import.meta.dirname })).trim()
moveToLoadCore()
for (const name of chosen)
  await run(name).catch((error: Error) => {
    process.exitCode = 1
    console.error(`${name}: ${error.message}`)
  })

async function run(name: string): Promise<void> {
  const section = await BENCHMARKS[name]?.(plan)
  if (!section) return
  console.log(`${sectionText(section)}\n`)
  if (plan.quick) return
  const part = `bench ${name}`
  const page = PAGES.find((file) => readFileSync(file, 'utf8').includes(`<!-- ${part}:`))
  if (page === undefined) throw new Error('no page has a place for this table')
  if (section.chart !== undefined) writeFileSync(new URL(section.chart.file, page), section.chart.svg)
  const text = sectionText({ ...section, notes: [...section.notes, circumstances(name)] })
  writeFileSync(page, withReport(readFileSync(page, 'utf8'), part, text))
}

/** Names the command, the source, the machine, and the other programs that were used. */
function circumstances(name: string): string {
  const programs = describePrograms([...used])
  used.clear()
  const source = `version ${project.version} (${commit})`
  const input = name === 'kubernetes' || name === 'scenarios' ? ' --report FILE' : ''
  return `\`npm run bench -- --only ${name}${input}\`: ${source} on ${describeMachine()}${programs && `, ${programs}`}.`
}

function has(load: Program): boolean {
  used.add(load)
  if (isInstalled(load)) return true
  console.error(`left out: ${missingMessage(load)}`)
  return false
}

function hasNetwork(): boolean {
  const reason = whyNoNetwork()
  if (reason !== null) console.error(`left out: ${reason}`)
  return reason === null
}

/** Returns the installed programs, and a message for each missing one. */
function installedRivals(...rivals: readonly Program[]): {
  readonly installed: ReadonlySet<Program>
  readonly leftOut: string[]
} {
  for (const rival of rivals) used.add(rival)
  const installed = new Set(rivals.filter(isInstalled))
  const leftOut = rivals.filter((rival) => !installed.has(rival)).map(missingMessage)
  return { installed, leftOut }
}

function wholeRounds(given: string): number {
  const rounds = Number(given)
  if (!Number.isInteger(rounds) || rounds < 1 || rounds > MOST_ROUNDS)
    refuse(`--rounds is a whole number from 1 to ${MOST_ROUNDS}`)
  return rounds
}

function refuse(sentence: string): never {
  console.error(`bench: ${sentence}`)
  process.exit(2)
}
