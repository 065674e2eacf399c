/**
 * Tracing: turns finished requests into spans of OpenTelemetry, and exports them with OTLP. The
 * packages read the `OTEL_*` variables themselves. This file is loaded only if tracing is on, so
 * `index.ts` does not export it.
 *
 * The member that received a request creates all its spans afterwards, from the measured durations
 * of its phases (`Timing`). The start times of the phases are not measured: the spans are laid out
 * in the usual order of the phases. Spans have no keys or values. Attributes follow the semantic
 * conventions for HTTP, RPC and databases.
 */
import {
  type Attributes,
  DiagLogLevel,
  defaultTextMapGetter,
  diag,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api'
import { millisToHrTime, setGlobalErrorHandler, W3CTraceContextPropagator } from '@opentelemetry/core'
import { OTLPTraceExporter as GrpcExporter } from '@opentelemetry/exporter-trace-otlp-grpc'
import { OTLPTraceExporter as JsonExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { OTLPTraceExporter as ProtobufExporter } from '@opentelemetry/exporter-trace-otlp-proto'
import { defaultResource, detectResources, envDetector, resourceFromAttributes } from '@opentelemetry/resources'
import { BasicTracerProvider, BatchSpanProcessor } from '@opentelemetry/sdk-trace-base'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Timing } from '../model/timing.ts'
import type { FinishedRequest, SpanRecorder } from './request-log.ts'

const EXPORTERS = { 'http/protobuf': ProtobufExporter, 'http/json': JsonExporter, grpc: GrpcExporter }
const WARNING_INTERVAL_MS = 60_000
/** How long a stopping member waits for the OpenTelemetry collector to accept the last spans. */
const CLOSE_MS = 500
/**
 * The gRPC status codes that mark a span as failed: UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED,
 * INTERNAL, UNAVAILABLE and DATA_LOSS.
 */
const GRPC_SERVER_ERRORS: readonly number[] = [2, 4, 12, 13, 14, 15]

export interface TracingParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly version: string
}

export class Tracing implements SpanRecorder {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #provider: BasicTracerProvider
  readonly #tracer: Tracer
  readonly #propagator = new W3CTraceContextPropagator()
  #nextWarningMs = Number.NEGATIVE_INFINITY

  constructor(protocol: keyof typeof EXPORTERS, member: string, { clock, logger, version }: TracingParts) {
    this.#clock = clock
    this.#logger = logger
    const warn = this.#warn
    diag.setLogger({ error: warn, warn, info: warn, debug: warn, verbose: warn }, DiagLogLevel.WARN)
    setGlobalErrorHandler(warn)
    const own = resourceFromAttributes({
      'service.name': 'jackdaw',
      'service.version': version,
      'service.instance.id': member,
    })
    this.#provider = new BasicTracerProvider({
      resource: defaultResource()
        .merge(own)
        .merge(detectResources({ detectors: [envDetector] })),
      spanProcessors: [new BatchSpanProcessor(new EXPORTERS[protocol]())],
    })
    this.#tracer = this.#provider.getTracer('jackdaw', version)
  }

  record(request: FinishedRequest): string | undefined {
    const { protocol, command, status = 0, headers = {}, timing } = request
    const endMs = this.#clock.wallMs()
    const startMs = endMs - timing.durationMs
    const parent = this.#propagator.extract(ROOT_CONTEXT, headers, defaultTextMapGetter)
    const span = this.#tracer.startSpan(command, { kind: SpanKind.SERVER, startTime: millisToHrTime(startMs) }, parent)
    if (!span.isRecording()) return undefined
    span.setAttribute('jackdaw.protocol', protocol).setAttributes(attributesOf(request))
    if (protocol === 'grpc' ? GRPC_SERVER_ERRORS.includes(status) : status >= 500)
      span.setStatus({ code: SpanStatusCode.ERROR })
    // A request that was only executed, without any wait, needs no child spans for its phases.
    if (timing.executeMs < timing.durationMs) this.#recordPhases(span, startMs, timing)
    span.end(millisToHrTime(endMs))
    return span.spanContext().traceId
  }

  /** Exports the remaining spans. Never rejects. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#clock.after(CLOSE_MS, resolve)
      void this.#provider.shutdown().catch(this.#warn).then(resolve)
    })
  }

  /**
   * Creates a child span for each phase of a request. For a forwarded request, the span `forward`
   * encloses the spans of the phases at the primary. Half of the network time is assumed to precede
   * these phases, and half to follow them.
   */
  #recordPhases(
    request: Span,
    startMs: number,
    { queueMs, forwardMs, executeMs, replicateMs, forwardedTo }: Timing,
  ): void {
    this.#child(request, 'queue', startMs, queueMs)
    const attributes = forwardedTo === '' ? {} : { 'jackdaw.forwarded_to': forwardedTo }
    const parent =
      forwardMs === 0
        ? request
        : this.#child(request, 'forward', startMs + queueMs, forwardMs + executeMs + replicateMs, attributes)
    const arrivedMs = startMs + queueMs + forwardMs / 2
    this.#child(parent, 'execute', arrivedMs, executeMs)
    this.#child(parent, 'replicate', arrivedMs + executeMs, replicateMs)
  }

  /**
   * Records a child span and returns it. For a duration of 0, records nothing and returns `parent`.
   */
  #child(parent: Span, name: string, startMs: number, durationMs: number, attributes: Attributes = {}): Span {
    if (durationMs === 0) return parent
    const span = this.#tracer.startSpan(
      name,
      { startTime: millisToHrTime(startMs), attributes },
      trace.setSpan(ROOT_CONTEXT, parent),
    )
    span.end(millisToHrTime(startMs + durationMs))
    return span
  }

  readonly #warn = (problem: unknown): void => {
    if (this.#clock.now() < this.#nextWarningMs) return
    this.#nextWarningMs = this.#clock.now() + WARNING_INTERVAL_MS
    // A failed connection to a host with several addresses yields one error per address. Log only
    // the first of these errors.
    const error = String(problem instanceof AggregateError ? problem.errors[0] : problem)
    this.#logger.warn({ error }, 'tracing error: spans may be lost')
  }
}

function attributesOf({ protocol, command, status }: FinishedRequest): Attributes {
  if (protocol === 'http') {
    const [method, route] = command.split(' ')
    return { 'http.request.method': method, 'http.route': route, 'http.response.status_code': status }
  }
  if (protocol === 'grpc') {
    const [service, method] = command.split('/')
    return { 'rpc.system': 'grpc', 'rpc.service': service, 'rpc.method': method, 'rpc.grpc.status_code': status }
  }
  return { 'db.system.name': 'jackdaw', 'db.operation.name': command }
}
