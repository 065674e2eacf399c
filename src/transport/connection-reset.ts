/**
 * Connection reset: ends a connection so that nothing more arrives at its other end.
 *
 * After a normal close, the kernel goes on sending for minutes. A write that was repeated around a
 * broken link would arrive again when the link works, and replace later values. A reset discards
 * the unsent bytes (RFC 9293, section 3.10.5).
 */
import type { Http2Session } from 'node:http2'
import type { Socket } from 'node:net'

/**
 * Ends the session's connection with a TCP reset. Does nothing if it is closing already, because
 * the reset would fail and leave it open.
 */
export function reset(session: Http2Session): void {
  if (session.destroyed || !session.socket?.writable) return
  // A TLS socket cannot be reset, and only its private `_parent` leads to the TCP socket.
  const tcp = (session.socket as { readonly _parent?: Socket | null })._parent ?? session.socket
  if (tcp.writable) tcp.resetAndDestroy()
}

/**
 * Makes the session end with a TCP reset. `destroy` is wrapped because grpc-js has no option for
 * this, and a session emits no event before its socket is closed.
 */
export function resetAtEnd(session: Http2Session): void {
  const destroy = session.destroy.bind(session)
  session.destroy = (error, code) => {
    reset(session)
    destroy(error, code)
  }
}
