/**
 * `jackdaw dev` and `npm run cluster`: a cluster on this machine for development and tests, with a
 * process for each member.
 *
 * Each member has an IPC channel to this process. It reports there when it listens, and stops when
 * the channel closes, so it also ends if this process is killed. Ctrl-C ends all members. SIGUSR2
 * starts the members that have ended. If a member ends before the cluster is ready, all are
 * stopped. `bin/end-with-parent.js` stops the cluster when its terminal or its parent ends.
 *
 * `start-cluster.ts` runs this program with an IPC channel, and sends orders for single members.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import { text as textOf } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { MAIN } from '../../launcher/launch.ts'
import { NODE_FLAGS } from '../../launcher/node-flags.ts'
import type { Order, Ports, Ready, Result } from './dev-messages.ts'
import { type DevOptions, mapPorts, PORTS_PER_MEMBER, portsOf } from './dev-options.ts'
import { areFree, freePorts, HOST } from './free-ports.ts'

const POLL_MS = 50
/** Another program on the admin port may never respond. */
const PROBE_TIMEOUT_MS = 2000
/** A member that listens this long without being ready may be waiting for something. */
const SLOW_START_MS = 10_000
const STDERR = 2
const FAILED = 'The cluster did not start: see above.'
const BESIDE_ANOTHER = 'Beside another one, it needs its own --data-dir and --base-port'

interface Member {
  readonly name: string
  ports: Ports
  child: ChildProcess | null
  isListening: boolean
  /** Whether an order ends the current process, so that its end is no news. */
  isOrderedToEnd: boolean
  /** Resolves when all orders so far are done. */
  orders: Promise<void>
  /** The ID of the last order to kill, which cancels the restarts before it. */
  lastKill: number
}

/** Runs the cluster until it is stopped. Resolves with false if it has ended by itself. */
export async function runDevCluster(options: DevOptions): Promise<boolean> {
  const { basePort } = options
  if (basePort !== 0 && (await whyUnready(portsOf(basePort, 0))) === null) {
    console.error('A cluster is already running on these ports. To start another one: --base-port 0 --data-dir DIR')
    return false
  }
  return new DevCluster(options).run()
}

class DevCluster {
  readonly #options: DevOptions
  #members: readonly Member[] = []
  #ended = Promise.withResolvers<void>()
  /** `failed`: a member has ended during the start. Only a new attempt leaves that state. */
  #state: 'starting' | 'ready' | 'stopping' | 'failed' = 'starting'

  constructor(options: DevOptions) {
    this.#options = options
  }

