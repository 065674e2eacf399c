/** The four protocol servers over one cache, and a request on each of them as text. */
import { request } from 'node:http'
import type { AccessControl } from '../../src/access/index.ts'
import type { Cache } from '../../src/cache/cache.ts'
import type { ClientMemory } from '../../src/connections/client-memory.ts'
import { type Clock, SystemClock } from '../../src/lib/clock.ts'
import { type Logger, SILENT } from '../../src/lib/logger.ts'
import { RequestLog } from '../../src/observability/request-log.ts'
import { GrpcServer } from '../../src/protocols/grpc/index.ts'
import { TextServer } from '../../src/protocols/text/index.ts'
import { clientMemory } from '../support/client-memory.ts'
import { GrpcClient } from './grpc/grpc-client.ts'
import { CACHE } from './grpc/running.ts'
import { httpServer } from './http/harness.ts'
import { startServer } from './resp/harness.ts'
import { LineClient } from './text/line-client.ts'

/** Lines of inline commands, a method with a path, or a gRPC method. */
export type Request =
  | readonly [protocol: 'resp' | 'text', lines: string]
  | readonly [protocol: 'http', line: string, body?: string, headers?: Readonly<Record<string, string>>]
  | readonly [protocol: 'grpc', method: string, message: object]

export interface AllServers {
  readonly requests: RequestLog
  readonly ports: Readonly<Record<Request[0], number>>
  /**
   * Sends a request on a new connection, as `user` with the password `pw`. Returns all that the
   * client has received when the request or the connection has ended.
   */
  ask(request: Request, user: string): Promise<string>
  close(): Promise<void>
}

export async function startAllServers(
  cache: Cache,
  access: AccessControl,
  logger: Logger = SILENT,
  memory: ClientMemory = clientMemory(),
  clock: Clock = new SystemClock(),
): Promise<AllServers> {
  const requests = new RequestLog(clock)
  const shared = { cache, access, logger, clock, requests, observe: () => {}, maxClients: 100, idleTimeoutMs: 0 }
  const resp = await startServer({ ...shared, clientMemory: memory })
  const http = httpServer({
    cache,
    access,
    logger,
    clock,
    requests,
    clientMemory: memory,
    maxBodyBytes: 2 ** 20,
    commands: resp.resp.commands,
  })
  const text = new TextServer({ ...shared, clientMemory: memory })
  const grpc = new GrpcServer({ ...shared, clientMemory: memory, ready: () => true })
  const ports = {
    resp: resp.port,
    http: await http.listen('127.0.0.1', 0),
    text: await text.listen('127.0.0.1', 0),
    grpc: await grpc.listen('127.0.0.1', 0),
  }
  const grpcClient = new GrpcClient(ports.grpc, CACHE, 'cache.proto')
  return {
    requests,
    ports,
    ask: (sent, user) => {
      const authorization = `Basic ${btoa(`${user}:pw`)}`
      if (sent[0] === 'http') return askHttp(ports.http, sent[1], sent[2], { ...sent[3], authorization })
      if (sent[0] !== 'grpc') return askLines(ports[sent[0]], `AUTH ${user} pw\n${sent[1]}\n`, sent[0])
      grpcClient.metadata.set('authorization', authorization)
      const response = sent[1] === 'Search' ? grpcClient.collect(sent[1], sent[2]) : grpcClient.call(sent[1], sent[2])
      return response.then((result) =>
        JSON.stringify(result, (_, value) => (value?.type === 'Buffer' ? String(Buffer.from(value.data)) : value)),
      )
    },
    close: async () => {
      grpcClient.close()
      await Promise.all([resp.close(), http.close(50), text.close(50), grpc.close(50)])
    },
  }
}

async function askLines(port: number, lines: string, protocol: 'resp' | 'text'): Promise<string> {
  const client = new LineClient(port).send(`${lines}${protocol === 'resp' ? 'QUIT' : 'EXIT'}\n`)
  const received = await client.rest()
  client.close()
  return received
}

function askHttp(
  port: number,
  line: string,
  body: string | undefined,
  headers: Record<string, string>,
): Promise<string> {
  const [method, path] = line.split(' ')
  return new Promise((resolve) => {
    const sent = request({ host: '127.0.0.1', port, method, path, headers, agent: false }, (response) => {
      let text = `${response.statusCode} `
      response.on('data', (chunk) => (text += chunk))
      response.on('error', () => {})
      response.on('close', () => resolve(text))
    })
    sent.on('error', () => resolve('closed')).end(body)
  })
}
