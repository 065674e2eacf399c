/**
 * `startCluster`, the function that the npm package exports: a cluster for a test.
 *
 * It runs `jackdaw dev` as a child process, and sends it orders (`dev-messages.ts`). That program
 * chooses Node.js and the ports, and starts and stops the members. This file runs in the user's
 * process, so it uses only what Node.js 20 has, and imports no other code.
 */
/// <reference lib="esnext.disposable" preserve="true" />
import { type ChildProcess, fork } from 'node:child_process'
import type { Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import type { MemberAddress, Order, Ready, Result } from './dev-messages.ts'

/** The path is the same from `src/` and from `dist/`. */
const PROGRAM = fileURLToPath(new URL('../../../bin/jackdaw.js', import.meta.url))

export interface ClusterOptions {
  /** The number of members, from 1 to 15. Default 3. */
  readonly nodes?: number | undefined
  /** Default `cache`. */
  readonly profile?: 'cache' | 'read-heavy' | 'store' | undefined
  /** A folder for the entries, which no other cluster uses. Default: memory only. */
  readonly dataDir?: string | undefined
  /** More options of `jackdaw dev`, such as `['--password=secret']`. */
  readonly args?: readonly string[] | undefined
}

/** A member keeps its addresses when it restarts. */
export interface Member extends MemberAddress {
  /** `http://host:port`, also if `args` turn TLS on. */
  readonly url: string
  /** `redis://host:port`, without a login. */
  readonly redisUrl: string
  /** Ends the member with SIGKILL, as in a crash. Resolves when its process has ended. */
  kill(): Promise<void>
  /**
   * Starts the member again, after a planned stop if it is running. Resolves when it is ready,
   * which can need other members. Restart several killed members together, with `Promise.all`.
   * Rejects if `kill` is called meanwhile.
   */
  restart(): Promise<void>
}

export interface Cluster extends AsyncDisposable {
  readonly members: readonly Member[]
  /** Stops all members. Resolves when their processes have ended. */
  stop(): Promise<void>
}

/**
 * Starts a cluster on free ports, and resolves when all members are ready. If the cluster does not
 * start, rejects with the messages of its members. The cluster does not keep this process alive,
 * and ends with it.
 *
 * @example
 * await using cluster = await startCluster()
 * await fetch(`${cluster.members[0].url}/get/greeting`)
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const { nodes, profile, dataDir = '', args = [], ...unknown } = options
  for (const name in unknown) throw new TypeError(`unknown option \`${name}\`; options of the members go in \`args\``)
  if (typeof dataDir !== 'string') throw new TypeError('`dataDir` must be a string')
  const flags = Object.entries({ nodes, profile, 'data-dir': dataDir, 'base-port': 0 })
    .filter(([, value]) => value !== undefined)
    .map(([flag, value]) => `--${flag}=${value}`)
  const dev = new DevProcess([...flags, '--json', ...args])
  const members = (await dev.ready()).members.map(
    ({ name, host, ports }, index): Member => ({
      name,
      host,
      ports,
      url: `http://${host}:${ports.http}`,
      redisUrl: `redis://${host}:${ports.resp}`,
      kill: () => dev.order('kill', index),
      restart: () => dev.order('restart', index),
    }),
  )
  const stop = (): Promise<void> => dev.stop()
  return { members, stop, [Symbol.asyncDispose]: stop }
}

class DevProcess {
  readonly #child: ChildProcess
  readonly #stderr: Socket
  /** Resolves when the members have ended too, because they share the pipe of stderr. */
  readonly #closed: Promise<void>
  #calls = 0
  #lastId = 0

  constructor(args: readonly string[]) {
    const { env } = process
    this.#child = fork(PROGRAM, ['dev', ...args], {
      // The loaders and debuggers of a test runner are not meant for the members.
      execArgv: [],
      env: { ...env, NODE_OPTIONS: undefined, WATCH_REPORT_DEPENDENCIES: undefined },
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    // Each pending call listens for its reply.
    this.#child.setMaxListeners(0)
    this.#stderr = this.#child.stderr as Socket
    this.#stderr.setEncoding('utf8').on('data', (text: string) => process.stderr.write(text))
    this.#closed = new Promise((resolve, reject) => this.#child.on('close', () => resolve()).on('error', reject))
  }

  async ready(): Promise<Ready> {
    let said = ''
    const collect = (text: string): void => {
      said += text
    }
    this.#stderr.on('data', collect)
    const ready = await this.#receive<Ready>((message) => message.ready)
    this.#stderr.off('data', collect)
    if (ready === null) throw new Error(`Jackdaw did not start:\n${said.trim()}`)
    return ready
  }

  async order(action: Order['action'], member: number): Promise<void> {
    const id = ++this.#lastId
    // Sending fails only if the process has ended, which `#receive` notices.
    this.#child.send({ id, action, member } satisfies Order, () => {})
    const result = await this.#receive<Result>((message) => message.id === id)
    if (result === null) throw new Error('the cluster has stopped')
    if (result.error !== null) throw new Error(result.error)
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGTERM')
    await this.#receive(() => false)
  }

  /**
   * Returns the next message that `matches`, or null once the cluster has ended. Only this wait
   * keeps the user's process alive.
   */
  async #receive<T>(matches: (message: T) => boolean): Promise<T | null> {
    let listener = (_message: T): void => {}
    const received = new Promise<T>((resolve) => {
      listener = (message) => matches(message) && resolve(message)
    })
    this.#child.on('message', listener)
    this.#countCall(1)
    try {
      return (await Promise.race([received, this.#closed])) ?? null
    } finally {
      this.#child.off('message', listener)
      this.#countCall(-1)
    }
  }

  #countCall(change: 1 | -1): void {
    this.#calls += change
    for (const handle of [this.#child, this.#child.channel, this.#stderr]) handle?.[this.#calls > 0 ? 'ref' : 'unref']()
  }
}
