/**
 * Prefix share: each invalidated prefix takes a place in a table of the whole cluster for at least
 * `MIN_RULE_MS`. A full table refuses the prefixes of all users, so a user who may write only some
 * keys gets a share of it. Each member grants an equal part of this share.
 */
import type { AccessControl, User } from '../../access/index.ts'
import type { Cache } from '../../cache/cache.ts'
import { CacheError } from '../../model/errors.ts'

/** Prefixes of two periods can be in the table, so this is below half of `MAX_PREFIX_RULES`. */
const PREFIXES_PER_USER = 1000

/** Throws `TRY_AGAIN` if the user has used up its share. */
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
