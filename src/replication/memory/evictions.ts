/**
 * Evictions: how a primary frees memory in the copies of its slots.
 *
 * Only the primary removes entries, and each removal travels in the stream, so all copies stay
 * equal. A primary evicts for its replicas in two situations, which resemble background and direct
 * reclaim in Linux:
 *
 * - A member that is nearly full requests an eviction (`memory-pressure.ts`).
 * - A write would not fit into a replica, because writes arrive faster than the replica can request
 *   evictions. The primary first evicts as much as the write adds, from the slots of that replica.
 *
 * A write is refused only if it would not fit into a copy even with everything evictable evicted.
 */
import { coalesced } from '../../lib/clock.ts'
import { Entry } from '../../model/entry.ts'
import type { SlotSet } from '../../model/slot-set.ts'
import type { Context } from '../core/context.ts'
import { bytesOf } from '../core/slot-store.ts'
import { DELETED_ENTRIES_PER_TURN, MAX_REQUESTED_SHARE } from '../options.ts'
import type { ReplicationSender } from '../stream/sender.ts'

/**
 * An upper bound for the store's overhead per small entry: the bytes that the entry occupies in
 * addition to `Entry.bytes`.
 */
const MAX_OVERHEAD_BYTES = 256

interface Request {
  bytes: number
  readonly done: () => void
}

export class Evictions {
  readonly #context: Pick<Context, 'hybrid' | 'store'>
  /** The pending requests for evictions, by the set of slots to evict from. */
  readonly #requests = new Map<SlotSet, Request>()
  /**
   * The replicas whose last request for evictions is still being served. A replica stays in this
   * set until it has acknowledged the evictions.
   */
  readonly #serving = new Set<ReplicationSender>()
  readonly #replaced = new Entry()
  readonly #continueSoon: () => void

  constructor(context: Pick<Context, 'clock' | 'hybrid' | 'store'>) {
    this.#context = context
    this.#continueSoon = coalesced(context.clock, 'soon', () => this.#continue())
  }

  /**
   * For each replica in which a write would not fit, evicts entries until it fits, but only about
   * as many bytes as the write adds. Returns false, without evicting, if some copy could not hold
   * the write even after all possible evictions, unless its atomic unit was already admitted.
   */
  admit(entry: Entry, slot: number, replicas: readonly ReplicationSender[]): boolean {
    const { hybrid, store } = this.#context
    const availableBytes = this.availableBytes(replicas)
    let leastBytes = availableBytes
    for (let i = 0; i < replicas.length; i++)
      leastBytes = Math.min(leastBytes, (replicas[i] as ReplicationSender).freeBytes)
    if (entry.bytes + MAX_OVERHEAD_BYTES <= leastBytes || entry.tombstone) return true
    const replaced = store.peek(entry.key, entry.keyStart, entry.keyEnd, this.#replaced, slot) ? this.#replaced : null
    // A write that does not make its entry larger is always admitted. Such a write may still add an
    // expiry time to the entry, but the store takes those bytes from its reserve of free memory.
    if (replaced !== null && entry.bytes <= replaced.bytes) return true
    const bytes = store.bytesFor(entry) - (replaced === null ? 0 : store.bytesFor(replaced))
    if (bytes > availableBytes && store.unit.admission !== 'admitted') return false
    for (const replica of replicas) {
      for (let left = bytes; left > 0 && replica.freeBytes < bytes; ) {
        const evictedBytes = store.evict(replica.slots, hybrid.physicalMs(), entry)
        // This member has nothing left to evict in the replica's slots. The other primaries that
        // stream to the replica must free the memory.
        if (evictedBytes === 0) break
        left -= evictedBytes
      }
    }
    return true
  }

  /**
   * Evicts entries to make space in the replicas for a large write of `bytes` that is about to
   * come. Calling this repeatedly spreads the evictions over several turns of the event loop. Each
   * call evicts at most `steps` entries, and returns false if more must be evicted.
   */
  prepare(bytes: number, replicas: readonly ReplicationSender[], steps: number): boolean {
    const { hybrid, store } = this.#context
    if (bytes > this.availableBytes(replicas)) return true
    let left = steps
    for (const replica of replicas) {
      // A replica that is over its memory limit has negative `freeBytes`. If it is over the limit
      // by more than the size of this write, nothing is evicted here. Such a replica asks all its
      // primaries for evictions, so that this primary does not lose all the entries alone.
      while (Math.abs(replica.freeBytes) < bytes && store.evict(replica.slots, hybrid.physicalMs()) > 0)
        if (--left === 0) return false
    }
    return true
  }

  /**
   * Returns how many more bytes would fit into every copy of a slot, if all evictable entries were
   * evicted. That is the minimum over this member and the given replicas. Returns `Infinity` if
   * there are no replicas.
   */
  availableBytes(replicas: readonly ReplicationSender[]): number {
    if (replicas.length === 0) return Number.POSITIVE_INFINITY
    let least = this.#context.store.availableBytes
    for (let i = 0; i < replicas.length; i++) least = Math.min(least, (replicas[i] as ReplicationSender).availableBytes)
    return least
  }

  /**
   * Serves a replica's request to evict `bytes`. The request is ignored until the replica has
   * acknowledged the evictions for its previous one.
   */
  requestedBy(replica: ReplicationSender, bytes: number): void {
    if (this.#serving.has(replica)) return
    this.#serving.add(replica)
    this.request(replica.slots, bytes, () => replica.onAllAcknowledged(() => this.#serving.delete(replica)))
  }

  /**
   * Evicts about `bytes` from the slots, spread over the next turns of the event loop, then calls
   * `done`. Replaces an earlier request for the same `SlotSet` object.
   */
  request(slots: SlotSet, bytes: number, done: () => void = () => {}): void {
    const heldBytes = bytesOf(this.#context.store, slots)
    this.#requests.set(slots, { bytes: Math.min(bytes, heldBytes * MAX_REQUESTED_SHARE), done })
    this.#continueSoon()
  }

  close(): void {
    this.#requests.clear()
  }

  #continue(): void {
    const { hybrid, store } = this.#context
    for (const [slots, request] of this.#requests) {
      for (let left = DELETED_ENTRIES_PER_TURN / this.#requests.size; left > 0 && request.bytes > 0; left--)
        request.bytes -= store.evict(slots, hybrid.physicalMs()) || request.bytes
      if (request.bytes > 0) continue
      this.#requests.delete(slots)
      request.done()
    }
    if (this.#requests.size > 0) this.#continueSoon()
  }
}
