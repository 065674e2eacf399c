/**
 * Gossip: opens the gossip port (UDP for probes, TCP for exchanges of the member list) and runs
 * SWIM on it. With member keys, packets and exchanges are signed.
 */
import { parseAddress } from '../lib/address.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import type { Random } from '../lib/random.ts'
import {
  type KeyRing,
  type MembershipEvents,
  type OwnIdentity,
  SignedExchanges,
  SignedPackets,
  Swim,
  type SwimParts,
} from '../membership/index.ts'
import { TcpExchanges } from '../transport/tcp.ts'
import { UdpPackets } from '../transport/udp.ts'

/**
 * The maximum number of attempts to bind the gossip port if port 0 is configured. The operating
 * system then picks a port that is free for UDP, but gossip needs the same port for TCP, where it
 * may be in use.
 */
const MAX_ATTEMPTS = 20

export interface GossipOptions {
  /** The local address to listen at. */
  readonly host: string
  /** The port number for both UDP and TCP. 0 takes a free port. */
  readonly port: number
  /** The id of this cluster. Gossip from members of other clusters is ignored. */
  readonly clusterId: string
  /**
   * A bit mask of the databases that are not sharded. Members with a different mask are ignored,
   * because they would map keys to different slots. Default: 0.
   */
  readonly unshardedDatabases?: number
  readonly keys: KeyRing
}

export interface GossipParts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

export class Gossip {
  readonly port: number
  readonly #parts: GossipParts
  readonly #clusterId: string
  readonly #unshardedDatabases: number
  readonly #sockets: readonly [UdpPackets, TcpExchanges]
  readonly #keys: KeyRing

  private constructor(
    { clusterId, unshardedDatabases = 0, keys }: GossipOptions,
    port: number,
    parts: GossipParts,
    sockets: readonly [UdpPackets, TcpExchanges],
  ) {
    this.port = port
    this.#clusterId = clusterId
    this.#unshardedDatabases = unshardedDatabases
    this.#keys = keys
    this.#parts = parts
    this.#sockets = sockets
  }

  /** Resolves when the port is bound. Rejects if it is taken. */
  static async open(options: GossipOptions, parts: GossipParts): Promise<Gossip> {
    const { host, port } = options
    for (let attempt = 1; ; attempt++) {
      const packets = new UdpPackets({ host, port })
      await packets.listen()
      const bound = parseAddress(packets.address())?.port as number
      const exchanges = new TcpExchanges({ host, port: bound, clock: parts.clock })
      try {
        await exchanges.listen()
        return new Gossip(options, bound, parts, [packets, exchanges])
      } catch (error) {
        await packets.close()
        if (port !== 0 || attempt === MAX_ATTEMPTS) throw error
      }
    }
  }

  /** Creates the SWIM instance of this process on the open sockets. Call it only once. */
  membership(self: OwnIdentity, events: MembershipEvents): Swim {
    const packets = new SignedPackets(this.#sockets[0], this.#keys)
    const exchanges = new SignedExchanges(this.#sockets[1], this.#keys, this.#parts.random, this.#parts.clock)
    const unsignedTotal = (): number => packets.unsignedTotal + exchanges.unsignedTotal
    const keysDiffer = (): boolean => exchanges.keysDiffer
    return new Swim({
      ...this.#parts,
      packets,
      exchanges,
      clusterId: this.#clusterId,
      unshardedDatabases: this.#unshardedDatabases,
      self,
      events,
      unsignedTotal,
      keysDiffer,
    } satisfies Required<SwimParts>)
  }

  async close(): Promise<void> {
    await Promise.all(this.#sockets.map((socket) => socket.close()))
  }
}
