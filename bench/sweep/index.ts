/**
 * The sweep: the CPU time of each kind of Redis command, divided by Valkey's. It finds the commands
 * that no other benchmark times. The ratio of GET or SET is the price of the path that all commands
 * take, and the rest of a row is the price of its own code.
 */
import { sendLoad } from '../load.ts'
import { ask } from '../production/clients.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import { decimals, ratioText, type Section } from '../report.ts'
import { inTurn, median, type Plan, Samples, type Spread } from '../rounds.ts'
import type { ServerProcess } from '../server-process.ts'
import { replicatedValkey, valkeyServer } from '../servers.ts'
import { COMMANDS, fillForSweep, KEYS } from './commands.ts'

const CONNECTIONS = 8
const PIPELINE = 8
/** Ten pipelines on each connection. */
const LEAST_REQUESTS = 10 * CONNECTIONS * PIPELINE
const RUN_LIMIT_MS = 120_000
/** The CPU time of one run. A round takes the cheapest of its runs. */
const RUN_MICROS = 250_000
const RUNS = 2
/** V8 needs about a second to optimise the code of a command. */
const WARM_UP_RUNS = 5
const WORST_ROWS = 5

/** Sends one command to the first of some servers, and measures all of them. */
class Runs {
  readonly name: string
  readonly #servers: readonly ServerProcess[]
  readonly #command: readonly string[]
  #requests = LEAST_REQUESTS

  constructor(name: string, servers: readonly ServerProcess[], command: readonly string[]) {
    this.name = name
    this.#servers = servers
    this.#command = command
  }

  /** Returns the lowest CPU time per request of `count` runs, in µs. Each run sizes the next. */
  async cheapest(count: number, runMicros: number): Promise<number> {
    const cpuMicros = (): number => this.#servers.reduce((sum, server) => sum + server.threadMicros(), 0)
    let least = Number.POSITIVE_INFINITY
    for (let run = 0; run < count; run++) {
      const [requests, before] = [this.#requests, cpuMicros()]
      const load = { command: this.#command, requests, connections: CONNECTIONS, pipeline: PIPELINE, keys: KEYS }
      await sendLoad(this.#servers[0] as ServerProcess, load, RUN_LIMIT_MS)
      const micros = (cpuMicros() - before) / requests
      this.#requests = LEAST_REQUESTS * Math.max(1, Math.round(runMicros / micros / LEAST_REQUESTS))
      least = Math.min(least, micros)
    }
    return least
  }
}

/** Measures the commands whose names match `rows`. Prints each of them to stderr. */
export async function measureSweep(plan: Plan, rows: RegExp): Promise<Section> {
  const summary = async (shape: string, members: number): Promise<string[]> => {
    const ratios = await sweep(plan, rows, shape, members)
    const worst = [...ratios].sort(([, a], [, b]) => b - a).slice(0, WORST_ROWS)
    return [
      shape,
      decimals(median([...ratios.values()]), 2),
      ...['GET', 'SET'].map((name) => decimals(ratios.get(name) ?? null, 1)),
      worst.map(([name, ratio]) => `${name}: ${ratio.toFixed(1)}`).join('; '),
    ]
  }
  return {
    title: `${COMMANDS.size} kinds of command`,
    text:
      `CPU time of all processes, divided by Valkey's. ${CONNECTIONS} connections to one member send pipelines of ` +
      `${PIPELINE}, on small and large values. The three members run as in the chart, and are compared with Valkey ` +
      'and a replica. The command prints all rows.',
    head: ['', 'median', '`GET`', '`SET`', 'worst rows'],
    rows: [await summary('one member', 1), await summary('three members', 3)],
    notes: [],
  }
}

/** Returns the median ratio of each command. */
async function sweep(
  { quick, rounds }: Plan,
  rows: RegExp,
  shape: string,
  members: number,
): Promise<Map<string, number>> {
  await using pods = await Pods.start(members, DEFAULT_STORE_MIB)
  await using ends = new AsyncDisposableStack()
  const valkey = members === 1 ? ([await valkeyServer().start()] as const) : await replicatedValkey()
  for (const server of valkey) ends.defer(() => server.end())
  for (const server of [pods.at(0), valkey[0]]) await fillForSweep(server)
  await ask(valkey[0], 'WAIT', String(valkey.length - 1), '0')
  const runMicros = quick ? RUN_MICROS / 10 : RUN_MICROS
  const samples = new Samples<number>()
  const ratios = new Map<string, number>()
  for (const [row, command] of COMMANDS) {
    if (!rows.test(row)) continue
    const [ours, rival] = [new Runs('Jackdaw', pods.all, command), new Runs('Valkey', valkey, command)]
    await ours.cheapest(1 + (quick ? 0 : WARM_UP_RUNS), runMicros)
    await rival.cheapest(1, runMicros)
    for (let round = 0; round < rounds; round++)
      for (const runs of inTurn([ours, rival], round)) samples.add(row, runs.name, await runs.cheapest(RUNS, runMicros))
    const ratio = samples.ratio(row, ours.name, rival.name, Number) as Spread
    ratios.set(row, ratio.median)
    const times = [ours, rival].map(({ name }) => `${name} ${decimals(samples.median(row, name, Number), 1)} µs`)
    console.error(`${`${shape}, ${row}`.padEnd(40)} ${ratioText(ratio).padEnd(24)} ${times.join(', ')}`)
  }
  return ratios
}
