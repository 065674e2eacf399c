/**
 * Connection reset: ends a connection so that nothing more arrives at its other end.
 *
 * After a normal close, the kernel goes on sending for minutes. Suppose that a write is stuck on a
 * broken link, and is retried over another path. When the link recovers, the first copy would
 * arrive too, and overwrite newer values. A reset discards the unsent bytes (RFC 9293, section
 * 3.10.5).
 */
import type { Http2Session } from 'node:http2'
import type { Socket } from 'node:net'

/**
 * Ends the HTTP/2 session's connection with a TCP reset. Does nothing if the connection is already
 * closing, because a reset would then fail and leave the socket open.
 */
export function reset(session: Http2Session): void {
  if (session.destroyed || !session.socket?.writable) return
  // A TLS socket has no way to send a TCP reset. So the underlying TCP socket is used, which is
  // reachable only through the private property `_parent`.
  const tcp = (session.socket as { readonly _parent?: Socket | null })._parent ?? session.socket
  if (tcp.writable) tcp.resetAndDestroy()
}

/**
 * Makes the HTTP/2 session send a TCP reset whenever it is destroyed. This wraps `destroy`, because
 * grpc-js has no option for it, and a session emits no event before it closes its socket.
 */
export function resetAtEnd(session: Http2Session): void {
  const destroy = session.destroy.bind(session)
  session.destroy = (error, code) => {
    reset(session)
    destroy(error, code)
  }
}
