/**
 * Decides from the `OTEL_*` environment variables whether the OpenTelemetry packages are loaded,
 * and which protocol they use. The packages read their other variables themselves. As the
 * OpenTelemetry specification requires, an empty variable counts as not set.
 */
import { ConfigError } from './config-error.ts'

const PROTOCOLS = ['http/protobuf', 'http/json', 'grpc'] as const
export type OtlpProtocol = (typeof PROTOCOLS)[number]

/** Returns the protocol for spans, or `null` if tracing is off. Throws `ConfigError`. */
export function readOtlpProtocol(env: NodeJS.ProcessEnv): OtlpProtocol | null {
  const read = (name: string): string => env[name]?.trim().toLowerCase() ?? ''
  const exporter = read('OTEL_TRACES_EXPORTER')
  if (read('OTEL_SDK_DISABLED') === 'true' || exporter === 'none') return null
  if (!exporter && !read('OTEL_EXPORTER_OTLP_TRACES_ENDPOINT') && !read('OTEL_EXPORTER_OTLP_ENDPOINT')) return null
  if (exporter && exporter !== 'otlp')
    throw new ConfigError(`OTEL_TRACES_EXPORTER is ${exporter}, but it must be otlp or none`)
  const variable = ['OTEL_EXPORTER_OTLP_TRACES_PROTOCOL', 'OTEL_EXPORTER_OTLP_PROTOCOL'].find(read)
  if (variable === undefined) return 'http/protobuf'
  const protocol = PROTOCOLS.find((known) => known === read(variable))
  if (protocol === undefined)
    throw new ConfigError(`${variable} is ${read(variable)}, but it must be one of ${PROTOCOLS.join(', ')}`)
  return protocol
}
