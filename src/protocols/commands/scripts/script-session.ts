/**
 * The session for scripts that other members have sent. It has no connection, and the commands that
 * need one are not allowed in scripts.
 */
import type { Cache } from '../../../cache/cache.ts'
import { type RespServerState, Session, type SessionControl } from '../session/session.ts'

const nothing = (): void => {}

/** The control of a session that has no RESP connection. */
export const NO_CONNECTION: SessionControl = {
  room: null,
  multi: nothing,
  exec: nothing,
  discard: nothing,
  end: nothing,
  destroy: nothing,
  // Rethrow, so that the script gets an error reply.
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

/** `user` is the name of the user who runs the script. */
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
