/**
 * Conditional write: a write that depends on `If-Match` and `If-None-Match`.
 *
 * The headers may list many versions, but an operation can check only one. So the current version
 * is read and compared here, and the write requires exactly this version. If another client has
 * written in between, both steps are repeated.
 */
import { Condition, ExpiryMode, Flag, Op, Operation, type Outcome } from '../../../cache/operation.ts'
import { CacheError, type Done } from '../../../model/errors.ts'
import { keyNotFound, type UserCache } from '../../requests/user-cache.ts'
import { formatEntityTag, meetsIfMatch, meetsIfNoneMatch, type Preconditions } from './entity-tag.ts'

/**
 * After this many attempts, the client receives `try_again`, because other clients write the key
 * too often.
 */
const MAX_ATTEMPTS = 10

/** `tag` is the entity tag of the new value, or `null` if there is none. */
export type WriteDone = Done<string | null>

/**
 * `operation` is a SET, DELETE or EXPIRE without a condition, or has `Condition.IfLease`. Its
 * buffers must stay unchanged until `done` is called.
 */
export function writeIf(cache: UserCache, operation: Operation, preconditions: Preconditions, done: WriteDone): void {
  const isUnconditional = preconditions.ifMatch === null && preconditions.ifNoneMatch === null
  if (operation.condition === Condition.IfLease) {
    if (isUnconditional)
      write(cache, operation, done, () => done(new CacheError('PRECONDITION_FAILED', 'the lease has ended'), null))
    else
      done(
        new CacheError('REQUEST_INVALID', 'Cache-Lease-Token cannot be combined with If-Match or If-None-Match'),
        null,
      )
  } else if (isUnconditional) write(cache, operation, done, () => done(null, null))
  else attempt(cache, operation, preconditions, MAX_ATTEMPTS, done)
}

function attempt(
  cache: UserCache,
  operation: Operation,
  preconditions: Preconditions,
  attempts: number,
  done: WriteDone,
): void {
  const get = new Operation().setKey(operation.key, operation.keyStart, operation.keyEnd)
  get.flags = Flag.NoValue | Flag.NoTouch
  get.code = Op.Get
  cache.execute(get, (error, found) => {
    if (error !== null) {
      done(error, null)
      return
    }
    const current = found.existed ? formatEntityTag(found) : null
    if (!meetsIfMatch(preconditions, current) || !meetsIfNoneMatch(preconditions, current)) {
      done(
        new CacheError(
          'PRECONDITION_FAILED',
          current === null ? 'no value is stored under the key' : `the value has the version ${current}`,
        ),
        null,
      )
      return
    }
    if (current === null && operation.code === Op.Delete) {
      done(null, null)
      return
    }
    if (current === null && operation.code === Op.Expire) {
      done(keyNotFound(), null)
      return
    }
    operation.condition = current === null ? Condition.IfAbsent : Condition.IfVersion
    operation.setVersion(found.ms, found.counter, found.writer)
    write(cache, operation, done, () => {
      if (attempts > 1) attempt(cache, operation, preconditions, attempts - 1, done)
      else done(new CacheError('TRY_AGAIN', 'other clients write the key too often to check its version'), null)
    })
  })
}

function write(cache: UserCache, operation: Operation, done: WriteDone, unwritten: () => void): void {
  cache.execute(operation, (error, outcome) => {
    if (error !== null) done(error, null)
    else if (operation.code === Op.Expire && !outcome.existed) done(keyNotFound(), null)
    else if (outcome.written || keepsExpiry(operation, outcome))
      done(null, operation.code === Op.Delete ? null : formatEntityTag(outcome))
    else unwritten()
  })
}

/** The entry had no expiry, and is to have none. */
function keepsExpiry({ code, expiry, condition, ms, counter, writer }: Operation, outcome: Outcome): boolean {
  if (code !== Op.Expire || expiry !== ExpiryMode.None) return false
  return (
    condition === Condition.Always || (outcome.ms === ms && outcome.counter === counter && outcome.writer === writer)
  )
}
