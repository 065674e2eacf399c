/** The keys and the load that the benchmarks of the HTTP gateway share. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SeededRandom, shuffle } from '../../src/lib/random.ts'
import { runProgram } from '../children.ts'
import { HTTP_VALUE, post } from '../http.ts'
import { HOST, programPath } from '../machine.ts'
import type { ServerProcess } from '../server-process.ts'
import { temporaryFolder } from '../temporary-folder.ts'

const PAIRS_AT_A_TIME = 1000
const LATE_SECONDS = 20

export const keyOf = (i: number): string => `key:${String(i).padStart(12, '0')}`
export const portOf = (server: ServerProcess): number => server.httpPort ?? server.port

/** Pairs with values of 100 B, in random order. */
export function pairsOf(count: number, from: number = 0): Record<string, string> {
  const pairs = Array.from({ length: count }, (_, i) => [keyOf(from + i), HTTP_VALUE])
  return Object.fromEntries(shuffle(new SeededRandom(1), pairs))
}

/** The request `POST /set`, for `Traffic`. */
export function setOf(pairs: object): string {
  return `/set\t${JSON.stringify(pairs)}`
}

export async function fill(server: ServerProcess, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += PAIRS_AT_A_TIME)
    await post({ port: portOf(server) }, pairsOf(PAIRS_AT_A_TIME, from))
}

export interface Usage {
  readonly requests: number
  readonly bytes: number
  /** For each request: the CPU time of all servers, and of the busiest one. */
  readonly cpuMicros: number
  readonly busiestMicros: number
  /** For each request: the system calls with which the servers have written. */
  readonly writes: number
}

interface Outcome {
  readonly successes: number
  readonly failures: number
  readonly bytes: number
}

export class Traffic {
  readonly #file = join(temporaryFolder('traffic'), 'requests')
  readonly #count: number

  /** Each request is a path, or a path, a tab and the body of a POST. */
  constructor(requests: readonly string[]) {
    writeFileSync(this.#file, `${requests.join('\n')}\n`)
    this.#count = requests.length
  }

  /** Saturates each server through `connections` connections. Throws if a request fails. */
  async run(servers: readonly ServerProcess[], connections: number, seconds: number): Promise<Usage> {
    const before = servers.map((server) => ({ server, micros: server.cpuMicros(), writes: writesOf(server) }))
    const { successes: requests, failures, bytes } = await this.attempt(servers, connections, seconds)
    if (failures !== 0) throw new Error(`wrk reported ${failures} errors and ${requests} successful requests`)
    const costs = before.map(({ server, micros }) => (server.cpuMicros() - micros) / requests)
    return {
      requests,
      bytes,
      cpuMicros: sum(costs),
      busiestMicros: Math.max(...costs),
      writes: sum(before.map(({ server, writes }) => writesOf(server) - writes)) / requests,
    }
  }

  /** Like `run`, but counts the requests that fail. */
  async attempt(servers: readonly ServerProcess[], connections: number, seconds: number): Promise<Outcome> {
    const script = join(import.meta.dirname, 'requests.lua')
    const flags = ['-t1', `-c${connections}`, `-d${seconds}s`, `-T${LATE_SECONDS}s`, '-s', script]
    const loads = await Promise.all(
      servers.map(async (server, i) => {
        const first = String(Math.floor((this.#count * i) / servers.length))
        const args = [...flags, `http://${HOST}:${portOf(server)}`, '--', this.#file, first]
        const output = await runProgram(programPath('wrk'), args, 1000 * (seconds + LATE_SECONDS))
        return output.trim().split(/\s/).slice(-4).map(Number)
      }),
    )
    const [responses = 0, bytes = 0, refused = 0, broken = 0] = [0, 1, 2, 3].map((column) =>
      sum(loads.map((load) => load[column] ?? Number.NaN)),
    )
    return { successes: responses - refused, failures: refused + broken, bytes }
  }
}

function writesOf({ pid }: ServerProcess): number {
  return Number(/syscw: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])
}

function sum(figures: readonly number[]): number {
  return figures.reduce((a, b) => a + b, 0)
}
