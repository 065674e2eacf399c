import { Server } from 'node:net'

/**
 * Closes a listener and calls `done` when its last connection has ended. The kernel would reset
 * connections that wait to be accepted, and requests in them would be lost. So they are accepted
 * first, in one more turn of the event loop.
 */
export function stopListening(server: Server, done: () => void): void {
  // The `close` method of an HTTP server would also close idle connections.
  setImmediate(() => setImmediate(() => Server.prototype.close.call(server, () => done())))
}
