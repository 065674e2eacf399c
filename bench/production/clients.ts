/**
 * Clients that send at their own pace. Requests are due at random times (a Poisson process),
 * whether or not earlier ones were answered. So a response time includes the wait for a connection.
 */
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import { type Random, randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { encodeCommand, RawClient } from '../../test/support/raw-resp.ts'
import { milliseconds } from '../cluster/figure.ts'
import { HOST } from '../machine.ts'
import type { ServerProcess } from '../server-process.ts'

export const VALUE: string = 'x'.repeat(300)
const CONNECTIONS = 48
const ANSWER_MS = 10_000
const FILL_BATCH = 500

/** Sends one request of a load. Rejects if it fails. */
export type Request = (line: RawClient, random: Random) => Promise<unknown>

export interface Responses {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly failed: number
  readonly text: string
}

const keyOf = (i: number): string => `key:${String(i).padStart(12, '0')}`
const setOf = (i: number): string[] => ['SET', keyOf(i), VALUE, 'EX', '86400']

function connect({ port }: Pick<ServerProcess, 'port'>): Promise<RawClient> {
  return RawClient.connect({ host: HOST, port }, ANSWER_MS)
}

/** Sends a pipeline and returns its last reply. Rejects if any reply is an error. */
async function send(line: RawClient, ...commands: string[][]): Promise<string> {
  const replies = (await line.exchange([Buffer.concat(commands.map(encodeCommand))], commands.length)).map(String)
  const error = replies.find((reply) => reply.startsWith('-'))
  if (error !== undefined) throw new Error(error.trim())
  return replies.at(-1) as string
}

/** Sends one command on a connection of its own. */
export function ask(server: Pick<ServerProcess, 'port'>, ...command: string[]): Promise<string> {
  return askAll(server, [command])
}

/** Sends a pipeline on a connection of its own, and returns its last reply. */
export async function askAll(server: Pick<ServerProcess, 'port'>, commands: readonly string[][]): Promise<string> {
  const line = await connect(server)
  return send(line, ...commands).finally(() => line.close())
}

export async function fill(servers: readonly ServerProcess[], keys: number): Promise<void> {
  let next = 0
  const through = async (server: ServerProcess): Promise<void> => {
    const line = await connect(server)
    while (next < keys)
      await send(line, ...Array.from({ length: Math.min(FILL_BATCH, keys - next) }, () => setOf(next++)))
    line.close()
  }
  await Promise.all(servers.map(through))
}

/** Reads by Zipf's law, and writes after a miss. One request in twenty is a write in any case. */
export function cacheAside(keys: number): Request {
  return async (line, random) => {
    if (randomBelow(random, 20) === 0) return send(line, setOf(randomBelow(random, keys)))
    const i = Math.floor(keys ** random.next())
    return (await send(line, ['GET', keyOf(i)])).startsWith('$-1') && send(line, setOf(i))
  }
}

interface Client {
  readonly server: ServerProcess
  line: RawClient | null
}

export class Clients implements Disposable {
  readonly #request: Request
  readonly #random = new SeededRandom(1)
  readonly #all: Client[]
  readonly #idle: Client[]
  /** When each request that waits for a client was due. */
  readonly #dueMs: number[] = []
  readonly #micros = createHistogram()
  #failures: string[] = []
  #timer: NodeJS.Timeout

  constructor(servers: readonly ServerProcess[], perSecond: number, request: Request) {
    this.#all = Array.from({ length: CONNECTIONS }, (_, i) => ({
      server: servers[i % servers.length] as ServerProcess,
      line: null,
    }))
    this.#idle = [...this.#all]
    this.#request = request
    let nextMs = performance.now()
    const tick = (): void => {
      const nowMs = performance.now()
      for (; nextMs <= nowMs; nextMs += (-Math.log(1 - this.#random.next()) * 1000) / perSecond) {
        this.#dueMs.push(nowMs)
        const client = this.#idle.shift()
        if (client !== undefined) void this.#work(client)
      }
      this.#timer = setTimeout(tick, nextMs - nowMs)
    }
    this.#timer = setTimeout(tick)
  }

  /** Waits for `ms`, and then describes the responses since the previous report. */
  async report(ms: number): Promise<Responses> {
    await pause(ms)
    const [p50Ms, p99Ms] = [this.#micros.percentile(50) / 1000, this.#micros.percentile(99) / 1000]
    const failed = this.#failures.length
    const text =
      `p50 ${milliseconds(p50Ms)}, p99 ${milliseconds(p99Ms)}, longest ${milliseconds(this.#micros.max / 1000)}; ` +
      `${failed} of ${this.#micros.count.toLocaleString('en')} failed`
    if (failed > 0) console.error(`${failed} requests failed, the first with: ${this.#failures[0]}`)
    this.#micros.reset()
    this.#failures = []
    return { p50Ms, p99Ms, failed, text }
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
    this.#dueMs.length = 0
    for (const client of this.#all) disconnect(client)
  }

  async #work(client: Client): Promise<void> {
    for (let dueMs = this.#dueMs.shift(); dueMs !== undefined; dueMs = this.#dueMs.shift()) {
      try {
        client.line ??= await connect(client.server)
        await this.#request(client.line, this.#random)
      } catch (error) {
        this.#failures.push((error as Error).message)
        disconnect(client)
      }
      this.#micros.record(Math.ceil(1000 * (performance.now() - dueMs)))
    }
    this.#idle.push(client)
  }
}

function disconnect(client: Client): void {
  client.line?.close()
  client.line = null
}
