/**
 * Metrics of the protocol servers. Each server has counters, which are read for a scrape, and
 * reports every latency to a histogram.
 */
import type { AccessCounters, ProtocolName } from '../../access/index.ts'
import type { Metrics, Sample } from '../../observability/index.ts'
import type { GrpcMethod, GrpcStats } from '../../protocols/grpc/index.ts'
import type { HttpRoute, HttpStats } from '../../protocols/http/index.ts'
import { COMMANDS, type RespStats } from '../../protocols/resp/index.ts'
import type { CommandName, TextStats } from '../../protocols/text/index.ts'
import type { TlsStats } from '../protocol-tls.ts'

export interface ProtocolStats {
  readonly clients: { readonly inputBytes: number; readonly waiting: number; readonly evictedTotal: number }
  readonly work: { readonly length: number; readonly isOverloaded: boolean; readonly abandonedTotal: number }
  readonly http: HttpStats
  readonly resp: RespStats
  readonly text: TextStats
  readonly grpc: GrpcStats
  readonly tls: TlsStats
  readonly access: Readonly<Record<ProtocolName, AccessCounters>>
}

/**
 * The number of response bytes that clients have not read yet, by protocol. These figures are kept
 * apart from `ProtocolStats`, because computing them requires a visit to every connection.
 */
export type OutputBytes = Readonly<Record<'http' | 'resp' | 'text' | 'grpc', number>>

/** The HTTP routes that serve operators and health probes, not applications. */
const OPERATING_ROUTES: readonly HttpRoute[] = [
  '/',
  '/console',
  '/console/{file}',
  '/console/overview',
  '/console/keys',
  '/console/value',
  '/console/explain',
  '/explain/{key}',
  '/top',
  '/docs',
  '/docs/{file}',
  '/openapi.json',
  '/live',
  '/ready',
  '/v1/ping',
  '/v1/readiness',
]
/**
 * The HTTP routes that execute Redis commands. Their requests are counted and timed as Redis
 * commands.
 */
const COMMAND_ROUTES: readonly HttpRoute[] = ['/', '/pipeline', '/multi-exec']
const BLOCKING_COMMANDS = COMMANDS.filter(({ flags }) => flags.includes('blocking')).map(({ name }) =>
  name.toLowerCase(),
)
/**
 * The HTTP routes and Redis commands that do not count towards the request latency in the console.
 * There are three kinds: routes that applications do not use, routes whose requests are already
 * timed as Redis commands, and commands that block on purpose.
 */
const UNTIMED: ReadonlySet<string> = new Set([...OPERATING_ROUTES, ...COMMAND_ROUTES, ...BLOCKING_COMMANDS])

/** The upper bounds of the buckets of latency histograms, in seconds. */
export const LATENCY_BOUNDS: readonly number[] = [
  0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
]

export interface Observers {
  readonly http: (route: HttpRoute, status: number, seconds: number) => void
  readonly resp: (command: string, seconds: number, times: number) => void
  readonly text: (command: CommandName, seconds: number) => void
  readonly grpc: (method: GrpcMethod, seconds: number) => void
  /**
   * Number of requests by duration, for the buckets of `LATENCY_BOUNDS`. Probes, the console's
   * requests and blocking commands are not counted.
   */
  readonly durations: () => number[]
}

