/**
 * Size advisor: estimates the miss ratio that the store would have with more memory.
 *
 * A larger store would still have the entries that this store has evicted most recently. The
 * advisor therefore remembers a sample of the evicted keys: those whose hash is below a threshold,
 * as in the spatial sampling of SHARDS (Waldspurger et al., FAST 2015). The sample has about
 * `ADVICE_KEYS` keys for each multiple of the store's memory.
 *
 * There is one queue for each candidate memory size. An evicted key enters the first queue, and
 * moves to the next one when newer keys push it out. If a read misses a key that is in a queue, the
 * read would have been a hit with that queue's memory size. Such misses are scaled up to account
 * for the keys outside the sample.
 *
 * A hit is only counted. A miss, a new entry and an eviction cost one comparison, unless their key
 * is in the sample.
 */
import { NEVER } from '../../model/entry.ts'
import { MEMORY_FACTORS, type MissProjection } from '../../model/miss-projection.ts'
import { ADVICE_KEYS, ADVICE_MISSES, ADVICE_PERIOD_MS } from '../options.ts'

/**
 * The size advisor removes expired keys from its queues of evicted keys each time it has sampled
 * this many evictions.
 */
const EVICTIONS_PER_CLEANUP = 128

export interface EvictedKey {
  /** The memory of the entry, including its share of the indexes. */
  readonly bytes: number
  /** The time of the entry's version, in ms since 1970. */
  readonly writtenMs: number
  readonly expiresAtMs: number
}

interface Queue {
  /** The capacity of the queue, as a multiple of the memory of the store. */
  readonly length: number
  /** The evicted keys by hash, oldest first. */
  readonly keys: Map<number, EvictedKey>
  bytes: number
  /**
   * Each queue of evicted keys stands for a larger memory size. This is the estimated number of
   * misses that the store would have avoided with this queue's size, but not with the size of the
   * previous queue.
   */
  avoided: number
}

