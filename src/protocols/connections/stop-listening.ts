import type { Server } from 'node:net'
import { setImmediate } from 'node:timers/promises'

/**
 * Closes a listener and resolves when its last connection has ended. The kernel would reset
 * connections that wait to be accepted, and requests in them would be lost. So they are accepted
 * first, in one more turn of the event loop.
 */
export async function stopListening(server: Server): Promise<void> {
  await setImmediate()
  await setImmediate()
  await new Promise((resolve) => server.close(resolve))
}