  async run(): Promise<boolean> {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT']) process.on(signal, () => this.#stop('stopping'))
    process.on('SIGUSR2', () => this.#startEnded())
    process.on('message', (order: Order) => this.#accept(order))
    // A parent that sends orders keeps this process alive while no member runs.
    process.channel?.ref()
    const { basePort, nodes } = this.#options
    for (;;) {
      const free = basePort === 0 ? await freePorts(nodes * PORTS_PER_MEMBER) : []
      await this.#attempt((index) =>
        basePort === 0 ? mapPorts((at) => free[at * nodes + index] as number) : portsOf(basePort, index),
      )
      // Other clusters respect the reservation of the ports, but another program may not.
      if ((await areFree(free)) || this.#state !== 'failed') break
      console.error('Another program has taken a port. Starting again with other ports.')
      this.#state = 'starting'
    }
    process.channel?.unref()
    if (this.#state === 'failed') console.error(basePort === 0 ? FAILED : `${FAILED} ${BESIDE_ANOTHER}`)
    return this.#state === 'stopping'
  }

  /** Starts all members. Resolves when the cluster has ended. */
  async #attempt(portsAt: (index: number) => Ports): Promise<void> {
    if (this.#state !== 'starting') return
    this.#ended = Promise.withResolvers()
    this.#members = Array.from({ length: this.#options.nodes }, (_, index): Member => {
      const idle = { child: null, isListening: false, isOrderedToEnd: false, orders: Promise.resolve(), lastKill: 0 }
      return { name: `jackdaw-${index}`, ports: portsAt(index), ...idle }
    })
    await Promise.all(this.#members.map((member) => this.#start(member)))
    if (this.#state === 'starting') {
      this.#state = 'ready'
      const ready = readyMessage(this.#members)
      console.log(this.#options.isJson ? JSON.stringify(ready) : banner(this.#members, this.#options))
      tellParent(ready)
    }
    await this.#ended.promise
  }

  /** Starts the member, unless it runs. Resolves with false if it ends before it is ready. */
  async #start(member: Member): Promise<boolean> {
    const child = member.child ?? this.#spawn(member)
    let reportAtMs: number | undefined
    while (member.child === child) {
      if (member.isListening) {
        const reason = await whyUnready(member.ports)
        if (reason === null) return true
        reportAtMs ??= performance.now() + SLOW_START_MS
        if (performance.now() > reportAtMs) {
          console.error(`${member.name} is not ready yet: ${reason}`)
          reportAtMs = Infinity
        }
      }
      await sleep(POLL_MS)
    }
    return false
  }

  #spawn(member: Member): ChildProcess {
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
    const child = spawn(execPath, [...NODE_FLAGS, MAIN, ...args, ...passedOn], {
      env: variables,
      stdio: ['ignore', isJson ? STDERR : 'inherit', 'inherit', 'ipc'],
      // The terminal sends Ctrl-C only to this process, which then stops the members.
      detached: true,
    })
    child.on('message', (bound: Ports) => {
      member.ports = bound
      member.isListening = true
    })
    child.on('exit', (code, signal) => this.#exited(member, signal ?? code))
    member.child = child
    member.isListening = member.isOrderedToEnd = false
    return child
  }

  #exited(member: Member, cause: string | number | null): void {
    member.child = null
    if (!member.isOrderedToEnd && (this.#state !== 'stopping' || cause !== 0))
      console.error(`${member.name} ended (${cause})`)
    if (this.#state === 'starting') this.#stop('failed')
    // A parent that sends orders can also restart the last member.
    if (this.#state === 'ready' && process.connected) return
    if (this.#members.every(({ child }) => child === null)) this.#ended.resolve()
    else if (this.#state === 'ready') console.error(`To start it again: kill -USR2 ${process.pid}`)
  }

  #startEnded(): void {
    if (this.#state !== 'ready') return
    for (const member of this.#members.filter(({ child }) => child === null)) {
      void this.#start(member).then((isUp) => isUp && console.error(`${member.name} is ready`))
      console.error(`${member.name} restarted with process ID ${member.child?.pid}`)
    }
  }

  /** The orders for a member run in turn. A kill does not wait for a restart, but ends it. */
  #accept(order: Order): void {
    const member = this.#members[order.member]
    if (member === undefined) return
    if (order.action === 'kill') {
      member.lastKill = order.id
      member.isOrderedToEnd = true
      member.child?.kill('SIGKILL')
    }
    member.orders = member.orders.then(() => this.#execute(order, member))
  }

  async #execute({ id, action }: Order, member: Member): Promise<void> {
    const { child, name } = member
    if (child !== null) {
      // A second SIGTERM would cut a planned stop short.
      if (!child.killed) child.kill('SIGTERM')
      member.isOrderedToEnd = true
      await once(child, 'exit')
    }
    const isDone = action === 'kill' || (this.#state === 'ready' && id > member.lastKill && (await this.#start(member)))
    tellParent({ id, error: isDone ? null : `${name} ended before it was ready` })
  }

  #stop(state: 'stopping' | 'failed'): void {
    this.#state = state
    for (const { child } of this.#members) if (child?.killed === false) child.kill('SIGTERM')
    if (this.#members.every(({ child }) => child === null)) this.#ended.resolve()
  }
}

/**
 * Returns why a member is not ready, or `null` if it is. Asks with an agent of its own, because
 * `fetch` and the default agent may use a proxy.
 */
function whyUnready({ admin }: Ports): Promise<string | null> {
  const options = { agent: new Agent(), signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }
  return new Promise((resolve) => {
    const fail = (): void => resolve('it does not respond')
    const request = get(`http://${HOST}:${admin}/readyz`, options, (response) => {
      textOf(response).then((reason) => resolve(response.statusCode === 200 ? null : reason.trim()), fail)
    })
    request.on('error', fail)
  })
}

function tellParent(message: Ready | Result): void {
  // Sending fails only if the parent has ended.
  process.send?.(message, () => {})
}

function readyMessage(members: readonly Member[]): Ready {
  const described = members.map(({ name, child, ports }) => ({ name, pid: child?.pid, host: HOST, ports }))
  return { ready: true, pid: process.pid, members: described }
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
