/** Runs programs with a time limit. The error of a failed command contains its output. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'

export interface CommandOptions {
  readonly timeoutMs?: number
  readonly input?: string
  readonly signal?: AbortSignal
  readonly cwd?: string
  /** Added to the environment. */
  readonly variables?: NodeJS.ProcessEnv
}

const DEFAULT_TIMEOUT_MS = 30_000
/** Number of characters of the output that an error contains. */
const SHOWN = 4_000

/** Runs a program and returns its standard output. */
export async function run(command: string, args: readonly string[], options: CommandOptions = {}): Promise<string> {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, input = '', signal, cwd, variables } = options
  const deadline = AbortSignal.timeout(timeoutMs)
  const child = spawn(command, args, {
    stdio: 'pipe',
    cwd,
    env: { ...process.env, ...variables },
    signal: signal ? AbortSignal.any([signal, deadline]) : deadline,
  })
  const what = [command, ...args].join(' ')
  child.stdin.on('error', () => undefined).end(input)
  const [output, errors, ending] = await Promise.all([text(child.stdout), text(child.stderr), ended(child)])
  if (deadline.aborted) throw new Error(`${what}: not done after ${timeoutMs} ms\n${(output + errors).slice(-SHOWN)}`)
  if (ending !== null) throw new Error(`${what}: ${ending}\n${(output + errors).slice(-SHOWN)}`)
  return output
}

/** Runs a shell command, such as `ssh host kubectl`, with `args` appended. */
export function runWords(words: string, args: readonly string[], options: CommandOptions = {}): Promise<string> {
  return run('sh', ['-c', `exec ${words} "$@"`, 'sh', ...args], options)
}

async function ended(child: ReturnType<typeof spawn>): Promise<string | null> {
  try {
    const [status, signal] = await once(child, 'close')
    return status === 0 ? null : `exit ${signal ?? status}`
  } catch (error) {
    return (error as Error).message
  }
}
