/** A text server on a free port with a fake cache. */

import type { AccessControl } from '../../../src/access/index.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { TextServer } from '../../../src/protocols/text/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { FakeCache } from '../../support/fake-cache.ts'
import { LineClient } from './line-client.ts'

export interface Running {
  readonly cache: FakeCache
  readonly server: TextServer
  readonly port: number
  readonly client: LineClient
  readonly observed: string[]
}

export async function withServer(
  use: (running: Running) => Promise<void>,
  cache: FakeCache = new FakeCache(),
  access: AccessControl = accessWith(),
): Promise<void> {
  const observed: string[] = []
  const server = new TextServer({
    access,
    cache,
    clock: new SystemClock(),
    logger: SILENT,
    observe: (command, seconds) => observed.push(seconds >= 0 ? command : `${command} ended before it began`),
    clientMemory: clientMemory(),
    maxClients: 10,
    idleTimeoutMs: 0,
  })
  const port = await server.listen('127.0.0.1', 0)
  const client = new LineClient(port)
  try {
    await use({ cache, server, port, client, observed })
  } finally {
    client.close()
    await server.close(100)
  }
}
