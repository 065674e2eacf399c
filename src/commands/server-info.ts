/**
 * Builds the sections of INFO: those of the RESP server, with the field names of Redis, and those
 * of the other parts of the member.
 */
import type { KeyWaiters } from '../requests/key-waiters.ts'
import type { RespStats } from './resp-stats.ts'
import type { CommandErrors, ErrorStats } from './session/error-stats.ts'
import { mergeSections } from './session/info.ts'
import type { KeyTracking } from './session/key-tracking.ts'
import type { CommandTimes, InfoSection } from './session/session.ts'
import { REDIS_VERSION } from './table/server/connection.ts'

export interface ServerFacts {
  readonly version: string
  readonly runId: string
  readonly port: number
  /** True if the client is connected to the port for Redis Cluster clients. */
  readonly cluster: boolean
  /** The cluster time, in ms since 1970. */
  readonly nowMs: number
  readonly uptimeMs: number
  readonly maxClients: number
  readonly channels: number
  readonly shardChannels: number
  readonly patterns: number
  readonly tracking: KeyTracking
  readonly blockedClients: number
  readonly waiters: KeyWaiters
  /** The largest input and output buffers that any client has now. */
  readonly maxInputBytes: number
  readonly maxOutputBytes: number
  readonly scriptBytes: number
  readonly failedLogins: number
  readonly watchingClients: number
  readonly watchedKeys: number
  /**
   * The memory of all Redis clients in bytes: replies that they have not read yet, and their input
   * that has not been executed yet.
   */
  readonly clientBytes: number
  /** Commands and network bytes per second, measured over the last second. */
  readonly rates: Rates
  /** Calls and durations of the commands since the last CONFIG RESETSTAT. */
  readonly commands: readonly CommandTimes[]
  readonly errors: ErrorStats
  /** Number of scripts that EVALSHA can run. */
  readonly scripts: number
  readonly stats: RespStats
  /**
   * The counters at the last CONFIG RESETSTAT, or `null` if there was none. INFO subtracts them
   * from the current counters. The Prometheus metrics are never reset.
   */
  readonly reset: RespStats | null
  /**
   * The INFO sections that came from other parts of the member at the time of the last CONFIG
   * RESETSTAT.
   */
  readonly othersAtReset: readonly InfoSection[]
}

export interface Rates {
  readonly commandsPerSecond: number
  readonly inputBytesPerSecond: number
  readonly outputBytesPerSecond: number
}

/** Computes the rates of INFO from totals that are sampled at intervals. */
export class RateMeter {
  rates: Rates = { commandsPerSecond: 0, inputBytesPerSecond: 0, outputBytesPerSecond: 0 }
  #last = { nowMs: 0, commands: 0, bytesIn: 0, bytesOut: 0 }

  sample(nowMs: number, commands: number, bytesIn: number, bytesOut: number): void {
    const last = this.#last
    const seconds = (nowMs - last.nowMs) / 1000
    this.rates = {
      commandsPerSecond: (commands - last.commands) / seconds,
      inputBytesPerSecond: (bytesIn - last.bytesIn) / seconds,
      outputBytesPerSecond: (bytesOut - last.bytesOut) / seconds,
    }
    this.#last = { nowMs, commands, bytesIn, bytesOut }
  }
}

type Counter = 'acceptedTotal' | 'rejectedTotal' | 'bytesInTotal' | 'bytesOutTotal' | 'evictedTotal'

/** The order of the INFO sections in Redis. Other sections follow, and `Keyspace` is the last. */
const ORDER = [
  'Server',
  'Clients',
  'Memory',
  'Persistence',
  'Stats',
  'Replication',
  'CPU',
  'Commandstats',
  'Errorstats',
  'Latencystats',
  'Cluster',
]

/**
 * Returns all INFO sections in the order of Redis. The sections of the RESP server are merged with
 * `others`, the sections from the rest of the member. If both have the same field, the value of the
 * RESP server wins for counters, and that of `others` wins for all other fields.
 */
export function infoSections(facts: ServerFacts, others: readonly InfoSection[]): readonly InfoSection[] {
  const merged = mergeSections(describe(facts), others, statsSince(facts.othersAtReset, others), counted(facts))
  return [...merged].sort((a, b) => rank(a) - rank(b))
}

/**
 * Returns the INFO section Stats with the counters since the last CONFIG RESETSTAT: each counter in
 * `now`, minus its value in `before`.
 */
function statsSince(before: readonly InfoSection[], now: readonly InfoSection[]): readonly InfoSection[] {
  const name = 'Stats'
  const fieldsOf = (sections: readonly InfoSection[]): InfoSection['fields'] =>
    sections.find((section) => section.name === name)?.fields ?? []
  const earlier = new Map(fieldsOf(before))
  return [{ name, fields: fieldsOf(now).map(([field, n]) => [field, Number(n) - Number(earlier.get(field) ?? 0)]) }]
}

function rank({ name }: InfoSection): number {
  const at = ORDER.indexOf(name)
  return at < 0 ? ORDER.length : at
}

