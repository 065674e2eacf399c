/**
 * Options: reads flags, environment variables and defaults into one frozen object, or throws an
 * error for the first invalid value.
 *
 * A flag takes precedence over a variable, and both over the profile. An empty variable counts as
 * not set, because manifests may contain such variables. An empty flag is an error. Unknown flags
 * are rejected. Unknown variables are not, because Kubernetes injects variables with our prefix if
 * a Service is called `jackdaw`. Contradictions between options are checked last.
 */
import { isIPv6 } from 'node:net'
import { parseArgs } from 'node:util'
import { parseAddress } from '../lib/address.ts'
import { ConfigError } from './config-error.ts'
import type { Machine } from './machine.ts'
import { protectedModeOf } from './open-nodes.ts'
import {
  type AnyOptionRow,
  EVERY_ADDRESS,
  envOf,
  type Filled,
  flagOf,
  OPTION_NAMES,
  OPTION_TABLE,
  type Options,
  type OptionValue,
} from './option-table.ts'
import { PROFILES } from './profiles.ts'
import { adviceForSetting, REDIS_SETTINGS_PAGE } from './redis-settings.ts'
import { describe, formatSize, parseValue } from './value-type.ts'

const USAGE = 'Usage: jackdaw start [--option value]...'

/** Bytes that a request body needs for the JSON around a value. */
const BODY_MARGIN_BYTES = 64
/**
 * The bytes that a client's output buffer must hold in addition to two values of the maximum size.
 * They cover the rest of a response, and one write to the socket. Without this margin, one large
 * response could close the connection of a client that reads normally.
 */
const OUTPUT_MARGIN_BYTES = 256 * 1024

/**
 * Matches the value of a variable that Kubernetes has injected for a Service. For example,
 * `JACKDAW_GRPC_PORT` is `tcp://10.96.0.7:50051` in all pods that start after the Service
 * `jackdaw-grpc`. No option accepts such a value.
 */
export const URL_OF_SERVICE = /^(?:tcp|udp|sctp):\/\//

/** Matches the name of a pod, which is the name of its StatefulSet and a number. */
const POD_NAME = /^(.+)-\d+$/

export type Environment = Readonly<Record<string, string | undefined>>

/**
 * The option `stopTimeoutMs` must exceed the option `drainMs` by at least this time. A stopping
 * member gives up transferring its slots 5 s before its deadline, so a smaller difference would
 * leave it almost no time for the transfers after draining.
 */
const LEAST_STOP_MS = 6000

/**
 * File descriptors that are reserved for other uses than client connections: about 40 for Node.js
 * and the listeners, 6 for each other member, up to 32 for the rejected connections of each
 * protocol server, and some for health checks, metrics and gossip.
 */
const RESERVED_FILES = 256
const PROTOCOL_SERVERS = 4

/**
 * Maximum size of a value, as a share of `maxMemoryBytes`. The limit ensures that evictions can
 * always free enough memory for a value.
 */
const MAX_VALUE_SHARE = 1 / 4

/**
 * Reads and validates all options. `argv` has the arguments without the program's name. Throws
 * `ConfigError`.
 */
export function readOptions(argv: readonly string[], env: Environment, machine: Machine): Options {
  const flags = readFlags(argv)
  const filled: Record<string, unknown> = {}
  for (const name of OPTION_NAMES) {
    const row: AnyOptionRow = OPTION_TABLE[name]
    const flag = flags.get(name)
    const variable = variableOf(name, env)
    if (flag !== undefined) filled[name] = parseValue(row.type, flagOf(name), flag)
    else if (variable !== undefined) filled[name] = parseValue(row.type, envOf(name), variable)
  }
  for (const [name, text] of Object.entries(profileDefaults(filled, machine)))
    filled[name] ??= parseValue(OPTION_TABLE[name as keyof Options].type, `the profile's ${name}`, text)
  // Defaults are computed after all given options are read, and in the order of the table. So a
  // default may depend on any given option, and on the defaults of earlier rows.
  for (const name of OPTION_NAMES)
    if (!(name in filled)) filled[name] = fallbackOf(name, OPTION_TABLE[name], filled as Filled, machine)
  // `*` becomes `::` only if the machine has an IPv6 address, because listening on `::` fails where
  // IPv6 is switched off.
  if (filled['host'] === '*') filled['host'] = machine.addresses.some(isIPv6) ? '::' : '0.0.0.0'
  // The name of the pod wins, because Kustomize renames a StatefulSet without changing variables.
  if (filled['kubernetesNamespace'] !== null)
    filled['kubernetesStatefulSet'] = POD_NAME.exec(String(filled['name']))?.[1] ?? filled['kubernetesStatefulSet']
  filled['maxClients'] = Math.min(Number(filled['maxClients']), clientsLimit(machine))
  filled['protectedMode'] = protectedModeOf(filled as unknown as Options)
  const options = Object.freeze(filled as unknown as Options)
  refuseContradictions(options, machine)
  return options
}

