/**
 * `jackdaw dev` and `npm run cluster`: a cluster on this machine for development and tests, with a
 * process for each member.
 *
 * Each member has an IPC channel to this process. It reports its ports there, and stops when the
 * channel closes, so it also ends if this process is killed. Ctrl-C ends all members, and so does
 * closing the terminal. SIGUSR2 starts the members that have ended. If a member ends before the
 * cluster is ready, all are stopped.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { MAIN } from '../../launcher/launch.ts'
import { NODE_FLAGS } from '../../launcher/node-flags.ts'
import { type DevOptions, type Ports, portsOf } from './dev-options.ts'

const HOST = '127.0.0.1'
const POLL_MS = 50
const STDERR = 2
const FAILED = 'The cluster did not start: see above. Beside another one, it needs its own --data-dir and --base-port'

interface Member {
  readonly name: string
  /** Until the member listens, a port can be 0. */
  ports: Ports
  child: ChildProcess | null
  isListening: boolean
}

/** Runs the cluster until it is stopped. Resolves with false if it has ended by itself. */
export async function runDevCluster(options: DevOptions): Promise<boolean> {
  const { nodes, basePort } = options
  if (basePort !== 0 && (await isReady(portsOf(basePort, 0)))) {
    console.error('A cluster is already running on these ports. To start another one: --base-port 0 --data-dir DIR')
    return false
  }
  // Members choose their other ports themselves, but must know each other's gossip ports.
  const free = basePort === 0 ? await freePorts(nodes) : []
  const members = Array.from({ length: nodes }, (_, index): Member => {
    const ports = portsOf(basePort, index)
    const gossip = free[index] ?? ports.gossip
    return { name: `jackdaw-${index}`, ports: { ...ports, gossip }, child: null, isListening: false }
  })
  return new DevCluster(options, members).run()
}

class DevCluster {
  readonly #options: DevOptions
  readonly #members: readonly Member[]
  readonly #ended = Promise.withResolvers<void>()
  #state: 'starting' | 'ready' | 'stopping' | 'failed' = 'starting'

  constructor(options: DevOptions, members: readonly Member[]) {
    this.#options = options
    this.#members = members
  }

  async run(): Promise<boolean> {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGHUP']) process.on(signal, () => this.#stop('stopping'))
    process.on('SIGUSR2', () => this.#restart())
    for (const member of this.#members) this.#start(member)
    for (const member of this.#members)
      while (this.#state === 'starting' && !(member.isListening && (await isReady(member.ports)))) await sleep(POLL_MS)
    if (this.#state === 'starting') {
      this.#state = 'ready'
      console.log(this.#options.isJson ? readyLine(this.#members) : banner(this.#members, this.#options))
    }
    await this.#ended.promise
    if (this.#state === 'failed') console.error(FAILED)
    return this.#state === 'stopping'
  }

  #start(member: Member): void {
    const { name, ports } = member
    const { dataDir, isJson, passedOn } = this.#options
    const flags = {
      name,
      seeds: this.#members.map((one) => `${one.name}=${HOST}:${one.ports.gossip}`).join(','),
      host: HOST,
      'advertise-host': HOST,
      ...Object.fromEntries(Object.entries(ports).map(([protocol, port]) => [`${protocol}-port`, port])),
    }
    // These are variables, so that the user's flags override them.
    const { execPath, env } = process
    const variables = {
      ...env,
      JACKDAW_DATA_DIR: dataDir === '' ? '' : `${dataDir}/${name}`,
      JACKDAW_DRAIN_MS: '500',
      JACKDAW_STOP_TIMEOUT_MS: '10000',
      JACKDAW_LOG_LEVEL: isJson ? 'error' : 'warn',
    }
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
    member.child = spawn(execPath, [...NODE_FLAGS, MAIN, ...args, ...passedOn], {
      env: variables,
      stdio: ['ignore', isJson ? STDERR : 'inherit', 'inherit', 'ipc'],
      // The terminal sends Ctrl-C only to this process, which then stops the members.
      detached: true,
    })
    member.child.on('message', (bound: Ports) => {
      member.ports = bound
      member.isListening = true
    })
    member.child.on('exit', (code, signal) => this.#exited(member, signal ?? code))
  }

  #exited(member: Member, cause: string | number | null): void {
    member.child = null
    if (this.#state !== 'stopping' || cause !== 0) console.error(`${member.name} ended (${cause})`)
    if (this.#state === 'starting') this.#stop('failed')
    if (this.#members.every(({ child }) => child === null)) this.#ended.resolve()
    else if (this.#state === 'ready') console.error(`To start it again: kill -USR2 ${process.pid}`)
  }

  #restart(): void {
    if (this.#state !== 'ready') return
    for (const member of this.#members.filter(({ child }) => child === null)) {
      this.#start(member)
      console.error(`${member.name} restarted with process ID ${member.child?.pid}`)
    }
  }

  #stop(state: 'stopping' | 'failed'): void {
    if (this.#state === 'stopping' || this.#state === 'failed') return
    this.#state = state
    for (const { child } of this.#members) child?.kill('SIGTERM')
  }
}

async function isReady({ admin }: Ports): Promise<boolean> {
  const response = await fetch(`http://${HOST}:${admin}/readyz`).catch(() => null)
  return response?.ok === true
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, HOST))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}

function readyLine(members: readonly Member[]): string {
  const described = members.map(({ name, child, ports }) => ({ name, pid: child?.pid, host: HOST, ports }))
  return JSON.stringify({ ready: true, pid: process.pid, members: described })
}

function banner(members: readonly Member[], { dataDir }: DevOptions): string {
  const { http, resp, cluster, text, admin } = (members[0] as Member).ports
  const url = `http://${HOST}:${http}`
  return `
${members.length} members are ready. Try these in another terminal:

  curl -w '\\n' -d '{"abc-1":1,"abc-2":2,"xyz-1":"three","xyz-2":4}' ${url}/set
${members.map(({ ports }) => `  curl -w '\\n' http://${HOST}:${ports.http}/get/xyz-1`).join('\n')}
  curl -w '\\n' '${url}/search?prefix=abc'
  curl -w '\\n' ${url}/
  redis-cli -p ${resp} GET xyz-1
  redis-cli -c -p ${cluster} GET xyz-1
  telnet ${HOST} ${text}

Console: ${url}/console. The entries are kept in ${dataDir || 'memory only'}.
Process IDs, to stop or kill a member: ${members.map(({ name, child }) => `${name} ${child?.pid}`).join(', ')}.
Metrics: http://${HOST}:${admin}/metrics. Ctrl-C stops all members.`
}
