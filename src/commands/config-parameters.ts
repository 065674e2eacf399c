/** The parameters of CONFIG GET and CONFIG SET that belong to the RESP server. */
import type { CommandTrace } from './session/command-trace.ts'
import type { KeyTracking } from './session/key-tracking.ts'
import { KEYSPACE_EVENTS, type KeyspaceEvents, refusalOfFlags } from './session/keyspace-events.ts'
import type { RedisSettings } from './session/session.ts'

const CLUSTER_ENABLED = 'cluster-enabled'

/** Upper limit for parameters of CONFIG that are numbers. */
const MAX_SETTING = 999_999_999

interface NumberSetting {
  readonly min: number
  readonly get: () => number
  readonly set: (value: number) => void
}

/** The limits of the server that CONFIG SET can change. */
export interface ClientLimits {
  maxClients: number
  idleTimeoutMs: number
}

/** The objects that hold the values of the parameters. */
interface Configurable {
  readonly limits: ClientLimits
  readonly trace: CommandTrace
  readonly tracking: KeyTracking
  readonly events: KeyspaceEvents
  /** True if the parameters are those of the port for Redis Cluster clients. */
  readonly cluster: boolean
}

/**
 * Returns all parameters of CONFIG GET and CONFIG SET: first those of the RESP server, then those
 * in `settings`, which belong to other parts of the member. The parameter `notify-keyspace-events`
 * can only be read and validated through the result. The class `KeyspaceEvents` sets it, because
 * the new value must reach all members.
 */
export function configParameters(
  { limits, trace, tracking, events, cluster }: Configurable,
  settings: RedisSettings,
): RedisSettings {
  const { requests } = trace
  const own: Readonly<Record<string, NumberSetting>> = {
    maxclients: { min: 1, get: () => limits.maxClients, set: (value) => (limits.maxClients = value) },
    timeout: {
      min: 0,
      get: () => Math.ceil(limits.idleTimeoutMs / 1000),
      set: (value) => (limits.idleTimeoutMs = value * 1000),
    },
    'slowlog-log-slower-than': {
      min: -1,
      get: () => requests.slowerThanUs,
      set: (value) => (requests.slowerThanUs = value),
    },
    'slowlog-max-len': {
      min: 0,
      get: () => requests.slowLog.maxLength,
      set: (value) => (requests.slowLog.maxLength = value),
    },
    'tracking-table-max-keys': { min: 1, get: () => tracking.maxKeys, set: (value) => (tracking.maxKeys = value) },
    'latency-monitor-threshold': {
      min: 0,
      get: () => trace.latencyThresholdMs,
      set: (value) => (trace.latencyThresholdMs = value),
    },
  }
  return {
    names: () => [...Object.keys(own), CLUSTER_ENABLED, KEYSPACE_EVENTS, ...settings.names()],
    get: (name, database) => {
      if (name === CLUSTER_ENABLED) return cluster ? 'yes' : 'no'
      if (name === KEYSPACE_EVENTS) return events.flags
      return own[name] === undefined ? settings.get(name, database) : String(own[name].get())
    },
    refusal: (name, value) => {
      if (name === CLUSTER_ENABLED) return "can't set immutable config"
      if (name === KEYSPACE_EVENTS) return refusalOfFlags(value)
      const setting = own[name]
      if (setting === undefined) return settings.refusal(name, value)
      if (!/^-?[0-9]{1,15}$/.test(value)) return "argument couldn't be parsed into an integer"
      const fits = Number(value) >= setting.min && Number(value) <= MAX_SETTING
      return fits ? null : `argument must be between ${setting.min} and ${MAX_SETTING} inclusive`
    },
    set: (name, value) => {
      if (own[name] === undefined) settings.set(name, value)
      else own[name].set(Number(value))
    },
  }
}
