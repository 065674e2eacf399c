/**
 * The HTTP headers for leases. A lease lets one client compute a missing value while others wait
 * for it (see `requests/lease-reads.ts`).
 */
import { MAX_LEASE_MS, MAX_REFRESH_MS } from '../../../cache/stampede-leases.ts'
import { CacheError } from '../../../model/errors.ts'
import { parseVersion, type Version } from '../../../model/version.ts'
import type { LeaseRequest } from '../../../requests/lease-reads.ts'
import type { Parameter } from './parameter.ts'
import { parseDurationMs } from './ttl.ts'

const LEASE_PATTERN = '^([\\w.]+)(?:; *wait=([\\w.]+))?(?:; *refresh=([\\w.]+))?$'
const LEASE_FORMAT = new RegExp(LEASE_PATTERN)

export const LEASE: Parameter<Pick<LeaseRequest, 'leaseMs' | 'waitMs' | 'refreshMs'>> = {
  name: 'Cache-Lease',
  in: 'header',
  description:
    '`10s; wait=5s; refresh=30s`: the client offers to compute a missing value within 10 s. One client gets the `Cache-Lease-Token` header, even with status 404. The others wait for the value for up to `wait`. With `refresh`, one client also gets a token if the value expires within this time. Both are optional, and 0 by default. Needs the `getlease` permission.',
  schema: { type: 'string', pattern: LEASE_PATTERN },
  error: 'REQUEST_INVALID',
  parse: (text) => {
    const [, lease, wait = '0', refresh = '0'] = LEASE_FORMAT.exec(text) ?? []
    if (lease === undefined)
      throw new CacheError('REQUEST_INVALID', 'Cache-Lease must have the form 10s[; wait=5s][; refresh=30s]')
    return {
      leaseMs: milliseconds(lease, 'the lease', 1, MAX_LEASE_MS),
      waitMs: milliseconds(wait, 'wait', 0, MAX_LEASE_MS),
      refreshMs: milliseconds(refresh, 'refresh', 0, MAX_REFRESH_MS),
    }
  },
}

export const LEASE_TOKEN: Parameter<Version> = {
  name: 'Cache-Lease-Token',
  in: 'header',
  description:
    'Execute only if this lease is still valid, and end it. `DELETE` ends only the lease, and keeps the value.',
  schema: { type: 'string' },
  error: 'REQUEST_INVALID',
  parse: (text) => {
    const token = parseVersion(text)
    if (token === null)
      throw new CacheError('REQUEST_INVALID', 'Cache-Lease-Token must come from a GET with Cache-Lease')
    return token
  },
}

function milliseconds(text: string, name: string, least: number, most: number): number {
  const ms = parseDurationMs(text)
  if (ms !== null && ms >= least && ms <= most) return ms
  throw new CacheError('REQUEST_INVALID', `Cache-Lease: ${name} must be a duration from ${least} to ${most} ms`)
}
