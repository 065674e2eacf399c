/**
 * Measures outages of single slots. Each writer writes the keys of one slot, which share a hash
 * tag, almost without a pause. The longest time without a successful write is the outage of this
 * slot, plus at most one interval and one attempt. All acknowledged writes are recorded with their
 * time. Afterwards every key is read, and each missing one is a lost write.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { IngressClient } from './ingress-client.ts'

const WRITERS = 16
const INTERVAL_MS = 20
/** A slower attempt counts as failed, and the next one may reach another pod. */
const ATTEMPT_MS = 500
const READ_TIMEOUT_MS = 10_000

interface Written {
  readonly key: string
  readonly value: number
  readonly atMs: number
}

interface Writer {
  readonly tag: string
  readonly written: Written[]
  attempts: number
  failures: number
  acceptedAtMs: number
  longestGapMs: number
}

export interface Losses {
  readonly acknowledged: number
  readonly lost: number
  /** Time of the first and the last lost write, relative to `eventAtMs`. `null` if none is lost. */
  readonly firstMs: number | null
  readonly lastMs: number | null
}

export class Hammer {
  readonly #url: string
  readonly #http: IngressClient
  readonly #writers: readonly Writer[]
  readonly #stop = new AbortController()
  readonly #hammering: Promise<unknown>

  /** Starts immediately. `label` is part of the keys. */
  constructor(url: string, label: string) {
    this.#url = url
    this.#http = new IngressClient(url, WRITERS, ATTEMPT_MS)
    this.#writers = Array.from({ length: WRITERS }, (_, i) => {
      return {
        tag: `{${label}-${i}}`,
        written: [],
        attempts: 0,
        failures: 0,
        acceptedAtMs: performance.now(),
        longestGapMs: 0,
      }
    })
    this.#hammering = Promise.all(this.#writers.map((writer) => this.#hammer(writer)))
  }

  /** Restarts the measurement of gaps and failures. */
  forget(): void {
    for (const writer of this.#writers) {
      writer.longestGapMs = 0
      writer.failures = 0
    }
  }

  /** Returns one key of each slot. */
  sampleKeys(): readonly string[] {
    return this.#writers.map(({ tag }) => `${tag}-0`)
  }

  /** The longest gap of all writers, including a current one. */
  longestGapMs(): number {
    return Math.max(
      ...this.#writers.map(({ longestGapMs, acceptedAtMs }) =>
        Math.max(longestGapMs, performance.now() - acceptedAtMs),
      ),
    )
  }

  failures(): number {
    return this.#writers.reduce((sum, { failures }) => sum + failures, 0)
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#hammering
    this.#http.close()
  }

  /** Reads all acknowledged keys. Throws if a value is wrong or cannot be read. */
  async losses(eventAtMs: number): Promise<Losses> {
    const client = new IngressClient(this.#url, WRITERS, READ_TIMEOUT_MS)
    const lost: number[] = []
    await Promise.all(
      this.#writers.map(async ({ written }) => {
        for (const { key, value, atMs } of written) {
          const { status, body } = await client.getKey(key)
          if (status === 404) lost.push(atMs - eventAtMs)
          else if (status !== 200 || body !== String(value))
            throw new Error(`reading ${key}: ${status} ${body.slice(0, 120)}`)
        }
      }),
    )
    client.close()
    const acknowledged = this.#writers.reduce((sum, { written }) => sum + written.length, 0)
    if (lost.length === 0) return { acknowledged, lost: 0, firstMs: null, lastMs: null }
    return {
      acknowledged,
      lost: lost.length,
      firstMs: Math.round(Math.min(...lost)),
      lastMs: Math.round(Math.max(...lost)),
    }
  }

  async #hammer(writer: Writer): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const dueMs = performance.now() + INTERVAL_MS
      const value = writer.attempts++
      const key = `${writer.tag}-${value}`
      const { status } = await this.#http.set({ [key]: value })
      const nowMs = performance.now()
      if (status === 200) {
        writer.written.push({ key, value, atMs: nowMs })
        writer.longestGapMs = Math.max(writer.longestGapMs, nowMs - writer.acceptedAtMs)
        writer.acceptedAtMs = nowMs
      } else {
        writer.failures++
      }
      await sleep(Math.max(1, dueMs - nowMs))
    }
  }
}
