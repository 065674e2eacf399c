/**
 * `npm run bench`: measures the tables of the documentation, see docs/concepts/benchmarks.md. Each
 * server is started on a free port and ended afterwards.
 *
 * `--rounds N` sets the number of rounds (5), except for `scale`.
 * `--only` takes a comma-separated list of the names in `FIGURES`. `--report FILE` is the input of
 * `kubernetes` and `scenarios`. `--store-mib N` sets the size of each store in `millions` (1400).
 * `--traces FOLDER` has further traces for `misses`. `--seconds N` is the length of each scene in
 * `sockets` (8), and `--scenes REGEX` selects those of a quick run.
 * `--quick` runs one short round, to test the benchmarks. Tables go to stdout, messages to stderr.
 * A section of a page is written only by a run that has measured all of it.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { dirname, relative } from 'node:path'
import { parseArgs } from 'node:util'
import { whyNoNetwork } from '../test/support/namespaces.ts'
import { measureApplications } from './applications/index.ts'
import { measureCacheAside } from './cache-aside.ts'
import { measureFailovers, measureStops } from './cluster/index.ts'
import { measureLatency } from './cluster/latency.ts'
import { measureCapacity } from './gateway/capacity.ts'
import { measureNeighbours } from './gateway/neighbours.ts'
import { measureOverload } from './gateway/overload.ts'
import { measureRoutes } from './gateway/routes.ts'
import { measureSmallRequests } from './gateway/small-requests.ts'
import { measureHostile, measureSockets } from './hostile.ts'
import { HTTP_VALUE, measureHttp } from './http.ts'
import { loadSection, scenarioSection } from './kubernetes.ts'
import { measureLargeValues } from './large-values.ts'
import { MEMCACHED, REDIS } from './loader.ts'
import { MAX_MEMORY_MIB, measureLongestWait } from './longest-wait.ts'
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
import { measureMisses } from './misses/index.ts'
import { measureHour } from './production/hour.ts'
import { measurePaced } from './production/paced.ts'
import { measureAway, measureMillions, measureQuota } from './production/restarts.ts'
import { measureRoundTrips } from './production/round-trips.ts'
import { type Section, sectionText, withReport, wrapped } from './report.ts'
import { measureResp } from './resp.ts'
import type { Plan } from './rounds.ts'
import { measureScale } from './scale-section.ts'
import { goServer, jackdaw, memcached, nginx, valkeyServer } from './servers.ts'
import { measureMembers } from './three-members.ts'

const MAIN_PAGE = 'docs/concepts/benchmarks.md'
const RESULTS_PAGE = 'bench/RESULTS.md'
const PIPELINES_PAGE = 'docs/concepts/pipelines.md'
const DEFAULT_ROUNDS = 5
const MOST_ROUNDS = 100

/** Benchmarks in the order of their execution. They return `null` if a program is missing. */
const FIGURES: Readonly<Record<string, (plan: Plan) => Promise<Section | null>>> = {
  async resp(plan) {
    if (!has('redis-benchmark')) return null
    const { installed, notes } = installedRivals('valkey-server')
    return measureResp(plan, [jackdaw('resp'), ...(installed.has('valkey-server') ? [valkeyServer()] : [])], notes)
  },

  async http(plan) {
    if (!has('wrk')) return null
    const { installed, notes } = installedRivals('go', 'nginx')
    const rival = installed.has('go') ? await goServer() : null
    const ceiling = installed.has('nginx') ? nginx(JSON.stringify(HTTP_VALUE)) : null
    return measureHttp(plan, { jackdaw: jackdaw('http'), rival, ceiling }, notes)
  },

  async routes(plan) {
    return has('wrk') && has('go') ? measureRoutes(plan, await goServer()) : null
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
    const { installed, notes } = installedRivals('valkey-server', 'memcached')
    const valkey = installed.has('valkey-server') ? [{ ...valkeyServer(), dialect: REDIS }] : []
    const memcache = installed.has('memcached') ? [{ ...memcached(), dialect: MEMCACHED }] : []
    return measureMemory(plan, [{ ...jackdaw('resp'), dialect: REDIS }, ...valkey, ...memcache], notes)
  },

  async aside(plan) {
    return has('valkey-server') ? measureCacheAside(plan) : null
  },

  async paced(plan) {
    return has('valkey-server') ? measurePaced(plan) : null
  },

  async applications(plan) {
    return has('valkey-server') ? measureApplications(plan) : null
  },
  async millions(plan) {
    return has('valkey-server') ? measureMillions(plan, Number(options['store-mib'])) : null
  },

  away: measureAway,

  trips: measureRoundTrips,

  quota: measureQuota,

  hour: measureHour,

  async kubernetes() {
    return options.report === undefined ? null : loadSection(options.report)
  },

  async scenarios() {
    return options.report === undefined ? null : scenarioSection(options.report)
  },

  async wait(plan) {
    const { installed, notes } = installedRivals('valkey-server')
    const valkey = installed.has('valkey-server') ? [valkeyServer(MAX_MEMORY_MIB)] : []
    return measureLongestWait(plan, [jackdaw('resp', MAX_MEMORY_MIB), ...valkey], notes)
  },

  async members(plan) {
    if (!has('wrk') || !has('redis-benchmark')) return null
    const { installed, notes } = installedRivals('go', 'valkey-server')
    return measureMembers(plan, installed.has('go') ? await goServer() : null, installed.has('valkey-server'), notes)
  },

  large: measureLargeValues,

  async misses(plan) {
    return has('valkey-server') && has('memcached') && has('faketime') ? measureMisses(plan, options.traces) : null
  },

  hostile: measureHostile,

  sockets: ({ quick }) => measureSockets(new RegExp(quick ? options.scenes : ''), Number(options.seconds)),

  async latency() {
    return hasNetwork() ? measureLatency() : null
  },

  async failover(plan) {
    return hasNetwork() ? measureFailovers(plan.quick) : null
  },

  async stop(plan) {
    return hasNetwork() ? measureStops(plan.quick) : null
  },

  scale: measureScale,
}

