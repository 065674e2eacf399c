/** The clients' way to the cluster: like a Service, it leads each request to any ready member. */
import { ReplyDecoder, type Reply as RespReply } from '../../../packages/client/src/resp.ts'
import { type Logger, SILENT } from '../../../src/lib/logger.ts'
import { type Random, SeededRandom } from '../../../src/lib/random.ts'
import type { Cluster, Instance } from '../../support/cluster.ts'
import { pick } from '../../support/pick.ts'
import { encodeCommand } from '../../support/raw-resp.ts'
import { type ClientSocket, type Protocol, SimulatedFrontEnds } from '../../support/simulated-front-ends.ts'
import type { Command, Reply } from './server-model.ts'

export interface HttpResponse {
  readonly status: number
  readonly body: string
}

/** One exchange at a time. `done` gets `null` if the connection closes first. */
export class Connection {
  readonly member: string
  readonly socket: ClientSocket

  constructor(member: string, socket: ClientSocket) {
    this.member = member
    this.socket = socket
  }

  pipeline(commands: readonly Command[], done: (replies: readonly Reply[] | null) => void): void {
    const replies: Reply[] = []
    const finish = this.#send(Buffer.concat(commands.map(encodeCommand)), done)
    const decoder = new ReplyDecoder((reply) => replies.push(plain(reply)) === commands.length && finish(replies))
    this.socket.onData = (bytes) => decoder.push(bytes)
  }

  post(path: string, json: unknown, done: (response: HttpResponse | null) => void): void {
    const body = JSON.stringify(json)
    const request = `POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`
    const finish = this.#send(Buffer.from(request), done)
    let received = ''
    this.socket.onData = (bytes) => {
      received += bytes
      const [, status, length, text] = /^HTTP\/1.1 (\d+).*?content-length: (\d+).*?\r\n\r\n(.*)/s.exec(received) ?? []
      if (text?.length === Number(length)) finish({ status: Number(status), body: text })
    }
  }

  #send<T>(bytes: Buffer, done: (result: T | null) => void): (result: T) => void {
    this.socket.onClose = () => done(null)
    this.socket.write(bytes)
    return (result) => {
      this.socket.onClose = () => {}
      done(result)
    }
  }
}

function plain(reply: RespReply): Reply {
  if (Array.isArray(reply)) return reply.map(plain)
  if (reply instanceof Error) return `-${reply.message}`
  return reply === null || typeof reply === 'number' ? reply : reply.toString()
}

export class Service {
  /** What the servers have logged as errors, such as exceptions in the code of a request. */
  readonly errors: string[] = []
  readonly #cluster: Cluster
  readonly #members = new Map<Instance, { frontEnds: SimulatedFrontEnds } & Record<Protocol, Connection[]>>()

  /** Must be created before the members start. */
  constructor(cluster: Cluster) {
    this.#cluster = cluster
    const logger: Logger = {
      ...SILENT,
      error: (fields, message) => this.errors.push(`${message}: ${(fields as { err?: Error }).err?.stack}`),
    }
    cluster.watcher = {
      started: (instance) => {
        const frontEnds = new SimulatedFrontEnds(instance, cluster.clock, new SeededRandom(1), logger)
        this.#members.set(instance, { frontEnds, resp: [], http: [] })
      },
      ended: (instance) => {
        this.#members.get(instance)?.frontEnds.end()
        this.#members.delete(instance)
      },
    }
  }

  /** Lends an idle connection to `use`, until that calls `release`. */
  lend(protocol: Protocol, random: Random, use: (connection: Connection, release: () => void) => void): void {
    const cluster = this.#cluster
    const ready = [...this.#members].filter(([one]) => cluster.platform.isReady(one.name) && !cluster.isStopping(one))
    const [{ name }, { frontEnds, [protocol]: idle }] = pick(random, ready)
    let connection = idle.pop()
    if (connection?.socket.isClosed !== false) connection = new Connection(name, frontEnds.connect(protocol))
    use(connection, () => idle.push(connection))
  }
}
