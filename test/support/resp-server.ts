/**
 * A RESP server for tests on a free port, with a real cache of one member and high limits by
 * default.
 */

import { SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SystemRandom } from '../../src/lib/random.ts'
import { RespServer, type RespServerOptions } from '../../src/protocols/resp/index.ts'
import { accessWith } from './access.ts'
import { clientMemory } from './client-memory.ts'

export function respClient(options: Pick<RespServerOptions, 'cache'> & Partial<RespServerOptions>): RespServer {
  return new RespServer({
    access: accessWith(),
    clock: new SystemClock(),
    logger: SILENT,
    version: '1.2.3',
    clientMemory: clientMemory(),
    maxClients: 1000,
    idleTimeoutMs: 0,
    maxRequestBytes: 16 * 1024 * 1024,
    debugCommands: false,
    observe: () => {},
    info: () => [],
    random: new SystemRandom(),
    settings: { names: () => [], get: () => '', refusal: () => 'there is no such setting', set: () => {} },
    ...options,
  })
}
