import type { Server } from 'node:net'
import { setImmediate } from 'node:timers/promises'

/**
 * Closes a listener and resolves when its last connection has ended. The kernel would reset
 * connections that wait to be accepted, and requests in them would be lost. So the listener gets
 * one more turn of the event loop to accept them.
 */
export async function stopListening(server: Server): Promise<void> {
  await setImmediate()
  await setImmediate()
  await new Promise((resolve) => server.close(resolve))
}
