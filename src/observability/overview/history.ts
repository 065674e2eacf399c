/**
 * History: the monitoring figures of one member for the last 15 minutes, with one sample every 5 s.
 * Samples of different members can be compared, because all members take them at the same multiples
 * of 5 s in cluster time.
 */
import { MISS_REASONS, type MissReason } from '../../model/removal-reason.ts'
import { quantileOf } from './quantile.ts'

export const STEP_MS = 5000
/** The number of samples that span 15 minutes, including both ends. */
export const KEPT_SAMPLES = 181
/**
 * If a busy member has missed some sampling intervals, its next sample also fills the missed
 * intervals, but at most this many. A longer pause leaves a gap in the history.
 */
const MOST_LATE_STEPS = 6

/**
 * The input for one sample: counters that grow from the start of the process, and current values
 * such as the number of keys.
 */
export interface Counters {
  /** Requests of clients by protocol, without those that the server has refused or failed. */
  readonly requests: Readonly<Record<Protocol, number>>
  /** Errors that clients have received, without routine ones such as redirects. */
  readonly errors: number
  /** The same errors, by protocol and by whose fault they are. */
  readonly faults?: readonly { readonly labels: Readonly<Record<string, unknown>>; readonly value: number }[]
  readonly gets: number
  readonly hits: number
  /**
   * The numbers of requests for keys that were executed on this member, forwarded to another
   * member, and forwarded to a member in another zone.
   */
  readonly local: number
  readonly forwarded: number
  readonly crossZone: number
  readonly misses: Readonly<Record<MissReason, number>>
  readonly expired: number
  readonly evicted: number
  /**
   * A histogram of request durations: the number of requests in each bucket. The bounds of the
   * buckets are passed to the `History` constructor.
   */
  readonly durations: readonly number[]
  /** Processor time in ms. */
  readonly cpuMs: number
  readonly keys: number
  readonly bytes: number
  readonly maxBytes: number
  readonly lagMs: number
}

const PROTOCOLS = ['http', 'resp', 'text', 'grpc'] as const
type Protocol = (typeof PROTOCOLS)[number]

/**
 * The names of the figures in a `Sample`, in order. Rates are per second. Requests include
 * those with an error. The latencies `p50` and `p99` are in ms, and `null` if there were no
 * requests. `keys` counts only primary slots. `cpu` is a share of one core. Add new figures at the
 * end, because members exchange them by position.
 */
export const FIGURES = [
  ...PROTOCOLS,
  'gets',
  'hits',
  'p50',
  'p99',
  'keys',
  'bytes',
  'maxBytes',
  'expired',
  'evicted',
  'lagMs',
  'cpu',
  'local',
  'forwarded',
  'crossZone',
  ...MISS_REASONS.map((reason) => `misses.${reason}` as const),
  'errors',
] as const

/**
 * One sample of the history. Its first element is the step number: the time since 1970 divided by
 * `STEP_MS`. The values named in `FIGURES` follow.
 */
export type Sample = readonly [step: number, ...figures: (number | null)[]]

export class History {
  readonly #bounds: readonly number[]
  #samples: Sample[] = []
  #last: { readonly counters: Counters; readonly ms: number } | null = null

  /** `bounds` are the upper bounds of the buckets of `Counters.durations`, in seconds. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds
  }

  /** Takes a sample if a new sampling interval (`STEP_MS`) has begun. `nowMs` is cluster time. */
  tick(nowMs: number, read: () => Counters): void {
    const step = Math.floor(nowMs / STEP_MS)
    const last = this.#last
    if (last !== null && step <= Math.floor(last.ms / STEP_MS)) return
    const counters = read()
    if (last !== null) {
      const figures = this.#figures(last.counters, counters, (nowMs - last.ms) / 1000)
      // A busy member may have missed some sampling intervals. Fill them with the same figures,
      // which are averages over that whole time.
      const first = Math.max(Math.floor(last.ms / STEP_MS) + 1, step - MOST_LATE_STEPS)
      for (let at = first; at <= step; at++) this.#samples.push([at, ...figures])
      this.#samples = this.#samples.slice(-KEPT_SAMPLES)
    }
    this.#last = { counters, ms: nowMs }
  }

  /**
   * Restores the history from before this member's restart. The samples come from another member,
   * which has kept a copy of them.
   */
  restore(samples: readonly Sample[]): void {
    const first = this.#samples[0]?.[0] ?? Number.POSITIVE_INFINITY
    this.#samples = [...samples.filter(([at]) => at < first), ...this.#samples].slice(-KEPT_SAMPLES)
  }

  /**
   * Returns the samples whose step number (time divided by `STEP_MS`) is above `step`, oldest
   * first.
   */
  after(step: number): readonly Sample[] {
    return this.#samples.filter(([at]) => at > step)
  }

  #figures(from: Counters, to: Counters, seconds: number): (number | null)[] {
    const rate = (then: number, now: number): number => rounded((now - then) / seconds)
    const durations = to.durations.map((count, i) => count - (from.durations[i] ?? 0))
    const ms = (share: number): number | null => {
      const value = quantileOf(share, durations, this.#bounds)
      return value === null ? null : rounded(value * 1000)
    }
    const requests = (protocol: Protocol): number => {
      const errors = (fault: string): number => faultsOf(to, protocol, fault) - faultsOf(from, protocol, fault)
      // The errors of clients are among `requests`, unless they were refused before they counted.
      const others = Math.max(to.requests[protocol] - from.requests[protocol], errors('client'))
      return rate(0, others + errors('server'))
    }
    return [
      ...PROTOCOLS.map(requests),
      rate(from.gets, to.gets),
      rate(from.hits, to.hits),
      ms(0.5),
      ms(0.99),
      to.keys,
      to.bytes,
      to.maxBytes,
      rate(from.expired, to.expired),
      rate(from.evicted, to.evicted),
      rounded(to.lagMs),
      rounded((to.cpuMs - from.cpuMs) / seconds / 1000),
      rate(from.local, to.local),
      rate(from.forwarded, to.forwarded),
      rate(from.crossZone, to.crossZone),
      ...MISS_REASONS.map((reason) => rate(from.misses[reason], to.misses[reason])),
      rate(from.errors, to.errors),
    ]
  }
}

function faultsOf({ faults = [] }: Counters, protocol: Protocol, fault: string): number {
  return faults.find(({ labels }) => labels['protocol'] === protocol && labels['fault'] === fault)?.value ?? 0
}

/**
 * Rounds a figure to keep responses small: to a whole number if it is at least 100, and otherwise
 * to three significant digits.
 */
function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toPrecision(3))
}
