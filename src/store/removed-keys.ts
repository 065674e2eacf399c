/**
 * Removed keys: records when and why keys were removed, so that `EXPLAIN` can report it. It covers
 * removals that no client requested, and deletions whose tombstone is gone.
 *
 * Only a fingerprint of each key is kept, in buckets of eight. If a bucket is full, its oldest
 * record is replaced. So a bucket has every removal of its keys since the time of its oldest
 * record. In the rare case that two keys have the same fingerprint, the only harm is a wrong
 * explanation.
 */

import type { Bytes } from '../lib/bytes.ts'
import { type Entry, NEVER } from '../model/entry.ts'
import type { HybridClock } from '../model/hybrid-clock.ts'
import type { Removal } from '../model/removal-reason.ts'
import { databaseOf, LEASES } from '../model/stored-key.ts'
import { HalfSipHash } from './indexes/half-sip-hash.ts'
import { REMOVED_SHARE } from './options.ts'
import type { Store } from './store.ts'

/** The reasons for a removal that are recorded key by key, unlike a flush or the loss of a slot. */
const REASONS = ['evicted', 'expired', 'deleted', 'invalidated', 'conflict'] as const
const REASON_CODES = 8

const BUCKET = 8
/**
 * The record of a removed key has two 32-bit words. One is the key's fingerprint, and the other has
 * the time and the reason of the removal. A bucket of eight records therefore fills one CPU cache
 * line.
 */
const RECORD_WORDS = 2
const BUCKET_WORDS = BUCKET * RECORD_WORDS
const MAX_BUCKETS = 2 ** 17
const HASH = new HalfSipHash(1, 2)

export class RemovedKeys {
  readonly #sinceMs: number
  readonly #buckets: number
  /**
   * The records of removed keys, with two words each. The first word is the key's fingerprint. The
   * second is `8 * seconds + reason`, where the seconds count from `#sinceMs` (at least 1) and the
   * reason is an index into `REASONS`.
   */
  readonly #words: Uint32Array

  /** `nowMs` is the start of the recording. The caller must report every later removal to `add`. */
  constructor(maxMemoryBytes: number, nowMs: number) {
    const buckets = Math.floor((maxMemoryBytes * REMOVED_SHARE) / BUCKET_WORDS / Uint32Array.BYTES_PER_ELEMENT)
    this.#sinceMs = nowMs
    this.#buckets = Math.min(MAX_BUCKETS, Math.max(1, buckets))
    this.#words = new Uint32Array(this.#buckets * BUCKET_WORDS)
  }

  get bytes(): number {
    return this.#words.byteLength
  }

  /**
   * Records the removal of a key. The new record replaces the key's earlier record if there is one,
   * and otherwise the oldest record in the key's hash bucket. Allocates nothing.
   */
  add(key: Bytes, start: number, end: number, reason: (typeof REASONS)[number], ms: number): void {
    const words = this.#words
    const hash = HASH.of(key, start, end)
    const first = this.#bucketOf(hash)
    let oldest = first
    for (let at = first; at < first + BUCKET_WORDS; at += RECORD_WORDS) {
      if (words[at] === hash) {
        oldest = at
        break
      }
      if ((words[at + 1] as number) < (words[oldest + 1] as number)) oldest = at
    }
    words[oldest] = hash
    words[oldest + 1] = Math.max(1, Math.floor((ms - this.#sinceMs) / 1000)) * REASON_CODES + REASONS.indexOf(reason)
  }

  /**
   * Records why and when an entry was removed, so that a later miss of its key can be explained.
   * The time is that of the hybrid logical clock.
   */
  addEntry({ key, keyStart, keyEnd, tombstone, expiresAtMs, isTagInvalidated, ms }: Entry, hybrid: HybridClock): void {
    if (databaseOf(key, keyStart) === LEASES) return
    const isExpired = expiresAtMs !== NEVER && expiresAtMs <= hybrid.physicalMs()
    if (isTagInvalidated) this.add(key, keyStart, keyEnd, 'invalidated', hybrid.stampMs())
    else if (!tombstone && isExpired) this.add(key, keyStart, keyEnd, 'expired', expiresAtMs + hybrid.leadMs)
    else if (!tombstone) this.add(key, keyStart, keyEnd, 'evicted', hybrid.stampMs())
    else this.add(key, keyStart, keyEnd, 'deleted', ms)
  }

  /**
   * Records that an invalidation has removed the entry, so that a later miss of its key can be
   * explained. Entries that a database flush has removed are not recorded, because there are so
   * many that they would displace all other records. Their misses can be explained from the time of
   * the flush.
   */
  addInvalidated(entry: Entry, rules: Store['rules'], hybrid: HybridClock): void {
    const { key, keyStart, keyEnd, ms } = entry
    if (ms <= rules.databaseMs(databaseOf(key, keyStart))) return
    if (entry.tombstone) this.addEntry(entry, hybrid)
    else this.add(key, keyStart, keyEnd, 'invalidated', rules.highest.ms)
  }

  /**
   * Returns the last recorded removal of a key. If there is no record, the result has the reason
   * `null`, and its `ms` is the time since which a removal would still be on record.
   */
  find(key: Bytes): Removal {
    const words = this.#words
    const hash = HASH.of(key, 0, key.length)
    const first = this.#bucketOf(hash)
    let oldest = Number.POSITIVE_INFINITY
    for (let at = first; at < first + BUCKET_WORDS; at += RECORD_WORDS) {
      const time = words[at + 1] as number
      if (time > 0 && words[at] === hash) return { reason: REASONS[time % REASON_CODES] ?? null, ms: this.#msOf(time) }
      oldest = Math.min(oldest, time)
    }
    return { reason: null, ms: this.#msOf(oldest) }
  }

  #msOf(time: number): number {
    return this.#sinceMs + Math.floor(time / REASON_CODES) * 1000
  }

  #bucketOf(hash: number): number {
    return Math.floor((hash / 2 ** 32) * this.#buckets) * BUCKET_WORDS
  }
}
