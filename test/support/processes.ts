/**
 * Real processes on loopback or in a virtual network: starts members like `npm start` on separate
 * ports, and ends them after the test.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { ClusterReport } from '../../src/cache/cache.ts'
import { NODE_FLAGS } from '../../src/launcher/node-flags.ts'
import { freePorts } from './free-ports.ts'
import type { Network } from './namespaces.ts'
import { until } from './until.ts'

const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
/** `http`, `gossip`, `peer`, `admin`, `resp`, `text`, `grpc` and `cluster` of one member. */
const PORTS_EACH = 8

export interface Process {
  readonly name: string
  readonly host: string
  readonly url: string
  readonly adminUrl: string
  readonly respPort: number
  readonly clusterPort: number
  readonly textPort: number
  readonly grpcPort: number
  readonly child: ChildProcess
}

export class Processes {
  readonly members = new Map<string, Process>()
  readonly #ports = new Map<string, readonly number[]>()
  readonly #names: readonly string[]
  readonly #place: string | Network
  readonly #flags: Readonly<Record<string, string | number>>
  readonly #children: ChildProcess[] = []

  /**
   * `flags` apply to every member, with its name for `{name}`. `place` is the address of all
   * members, or a network with a host for each of `names`.
   */
  constructor(
    names: readonly string[],
    flags: Readonly<Record<string, string | number>> = {},
    place: string | Network = '127.0.0.1',
  ) {
    this.#names = names
    this.#flags = flags
    this.#place = place
  }

  async startAll(): Promise<void> {
    await this.assignPorts(this.#names)
    for (const name of this.#names) this.start(name)
    for (const name of this.#names) await this.ready(name)
  }

  /** Allows `start` for these names. Only the names of the constructor are seeds. */
  async assignPorts(names: readonly string[]): Promise<void> {
    const ports = await freePorts(names.length * PORTS_EACH)
    for (const [i, name] of names.entries()) this.#ports.set(name, ports.slice(i * PORTS_EACH, (i + 1) * PORTS_EACH))
  }

  /** Starts a new process for a name, on the same ports. */
  start(name: string): Process {
    const ports = this.#ports.get(name) as readonly number[]
    const [http, gossip, peer, admin, resp, text, grpc, cluster] = ports as [
      number,
      number,
      number,
      number,
      number,
      number,
      number,
      number,
    ]
    const seeds = this.#names
      .map((other) => `${other}=${this.#urlHost(other)}:${(this.#ports.get(other) as readonly number[])[1]}`)
      .join(',')
    const host = this.#host(name)
    const flags = {
      name,
      seeds,
      host,
      'advertise-host': host,
      'http-port': http,
      'gossip-port': gossip,
      'peer-port': peer,
      'admin-port': admin,
      'resp-port': resp,
      'cluster-port': cluster,
      'text-port': text,
      'grpc-port': grpc,
      'drain-ms': 500,
      'stop-timeout-ms': 60_000,
      'log-level': 'warn',
      ...this.#flags,
    }
    const prefix = typeof this.#place === 'string' ? [] : this.#place.on(this.#names.indexOf(name))
    const [command = '', ...words] = [...prefix, process.execPath]
    const child = spawn(
      command,
      [
        ...words,
        ...NODE_FLAGS,
        MAIN,
        ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`.replace('{name}', name)),
      ],
      {
        stdio: ['ignore', 'inherit', 'inherit'],
      },
    )
    this.#children.push(child)
    const member = {
      name,
      host,
      url: `http://${this.#urlHost(name)}:${http}`,
      adminUrl: `http://${this.#urlHost(name)}:${admin}`,
      respPort: resp,
      clusterPort: cluster,
      textPort: text,
      grpcPort: grpc,
      child,
    }
    this.members.set(name, member)
    return member
  }

  async ready(name: string): Promise<void> {
    const { adminUrl } = this.members.get(name) as Process
    await until(async () => (await fetch(`${adminUrl}/readyz`)).ok, `${name} to be ready`)
  }

  /**
   * Waits until every slot has a replica in sync, and the members hold two copies of `keys` keys.
   */
  async replicated(keys: number): Promise<void> {
    const [{ url }] = [...this.members.values()] as [Process]
    await until(async () => {
      const { slotsWithoutReplica, members } = (await (await fetch(`${url}/cluster`)).json()) as ClusterReport
      return (
        slotsWithoutReplica === 0 && members.reduce((sum, { stats }) => sum + (stats?.entries ?? 0), 0) === 2 * keys
      )
    }, `two copies of ${keys} keys`)
  }

  /** Sends a signal and returns the exit code, or `null` if the signal ended the process. */
  async end(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    const { child } = this.members.get(name) as Process
    const exit = once(child, 'exit') as Promise<[number | null]>
    child.kill(signal)
    const [code] = await exit
    this.members.delete(name)
    return code
  }

  async close(): Promise<void> {
    for (const child of this.#children) {
      if (child.exitCode !== null || child.signalCode !== null) continue
      const exit = once(child, 'exit')
      child.kill('SIGKILL')
      await exit
    }
  }

  #host(name: string): string {
    return typeof this.#place === 'string' ? this.#place : this.#place.address(this.#names.indexOf(name))
  }

  /** The host in the form before a port. */
  #urlHost(name: string): string {
    const host = this.#host(name)
    return host.includes(':') ? `[${host}]` : host
  }
}

export async function setPairs(url: string, pairs: Record<string, unknown>): Promise<void> {
  const response = await fetch(`${url}/set`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(pairs),
  })
  if (response.status !== 200) throw new Error(`POST /set: ${response.status} ${await response.text()}`)
  await response.arrayBuffer()
}

/** Returns the value, or `undefined` if the key does not exist. */
export async function getValue(url: string, key: string): Promise<unknown> {
  const response = await fetch(`${url}/get/${encodeURIComponent(key)}`)
  const body = await response.text()
  if (response.status === 404) return undefined
  if (response.status !== 200) throw new Error(`GET /get/${key}: ${response.status} ${body}`)
  return JSON.parse(body)
}
