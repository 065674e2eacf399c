/** Client memory for tests of servers. Default: 64 MiB for each connection and in total. */

import { ClientMemory, type ClientMemoryLimits } from '../../src/connections/client-memory.ts'
import type { InputFlow } from '../../src/connections/read-permit.ts'
import { type Clock, SystemClock } from '../../src/lib/clock.ts'
import { SILENT } from '../../src/lib/logger.ts'

const MIB = 1024 * 1024

export function clientMemory(limits: Partial<ClientMemoryLimits> = {}, clock: Clock = new SystemClock()): ClientMemory {
  const { connectionBytes = 64 * MIB, totalBytes = 64 * MIB } = limits
  return new ClientMemory({ ...limits, connectionBytes, totalBytes }, clock, SILENT)
}

/** For an account that has no socket. */
export const NO_FLOW: InputFlow = { socket: { bytesRead: 0, remotePort: 0 }, isExecuting: false, holdInput: () => {} }

/** A clock for servers with real sockets: the event loop runs by itself, and time by `stepped`. */
export function withTimersOf(stepped: Clock): Clock {
  return Object.assign(new SystemClock(), { after: stepped.after.bind(stepped), now: () => stepped.now() })
}
