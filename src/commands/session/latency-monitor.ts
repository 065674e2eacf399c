/**
 * LatencyMonitor: the latest latency spikes by event, for LATENCY. An event has at most one sample
 * for each second, the highest, as in Redis.
 */
const MAX_SAMPLES = 160

export interface LatencySample {
  /** Unix time in seconds. */
  readonly time: number
  readonly ms: number
}

export interface LatencyEvent {
  readonly name: string
  /** The samples, oldest first. Never empty. */
  readonly samples: readonly LatencySample[]
  readonly maxMs: number
}

export class LatencyMonitor {
  readonly #events = new Map<string, { name: string; samples: LatencySample[]; maxMs: number }>()

  add(name: string, time: number, ms: number): void {
    const event = this.#events.get(name) ?? { name, samples: [], maxMs: 0 }
    this.#events.set(name, event)
    event.maxMs = Math.max(event.maxMs, ms)
    const last = event.samples.at(-1)
    if (last?.time === time) event.samples.pop()
    event.samples.push({ time, ms: last?.time === time ? Math.max(last.ms, ms) : ms })
    if (event.samples.length > MAX_SAMPLES) event.samples.shift()
  }

  events(): readonly LatencyEvent[] {
    return [...this.#events.values()]
  }

  samplesOf(name: string): readonly LatencySample[] {
    return this.#events.get(name)?.samples ?? []
  }

  /** Removes an event. Returns whether it existed. */
  remove(name: string): boolean {
    return this.#events.delete(name)
  }
}
