/**
 * The client's options and their defaults. Invalid options throw a `RangeError` or a `TypeError`.
 */
import { type Address, parseAddress, settingsOfUrls } from './address.ts'
import { type Clock, MAX_TIMER_MS, type Random, systemClock, systemRandom } from './clock.ts'

export interface Credentials {
  readonly username?: string
  readonly password: string
}

/** The TLS options, in the format of `tls.connect` of Node.js. */
export interface TlsOptions {
  /** CA certificates in PEM. Default: those of Node.js. */
  readonly ca?: string | Buffer
  /** The client's certificate and its private key in PEM, for a server that requires mutual TLS. */
  readonly cert?: string | Buffer
  readonly key?: string | Buffer
  /**
   * The name that the server's certificate must have. All members must share it, so it is typically
   * the name of their Kubernetes Service. Default: the host of each address.
   */
  readonly servername?: string
}

/**
 * The acknowledgement mode of a write. With `local`, the server replies as soon as the primary has
 * stored the write. With `replica`, it also waits for one replica, so the write survives the crash
 * of any single member. With `all`, it waits for all available replicas.
 */
export type Acknowledgement = 'local' | 'replica' | 'all'

/** The description of a completed call, which is passed to the option `onCall`. */
export interface FinishedCall {
  /** The name of the call's first command, such as `GET`. */
  readonly command: string
  readonly durationMs: number
  /** The error that the caller received, or null. */
  readonly error: Error | null
  /** The number of times that the call was retried. */
  readonly retries: number
  /** The reason for the last retry. */
  readonly retriedAfter: Error | null
}

export interface ClientOptions {
  /**
   * The addresses to connect to, as `host:port` or `redis://user:password@host:port/database`. The
   * options `auth` and `database` take precedence. Each can be the address of any member, or of the
   * cluster's Kubernetes Service. `rediss://` turns TLS on for all connections, and must be used
   * for all addresses or none. Default `127.0.0.1:6379`.
   */
  readonly addresses?: readonly string[]
  /**
   * The time limit in ms for connecting to one address and receiving its first response. Default
   * 1,000.
   */
  readonly connectTimeoutMs?: number
  /**
   * The time limit of a call in ms, including connecting and retries. A call can override it with
   * its option `timeoutMs`. Default 5,000.
   */
  readonly requestTimeoutMs?: number
  /**
   * Maximum number of concurrent calls. Further calls fail with `TooManyRequestsError`. Default
   * 10,000.
   */
  readonly maxPending?: number
  readonly auth?: Credentials
  /** Turns TLS on. */
  readonly tls?: TlsOptions
  /**
   * Selects which members must have stored a write of this client before the write is acknowledged.
   * Use a second client for writes that need another setting. Default: the option `ack` of the
   * server.
   */
  readonly ack?: Acknowledgement
  /**
   * The maximum staleness of this client's reads, in ms. A replica that lags by no more than this
   * may serve a read, but the client still sees its own writes. With 0, primaries serve all reads.
   * The default is the members' option `maxStaleMs`, or 0 if the option `near` is set.
   */
  readonly maxStaleMs?: number
  /**
   * The availability zone of this client. A read that may go to a replica prefers members in this
   * zone. Default: none.
   */
  readonly zone?: string
  /**
   * Turns on the near cache for keys with these prefixes: `get` and its variants keep the values in
   * the memory of this process. After a write by another client, they return the old value for less
   * than 2 s. Cannot be combined with `maxStaleMs`. Default: none.
   */
  readonly near?: readonly string[]
  /** The memory limit of the near cache (option `near`), in bytes. Default 64 MiB. */
  readonly nearMaxBytes?: number
  /**
   * Called after each request, for logs and metrics. An error that it throws is not caught.
   */
  readonly onCall?: (call: FinishedCall) => void
  /** The database that all calls use. Default 0. */
  readonly database?: number
  /**
   * If true, the address may be that of a Redis or Valkey node in cluster mode. Calls then reach
   * only the keys of that node. Default false.
   */
  readonly clusterNode?: boolean
  /** The source of time. Only tests replace it. */
  readonly clock?: Clock
  /** The source of randomness. Only tests replace it. */
  readonly random?: Random
}

