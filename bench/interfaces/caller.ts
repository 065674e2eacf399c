/** One caller, with a connection to each interface of a member. Its methods reject at errors. */
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import { connect, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { Redis } from 'ioredis'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { GrpcClient } from '../../test/protocols/grpc/grpc-client.ts'
import { call } from '../../test/support/http-client.ts'
import { runProgram } from '../children.ts'
import { bundledMain } from '../image.ts'
import { HOST } from '../machine.ts'

export type Ports = Readonly<Record<'resp' | 'http' | 'grpc' | 'text', number>>

const PROGRAM_LIMIT_MS = 60_000
const LF = 0x0a

export class Caller implements Disposable {
  readonly redis: Redis
  readonly client: JackdawClient
  readonly #ports: Ports
  readonly #agent = new Agent({ keepAlive: true })
  readonly #grpc: GrpcClient
  readonly #text: Socket

  constructor(ports: Ports) {
    this.#ports = ports
    this.redis = new Redis(ports.resp, HOST)
    this.client = new JackdawClient({ addresses: [`${HOST}:${ports.resp}`] })
    this.#grpc = new GrpcClient(ports.grpc, 'jackdaw.cache.v1.Cache', 'cache.proto')
    this.#text = connect({ port: ports.text, host: HOST, noDelay: true })
  }

  async pipeline(commands: string[][]): Promise<void> {
    for (const [error] of (await this.redis.pipeline(commands).exec()) ?? []) if (error !== null) throw error
  }

  /** `request` is a method and a path. A body that is not text is sent as JSON. */
  async http(request: string, content: string | object = '', headers: Record<string, string> = {}): Promise<void> {
    const [method, path] = request.split(' ') as [string, string]
    const body = typeof content === 'string' ? content : JSON.stringify(content)
    const response = await call(this.#ports.http, path, { method, body, headers, agent: this.#agent })
    if (response.status >= 300 || response.body.includes('{"error":')) throw new Error(response.text.slice(0, 200))
  }

  async grpc<T>(method: string, request: object): Promise<T> {
    const response = await this.#grpc.call<object>(method, request)
    if ('details' in response) throw new Error(String(response.details))
    return response as T
  }

  async grpcStream(method: string, request: object): Promise<void> {
    const { failure } = await this.#grpc.collect(method, request)
    if (failure !== null) throw new Error(failure.details)
  }

  /** Sends lines of the text protocol, and waits for `count` lines. */
  text(lines: readonly string[], count: number = lines.length): Promise<void> {
    const socket = this.#text
    let left = count
    socket.write(`${lines.join('\n')}\n`)
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new Error('the connection was closed'))
      const read = (bytes: Buffer): void => {
        if (bytes.includes('ERROR')) reject(new Error(bytes.toString('utf8', 0, 200)))
        for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1)) left--
        if (left > 0) return
        socket.off('data', read).off('close', fail)
        resolve()
      }
      socket.on('data', read).on('close', fail)
    })
  }

  /** Reads the changes of all keys, until the result is disposed. */
  async httpWatch(): Promise<Disposable> {
    const [response] = await once(get(`http://${HOST}:${this.#ports.http}/watch`), 'response')
    await once(response, 'data')
    return { [Symbol.dispose]: () => response.destroy() }
  }

  async grpcWatch(): Promise<Disposable> {
    const stream = this.#grpc.stream('Watch', {})
    await once(stream, 'data')
    // A cancelled stream ends with an error.
    return { [Symbol.dispose]: () => stream.on('error', () => {}).cancel() }
  }

  /** Runs the bundled command line. */
  async jackdaw(...words: string[]): Promise<void> {
    const program = join(dirname(await bundledMain()), 'jackdaw-cli.js')
    await runProgram(process.execPath, [program, '-a', `${HOST}:${this.#ports.resp}`, ...words], PROGRAM_LIMIT_MS)
  }

  [Symbol.dispose](): void {
    this.redis.disconnect()
    this.client.destroy()
    this.#agent.destroy()
    this.#grpc.close()
    this.#text.destroy()
  }
}