/** Returns the functions that the protocol servers call for every request. */
export function registerProtocolMetrics(
  metrics: Metrics,
  read: () => ProtocolStats,
  readOutput: () => OutputBytes,
  readRefusals: () => readonly Sample[],
): Observers {
  const counter = (name: string, help: string, read: () => number | Sample[], labels: string[] = []): void =>
    metrics.counter(`jackdaw_${name}`, help, read, labels)

  metrics.gauge('jackdaw_connections', 'Open client connections.', () => connections(read()), ['protocol'])
  counter(
    'connections_refused_total',
    'Client connections refused because of maxClients or memory.',
    () => refused(read()),
    ['protocol'],
  )
  counter(
    'idle_connections_closed_total',
    'Client connections closed because they were idle, or did not complete a request in time.',
    () => {
      const { resp, text, grpc } = read()
      return servers({
        resp: resp.idleKillsTotal + resp.halfRequestKillsTotal,
        text: text.timeoutsTotal,
        grpc: grpc.timeoutsTotal,
      })
    },
    ['protocol'],
  )

  metrics.counter(
    'jackdaw_refused_commands_total',
    'Errors that clients and scripts received, except misses. Commands that the server does not know count as `unknown`.',
    readRefusals,
    ['protocol', 'command', 'code'],
  )

  counter('logins_total', 'Logins of clients, successful (`ok`) and failed.', () => logins(read()), [
    'protocol',
    'result',
  ])
  counter(
    'denied_total',
    'Requests refused because the user has no permission.',
    () => Object.entries(read().access).map(([protocol, { denied }]) => ({ labels: { protocol }, value: denied })),
    ['protocol'],
  )
  counter(
    'anonymous_requests_total',
    'Requests over HTTP, gRPC and the text protocol without a login.',
    () => {
      const { http, text, grpc } = read().access
      return servers({ http: http.anonymous, text: text.anonymous, grpc: grpc.anonymous })
    },
    ['protocol'],
  )

  metrics.gauge(
    'jackdaw_plain_connections',
    'Open client connections without TLS on ports that accept TLS.',
    () => byLabel('port', read().tls.plainConnections),
    ['port'],
  )
  counter(
    'plain_connections_total',
    'Client connections without TLS on ports that accept TLS.',
    () => byLabel('port', read().tls.plainConnectionsTotal),
    ['port'],
  )
  metrics.gauge('jackdaw_certificate_expiry_seconds', 'Time until the certificate for clients expires.', () => {
    const { certificateExpiresInMs } = read().tls
    return certificateExpiresInMs === null ? [] : [{ labels: {}, value: certificateExpiresInMs / 1000 }]
  })

  metrics.gauge('jackdaw_output_bytes', 'Responses that clients have not read yet.', () => servers(readOutput()), [
    'protocol',
  ])
  metrics.gauge(
    'jackdaw_input_bytes',
    'Memory of incomplete, queued and running requests.',
    () => read().clients.inputBytes,
  )
  metrics.gauge(
    'jackdaw_requests_waiting_for_room',
    'Requests that wait until there is memory for their large response.',
    () => read().clients.waiting,
  )
  metrics.gauge(
    'jackdaw_requests_waiting_for_work_limit',
    'Requests with many keys or commands that wait for the work limit.',
    () => read().work.length,
  )
  metrics.gauge(
    'jackdaw_overloaded',
    '1 if the work limit has refused a request in the last 5 s, or has delayed one for a second.',
    () => Number(read().work.isOverloaded),
  )
  counter(
    'clients_abandoned_total',
    'Connections whose waiting requests were dropped because the client had closed its side.',
    () => read().work.abandonedTotal,
  )
  counter(
    'clients_evicted_total',
    'Connections closed because they used too much memory, alone or together with others.',
    () => read().clients.evictedTotal,
  )

  counter('http_requests_total', 'HTTP requests answered.', () => httpSamples(read()), ['route', 'status'])
  counter(
    'http_malformed_total',
    'Input that was not a valid HTTP request, or did not arrive in time.',
    () => read().http.malformedTotal,
  )
  counter(
    'http_aborted_responses_total',
    'HTTP responses aborted after their first byte, because reading the keys failed.',
    () => read().http.brokenStreamsTotal,
  )

  counter(
    'resp_commands_total',
    'Redis commands executed, including those sent over HTTP.',
    () => byLabel('command', read().resp.commandsTotal),
    ['command'],
  )
  counter('resp_read_bytes_total', 'Bytes received from Redis clients.', () => read().resp.bytesInTotal)
  counter('resp_written_bytes_total', 'Bytes sent to Redis clients.', () => read().resp.bytesOutTotal)
  counter(
    'resp_redirects_total',
    'Commands of Redis Cluster clients that were redirected to the primary of the key.',
    () => read().resp.redirectsTotal,
  )
  counter(
    'resp_split_transactions_total',
    'Transactions (MULTI) over several slots that were not isolated, because they read replicas.',
    () => read().resp.splitTransactionsTotal,
  )
  counter(
    'resp_protocol_errors_total',
    'Redis connections closed because their input was invalid.',
    () => read().resp.protocolErrorsTotal,
  )
  counter(
    'resp_messages_total',
    'Published messages delivered to subscribers of this member.',
    () => read().resp.messagesTotal,
  )
  metrics.gauge('jackdaw_resp_subscribers', 'Redis connections with a subscription.', () => read().resp.subscribers)

  counter(
    'text_commands_total',
    'Commands of the text protocol answered.',
    () => byLabel('command', read().text.commandsTotal),
    ['command'],
  )
  counter('text_errors_total', 'Commands of the text protocol that failed.', () => read().text.errorsTotal)
  counter(
    'text_aborted_listings_total',
    'Listings of the text protocol that failed before their end.',
    () => read().text.brokenListingsTotal,
  )

  counter('grpc_calls_total', 'gRPC calls completed.', () => byLabel('method', read().grpc.callsTotal), ['method'])
  counter(
    'grpc_errors_total',
    'gRPC calls that did not end with OK.',
    () => byLabel('status', read().grpc.errorsTotal),
    ['status'],
  )

  const latency = (name: string, help: string, label: string) =>
    metrics.histogram(`jackdaw_${name}_duration_seconds`, help, [label], LATENCY_BOUNDS)
  const http = latency('http_request', 'Time to answer an HTTP request, without its wait for a lease.', 'route')
  const resp = latency(
    'resp_command',
    'Time to execute a Redis command. Commands that arrive together share their time equally.',
    'command',
  )
  const text = latency('text_command', 'Time to answer a command of the text protocol.', 'command')
  const grpc = latency('grpc_call', 'Time to complete a gRPC call, without waits for leases or changes.', 'method')
  return {
    http: (route, _status, seconds) => http.observe(seconds, route),
    resp: (command, seconds, times) => resp.observeMany(seconds, times, command),
    text: (command, seconds) => text.observe(seconds, command),
    grpc: (method, seconds) => grpc.observe(seconds, method),
    durations: () => {
      const counts: number[] = []
      for (const histogram of [http, resp, text, grpc]) histogram.addCounts(counts, UNTIMED)
      return counts
    },
  }
}

