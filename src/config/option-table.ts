/**
 * The table of all options. It defines flags, environment variables and the help text. Tests
 * compare the documentation and the chart's schema with it.
 *
 * The name of a row determines its flag and its variable: `httpPort` is `--http-port` and
 * `JACKDAW_HTTP_PORT`. Rows are evaluated in order, so a default may depend on the rows above it.
 */
import { isIPv4 } from 'node:net'
import { EVICTION_POLICIES, type EvictionPolicy } from '../lib/eviction-policies.ts'
import type { Password, SecretKeys } from '../lib/secret-keys.ts'
import type { Machine } from './machine.ts'
import { PROFILES, type Profile } from './profiles.ts'
import {
  type ChoiceType,
  type IntegerType,
  type KeysType,
  MEMBER_NAME,
  type PasswordType,
  type Seed,
  type SeedsType,
  type SizeType,
  type TextType,
  type ValueType,
} from './value-type.ts'

export type DiscoveryKind = 'none' | 'static' | 'dns' | 'kubernetes'
/** Whether clients must use TLS. `allow`: with and without TLS on the same port. */
export type TlsMode = 'off' | 'allow' | 'require'
export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent'

export interface Options {
  readonly profile: Profile
  readonly name: string
  readonly clusterId: string
  readonly host: string
  readonly advertiseHost: string
  readonly advertiseDomain: string | null
  readonly protocols: string
  readonly httpPort: number
  readonly respPort: number
  readonly clusterPort: number
  readonly textPort: number
  readonly grpcPort: number
  readonly gossipPort: number
  readonly peerPort: number
  readonly adminPort: number
  readonly memberKeys: SecretKeys | null
  readonly memberKeysFile: string | null
  readonly memberVerify: 'on' | 'off'
  readonly memberCertificates: string | null
  readonly tlsCertFile: string | null
  readonly tlsKeyFile: string | null
  readonly tlsCaFile: string | null
  readonly tlsClients: 'none' | 'optional' | 'require'
  readonly tls: TlsMode
  readonly httpTls: TlsMode
  readonly respTls: TlsMode
  readonly clusterTls: TlsMode
  readonly textTls: TlsMode
  readonly grpcTls: TlsMode
  readonly seeds: readonly Seed[]
  readonly discovery: DiscoveryKind
  readonly dnsName: string | null
  readonly kubernetesNamespace: string | null
  readonly kubernetesSelector: string | null
  readonly kubernetesStatefulSet: string | null
  readonly kubernetesServiceLabel: string | null
  readonly kubernetesPrimaryLabel: string | null
  readonly kubernetesPasswordSecret: string | null
  readonly kubernetesNode: string | null
  readonly podUid: string | null
  readonly zone: string | null
  readonly replicas: number
  readonly unshardedDatabases: string
  readonly partition: 'serve' | 'refuse'
  readonly startWaitMs: number
  readonly maxAbsenceMs: number
  readonly maxMemoryBytes: number
  readonly evictionPolicy: EvictionPolicy
  readonly evictableDatabases: string
  readonly dataDir: string | null
  readonly persistSync: 'always' | 'everysec' | 'no'
  readonly maxKeyBytes: number
  readonly maxValueBytes: number
  readonly maxBodyBytes: number
  readonly maxInputBytes: number
  readonly maxClients: number
  readonly outputBufferLimitBytes: number
  readonly idleTimeoutMs: number
  readonly forwardTimeoutMs: number
  readonly maxStaleMs: number
  readonly ack: 'local' | 'replica' | 'all'
  readonly notifyKeyspaceEvents: string
  readonly drainMs: number
  readonly movingAddress: string | null
  readonly stopTimeoutMs: number
  readonly aclFile: string | null
  readonly passwordFile: string | null
  readonly otherPasswordFile: string | null
  readonly password: Password | null
  readonly protectedMode: 'on' | 'off'
  readonly openNodes: string | null
  readonly openAnywhere: 'true' | 'false'
  readonly lockOutCheckFile: string | null
  readonly allowedHosts: string
  readonly logLevel: LogLevel
  readonly slowRequestMs: number
  readonly debugCommands: 'off' | 'on'
}

type TypeFor<T> = [T] extends [number]
  ? IntegerType | SizeType
  : [T] extends [readonly Seed[]]
    ? SeedsType
    : [T] extends [Password | null]
      ? PasswordType
      : [T] extends [SecretKeys | null]
        ? KeysType
        : string extends T
          ? TextType
          : ChoiceType<T & string>

/**
 * The option values that a computed default can depend on: all options that the operator has set,
 * and the defaults of earlier rows in the option table.
 */
