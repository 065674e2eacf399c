/**
 * Request log: receives the finished requests of all protocols, and passes the slow ones to the
 * slow log and to the process log. Protocol servers first compare a request's duration with
 * `thresholdMs`, so that they need not describe the fast requests. They report errors to
 * `refusals`.
 *
 * With tracing on, spans are created for a request that has a `traceparent` header, gets a log
 * line, or is sampled. To take a sample, `thresholdMs` drops to 0 until the next request is added.
 *
 * A log line does not show the request's key, because keys are logged only at level `debug`. The
 * line has the ID of the request's entry in the slow log instead.
 */
import type { Clock } from '../lib/clock.ts'
import { type Logger, SILENT } from '../lib/logger.ts'
import type { Timing } from '../model/timing.ts'
import { RefusalLog } from './refusal-log.ts'
import { MAX_LOGGED_BYTES, SlowLog, type SlowRequest } from './slow-log.ts'

/** Describes a finished request. The object only has to be valid during `RequestLog.add`. */
export interface FinishedRequest extends Pick<SlowRequest, 'protocol' | 'command' | 'clientAddress'> {
  /** The first key, if the request has one. */
  readonly key: Buffer | null
  /** The arguments to show in the slow log. Default: the command and the key. */
  readonly args?: readonly string[] | undefined
  /** The client's name in the slow log. Default: the name of the protocol. */
  readonly clientName?: string
  /** The durations of the request's phases. The caller must update them when the request ends. */
  readonly timing: Timing
  /** The status code of HTTP or gRPC. */
  readonly status?: number | undefined
  /**
   * The HTTP headers or gRPC metadata of the request. Tracing reads `traceparent` and `tracestate`.
   */
  readonly headers?: Readonly<Record<string, unknown>>
}

export interface SpanRecorder {
  /** Creates the spans of a request. Returns the trace ID, or `undefined` if it is not sampled. */
  record(request: FinishedRequest): string | undefined
}

/** The minimum time between two log lines about slow requests. */
const LINE_INTERVAL_MS = 1000
const SAMPLE_INTERVAL_MS = 100
const OFF = Number.POSITIVE_INFINITY

export class RequestLog {
  readonly slowLog = new SlowLog()
  readonly refusals: RefusalLog
  /**
   * Protocol servers need not report a request with `add` if it took less than this time. The
   * exception is a request with a `traceparent` header while tracing is on.
   */
  thresholdMs = 0
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #lineThresholdMs: number
  #slowerThanUs = 10_000
  #nextLineMs = Number.NEGATIVE_INFINITY
  #skippedLines = 0
  #spans: SpanRecorder | null = null
  #isSampleDue = false

  /** Requests that take at least `slowRequestMs` get a log line. 0 turns these lines off. */
  constructor(clock: Clock, logger: Logger = SILENT, slowRequestMs: number = 0) {
    this.refusals = new RefusalLog(clock)
    this.#clock = clock
    this.#logger = logger
    this.#lineThresholdMs = slowRequestMs || OFF
    this.slowerThanUs = Math.min(this.#slowerThanUs, this.#lineThresholdMs * 1000)
  }

  /** The threshold of the slow log in microseconds, as in Redis. A negative value turns it off. */
  get slowerThanUs(): number {
    return this.#slowerThanUs
  }

  set slowerThanUs(us: number) {
    this.#slowerThanUs = us
    this.#update()
  }

  get isTracing(): boolean {
    return this.#spans !== null
  }

  /** Turns tracing on. */
  traceTo(spans: SpanRecorder): void {
    this.#spans = spans
    this.#setSampleDue(true)
  }

  add(request: FinishedRequest): void {
    const entry = entryOf(request, this.#clock.wallMs())
    const { isBlocking } = request.timing
    const isSlow = !isBlocking && this.#slowerThanUs >= 0 && entry.durationMs >= this.#slowerThanUs / 1000
    const id = isSlow ? this.slowLog.add(entry) : undefined
    const hasLine = !isBlocking && entry.durationMs >= this.#lineThresholdMs && this.#takeLine()
    const hasSpans = this.#takeSample() || hasLine || request.headers?.['traceparent'] !== undefined
    const traceId = hasSpans ? this.#spans?.record(request) : undefined
    if (hasLine) this.#writeLine(entry, id, traceId)
  }

  /**
   * Records only the trace spans of a request, without a log entry. Used for a request that
   * contains several commands, each of which is passed to `add` separately.
   */
  trace(request: FinishedRequest): void {
    this.#spans?.record(request)
  }

  #takeSample(): boolean {
    if (!this.#isSampleDue) return false
    this.#setSampleDue(false)
    this.#clock.after(SAMPLE_INTERVAL_MS, () => this.#setSampleDue(true))
    return true
  }

  #setSampleDue(isDue: boolean): void {
    this.#isSampleDue = isDue
    this.#update()
  }

  #takeLine(): boolean {
    const nowMs = this.#clock.now()
    if (nowMs < this.#nextLineMs) {
      this.#skippedLines++
      return false
    }
    this.#nextLineMs = nowMs + LINE_INTERVAL_MS
    return true
  }

  #writeLine(entry: Omit<SlowRequest, 'id'>, slowLogId: number | undefined, traceId: string | undefined): void {
    const { protocol, command, key, clientAddress: client, forwardedTo, durationMs, phases } = entry
    const skipped = this.#skippedLines
    this.#logger.info(
      { slowLogId, traceId, protocol, command, client, forwardedTo, durationMs, ...phases, skipped },
      'slow request',
    )
    if (key !== null)
      this.#logger.debug({ slowLogId, key: Buffer.from(key, 'latin1').toString() }, 'key of the slow request')
    this.#skippedLines = 0
  }

  #update(): void {
    this.thresholdMs = this.#isSampleDue
      ? 0
      : Math.min(this.#slowerThanUs < 0 ? OFF : this.#slowerThanUs / 1000, this.#lineThresholdMs)
  }
}

function entryOf(request: FinishedRequest, atMs: number): Omit<SlowRequest, 'id'> {
  const { protocol, command, args, clientAddress, clientName = protocol } = request
  const { durationMs, queueMs, forwardMs, executeMs, replicateMs, waitedFor, forwardedTo } = request.timing
  const key = request.key?.toString('latin1', 0, MAX_LOGGED_BYTES) ?? null
  return {
    atMs,
    protocol,
    command,
    key,
    args: args ?? (key === null ? [command] : [command, key]),
    clientAddress,
    clientName,
    forwardedTo,
    durationMs: rounded(durationMs),
    phases: {
      queueMs: rounded(queueMs),
      waitedFor,
      forwardMs: rounded(forwardMs),
      executeMs: rounded(executeMs),
      replicateMs: rounded(replicateMs),
    },
  }
}

/** Rounds a duration in ms to whole microseconds. */
function rounded(ms: number): number {
  return Math.round(ms * 1000) / 1000
}