/**
 * Returns the number of requests since the start, by protocol. The HTTP requests of probes and the
 * console do not count, nor do requests that the server has refused or failed. `faults` are those
 * of `RefusalLog`.
 */
export function requestsOf(
  { http, resp, text, grpc }: ProtocolStats,
  faults: readonly Sample[],
): Readonly<Record<'http' | 'resp' | 'text' | 'grpc', number>> {
  const sum = (counts: Readonly<Record<string, number>>): number =>
    Object.values(counts).reduce((total, count) => total + count, 0)
  const served = (protocol: ProtocolName, counts: Readonly<Record<string, number>>): number =>
    sum(counts) -
    (faults.find(({ labels }) => labels['protocol'] === protocol && labels['fault'] === 'server')?.value ?? 0)
  const routes = Object.entries(http.requestsTotal).filter(([route]) => !UNTIMED.has(route))
  return {
    http: routes.reduce((total, [, byStatus]) => total + sum(byStatus) - byStatus['5xx'], 0),
    resp: served('resp', resp.commandsTotal),
    text: served('text', text.commandsTotal),
    grpc: served('grpc', grpc.callsTotal),
  }
}

function connections({ http, resp, text, grpc }: ProtocolStats): Sample[] {
  return servers({ http: http.connections, resp: resp.connections, text: text.connections, grpc: grpc.connections })
}

function refused({ http, resp, text, grpc }: ProtocolStats): Sample[] {
  return servers({
    http: http.refusedConnectionsTotal,
    resp: resp.rejectedTotal,
    text: text.rejectedTotal,
    grpc: grpc.rejectedTotal,
  })
}

function logins({ access }: ProtocolStats): Sample[] {
  return Object.entries(access).flatMap(([protocol, { succeeded, failed }]) => [
    { labels: { protocol, result: 'ok' }, value: succeeded },
    { labels: { protocol, result: 'failed' }, value: failed },
  ])
}

function httpSamples({ http }: ProtocolStats): Sample[] {
  return Object.entries(http.requestsTotal).flatMap(([route, byStatus]) =>
    Object.entries(byStatus).map(([status, value]) => ({ labels: { route, status }, value })),
  )
}

function servers(values: Readonly<Record<string, number>>): Sample[] {
  return byLabel('protocol', values)
}

function byLabel(label: string, values: Readonly<Record<string, number>>): Sample[] {
  return Object.entries(values).map(([name, value]) => ({ labels: { [label]: name }, value }))
}
