/**
 * Measures the miss ratio of real servers with the same memory, and the error of the advice on
 * size. All servers replay a trace at the same time.
 *
 * A trace stands for an hour, but is replayed in seconds. The clocks of Valkey and memcached count
 * seconds and minutes, so `faketime` makes them run faster by the same factor.
 */
import { userInfo } from 'node:os'
import type { TopReport } from '../../src/observability/top/top-report.ts'
import { freePorts } from '../../test/support/free-ports.ts'
import { RawClient } from '../../test/support/raw-resp.ts'
import { BOTH_CORES, fasterClock, HOST, programPath } from '../machine.ts'
import type { Section } from '../report.ts'
import type { Plan } from '../rounds.ts'
import { ServerProcess } from '../server-process.ts'
import { jackdawMembers } from '../servers.ts'
import { chartOf, type Panel } from './chart.ts'
import { MEMCACHED, replay, resp } from './replay.ts'
import { dataBytesOf, generatedTraces, type Trace, tracesIn } from './traces.ts'

const MIB = 2 ** 20
const HOUR_MS = 3_600_000
/** The smallest memory, as a share of the data of a trace. It is doubled twice. */
const SMALLEST_SHARE = 0.1
const READS_PER_MS = 12
const MIN_REPLAY_MS = 10_000

interface Run {
  readonly trace: Trace
  readonly mib: number
  readonly durationMs: number
}

interface Result {
  readonly missRatio: number
  /** What the advice says about twice the memory. */
  readonly projected?: number | undefined
}

const SERVERS: Readonly<Record<string, (run: Run) => Promise<Result>>> = {
  Jackdaw: (run) => onJackdaw(run, {}),
  'Jackdaw, LRU': (run) => onJackdaw(run, { 'eviction-policy': 'allkeys-lru' }),
  'Valkey, LRU': (run) => onValkey(run, 'allkeys-lru'),
  'Valkey, LFU': (run) => onValkey(run, 'allkeys-lfu'),
  memcached: onMemcached,
}

/** `folder` has further traces. */
export async function measureMisses({ quick }: Plan, folder: string | undefined): Promise<Section> {
  const rows: string[][] = []
  const panels: Panel[] = []
  const notes: string[] = []
  const groups = {
    generated: generatedTraces(quick ? 50_000 : 200_000),
    other: folder === undefined ? [] : tracesIn(folder),
  }
  for (const [group, traces] of Object.entries(groups)) {
    const changes: number[] = []
    const errors: number[] = []
    for (const trace of traces) {
      const smallest = Math.ceil((dataBytesOf(trace) * SMALLEST_SHARE) / MIB)
      const sizesMib = [smallest, 2 * smallest, 4 * smallest]
      const durationMs = Math.max(MIN_REPLAY_MS, trace.reads.length / READS_PER_MS)
      const bySize: number[][] = []
      let projected: number | undefined
      for (const mib of sizesMib) {
        console.error(`misses: ${trace.name}, ${mib} MiB`)
        const results = await Promise.all(Object.values(SERVERS).map((measure) => measure({ trace, mib, durationMs })))
        const ratios = results.map(({ missRatio }) => missRatio)
        const [own, , lru, lfu] = ratios as [number, number, number, number]
        const change = own / Math.min(lru, lfu) - 1
        changes.push(change)
        if (projected !== undefined) errors.push(Math.abs(projected - own))
        bySize.push(ratios)
        rows.push([trace.name, String(mib), ...ratios.map(points), `${points(change)} %`, points(projected)])
        projected = results[0]?.projected
      }
      const ratios = Object.keys(SERVERS).map((_, i) => bySize.map((row) => row[i] as number))
      panels.push({ title: trace.name, sizesMib, ratios })
    }
    if (changes.length === 0) continue
    notes.push(
      `The ${group} traces on average: ${points(meanOf(changes))} % misses against the better policy of Valkey. ` +
        `The mean error of the advice is ${points(meanOf(errors))} percentage points.`,
    )
  }
  return {
    title: 'Miss ratio in %',
    text:
      'A GET, and a SET after each miss, from an empty cache. Each server has the same memory above its empty state. ' +
      '"Advice" is what Jackdaw has predicted for this row with half of the memory.',
    head: ['trace', 'MiB', ...Object.keys(SERVERS), 'against Valkey', 'advice'],
    rows,
    notes,
    chart: { name: 'Miss ratio by memory', file: 'miss-ratio.svg', svg: chartOf(Object.keys(SERVERS), panels) },
  }
}

async function onJackdaw({ trace, mib, durationMs }: Run, flags: Record<string, string>): Promise<Result> {
  const given = { 'max-memory-bytes': `${mib + 1}MiB`, ...flags }
  const [server] = (await jackdawMembers(1, given, { cores: BOTH_CORES })) as [ServerProcess]
  try {
    await limitMemory(server, mib)
    const missRatio = await replay(trace, server.port, resp((1000 * durationMs) / HOUR_MS), durationMs)
    const { advice } = (await (await fetch(`http://${HOST}:${server.httpPort}/top`)).json()) as TopReport
    return { missRatio, projected: advice?.sizes.find(({ factor }) => factor === 2)?.missRatio }
  } finally {
    await server.end()
  }
}

async function onValkey({ trace, mib, durationMs }: Run, policy: string): Promise<Result> {
  const args = (port: string): string[] => ['--bind', HOST, '--port', port, '--save', '', '--maxmemory-policy', policy]
  const server = await startRival('valkey-server', args, durationMs)
  try {
    await limitMemory(server, mib)
    return { missRatio: await replay(trace, server.port, resp(1000), durationMs) }
  } finally {
    await server.end()
  }
}

async function onMemcached({ trace, mib, durationMs }: Run): Promise<Result> {
  const args = (port: string): string[] => [
    '-l',
    HOST,
    '-p',
    port,
    '-t',
    '1',
    '-m',
    `${mib}`,
    '-u',
    userInfo().username,
  ]
  const server = await startRival('memcached', args, durationMs)
  try {
    return { missRatio: await replay(trace, server.port, MEMCACHED, durationMs) }
  } finally {
    await server.end()
  }
}

async function startRival(
  name: 'valkey-server' | 'memcached',
  argsOf: (port: string) => string[],
  durationMs: number,
): Promise<ServerProcess> {
  const [port] = (await freePorts(1)) as [number]
  const args = [...fasterClock(HOUR_MS / durationMs), programPath(name), ...argsOf(String(port))]
  return ServerProcess.start({ name, command: 'env', args, port, cores: BOTH_CORES })
}

/** Sets the limit to `mib` above the memory of the empty server. */
async function limitMemory({ port }: ServerProcess, mib: number): Promise<void> {
  const client = await RawClient.connect({ host: HOST, port })
  const emptyBytes = Number(/used_memory:(\d+)/.exec((await client.ask('INFO', 'memory')).toString())?.[1])
  const reply = await client.ask('CONFIG', 'SET', 'maxmemory', String(emptyBytes + Math.round(mib * MIB)))
  client.close()
  if (reply.toString() !== '+OK\r\n') throw new Error(`cannot set the memory limit: ${reply}`)
}

function points(share: number | undefined): string {
  return share === undefined || Number.isNaN(share) ? '-' : (100 * share).toFixed(1)
}

function meanOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0) / numbers.length
}
