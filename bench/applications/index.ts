/** What applications get from three members, beside Valkey. `load.mjs` has the workloads. */
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { runProgram } from '../children.ts'
import { BOTH_CORES, HOST } from '../machine.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import { decimals, ratioText, type Section } from '../report.ts'
import { type Plan, Samples } from '../rounds.ts'
import type { ServerProcess } from '../server-process.ts'
import { valkeyServer } from '../servers.ts'
import { temporaryFolder } from '../temporary-folder.ts'

/** `mget` reads the keys of `import`. */
const WORKLOADS = {
  import: 'pipelines of 1,000 `SET`',
  mget: '`MGET` of 50 keys, six connections',
  contended: '`MGET` of 10 keys that others write',
  pushes: 'pipelines of `SET` and `LPUSH`',
  pairs: '`POST /set` of two pairs, `MSET` in Valkey',
  sessions: 'sessions: `HGETALL`, then `MULTI`',
  limits: 'rate limits: rate-limiter-flexible',
  jobs: 'BullMQ, 50 jobs in a call',
}
const WARM_SECONDS = 10
const SECONDS = 2
/** Until slots have moved to their members. */
const SETTLE_MS = 10_000
const PROGRAM_MS = 300_000

export async function measureApplications({ rounds, quick }: Plan): Promise<Section> {
  const cwd = temporaryFolder('applications')
  for (const file of ['package.json', 'load.mjs']) copyFileSync(join(import.meta.dirname, file), join(cwd, file))
  await runProgram('npm', ['install', '--silent'], PROGRAM_MS, { cwd })
  const rateOf = async (workload: string, servers: readonly ServerProcess[], seconds: number): Promise<number> => {
    const ports = servers.map(({ port, httpPort }) => `${port}:${httpPort ?? ''}`)
    const load = [process.execPath, 'load.mjs', workload, quick ? 1 : seconds, ...ports]
    return Number(await runProgram('taskset', ['--cpu-list', BOTH_CORES, ...load.map(String)], PROGRAM_MS, { cwd }))
  }
  const rows: string[][] = []
  for (const profile of ['cache', 'store']) {
    const isDurable = profile === 'store'
    await using pods = await Pods.start(3, DEFAULT_STORE_MIB, { isPersistent: isDurable }, { profile })
    await using rivals = new AsyncDisposableStack()
    const startValkey = async (...flags: string[]): Promise<ServerProcess> => {
      const server = rivals.adopt(await valkeyServer(isDurable, flags).start(), (one) => one.end())
      server.moveTo(BOTH_CORES)
      return server
    }
    const valkey = await startValkey()
    for (let replicas = isDurable ? 2 : 1; replicas > 0; replicas--)
      await startValkey('--replicaof', HOST, String(valkey.port))
    await pause(SETTLE_MS)
    const asked = isDurable ? [await pods.primary()] : pods.all
    const rates = new Samples<number>()
    for (const [workload, title] of Object.entries(WORKLOADS)) {
      if (workload === 'jobs' && !isDurable) continue
      await rateOf(workload, asked, WARM_SECONDS)
      for (let round = 0; round < rounds; round++) {
        rates.add(workload, 'own', await rateOf(workload, asked, SECONDS))
        rates.add(workload, 'rival', await rateOf(workload, [valkey], SECONDS))
      }
      const medians = ['own', 'rival'].map((subject) => decimals(rates.median(workload, subject, Number), 0))
      rows.push([`\`${profile}\`, ${title}`, ...medians, ratioText(rates.ratio(workload, 'own', 'rival', Number))])
    }
  }
  return {
    title: 'Applications on three members',
    text:
      'Calls per second with ioredis. For sessions and rate limits, 50 callers share one connection. Clients of `store` connect to its primary. ' +
      'Valkey has as many copies and the same log on disk, but waits for no replica. Servers and load share two cores.',
    head: ['', 'Jackdaw', 'Valkey', 'ratio'],
    rows,
    notes: [],
  }
}