export type Filled = Partial<Options>

export type OptionValue = Options[keyof Options]

/** A row of the option table, whatever the type of its value. */
export interface AnyOptionRow {
  readonly type: ValueType
  /** The default, or a function that returns it. */
  readonly fallback: OptionValue | ((filled: Filled, machine: Machine) => OptionValue)
  /** The help text's description of the default, for a default that is computed. */
  readonly fallbackText?: string
  readonly doc: string
  readonly higher?: string
  readonly lower?: string
}

export interface OptionRow<T extends OptionValue> extends AnyOptionRow {
  readonly type: TypeFor<T>
  readonly fallback: T | ((filled: Filled, machine: Machine) => T)
}

const KIB = 2 ** 10
const MIB = 2 ** 20
const GIB = 2 ** 30

const PORT: IntegerType = { kind: 'integer', unit: 'port', min: 0, max: 65_535 }
const HOST: TextType = {
  kind: 'text',
  pattern: /^(?:[A-Za-z0-9._-]{1,253}|[0-9A-Fa-f:.]{2,45})$/,
  rule: 'an IP address or a host name',
}
const LISTEN_HOST: TextType = {
  kind: 'text',
  pattern: /^(?:\*|[A-Za-z0-9._-]{1,253}|[0-9A-Fa-f:.]{2,45})$/,
  rule: 'an IP address, a host name or *',
}
const DNS_NAME: TextType = {
  kind: 'text',
  pattern: /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/,
  rule: 'a Kubernetes name of 1 to 253 lower-case letters, digits, dots and hyphens',
}

/**
 * Values of `host` that listen on all addresses: `0.0.0.0` for IPv4, `::` for IPv6 and IPv4, and
 * `*` for whichever the machine has.
 */
export const EVERY_ADDRESS: ReadonlySet<string> = new Set(['0.0.0.0', '::', '*'])

const DATABASE_LIST = {
  kind: 'text',
  pattern: /^(?:none|all|(?:1[0-5]|\d)(?:,(?:1[0-5]|\d)){0,15})$/,
  rule: 'none, all, or a comma-separated list of databases from 0 to 15',
} as const
const FILE: TextType = { kind: 'text', pattern: /^[^\0]{1,4096}$/, rule: 'a path of 1 to 4096 characters' }
const TLS_MODE: ChoiceType<TlsMode> = { kind: 'choice', values: ['off', 'allow', 'require'] }

/**
 * By default, the store gets this share of the container's memory, minus `MARGIN_BYTES`. The rest
 * is for the runtime, connections, scripts and buffers, whose needs `bench/hostile.ts` measures.
 * The Helm chart has a copy of this formula.
 */
const STORE_SHARE = 0.85
const MARGIN_BYTES = 280 * MIB
/**
 * The default size of the store is at least this share of the container's memory. This minimum
 * matters in small containers, where subtracting the fixed margin (`MARGIN_BYTES`) would leave too
 * little.
 */
const LEAST_STORE_SHARE = 0.25

/** The default of `maxInputBytes` is this share of `maxMemoryBytes`, up to a limit. */
const DEFAULT_INPUT_SHARE = 1 / 16
const MOST_DEFAULT_INPUT_BYTES = 128 * MIB