/** A member that is configured to run alone has no replica that could acknowledge a write. */
function profileDefaults(given: Filled, { hostname }: Machine): Readonly<Record<string, string>> {
  const { profile = 'cache', discovery = 'none', name = hostname, seeds = [] } = given
  const isSingle = (discovery === 'none' || discovery === 'static') && seeds.every((seed) => seed.name === name)
  return isSingle ? { ...PROFILES[profile], ack: 'local' } : PROFILES[profile]
}

/** Returns the default of `maxMemoryBytes` for a machine. */
export function defaultStoreBytes(options: Options, machine: Machine): number {
  return Number(fallbackOf('maxMemoryBytes', OPTION_TABLE.maxMemoryBytes, options, machine))
}

/** Whether a flag or a variable sets the option. */
export function isGiven(name: keyof Options, argv: readonly string[], env: Environment): boolean {
  return readFlags(argv).has(name) || variableOf(name, env) !== undefined
}

function variableOf(name: keyof Options, env: Environment): string | undefined {
  const variable = env[envOf(name)]
  return variable === undefined || variable === '' || URL_OF_SERVICE.test(variable) ? undefined : variable
}

/**
 * Returns how many clients each protocol server can accept, so that all servers together stay
 * within the process's limit of open files.
 */
export function clientsLimit({ openFilesLimit }: Machine): number {
  if (openFilesLimit === null) return Number.POSITIVE_INFINITY
  return Math.max(1, Math.floor((openFilesLimit - RESERVED_FILES) / PROTOCOL_SERVERS))
}

/** Returns advice to append to the error of a port that is in use. Empty for other errors. */
export function portAdvice({ message }: Error, options: Options): string {
  const port = Number(/EADDRINUSE.*:(\d+)/.exec(message)?.[1])
  const name = OPTION_NAMES.find((option) => option.endsWith('Port') && options[option] === port)
  return name === undefined ? '' : `. Another member or program may be running: stop it, or change ${flagOf(name)}`
}

/** Returns the help text with the options that most people need. */
export function shortHelpText(): string {
  const rows = [
    ['profile', Object.keys(PROFILES).join(', ')],
    ['host', "address to listen on; '*' for all"],
    ['httpPort', 'port for HTTP and the console'],
    ['respPort', 'port for Redis clients'],
    ['maxMemoryBytes', 'memory for entries, such as 2GiB'],
    ['dataDir', 'directory that persists entries across restarts'],
    ['passwordFile', 'file with the client password'],
    ['name', 'name of this member'],
    ['seeds', 'members to join, as name=host:7946,...'],
  ] as const
  const lines = rows.map(([name, text]) => `  ${flagOf(name).padEnd(20)}${text}`)
  return [USAGE, '', ...lines, '', '--help explains all options.'].join('\n')
}

/** Returns the help text with all options. */
export function helpText(): string {
  const lines = [USAGE, '', 'Each option is a flag and an environment variable. The flag takes precedence.', '']
  for (const name of OPTION_NAMES) {
    const row: AnyOptionRow = OPTION_TABLE[name]
    lines.push(
      `${flagOf(name)}, ${envOf(name)}`,
      `    ${row.doc}`,
      `    Value: ${describe(row.type)}. Default: ${defaultText(row)}.`,
    )
    if (row.higher !== undefined) lines.push(`    Higher: ${row.higher}.`)
    if (row.lower !== undefined) lines.push(`    Lower: ${row.lower}.`)
    lines.push('')
  }
  return [...lines, '-h lists only the most common options.'].join('\n')
}

/**
 * Returns the default of an option. If the default is a computed string, such as the host name, it
 * is validated as if the operator had given it.
 */
function fallbackOf(name: keyof Options, row: AnyOptionRow, filled: Filled, machine: Machine): OptionValue {
  if (typeof row.fallback !== 'function') return row.fallback
  const value = row.fallback(filled, machine)
  if (row.type.kind === 'text') parseValue(row.type, `the default of ${flagOf(name)}`, String(value))
  return value
}

export function defaultText(row: AnyOptionRow): string {
  if (row.fallbackText !== undefined) return row.fallbackText
  return row.type.kind === 'size' ? formatSize(Number(row.fallback)) : String(row.fallback)
}

