/** A gRPC server on a free port with a fake cache. */

import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { GrpcServer, type GrpcServerOptions, type GrpcStats } from '../../../src/protocols/grpc/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { GrpcClient } from './grpc-client.ts'

export const CACHE = 'jackdaw.cache.v1.Cache'

export interface Running {
  readonly cache: FakeCache
  readonly server: GrpcServer
  readonly port: number
  readonly client: GrpcClient
  /** The calls of `observe`. */
  readonly observed: string[]
  readonly connect: (service: string, file: string, options?: object) => GrpcClient
}

export async function withServer(
  options: Partial<GrpcServerOptions>,
  use: (running: Running) => Promise<void>,
): Promise<void> {
  const cache = new FakeCache({ maxKeyBytes: 64, maxValueBytes: 1024 * 1024 })
  const observed: string[] = []
  const observe = (method: string, seconds: number): void => {
    observed.push(seconds >= 0 ? method : `${method} ended before it began`)
  }
  const defaults = {
    access: accessWith(),
    cache,
    clock: new SystemClock(),
    logger: SILENT,
    observe,
    ready: () => true,
    maxClients: 10,
    clientMemory: clientMemory(),
    idleTimeoutMs: 0,
  }
  const server = new GrpcServer({ ...defaults, ...options })
  const port = await server.listen('127.0.0.1', 0)
  const clients: GrpcClient[] = []
  const connect = (service: string, file: string, clientOptions: object = {}): GrpcClient => {
    const client = new GrpcClient(port, service, file, clientOptions)
    clients.push(client)
    return client
  }
  try {
    await use({ cache, server, port, client: connect(CACHE, 'cache.proto'), observed, connect })
  } finally {
    for (const client of clients) client.close()
    await server.close(100)
  }
}

/** Number of failed calls by status. */
export function failuresOf({ errorsTotal }: GrpcStats): Record<string, number> {
  return Object.fromEntries(Object.entries(errorsTotal).filter(([, count]) => count > 0))
}