export interface Settings
  extends Readonly<
    Required<Omit<ClientOptions, 'addresses' | 'auth' | 'tls' | 'onCall' | 'ack' | 'maxStaleMs' | 'zone'>>
  > {
  /** The acknowledgement mode of writes, or `null` to use the server's option `ack`. */
  readonly ack: Acknowledgement | null
  /**
   * How old the data of a read may be, in ms, or `null` to use the server's option `maxStaleMs`.
   */
  readonly maxStaleMs: number | null
  readonly zone: string | null
  readonly addresses: readonly Address[]
  readonly auth: Credentials | null
  readonly tls: TlsOptions | null
  readonly onCall: ((call: FinishedCall) => void) | null
}

const TLS_SCHEME = 'rediss://'
const DEFAULT_ADDRESS = '127.0.0.1:6379'
const MAX_ADDRESSES = 1024
const MAX_TAGS = 64
const MAX_TAG_BYTES = 255

const ACKNOWLEDGEMENTS: readonly Acknowledgement[] = ['local', 'replica', 'all']

/** Throws `TypeError` for an unknown option, and `RangeError` for an invalid value. */
export function readOptions(options: ClientOptions): Settings {
  const {
    addresses = [DEFAULT_ADDRESS],
    connectTimeoutMs = 1000,
    requestTimeoutMs = 5000,
    maxPending = 10_000,
    auth = null,
    tls = null,
    ack = null,
    maxStaleMs = null,
    zone = '',
    near = [],
    nearMaxBytes = 64 * 1024 * 1024,
    onCall = null,
    database,
    clusterNode = false,
    clock = systemClock,
    random = systemRandom,
    ...unknown
  } = checkObject(options)
  refuseUnknown(unknown)
  if (
    !Array.isArray(addresses) ||
    addresses.length === 0 ||
    addresses.length > MAX_ADDRESSES ||
    addresses.some((one) => typeof one !== 'string')
  ) {
    throw new RangeError(`addresses must be a list of 1 to ${MAX_ADDRESSES} strings`)
  }
  const withScheme = addresses.filter((address) => address.startsWith(TLS_SCHEME)).length
  if (withScheme > 0 && withScheme < addresses.length)
    throw new RangeError(`either all addresses begin with ${TLS_SCHEME}, or none`)
  if (ack !== null && !ACKNOWLEDGEMENTS.includes(ack))
    throw new RangeError(`ack is ${String(ack)}, but must be one of ${ACKNOWLEDGEMENTS.join(', ')}`)
  if (onCall !== null && typeof onCall !== 'function') throw new TypeError('onCall must be a function')
  if (
    !Array.isArray(near) ||
    near.some(
      (prefix) =>
        typeof prefix !== 'string' || prefix === '' || near.filter((other) => prefix.startsWith(other)).length > 1,
    )
  ) {
    throw new RangeError('near must be a list of prefixes, none of which begins with another')
  }
  // The near cache must read from primaries. A lagging replica could return an old value after the
  // invalidation for it has arrived, and that value would then stay cached.
  if (near.length > 0 && maxStaleMs) throw new RangeError('near and maxStaleMs are mutually exclusive')
  const limitMs = maxStaleMs ?? (near.length > 0 ? 0 : null)
  if (typeof zone !== 'string') throw new TypeError('zone must be a string')
  const url = settingsOfUrls(addresses)
  return {
    addresses: addresses.map(parseAddress),
    connectTimeoutMs: checkWhole('connectTimeoutMs', connectTimeoutMs, 1, MAX_TIMER_MS),
    requestTimeoutMs: checkWhole('requestTimeoutMs', requestTimeoutMs, 1, MAX_TIMER_MS),
    maxPending: checkWhole('maxPending', maxPending, 1, 10_000_000),
    maxStaleMs: limitMs === null ? null : checkWhole('maxStaleMs', limitMs, 0, 86_400_000),
    zone: zone || null,
    database: checkWhole('database', database ?? url.database ?? 0, 0, 65_535),
    clusterNode,
    near,
    nearMaxBytes: checkWhole('nearMaxBytes', nearMaxBytes, 0, Number.MAX_SAFE_INTEGER),
    auth: auth === null ? (url.auth ?? null) : checkAuth(auth),
    tls: tls ?? (withScheme > 0 ? {} : null),
    ack,
    onCall,
    clock,
    random,
  }
}

