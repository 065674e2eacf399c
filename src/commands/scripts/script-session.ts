/**
 * The session for scripts that other members have sent. It has no connection, and the commands that
 * need one are not allowed in scripts.
 */
import type { Cache } from '../../cache/cache.ts'
import { type RespServerState, Session, type SessionControl } from '../session/session.ts'

const nothing = (): void => {}

/**
 * The `SessionControl` for sessions that have no RESP connection, such as those of forwarded
 * scripts.
 */
export const NO_CONNECTION: SessionControl = {
  multi: nothing,
  exec: nothing,
  discard: nothing,
  end: nothing,
  destroy: nothing,
  // There is no connection to close after an internal error. Rethrow the error, so that the script
  // gets an error reply.
  fail: (error) => {
    throw error
  },
  send: nothing,
  mayRead: () => false,
  message: nothing,
  patternMessage: nothing,
  inTransaction: false,
  ended: false,
  queued: 0,
  blocked: false,
  unblock: () => false,
  outputBytes: 0,
  inputBytes: 0,
}

/**
 * Creates a session without a connection, in which a forwarded script runs with the permissions of
 * the user named `user`.
 */
export function scriptSession(server: RespServerState, cache: Cache, user: string): Session {
  const session = new Session({
    id: 0,
    address: '',
    localAddress: '',
    local: true,
    server,
    control: NO_CONNECTION,
    cache,
  })
  session.user = server.access.user(user)
  return session
}
