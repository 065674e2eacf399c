/**
 * Removed keys: records when and why keys were removed, so that `EXPLAIN` can report it. It covers
 * removals that no client requested, and deletions whose tombstone is gone.
 *
 * Only a fingerprint of each key is kept, in buckets of eight. If a bucket is full, its oldest
 * record is replaced. So a bucket is complete back to the time of its oldest record. In the rare
 * case that two keys have the same fingerprint, the only harm is a wrong explanation.
 */

import type { Bytes } from '../lib/bytes.ts'
import type { Removal } from '../model/removal-reason.ts'
import { HalfSipHash } from './indexes/half-sip-hash.ts'
import { REMOVED_SHARE } from './options.ts'

/** The reasons for a removal that are recorded key by key, unlike a flush or the loss of a slot. */
const REASONS = ['evicted', 'expired', 'deleted', 'invalidated', 'conflict'] as const
const REASON_CODES = 8

const BUCKET = 8
/**
 * A record has two 32-bit words: the key's fingerprint, and the time with the reason. So a bucket
 * fills one cache line.
 */
const RECORD_WORDS = 2
const BUCKET_WORDS = BUCKET * RECORD_WORDS
const MAX_BUCKETS = 2 ** 17
const HASH = new HalfSipHash(1, 2)

export class RemovedKeys {
  readonly #sinceMs: number
  readonly #buckets: number
  /**
   * The records. The second word of each is 8 times the seconds since `#sinceMs` (at least 1), plus
   * the index of the reason.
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
   * Records the removal of a key, in place of its earlier record or the oldest one in its bucket.
   * Allocates nothing.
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
   * Returns the last recorded removal of a key. Without a record, the reason is `null`, and `ms` is
   * how far back the records reach.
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
