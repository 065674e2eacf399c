/**
 * Warnings for the log about valid but risky options. Contradictions are rejected instead
 * (options.ts).
 */
import { isLoopback, parseAddress } from '../lib/address.ts'
import type { Machine } from './machine.ts'
import {
  ENVIRONMENT_PREFIX,
  envOf,
  flagOf,
  hasPasswords,
  needsLogin,
  OPTION_NAMES,
  type Options,
  refusesStrangers,
} from './option-table.ts'
import { clientsLimit, type Environment, URL_OF_SERVICE } from './options.ts'
import { REDIS_SETTINGS_PAGE } from './redis-settings.ts'

/**
 * The memory that the process needs besides the stored entries: about 140 MiB for the runtime, plus
 * buffers. docs/operating/sizing.md uses the same number.
 */
const RUNTIME_BYTES = 200 * 2 ** 20
/**
 * A CPU limit below this many cores causes a warning. With such a limit, garbage collection can use
 * up the CPU quota of a scheduling period, and the process is then throttled until the next period.
 */
const LEAST_CPUS = 0.5
/**
 * A warning is normally logged if the limit of open files forces `maxClients` down. No warning is
 * logged if the member listens only on loopback and can still accept at least this many clients.
 */
const LEAST_LOCAL_CLIENTS = 1000

/**
 * Variables that Kubernetes injects for Services, in its own format and in that of Docker links.
 */
const OF_SERVICES = /_(?:SERVICE_HOST|SERVICE_PORT(?:_[A-Z0-9_]+)?|PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?)$/
/**
 * The environment variables that belong to the `jackdaw` command-line client, which may run in the
 * same container. They are not reported as unknown options.
 */
const OF_COMMAND_LINE = ['JACKDAW_ADDRESSES', 'JACKDAW_CLI_USER']

/**
 * Returns the warnings about risky options, one sentence each. A warning about an environment
 * variable contains the variable's name, but not its value.
 */
export function configWarnings(options: Options, machine: Machine, env: Environment): string[] {
  const { maxMemoryBytes, maxClients } = options
  const { memoryLimitBytes, cpuLimit, openFilesLimit } = machine
  const advice = unknownVariables(env).map((name) => `unknown option ${name}: the variable is ignored`)
  advice.push(...variablesOfRedis(options, env))
  for (const name of OPTION_NAMES.filter((option) => URL_OF_SERVICE.test(env[envOf(option)] ?? ''))) {
    advice.push(
      `${envOf(name)} is ignored: Kubernetes has set it for a Service. Set enableServiceLinks: false in the pod, or use ${flagOf(name)}`,
    )
  }
  if (memoryLimitBytes !== null && memoryLimitBytes - maxMemoryBytes < RUNTIME_BYTES) {
    advice.push(
      `maxMemoryBytes is ${maxMemoryBytes} of the ${memoryLimitBytes} bytes that the container may use: this leaves less than ${RUNTIME_BYTES} bytes for everything else, so the kernel may kill the process when the cache is full`,
    )
  }
  if (cpuLimit !== null && cpuLimit < LEAST_CPUS) {
    advice.push(
      `the CPU limit is ${cpuLimit}, below ${LEAST_CPUS}: the process will pause at times, and other members may suspect it`,
    )
  }
  if (maxClients === clientsLimit(machine) && (!isLoopback(options.host) || maxClients < LEAST_LOCAL_CLIENTS)) {
    advice.push(
      `maxClients is ${maxClients}: the open file limit, which is ${openFilesLimit}, allows no more (ulimit -n)`,
    )
  }
  const lacksKeys = options.memberKeys === null && options.memberKeysFile === null
  if (!isLoopback(options.host) && (options.memberVerify === 'off' || (lacksKeys && !refusesStrangers(options)))) {
    advice.push(
      `ports ${options.gossipPort} and ${options.peerPort} accept any member: anyone who can reach them can read and change all keys. Start all members with the same ${envOf('memberKeys')}, which "openssl rand -base64 32" creates, and with memberVerify=on`,
    )
  }
  if (!isLoopback(options.host) && isOpen(options)) {
    advice.push(
      'no password is set and protected mode is off: anyone who can reach the client ports can read and change all keys. docs/guides/users.md explains how to create users',
    )
  }
  if (isLoopback(options.advertiseHost) && expectsOtherMachines(options)) {
    advice.push(
      `advertiseHost is ${options.advertiseHost}, so members on other machines cannot reach this one: start with --host='*' or the address of this machine`,
    )
  }
  if (options.evictionPolicy === 'noeviction' && options.partition === 'serve') {
    advice.push(
      'evictionPolicy is noeviction, but partition is serve: a partition, or the loss of the current copies of a slot, loses keys although none may be evicted. Set partition to refuse to wait instead',
    )
  }
  if (options.profile === 'store' && options.ack === 'local') {
    advice.push(
      'profile is store, but ack is local, which is the default for a single member outside Kubernetes: no replica confirms a write, so a crash can lose recent writes',
    )
  }
  return advice
}

function isOpen(options: Options): boolean {
  if (options.protectedMode !== 'off' || hasPasswords(options)) return false
  // A port that accepts connections without TLS does not ask for their certificates.
  const { httpTls, respTls, clusterTls, textTls, grpcTls } = options
  return !needsLogin(options) || [httpTls, respTls, clusterTls, textTls, grpcTls].some((tls) => tls !== 'require')
}

/**
 * Returns a warning for each variable that the images and charts of Redis and Valkey read, and that
 * Jackdaw ignores.
 */
function variablesOfRedis(options: Options, env: Environment): string[] {
  return Object.keys(env).flatMap((name) => {
    const [, kind] = /^(?:REDIS|VALKEY)_(PASSWORD|PASSWORD_FILE|ARGS|EXTRA_FLAGS)$/.exec(name) ?? []
    if (kind === undefined || env[name] === '') return []
    if (!kind.startsWith('PASSWORD')) return `${name} is ignored: ${REDIS_SETTINGS_PAGE} lists the Jackdaw options`
    if (hasPasswords(options)) return []
    return `${name} is ignored, so clients need no password: set ${ENVIRONMENT_PREFIX}${kind}`
  })
}

function expectsOtherMachines({ discovery, seeds }: Options): boolean {
  if (discovery === 'static') return seeds.some(({ address }) => !isLoopback(parseAddress(address)?.host ?? ''))
  return discovery !== 'none'
}

function unknownVariables(env: Environment): string[] {
  const known = new Set([...OPTION_NAMES.map(envOf), ...OF_COMMAND_LINE])
  return Object.keys(env).filter(
    (name) =>
      name.startsWith(ENVIRONMENT_PREFIX) &&
      !known.has(name) &&
      !OF_SERVICES.test(name) &&
      !URL_OF_SERVICE.test(env[name] ?? ''),
  )
}
