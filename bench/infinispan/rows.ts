/** The rows of the comparison with Infinispan. Each load goes through all members of a cluster. */
import { setTimeout as pause } from 'node:timers/promises'
import { sendLoad } from '../load.ts'
import { Clients, cacheAside, fill, VALUE } from '../production/clients.ts'
import { median } from '../rounds.ts'
import { cpuMicrosOf, type ServerProcess } from '../server-process.ts'

export interface Sizes {
  readonly keys: number
  /** The length of the paced warm-up, of a measurement of cores, and of a saturated run. */
  readonly warmUpMs: number
  readonly coresMs: number
  readonly runMs: number
}

export interface Row {
  readonly name: string
  readonly digits: number
  /** Rejects if a request fails. */
  measure(members: readonly ServerProcess[], sizes: Sizes): Promise<number>
}

export const CONNECTIONS = 16
const HOT_KEYS = 5000
const WARM_UP_RATE = 5000
/** A saturated row is the cheapest of its runs. A first run of `PROBE_REQUESTS` sizes them. */
const RUNS = 3
const PROBE_REQUESTS = 10_000
const RUN_LIMIT_MS = 30_000
const MIB = 1024 * 1024

/** Stores all keys, and runs the paced load until the compilers have done their work. */
export async function warmUp(members: readonly ServerProcess[], { keys, warmUpMs }: Sizes): Promise<void> {
  await fill(members, keys)
  using clients = new Clients(members, WARM_UP_RATE, cacheAside(keys))
  await clients.report(warmUpMs)
}

async function coresOf(members: readonly ServerProcess[], ms: number): Promise<number> {
  const [before, beganMs] = [cpuMicrosOf(members), performance.now()]
  await pause(ms)
  return (cpuMicrosOf(members) - before) / 1000 / (performance.now() - beganMs)
}

function paced(rate: number): Row {
  return {
    name: `${rate.toLocaleString('en')} requests/s, cores`,
    digits: 2,
    async measure(members, { keys, coresMs }) {
      using clients = new Clients(members, rate, cacheAside(keys))
      await clients.report(1000)
      const cores = await coresOf(members, coresMs)
      const { failed, text } = await clients.report(0)
      if (failed > 0) throw new Error(text)
      return cores
    },
  }
}

function saturated(name: 'GET' | 'SET', pipeline: number, hotKeys?: number): Row {
  const command = [name, 'key:__rand_int__', ...(name === 'SET' ? [VALUE] : [])]
  return {
    name: `\`${name}\`${hotKeys === undefined ? '' : ` of ${hotKeys} keys`}${pipeline > 1 ? `, pipeline ${pipeline}` : ''}, µs`,
    digits: 1,
    async measure(members, { keys, runMs }) {
      let [requests, least] = [PROBE_REQUESTS, Number.POSITIVE_INFINITY]
      for (let run = 0; run <= RUNS; run++) {
        const [before, beganMs] = [cpuMicrosOf(members), performance.now()]
        const load = { command, pipeline, requests, connections: CONNECTIONS, keys: hotKeys ?? keys }
        await Promise.all(members.map((member) => sendLoad(member, load, RUN_LIMIT_MS)))
        if (run > 0) least = Math.min(least, (cpuMicrosOf(members) - before) / requests / members.length)
        requests = Math.ceil((requests * runMs) / (performance.now() - beganMs))
      }
      return least
    },
  }
}

/**
 * In the order of a turn. The idle row is first, when the cluster has rested longest. Writes follow
 * reads of hot keys, so that they meet their loans.
 */
export const ROWS: readonly Row[] = [
  { name: 'idle, cores', digits: 3, measure: (members, { coresMs }) => coresOf(members, coresMs) },
  {
    name: 'memory of a member, MiB',
    digits: 0,
    measure: async (members) => median(members.map((member) => member.residentBytes() / MIB)),
  },
  paced(500),
  paced(2000),
  saturated('GET', 1),
  saturated('GET', 1, HOT_KEYS),
  saturated('SET', 1),
  saturated('GET', 16),
  saturated('GET', 16, HOT_KEYS),
  saturated('SET', 16),
]
