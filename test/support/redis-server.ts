/** Runs redis-server for comparisons, on a socket in a temporary folder. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PATIENCE_MS } from './until.ts'

const ASK_AGAIN_MS = 20

/** Returns the output of `redis-server --version`, or `null` if it is not installed. */
function redisVersion(): string | null {
  try {
    return execFileSync('redis-server', ['--version'], { encoding: 'utf8' }).trim()
  } catch {
    return null
  }
}

/** Returns a reason to skip comparisons whose results differ between the versions of Redis. */
export function missingRedis7(): string | null {
  return redisVersion()?.includes('v=7.0.') ? null : 'redis-server 7.0 is not installed'
}

export class RedisServer {
  readonly path: string
  readonly #directory: string
  readonly #process: ChildProcess
  /** Ends the server if the test process exits. */
  readonly #kill = (): void => void this.#process.kill('SIGKILL')

  private constructor(directory: string, changes: Readonly<Record<string, string>>, program: string) {
    this.#directory = directory
    this.path = join(directory, 'socket')
    const settings = {
      port: '0',
      unixsocket: this.path,
      save: '',
      appendonly: 'no',
      dir: directory,
      'busy-reply-threshold': '0',
      ...changes,
    }
    const options = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
    this.#process = spawn(program, options, { stdio: 'ignore' })
    process.once('exit', this.#kill)
  }

  /** `changes` are further settings, by their names in redis.conf. */
  static async start(
    changes: Readonly<Record<string, string>> = {},
    program: string = 'redis-server',
  ): Promise<RedisServer> {
    const server = new RedisServer(mkdtempSync(join(tmpdir(), 'jackdaw-redis-')), changes, program)
    const deadline = performance.now() + PATIENCE_MS
    while (!(await answers(server.path))) {
      if (performance.now() > deadline || server.#process.exitCode !== null) {
        await server.close()
        throw new Error('redis-server does not answer')
      }
      await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS))
    }
    return server
  }

  async close(): Promise<void> {
    if (this.#process.exitCode === null && this.#process.signalCode === null) {
      const ended = once(this.#process, 'exit')
      this.#kill()
      await ended
    }
    process.off('exit', this.#kill)
    rmSync(this.#directory, { recursive: true, force: true })
  }
}

function answers(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path)
    socket.on('connect', () => socket.end(() => resolve(true)))
    socket.on('error', () => resolve(false))
  })
}
