/**
 * Measures response times during a rolling restart and a crash. Requests are sent on a timer, so
 * that a slow response does not delay the next request and hide its wait.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { NetworkedMembers } from '../../test/support/networked-members.ts'
import type { RawClient } from '../../test/support/raw-resp.ts'
import type { Section } from '../report.ts'
import { milliseconds, quantile } from './figure.ts'
import { latencyChart, type Timeline } from './latency-chart.ts'
import { lineTo, withMembers } from './members.ts'

const HOSTS = [0, 1, 2]
const KEYS = 10_000
const VALUE = 'x'.repeat(100)
const EVERY_MS = 2
/** The time before and after each event. */
const CALM_MS = 3000

export function measureLatency(): Promise<Section> {
  return withMembers({ hosts: HOSTS.length }, async (members) => {
    await fill(members)
    const runs = [await roll(members), await crash(members)]
    return {
      title: 'Response times during a rolling restart and a crash',
      text:
        `Three members with ${KEYS.toLocaleString('en')} keys get ${1000 / EVERY_MS} requests per second over RESP, half GET and half SET. ` +
        'A member gets no requests from its SIGTERM until it is ready again, and the killed member gets none. ' +
        'A GET without the value counts as failed. The new processes start on the same cores.',
      head: ['', 'requests', 'failed', 'p50', 'p99', 'p99.9', 'longest'],
      rows: runs.map(({ title, requests, failed }) => {
        const times = requests.map(({ tookMs }) => tookMs)
        const quantiles = [0.5, 0.99, 0.999, 1].map((share) => milliseconds(quantile(times, share)))
        return [title, requests.length.toLocaleString('en'), String(failed), ...quantiles]
      }),
      notes: [],
      chart: { name: 'Response times over time', file: 'latency.svg', svg: latencyChart(runs) },
    }
  })
}

async function fill(members: NetworkedMembers): Promise<void> {
  for (const host of HOSTS) {
    const line = await lineTo(members, host)
    for (let i = 0; i < KEYS; i++) await line.ask('SET', `key:${i}`, VALUE)
    line.close()
  }
}

async function roll(members: NetworkedMembers): Promise<TimedLoad> {
  const load = new TimedLoad('rolling restart', members, HOSTS)
  for (const host of HOSTS.toReversed()) {
    await pause(CALM_MS)
    load.remove(host)
    load.mark('SIGTERM')
    members.signal(host, 'SIGTERM')
    await members.ended(host)
    members.start(host)
    await members.ready(host)
    load.mark('ready')
    load.add(host)
  }
  await pause(CALM_MS)
  return load.stop()
}

async function crash(members: NetworkedMembers): Promise<TimedLoad> {
  await members.settled()
  const load = new TimedLoad('crash of one member', members, HOSTS.slice(1))
  await pause(CALM_MS)
  load.mark('SIGKILL')
  members.signal(0, 'SIGKILL')
  await pause(3 * CALM_MS)
  return load.stop()
}

/** Spreads requests over members, like a Service. Each open request has its own connection. */
class TimedLoad implements Timeline {
  readonly title: string
  readonly requests: { sentMs: number; tookMs: number }[] = []
  readonly events: { atMs: number; name: string }[] = []
  failed = 0
  readonly #members: NetworkedMembers
  /** The idle connections of each member that gets requests. */
  readonly #pools = new Map<number, RawClient[]>()
  readonly #sent: Promise<void>[] = []
  readonly #startedMs = performance.now()
  readonly #timer = setInterval(() => this.#sendDue(), EVERY_MS).unref()

  constructor(title: string, members: NetworkedMembers, hosts: readonly number[]) {
    this.title = title
    this.#members = members
    for (const host of hosts) this.add(host)
  }

  add(host: number): void {
    this.#pools.set(host, [])
  }

  remove(host: number): void {
    this.#pools.delete(host)
  }

  mark(name: string): void {
    this.events.push({ atMs: this.#nowMs(), name })
  }

  async stop(): Promise<this> {
    clearInterval(this.#timer)
    await Promise.all(this.#sent)
    for (const line of [...this.#pools.values()].flat()) line.close()
    return this
  }

  #nowMs(): number {
    return performance.now() - this.#startedMs
  }

  #sendDue(): void {
    while (this.#sent.length * EVERY_MS < this.#nowMs()) this.#sent.push(this.#send(this.#sent.length))
  }

  async #send(number: number): Promise<void> {
    const [host, pool] = [...this.#pools][(number >> 1) % this.#pools.size] as [number, RawClient[]]
    const key = `key:${number % KEYS}`
    const [command, expected] = number % 2 === 0 ? [['GET', key], VALUE] : [['SET', key, VALUE], '+OK']
    const sentMs = this.#nowMs()
    try {
      const line = pool.pop() ?? (await lineTo(this.#members, host))
      if (!(await line.ask(...command)).includes(expected)) this.failed++
      pool.push(line)
    } catch {
      this.failed++
    }
    this.requests.push({ sentMs, tookMs: this.#nowMs() - sentMs })
  }
}
