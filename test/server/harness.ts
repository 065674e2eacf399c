/**
 * Real servers in this process, with real sockets and files. Their common clock is virtual. It
 * advances by turns of the event loop, and not during a call to the file system, so a slow machine
 * causes no timeout.
 */
import '../support/few-slots.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock } from 'node:test'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { readOptions } from '../../src/config/options.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Server, type ServerParts, type ServerPorts } from '../../src/server/server.ts'
import { FakeApiServer, podObject, statefulSetObject } from '../discovery/fake-api-server.ts'
import { GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { FakeClock, HostClock } from '../support/fake-clock.ts'
import { freePorts } from '../support/free-ports.ts'
import { call } from '../support/http-client.ts'
import { RawClient } from '../support/raw-resp.ts'

const MACHINE = { hostname: 'jackdaw-0', addresses: [], memoryLimitBytes: null, cpuLimit: null, openFilesLimit: null }
const PORTS = ['HTTP', 'RESP', 'CLUSTER', 'TEXT', 'GRPC', 'GOSSIP', 'PEER', 'ADMIN']
/** These are environment variables, so that the flags of a test take precedence. */
const DEFAULTS = {
  ...Object.fromEntries(PORTS.map((port) => [`JACKDAW_${port}_PORT`, '0'])),
  JACKDAW_MAX_MEMORY_BYTES: '32MiB',
}
const HEALTH_PROTO = fileURLToPath(new URL('../support/fixtures/health.proto', import.meta.url))
const TURN_MS = 10
const MAX_WAIT_MS = 60_000

/** The flags of a pod of the StatefulSet `jackdaw`. */
export const podFlags = (ordinal: number): string[] => [
  `--name=jackdaw-${ordinal}`,
  `--pod-uid=uid-${ordinal}`,
  '--discovery=kubernetes',
  '--kubernetes-namespace=shop',
  '--kubernetes-selector=app=jackdaw',
  '--kubernetes-stateful-set=jackdaw',
]

export class Member {
  readonly server: Server
  readonly ports: ServerPorts
  /** While it is paused, the member answers gossip, but no calls of other members. */
  readonly clock: HostClock
  readonly log: readonly string[]
  /** The options that the server has not read. */
  readonly unread: ReadonlySet<string>
  #ended: Promise<unknown> | null = null

  constructor(server: Server, clock: HostClock, log: readonly string[], unread: ReadonlySet<string>) {
    this.server = server
    this.ports = server.ports
    this.clock = clock
    this.log = log
    this.unread = unread
  }

  connect(): Promise<RawClient> {
    return RawClient.connect({ host: '127.0.0.1', port: this.ports.resp })
  }

  /** Sends a Redis command on a new connection. The lines of the reply are joined by spaces. */
  async ask(command: string): Promise<string> {
    const client = await this.connect()
    const reply = await client.ask(...command.split(' ')).finally(() => client.close())
    return String(reply).replaceAll('\r\n', ' ').trim()
  }

  async json<T>(path: string): Promise<T> {
    return JSON.parse((await call(this.ports.http, path)).text)
  }

  /** The sum of the series that begin with `jackdaw_` and `prefix`. */
  async metric(prefix: string): Promise<number> {
    const lines = (await call(this.ports.admin, '/metrics')).text.split('\n')
    const series = lines.filter((line) => line.startsWith(`jackdaw_${prefix}`))
    return series.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
  }

  /** The answers to the checks of readiness on the admin, HTTP and gRPC ports. */
  async probes(): Promise<string> {
    const { admin, http, grpc } = this.ports
    const client = new GrpcClient(grpc, 'grpc.health.v1.Health', HEALTH_PROTO)
    const health = await client.call<{ status: string }>('Check').finally(() => client.close())
    return [await call(admin, '/readyz'), await call(http, '/ready'), health].map(({ status }) => status).join(' ')
  }

  stop(): Promise<unknown> {
    this.#ended ??= this.server.stop()
    return this.#ended
  }

  crash(): Promise<unknown> {
    this.#ended ??= this.server.destroy()
    return this.#ended
  }
}

export class Servers {
  readonly clock = new FakeClock()
  readonly folder = mkdtempSync(join(tmpdir(), 'jackdaw-server-'))
  readonly #members: Member[] = []
  readonly #turns = setInterval(() => this.clock.advance(0), 1)
  #api: FakeApiServer | null = null

  /** Starts a member, but lets no time pass. */
  async start(flags: readonly string[] = [], parts: Partial<ServerParts> = {}): Promise<Member> {
    const options = readOptions(flags, DEFAULTS, MACHINE)
    const unread = new Set(Object.keys(options))
    const watched = new Proxy(options, {
      get: (target, name) => {
        unread.delete(String(name))
        return Reflect.get(target, name)
      },
    })
    const clock = new HostClock(this.clock)
    const log: string[] = []
    const at = (level: string) => (fields: object, message: string) =>
      void log.push(`${level} ${message} ${JSON.stringify(fields)}`)
    const server = await Server.start(watched, {
      clock,
      random: new SeededRandom(1 + this.#members.length),
      logger: { debug: () => {}, info: at('info'), warn: at('warn'), error: at('error') },
      version: '1.2.3',
      container: { isStoreFixed: true, readLimit: () => null, storeBytesFor: (bytes) => bytes },
      lostLogLines: () => 0,
      otlpProtocol: null,
      replaced: () => log.push('replaced'),
      scaledUpAgain: () => log.push('scaled up again'),
      ...parts,
    })
    const member = new Member(server, clock, log, unread)
    this.#members.push(member)
    return member
  }

  async ready(flags: readonly string[] = [], parts: Partial<ServerParts> = {}): Promise<Member> {
    const member = await this.start(flags, parts)
    await this.until(() => member.server.ready().ok)
    return member
  }

  /** Returns flags for the members `a`, `b` and so on, with which they expect each other. */
  async seeds(size: number): Promise<string[][]> {
    const ports = await freePorts(size)
    const seeds = ports.map((port, i) => `${'abcd'[i]}=127.0.0.1:${port}`)
    return ports.map((port, i) => [`--name=${'abcd'[i]}`, `--gossip-port=${port}`, `--seeds=${seeds}`])
  }

  /** Starts two to four members, and lets them spread their slots. */
  async cluster(size: number, flags: readonly string[] = []): Promise<[Member, Member, ...Member[]]> {
    const members: Member[] = []
    for (const own of await this.seeds(size)) members.push(await this.start([...own, ...flags]))
    await this.until(() => members.every(({ server }) => server.ready().ok))
    await this.pass(3000)
    return members as [Member, Member]
  }

  /** Starts a Kubernetes API with a StatefulSet of one pod. */
  async kubernetes(): Promise<FakeApiServer> {
    const { KubeConfig } = await import('@kubernetes/client-node')
    const api = new FakeApiServer()
    this.#api = api
    await api.up()
    api.put('statefulsets', statefulSetObject(1))
    api.put('pods', podObject('jackdaw-0', 'uid-0', { status: { podIP: '127.0.0.1' } }))
    mock.method(KubeConfig.prototype, 'loadFromCluster', function (this: InstanceType<typeof KubeConfig>) {
      this.loadFromClusterAndUser({ name: 'fake', server: api.url, skipTLSVerify: true }, { name: 'pod' })
    })
    return api
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += TURN_MS) {
      await nextTurn()
      while (process.getActiveResourcesInfo().some((name) => /^FSReq|CloseReq/.test(name))) await sleep(1)
      this.clock.advance(TURN_MS)
    }
  }

  async until(done: () => boolean | Promise<boolean>): Promise<void> {
    const endMs = this.clock.now() + MAX_WAIT_MS
    for (let result = done(); !(await result); result = done()) {
      if (this.clock.now() > endMs) throw new Error(`waited in vain for ${done}`)
      // An asynchronous check sends requests, which cost much more than a turn.
      await this.pass(result === false ? TURN_MS : 500)
    }
  }

  /** Lets time pass until the promise is settled. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    await this.until(() => isSettled)
    return promise
  }

  async [Symbol.asyncDispose](): Promise<void> {
    mock.restoreAll()
    for (const { clock } of this.#members) clock.resume()
    await this.finish(Promise.allSettled(this.#members.map((member) => member.crash())))
    clearInterval(this.#turns)
    await this.#api?.down()
    rmSync(this.folder, { recursive: true })
  }
}