/** The benchmarks of each section of the page. */
const PARTS: Readonly<Record<string, { page: string; names: readonly string[] }>> = {
  bench: { page: MAIN_PAGE, names: ['resp', 'http'] },
  'bench routes': { page: MAIN_PAGE, names: ['routes'] },
  'bench neighbours': { page: MAIN_PAGE, names: ['neighbours'] },
  'bench overload': { page: MAIN_PAGE, names: ['overload', 'small'] },
  'bench capacity': { page: 'docs/concepts/scaling.md', names: ['capacity'] },
  'bench aside': { page: MAIN_PAGE, names: ['aside'] },
  'bench paced': { page: MAIN_PAGE, names: ['paced'] },
  'bench applications': { page: PIPELINES_PAGE, names: ['applications'] },
  'bench millions': { page: 'docs/concepts/scaling.md', names: ['millions'] },
  'bench away': { page: RESULTS_PAGE, names: ['away'] },
  'bench trips': { page: PIPELINES_PAGE, names: ['trips'] },
  'bench quota': { page: RESULTS_PAGE, names: ['quota'] },
  'bench hour': { page: RESULTS_PAGE, names: ['hour'] },
  'bench kubernetes': { page: MAIN_PAGE, names: ['kubernetes'] },
  'bench scenarios': { page: 'docs/internals/kubernetes-tests.md', names: ['scenarios'] },
  'bench memory': { page: MAIN_PAGE, names: ['memory'] },
  'bench latency': { page: RESULTS_PAGE, names: ['latency'] },
  'bench members': { page: MAIN_PAGE, names: ['members'] },
  'bench failover': { page: RESULTS_PAGE, names: ['failover'] },
  'bench stop': { page: RESULTS_PAGE, names: ['stop'] },
  'bench wait': { page: MAIN_PAGE, names: ['wait'] },
  'bench scale': { page: 'docs/concepts/scaling.md', names: ['scale'] },
  'bench large': { page: RESULTS_PAGE, names: ['large'] },
  'bench misses': { page: 'docs/concepts/eviction.md', names: ['misses'] },
  'bench hostile': { page: RESULTS_PAGE, names: ['hostile'] },
  'bench sockets': { page: RESULTS_PAGE, names: ['sockets'] },
}

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string' },
    only: { type: 'string' },
    report: { type: 'string' },
    'store-mib': { type: 'string', default: '1400' },
    scenes: { type: 'string', default: '^300 ' },
    seconds: { type: 'string', default: '8' },
    traces: { type: 'string' },
    quick: { type: 'boolean', default: false },
  },
})
const plan: Plan = {
  quick: options.quick,
  rounds: wholeRounds(options.rounds ?? String(options.quick ? 1 : DEFAULT_ROUNDS)),
}
const chosen = options.only === undefined ? Object.keys(FIGURES) : options.only.split(',')
if (chosen.some((name) => FIGURES[name] === undefined))
  refuse(`--only names some of ${Object.keys(FIGURES).join(', ')}`)
