/**
 * Child processes of a benchmark. Each has its own process group, so that it ends together with its
 * own children. All of them end with the benchmark, unless the benchmark is killed with SIGKILL.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

export interface ChildOptions {
  readonly cwd?: string
  readonly env?: NodeJS.ProcessEnv
  /** By default SIGKILL. Another benchmark needs SIGTERM, so that it can end its own children. */
  readonly killSignal?: NodeJS.Signals
}

/** Number of characters of a child's output that error messages contain. */
const TAIL_CHARACTERS = 2_000

const children = new Set<Child>()

process.on('exit', () => {
  for (const child of children) child.kill()
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(1))

export class Child {
  readonly #process: ChildProcess
  readonly #ended: Promise<unknown>
  readonly #killSignal: NodeJS.Signals
  #output = ''
  #complaint = ''

  constructor(command: string, args: readonly string[], options: ChildOptions = {}) {
    this.#killSignal = options.killSignal ?? 'SIGKILL'
    this.#process = spawn(command, args, { ...options, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#process.stdout?.setEncoding('utf8').on('data', (text: string) => {
      this.#output += text
    })
    this.#process.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#complaint = (this.#complaint + text).slice(-TAIL_CHARACTERS)
    })
    children.add(this)
    this.#ended = once(this.#process, 'close').then(
      () => children.delete(this),
      (error: Error) => {
        this.#complaint += error.message
        children.delete(this)
      },
    )
  }

  get pid(): number {
    const { pid } = this.#process
    if (pid === undefined) throw new Error(`${this.#process.spawnfile} could not be started`)
    return pid
  }

  get running(): boolean {
    return children.has(this)
  }

  /** The standard output so far. */
  get output(): string {
    return this.#output
  }

  /** The end of the output, for an error message. */
  get lastWords(): string {
    return (this.#complaint.trim() || this.#output.trim()).slice(-TAIL_CHARACTERS)
  }

  /** The exit code. `null` while the process runs, and after a signal. */
  get exitCode(): number | null {
    return this.#process.exitCode
  }

  /** Kills the whole process group. */
  kill(): void {
    if (this.#process.pid === undefined) return
    try {
      process.kill(-this.#process.pid, this.#killSignal)
    } catch (error) {
      if ((error as { code?: string }).code !== 'ESRCH') throw error
    }
  }

  /** Resolves when the process has ended. */
  async ended(): Promise<void> {
    await this.#ended
  }
}

/**
 * Runs a program and returns its standard output. Rejects if it fails or takes longer than
 * `limitMs`.
 */
export async function runProgram(
  command: string,
  args: readonly string[],
  limitMs: number,
  options?: ChildOptions,
): Promise<string> {
  const child = new Child(command, args, options)
  let late = false
  const timer = setTimeout(() => {
    late = true
    child.kill()
  }, limitMs)
  await child.ended()
  clearTimeout(timer)
  const said = child.lastWords === '' ? '' : `: ${child.lastWords}`
  if (late) throw new Error(`${command} took longer than ${limitMs} ms${said}`)
  if (child.exitCode !== 0) throw new Error(`${command} failed with ${child.exitCode ?? 'a signal'}${said}`)
  return child.output
}
