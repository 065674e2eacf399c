/**
 * Checks an operation before it is executed or sent to its primary: limits for keys, values and
 * expiry, and whether the cluster accepts it at present.
 */

import { MAX_COLLECTION_BYTES } from '../../collections/index.ts'
import { isCollection } from '../../model/entry.ts'
import { CacheError } from '../../model/errors.ts'
import { MAX_RULE_PREFIX_BYTES } from '../../model/invalidation-rule.ts'
import { PREFIX_BYTES } from '../../model/stored-key.ts'
import { refusalOfTags } from '../../model/tags.ts'
import type { Context } from '../context.ts'
import { ExpiryMode, type KeyGroup, MAX_EXPIRY_MS, Op, type Operation, operationRow } from '../operation.ts'

/** The longest prefix that clients can invalidate. */
const MAX_PREFIX_BYTES = MAX_RULE_PREFIX_BYTES - PREFIX_BYTES

export class OperationCheck {
  readonly #context: Context

  constructor(context: Context) {
    this.#context = context
  }

  /** Returns why the operation is refused, or `null`. */
  refusalOf(operation: Operation): CacheError | null {
    const { code, keyStart, keyEnd, valueStart, valueEnd, expiry } = operation
    const { ownership, limits } = this.#context
    const { maxKeyBytes } = limits
    const storesCollection = isCollection(operation.kind)
    const isNotStored = code === Op.ReadCollection || code === Op.ReadString || code === Op.HyperLogLogAdd
    const maxValueBytes = storesCollection || isNotStored ? MAX_COLLECTION_BYTES : limits.maxValueBytes
    const keyBytes = clientKeyBytes(operation, operation.key, keyStart, keyEnd)
    if (keyBytes > maxKeyBytes || keyEnd === keyStart) return keyRefusal(keyBytes, maxKeyBytes)
    if (code === Op.Get) return null
    // In a minority partition, refuse writes here instead of forwarding them. Otherwise they would
    // wait for a primary that may be on the other side of the partition.
    const writes = operationRow(code)?.writes === true
    if (writes && ownership.refusesWrites) return writesRefused()
    if (writes && ownership.wasPaused) return unknownAge()
    const valueBytes = valueEnd - valueStart
    if (operationRow(code)?.twoKeys) {
      const targetBytes = clientKeyBytes(operation, operation.value, valueStart, valueEnd)
      if (targetBytes > maxKeyBytes || valueBytes === 0) return keyRefusal(targetBytes, maxKeyBytes)
    }
    if (valueBytes > maxValueBytes)
      return new CacheError('VALUE_TOO_LARGE', `the value has ${valueBytes} bytes, over the limit of ${maxValueBytes}`)
    if (expiry === ExpiryMode.None) return null
    return this.#checkExpiry(operation)
  }

  /** Returns why the keys cannot be invalidated or counted, or `null`. */
  refusalOfGroup(group: KeyGroup): CacheError | null {
    return 'tags' in group ? refusalOfTags(group.tags) : prefixRefusal(group)
  }

  #checkExpiry({ code, expiry, expiryMs }: Operation): CacheError | null {
    if (expiry !== ExpiryMode.In && expiry !== ExpiryMode.At) return null
    const from = expiry === ExpiryMode.In ? this.#context.hybrid.physicalMs() : 0
    // EXPIRE with a time to live of 0 or less deletes the key. For SET, that is an error.
    const positive = code !== Op.Set || expiry === ExpiryMode.At || expiryMs > 0
    if (positive && from + expiryMs <= MAX_EXPIRY_MS && expiryMs >= -MAX_EXPIRY_MS) return null
    return new CacheError(
      'TTL_INVALID',
      `the time to live is above 0 and at most ${MAX_EXPIRY_MS - Math.floor(from)} ms`,
    )
  }
}

/** The length of a key of the operation, without the prefix of its database. */
function clientKeyBytes({ isStored }: Operation, key: Uint8Array, start: number, end: number): number {
  return end - start - (isStored && key[start] === 0 ? PREFIX_BYTES : 0)
}

function prefixRefusal({ length }: Buffer): CacheError | null {
  if (length === 0) return new CacheError('KEY_INVALID', 'the prefix is empty')
  if (length <= MAX_PREFIX_BYTES) return null
  return new CacheError('KEY_INVALID', `the prefix has ${length} bytes, over the limit of ${MAX_PREFIX_BYTES}`)
}

function keyRefusal(bytes: number, maxKeyBytes: number): CacheError {
  return new CacheError(
    'KEY_INVALID',
    bytes === 0 ? 'the key is empty' : `the key has ${bytes} bytes, over the limit of ${maxKeyBytes}`,
  )
}

/** The error for requests in a minority partition. */
export function writesRefused(): CacheError {
  return new CacheError('PARTITIONED', 'no majority of the cluster confirms this member: nothing was read or written')
}

/**
 * Whether requests are refused instead of waiting for a primary. A member that is still joining has
 * no majority either, but will soon have one.
 */
export function isCutOff(ownership: Context['ownership']): boolean {
  return ownership.refusesWrites && ownership.hasJoined
}

/**
 * The error for a write that this member reads from its socket just after its process was
 * suspended. The client may have timed out meanwhile and written a newer value, which this write
 * would overwrite.
 */
export function unknownAge(): CacheError {
  return new CacheError(
    'TRY_AGAIN',
    'this member was suspended and does not know when the request was sent: nothing was written',
  )
}
