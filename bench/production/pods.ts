/** Members as the chart runs them: with member keys, and so with TLS between them. */
import { randomBytes } from 'node:crypto'
import { BOTH_CORES, HOST } from '../machine.ts'
import type { ServerProcess } from '../server-process.ts'
import { type Flags, jackdawMembers, type MemberPlan } from '../servers.ts'
import { ask } from './clients.ts'

/** The store of the chart's pod. */
export const DEFAULT_STORE_MIB = 373

export class Pods implements AsyncDisposable {
  readonly all: ServerProcess[]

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

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.all) await server.end()
  }
}
