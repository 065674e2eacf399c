/**
 * Prefix share: a quota for prefix invalidations. Each invalidated prefix occupies a row in a
 * cluster-wide table for at least `MIN_RULE_MS`. Once that table is full, no user can invalidate
 * further prefixes. So a user who may write only some keys gets a quota, which is divided equally
 * among the members.
 */
import type { AccessControl, User } from '../access/index.ts'
import type { Cache } from '../cache/cache.ts'
import { CacheError } from '../model/errors.ts'

/**
 * How many prefixes one user may invalidate per quota period, in the whole cluster. The table of
 * invalidated prefixes can hold the prefixes of two periods at once. So this number is below half
 * of the table's capacity, `MAX_PREFIX_RULES`, and one user cannot fill the table.
 */
const PREFIXES_PER_USER = 1000

/** Counts a prefix against the user's quota. Throws `TRY_AGAIN` if the quota is used up. */
export function takePrefixShare(
  access: AccessControl,
  user: User,
  cache: Cache,
  database: number,
  prefix: Buffer,
): void {
  if (user.writesAllKeys) return
  const members = cache.topology.snapshot().members.length
  const limit = Math.ceil(PREFIXES_PER_USER / Math.max(1, members))
  if (!access.prefixShares.take(user.name, limit, `${database} ${prefix.toString('latin1')}`))
    throw new CacheError('TRY_AGAIN', 'this user has invalidated too many different prefixes in the last seconds')
}
