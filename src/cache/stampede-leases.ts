/**
 * Leases against cache stampedes: a lease is the right of one client to compute the value of a key
 * (Nishtala et al., "Scaling Memcache at Facebook", 2013). These leases have nothing to do with the
 * majority lease of replication.
 *
 * A lease is an internal entry in the slot of its key, so it is replicated, transferred and expired
 * like any other. Its version is the token. Its value is the holder: an optional ID that the client
 * has chosen, so that a repeated request gets the same token. A lease is valid until it expires, or
 * until its key is written, deleted or invalidated.
 *
 * This file has the limits, the operations and the storage of leases. `OperationRunner` executes
 * `Op.Lease` with them. `requests/lease-reads.ts` lets the other clients wait. The syntax
 * is in `commands/table/keys/lease.ts` and `protocols/http/request/lease.ts`.
 */
import { copyOf } from '../lib/bytes.ts'
import { Entry, NEVER } from '../model/entry.ts'
import type { HybridClock } from '../model/hybrid-clock.ts'
import { leaseKey } from '../model/stored-key.ts'
import { compareVersions, laterStamp, type Version } from '../model/version.ts'
import type { Store } from '../store/index.ts'
import { AckMode, Condition, ExpiryMode, Op, Operation } from './operation.ts'
import type { SlotOwnership } from './ownership.ts'

type Entries = Pick<Store, 'peek' | 'rules'>

/**
 * Limit for the duration of a stampede lease, and for how long a client waits for another client's
 * lease. The limit must be shorter than the time for which invalidation rules are kept. Otherwise a
 * lease whose key was invalidated would become valid again when the rule is dropped.
 */
export const MAX_LEASE_MS = 300_000
/** Limit for `Operation.refreshMs`: 30 days. */
export const MAX_REFRESH_MS = 2_592_000_000
/** Limit for the ID of a lease's holder. */
export const MAX_HOLDER_BYTES = 64
/**
 * How long the primary waits for a replica to acknowledge a new stampede lease. The wait is short
 * because it uses up the lease's lifetime.
 */
export const LEASE_CONFIRM_MS = 500
/** An expiry time so far in the past that it has passed on every member's clock. */
const LONG_AGO_MS = 1

/** Whether the entry expires within `refreshMs`. */
export function needsRefresh({ expiresAtMs }: Entry, refreshMs: number, nowMs: number): boolean {
  return expiresAtMs !== NEVER && expiresAtMs - nowMs < refreshMs
}

/**
 * Sets up an `Op.Lease` to request a lease that lasts `leaseMs` and is acknowledged by a replica.
 */
export function askForLease(
  operation: Operation,
  { leaseMs, refreshMs }: { readonly leaseMs: number; readonly refreshMs: number },
): Operation {
  operation.refreshMs = refreshMs
  operation.ack = AckMode.Replica
  return operation.setExpiry(ExpiryMode.In, leaseMs)
}

/** Returns a copy of the holder of a lease, or of an `Op.Lease`. It is empty if there is none. */
export function holderOf({ value, valueStart, valueEnd }: Entry | Operation): Buffer {
  return copyOf(value, valueStart, valueEnd)
}

/** Returns the operation that releases a stampede lease without storing a value. */
export function releaseOf(key: Buffer, { ms, counter, writer }: Version): Operation {
  const operation = new Operation().reset(Op.Lease).setKey(key).setVersion(ms, counter, writer)
  operation.condition = Condition.IfLease
  return operation
}

/**
 * Reads and writes stampede leases in the store. In all methods, `key` is the stored key whose
 * value is to be computed, and `current` is the version of that key's entry, or `null` if it has
 * none.
 */
export class LeaseEntries {
  readonly #store: Entries
  readonly #ownership: Pick<SlotOwnership, 'write'>
  readonly #hybrid: HybridClock
  readonly #name: () => string

  constructor(store: Entries, ownership: Pick<SlotOwnership, 'write'>, hybrid: HybridClock, name: () => string) {
    this.#store = store
    this.#ownership = ownership
    this.#hybrid = hybrid
    this.#name = name
  }

  /** The valid lease of a key, or `null`. Its bytes are valid until the next write. */
  leaseOf(key: Buffer, current: Version | null): Entry | null {
    const lease = this.#peek(key)
    if (lease === null || !this.#isLive(lease)) return null
    // A lease is invalid if its key was written or invalidated after the lease was granted. An
    // invalidation does not remove the lease's entry from the store, so the invalidation rules are
    // checked here.
    if (current !== null && compareVersions(current, lease) > 0) return null
    return this.#store.rules.covers(key, 0, key.length, lease.ms, lease.counter) ? null : lease
  }

  /** Replaces the lease of a key. Returns the token, or `null` if there is no memory. */
  grant(key: Buffer, slot: number, current: Version | null, expiresAtMs: number, holder: Buffer): Version | null {
    const lease = new Entry().setKey(leaseKey(key)).setValue(holder)
    const { highest } = this.#store.rules
    this.#hybrid.stamp(lease, laterStamp(highest, current ?? highest), this.#peek(key))
    lease.writer = this.#name()
    lease.expiresAtMs = expiresAtMs
    return this.#ownership.write(lease, slot) === 'full' ? null : lease
  }

  /**
   * Ends the stampede lease of a key, if there is one. The lease is overwritten with an expired
   * lease. That write succeeds even in a full store, because both entries have the same size.
   */
  end(key: Buffer, slot: number): void {
    const lease = this.#peek(key)
    if (lease !== null && this.#isLive(lease)) this.grant(key, slot, null, LONG_AGO_MS, holderOf(lease))
  }

  #isLive(lease: Entry): boolean {
    return lease.isLive(this.#hybrid.physicalMs())
  }

  #peek(key: Buffer): Entry | null {
    const stored = leaseKey(key)
    const lease = new Entry()
    return this.#store.peek(stored, 0, stored.length, lease) ? lease : null
  }
}
