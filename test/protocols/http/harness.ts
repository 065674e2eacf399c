/** An HTTP server for tests, with high limits by default. */

import type { CommandContext } from '../../../src/commands/command-context.ts'
import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { commandRoutes } from '../../../src/protocols/http/commands/command-routes.ts'
import { HttpServer, type HttpServerOptions } from '../../../src/protocols/http/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'
import { localCache } from '../../support/local-cache.ts'
import { respClient } from '../../support/resp-server.ts'

/** Without `commands`, Redis commands use a small cache of their own. */
export function httpServer(
  options: Pick<HttpServerOptions, 'cache'> & Partial<HttpServerOptions> & { commands?: CommandContext },
): HttpServer {
  const commands = options.commands ?? respClient({ cache: localCache({ maxMemoryBytes: 2 ** 20 }).cache }).commands
  return new HttpServer({
    access: accessWith(),
    commandRoutes: commandRoutes(commands),
    clock: new SystemClock(),
    logger: SILENT,
    observe: () => {},
    ready: () => ({ ok: true, reason: '' }),
    overview: (_afterStep, done) => done({}),
    top: (done) => done({}),
    version: '1.2.3',
    adminPort: 9123,
    maxBodyBytes: 16 * 1024,
    clientMemory: clientMemory(),
    maxClients: 1000,
    idleTimeoutMs: 100_000,
    outputBufferLimitBytes: 32 * 1024 * 1024,
    ...options,
  })
}
