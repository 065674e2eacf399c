/**
 * A measured server: a process on its own core, with its CPU time and resident memory from the
 * kernel.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { Child } from './children.ts'
import { HOST, moveToCores, SERVER_CORE } from './machine.ts'

export interface ServerPlan {
  readonly name: string
  readonly command: string
  readonly args: readonly string[]
  /** The port for clients. */
  readonly port: number
  /** The HTTP port, if the server has one in addition to `port`. */
  readonly httpPort?: number
  readonly adminPort?: number
  /** For `taskset`. Default: the core for servers. */
  readonly cores?: string | undefined
  /** Additional condition for a started server. */
  readonly ready?: () => Promise<boolean>
}

/** A server to measure, which can be started several times. */
export interface Subject {
  readonly name: string
  start(): Promise<ServerProcess>
}

const START_MS = 30_000
const ASK_AGAIN_MS = 200
/** The unit of times in /proc is 10 ms on every architecture. */
const TICK_MICROS = 10_000
/** The places of `utime` and `cutime` in /proc/<pid>/stat, counted after the program's name. */
const OWN_TIME_FIELD = 11
const CHILDREN_TIME_FIELD = 13
const KIB = 1024
const SETTLED_BYTES = 256 * KIB
const SETTLE_LIMIT_MS = 60_000

export class ServerProcess {
  readonly port: number
  readonly httpPort: number | undefined
  readonly #plan: ServerPlan
  readonly #child: Child

  private constructor(plan: ServerPlan) {
    this.#plan = plan
    this.port = plan.port
    this.httpPort = plan.httpPort
    // taskset is replaced by the program that it starts, so the process is the server itself.
    this.#child = new Child('taskset', ['--cpu-list', plan.cores ?? String(SERVER_CORE), plan.command, ...plan.args])
  }

  static async start(plan: ServerPlan): Promise<ServerProcess> {
    const server = new ServerProcess(plan)
    await server.untilReady(START_MS)
    return server
  }

  /** Starts a new process with the same arguments. This one must have ended. */
  successor(): ServerProcess {
    return new ServerProcess(this.#plan)
  }

  async untilReady(limitMs: number): Promise<void> {
    const plan = this.#plan
    const beganMs = performance.now()
    while (!((await listens(plan.port)) && (plan.ready === undefined || (await plan.ready())))) {
      if (performance.now() > beganMs + limitMs || !this.#child.running) {
        const problem = this.#child.running ? `does not respond on port ${plan.port}` : 'ended'
        const { lastWords } = this.#child
        await this.end()
        throw new Error(`${plan.name} ${problem}${lastWords === '' ? '' : `: ${lastWords}`}`)
      }
      await pause(ASK_AGAIN_MS)
    }
  }

  /** CPU time of all threads since the start, in microseconds, with a resolution of 10 ms. */
  cpuMicros(): number {
    return cpuTicks(readFileSync(`/proc/${this.#child.pid}/stat`, 'utf8')) * TICK_MICROS
  }

  /** The exact CPU time in microseconds, but only of the threads that still exist. */
  threadMicros(): number {
    const folder = `/proc/${this.#child.pid}/task`
    const nanos = (thread: string): number => Number.parseInt(readFileSync(`${folder}/${thread}/schedstat`, 'utf8'), 10)
    return readdirSync(folder).reduce((sum, thread) => sum + nanos(thread), 0) / 1000
  }

  /** `cores` is a list for `taskset`. */
  moveTo(cores: string): void {
    moveToCores(this.#child.pid, cores)
  }

  /** Resolves with the last output of the process when it has ended. */
  async ended(): Promise<string> {
    await this.#child.ended()
    return this.#child.lastWords
  }

  get adminPort(): number | undefined {
    return this.#plan.adminPort
  }

  get pid(): number {
    return this.#child.pid
  }

  /** The resident memory without files, which the kernel can drop and read again. */
  anonymousBytes(): number {
    return this.#statusBytes('RssAnon')
  }

  residentBytes(): number {
    return this.#statusBytes('VmRSS')
  }

  /** The highest resident memory since the start. */
  peakBytes(): number {
    return this.#statusBytes('VmHWM')
  }

  #statusBytes(field: string): number {
    if (!this.#child.running) throw new Error(`the server has ended: ${this.#child.lastWords}`)
    const status = readFileSync(`/proc/${this.#child.pid}/status`, 'utf8')
    return Number(new RegExp(`^${field}:\\s*(\\d+) kB$`, 'm').exec(status)?.[1]) * KIB
  }

  /** Returns the resident memory after it has been constant for `quietMs`, or after one minute. */
  async settledBytes(quietMs: number): Promise<number> {
    const deadline = performance.now() + SETTLE_LIMIT_MS
    let held = this.residentBytes()
    let since = performance.now()
    while (performance.now() - since < quietMs && performance.now() < deadline) {
      await pause(100)
      const now = this.residentBytes()
      if (Math.abs(now - held) <= SETTLED_BYTES) continue
      held = now
      since = performance.now()
    }
    return this.residentBytes()
  }

  async end(): Promise<void> {
    this.#child.kill()
    await this.#child.ended()
  }
}

/**
 * Returns user and system time from a line of /proc/<pid>/stat. The program's name is in
 * parentheses and may contain anything.
 */
export function cpuTicks(stat: string, userField: number = OWN_TIME_FIELD): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return Number(fields[userField]) + Number(fields[userField + 1])
}

/** The CPU time of the ended children of this process, in µs, with a resolution of 10 ms. */
export function childrenMicros(): number {
  return cpuTicks(readFileSync('/proc/self/stat', 'utf8'), CHILDREN_TIME_FIELD) * TICK_MICROS
}

function listens(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST)
    socket.on('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.on('error', () => resolve(false))
  })
}

/** The CPU time of all these servers so far, in µs. */
export function cpuMicrosOf(servers: readonly ServerProcess[]): number {
  return servers.reduce((sum, server) => sum + server.cpuMicros(), 0)
}
