/**
 * A cluster for tests of membership: any number of members on virtual time and a network in memory,
 * from one seed. Each one is a process with its own clock. Its events are stored as text, so that
 * runs can be compared.
 */
import { SILENT } from '../../src/lib/logger.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Member, MemberMeta } from '../../src/membership/membership.ts'
import { Swim } from '../../src/membership/swim.ts'
import type { ExchangeTransport } from '../../src/transport/transport.ts'
import { FakeClock, HostClock } from '../support/fake-clock.ts'
import { type MemoryHost, MemoryNetwork, type NetworkOptions } from '../support/memory-network.ts'

export const PORT = 7946

export interface SwimNode {
  readonly name: string
  readonly clock: HostClock
  readonly host: MemoryHost
  readonly swim: Swim
  /** `<ms> <name>/<generation> <previous state> -> <state>`, `declared dead` and `replaced`. */
  readonly events: string[]
}

export interface StartOptions {
  readonly generation?: number
  readonly uid?: string
  readonly clusterId?: string
  /** Names of hosts. Default: all members. */
  readonly seeds?: readonly string[]
  /** False: the test starts the member. */
  readonly started?: boolean
  /** The host of the process. Default: a host with the member's name. */
  readonly host?: string
}

export class SwimCluster {
  readonly clock = new FakeClock()
  readonly network: MemoryNetwork
  readonly nodes = new Map<string, SwimNode>()
  /** False: every exchange times out, and only packets are delivered. */
  exchangesPass = true
  exchangesBegun = 0
  readonly #random: SeededRandom
  #generation = 1_000

  constructor(seed: number, network: Partial<NetworkOptions> = {}) {
    this.#random = new SeededRandom(seed)
    this.network = new MemoryNetwork(this.clock, new SeededRandom(seed + 1), network)
  }

  /** Starts a process. An earlier one with this name keeps running. */
  start(
    name: string,
    { generation = this.#generation++, uid = `uid-${name}-${generation}`, ...rest }: StartOptions = {},
  ): SwimNode {
    const clock = new HostClock(this.clock)
    const at = rest.host ?? name
    const host = this.network.host(at, clock)
    const events: string[] = []
    const tell = (text: string): void => {
      events.push(`${this.clock.now().toFixed(1)} ${text}`)
    }
    const swim = new Swim({
      clock,
      random: new SeededRandom(Math.floor(this.#random.next() * 2 ** 32)),
      packets: host.packets(PORT),
      exchanges: this.#interruptible(host.exchanges(PORT), clock),
      self: { name, generation, address: `${at}:${PORT}`, meta: meta(uid, at) },
      clusterId: rest.clusterId ?? 'cluster',
      events: {
        memberChanged: (member, previous) =>
          tell(
            `${member.name}/${member.generation} ${previous === undefined ? 'unknown' : previous.state} -> ${member.state}`,
          ),
        hasStream: () => false,
        declaredDead: () => tell('declared dead'),
        replaced: () => tell('replaced'),
      },
      logger: SILENT,
    })
    const node: SwimNode = { name, clock, host, swim, events }
    this.nodes.set(name, node)
    swim.setSeeds((rest.seeds ?? [...this.nodes.keys()]).map((seed) => ({ address: `${seed}:${PORT}` })))
    if (rest.started ?? true) swim.start()
    return node
  }

  /**
   * Starts `count` members `a-0` to `a-<n-1>` that know each other as seeds, and waits until they
   * have met.
   */
  startAll(count: number): SwimNode[] {
    const names = Array.from({ length: count }, (_, i) => `a-${i}`)
    const nodes = names.map((name) => this.start(name, { seeds: names }))
    this.clock.runUntilTrue(() => this.agree(nodes), 5_000, 'the cluster meets')
    return nodes
  }

  /** SIGKILL. */
  kill(node: SwimNode): void {
    this.network.kill(node.host.name)
  }

  /** Whether each of these members sees all the others alive, with their current generations. */
  agree(nodes: readonly SwimNode[]): boolean {
    return nodes.every((node) =>
      nodes.every((other) => {
        if (node === other) return true
        const held = node.swim.member(other.name)
        return held !== undefined && held.state === 'alive' && held.generation === other.swim.self().generation
      }),
    )
  }

  /** Whether each of these members, except `name` itself, has `name` in `state`. */
  allSee(nodes: readonly SwimNode[], name: string, state: Member['state']): boolean {
    return nodes.every((node) => node.name === name || node.swim.member(name)?.state === state)
  }

  /** Drops all packets between the two groups. */
  split(some: readonly SwimNode[], others: readonly SwimNode[]): void {
    for (const a of some) {
      for (const b of others) {
        this.network.cut(a.host.name, b.host.name)
        this.network.cut(b.host.name, a.host.name)
      }
    }
  }

  #interruptible(exchanges: ExchangeTransport, clock: HostClock): ExchangeTransport {
    return {
      exchange: (to, message, timeoutMs, done) => {
        this.exchangesBegun++
        if (this.exchangesPass) exchanges.exchange(to, message, timeoutMs, done)
        else clock.after(timeoutMs, () => done(new Error('timeout'), null))
      },
      onExchange: (handle) => exchanges.onExchange(handle),
    }
  }

  packetsSent(): number {
    return [...this.nodes.values()].reduce((sum, node) => sum + node.swim.stats().packetsSentTotal, 0)
  }
}

export function meta(uid: string, host: string = 'host'): MemberMeta {
  return {
    peerAddress: `${host}:7947`,
    uid,
    zone: 'zone-a',
    leaving: false,
    decommissioned: false,
    passesData: false,
    withdrawn: false,
    tableVersion: 0,
    protocolMin: 1,
    protocolMax: 1,
    protocolPorts: { http: 8080, resp: 6379, cluster: 6380, text: 31_337, grpc: 50_051 },
    featureLevel: 1,
    maxFeatureLevel: 1,
    replicas: 1,
  }
}
