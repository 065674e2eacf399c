/**
 * DNS discovery: the addresses of one name, such as that of a headless Service with
 * `publishNotReadyAddresses`.
 *
 * A plain name is resolved to addresses with the known port. A name that starts with an underscore
 * is resolved to SRV records (RFC 2782) and their targets. Addresses do not identify members, so
 * candidates have no names, except for this member. DNS does not tell which members the cluster
 * should have, or which were deleted.
 *
 * A response can be cached, or lack an SRV target whose lookup has failed. It may then omit the
 * members that have the cache. So the addresses serve as seeds at once, but discovery counts as
 * loaded only after one of two events:
 *
 * - Gossip has found a peer.
 * - DNS has responded for longer than `startWaitMs`, so that a cached response has expired, and the
 *   latest response is complete. The system's resolver does not tell the TTL of an address.
 *
 * Empty responses and errors have no effect. Lookups are frequent until another member is known.
 */
import { type LookupAddress, lookup, resolveSrv } from 'node:dns'
import { isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { formatAddress } from '../lib/address.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Random } from '../lib/random.ts'
import type { Address } from '../transport/transport.ts'
import type { Candidate, Discovery, DiscoveryEvents } from './discovery.ts'

/** The DNS lookups that discovery needs. Each calls `done` once, in a later turn. */
export interface DnsResolver {
  /** The IPv4 and IPv6 addresses of a name. */
  addresses(name: string, done: (error: Error | null, hosts: readonly string[]) => void): void
  services(name: string, done: (error: Error | null, services: readonly Service[]) => void): void
}

/** An SRV record. */
export interface Service {
  readonly name: string
  readonly port: number
}

export interface DnsDiscoveryOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly resolver: DnsResolver
  readonly dnsName: string
  /** This member's name. */
  readonly self: string
  /**
   * The advertised host and all other addresses of this machine, to recognize this member in a DNS
   * response.
   */
  readonly advertiseHost: string
  readonly ownHosts: readonly string[]
  /** The gossip port of this member, and of all others unless SRV records say otherwise. */
  readonly gossipPort: number
  /** For how long a response may have been cached. */
  readonly startWaitMs: number
}

/** Interval of DNS lookups once another member is known, with a jitter of up to a quarter. */
const ASK_MS = 10_000
const ASK_ALONE_MS = 1_000
const MIN_RETRY_MS = 250
/**
 * Limit for the addresses that are used from a DNS response. The rest can be ignored, because
 * contact with one member is enough to learn of all others.
 */
const MAX_ADDRESSES = 256

export class DnsDiscovery implements Discovery {
  readonly #options: DnsDiscoveryOptions
  readonly #ownHosts: ReadonlySet<string>
  #events: DiscoveryEvents | null = null
  #timer: Timer | null = null
  #failures = 0
  #told = ''
  #others: readonly Address[] = []
  #isLoaded = false
  /** When the running lookup began, and when the first response arrived, in monotonic ms. */
  #askedMs = 0
  #firstResponseMs: number | null = null
  /** Since when all DNS responses have had only this member's address, or `null`. */
  #aloneSinceMs: number | null = null
  #closed = false

  constructor(options: DnsDiscoveryOptions) {
    this.#options = options
    this.#ownHosts = new Set([options.advertiseHost, ...options.ownHosts])
  }

  start(events: DiscoveryEvents): void {
    this.#events = events
    this.#askIn(0)
  }

  foundPeer(address: Address): void {
    if (this.#isLoaded) return
    this.#isLoaded = true
    // If no other address were listed, this member could start alone before it has joined the peer.
    if (this.#others.length === 0) this.#others = [address]
    this.#options.clock.soon(() => this.#tell())
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
  }

  #askIn(ms: number): void {
    const jitter = 0.75 + this.#options.random.next() / 2
    this.#timer = this.#options.clock.after(ms * jitter, () => this.#ask())
  }

  #ask(): void {
    const { clock, resolver, dnsName, gossipPort } = this.#options
    this.#askedMs = clock.now()
    if (dnsName.startsWith('_')) {
      resolver.services(dnsName, (error, services) => {
        if (error !== null) this.#failed(error)
        else this.#askTargets(services.slice(0, MAX_ADDRESSES), [], null)
      })
      return
    }
    resolver.addresses(dnsName, (error, hosts) => {
      this.#found(servicesOf(hosts, gossipPort), error)
    })
  }

