/**
 * CommandStats: counts the calls of each command and measures their duration, cheaply enough to be
 * always on.
 *
 * All commands that arrive in one socket read are timed together, and the elapsed time is divided
 * equally among them. So a command is timed individually unless the client pipelines. A command
 * with a single operation that completes asynchronously is always timed individually. For other
 * asynchronous commands, such as EVAL or BLPOP, only the synchronous part is timed.
 */
import type { Clock } from '../../lib/clock.ts'
import type { CommandTimes } from '../session/session.ts'
import type { ResolvedCommand } from '../table/command-table.ts'

/** Reports to the metrics that `times` calls of a command took `seconds` each. */
export type ObserveRespCommand = (command: string, seconds: number, times: number) => void

/**
 * Number of histogram buckets. Bucket `i` counts calls of up to 2^i microseconds, and the last one
 * also all longer calls.
 */
const BUCKETS = 32

export class CommandStats {
  readonly #clock: Clock
  readonly #observe: ObserveRespCommand
  readonly #commands: readonly ResolvedCommand[]
  readonly #calls: Float64Array
  /**
   * The call count of each command at the time of the last `reset`. Subtracting it from the current
   * count gives the number of calls since that reset.
   */
  #callsBefore: Float64Array
  readonly #seconds: Float64Array
  /** The duration histograms: `BUCKETS` counters for each command ID. */
  readonly #buckets: Float64Array
  /** The number of calls in the group of commands that is currently being timed, by command ID. */
  readonly #pendingCalls: Uint32Array
  readonly #pendingIds: number[] = []
  #pendingTotal = 0
  #measuring = false
  /** See `RespStats.splitTransactionsTotal`. */
  splitTransactionsTotal = 0
  /** The time at which the current measurement began, by `Clock.now`. */
  startedMs = 0
  /**
   * The number of asynchronously completed calls whose durations have not been added to the
   * statistics yet. They all have the same command, start time and end time, so they can be added
   * in one step.
   */
  #deferredCalls = 0
  #deferredId = 0
  #deferredStartedMs = 0
  #deferredEndedMs = 0

  constructor(clock: Clock, commands: readonly ResolvedCommand[], observe: ObserveRespCommand) {
    this.#clock = clock
    this.#observe = observe
    this.#commands = commands
    this.#calls = new Float64Array(commands.length)
    this.#callsBefore = new Float64Array(commands.length)
    this.#seconds = new Float64Array(commands.length)
    this.#buckets = new Float64Array(commands.length * BUCKETS)
    this.#pendingCalls = new Uint32Array(commands.length)
  }

  /**
   * Starts timing a group of commands. Returns false if a measurement is already running; the
   * commands then become part of that measurement.
   */
  begin(): boolean {
    if (this.#measuring) return false
    this.#measuring = true
    this.reportLate()
    this.startedMs = this.#clock.now()
    return true
  }

  /**
   * Counts a call of the command `id` that starts between `begin` and `end`. The call gets an equal
   * share of the time between these two, even if it completes later.
   */
  count(id: number): void {
    this.countMany(id, 1)
  }

  /** Counts several calls of one command. */
  countMany(id: number, times: number): void {
    if (times === 0) return
    this.#calls[id] = (this.#calls[id] as number) + times
    const fresh = this.#pendingCalls[id] as number
    if (fresh === 0) this.#pendingIds.push(id)
    this.#pendingCalls[id] = fresh + times
    this.#pendingTotal += times
  }

  /**
   * Counts a call of the command `id` that has completed asynchronously, and returns its duration:
   * the ms since `startedMs`. The duration enters the statistics only at the next `begin` or
   * `reportLate`.
   */
  countLate(id: number, startedMs: number): number {
    this.#calls[id] = (this.#calls[id] as number) + 1
    const endedMs = this.#clock.cachedNow()
    if (id !== this.#deferredId || startedMs !== this.#deferredStartedMs || endedMs !== this.#deferredEndedMs) {
      this.reportLate()
      this.#deferredId = id
      this.#deferredStartedMs = startedMs
      this.#deferredEndedMs = endedMs
    }
    this.#deferredCalls++
    return endedMs - startedMs
  }

  end(): void {
    this.#measuring = false
    if (this.#pendingTotal === 0) return
    const seconds = (this.#clock.now() - this.startedMs) / 1000 / this.#pendingTotal
    for (const id of this.#pendingIds) {
      this.#record(id, seconds, this.#pendingCalls[id] as number)
      this.#pendingCalls[id] = 0
    }
    this.#pendingIds.length = 0
    this.#pendingTotal = 0
  }

  /**
   * Adds the durations of asynchronously completed calls, which `countLate` has collected, to the
   * statistics.
   */
  reportLate(): void {
    if (this.#deferredCalls === 0) return
    this.#record(this.#deferredId, (this.#deferredEndedMs - this.#deferredStartedMs) / 1000, this.#deferredCalls)
    this.#deferredCalls = 0
  }

  #record(id: number, seconds: number, times: number): void {
    this.#observe((this.#commands[id] as ResolvedCommand).name, seconds, times)
    this.#seconds[id] = (this.#seconds[id] as number) + seconds * times
    const us = Math.ceil(seconds * 1e6)
    const bucket = id * BUCKETS + (us <= 1 ? 0 : Math.min(BUCKETS - 1, 32 - Math.clz32(us - 1)))
    this.#buckets[bucket] = (this.#buckets[bucket] as number) + times
  }

  /** Resets the statistics that `times` returns. The totals of `calls` are not affected. */
  reset(): void {
    this.#callsBefore = this.#calls.slice()
    this.#seconds.fill(0)
    this.#buckets.fill(0)
  }

  /**
   * Returns the calls and durations of each command that was called since the last `reset`. A call
   * in progress is counted, but its duration is not included yet.
   */
  times(): readonly CommandTimes[] {
    const callsOf = (id: number): number => (this.#calls[id] as number) - (this.#callsBefore[id] as number)
    return this.#commands
      .filter(({ id }) => callsOf(id) > 0)
      .map(({ id, name }) => ({
        name,
        calls: callsOf(id),
        seconds: this.#seconds[id] as number,
        buckets: [...this.#buckets.subarray(id * BUCKETS, (id + 1) * BUCKETS)],
      }))
  }

  /** Calls of all commands since the start. O(commands). */
  get callsTotal(): number {
    return this.#calls.reduce((sum, calls) => sum + calls, 0)
  }

  /**
   * Returns the number of calls of each command since the server started, by command name. Commands
   * that were never called are left out.
   */
  calls(): Record<string, number> {
    const calls: Record<string, number> = {}
    for (const { id, name } of this.#commands)
      if ((this.#calls[id] as number) > 0) calls[name] = this.#calls[id] as number
    return calls
  }
}
