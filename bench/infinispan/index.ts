/**
 * Compares three members with three of Infinispan. docs/concepts/benchmarks.md lists how the
 * set-ups differ.
 *
 * A warm-up takes as long as a round, so all clusters keep running. Only one has a load at a time.
 * After a failed row, a cluster may still be busy or broken, so a new one replaces it.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { BOTH_CORES } from '../machine.ts'
import { VALUE } from '../production/clients.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import { decimals, ratioText, type Section } from '../report.ts'
import { inTurn, type Plan, Samples } from '../rounds.ts'
import type { ServerProcess } from '../server-process.ts'
import { jackdawMembers } from '../servers.ts'
import { buildInfinispan, INFINISPAN_VERSION, infinispanMembers } from './members.ts'
import { CONNECTIONS, ROWS, type Row, type Sizes, warmUp } from './rows.ts'

const MEMBERS = 3
const FULL: Sizes = { keys: 300_000, warmUpMs: 40_000, coresMs: 5000, runMs: 2500 }
const QUICK: Sizes = { keys: 10_000, warmUpMs: 1000, coresMs: 1000, runMs: 300 }
/** Before each turn, the previous cluster gets this long to replicate and to collect garbage. */
const REST_MS = 2000

class Cluster implements AsyncDisposable {
  readonly name: string
  /** The round in which a row has failed. The row is not tried again. */
  readonly failures = new Map<Row, number>()
  readonly #start: () => Promise<ServerProcess[]>
  #members: ServerProcess[] = []

  constructor(name: string, start: () => Promise<ServerProcess[]>) {
    this.name = name
    this.#start = start
  }

  /** Starts and warms the members, unless they are running. */
  async members(sizes: Sizes): Promise<readonly ServerProcess[]> {
    if (this.#members.length > 0) return this.#members
    console.error(`${this.name}: start and warm-up`)
    this.#members = await this.#start()
    await warmUp(this.#members, sizes)
    await pause(REST_MS)
    return this.#members
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const member of this.#members.splice(0)) await member.end()
  }
}

export async function measureInfinispan({ quick, rounds }: Plan): Promise<Section> {
  const sizes = quick ? QUICK : FULL
  const classPath = await buildInfinispan()
  const alike = { 'max-memory-bytes': `${DEFAULT_STORE_MIB}MiB`, 'max-stale-ms': 1000 }
  await using cache = new Cluster('`cache`', async () => (await Pods.start(MEMBERS, DEFAULT_STORE_MIB)).all)
  await using rival = new Cluster('Infinispan', () => infinispanMembers(classPath, MEMBERS))
  await using like = new Cluster('`like-infinispan`', () => jackdawMembers(MEMBERS, alike, { cores: BOTH_CORES }))
  const samples = new Samples<number>()
  for (const cluster of [rival, cache, like]) await cluster.members(sizes)
  for (let round = 0; round < rounds; round++)
    for (const cluster of inTurn([cache, rival, like], round)) await takeTurn(cluster, round, sizes, samples)

  const clusters = [rival, cache, like]
  const figure = (row: Row, { name, failures }: Cluster): string =>
    failures.has(row)
      ? `failed in round ${failures.get(row)}`
      : decimals(samples.median(row.name, name, Number), row.digits)
  const ratio = (row: Row, { name, failures }: Cluster): string =>
    ratioText(failures.has(row) || rival.failures.has(row) ? null : samples.ratio(row.name, rival.name, name, Number))
  return {
    title: `Three members beside Infinispan ${INFINISPAN_VERSION}`,
    text:
      `CPU time of all processes, with ${sizes.keys.toLocaleString('en')} keys of ${VALUE.length} B. Above a ratio ` +
      'of 1, Jackdaw is ahead. The paced rows have the [ordinary load](#side-by-side). In the rows with µs per ' +
      `request, redis-benchmark saturates each member with ${CONNECTIONS} connections. Servers and load share two cores.`,
    head: ['', ...clusters.map(({ name }) => name), ...[cache, like].map(({ name }) => `${rival.name} / ${name}`)],
    rows: ROWS.map((row) => [
      row.name,
      ...clusters.map((each) => figure(row, each)),
      ratio(row, cache),
      ratio(row, like),
    ]),
    notes: [],
  }
}

async function takeTurn(cluster: Cluster, round: number, sizes: Sizes, samples: Samples<number>): Promise<void> {
  await pause(REST_MS)
  for (const row of ROWS.filter((each) => !cluster.failures.has(each))) {
    const members = await cluster.members(sizes)
    const what = `round ${round + 1}, ${cluster.name}, ${row.name}`
    try {
      const figure = await row.measure(members, sizes)
      samples.add(row.name, cluster.name, figure)
      console.error(`${what}: ${figure.toFixed(row.digits)}`)
    } catch (error) {
      console.error(`${what}: ${(error as Error).message}`)
      cluster.failures.set(row, round + 1)
      await cluster[Symbol.asyncDispose]()
    }
  }
}