/** The methods take unsigned 32-bit hashes of keys, and times in ms since 1970. */
export class SizeAdvisor {
  /**
   * The recent hits and misses. Both are halved at the start of each period, so older reads count
   * less.
   */
  hits = 0
  misses = 0
  #sinceMs: number | null = null
  #periodMs = 0
  readonly #queues: readonly Queue[] = MEMORY_FACTORS.map((factor, i) => ({
    length: factor - (MEMORY_FACTORS[i - 1] ?? 1),
    keys: new Map(),
    bytes: 0,
    avoided: 0,
  }))
  /** An evicted key is sampled if its hash is below this threshold. 0 before the first eviction. */
  #threshold = 0
  /** The number of entries that the store had when the sampling threshold was chosen. */
  #entries = 0
  #evictions = 0
  #evictedMs = Number.NEGATIVE_INFINITY
  /** The total size of the evicted entries, as a multiple of the memory of the store. */
  #turnover = 0

  /**
   * Notes an eviction. `entries` is the number of entries in the store. Returns whether the evicted
   * key is in the advisor's sample, in which case the caller must call `add`.
   */
  onEvicted(hash: number, entries: number, nowMs: number): boolean {
    this.#evictedMs = nowMs
    if (this.#threshold === 0 || entries > 2 * this.#entries || 2 * entries < this.#entries) this.#resample(entries)
    return this.isSampled(hash)
  }

  add(hash: number, key: EvictedKey, memoryBytes: number, nowMs: number): void {
    this.onWritten(hash)
    if (++this.#evictions % EVICTIONS_PER_CLEANUP === 0) this.#removeExpired(nowMs)
    const sampledBytes = memoryBytes * this.#share
    this.#turnover += key.bytes / sampledBytes
    let arriving: [number, EvictedKey][] = [[hash, key]]
    for (const queue of this.#queues) {
      for (const [hash, key] of arriving) {
        queue.keys.set(hash, key)
        queue.bytes += key.bytes
      }
      arriving = []
      // Limit the number of keys in a queue as well as their bytes, because very small entries
      // would otherwise make the queues long.
      const mostKeys = 8 * ADVICE_KEYS * queue.length
      for (const oldest of queue.keys) {
        if (queue.bytes <= sampledBytes * queue.length && queue.keys.size <= mostKeys) break
        remove(queue, oldest[0])
        arriving.push(oldest)
      }
    }
  }

  /** Removes a key from the queues of evicted keys, because it has a new value or a tombstone. */
  onWritten(hash: number): void {
    if (this.isSampled(hash)) for (const queue of this.#queues) remove(queue, hash)
  }

  isSampled(hash: number): boolean {
    return hash < this.#threshold
  }

  /**
   * Counts a miss of a sampled key as avoidable if a larger store would still have a valid entry
   * for it. Entries that were written before `invalidatedMs` are invalid.
   */
  onMiss(hash: number, invalidatedMs: number, nowMs: number): void {
    for (const queue of this.#queues) {
      const key = queue.keys.get(hash)
      if (key !== undefined && !isExpired(key, nowMs) && key.writtenMs >= invalidatedMs)
        queue.avoided += 1 / this.#share
    }
  }

  /**
   * Halves the counts of hits and misses, so that older reads count less. Does so only if enough
   * misses were sampled and `ADVICE_PERIOD_MS` has passed since the last halving. Must be called
   * regularly.
   */
  tick(nowMs: number): void {
    if (this.#sinceMs === null) this.#sinceMs = this.#periodMs = nowMs
    if (this.misses * this.#share < ADVICE_MISSES || Math.abs(nowMs - this.#periodMs) < ADVICE_PERIOD_MS) return
    this.#periodMs = nowMs
    this.#sinceMs = (this.#sinceMs + nowMs) / 2
    this.hits /= 2
    this.misses /= 2
    for (const queue of this.#queues) queue.avoided /= 2
  }

  /** Forgets the evicted keys. Called after the store was cleared. */
  reset(): void {
    this.#resample(0)
    this.#threshold = 0
    this.#evictedMs = Number.NEGATIVE_INFINITY
  }

  projection(nowMs: number): MissProjection {
    const hasSpace = nowMs - this.#evictedMs >= ADVICE_PERIOD_MS
    let { misses } = this
    const projected = this.#queues.map(({ avoided }, i) => {
      misses = Math.max(0, misses - avoided)
      // Give an estimate for this memory size in two cases only: the store has evicted nothing
      // lately, or it has evicted enough data to fill the additional memory. In between, the
      // advisor has seen too few evicted keys, and would underestimate the gain.
      return hasSpace || this.#turnover >= (MEMORY_FACTORS[i] as number) - 1 ? misses : null
    })
    const forMs = Math.max(0, nowMs - (this.#sinceMs ?? nowMs))
    return { reads: this.hits + this.misses, misses: this.misses, projected, forMs }
  }

  get #share(): number {
    return this.#threshold === 0 ? 1 : this.#threshold / 2 ** 32
  }

  #resample(entries: number): void {
    this.#entries = entries
    this.#threshold = Math.ceil(2 ** 32 * Math.min(1, ADVICE_KEYS / entries))
    this.#turnover = 0
    for (const queue of this.#queues) {
      queue.keys.clear()
      queue.bytes = 0
    }
  }

  #removeExpired(nowMs: number): void {
    for (const queue of this.#queues)
      for (const [hash, key] of queue.keys) if (isExpired(key, nowMs)) remove(queue, hash)
  }
}

function isExpired({ expiresAtMs }: EvictedKey, nowMs: number): boolean {
  return expiresAtMs !== NEVER && expiresAtMs <= nowMs
}

function remove(queue: Queue, hash: number): void {
  queue.bytes -= queue.keys.get(hash)?.bytes ?? 0
  queue.keys.delete(hash)
}
