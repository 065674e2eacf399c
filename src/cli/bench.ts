/**
 * A small load generator. Each caller waits for a response before its next call (a closed loop), so
 * the load adapts to the server, and the results include the client's own time. To find the limits
 * of a server, run several of them on other machines.
 */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { type JackdawClient, JackdawError } from '../../packages/client/src/index.ts'
import { SeededRandom } from '../lib/random.ts'
import { errorCodeOf } from './exit-code.ts'

export interface BenchPlan {
  /** Number of concurrent callers. */
  readonly callers: number
  /** Share of reads, 0 to 1. The rest are writes. */
  readonly gets: number
  readonly keys: number
  readonly valueBytes: number
  readonly prefix: string
  /** The load test ends after `maxCalls` calls or after `maxMs`, whichever comes first. */
  readonly maxCalls: number
  readonly maxMs: number
}

export interface Figures {
  readonly calls: number
  readonly perSecond: number
  readonly meanMs: number
  readonly p50Ms: number
  readonly p90Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
}

export interface BenchReport {
  readonly seconds: number
  readonly all: Figures
  readonly get: Figures
  readonly set: Figures
  /**
   * The number of failed calls by error code. Failed calls are not included in the rates and
   * latencies.
   */
  readonly errors: Readonly<Record<string, number>>
}

/** The seed is fixed, so that every load test uses the same keys in the same order. */
const SEED = 1
const KEYS_AT_A_TIME = 1000
const NS_PER_MS = 1_000_000

export class Bench {
  readonly #clients: readonly JackdawClient[]
  readonly #plan: BenchPlan
  readonly #value: Buffer
  readonly #random = new SeededRandom(SEED)
  /** The latencies of successful calls, in nanoseconds. */
  readonly #histograms = { all: createHistogram(), get: createHistogram(), set: createHistogram() }
  readonly #errors = new Map<string, number>()
  #begun = 0
  /** The error of the first failed call, which determines the exit code. */
  firstError: unknown = null

  /** `clients` must not be empty. */
  constructor(clients: readonly JackdawClient[], plan: BenchPlan) {
    this.#clients = clients
    this.#plan = plan
    this.#value = Buffer.alloc(plan.valueBytes, 'jackdaw ')
  }

  /** Number of started calls. */
  get begun(): number {
    return this.#begun
  }

  /** Stores all keys before the load test, so that its reads are hits. */
  async fill(): Promise<void> {
    for (const keys of this.#keyBatches())
      await this.#clientOf(0).setMany(keys.map((key) => [key, this.#value] as const))
  }

  async run(): Promise<BenchReport> {
    const began = performance.now()
    const end = began + this.#plan.maxMs
    await Promise.all(
      Array.from({ length: this.#plan.callers }, (_, caller) => this.#callUntil(end, this.#clientOf(caller))),
    )
    const seconds = (performance.now() - began) / 1000
    const { all, get, set } = this.#histograms
    return {
      seconds: round(seconds),
      all: figuresOf(all, seconds),
      get: figuresOf(get, seconds),
      set: figuresOf(set, seconds),
      errors: Object.fromEntries(this.#errors),
    }
  }

  async clean(): Promise<void> {
    for (const keys of this.#keyBatches()) await this.#clientOf(0).delete(keys)
  }

  async #callUntil(end: number, client: JackdawClient): Promise<void> {
    const { maxCalls, gets, keys, prefix } = this.#plan
    while (this.#begun < maxCalls) {
      const began = performance.now()
      if (began >= end) return
      this.#begun++
      const isGet = this.#random.next() < gets
      const key = `${prefix}${Math.floor(this.#random.next() * keys)}`
      try {
        if (isGet) await client.get(key)
        else await client.set(key, this.#value)
      } catch (error) {
        this.#count(error)
        continue
      }
      const ns = Math.max(1, Math.round((performance.now() - began) * NS_PER_MS))
      this.#histograms.all.record(ns)
      this.#histograms[isGet ? 'get' : 'set'].record(ns)
    }
  }

  #clientOf(caller: number): JackdawClient {
    return this.#clients[caller % this.#clients.length] as JackdawClient
  }

  #count(error: unknown): void {
    if (!(error instanceof JackdawError)) throw error
    this.firstError ??= error
    const code = errorCodeOf(error)
    this.#errors.set(code, (this.#errors.get(code) ?? 0) + 1)
  }

  *#keyBatches(): Generator<string[], void, undefined> {
    const { keys, prefix } = this.#plan
    for (let from = 0; from < keys; from += KEYS_AT_A_TIME) {
      yield Array.from({ length: Math.min(KEYS_AT_A_TIME, keys - from) }, (_, i) => `${prefix}${from + i}`)
    }
  }
}

function figuresOf(histogram: RecordableHistogram, seconds: number): Figures {
  const { count } = histogram
  const percentileMs = (percent: number): number => (count === 0 ? 0 : round(histogram.percentile(percent) / NS_PER_MS))
  return {
    calls: count,
    perSecond: Math.round(count / seconds),
    meanMs: count === 0 ? 0 : round(histogram.mean / NS_PER_MS),
    p50Ms: percentileMs(50),
    p90Ms: percentileMs(90),
    p99Ms: percentileMs(99),
    p999Ms: percentileMs(99.9),
    maxMs: percentileMs(100),
  }
}

/** Rounds to three decimals. */
function round(value: number): number {
  return Number(value.toFixed(3))
}
