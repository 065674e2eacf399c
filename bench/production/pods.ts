/** Members as the chart runs them: with member keys, and so with TLS between them. */
import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { joinGroup, removeGroup } from '../control-group.ts'
import { BOTH_CORES, HOST } from '../machine.ts'
import type { ServerProcess } from '../server-process.ts'
import { type Flags, jackdawMembers, type MemberPlan } from '../servers.ts'
import { ask, type Clients } from './clients.ts'

/** The store of the chart's pod. */
export const DEFAULT_STORE_MIB = 373
/** Three members are nearly full with this many keys for each MiB of one store. */
export const KEYS_PER_MIB = 3300
const READY_MS = 600_000
const CFS_PERIOD_MICROS = 100_000

export class Pods implements AsyncDisposable {
  readonly all: ServerProcess[]
  readonly #groups: string[] = []
  #cores: number | null = null

  private constructor(all: ServerProcess[]) {
    this.all = all
  }

  static async start(count: number, storeMib: number, plan: MemberPlan = {}, flags: Flags = {}): Promise<Pods> {
    const own = {
      'max-memory-bytes': `${storeMib}MiB`,
      'drain-ms': 0,
      'member-keys': randomBytes(32).toString('base64'),
    }
    return new Pods(await jackdawMembers(count, { ...own, ...flags }, { cores: BOTH_CORES, ...plan }))
  }

  at(i: number): ServerProcess {
    return this.all[i] as ServerProcess
  }

  /** The primary of a store. */
  async primary(): Promise<ServerProcess> {
    const response = await fetch(`http://${HOST}:${this.at(0).httpPort}/explain/key`)
    const { primary } = (await response.json()) as { primary: string }
    return this.at(Number(primary.at(-1)))
  }

  async countKeys(): Promise<number> {
    return Number((await ask(this.at(0), 'DBSIZE')).slice(1))
  }

  /** Sets a CPU limit for each member, and for the processes that replace it. */
  limit(cores: number): void {
    this.#cores = cores
    for (const server of this.all) this.#applyLimit(server)
  }

  /** Starts a member that has stopped. Returns the ms until it is ready. */
  async startAgain(i: number): Promise<number> {
    const beganMs = performance.now()
    this.all[i] = this.at(i).successor()
    this.#applyLimit(this.at(i))
    await this.at(i).untilReady(READY_MS)
    return performance.now() - beganMs
  }

  /** Replaces a member, which gets no requests meanwhile. Returns the ms from start to ready. */
  async replace(i: number, signal: NodeJS.Signals, clients: Clients): Promise<number> {
    clients.servers = this.all.toSpliced(i, 1)
    await pause(1000)
    await this.at(i).stop(signal)
    const readyMs = await this.startAgain(i)
    clients.servers = this.all
    return readyMs
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.all) await server.end()
    for (const group of this.#groups) removeGroup(group)
  }

  #applyLimit({ pid }: ServerProcess): void {
    if (this.#cores === null) return
    const group = joinGroup('cpu', pid, { 'cpu.cfs_quota_us': Math.round(this.#cores * CFS_PERIOD_MICROS) })
    if (group === null) throw new Error('a CPU limit needs root and control groups of version 1')
    this.#groups.push(group)
  }
}
