/**
 * Measures a planned stop under load: one of three members receives SIGTERM, while clients write
 * keys of its slots through the other members. The results are the longest response time, failed
 * writes, and lost writes.
 *
 * Clients without pauses keep all cores busy, so their responses also wait for the scheduler. The
 * longest response just before each stop shows how much of the time that explains.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { SLOT_COUNT } from '../../src/model/slot.ts'
import type { NetworkedMembers } from '../../test/support/networked-members.ts'
import type { RawClient } from '../../test/support/raw-resp.ts'
import { until } from '../../test/support/until.ts'
import { stolenMs } from '../machine.ts'
import { type Figure, milliseconds } from './figure.ts'
import { keysOf, lineTo, withMembers } from './members.ts'

const HOSTS = 3
const STOPS = 6
const QUICK_STOPS = 2
const RETURN_MS = 60_000
/** V8 compiles the path of a request in this time. */
const WARM_MS = 3000
/** The default of the server. Other benchmarks stop faster. */
const DRAIN_MS = 5000
const CALM_MS = 2000
/** With more CPU steal during a stop, 2 % of two cores, the machine was not idle. */
const MAX_STOLEN_MS = 250

interface Load {
  readonly name: string
  readonly clients: number
  /** Each client sends a write in this period. 0: as soon as it has the last response. */
  readonly periodMs: number
}

const LOADS: readonly Load[] = [
  // As fortio in the README.
  { name: '500 writes/s', clients: 50, periodMs: 100 },
  { name: 'clients without pauses', clients: 8, periodMs: 0 },
]

export async function measurePlannedStop(quick: boolean): Promise<Figure[]> {
  return withMembers({ hosts: HOSTS, flags: { 'drain-ms': DRAIN_MS } }, async (members) => {
    const stops: Stop[] = []
    const figures: Figure[] = []
    const times = quick ? QUICK_STOPS : STOPS
    for (const load of LOADS) {
      const counted: Stop[] = []
      const repeated: Stop[] = []
      while (counted.length < times) {
        const stop = await stopOne(members, stops.length, load)
        console.error(`  ${load.name}: ${JSON.stringify(stop)}`)
        stops.push(stop)
        if (stop.stolenMs > MAX_STOLEN_MS && repeated.length < times) repeated.push(stop)
        else counted.push(stop)
      }
      figures.push(pauseFigure(load, counted, repeated))
    }
    const sum = (of: (stop: Stop) => number): number => stops.reduce((all, stop) => all + of(stop), 0)
    const [writes, failed, lost] = [sum((stop) => stop.writes), sum((stop) => stop.failed), sum((stop) => stop.lost)]
    return [
      {
        what: `planned stop of one of ${HOSTS}, ${stops.length} times: failed and lost writes`,
        measured: `${failed} and ${lost} of ${writes.toLocaleString('en')}`,
      },
      ...figures,
    ]
  })
}

function pauseFigure({ name }: Load, stops: readonly Stop[], repeated: readonly Stop[]): Figure {
  const longest = Math.max(...stops.map(({ longestMs }) => longestMs))
  const each = (some: readonly Stop[], field: keyof Stop): string =>
    some.map((stop) => Math.round(stop[field])).join(', ')
  const others = repeated.length === 0 ? '' : `. Repeated because of CPU steal: ${each(repeated, 'longestMs')}`
  return {
    what: `planned stop, ${name}: longest response time for a transferred slot`,
    measured: `${milliseconds(longest)}. Each stop: ${each(stops, 'longestMs')}. Before it: ${each(stops, 'longestBeforeMs')}${others}`,
  }
}

interface Stop {
  readonly writes: number
  readonly failed: number
  readonly lost: number
  readonly longestMs: number
  readonly longestBeforeMs: number
  readonly stolenMs: number
}

async function stopOne(members: NetworkedMembers, round: number, load: Load): Promise<Stop> {
  const host = round % HOSTS
  const others = Array.from({ length: HOSTS }, (_, other) => other).filter((other) => other !== host)
  const through = others[0] as number
  await until(
    async () => (await members.report(through)).members.every(({ slots }) => slots > SLOT_COUNT / (HOSTS + 1)),
    'all members to have their slots again',
    RETURN_MS,
  )
  const keys = await keysOf(members, host, through, load.clients, `stop-${round}-`)
  const clients = await Promise.all(
    keys.map(async (key, i) => new Writer(await lineTo(members, others[i % others.length] as number), key)),
  )
  const takeLongestMs = (): number => Math.max(...clients.map((client) => client.takeLongestMs()))
  try {
    await pause(WARM_MS)
    for (const [i, client] of clients.entries()) client.pace(load.periodMs, i / clients.length)
    await pause(CALM_MS)
    takeLongestMs()
    await pause(CALM_MS)
    const longestBeforeMs = takeLongestMs()
    const stolenBeforeMs = stolenMs()
    members.signal(host, 'SIGTERM')
    const code = await members.ended(host)
    if (code !== 0) throw new Error(`${members.name(host)} ended with ${code}`)
    await Promise.all(clients.map((client) => client.stop()))
    let lost = 0
    for (const client of clients) if (!(await client.hasLastWrite())) lost++
    const sum = (of: (client: Writer) => number): number => clients.reduce((all, client) => all + of(client), 0)
    return {
      writes: sum(({ writes }) => writes),
      failed: sum(({ failed }) => failed),
      lost,
      longestMs: takeLongestMs(),
      longestBeforeMs,
      stolenMs: stolenMs() - stolenBeforeMs,
    }
  } finally {
    for (const client of clients) client.close()
    members.start(host)
    await members.ready(host)
    await members.settled()
  }
}

/** Writes 1, 2, 3, ... to one key. */
class Writer {
  writes = 0
  failed = 0
  #longestMs = 0
  #periodMs = 0
  #phaseMs = 0
  readonly #line: RawClient
  readonly #key: string
  readonly #done: Promise<void>
  #confirmed = 0
  #stopped = false

  constructor(line: RawClient, key: string) {
    this.#line = line
    this.#key = key
    this.#done = this.#run()
  }

  /** `phase` is a share of the period. */
  pace(periodMs: number, phase: number): void {
    this.#periodMs = periodMs
    this.#phaseMs = periodMs * phase
  }

  /** The longest response time since the last call. */
  takeLongestMs(): number {
    const ms = this.#longestMs
    this.#longestMs = 0
    return ms
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#done
  }

  /** Whether the key has the value of the last acknowledged write. */
  async hasLastWrite(): Promise<boolean> {
    const value = String(this.#confirmed)
    return (await this.#line.ask('GET', this.#key)).toString() === `$${value.length}\r\n${value}\r\n`
  }

  close(): void {
    this.#stopped = true
    this.#line.close()
  }

  /** Timers may fire a little early, so the next write is at least half a period away. */
  #waitMs(): number {
    return 1.5 * this.#periodMs - ((performance.now() + this.#phaseMs) % this.#periodMs)
  }

  async #run(): Promise<void> {
    while (!this.#stopped) {
      if (this.#periodMs > 0) await pause(this.#waitMs())
      const number = this.writes + 1
      const sentMs = performance.now()
      const reply = await this.#line
        .ask('SET', this.#key, String(number))
        .catch((error: Error) => Buffer.from(`-${error.message}`))
      this.#longestMs = Math.max(this.#longestMs, performance.now() - sentMs)
      this.writes = number
      if (reply[0] === 0x2b) this.#confirmed = number
      else {
        this.failed++
        if (this.failed > 100) return
      }
    }
  }
}
