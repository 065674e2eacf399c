/**
 * A virtual network on this machine: network namespaces with one address each, connected by a
 * bridge. Links can be cut, and packets can be dropped in one direction. Requires Linux, root, and
 * the programs `ip` and `iptables`.
 *
 *   this process -- veth -- [ server: bridge ] -- veth -- [ host 0: eth0, lo ]
 *                                           -- veth -- [ host 1: eth0, lo ]
 *
 * The bridge has its own namespace, so that the firewall of the machine has no effect. Addresses
 * are from 198.18.0.0/15, which is reserved for benchmarks (RFC 2544) and not routed. All names
 * contain the id of this process. A new network removes what killed processes have left behind.
 */
import { spawnSync } from 'node:child_process'

/** `jd<pid>` and a suffix. Names of interfaces have at most 15 characters. */
const OWN_NAME = /^jd(\d+)(?:-|$)/
const FIRST_HOST = 2
const MOST_HOSTS = 50
/** Additional addresses of this process, for proxies. */
const FIRST_PROXY = 100

/** Returns why no network can be created, or `null`. */
export function whyNoNetwork(): string | null {
  if (process.platform !== 'linux') return 'network namespaces require Linux'
  if (process.getuid?.() !== 0) return 'network namespaces require root'
  for (const program of ['ip', 'iptables']) {
    if (spawnSync(program, ['-V'], { stdio: 'ignore' }).error !== undefined) return `${program} is not installed`
  }
  const trial = `jd${process.pid}-trial`
  const made = spawnSync('ip', ['netns', 'add', trial], { encoding: 'utf8' })
  if (made.status !== 0) return `cannot create a network namespace: ${made.stderr.trim()}`
  spawnSync('ip', ['netns', 'del', trial])
  return null
}

export class Network {
  readonly #prefix = `jd${process.pid}`
  readonly #subnet: string
  readonly #closeAtExit = (): void => this.close()

  /** Throws if the kernel rejects any part, and then leaves nothing behind. */
  constructor(hosts: number) {
    if (hosts > MOST_HOSTS) throw new RangeError(`${hosts} hosts are more than ${MOST_HOSTS}`)
    removeStale()
    this.#subnet = freeSubnet()
    process.on('exit', this.#closeAtExit)
    try {
      this.#make(hosts)
    } catch (error) {
      this.close()
      throw error
    }
  }

  /** The address of a host. */
  address(host: number): string {
    return `${this.#subnet}.${FIRST_HOST + host}`
  }

  /** Returns another address of this process, on which a proxy for a host can listen. */
  proxyAddress(host: number): string {
    const address = `${this.#subnet}.${FIRST_PROXY + host}`
    // The address stays until the link is removed. A second call has no effect.
    spawnSync('ip', ['addr', 'add', `${address}/32`, 'dev', this.#prefix])
    return address
  }

  /**
   * Returns the start of a command that runs on a host. The process is replaced by the command, so
   * the pid is that of the command.
   */
  on(host: number): [command: string, ...args: string[]] {
    return ['ip', 'netns', 'exec', this.#host(host)]
  }

  /** Cuts the link in both directions, without notifying anybody. */
  cut(host: number): void {
    ip(['-n', this.#server, 'link', 'set', `p${host}`, 'down'])
  }

  reconnect(host: number): void {
    ip(['-n', this.#server, 'link', 'set', `p${host}`, 'up'])
  }

  /** Drops all packets from `others` at `host`, but not in the other direction. */
  deafen(host: number, others: readonly number[]): void {
    for (const other of others)
      run('ip', [
        'netns',
        'exec',
        this.#host(host),
        'iptables',
        '-w',
        '-A',
        'INPUT',
        '-s',
        this.address(other),
        '-j',
        'DROP',
      ])
  }

  /** Drops all packets for a TCP port at the firewall of `host`. */
  block(host: number, port: number): void {
    run('ip', [
      'netns',
      'exec',
      this.#host(host),
      'iptables',
      '-w',
      '-A',
      'INPUT',
      '-p',
      'tcp',
      '--dport',
      `${port}`,
      '-j',
      'DROP',
    ])
  }

  /** Ends all of these restrictions for the host. */
  undeafen(host: number): void {
    run('ip', ['netns', 'exec', this.#host(host), 'iptables', '-w', '-F', 'INPUT'])
  }

  /** Removes the network and kills its processes. May be called twice. */
  close(): void {
    process.off('exit', this.#closeAtExit)
    removeOf(process.pid)
  }

  get #server(): string {
    return `${this.#prefix}-server`
  }

  #host(host: number): string {
    return `${this.#prefix}-${host}`
  }

  #make(hosts: number): void {
    ip(['netns', 'add', this.#server])
    ip(['link', 'add', this.#prefix, 'type', 'veth', 'peer', 'name', 'up0', 'netns', this.#server])
    const server = [
      'link add bridge type bridge',
      'link set bridge up',
      'link set up0 master bridge',
      'link set up0 up',
    ]
    for (let host = 0; host < hosts; host++) {
      ip(['netns', 'add', this.#host(host)])
      server.push(
        `link add p${host} type veth peer name eth0 netns ${this.#host(host)}`,
        `link set p${host} master bridge`,
        `link set p${host} up`,
      )
    }
    ip(['-n', this.#server, '-batch', '-'], server)
    for (let host = 0; host < hosts; host++)
      ip(
        ['-n', this.#host(host), '-batch', '-'],
        ['link set lo up', `addr add ${this.address(host)}/24 dev eth0`, 'link set eth0 up'],
      )
    ip(['-batch', '-'], [`addr add ${this.#subnet}.1/24 dev ${this.#prefix}`, `link set ${this.#prefix} up`])
  }
}

function ip(args: readonly string[], batch: readonly string[] = []): void {
  run('ip', args, batch.map((line) => `${line}\n`).join(''))
}

function run(command: string, args: readonly string[], input = ''): void {
  const { status, stderr, error } = spawnSync(command, args, { input, encoding: 'utf8' })
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${error?.message ?? stderr.trim()}`)
}

function lines(...args: string[]): string[] {
  return spawnSync('ip', args, { encoding: 'utf8' }).stdout.split('\n')
}

/** Networks of several processes must use different addresses. */
function freeSubnet(): string {
  const taken = lines('-o', '-4', 'addr').join('\n')
  for (let i = 0; i < 256; i++) {
    const subnet = `198.18.${(process.pid + i) % 256}`
    if (!taken.includes(` ${subnet}.`)) return subnet
  }
  throw new Error('every network of 198.18.0.0/16 is taken')
}

/** Returns the ids of all processes with a network. */
function owners(): Set<number> {
  const names = [
    ...lines('netns', 'list').map((line) => line.split(' ')[0] ?? ''),
    ...lines('-o', 'link').map((line) => /^\d+: ([^@:]+)/.exec(line)?.[1] ?? ''),
  ]
  return new Set(names.flatMap((name) => OWN_NAME.exec(name)?.[1] ?? []).map(Number))
}

function removeStale(): void {
  for (const pid of owners()) if (pid === process.pid || !isAlive(pid)) removeOf(pid)
}

function removeOf(pid: number): void {
  spawnSync('ip', ['link', 'del', `jd${pid}`], { stdio: 'ignore' })
  for (const line of lines('netns', 'list')) {
    const [name = ''] = line.split(' ')
    if (name.startsWith(`jd${pid}-`)) spawnSync('ip', ['netns', 'del', name])
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}
