/**
 * RESP servers on the members of a simulated cluster. Clients use real sockets, and virtual time
 * advances only while a test waits for them.
 */
import { setImmediate } from 'node:timers/promises'
import { SeededRandom } from '../../src/lib/random.ts'
import type { RespServer, RespServerOptions } from '../../src/protocols/resp/index.ts'
import { type Cluster, type ClusterOptions, cluster, type Instance } from './cluster.ts'
import type { Disks } from './disks.ts'
import { RawClient } from './raw-resp.ts'
import { respClient } from './resp-server.ts'

interface Member {
  readonly server: RespServer
  readonly ports: Promise<readonly [standalone: number, cluster: number]>
  readonly clients: RawClient[]
}

/** Sends a command and further `words`, and returns its reply with spaces for line ends. */
export type Say = (command: string, ...words: string[]) => Promise<string>

export class SimulatedResp {
  readonly run: Cluster
  readonly #members = new Map<Instance, Member>()
  readonly #closed: Promise<void>[] = []

  constructor(options: ClusterOptions, resp: Partial<RespServerOptions> = {}, disks?: Disks) {
    this.run = cluster(options)
    let started = 0
    this.run.watcher = {
      ...(disks && { closing: disks.closing.bind(disks) }),
      started: (instance) => {
        disks?.started(instance)
        const random = new SeededRandom(++started)
        const server = respClient({
          cache: instance.node.cache,
          clock: instance.clock,
          random,
          clientIdBase: 1e6 * started,
          ...resp,
        })
        const ports = Promise.all([server.listen('127.0.0.1', 0), server.listenForClusterClients('127.0.0.1', 0)])
        this.#members.set(instance, { server, ports, clients: [] })
      },
      ended: (instance) => {
        disks?.ended(instance)
        const { server, ports, clients } = this.#members.get(instance) as Member
        for (const client of clients) client.close()
        this.#closed.push(ports.then(() => server.close(0)))
      },
    }
    this.run.startAll()
    this.run.untilReady()
    this.run.untilAgreed()
  }

  /** The members whose listeners are open. */
  get names(): string[] {
    return [...this.run.instances.values()].filter(({ accepting }) => accepting).map(({ name }) => name)
  }

  async connect(name: string, port: 'standalone' | 'cluster' = 'standalone'): Promise<Say> {
    const { ports, clients } = this.#members.get(this.run.instance(name)) as Member
    const client = await RawClient.connect({ host: '127.0.0.1', port: (await ports)[port === 'cluster' ? 1 : 0] })
    clients.push(client)
    return async (command, ...words) => {
      const reply = await this.during(client.ask(...command.split(' '), ...words))
      return reply.toString('latin1').replaceAll('\r\n', ' ').trim()
    }
  }

  /** The port for standalone clients. */
  async portOf(name: string): Promise<number> {
    return (await (this.#members.get(this.run.instance(name)) as Member).ports)[0]
  }

  /** For an HTTP server on the same member. */
  commandsOf(name: string): RespServer['commands'] {
    return (this.#members.get(this.run.instance(name)) as Member).server.commands
  }

  /** Closes the RESP server of a member, as its stop does. */
  closeServer(name: string): Promise<void> {
    return (this.#members.get(this.run.instance(name)) as Member).server.close(10_000)
  }

  /** Advances time, and lets the servers of new members listen. */
  async advance(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 100) {
      this.run.clock.advance(Math.min(left, 100))
      await setImmediate()
    }
  }

  async roll(meanwhile: () => Promise<void> = async () => {}): Promise<void> {
    let isRolling = true
    this.run.roll(() => (isRolling = false))
    while (isRolling) {
      await meanwhile()
      await this.advance(100)
    }
  }

  async close(): Promise<void> {
    this.run.close()
    await this.during(Promise.all(this.#closed))
  }

  /** Advances time until the result is there. */
  async during<T>(result: Promise<T>): Promise<T> {
    let isPending = true
    const settle = (): boolean => (isPending = false)
    result.then(settle, settle)
    while (isPending) {
      await setImmediate()
      this.run.clock.advance(1)
    }
    return result
  }
}
