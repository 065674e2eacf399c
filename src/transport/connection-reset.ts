/**
 * Connection reset: ends a connection so that nothing more arrives at its other end.
 *
 * After a normal close, the kernel goes on sending for minutes. A write that was repeated around a
 * broken link would arrive again when the link works, and replace later values. A reset discards
 * the unsent bytes (RFC 9293, section 3.10.5).
 */
import type { Http2Session } from 'node:http2'
import type { Socket } from 'node:net'

/** Does nothing if the connection is closing already. A reset would fail and leave it open. */
export function reset(session: Http2Session): void {
  if (session.destroyed || !session.socket?.writable) return
  // A TLS socket cannot be reset, and has no public way to its TCP socket.
  const tcp = (session.socket as { readonly _parent?: Socket | null })._parent ?? session.socket
  if (tcp.writable) tcp.resetAndDestroy()
}

/** grpc-js has no option for this, and no event of a session comes before its socket is closed. */
export function resetAtEnd(session: Http2Session): void {
  const destroy = session.destroy.bind(session)
  session.destroy = (error, code) => {
    reset(session)
    destroy(error, code)
  }
}
