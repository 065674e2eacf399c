/** An hour of mixed load on a full cache, with clients that come and go. It shows leaks. */
import { randomBelow } from '../../src/lib/random.ts'
import { HOST } from '../machine.ts'
import type { Section } from '../report.ts'
import type { Plan } from '../rounds.ts'
import { cpuMicrosOf } from '../server-process.ts'
import { ask, Clients, cacheAside, fill, keyOf, type Request, send, VALUE } from './clients.ts'
import { KEYS_PER_MIB, Pods } from './pods.ts'

/** Small enough for the load to replace the entries several times. */
const STORE_MIB = 32
const KEYS = 2 * STORE_MIB * KEYS_PER_MIB
const RATE = 120
const INTERVALS = 12
const FIGURES = ['memory, MiB', 'p50, ms', 'p99, ms', 'cores', 'failed']

export async function measureHour({ quick }: Plan): Promise<Section> {
  const intervalMs = (quick ? 60_000 : 3_600_000) / INTERVALS
  await using pods = await Pods.start(3, STORE_MIB)
  await fill(pods.all, KEYS)
  using clients = new Clients(pods.all, RATE, mixed(pods))
  clients.churn = 1 / 20
  const head = ['minute']
  const rows = FIGURES.map((name) => [name])
  for (let interval = 1; interval <= INTERVALS; interval++) {
    const before = cpuMicrosOf(pods.all)
    const { p50Ms, p99Ms, failed } = await clients.report(intervalMs)
    const mib = Math.max(...pods.all.map((server) => server.anonymousBytes())) / 2 ** 20
    const cores = (cpuMicrosOf(pods.all) - before) / 1000 / intervalMs
    const cells = [mib.toFixed(0), p50Ms.toFixed(1), p99Ms.toFixed(0), cores.toFixed(2), String(failed)]
    head.push(((interval * intervalMs) / 60_000).toFixed(quick ? 1 : 0))
    for (const [i, cell] of cells.entries()) rows[i]?.push(cell)
    console.error([head, ...rows].map((row) => `${row[0]}: ${row.at(-1)}`).join('; '))
  }
  return {
    title: 'An hour of mixed load',
    text:
      `Three full members of ${STORE_MIB} MiB get ${RATE} requests per second, from clients that come and go. ` +
      'Memory is that of the largest process, without files.',
    head,
    rows,
    notes: [],
  }
}

/** Half of the requests are those of a plain cache. The others use many features in equal parts. */
function mixed(pods: Pods): Request {
  const plain = cacheAside(10 * KEYS)
  const http = async (n: number, path: string): Promise<void> => {
    const response = await fetch(`http://${HOST}:${pods.at(n % 3).httpPort}${path}`)
    const body = await response.text()
    if (!response.ok && response.status !== 404) throw new Error(body)
  }
  return (line, random) => {
    if (random.next() < 0.5) return plain(line, random)
    const n = randomBelow(random, KEYS)
    const [key, few] = [keyOf(n), n % 200]
    const requests = [
      () => send(line, ['SET', key, 'x'.repeat(100_000 ** random.next())]),
      () => send(line, ['SET', key, VALUE, 'EX', String(1 + few)]),
      () => send(line, ['DEL', key]),
      () => send(line, ['MGET', key, keyOf(few), keyOf(n + 1)]),
      () => send(line, ['HSET', `hash:${few}`, String(n % 23), VALUE], ['HGETALL', `hash:${few}`]),
      () => send(line, ['LPUSH', `list:${few}`, VALUE], ['LTRIM', `list:${few}`, '0', '19']),
      () => send(line, ['ZINCRBY', `ranks:${few}`, '1', String(n % 101)]),
      () => send(line, ['MULTI'], ['INCR', `count:${n}`], ['EXPIRE', `count:${n}`, '60'], ['EXEC']),
      () => send(line, ['EVAL', "return redis.call('STRLEN', KEYS[1])", '1', key]),
      () => (few < 50 ? ask(pods.at(n % 3), 'SUBSCRIBE', key) : send(line, ['PUBLISH', key, VALUE])),
      () => http(n, few < 20 ? `/search?prefix=${key.slice(0, -1)}` : `/get/${key}`),
    ]
    return (requests[randomBelow(random, requests.length)] as () => Promise<unknown>)()
  }
}
