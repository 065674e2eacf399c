/**
 * Decides from the `OTEL_*` environment variables whether the OpenTelemetry packages are loaded,
 * and which protocol they use. The packages read their other variables themselves. As the
 * OpenTelemetry specification requires, an empty variable counts as not set, and an unknown value
 * causes only a warning: an operator may inject these variables into every pod.
 */

const PROTOCOLS = ['http/protobuf', 'http/json', 'grpc'] as const
export type OtlpProtocol = (typeof PROTOCOLS)[number]

/** Returns the protocol for spans, or `null` if tracing is off. */
export function readOtlpProtocol(env: NodeJS.ProcessEnv, warn: (sentence: string) => void): OtlpProtocol | null {
  const read = (name: string): string => env[name]?.trim().toLowerCase() ?? ''
  if (read('OTEL_SDK_DISABLED') === 'true') return null
  const exporters = read('OTEL_TRACES_EXPORTER').match(/[^\s,]+/g) ?? ([] as string[])
  const unknown = exporters.filter((exporter) => exporter !== 'otlp' && exporter !== 'none')
  if (unknown.length > 0) warn(`OTEL_TRACES_EXPORTER has ${unknown}, which is ignored: only otlp is supported`)
  const hasEndpoint = read('OTEL_EXPORTER_OTLP_TRACES_ENDPOINT') !== '' || read('OTEL_EXPORTER_OTLP_ENDPOINT') !== ''
  if (!(exporters.length > 0 ? exporters.includes('otlp') : hasEndpoint)) return null
  for (const variable of ['OTEL_EXPORTER_OTLP_TRACES_PROTOCOL', 'OTEL_EXPORTER_OTLP_PROTOCOL'].filter(read)) {
    const protocol = PROTOCOLS.find((known) => known === read(variable))
    if (protocol !== undefined) return protocol
    warn(`${variable} is ${read(variable)}, which is ignored: it must be one of ${PROTOCOLS.join(', ')}`)
  }
  return 'http/protobuf'
}