  /**
   * Resolves the targets of SRV records, one at a time, because each lookup blocks a thread of the
   * libuv pool. `failure` is the first error of these lookups.
   */
  #askTargets(services: readonly Service[], found: readonly Service[], failure: Error | null): void {
    const [next, ...rest] = services
    if (next === undefined) {
      this.#found(found, failure)
      return
    }
    if (this.#closed) return
    this.#options.resolver.addresses(next.name, (error, hosts) => {
      this.#askTargets(rest, [...found, ...servicesOf(hosts, next.port)], failure ?? error)
    })
  }

  #failed(error: Error): void {
    if (this.#closed) return
    const { logger, dnsName } = this.#options
    if (this.#failures === 0)
      logger.warn({ dnsName, error: error.message }, 'DNS lookup failed, keeping the last result')
    this.#askIn(Math.min(ASK_MS, MIN_RETRY_MS * 2 ** Math.min(this.#failures++, 10)))
  }

  /**
   * Reports the addresses that a DNS lookup has found, and schedules the next lookup. The `name` of
   * each item is an IP address. With a `failure`, addresses are missing.
   */
  #found(found: readonly Service[], failure: Error | null): void {
    if (this.#closed) return
    if (found.length === 0) {
      this.#failed(failure ?? new Error('the response has no address'))
      return
    }
    const { advertiseHost, clock, gossipPort, startWaitMs } = this.#options
    // If the response has addresses of this member's IP version, only those are used. Otherwise a
    // peer with both an IPv4 and an IPv6 address would be counted as two members.
    const alike = found.filter(({ name }) => isIPv6(name) === isIPv6(advertiseHost))
    const usable = alike.length > 0 ? alike : found
    const isOwn = ({ name, port }: Service): boolean => port === gossipPort && this.#ownHosts.has(name)
    const others = [...new Set(usable.filter((one) => !isOwn(one)).map(addressOf))].sort().slice(0, MAX_ADDRESSES)
    this.#firstResponseMs ??= clock.now()
    const isAlone = others.length === 0 && failure === null
    this.#aloneSinceMs = isAlone ? (this.#aloneSinceMs ?? clock.now()) : null
    const isFresh = failure === null && this.#askedMs - (this.#aloneSinceMs ?? this.#firstResponseMs) > startWaitMs
    if (others.length > 0 || isFresh) {
      this.#others = others
      this.#isLoaded ||= isFresh
      this.#tell()
    }
    if (failure !== null) this.#failed(failure)
    else {
      this.#failures = 0
      this.#askIn(this.#isLoaded && !isAlone ? ASK_MS : ASK_ALONE_MS)
    }
  }

  #tell(): void {
    const [others, isLoaded] = [this.#others, this.#isLoaded]
    const id = [isLoaded, ...others].join()
    if (this.#closed || id === this.#told) return
    this.#told = id
    const { logger, self, advertiseHost, gossipPort } = this.#options
    const own = candidate(self, addressOf({ name: advertiseHost, port: gossipPort }))
    const candidates = [own, ...others.map((address) => candidate(null, address))]
    logger.debug({ addresses: others.length }, 'DNS lookup succeeded')
    try {
      this.#events?.changed({ candidates, wanted: [self], isLoaded })
    } catch (error) {
      logger.error({ err: error }, 'internal error in a discovery listener')
    }
  }
}

/**
 * A resolver that uses the configuration of the machine, including search domains and the hosts
 * file.
 */
export function systemResolver(): DnsResolver {
  return {
    addresses: (name, done) => {
      lookup(name, { all: true }, (error, found: LookupAddress[] | undefined) =>
        done(
          error,
          (found ?? []).map(({ address }) => address),
        ),
      )
    },
    services: (name, done) => {
      resolveSrv(name, (error, found) => done(error, found ?? []))
    },
  }
}

/** All IP addresses of this machine. */
export function ownHosts(): readonly string[] {
  return Object.values(networkInterfaces()).flatMap((addresses) => (addresses ?? []).map(({ address }) => address))
}

function candidate(name: string | null, address: Address): Candidate {
  return { name, address, uid: '', isStopped: false, stopping: false }
}

function servicesOf(hosts: readonly string[], port: number): Service[] {
  return hosts.slice(0, MAX_ADDRESSES).map((name) => ({ name, port }))
}

function addressOf({ name, port }: Service): Address {
  return formatAddress(name, port)
}