function checkAuth(auth: Credentials): Credentials {
  const { username: _, password, ...unknown } = checkObject(auth)
  refuseUnknown(unknown)
  if (typeof password !== 'string') throw new TypeError('auth.password must be a string')
  return auth
}

/**
 * Describes an invalid argument for an error message. The content of a string is left out, because
 * it can be a cached value or a password.
 */
function describe(value: unknown): string {
  if (typeof value === 'number' || value === null || value === undefined) return String(value)
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

/**
 * Throws `TypeError` if `options` is not an object, such as the number in `set(key, value, 60)`.
 */
export function checkObject<T extends object>(options: T): T {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`options are an object, not ${describe(options)}`)
  return options
}

/**
 * Returns `key` if it is a string or a Uint8Array. Throws `TypeError` for anything else, for
 * example a number.
 */
export function checkKey(key: string | Uint8Array): string | Uint8Array {
  if (typeof key === 'string' || key instanceof Uint8Array) return key
  throw new TypeError(`a key is a string or a Uint8Array, not ${describe(key)}`)
}

/**
 * Throws `TypeError` if `signal` is given but is not an `AbortSignal`. A common mistake is to pass
 * the `AbortController` instead.
 */
export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal !== undefined && typeof signal?.addEventListener !== 'function')
    throw new TypeError('signal must be an AbortSignal')
}

/**
 * Throws `TypeError` if `options` has any property. Callers pass what remains after they have taken
 * out the known options, so that a misspelt option is not silently ignored.
 */
export function refuseUnknown(options: object): void {
  for (const name in options) {
    const hint = name === 'ttl' || name === 'timeout' ? `; \`${name}Ms\` is in milliseconds` : ''
    throw new TypeError(`unknown option \`${name}\`${hint}`)
  }
}

/** Returns `value` if it is an integer in the range. Otherwise it throws `RangeError`. */
export function checkWhole(name: string, value: number, least: number, most: number): number {
  if (!Number.isInteger(value) || value < least || value > most) {
    throw new RangeError(`${name} is ${describe(value)}, but must be a whole number from ${least} to ${most}`)
  }
  return value
}

export function checkTtl(ttlMs: number): number {
  return checkWhole('ttlMs', ttlMs, 1, Number.MAX_SAFE_INTEGER)
}

/** Throws `TypeError` or `RangeError` for tags that the server would refuse. */
export function checkTags<T>(tags: readonly T[]): readonly T[] {
  const error = tagLimitError(tags)
  if (error !== null) throw error
  return tags
}

/**
 * Returns an error if the tags exceed the limits of the server. Throws `TypeError` if they are not
 * a list of tags.
 */
export function tagLimitError<T>(tags: readonly T[]): RangeError | null {
  if (!Array.isArray(tags) || tags.some((tag) => typeof tag !== 'string' && !(tag instanceof Uint8Array)))
    throw new TypeError('tags must be an array of strings or Uint8Arrays')
  if (tags.length > MAX_TAGS || tags.some((tag) => tag.length === 0 || Buffer.byteLength(tag) > MAX_TAG_BYTES))
    return new RangeError(`there can be up to ${MAX_TAGS} tags of 1 to ${MAX_TAG_BYTES} bytes each`)
  return null
}

/** Returns the arguments of SET that attach `tags` to the value. */
export function tagWords<T>(tags: readonly T[] = []): (T | string | number)[] {
  return checkTags(tags).length === 0 ? [] : ['TAGS', tags.length, ...tags]
}

/**
 * Returns the arguments of SET that give the value a time to live, or none if `ttlMs` is undefined.
 */
export function expiryWords(ttlMs: number | undefined): (string | number)[] {
  return ttlMs === undefined ? [] : ['PX', checkTtl(ttlMs)]
}
