import type { Server } from 'node:net'
import { setImmediate } from 'node:timers/promises'

/**
 * Closes a listener, and resolves when its last connection has ended. The listener first gets one
 * more turn of the event loop to accept pending connections. Otherwise the kernel would reset these
 * connections, and their requests would be lost.
 */
export async function stopListening(server: Server): Promise<void> {
  await setImmediate()
  await setImmediate()
  await new Promise((resolve) => server.close(resolve))
}
