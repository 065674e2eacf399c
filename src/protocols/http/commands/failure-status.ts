/**
 * Failure status: the HTTP status of a failed command or transaction.
 *
 * A fault of the server has a 5xx status, so that alerts and proxies see it. Some proxies repeat
 * any request after a 503, so a command that may have been executed gets 504.
 */
import { causeOf } from '../../../commands/reply-error.ts'
import { ERRORS } from '../../../model/errors.ts'

/**
 * The error replies that indicate a fault of the server. Each row has the prefix of such a reply
 * and the HTTP status for it.
 */
const SERVER_FAULTS: readonly (readonly [start: string, status: number])[] = [
  ['ERR internal error', ERRORS.INTERNAL.http],
  ...Object.values(ERRORS)
    .filter(({ http, resp }) => http >= 500 && resp !== 'ERR')
    .map(({ http, resp, touched }) => [`${resp} `, touched === 'no' ? http : 504] as const),
]

/**
 * Returns the HTTP status for the RESP error at the start of `reply`. The error must not come from
 * a script, because a script can return any error text.
 */
export function failureStatusOf(reply: Buffer): number {
  const cause = causeOf(reply.toString('latin1', 1, reply.indexOf('\r\n')))
  return SERVER_FAULTS.find(([start]) => cause.startsWith(start))?.[1] ?? 400
}
