/**
 * Builds the sections of INFO: those of the RESP server, with the field names of Redis, and those
 * of the other parts of the member.
 */
import { REDIS_VERSION } from './commands/server/connection.ts'
import type { RespStats } from './resp-stats.ts'
import type { ErrorStats } from './session/error-stats.ts'
import { mergeSections } from './session/info.ts'
import type { KeyTracking } from './session/key-tracking.ts'
import type { CommandTimes, InfoSection } from './session/session.ts'

export interface ServerFacts {
  readonly version: string
  readonly runId: string
  readonly port: number
  /** For connections to the cluster port. */
  readonly cluster: boolean
  readonly uptimeMs: number
  readonly maxClients: number
  readonly channels: number
  readonly shardChannels: number
  readonly patterns: number
  readonly tracking: KeyTracking
  readonly blockedClients: number
  readonly watchingClients: number
  readonly watchedKeys: number
  /** Unread replies and unexecuted input of Redis clients. */
  readonly clientBytes: number
  /** In the last second. */
  readonly rates: Rates
  /** Since the last CONFIG RESETSTAT. */
  readonly commands: readonly CommandTimes[]
  readonly errors: ErrorStats
  /** Number of scripts that EVALSHA can run. */
  readonly scripts: number
  readonly stats: RespStats
  /**
   * Statistics at the last CONFIG RESETSTAT, or `null`. INFO subtracts them; the metrics do not.
   */
  readonly reset: RespStats | null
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

/** The order of Redis. Other sections follow, and INFO adds `Keyspace` at the end. */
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
  'Cluster',
]

/**
 * Merges the sections of the RESP server with `others`, in order. If both have a field, `others`
 * wins for descriptions and the RESP server for counters.
 */
export function infoSections(facts: ServerFacts, others: readonly InfoSection[]): readonly InfoSection[] {
  return [...mergeSections(describe(facts), others, counted(facts))].sort((a, b) => rank(a) - rank(b))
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
        ['jackdaw_version', version],
        ['run_id', runId],
        ['tcp_port', port],
        ['uptime_in_seconds', uptimeSeconds],
        ['uptime_in_days', Math.floor(uptimeSeconds / 86_400)],
      ],
    },
    {
      name: 'Clients',
      fields: [
        ['connected_clients', stats.connections],
        ['maxclients', maxClients],
        ['blocked_clients', facts.blockedClients],
        ['pubsub_clients', stats.subscribers],
        ['tracking_clients', facts.tracking.clients],
        ['watching_clients', facts.watchingClients],
        ['total_watched_keys', facts.watchedKeys],
      ],
    },
    {
      name: 'Memory',
      fields: [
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
      ],
    },
    { name: 'Commandstats', fields: commands.map(statsLine) },
    { name: 'Errorstats', fields: [...errors.byCode].map(([code, count]) => [`errorstat_${code}`, `count=${count}`]) },
  ]
}

function statsLine({ name, calls, seconds }: CommandTimes): readonly [string, string] {
  const us = seconds * 1e6
  return [`cmdstat_${name}`, `calls=${calls},usec=${Math.round(us)},usec_per_call=${(us / calls).toFixed(2)}`]
}