const LABEL_NAME = /^(?:[a-z0-9.-]{1,253}\/)?[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/

/**
 * Returns the default of `maxValueBytes` for a store of this size. Other options can lower that
 * default.
 */
function valueBytesFor(maxMemoryBytes: number): number {
  return maxMemoryBytes >= 2 * GIB ? 32 * MIB : maxMemoryBytes >= 256 * MIB ? 16 * MIB : 8 * MIB
}

/**
 * The ratio of an HTTP request body's size to the size of the value that it carries. Base64 makes
 * the value a third longer, and the JSON around it adds a little more.
 */
const BODY_PER_VALUE_BYTE = 11 / 8

export const OPTION_TABLE: { readonly [K in keyof Options]: OptionRow<Options[K]> } = {
  profile: {
    type: { kind: 'choice', values: Object.keys(PROFILES) as Profile[] },
    fallback: 'cache',
    doc:
      'Preset defaults, which other options override. `cache` uses the defaults listed here. ' +
      `${describeProfile('read-heavy')} ${describeProfile('store')} A single member outside Kubernetes keeps \`ack=local\`.`,
  },
  name: {
    type: MEMBER_NAME,
    fallback: (_, machine) => machine.hostname,
    fallbackText: 'the host name',
    doc: 'Name of this member. It must be unique in the cluster and stay the same after a restart.',
  },
  clusterId: {
    type: {
      kind: 'text',
      pattern: /^[A-Za-z0-9._-]{1,128}$/,
      rule: 'an identifier of 1 to 128 letters, digits, dots, hyphens and underscores',
    },
    fallback: 'jackdaw',
    doc: 'Name of the cluster. Members reject packets and streams from other clusters.',
  },
  host: {
    type: LISTEN_HOST,
    fallback: '127.0.0.1',
    doc: 'Address on which all ports listen. `*` means all interfaces; the container image sets it.',
  },
  advertiseHost: {
    type: HOST,
    fallback: advertised,
    fallbackText:
      '`host` if it is a single address, else the address with the route to the seeds or to `dnsName`, else the first external address, IPv4 if there is one',
    doc: 'Address at which the other members reach this one.',
  },
  advertiseDomain: {
    type: DNS_NAME,
    fallback: null,
    fallbackText: 'none',
    doc:
      'Domain of the members. Redirects and the member list then use `NAME.DOMAIN` instead of an address, as certificates require. ' +
      'Each `name` must exist in this domain.',
  },
  protocols: {
    type: {
      kind: 'text',
      pattern: /^(?:http|resp|cluster|text|grpc)(?:,(?:http|resp|cluster|text|grpc)){0,4}$/,
      rule: 'a comma-separated list of http, resp, cluster, text and grpc',
    },
    fallback: 'http,resp,cluster,text,grpc',
    doc: 'Client protocols to enable. The other ports stay closed. The console needs `http`, and the CLI needs `resp`.',
  },
  httpPort: { type: PORT, fallback: 8080, doc: 'HTTP port. 0 uses any free port.' },
  respPort: { type: PORT, fallback: 6379, doc: 'Port for Redis clients (RESP). 0 uses any free port.' },
  clusterPort: {
    type: PORT,
    fallback: 6380,
    doc: 'Port for Redis Cluster clients, which are redirected (`MOVED`) to the primary of a key. 0 uses any free port.',
  },
  textPort: { type: PORT, fallback: 31_337, doc: 'Text protocol port, for telnet. 0 uses any free port.' },
  grpcPort: { type: PORT, fallback: 50_051, doc: 'gRPC port. 0 uses any free port.' },
  gossipPort: { type: PORT, fallback: 7946, doc: 'Gossip port, UDP and TCP. 0 uses any free port.' },
  peerPort: { type: PORT, fallback: 7947, doc: 'Port for gRPC streams between members. 0 uses any free port.' },
  adminPort: { type: PORT, fallback: 9090, doc: 'Port for metrics and health checks. 0 uses any free port.' },
  memberKeys: {
    type: { kind: 'keys' },
    fallback: null,
    fallbackText: 'none',
    doc:
      'Keys that all members share. They sign gossip, and encrypt and authenticate the streams between members. The first key is used, and all keys ' +
      'are accepted. To replace a key: add the new key last on all members, then move it to the front on all members, then remove the old key. ' +
      'Prefer the variable or `memberKeysFile`: other users of the machine can see flags.',
  },
  memberKeysFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc:
      'File with the member keys, one per line, instead of `memberKeys`. It is reloaded every 2 s, so a mounted secret can change without a restart. ' +
      'Outside a pod, the file may be created later if its directory exists.',
  },
  memberVerify: {
    type: { kind: 'choice', values: ['on', 'off'] },
    fallback: 'on',
    doc: 'Reject members without a member key. `off` accepts them, while you introduce the first key or certificates in a running cluster. Without member keys, a member with a login or in protected mode accepts members on other machines only with `off`.',
  },
  memberCertificates: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc:
      'Directory with `tls.crt`, `tls.key` and `ca.crt`, for streams between members if your company requires certificates. They authenticate these streams ' +
      'instead of the member keys. The certificates need the DNS name `members.CLUSTER_ID`. The directory is reloaded every 2 s.',
  },
  tlsCertFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc:
      'PEM file with the server certificate, followed by intermediate certificates. It is reloaded every 2 s with the two files below. New ' +
      'connections use a valid change; an invalid one is ignored and logged.',
  },
  tlsKeyFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc: 'PEM file with the private key for `tlsCertFile`.',
  },
  tlsCaFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc: 'PEM file with the CA certificates that issue client certificates, for `tlsClients`.',
  },
  tlsClients: {
    type: { kind: 'choice', values: ['none', 'optional', 'require'] },
    fallback: 'none',
    doc: 'Whether clients may (`optional`) or must (`require`) have a certificate. Certificates not issued by `tlsCaFile` are rejected.',
  },
  tls: {
    type: TLS_MODE,
    fallback: ({ tlsCertFile }) => (tlsCertFile === null ? 'off' : 'require'),
    fallbackText: 'require if `tlsCertFile` is set, else off',
    doc: 'TLS on all client ports. `allow` accepts connections with and without TLS on the same port, for a migration. The admin port has no TLS.',
  },
  httpTls: tlsOf('HTTP'),
  respTls: tlsOf('RESP'),
  clusterTls: tlsOf('Redis Cluster'),
  textTls: tlsOf('text protocol'),
  grpcTls: tlsOf('gRPC'),
  seeds: {
    type: { kind: 'seeds', max: 256 },
    fallback: [],
    fallbackText: 'none',
    doc: 'Members to contact first, as `name=host:gossipPort,...`. A seed admits only the member with its name. The list may contain this member.',
  },
  discovery: {
    type: { kind: 'choice', values: ['none', 'static', 'dns', 'kubernetes'] },
    fallback: (filled) => (filled.seeds !== undefined && filled.seeds.length > 0 ? 'static' : 'none'),
    fallbackText: 'static if seeds are set, else none',
    doc: 'How this member finds the others: not at all, from `seeds`, from a DNS name, or from the Kubernetes API.',
  },
  dnsName: {
    type: {
      kind: 'text',
      pattern: /^[A-Za-z0-9_](?:[A-Za-z0-9._-]{0,251}[A-Za-z0-9.])?$/,
      rule: 'a DNS name of 1 to 253 letters, digits, dots, hyphens and underscores',
    },
    fallback: null,
    fallbackText: 'none',
    doc:
      'DNS name that resolves to the addresses of all members, such as a headless Service. All members must use the same `gossipPort`. For a name that ' +
      'begins with an underscore (`_gossip._udp.name`), SRV records give the ports.',
  },
  kubernetesNamespace: { type: DNS_NAME, fallback: null, fallbackText: 'none', doc: 'Namespace of the pods.' },
  kubernetesSelector: {
    type: {
      kind: 'text',
      pattern: /^[A-Za-z0-9._/!=, ()-]{1,1024}$/,
      rule: 'a label selector of at most 1024 characters, such as app=jackdaw',
    },
    fallback: null,
    fallbackText: 'none',
    doc: 'Label selector for the pods.',
  },
  kubernetesStatefulSet: {
    type: DNS_NAME,
    fallback: null,
    fallbackText: 'none',
    doc: 'Name of the StatefulSet to which the pods belong. If `name` is that of a pod, such as `jackdaw-0`, the StatefulSet is taken from there instead.',
  },
  kubernetesServiceLabel: {
    type: {
      kind: 'text',
      pattern: LABEL_NAME,
      rule: 'the name of a label, such as jackdaw/in-service',
    },
    fallback: null,
    fallbackText: 'none',
    doc: "A label with the value `true` that the client Services select. Members remove it from a dead member's pod, and set it again when the member returns. Needs permission to patch the pods.",
  },
  kubernetesPrimaryLabel: {
    type: { kind: 'text', pattern: LABEL_NAME, rule: 'the name of a label, such as jackdaw/in-primary-service' },
    fallback: null,
    fallbackText: 'none',
    doc: 'A label with the value `true` that every new pod has. The primary of `unshardedDatabases` keeps it on its own pod only, so that a Service can select that pod. Needs `kubernetesServiceLabel`.',
  },
  kubernetesPasswordSecret: {
    type: DNS_NAME,
    fallback: null,
    fallbackText: 'none',
    doc: 'Name of the secret that is mounted as `passwordFile`. Used by `lockOutCheckFile`.',
  },
  kubernetesNode: { type: DNS_NAME, fallback: null, fallbackText: 'none', doc: "This pod's node, for `openNodes`." },
  podUid: {
    type: { kind: 'text', pattern: /^[A-Za-z0-9-]{1,64}$/, rule: 'a UID of 1 to 64 letters, digits and hyphens' },
    fallback: null,
    fallbackText: 'none',
    doc: "This pod's UID, from the downward API. It distinguishes this pod from an earlier pod with the same name.",
  },
  zone: {
    type: {
      kind: 'text',
      pattern: /^[A-Za-z0-9._-]{1,63}$/,
      rule: 'a label value of 1 to 63 letters, digits, dots, hyphens and underscores',
    },
    fallback: null,
    fallbackText: 'none',
    doc: 'Availability zone of this member. Copies of an entry are placed in different zones if possible. A member without a zone counts as its own zone.',
  },
  replicas: {
    type: { kind: 'integer', unit: 'count', min: 0, max: 5, unlimited: 'all' },
    fallback: 1,
    doc:
      "Number of replicas of each entry, in addition to the primary, so one less than the chart's `copies`. `all` keeps a copy on every member. When a member stops or crashes, its slots have one fewer copy for 20 s. If the member is not " +
      'back by then, other members receive copies.',
    higher: 'more members can crash at the same time without data loss; each write needs more memory and traffic',
    lower: 'with 0, the entries of a crashed member are lost; a planned stop still transfers them first',
  },
  unshardedDatabases: {
    type: DATABASE_LIST,
    fallback: 'none',
    doc:
      'Redis databases whose keys stay together on one primary and its replicas. Scripts and transactions need no locks there. ' +
      'All members need the same value, so changing it requires stopping all members and emptying their data directories.',
  },
  partition: {
    type: { kind: 'choice', values: ['serve', 'refuse'] },
    fallback: ({ evictionPolicy }) => (evictionPolicy === 'noeviction' ? 'refuse' : 'serve'),
    fallbackText: 'refuse if `evictionPolicy` is noeviction at the start, else serve',
    doc:
      'Accept (`serve`) or reject (`refuse`) reads and writes while this member cannot reach a majority of the expected members. With `serve`, one side wins later, and ' +
      'the keys that the others wrote are evicted if the policy allows it. With `refuse` on all members, only the majority serves, and a slot waits for an absent member that may have its latest writes.',
  },
  startWaitMs: {
    type: { kind: 'integer', unit: 'ms', min: 1000, max: 3_600_000 },
    fallback: 30_000,
    doc:
      'How long a starting member waits for expected members that it cannot reach. Then it serves without them, unless Kubernetes reports ' +
      'one of them as ready. It does not wait for pods that are not running. With a data directory, `maxAbsenceMs` applies too. With DNS, a member that ' +
      'meets nobody first waits this long for cached responses to expire, so keep it at least as long as their TTL.',
    higher: 'members that find each other late still start as one cache; a member that is alone serves later',
    lower:
      'a member that is alone serves earlier; members that find each other later start as separate caches, of which one wins for each slot',
  },
  maxAbsenceMs: {
    type: { kind: 'integer', unit: 'ms', min: 0, max: 86_400_000 },
    fallback: 600_000,
    doc:
      'How long an absent member is expected back. Until then, the copies that replace its copies use only free memory. After a stop of all members, ' +
      'a cache (`partition=serve`) waits this long for the data directories that it needs. A store (`refuse`) waits indefinitely.',
    higher: 'a member that returns late costs no keys; a full cache has fewer copies for longer',
    lower:
      'missing copies are replaced earlier, by evictions; a cache starts earlier without the keys of a late member',
  },
  maxMemoryBytes: {
    type: { kind: 'size', min: MIB, max: 1024 * GIB },
    fallback: (_, { memoryLimitBytes: limit }) =>
      limit === null ? GIB : Math.floor(Math.max(MIB, limit * LEAST_STORE_SHARE, limit * STORE_SHARE - MARGIN_BYTES)),
    fallbackText: '85 % of the container limit less 280MiB, at least 25 %; without a limit 1GiB',
    doc: 'Memory for entries, including their indexes. If unset, it follows changes to the container limit without a restart.',
    higher: 'more entries fit; too close to the container limit, the kernel kills the process',
    lower: 'eviction starts earlier',
  },
  evictionPolicy: {
    type: { kind: 'choice', values: EVICTION_POLICIES },
    fallback: 'allkeys-lhd',
    doc:
      'Which entries are evicted when memory is full. `allkeys` considers all keys, `volatile` only keys with a TTL. `lhd` evicts those with the lowest measured ' +
      'hit density, and `lfu` is another name for it. `lru` evicts the least recently used, `ttl` the next to expire. With `noeviction`, writes fail.',
  },
  evictableDatabases: {
    type: DATABASE_LIST,
    fallback: 'none',
    doc: 'Redis databases whose least recently used keys are evicted in spite of `noeviction`, such as a page cache in a store. They use the memory that the others leave.',
  },
  dataDir: {
    type: FILE,
    fallback: null,
    fallbackText: 'none: memory only',
    doc: "Directory for this member's entries, so that they survive a restart. Each member needs its own.",
  },
  persistSync: {
    type: { kind: 'choice', values: ['always', 'everysec', 'no'] },
    fallback: 'everysec',
    doc: 'When changes are synced to disk, like `appendfsync` in Redis. `everysec` can lose the last 2 s in a power cut. With `always`, an acknowledged write is on disk.',
  },
  maxKeyBytes: {
    type: { kind: 'integer', unit: 'bytes', min: 1, max: 65_535 },
    fallback: 8 * KIB,
    doc: 'Maximum length of a key.',
    higher: 'longer keys are accepted; request lines may also be longer',
    lower: 'long keys are rejected',
  },
  maxBodyBytes: {
    type: { kind: 'size', min: KIB, max: 256 * MIB },
    fallback: ({ maxMemoryBytes = GIB, maxInputBytes = Number.POSITIVE_INFINITY }) =>
      Math.max(16 * MIB, Math.min(valueBytesFor(maxMemoryBytes) * BODY_PER_VALUE_BYTE, Math.floor(maxInputBytes / 2))),
    fallbackText:
      '16MiB. 22MiB from a `maxMemoryBytes` of 256MiB on, and 44MiB from 2GiB on, if `maxInputBytes` allows',
    doc: 'Maximum size of an HTTP request body. It limits how much one request can set.',
    higher:
      'larger batches are accepted; each uses memory outside `maxMemoryBytes` and blocks the event loop while it is parsed',
    lower: 'large batches are rejected',
  },
  maxInputBytes: {
    type: { kind: 'size', min: MIB, max: 64 * GIB },
    fallback: ({ maxMemoryBytes = GIB, maxBodyBytes = 16 * MIB }) =>
      Math.max(2 * maxBodyBytes, Math.min(MOST_DEFAULT_INPUT_BYTES, Math.floor(maxMemoryBytes * DEFAULT_INPUT_SHARE))),
    fallbackText: 'a sixteenth of `maxMemoryBytes` up to 128MiB, at least twice `maxBodyBytes`',
    doc: 'Memory for waiting requests, unread responses and subscriptions of all clients together, outside `maxMemoryBytes`. Large requests, and requests with large responses, wait until it has room. If the rest exceeds it, the connection that uses the most is closed. Also the memory limit of a script, within 32MiB and 64MiB.',
    higher: 'more large requests and responses can be in progress at the same time',
    lower: 'large requests and responses wait longer',
  },
  maxClients: {
    type: { kind: 'integer', unit: 'count', min: 1, max: 1_000_000 },
    fallback: 10_000,
    doc:
      'Maximum number of connections per protocol (HTTP, RESP, text, gRPC). Further connections receive an error and are closed. The same happens if connection memory runs out. At startup, ' +
      'the value is capped by the open file limit: (limit - 256) / 4.',
    higher: 'more clients; each uses a file descriptor and 7 to 23 KiB of memory',
    lower: 'a flood of connections is rejected earlier',
  },
  outputBufferLimitBytes: {
    type: { kind: 'size', min: 256 * KIB, max: GIB },
    fallback: ({ maxMemoryBytes = GIB }) => Math.max(32 * MIB, 2 * valueBytesFor(maxMemoryBytes) + MIB),
    fallbackText: '32MiB. 33MiB from a `maxMemoryBytes` of 256MiB on, and 65MiB from 2GiB on',
    doc: 'Memory for waiting requests, subscriptions and unread messages of one connection. Above it, the connection is closed. Also the limit for the values of one request for several keys. Must be at least 2 x `maxValueBytes` + 256 KiB.',
    higher:
      'long pipelines and slow subscribers survive longer bursts; each can use this much memory outside `maxMemoryBytes`',
    lower: 'slow clients are disconnected earlier',
  },
  maxValueBytes: {
    type: { kind: 'size', min: 1, max: 32 * MIB },
    // The default is capped by the size limits of the store, of a request body and of the output
    // buffer. Otherwise the default itself could be rejected as contradicting those options.
    fallback: ({ maxMemoryBytes = GIB, maxBodyBytes = 16 * MIB, outputBufferLimitBytes = 32 * MIB }) =>
      Math.floor(
        Math.min(
          valueBytesFor(maxMemoryBytes),
          maxMemoryBytes / 4,
          Math.min(maxBodyBytes / BODY_PER_VALUE_BYTE, (maxBodyBytes - 128) * (3 / 4)),
          (outputBufferLimitBytes - 256 * KIB) / 2,
        ),
      ),
    fallbackText: '8MiB, or less if `maxMemoryBytes` is below 32MiB. 16MiB from 256MiB on, and 32MiB from 2GiB on',
    doc: 'Maximum size of a value.',
    higher: 'larger values are accepted; each one delays the requests behind it',
    lower: 'large values are rejected',
  },
  idleTimeoutMs: {
    type: { kind: 'integer', unit: 'ms', min: 0, max: 86_400_000 },
    fallback: 0,
    doc: 'Close client connections that have been idle for this long. Subscribers and blocked clients stay connected. 0 disables the limit, except for HTTP (620 s).',
    higher: 'clients that rarely send requests keep their connections',
    lower: 'connections of vanished clients are closed earlier',
  },
  forwardTimeoutMs: {
    type: { kind: 'integer', unit: 'ms', min: 100, max: 60_000 },
    fallback: 5000,
    doc: 'How long a request may wait for another member or for a new primary.',
    higher: 'fewer errors while members change; clients wait longer for the remaining errors',
    lower: 'clients receive errors earlier',
  },
  maxStaleMs: {
    type: { kind: 'integer', unit: 'ms', min: 0, max: 86_400_000 },
    fallback: 0,
    doc:
      'Maximum staleness of a read, in all protocols. A replica that is fresh enough answers, so fewer reads are forwarded. A connection still ' +
      'reads its own writes, and a request can override the limit. With 0, every read is current.',
    higher: 'replicas keep serving reads while their stream stalls; the data may be this old',
    lower: 'fresher data; below about 100 ms, most reads are forwarded to the primary',
  },
  ack: {
    type: { kind: 'choice', values: ['local', 'replica', 'all'] },
    fallback: 'local',
    doc:
      'When a write is acknowledged, in all protocols: when the primary, one replica or all replicas have stored it. With `replica`, it survives ' +
      'the crash of one member, and fails if no other member is running. A request can override this.',
  },
  notifyKeyspaceEvents: {
    type: { kind: 'text', pattern: /^[KEAg$lshzxetdn]*$/, rule: 'some of the letters KEAg$lshzxen' },
    fallback: '',
    fallbackText: 'none',
    doc: 'Keyspace events that Redis clients can subscribe to, with the same flags as Redis: `KEA` for all, `Ex` for expired keys.',
  },
  drainMs: {
    type: { kind: 'integer', unit: 'ms', min: 0, max: 300_000 },
    fallback: ({ discovery }) => (discovery === 'none' ? 0 : 5000),
    fallbackText: '5000, or 0 for a single member',
    doc: 'How long the member accepts new connections after SIGTERM.',
    higher: 'slow load balancers lose no request; each pod of a rolling update takes longer',
    lower: 'faster stops; connections that a load balancer still sends here are refused',
  },
  movingAddress: {
    // No IPv6 address, because node-redis splits at the first colon.
    type: {
      kind: 'text',
      pattern: /^[A-Za-z0-9._-]{1,253}:[0-9]{1,5}$/,
      rule: 'a host name or IPv4 address with a port, such as jackdaw.caches.svc:6379',
    },
    fallback: null,
    fallbackText: 'none',
    doc: 'Address to which a stopping member sends Redis clients that ask for one, usually the Service address. All clients must reach it. Unsafe with node-redis: see docs/start/clients.md.',
  },
  stopTimeoutMs: {
    type: { kind: 'integer', unit: 'ms', min: 1, max: 3_600_000 },
    fallback: 35_000,
    doc: "Shutdown timeout after SIGTERM and any wait for absent pods. Must be at least `drainMs` + 6000 and below the pod's grace period.",
    higher: 'large caches have time to transfer their slots',
    lower: 'a blocked stop ends earlier; entries that were not transferred by then can be lost',
  },
  aclFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc: 'File with the users and their permissions, in Redis ACL file syntax. It is reloaded every 2 s. All members need the same file.',
  },
  passwordFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc: 'File with the password of the `default` user, instead of `aclFile`. Each non-empty line is a valid password. It is reloaded every 2 s.',
  },
  otherPasswordFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc: 'Like `passwordFile`, for a second password during a change. It may be missing.',
  },
  password: {
    type: { kind: 'password' },
    fallback: null,
    fallbackText: 'none',
    doc: 'The password itself, instead of `passwordFile`. Prefer the variable or the file: other users of the machine can see flags.',
  },
  protectedMode: {
    type: { kind: 'choice', values: ['on', 'off'] },
    fallback: 'on',
    doc:
      'Serve only clients on this machine while no password is set. Cross-site browser requests are refused too. The container image turns it off, ' +
      'because all clients of a container come from other machines.',
  },
  openNodes: {
    type: {
      kind: 'text',
      pattern: /^[a-z0-9.-]+\*?(?:,[a-z0-9.-]+\*?)*$/,
      rule: 'a comma-separated list of node names, which may end with *',
    },
    fallback: null,
    fallbackText: 'none',
    doc: 'Nodes on which a pod without a password turns protected mode off. On other nodes, it exits.',
  },
  openAnywhere: {
    type: { kind: 'choice', values: ['true', 'false'] },
    fallback: 'false',
    doc: 'Treat every node as one of `openNodes`.',
  },
  lockOutCheckFile: {
    type: FILE,
    fallback: null,
    fallbackText: 'none',
    doc: 'Makes a pod exit if the earlier pods do not mount `kubernetesPasswordSecret`, because the update would lock out their clients. This file records a passed check, so that a restart skips it.',
  },
  allowedHosts: {
    type: {
      kind: 'text',
      pattern: /^(?:\*|(?:\*\.)?[a-z0-9_.-]+)?(?:,(?:\*|(?:\*\.)?[a-z0-9_.-]+))*$/,
      rule: 'a comma-separated list of lower-case host names without a port, such as cache.example.com, *.example.com or *',
    },
    fallback: '',
    fallbackText: 'none',
    doc: 'Host names that browsers may use while no login is required. This prevents DNS rebinding. IP addresses and `localhost` are always allowed. With Kubernetes discovery, so is the Service that has the name of the StatefulSet.',
  },
  logLevel: {
    type: { kind: 'choice', values: ['debug', 'info', 'warn', 'error', 'silent'] },
    fallback: 'info',
    doc: 'Minimum severity of log messages. Values appear in the log only if a script passes them to `redis.log`.',
  },
  slowRequestMs: {
    type: { kind: 'integer', unit: 'ms', min: 0, max: 3_600_000 },
    fallback: 100,
    doc: 'A request that takes this long gets a log line that says where the time went, at most one line a second. 0 turns the lines off.',
    higher: 'fewer lines; the slow log still has requests from 10 ms on',
    lower: 'more lines; below 10 ms, also more entries in the slow log',
  },
  debugCommands: {
    type: { kind: 'choice', values: ['off', 'on'] },
    fallback: 'off',
    doc: 'Allow the `DEBUG` command (`SLEEP`, `ERROR`, `PROTOCOL`), for testing clients.',
  },
}

