/** An HTTP server for tests, with high limits by default. */

import { SystemClock } from '../../../src/lib/clock.ts'
import { SILENT } from '../../../src/lib/logger.ts'
import { HttpServer, type HttpServerOptions } from '../../../src/protocols/http/index.ts'
import { accessWith } from '../../support/access.ts'
import { clientMemory } from '../../support/client-memory.ts'

export function httpServer(options: Pick<HttpServerOptions, 'cache'> & Partial<HttpServerOptions>): HttpServer {
  return new HttpServer({
    access: accessWith(),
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
