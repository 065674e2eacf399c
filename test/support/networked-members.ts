/**
 * Members as real processes on separate hosts of a virtual network. They can be killed, suspended
 * and disconnected. All use the default ports on their own addresses.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { ClusterReport } from '../../src/cache/cache.ts'
import { NODE_FLAGS } from '../../src/launcher/node-flags.ts'
import type { Network } from './namespaces.ts'
import { PATIENCE_MS, until } from './until.ts'

const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))
/** A suspended member does not respond, so requests need a short timeout. */
const ASK_MS = 2_000

export const RESP_PORT = 6379
const HTTP_PORT = 8080
const ADMIN_PORT = 9090
const GOSSIP_PORT = 7946

export type Flags = Readonly<Record<string, string | number>>

export interface MemberOptions {
  /** Number of hosts that are seeds, which all members know from the start. */
  readonly seeds: number
  readonly flags?: Flags
  /** The command that starts a server. Default: Node with the source. */
  readonly program?: readonly string[]
  /** Prefix for the command of a host, such as `taskset`. */
  readonly wrap?: (host: number) => readonly string[]
  /** The advertised address of a host, if it is not its own. */
  readonly advertised?: (host: number) => string
}

export class NetworkedMembers {
  readonly network: Network
  readonly #options: MemberOptions
  readonly #children = new Map<number, ChildProcess>()
  /** Log lines of all processes, in order. */
  readonly #logs: string[] = []
  readonly #killAll = (): void => {
    for (const host of this.running) this.signal(host, 'SIGKILL')
  }

  constructor(network: Network, options: MemberOptions) {
    this.network = network
    this.#options = options
    process.on('exit', this.#killAll)
  }

  /** Hosts with a running process. */
  get running(): number[] {
    return [...this.#children.keys()].sort((a, b) => a - b)
  }

  name(host: number): string {
    return `jackdaw-${host}`
  }

  /** Starts all seeds, and waits until they are ready and all slots are in sync. */
  async startAll(): Promise<void> {
    const hosts = Array.from({ length: this.#options.seeds }, (_, host) => host)
    for (const host of hosts) this.start(host)
    for (const host of hosts) await this.ready(host)
    await this.settled()
  }

  /** Starts a new process on a host. */
  start(host: number): void {
    const { seeds, wrap, advertised, flags: given, program = [process.execPath, ...NODE_FLAGS, MAIN] } = this.#options
    const found = (other: number): string => advertised?.(other) ?? this.network.address(other)
    const flags: Flags = {
      name: this.name(host),
      seeds: Array.from({ length: seeds }, (_, other) => `${this.name(other)}=${found(other)}:${GOSSIP_PORT}`).join(
        ',',
      ),
      host: '*',
      'protected-mode': 'off',
      'advertise-host': found(host),
      'drain-ms': 500,
      'stop-timeout-ms': 20_000,
      'log-level': 'info',
      ...given,
    }
    const [command = '', ...words] = [...(wrap?.(host) ?? []), ...this.network.on(host), ...program]
    const args = [...words, ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)]
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    for (const pipe of [child.stdout, child.stderr]) {
      let rest = ''
      pipe?.setEncoding('utf8').on('data', (text: string) => {
        const said = (rest + text).split('\n')
        rest = said.pop() as string
        this.#logs.push(...said)
      })
    }
    child.once('exit', () => {
      if (this.#children.get(host) === child) this.#children.delete(host)
    })
    this.#children.set(host, child)
  }

  async ready(host: number): Promise<void> {
    const url = `http://${this.network.address(host)}:${ADMIN_PORT}/readyz`
    await until(async () => (await ask(url)).ok, `${this.name(host)} to be ready`)
  }

  /**
   * Waits until all running members see each other, and every slot has a primary and in-sync
   * replicas.
   */
  async settled(limitMs = PATIENCE_MS): Promise<void> {
    const count = this.running.length
    const copied = count > 1 && this.#options.flags?.['replicas'] !== 0
    await until(
      async () => {
        for (const host of this.running) {
          const { unservedSlots, slotsWithoutReplica, members } = await this.report(host)
          const live = members.filter(({ state }) => state === 'alive' || state === 'suspect')
          if (unservedSlots > 0 || (slotsWithoutReplica > 0 && copied)) return false
          if (live.length !== count || live.some(({ state, stats }) => state !== 'alive' || stats === null))
            return false
        }
        return true
      },
      `${count} members to be one cluster with every copy`,
      limitMs,
    )
  }

  async report(host: number, ranges = false): Promise<ClusterReport> {
    const url = `http://${this.network.address(host)}:${HTTP_PORT}/cluster?ranges=${ranges}`
    return (await (await ask(url)).json()) as ClusterReport
  }

  /**
   * Returns a metric, summed over its labels. A metric with a label is written
   * `jackdaw_members{state="dead"}`.
   */
  async metric(host: number, name: string): Promise<number> {
    const text = await (await ask(`http://${this.network.address(host)}:${ADMIN_PORT}/metrics`)).text()
    return text
      .split('\n')
      .filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' ') + 1)), 0)
  }

  /** Decommissions the member of a host through another member, which allows that only locally. */
  async decommission(host: number, through: number): Promise<void> {
    const url = `http://${this.network.address(through)}:${HTTP_PORT}/register/${this.name(host)}`
    const [command, ...args] = this.network.on(through)
    const curl = ['curl', '-sS', '--include', '--noproxy', '*', '-X', 'DELETE', url]
    const { stdout } = await promisify(execFile)(command, [...args, ...curl], { timeout: ASK_MS })
    if (!stdout.startsWith('HTTP/1.1 202 ')) throw new Error(`DELETE /register: ${stdout}`)
  }

  pid(host: number): number {
    const pid = this.#children.get(host)?.pid
    if (pid === undefined) throw new Error(`${this.name(host)} does not run`)
    return pid
  }

  signal(host: number, signal: 'SIGSTOP' | 'SIGCONT' | 'SIGTERM' | 'SIGKILL'): void {
    process.kill(this.pid(host), signal)
  }

  /** Resolves with the exit code of the running process, or `null` after a signal. */
  async ended(host: number): Promise<number | null> {
    const child = this.#children.get(host)
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return child?.exitCode ?? null
    const [code] = (await once(child, 'exit')) as [number | null]
    return code
  }

  /** Returns the log lines of all processes that contain this text. */
  said(text: string): string[] {
    return this.#logs.filter((line) => line.includes(text))
  }

  /** Returns the last lines of all logs, for error messages. */
  lastWords(lines: number): string {
    return this.#logs.slice(-lines).join('\n')
  }

  async close(): Promise<void> {
    process.off('exit', this.#killAll)
    this.#killAll()
    for (const host of this.running) await this.ended(host)
  }
}

/** Repeats a failed request once, because the server may have closed a persistent connection. */
function ask(url: string): Promise<Response> {
  const once = (): Promise<Response> => fetch(url, { signal: AbortSignal.timeout(ASK_MS) })
  return once().catch(once)
}
