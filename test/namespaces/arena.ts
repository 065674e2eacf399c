/**
 * Five members in separate network namespaces, the last one behind a proxy with a delay, clients
 * that continuously check what they read, and faults. Each fault is repaired, and returns when the
 * cluster has recovered.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { Network } from '../support/namespaces.ts'
import { NetworkedMembers } from '../support/networked-members.ts'
import { CheckingClients } from './checking-clients.ts'
import { DelayingProxy } from './delaying-proxy.ts'

export const HOSTS = 5
/** The host that others reach through the proxy. */
const DISTANT = HOSTS - 1
const DISTANCE_MS = 15
const CLIENTS = 6
const GOSSIP_PORT = 7946
const PEER_PORT = 7947
/** Longer than the detection of a silent member and the failover. */
const SILENCE_MS = 4_000
/** Shorter than the detection. */
const HICCUP_MS = 700

export class Arena {
  readonly members: NetworkedMembers
  readonly clients: CheckingClients
  readonly proxy: DelayingProxy
  readonly #network: Network
  readonly #apart: Set<number>

  private constructor(network: Network, members: NetworkedMembers, proxy: DelayingProxy, seed: number) {
    const apart = new Set<number>()
    this.#network = network
    this.members = members
    this.proxy = proxy
    this.#apart = apart
    const asked = (): string[] =>
      members.running.filter((host) => !apart.has(host)).map((host) => network.address(host))
    this.clients = new CheckingClients({ clients: CLIENTS, seed, members: asked })
  }

  static async open(seed: number): Promise<Arena> {
    const network = new Network(HOSTS)
    const distant = network.proxyAddress(DISTANT)
    const advertised = (host: number): string => (host === DISTANT ? distant : network.address(host))
    const members = new NetworkedMembers(network, { seeds: HOSTS, advertised })
    const proxy = await DelayingProxy.start({
      listen: distant,
      target: network.address(DISTANT),
      tcpPorts: [GOSSIP_PORT, PEER_PORT],
      udpPorts: [GOSSIP_PORT],
      delayMs: DISTANCE_MS,
    })
    try {
      await members.startAll()
      return new Arena(network, members, proxy, seed)
    } catch (error) {
      proxy.close()
      await members.close()
      network.close()
      throw new Error(`${(error as Error).message}; the members said last:\n${members.lastWords(20)}`, { cause: error })
    }
  }

  /** Kills the member and starts it again without data. */
  async kill(host: number): Promise<void> {
    this.members.signal(host, 'SIGKILL')
    await this.members.ended(host)
    await pause(SILENCE_MS / 2)
    this.members.start(host)
    await this.members.ready(host)
    await this.members.settled()
  }

  /** Suspends the member until it has been replaced, and resumes it. Clients use it immediately. */
  async suspend(host: number): Promise<void> {
    this.#apart.add(host)
    this.members.signal(host, 'SIGSTOP')
    await pause(SILENCE_MS)
    this.members.signal(host, 'SIGCONT')
    this.#apart.delete(host)
    await this.members.settled()
  }

  /** Suspends the member too briefly for a failover. */
  async hiccup(host: number): Promise<void> {
    this.members.signal(host, 'SIGSTOP')
    await pause(HICCUP_MS)
    this.members.signal(host, 'SIGCONT')
    await this.members.settled()
  }

  async cut(host: number): Promise<void> {
    await this.#whileApart(host, async () => {
      this.#network.cut(host)
      await pause(SILENCE_MS)
      this.#network.reconnect(host)
    })
  }

  /** The member receives nothing, but others receive its packets. */
  async deafen(host: number): Promise<void> {
    await this.#whileApart(host, async () => {
      this.#network.deafen(
        host,
        this.members.running.filter((other) => other !== host),
      )
      await pause(SILENCE_MS)
      this.#network.undeafen(host)
    })
  }

  /** The member does not receive packets of one other. Both stay members, and clients use both. */
  async deafenTo(host: number, other: number): Promise<void> {
    this.#network.deafen(host, [other])
    await pause(SILENCE_MS)
    this.#network.undeafen(host)
    await this.members.settled()
  }

  /** Stops and restarts the member, which must transfer all its slots. */
  async roll(host: number): Promise<void> {
    this.#apart.add(host)
    this.members.signal(host, 'SIGTERM')
    await this.members.ended(host)
    this.members.start(host)
    await this.members.ready(host)
    this.#apart.delete(host)
    await this.members.settled()
  }

  /** Stops the clients and reads every key through every member. */
  async verify(): Promise<void> {
    await this.clients.stop()
    await this.clients.verify(this.members.running.map((host) => this.#network.address(host)))
  }

  async close(): Promise<void> {
    await this.clients.stop()
    this.proxy.close()
    await this.members.close()
    this.#network.close()
  }

  /**
   * Clients do not use the member until it has rejoined, because writes that it accepts alone may
   * be lost.
   */
  async #whileApart(host: number, happening: () => Promise<void>): Promise<void> {
    this.#apart.add(host)
    try {
      await happening()
      await this.members.settled()
    } finally {
      this.#apart.delete(host)
    }
  }
}