function describe(facts: ServerFacts): readonly InfoSection[] {
  const { version, runId, port, cluster, uptimeMs, maxClients, stats } = facts
  const uptimeSeconds = Math.floor(uptimeMs / 1000)
  return [
    {
      name: 'Server',
      fields: [
        ['redis_version', REDIS_VERSION],
        ['redis_mode', cluster ? 'cluster' : 'standalone'],
        ['server_mode', cluster ? 'cluster' : 'standalone'],
        ['jackdaw_version', version],
        ['run_id', runId],
        ['tcp_port', port],
        ['server_time_usec', Math.floor(facts.nowMs * 1000)],
        ['uptime_in_seconds', uptimeSeconds],
        ['uptime_in_days', Math.floor(uptimeSeconds / 86_400)],
      ],
    },
    {
      name: 'Clients',
      fields: [
        ['connected_clients', stats.connections],
        ['maxclients', maxClients],
        ['client_recent_max_input_buffer', facts.maxInputBytes],
        ['client_recent_max_output_buffer', facts.maxOutputBytes],
        ['blocked_clients', facts.blockedClients],
        ['pubsub_clients', stats.subscribers],
        ['tracking_clients', facts.tracking.clients],
        ['watching_clients', facts.watchingClients],
        ['total_watched_keys', facts.watchedKeys],
        ['total_blocking_keys', facts.waiters.keys],
        ['total_blocking_keys_on_nokey', facts.waiters.keysWithGroups],
      ],
    },
    {
      name: 'Memory',
      fields: [
        ['used_memory_lua', facts.scriptBytes],
        ['mem_clients_normal', facts.clientBytes],
        ['number_of_cached_scripts', facts.scripts],
      ],
    },
    { name: 'Cluster', fields: [['cluster_enabled', cluster ? 1 : 0]] },
  ]
}

function counted({
  stats,
  reset,
  channels,
  shardChannels,
  patterns,
  tracking,
  rates,
  commands,
  errors,
  failedLogins,
}: ServerFacts): readonly InfoSection[] {
  const since = (name: Counter): number => stats[name] - (reset?.[name] ?? 0)
  return [
    {
      name: 'Stats',
      fields: [
        ['total_connections_received', since('acceptedTotal')],
        ['total_commands_processed', commands.reduce((sum, { calls }) => sum + calls, 0)],
        ['instantaneous_ops_per_sec', Math.round(rates.commandsPerSecond)],
        ['total_net_input_bytes', since('bytesInTotal')],
        ['total_net_output_bytes', since('bytesOutTotal')],
        ['instantaneous_input_kbps', (rates.inputBytesPerSecond / 1024).toFixed(2)],
        ['instantaneous_output_kbps', (rates.outputBytesPerSecond / 1024).toFixed(2)],
        ['rejected_connections', since('rejectedTotal')],
        ['evicted_clients', since('evictedTotal')],
        ['total_error_replies', errors.total],
        ['pubsub_channels', channels],
        ['pubsub_patterns', patterns],
        ['pubsubshard_channels', shardChannels],
        ['tracking_total_keys', tracking.keys],
        ['tracking_total_items', tracking.items],
        ['tracking_total_prefixes', tracking.prefixes],
        ['acl_access_denied_auth', failedLogins],
      ],
    },
    { name: 'Commandstats', fields: statsLines(commands, errors.byCommand) },
    { name: 'Errorstats', fields: [...errors.byCode].map(([code, count]) => [`errorstat_${code}`, `count=${count}`]) },
    { name: 'Latencystats', fields: commands.filter(({ seconds }) => seconds > 0).map(latencyLine) },
  ]
}

function statsLines(
  commands: readonly CommandTimes[],
  errors: ReadonlyMap<string, CommandErrors>,
): (readonly [string, string])[] {
  const times = new Map(commands.map((one) => [one.name, one]))
  return [...new Set([...times.keys(), ...errors.keys()])].map((name) => {
    const { calls = 0, seconds = 0 } = times.get(name) ?? {}
    const { rejected = 0, failed = 0 } = errors.get(name) ?? {}
    const us = seconds * 1e6
    const time = `usec=${Math.round(us)},usec_per_call=${(us / Math.max(1, calls)).toFixed(2)}`
    return [`cmdstat_${name}`, `calls=${calls},${time},rejected_calls=${rejected},failed_calls=${failed}`]
  })
}

/** Returns the Latencystats field of a command. Each percentile is rounded up to a power of two. */
function latencyLine({ name, buckets }: CommandTimes): readonly [string, string] {
  const total = buckets.reduce((sum, calls) => sum + calls, 0)
  const percentiles = [50, 99, 99.9].map((percent) => {
    let left = (total * percent) / 100
    const bucket = buckets.findIndex((calls) => {
      left -= calls
      return left <= 0
    })
    return `p${percent}=${(2 ** bucket).toFixed(3)}`
  })
  return [`latency_percentiles_usec_${name}`, percentiles.join(',')]
}
