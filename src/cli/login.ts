/** Recognizes a missing or failed login, and says how to log in. */
import { AccessDeniedError, type JackdawClient, ServerError } from '../../packages/client/src/index.ts'

const ADVICE = [
  'Log in with JACKDAW_PASSWORD or --password-file. If the server has users, add --user NAME.',
  'In a pod: echo "$PASSWORD" | kubectl exec -i POD -- jackdaw COMMAND --user NAME --password-file -',
]

/** Returns the lines that say how to log in, or none if the error has another cause. */
export function loginAdvice(error: unknown): readonly string[] {
  return error instanceof AccessDeniedError && ['NOAUTH', 'WRONGPASS'].includes(error.replyCode) ? ADVICE : []
}

/**
 * Rejects if the server does not let the client in. A command that begins with large requests calls
 * this first, because a server refuses those for their size if the client has not logged in.
 */
export async function checkLogin(client: JackdawClient): Promise<void> {
  try {
    await client.ping()
  } catch (error) {
    // A user does not need the permission for PING, and a busy server may recover.
    const isHarmless = error instanceof AccessDeniedError ? error.replyCode === 'NOPERM' : error instanceof ServerError
    if (!isHarmless) throw error
  }
}