function readFlags(argv: readonly string[]): ReadonlyMap<string, string> {
  const nameByFlag = new Map(OPTION_NAMES.map((name) => [flagOf(name), name]))
  const { tokens } = parseArgs({
    args: [...argv],
    options: Object.fromEntries(OPTION_NAMES.map((name) => [flagOf(name).slice(2), { type: 'string' as const }])),
    strict: false,
    tokens: true,
  })
  const flags = new Map<string, string>()
  for (const token of tokens) {
    if (token.kind === 'option-terminator') continue
    if (token.kind === 'positional' && token.value.endsWith('.conf'))
      throw new ConfigError(
        `Jackdaw reads no configuration file; ${REDIS_SETTINGS_PAGE} maps redis.conf to the options`,
      )
    if (token.kind === 'positional')
      throw new ConfigError(`${JSON.stringify(token.value)} is not an option; --help lists the options`)
    const name = nameByFlag.get(token.rawName)
    if (name === undefined) throw unknownFlag(token.rawName)
    if (token.value === undefined)
      throw new ConfigError(`${token.rawName} needs a value: ${describe(OPTION_TABLE[name].type)}`)
    if (flags.has(name)) throw new ConfigError(`${token.rawName} is given twice`)
    flags.set(name, token.value)
  }
  return flags
}

function unknownFlag(flag: string): ConfigError {
  const advice = adviceForSetting(flag.slice('--'.length))
  if (advice !== null)
    return new ConfigError(`${flag} is a Redis setting: ${advice}. ${REDIS_SETTINGS_PAGE} lists them all`)
  const longer = OPTION_NAMES.map(flagOf).filter((known) => known.startsWith(`${flag}-`))
  const hint = longer.length === 1 ? `did you mean ${longer[0]}?` : '--help lists the options'
  return new ConfigError(`unknown option ${flag}; ${hint}`)
}

function refuseContradictions(options: Options, machine: Machine): void {
  if (options.ack !== 'local' && options.replicas === 0)
    throw new ConfigError(`ack is "${options.ack}", but replicas is 0: every write would fail`)
  if (options.evictableDatabases !== 'none' && options.evictionPolicy !== 'noeviction') {
    throw new ConfigError(
      `evictableDatabases is set, but evictionPolicy is "${options.evictionPolicy}", which evicts from all databases: use the store profile, or noeviction`,
    )
  }
  refuseDiscovery(options, machine)
  refuseEqualPorts(options)
  refuseKeys(options)
  refuseTls(options)
  refuseUsers(options)
  refusePasswordSecret(options)
  if (options.movingAddress !== null && parseAddress(options.movingAddress) === null)
    throw new ConfigError(`movingAddress is ${options.movingAddress}, but its port must be from 1 to 65535`)
  const { maxValueBytes, maxBodyBytes, maxInputBytes, maxMemoryBytes, outputBufferLimitBytes, drainMs, stopTimeoutMs } =
    options
  if (machine.memoryLimitBytes !== null && maxMemoryBytes > machine.memoryLimitBytes) {
    throw new ConfigError(
      `maxMemoryBytes is ${maxMemoryBytes}, but the container may use ${machine.memoryLimitBytes} bytes in total`,
    )
  }
  if (Math.ceil(maxValueBytes / 3) * 4 + BODY_MARGIN_BYTES > maxBodyBytes) {
    throw new ConfigError(
      `maxBodyBytes is ${maxBodyBytes}, but a value of maxValueBytes, which is ${maxValueBytes}, must fit into it as base64`,
    )
  }
  if (maxInputBytes < 2 * maxBodyBytes) {
    throw new ConfigError(
      `maxInputBytes is ${maxInputBytes}, but must hold two requests of maxBodyBytes, which is ${maxBodyBytes}`,
    )
  }
  if (2 * maxValueBytes + OUTPUT_MARGIN_BYTES > outputBufferLimitBytes) {
    throw new ConfigError(
      `outputBufferLimitBytes is ${outputBufferLimitBytes}, but must be at least ${2 * maxValueBytes + OUTPUT_MARGIN_BYTES}: twice maxValueBytes, which is ${maxValueBytes}, and ${OUTPUT_MARGIN_BYTES}`,
    )
  }
  if (maxValueBytes > maxMemoryBytes * MAX_VALUE_SHARE) {
    throw new ConfigError(
      `maxValueBytes is ${maxValueBytes}, but must not be above a quarter of maxMemoryBytes, which is ${maxMemoryBytes}`,
    )
  }
  if (stopTimeoutMs < drainMs + LEAST_STOP_MS) {
    throw new ConfigError(
      `stopTimeoutMs is ${stopTimeoutMs}, but must be ${LEAST_STOP_MS} or more above drainMs, which is ${drainMs}`,
    )
  }
}

