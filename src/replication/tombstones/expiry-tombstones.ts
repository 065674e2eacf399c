/**
 * Expiry tombstones: keep an older value from returning after an entry has expired.
 *
 * An entry that expires usually leaves nothing. But it may have replaced a value with a longer time
 * to live, or a deletion (`needsTombstone`, which the store sets and which is sent with the entry).
 * A primary assumes that while another member may have writes that it lacks. A copy that missed the
 * entry still has the older value and would return it. The primary therefore replaces the expired
 * entry by a tombstone.
 *
 * The version of the tombstone follows from the entry alone: the next stamp, without a writer. It
 * has the creation stamp of the entry. So it does not replace later writes, and two primaries
 * create the same tombstone.
 *
 * No tombstone is needed if no copy can have missed the entry: all expected members were reachable,
 * all replicas were in sync, and all have acknowledged the entry.
 */
import { Entry } from '../../model/entry.ts'
import { MAX_COUNTER } from '../../model/version.ts'
import type { Context } from '../core/context.ts'
import { UNASSIGNED_COPY_MS } from '../options.ts'
import type { Replicas } from '../replicas/replicas.ts'
import type { EvictedKeys } from './evicted-keys.ts'
import { tombstoneOf } from './tombstone-of.ts'

type Copies = Pick<Replicas, 'inSyncForMs' | 'allAcknowledgedSince' | 'allHeardFrom' | 'write' | 'writeDrop'>

export class ExpiryTombstones {
  readonly #context: Context
  readonly #replicas: Copies
  readonly #evictedKeys: Pick<EvictedKeys, 'onEvicted'>
  /**
   * Since when all expected members have been reachable, in ms of the clock. `null` while one is
   * not.
   */
  #allReachableSinceMs: number | null = null
  #expired: { readonly entry: Entry; readonly slot: number }[] = []
  #closed = false

  constructor(context: Context, replicas: Copies, evictedKeys: Pick<EvictedKeys, 'onEvicted'>) {
    this.#context = context
    this.#replicas = replicas
    this.#evictedKeys = evictedKeys
  }

  /**
   * Runs once a second. A member that cannot be streamed to cannot ask whether its copies may be
   * deleted either.
   */
  review(nowMs: number): void {
    const allReachable =
      this.#context.view().allPresent &&
      this.#replicas.allHeardFrom(nowMs) &&
      this.#context.members.unknown().length === 0
    if (!allReachable) this.#allReachableSinceMs = null
    else this.#allReachableSinceMs ??= nowMs
  }

  /**
   * An entry has expired and is about to leave the store. Returns whether a tombstone replaces it
   * at the end of the turn.
   */
  onExpired(entry: Entry, slot: number): boolean {
    if (!entry.needsTombstone || this.#isEverywhere(entry, slot)) return false
    // The store must not be changed during this call.
    if (this.#expired.length === 0) this.#context.clock.soon(() => this.flush())
    this.#expired.push({ entry: entry.copy(false), slot })
    return true
  }

  close(): void {
    this.#closed = true
  }

  /**
   * Writes the pending tombstones. Must be called before copies are compared: until then, the
   * replicas have entries that this member has removed.
   */
  flush(): void {
    if (this.#expired.length === 0) return
    const expired = this.#expired
    this.#expired = []
    if (this.#closed) return
    const found = new Entry()
    for (const { entry, slot } of expired) {
      // The new owner of the slot has the entry too.
      if (!this.#context.table.isPrimary(slot)) continue
      // A later write has found the key absent. If that was a guess, the tombstone would beat it.
      if (this.#context.store.peek(entry.key, entry.keyStart, entry.keyEnd, found, slot) && found.createdMs < 0)
        continue
      const tombstone = tombstoneOf(entry)
      if (entry.counter < MAX_COUNTER) tombstone.setVersion(entry.ms, entry.counter + 1, '')
      else tombstone.setVersion(entry.ms + 1, 0, '')
      if (this.#replicas.write(tombstone, slot) !== 'full') continue
      // Without memory for the tombstone, it counts as purged.
      this.#context.watermarks.raise(slot, entry)
      this.#replicas.writeDrop(entry, slot, this.#evictedKeys.onEvicted(entry, slot))
    }
  }

  #isEverywhere({ ms }: Entry, slot: number): boolean {
    const { clock, hybrid, view } = this.#context
    const nowMs = clock.now()
    const ageMs = hybrid.stampMs() - ms
    const neededMs = ageMs + UNASSIGNED_COPY_MS
    if (this.#allReachableSinceMs === null || nowMs - this.#allReachableSinceMs < neededMs || !view().allPresent)
      return false
    return (
      this.#replicas.inSyncForMs(slot, nowMs) >= neededMs && this.#replicas.allAcknowledgedSince(slot, ageMs, nowMs)
    )
  }
}