export const ENVIRONMENT_PREFIX = 'JACKDAW_'

/** The names of all options, in the order of the table. */
export const OPTION_NAMES = Object.keys(OPTION_TABLE) as readonly (keyof Options)[]

/** Returns `--http-port` for `httpPort`. */
export function flagOf(name: keyof Options): string {
  return `--${words(name).join('-')}`
}

/** Returns `JACKDAW_HTTP_PORT` for `httpPort`. */
export function envOf(name: keyof Options): string {
  return `${ENVIRONMENT_PREFIX}${words(name).join('_').toUpperCase()}`
}

/**
 * Converts the value of `unshardedDatabases` or `evictableDatabases` to a bit mask, in which bit n
 * stands for database n.
 */
export function databaseBits(databases: string): number {
  if (databases === 'none' || databases === 'all') return databases === 'all' ? 0xffff : 0
  return databases.split(',').reduce((bits, database) => bits | (1 << Number(database)), 0)
}

/** Whether a password or users are configured. */
export function hasPasswords({ aclFile, passwordFile, password }: Options): boolean {
  return aclFile !== null || passwordFile !== null || password !== null
}

/** Whether a client on another machine is refused unless it identifies itself. */
export function refusesStrangers(options: Options): boolean {
  return needsLogin(options) || options.protectedMode === 'on'
}

/** Whether clients must identify themselves, with a password or a certificate. */
export function needsLogin(options: Options): boolean {
  return hasPasswords(options) || options.tlsClients === 'require'
}

function describeProfile(profile: Profile): string {
  const settings = Object.entries(PROFILES[profile]).map(([name, value]) => `\`${name}=${value}\``)
  return `\`${profile}\` sets ${settings.join(', ')}.`
}

function tlsOf(port: string): OptionRow<TlsMode> {
  return { type: TLS_MODE, fallback: ({ tls = 'off' }) => tls, fallbackText: '`tls`', doc: `TLS on the ${port} port.` }
}

function words(name: string): string[] {
  return name.split(/(?=[A-Z])/).map((word) => word.toLowerCase())
}

function advertised(filled: Filled, machine: Machine): string {
  const { host = '' } = filled
  if (host === 'localhost') return '127.0.0.1'
  if (!EVERY_ADDRESS.has(host)) return host
  return machine.addresses.find((address) => host !== '0.0.0.0' || isIPv4(address)) ?? '127.0.0.1'
}