function refuseDiscovery(options: Options, machine: Machine): void {
  const { discovery, dnsName, seeds, host, advertiseHost } = options
  if (discovery === 'static' && seeds.length === 0)
    throw new ConfigError('discovery is "static", but seeds is empty: set at least one seed')
  if (discovery !== 'static' && seeds.length > 0) {
    throw new ConfigError(
      `discovery is "${discovery}", but seeds has ${seeds.length}: seeds are for discovery "static"`,
    )
  }
  if (discovery === 'dns' && dnsName === null) throw new ConfigError('discovery is "dns", but dnsName is not set')
  if (discovery !== 'dns' && dnsName !== null) {
    throw new ConfigError(`discovery is "${discovery}", but dnsName is set: it is for discovery "dns"`)
  }
  if (options.kubernetesPrimaryLabel !== null && options.kubernetesServiceLabel === null)
    throw new ConfigError('kubernetesPrimaryLabel is set without kubernetesServiceLabel: set both')
  if (discovery !== 'kubernetes' && options.kubernetesServiceLabel !== null) {
    throw new ConfigError(
      `discovery is "${discovery}", but kubernetesServiceLabel is set: it is for discovery "kubernetes"`,
    )
  }
  if (discovery === 'kubernetes') {
    for (const name of ['kubernetesNamespace', 'kubernetesSelector', 'kubernetesStatefulSet'] as const) {
      if (options[name] === null) throw new ConfigError(`discovery is "kubernetes", but ${name} is not set`)
    }
  }
  if (EVERY_ADDRESS.has(advertiseHost)) {
    throw new ConfigError(`advertiseHost is "${advertiseHost}", but must be an address that other members can reach`)
  }
  if (
    discovery === 'kubernetes' &&
    EVERY_ADDRESS.has(host) &&
    advertiseHost === '127.0.0.1' &&
    machine.addresses.length === 0
  ) {
    throw new ConfigError('advertiseHost is not set, and this machine has no address that others could reach')
  }
}

function refuseKeys({ memberKeys, memberKeysFile, memberCertificates }: Options): void {
  if (memberKeys !== null && memberKeysFile !== null)
    throw new ConfigError('memberKeys and memberKeysFile are both set: set only one')
  if (memberCertificates !== null && memberKeys === null && memberKeysFile === null) {
    throw new ConfigError('memberCertificates is set, but signing gossip also requires memberKeys or memberKeysFile')
  }
}

function refuseTls(options: Options): void {
  const { tlsCertFile, tlsKeyFile, tlsCaFile, tlsClients } = options
  if ((tlsCertFile === null) !== (tlsKeyFile === null))
    throw new ConfigError('tlsCertFile and tlsKeyFile must be set together')
  for (const name of ['httpTls', 'respTls', 'clusterTls', 'textTls', 'grpcTls'] as const) {
    if (tlsCertFile === null && options[name] !== 'off')
      throw new ConfigError(`${name} is "${options[name]}", but tlsCertFile is not set`)
  }
  if ((tlsCaFile === null) !== (tlsClients === 'none')) {
    throw new ConfigError(`tlsClients is "${tlsClients}", but tlsCaFile is ${tlsCaFile === null ? 'not ' : ''}set`)
  }
}

function refuseUsers(options: Options): void {
  const given = (['aclFile', 'passwordFile', 'password'] as const).filter((name) => options[name] !== null)
  if (given.length > 1) throw new ConfigError(`${given.slice(0, 2).join(' and ')} are both set: set only one`)
  if (options.otherPasswordFile !== null && options.passwordFile === null)
    throw new ConfigError('otherPasswordFile is set, but passwordFile is not')
}

function refusePasswordSecret(options: Options): void {
  const needed = ['passwordFile', 'kubernetesNamespace', 'kubernetesStatefulSet'] as const
  const missing = needed.find((name) => !options[name])
  if (options.kubernetesPasswordSecret !== null && missing !== undefined)
    throw new ConfigError(`kubernetesPasswordSecret is set, but ${missing} is not`)
}

function refuseEqualPorts(options: Options): void {
  const used = new Map<number, string>()
  for (const name of [
    'httpPort',
    'respPort',
    'clusterPort',
    'textPort',
    'grpcPort',
    'gossipPort',
    'peerPort',
    'adminPort',
  ] as const) {
    const port = options[name]
    if (port === 0) continue
    const other = used.get(port)
    if (other !== undefined) throw new ConfigError(`${other} and ${name} are both ${port}, but they must differ`)
    used.set(port, name)
  }
}
