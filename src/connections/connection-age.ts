/**
 * Connection age: how long an HTTP client keeps a connection before it is asked to open a new one.
 *
 * A Service balances connections, not requests. If busy connections never ended, a new pod would
 * get no share of them. The age is random, so that the connections of a pool do not end together.
 * gRPC connections have no age, because several libraries fail their calls at a GOAWAY.
 */
import type { Random } from '../lib/random.ts'

/** Lower ages spread the load sooner, but cost more handshakes and logins. */
const LEAST_AGE_MS = 30_000
const MOST_AGE_MS = 60_000

/** Returns the age at which a new connection should end. */
export function randomAgeMs(random: Random): number {
  return LEAST_AGE_MS + random.next() * (MOST_AGE_MS - LEAST_AGE_MS)
}
