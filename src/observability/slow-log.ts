/**
 * Slow log: the last requests of all protocols that took longer than a threshold, in the memory of
 * the member that received them. `RequestLog` fills it.
 *
 * One slow pipeline can replace all entries. So the slowest request of each second is also kept,
 * for `TOP`.
 */
import type { Phases } from '../model/timing.ts'

/** Keys and arguments are cut at this length, as in Redis. */
export const MAX_LOGGED_BYTES = 128

/** Limit for the length of `SlowLog.peaks`, the list of the slowest request of each second. */
const MAX_PEAKS = 900

export interface SlowRequest {
  readonly id: number
  /** The end of the request, in ms since 1970. */
  readonly atMs: number
  readonly protocol: 'http' | 'resp' | 'text' | 'grpc'
  /** A command, a route such as `GET /get/{key}`, or a gRPC method. Contains no key. */
  readonly command: string
  /** The first key as latin1, if the request has one. */
  readonly key: string | null
  /** The words that SLOWLOG GET shows, as latin1. They can contain values. */
  readonly args: readonly string[]
  readonly clientAddress: string
  readonly clientName: string
  /** The member that the request was forwarded to, or an empty string. */
  readonly forwardedTo: string
  readonly durationMs: number
  readonly phases: Phases
}

export class SlowLog {
  /** The entries of the slow log, the oldest first. */
  #entries: Omit<SlowRequest, 'id'>[] = []
  #peaks: Omit<SlowRequest, 'id'>[] = []
  #nextId = 0
  #maxLength = 128

  get length(): number {
    return this.#entries.length
  }

  /** For each second that had a slow request: the slowest request of that second. Oldest first. */
  get peaks(): readonly Omit<SlowRequest, 'id'>[] {
    return this.#peaks
  }

  get maxLength(): number {
    return this.#maxLength
  }

  set maxLength(length: number) {
    this.#maxLength = length
    this.#entries.splice(0, this.#entries.length - length)
  }

  /**
   * Adds an entry and returns its ID. This method must be cheap, because under overload every
   * forwarded request is slow enough to be logged.
   */
  add(request: Omit<SlowRequest, 'id'>): number {
    this.#entries.push(request)
    if (this.#entries.length > this.#maxLength) this.#entries.shift()
    const peak = this.#peaks.at(-1)
    if (peak === undefined || Math.floor(peak.atMs / 1000) !== Math.floor(request.atMs / 1000))
      this.#peaks.push(request)
    else if (request.durationMs > peak.durationMs) this.#peaks[this.#peaks.length - 1] = request
    if (this.#peaks.length > MAX_PEAKS) this.#peaks.shift()
    return this.#nextId++
  }

  /** Returns the newest `count` entries. */
  newest(count: number): readonly SlowRequest[] {
    return this.#entries
      .toReversed()
      .slice(0, count)
      .map((entry, i) => ({ id: this.#nextId - 1 - i, ...entry }))
  }

  clear(): void {
    this.#entries = []
    this.#peaks = []
  }
}
