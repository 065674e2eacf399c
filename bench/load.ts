/** Runs redis-benchmark and wrk, and parses their output. */

import { fileURLToPath } from 'node:url'
import { runProgram } from './children.ts'
import { HOST, programPath } from './machine.ts'
import type { ServerProcess } from './server-process.ts'

export interface LoadFigures {
  readonly requests: number
  readonly perSecond: number
  readonly p99Ms: number
}

/** The result of one run. */
export interface Sample extends LoadFigures {
  /** CPU time of the server per request, in microseconds. */
  readonly cpuMicros: number
}

export interface RespLoad {
  /** `GET`, `SET`, or the words of any other command. */
  readonly command: string | readonly string[]
  readonly pipeline: number
  readonly requests: number
  readonly connections: number
  /** The keys are `key:` and twelve digits, with numbers below this one. */
  readonly keys: number
  /** For a `command` that is given by its name. */
  readonly valueBytes?: number
}

export interface HttpLoad {
  readonly path: string
  /** A file with one path per line, used in turn instead of `path`. See paths.lua. */
  readonly pathsFile?: string
  readonly seconds: number
  readonly connections: number
}

const PATHS_SCRIPT = fileURLToPath(new URL('paths.lua', import.meta.url))
/** A run that is slower fails. */
const SLOWEST_PER_SECOND = 2_000
const LATE_MS = 20_000

export function redisBenchmark(server: ServerProcess, load: RespLoad): Promise<Sample> {
  const { command, requests } = load
  return sampled(server, async () => {
    const csv = await sendLoad(server, load, LATE_MS + (requests * 1_000) / SLOWEST_PER_SECOND)
    return { requests, ...parseRedisBenchmark(csv, typeof command === 'string' ? command : command.join(' ')) }
  })
}

/** Runs redis-benchmark, and returns its output. Rejects if a reply is an error. */
export function sendLoad({ port }: ServerProcess, load: RespLoad, limitMs: number): Promise<string> {
  const { command, valueBytes = 1 } = load
  const flags = {
    h: HOST,
    p: port,
    n: load.requests,
    c: load.connections,
    P: load.pipeline,
    d: valueBytes,
    r: load.keys,
  }
  const words = typeof command === 'string' ? ['-t', command.toLowerCase()] : command
  const args = [...Object.entries(flags).flatMap(([flag, value]) => [`-${flag}`, String(value)]), '--csv', ...words]
  return runProgram(programPath('redis-benchmark'), args, limitMs)
}

/** Stores a script, for EVALSHA. */
export async function loadScript({ port }: ServerProcess, script: string): Promise<void> {
  await runProgram(
    programPath('redis-benchmark'),
    ['-h', HOST, '-p', String(port), '-n', '1', 'script', 'load', script],
    LATE_MS,
  )
}

export async function wrk(server: Pick<ServerProcess, 'port' | 'cpuMicros'>, load: HttpLoad): Promise<Sample> {
  const { path, pathsFile, seconds, connections } = load
  const script = pathsFile === undefined ? [] : ['-s', PATHS_SCRIPT]
  const args = [
    '-t1',
    `-c${connections}`,
    `-d${seconds}s`,
    '--latency',
    ...script,
    `http://${HOST}:${server.port}${path}`,
  ]
  if (pathsFile !== undefined) args.push('--', pathsFile)
  return sampled(server, async () => parseWrk(await runProgram(programPath('wrk'), args, LATE_MS + seconds * 1_000)))
}

async function sampled(server: Pick<ServerProcess, 'cpuMicros'>, run: () => Promise<LoadFigures>): Promise<Sample> {
  const before = server.cpuMicros()
  const figures = await run()
  return { ...figures, cpuMicros: (server.cpuMicros() - before) / figures.requests }
}

/** Parses the output of `redis-benchmark --csv`: a header, and a line for each command. */
export function parseRedisBenchmark(csv: string, command: string): Pick<LoadFigures, 'perSecond' | 'p99Ms'> {
  const lines = csv.split('\n').map((line) => line.split(',').map((cell) => cell.trim().replace(/^"(.*)"$/, '$1')))
  const names = lines.find((cells) => cells[0] === 'test')
  const row = lines.find((cells) => cells[0] === command)
  const figure = (name: string): number => Number(row?.[names?.indexOf(name) ?? -1])
  const figures = { perSecond: figure('rps'), p99Ms: figure('p99_latency_ms') }
  if (!(figures.perSecond > 0) || !(figures.p99Ms >= 0))
    throw new Error(`redis-benchmark had unexpected output: ${csv.trim()}`)
  return figures
}

const UNIT_MS: Readonly<Record<string, number>> = { us: 0.001, ms: 1, s: 1_000, m: 60_000 }

/**
 * Parses the output of `wrk --latency`. Throws if responses had a status other than 200, or if
 * connections failed.
 */
export function parseWrk(text: string): LoadFigures {
  const trouble = /^\s*(?:Non-2xx or 3xx responses|Socket errors):.*$/m.exec(text)
  if (trouble !== null) throw new Error(`wrk reported errors: ${trouble[0].trim()}`)
  const requests = /^\s*(\d+) requests in /m.exec(text)?.[1]
  const perSecond = /^Requests\/sec:\s*([\d.]+)$/m.exec(text)?.[1]
  const p99 = /^\s*99%\s+([\d.]+)(us|ms|s|m) ?$/m.exec(text)
  if (requests === undefined || perSecond === undefined || p99 === null || requests === '0')
    throw new Error(`wrk had unexpected output: ${text.trim()}`)
  return {
    requests: Number(requests),
    perSecond: Number(perSecond),
    p99Ms: Number(p99[1]) * (UNIT_MS[p99[2] as string] as number),
  }
}