const reason = whyUnsuitable()
if (reason !== null) refuse(reason)
const commit = String(execFileSync('git', ['rev-parse', '--short=8', 'HEAD'], { cwd: import.meta.dirname })).trim()
const startLoad = loadavg()[0]?.toFixed(1)
moveToLoadCore()
await run()

async function run(): Promise<void> {
  const sections = new Map<string, Section>()
  for (const name of chosen) {
    try {
      const measured = await FIGURES[name]?.(plan)
      if (!measured) continue
      sections.set(name, measured)
      console.log(`${sectionText(measured)}\n`)
    } catch (error) {
      process.exitCode = 1
      console.error(`${name}: ${(error as Error).message}`)
    }
  }
  for (const [part, { page, names }] of Object.entries(PARTS)) {
    if (!names.some((name) => chosen.includes(name))) continue
    const measured = names.flatMap((name) => sections.get(name) ?? [])
    if (options.quick || !names.every((name) => sections.has(name)))
      console.error(`${page}, ${part}: unchanged, because not all of it was measured in full`)
    else {
      const file = new URL(`../${page}`, import.meta.url)
      const texts = measured.map(sectionText)
      for (const { chart } of measured) if (chart !== undefined) writeFileSync(new URL(chart.file, file), chart.svg)
      const old = readFileSync(file, 'utf8')
      writeFileSync(file, withReport(old, part, [circumstances(part, names, page), ...texts].join('\n\n')))
      console.error(`${page}, ${part}: written`)
    }
  }
}

/** Names the command, the commit and the date, and the machine unless the main page names it. */
function circumstances(part: string, names: readonly string[], page: string): string {
  const isFromReport = part === 'bench kubernetes' || part === 'bench scenarios'
  const flags = [
    ...(options.rounds === undefined ? [] : [`--rounds ${plan.rounds}`]),
    `--only ${names.join(',')}`,
    ...(options.traces === undefined ? [] : ['--traces FOLDER']),
    ...(isFromReport ? ['--report FILE'] : []),
  ]
  const machine = describeMachine()
  const date = new Date().toISOString().slice(0, 10)
  const [introduction = ''] = readFileSync(new URL(`../${MAIN_PAGE}`, import.meta.url), 'utf8').split('<!--')
  const same = page === MAIN_PAGE ? '' : ` ([machine](${relative(dirname(page), MAIN_PAGE)}))`
  const isSame = introduction.replaceAll('\n', ' ').includes(machine)
  const when = `\`npm run bench -- ${flags.join(' ')}\`, commit ${commit}, ${date}${isSame ? same : `: ${machine}`}`
  if (isFromReport) return wrapped(`${when}.`)
  if (['bench misses', 'bench memory'].includes(part))
    return wrapped(`${when}; ${describePrograms(['valkey-server', 'memcached'])}.`)
  if (part !== 'bench') return wrapped(`${when}. Load average at the start: ${startLoad}.`)
  return wrapped(
    `${when}; ${describePrograms(['valkey-server', 'redis-benchmark', 'nginx', 'wrk', 'go'])}. ` +
      `Load average at the start: ${startLoad}. Ratios are medians of ${plan.rounds} alternating rounds.`,
  )
}

function has(load: Program): boolean {
  if (isInstalled(load)) return true
  console.error(`left out: ${missingMessage(load)}`)
  return false
}

function hasNetwork(): boolean {
  const reason = whyNoNetwork()
  if (reason !== null) console.error(`left out: ${reason}`)
  return reason === null
}

/** Returns the installed programs, and a note for each missing one. */
function installedRivals(...rivals: readonly Program[]): {
  readonly installed: ReadonlySet<Program>
  readonly notes: string[]
} {
  const installed = new Set(rivals.filter(isInstalled))
  const notes = rivals.filter((rival) => !installed.has(rival)).map((rival) => `Left out: ${missingMessage(rival)}.`)
  return { installed, notes }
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
