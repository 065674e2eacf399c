/**
 * Metrics: the only file that uses prom-client.
 *
 * The subsystems have plain counters. A metric has a name, a help text, and a function that reads
 * such a counter when Prometheus scrapes. Names begin with `jackdaw_`, counters end with `_total`,
 * and values have base units. Each instance has its own registry, so that tests can run several
 * members in one process.
 */
import { Counter, collectDefaultMetrics, Gauge, type Metric, Registry } from 'prom-client'
import { Histogram } from './histogram.ts'

/**
 * The interval in ms at which the event loop delay is sampled. The default of 10 ms would cost an
 * idle process half a percent of a core.
 */
const EVENT_LOOP_PRECISION_MS = 100

/** One value with its labels. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** Reads the value of a metric at every scrape. Must be fast and must not throw. */
export type Read = () => number | readonly Sample[]

export interface MetricDescription {
  readonly name: string
  readonly kind: 'counter' | 'gauge' | 'histogram'
  readonly help: string
  readonly labels: readonly string[]
}

export class Metrics {
  readonly #registry = new Registry()
  readonly #described: MetricDescription[] = []

  constructor(version: string) {
    this.gauge(
      'jackdaw_build_info',
      'Always 1. The labels contain the versions.',
      () => [{ labels: { version, node_version: process.version }, value: 1 }],
      ['version', 'node_version'],
    )
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  /**
   * Registers a counter, a number that never decreases. `labels` lists the label names of the
   * samples that `read` returns.
   */
  counter(name: string, help: string, read: Read, labels: readonly string[] = []): void {
    if (!name.endsWith('_total')) throw new RangeError(`the counter ${name} does not end with _total`)
    this.#add(Counter, 'counter', name, help, read, labels)
  }

  /** Registers a number that may decrease. */
  gauge(name: string, help: string, read: Read, labels: readonly string[] = []): void {
    this.#add(Gauge, 'gauge', name, help, read, labels)
  }

  /**
   * Registers a histogram. `bounds` are the upper bounds of its buckets in ascending order. A last
   * bucket for larger values is added.
   */
  histogram(name: string, help: string, labels: readonly string[], bounds: readonly number[]): Histogram {
    checkName(name)
    this.#described.push({ name, kind: 'histogram', help, labels })
    const histogram = new Histogram(name, labels, bounds)
    // Register a plain object instead of prom-client's own histogram, which would sort and hash its
    // labels for every observation. That works because the registry only calls `get()`.
    const metric = {
      name,
      get: async () => ({ name, help, type: 'histogram', aggregator: 'sum', values: histogram.collect() }),
    }
    this.#registry.registerMetric(metric as unknown as Metric)
    return histogram
  }

  /**
   * Registers Node.js's metrics of the process: memory, CPU, event loop, garbage collection. They
   * keep their standard names. Call it once for each process, because it starts observers.
   */
  observeProcess(): void {
    collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: EVENT_LOOP_PRECISION_MS })
  }

  /** Describes all metrics, for the documentation. */
  list(): readonly MetricDescription[] {
    return this.#described
  }

  /** Returns all metrics in the Prometheus text format. */
  text(): Promise<string> {
    return this.#registry.metrics()
  }

  #add(
    Kind: typeof Counter | typeof Gauge,
    kind: 'counter' | 'gauge',
    name: string,
    help: string,
    read: Read,
    labels: readonly string[],
  ): void {
    checkName(name)
    this.#described.push({ name, kind, help, labels })
    new Kind({
      name,
      help,
      labelNames: [...labels],
      registers: [this.#registry],
      // A prom-client counter has no `set`. So each scrape resets the metric and adds the current
      // value, which works for gauges too.
      collect() {
        this.reset()
        const now = read()
        if (typeof now === 'number') this.inc(now)
        // `reset` gives a metric without labels the value 0, even if it has no sample.
        else if (now.length === 0) this.remove({})
        else for (const sample of now) this.inc(sample.labels, sample.value)
      },
    })
  }
}

function checkName(name: string): void {
  if (!/^jackdaw_[a-z][a-z0-9_]*$/.test(name)) throw new RangeError(`the metric ${name} is not named jackdaw_...`)
}
