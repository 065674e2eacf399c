/** How long the small requests of an application take while a bulk job overloads three members. */
import { Agent } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { call } from '../../test/support/http-client.ts'
import { Child } from '../children.ts'
import { HOST, programPath } from '../machine.ts'
import { DEFAULT_STORE_MIB, Pods } from '../production/pods.ts'
import type { Section } from '../report.ts'
import { median, type Plan } from '../rounds.ts'
import { fill, keyOf, pairsOf, portOf, setOf, Traffic } from './traffic.ts'

const KEYS = 100_000
/** For each member. */
const CONNECTIONS = 300
const RAMP_MS = 3000

type Load = (pods: Pods, seconds: number) => Promise<unknown>

const imports =
  (pairs: number): Load =>
  (pods, seconds) =>
    new Traffic([setOf(pairsOf(pairs))]).attempt(pods.all, CONNECTIONS, seconds)

const pipelines: Load = async (pods, seconds) => {
  const flags = `-h ${HOST} -c ${CONNECTIONS} -P 500 -t set -d 100 -r ${KEYS} -n 1000000000 -q`.split(' ')
  const loads = pods.all.map(({ port }) => new Child(programPath('redis-benchmark'), [...flags, '-p', String(port)]))
  await pause(1000 * seconds)
  for (const load of loads) load.kill()
}

const LOADS: Record<string, Load> = {
  nothing: (_, seconds) => pause(1000 * seconds),
  'imports of 300 pairs': imports(300),
  'imports of 16 pairs': imports(16),
  'pipelines of 500 `SET`': pipelines,
}

/** Each client has its own connection, and sends a request every `everyMs`, answered or not. */
const CLIENTS: Record<string, { everyMs: number; ask: (redis: Redis, http: Http, i: number) => Promise<unknown> }> = {
  'one `GET`': { everyMs: 50, ask: (redis, _, i) => redis.get(keyOf(i)) },
  '`MGET` of three keys': { everyMs: 50, ask: (redis, _, i) => redis.mget([i, i + 1, i + 2].map(keyOf)) },
  '`MULTI`, `INCR`, `EXPIRE`': { everyMs: 50, ask: (redis) => redis.multi().incr('rate').expire('rate', 60).exec() },
  '1,000 `GET` a second': { everyMs: 1, ask: (redis, _, i) => redis.get(keyOf(i)) },
  '`POST /get` of three keys': { everyMs: 50, ask: (_, http, i) => http('/get', [i, i + 1, i + 2].map(keyOf)) },
  '`/search` for 10 keys': { everyMs: 50, ask: (_, http) => http('/search?prefix=key:00000000500') },
}

type Http = (path: string, body?: object) => Promise<void>

export async function measureSmallRequests({ quick }: Plan): Promise<Section> {
  const seconds = quick ? 2 : 8
  await using pods = await Pods.start(3, DEFAULT_STORE_MIB)
  await fill(pods.at(0), KEYS)
  const columns: string[][] = []
  for (const load of Object.values(LOADS)) {
    const probes = Object.values(CLIENTS).map((client) => probe(pods, client, seconds))
    const [cells] = await Promise.all([Promise.all(probes), load(pods, seconds + RAMP_MS / 1000)])
    columns.push(cells)
    await pause(RAMP_MS)
  }
  return {
    title: 'Small requests beside a bulk job',
    text:
      `Three members have 100,000 keys of 100 B, and a bulk job has ${3 * CONNECTIONS} connections. Each row is one client, ` +
      'with ioredis or HTTP. The cells have its median and its 99th percentile in ms, from the fourth second ' +
      'on, and any failed requests.',
    head: ['beside', ...Object.keys(LOADS)],
    rows: Object.keys(CLIENTS).map((name, row) => [name, ...columns.map((cells) => cells[row] ?? '')]),
    notes: [],
  }
}

async function probe(pods: Pods, { everyMs, ask }: (typeof CLIENTS)[string], seconds: number): Promise<string> {
  const redis = new Redis(pods.at(0).port, HOST)
  const agent = new Agent({ keepAlive: true })
  const http: Http = async (path, body) => {
    const options = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
    const { status } = await call(portOf(pods.at(0)), path, { agent, ...options })
    if (status !== 200) throw new Error(`${path} has returned ${status}`)
  }
  const times: Promise<number>[] = []
  let failed = 0
  for (const beginMs = performance.now(); times.length * everyMs < RAMP_MS + 1000 * seconds; ) {
    const earlyMs = beginMs + times.length * everyMs - performance.now()
    if (earlyMs > 0) await pause(earlyMs)
    const sentMs = performance.now()
    const answered = ask(redis, http, (times.length * 7919) % (KEYS - 2)).catch(() => failed++)
    times.push(answered.then(() => performance.now() - sentMs))
  }
  const timesMs = (await Promise.all(times)).slice(RAMP_MS / everyMs).sort((a, b) => a - b)
  redis.disconnect()
  agent.destroy()
  const cell = `${median(timesMs).toFixed(1)} (${timesMs[Math.floor(0.99 * timesMs.length)]?.toFixed(0)})`
  return failed === 0 ? cell : `${cell}, **${failed} failed**`
}
