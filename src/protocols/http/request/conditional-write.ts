/**
 * Conditional write: a write that depends on `If-Match` and `If-None-Match`.
 *
 * The headers may list many versions, but an operation can check only one. So the write is an
 * optimistic read-modify-write: this module reads the current version, compares it with the
 * headers, and writes only if the key still has that version. If another client has written in
 * between, it tries again.
 */

import { Condition, ExpiryMode, Flag, Op, Operation, type Outcome } from '../../../cache/operation.ts'
import { run } from '../../../cache/promises.ts'
import { CacheError } from '../../../model/errors.ts'
import { KEY_NOT_FOUND, type UserCache } from '../../../requests/user-cache.ts'
import { formatEntityTag, meetsIfMatch, meetsIfNoneMatch, type Preconditions } from './entity-tag.ts'

/**
 * A conditional write is attempted at most this many times. If another client changes the key
 * during each attempt, the request fails with `try_again`.
 */
const MAX_ATTEMPTS = 10

/**
 * Executes a SET, DELETE or EXPIRE if the preconditions hold, and otherwise throws
 * `PRECONDITION_FAILED`. `operation` may have no condition of its own except `Condition.IfLease`,
 * and its buffers must stay unchanged until the promise is settled. Returns the entity tag of the
 * new value, or `null` if there is none.
 */
export async function writeIf(
  cache: UserCache,
  operation: Operation,
  preconditions: Preconditions,
): Promise<string | null> {
  const isUnconditional = preconditions.ifMatch === null && preconditions.ifNoneMatch === null
  const needsLease = operation.condition === Condition.IfLease
  if (isUnconditional) {
    const outcome = await write(cache, operation)
    if (outcome === null && needsLease) throw new CacheError('PRECONDITION_FAILED', 'the lease has ended')
    return outcome === null ? null : newTag(operation, outcome)
  }
  if (needsLease)
    throw new CacheError('REQUEST_INVALID', 'Cache-Lease-Token cannot be combined with If-Match or If-None-Match')
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const found = await readVersion(cache, operation)
    const current = found.existed ? formatEntityTag(found) : null
    if (!meetsIfMatch(preconditions, current) || !meetsIfNoneMatch(preconditions, current)) {
      const reason = current === null ? 'no value is stored under the key' : `the value has the version ${current}`
      throw new CacheError('PRECONDITION_FAILED', reason)
    }
    if (current === null && operation.code === Op.Delete) return null
    if (current === null && operation.code === Op.Expire) throw KEY_NOT_FOUND
    operation.condition = current === null ? Condition.IfAbsent : Condition.IfVersion
    operation.setVersion(found.ms, found.counter, found.writer)
    const outcome = await write(cache, operation)
    if (outcome !== null) return newTag(operation, outcome)
  }
  throw new CacheError('TRY_AGAIN', 'the key changes too often to check its version')
}

function readVersion(cache: UserCache, operation: Operation): Promise<Outcome> {
  const get = new Operation().setKey(operation.key, operation.keyStart, operation.keyEnd)
  get.flags = Flag.NoValue | Flag.NoTouch
  get.code = Op.Get
  return run(cache, get)
}

/** Executes the operation and returns its outcome, or `null` if the operation wrote nothing. */
async function write(cache: UserCache, operation: Operation): Promise<Outcome | null> {
  const outcome = await run(cache, operation)
  if (operation.code === Op.Expire && !outcome.existed) throw KEY_NOT_FOUND
  return outcome.written || hadNoExpiryToRemove(operation, outcome) ? outcome : null
}

function newTag({ code }: Operation, outcome: Outcome): string | null {
  return code === Op.Delete ? null : formatEntityTag(outcome)
}

/**
 * Whether the operation asked to remove the TTL of an entry that has no TTL. Such an operation
 * writes nothing, but counts as a success.
 */
function hadNoExpiryToRemove({ code, expiry, condition, ms, counter, writer }: Operation, outcome: Outcome): boolean {
  if (code !== Op.Expire || expiry !== ExpiryMode.None) return false
  return (
    condition === Condition.Always || (outcome.ms === ms && outcome.counter === counter && outcome.writer === writer)
  )
}
