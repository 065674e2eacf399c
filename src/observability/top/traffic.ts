/**
 * Traffic: measures which keys, prefixes and clients keep this member busy, and why its reads miss.
 * Operations on keys are sampled, and the samplers restart every second. Low rates are counted
 * exactly. At high rates, at most a few hundred operations per second are sampled.
 */
import { type Clock, type Timer, untilNext } from '../../lib/clock.ts'
import type { Random } from '../../lib/random.ts'
import type { KeySampler } from '../../model/key-sampler.ts'
import { type MissReason, NO_MISSES, type Removal } from '../../model/removal-reason.ts'
import { nameOf, prefixesOf } from './key-names.ts'
import { SENT_ROWS, WINDOW_MS } from './options.ts'
import { type Figures, type Row, sumRows, Tally } from './tally.ts'
import type { ClientGroup } from './top-report.ts'

const USES = ['hits', 'misses', 'writes'] as const
type Use = (typeof USES)[number]
type ClientField = 'connections' | 'bufferedBytes'

const RESTART_MS = 1000
/** A rate that is estimated from fewer samples is not reported, because it is mostly chance. */
const MIN_SAMPLES = 4
const NO_USES = { total: 0, samples: 0, hits: 0, misses: 0, writes: 0 }

export interface TrafficParts {
  readonly clock: Clock
  readonly random: Random
  readonly samplers: Readonly<Record<Use, KeySampler>>
  readonly removalOf: (key: Buffer) => Removal
  /** The part of `ClientMemory` that reports the clients. */
  readonly clients: {
    onClose: (client: ClientGroup) => void
    collect(withIdle: boolean): readonly ClientGroup[]
  }
}

/**
 * The traffic of one member. All figures are rates per second, except for each client's number of
 * connections and buffered bytes.
 */
export interface TrafficFigures {
  readonly operations: number
  readonly samples: number
  readonly keys: readonly Row<Use>[]
  readonly prefixes: readonly Row<Use>[]
  readonly missed: readonly Row<MissReason>[]
  /** The busiest clients. The name of a row is the JSON array `[protocol, host, name]`. */
  readonly clients: readonly Row<ClientField>[]
}

class Window {
  readonly beganMs: number
  readonly all = { ...NO_USES }
  readonly keys = new Tally(NO_USES)
  readonly prefixes = new Tally(NO_USES)
  readonly missed = new Tally({ total: 0, samples: 0, ...NO_MISSES })
  readonly clients = new Tally({ total: 0, connections: 0, bufferedBytes: 0 })

  constructor(beganMs: number) {
    this.beganMs = beganMs
  }
}

export class Traffic {
  /**
   * The number of misses since the start, by reason. The split between the reasons is estimated
   * from samples. The total is exact, and at most a second behind.
   */
  readonly misses: Record<MissReason, number> = { ...NO_MISSES }
  readonly #parts: TrafficParts
  #previous: Window
  #current: Window
  #lastReason: MissReason = 'unknown'
  #timer: Timer | null = null

  constructor(parts: TrafficParts) {
    const { clock, random, samplers, clients } = parts
    this.#parts = parts
    this.#previous = new Window(clock.now())
    this.#current = new Window(clock.now())
    for (const use of USES) samplers[use].listen(random, (key, count) => this.#sampled(use, key, count))
    clients.onClose = (client) => this.#countRequests(client)
  }

  start(): void {
    this.#tick()
  }

  close(): void {
    this.#timer?.cancel()
  }

  /**
   * Returns the traffic rates, averaged over the previous and the current counting period
   * (`WINDOW_MS` each). O(connections).
   */
  figures(): TrafficFigures {
    const [previous, current] = [this.#previous, this.#current]
    const perSecond = 1000 / Math.max(RESTART_MS, this.#parts.clock.now() - previous.beganMs)
    const counts = <Field extends string>(of: (window: Window) => Tally<Field>): Row<Field>[] =>
      sumRows([...of(previous).largest(SENT_ROWS), ...of(current).largest(SENT_ROWS)])
    const rates = <Field extends string>(rows: Row<Field | 'samples'>[]): Row<Field>[] =>
      sumRows(rows.filter(isReliable), perSecond)
    const open = this.#parts.clients.collect(true)
    for (const client of open) this.#countRequests(client)
    const requests = counts((window) => window.clients)
    const clients = sumRows([...sumRows(requests, perSecond), ...open.map(connectionRow)])
    return {
      operations: (previous.all.total + current.all.total) * perSecond,
      samples: (previous.all.samples + current.all.samples) * perSecond,
      keys: rates(counts((window) => window.keys)),
      prefixes: rates(counts((window) => window.prefixes)),
      missed: rates(counts((window) => window.missed)),
      clients: biggestClients(clients, SENT_ROWS),
    }
  }

  #sampled(use: Use, key: Buffer, count: number): void {
    const name = nameOf(key)
    if (name === null) return
    const { all, keys, prefixes, missed } = this.#current
    addSample(all, use, count)
    addSample(keys.of(name), use, count)
    for (const prefix of prefixesOf(name)) addSample(prefixes.of(prefix), use, count)
    if (use !== 'misses') return
    this.#lastReason = this.#parts.removalOf(key).reason ?? 'unknown'
    this.misses[this.#lastReason] += count
    addSample(missed.of(name), this.#lastReason, count)
  }

  #countRequests(client: ClientGroup): void {
    if (client.requests > 0) this.#current.clients.of(groupOf(client)).total += client.requests
  }

  #tick(): void {
    const { clock, samplers, clients } = this.#parts
    this.#timer = clock.after(untilNext(clock, RESTART_MS), () => this.#tick())
    samplers.hits.restart()
    samplers.writes.restart()
    this.misses[this.#lastReason] += samplers.misses.restart()
    if (clock.now() - this.#current.beganMs < WINDOW_MS) return
    for (const client of clients.collect(false)) this.#countRequests(client)
    this.#previous = this.#current
    this.#current = new Window(clock.now())
  }
}

/**
 * Ranks clients by their requests per second. Each buffered KiB counts as one request, so that a
 * stalled client, which sends few requests, is listed too.
 */
export function biggestClients(rows: readonly Row<ClientField>[], count: number): Row<ClientField>[] {
  const size = ([, { total, bufferedBytes }]: Row<ClientField>): number => total + bufferedBytes / 1024
  return rows.toSorted((a, b) => size(b) - size(a) || b[1].connections - a[1].connections).slice(0, count)
}

function addSample<Field extends string>(
  figures: Figures<NoInfer<Field> | 'samples'>,
  field: Field,
  count: number,
): void {
  figures[field] += count
  figures.total += count
  figures.samples++
}

function isReliable([, { samples, total }]: Row<'samples'>): boolean {
  return samples >= MIN_SAMPLES || samples === total
}

function groupOf({ protocol, host, name }: ClientGroup): string {
  return JSON.stringify([protocol, host, name])
}

function connectionRow(client: ClientGroup): Row<ClientField> {
  return [groupOf(client), { total: 0, connections: client.connections, bufferedBytes: client.bufferedBytes }]
}
