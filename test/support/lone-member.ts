/**
 * One member in its own process on free ports, with configurable standard streams, limits and
 * signals.
 */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from '../../src/launcher/node-flags.ts'
import { freePorts } from './free-ports.ts'
import { PATIENCE_MS, until } from './until.ts'

const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url))

export interface LoneMemberSettings {
  /** The program. Default: `src/main.ts`. */
  readonly main?: string
  readonly stdio?: StdioOptions
  readonly env?: NodeJS.ProcessEnv
  /** Additional options without `--`. */
  readonly options?: Readonly<Record<string, string | number>>
  /** Shell commands that run before the member in the same process, such as `ulimit -n 300`. */
  readonly before?: string
}

const PORT_NAMES = ['http', 'resp', 'cluster', 'text', 'grpc', 'gossip', 'peer', 'admin'] as const

export interface LoneMember {
  readonly child: ChildProcess
  readonly ports: Readonly<Record<(typeof PORT_NAMES)[number], number>>
}

/** Resolves when the member is ready. Rejects if it exits first. */
export async function startLoneMember({
  main = MAIN,
  stdio,
  env,
  options,
  before = ':',
}: LoneMemberSettings = {}): Promise<LoneMember> {
  const free = await freePorts(PORT_NAMES.length)
  const ports = Object.fromEntries(PORT_NAMES.map((name, i) => [name, free[i]])) as LoneMember['ports']
  const flags = {
    name: 'lone',
    host: '127.0.0.1',
    ...Object.fromEntries(PORT_NAMES.map((name) => [`${name}-port`, ports[name]])),
    'drain-ms': 0,
    'stop-timeout-ms': 60_000,
    ...options,
  }
  const argv = [
    process.execPath,
    ...NODE_FLAGS,
    main,
    ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
  ]
  const child = spawn('sh', ['-c', `${before}; exec "$@"`, 'sh', ...argv], {
    stdio: stdio ?? ['ignore', 'ignore', 'inherit'],
    env: { ...process.env, ...env },
  })
  const member = { child, ports }
  try {
    await until(async () => hasEnded(child) || (await isReady(member)), 'the member to be ready')
    if (hasEnded(child)) throw new Error(`the member has ended: ${child.signalCode ?? child.exitCode}`)
    return member
  } catch (error) {
    await kill(member)
    throw error
  }
}

/** Stops the member, and returns its exit code and signal. Fails after a timeout. */
export async function stop(
  { child }: LoneMember,
  signal: NodeJS.Signals = 'SIGTERM',
): Promise<[number | null, NodeJS.Signals | null]> {
  child.kill(signal)
  await until(() => hasEnded(child), `the member to end after ${signal}`)
  return [child.exitCode, child.signalCode]
}

/** Kills the member after a test. */
export async function kill({ child }: Pick<LoneMember, 'child'>): Promise<void> {
  if (hasEnded(child)) return
  const exit = once(child, 'exit')
  child.kill('SIGKILL')
  await exit
}

function hasEnded(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null
}

async function isReady({ ports }: LoneMember): Promise<boolean> {
  return (await fetch(`http://127.0.0.1:${ports.admin}/readyz`, { signal: AbortSignal.timeout(PATIENCE_MS) })).ok
}
