/**
 * Missing keys: gives versions to keys that have no value, so that WATCH notices if such a key gets
 * a value and loses it again. The store alone cannot tell, because expiry, eviction, invalidation
 * and the purge of a tombstone leave no trace.
 *
 * The primary gives a missing key a version when a client watches it. The version is dropped when
 * the key gets a value. It also becomes invalid when the slot starts a new term, because another
 * primary may have stored a value in between. A dropped version is never given out again, so
 * dropping one needlessly can only abort a transaction.
 *
 * Only the hash of a key is kept. To bound the memory, the versions are kept in two maps, a young
 * and an old one. When the young map is full, it becomes the old one, and the previous old map is
 * dropped.
 */
import { compareStamps, type Stamp, type Version, ZERO_STAMP } from '../model/version.ts'
import { KEPT_MISSING_KEYS } from './options.ts'

interface Missing {
  readonly version: Version
  readonly term: Stamp
}

export class MissingKeys {
  /**
   * True until a client first watches a key that does not exist. Until then, writes need not update
   * this table.
   */
  isUnused = true
  readonly #hashOf: (key: Buffer) => number
  /**
   * The more recently watched missing keys, by the hash of the key. Hashes are converted to signed
   * 32-bit integers, because V8 stores those without a heap allocation.
   */
  #young = new Map<number, Missing>()
  #old = new Map<number, Missing>()

  constructor(hashOf: (key: Buffer) => number) {
    this.#hashOf = hashOf
  }

  /**
   * Returns the version that a nonexistent key was given when a client watched it. Returns `null`
   * if the key has had a value since then, or if the key's slot has started a new term.
   */
  versionOf(key: Buffer, term: Stamp | null): Version | null {
    return this.#versionAt(this.#hashOf(key) | 0, term)
  }

  #versionAt(hash: number, term: Stamp | null): Version | null {
    const missing = this.#young.get(hash) ?? this.#old.get(hash)
    return missing !== undefined && compareStamps(missing.term, term ?? ZERO_STAMP) === 0 ? missing.version : null
  }

  /**
   * Returns the version by which WATCH tracks a key that has no value. If the key has no such
   * version yet, it gets the version `unused`, which must never have been given out before.
   */
  watch(key: Buffer, term: Stamp | null, unused: Version): Version {
    const hash = this.#hashOf(key) | 0
    const version = this.#versionAt(hash, term) ?? unused
    if (this.#young.size >= KEPT_MISSING_KEYS) {
      this.#old = this.#young
      this.#young = new Map()
    }
    this.#young.set(hash, { version, term: term ?? ZERO_STAMP })
    this.isUnused = false
    return version
  }

  /** Returns a function that takes back `created`, or `null` if that would drop nothing. */
  save(hash: number): (() => void) | null {
    const missing = this.#young.get(hash | 0) ?? this.#old.get(hash | 0)
    return missing === undefined ? null : () => void this.#young.set(hash | 0, missing)
  }

  /**
   * Drops the version that WATCH gave the missing key with this hash, because the key now gets a
   * value. Allocates nothing.
   */
  created(hash: number): void {
    this.#young.delete(hash | 0)
    this.#old.delete(hash | 0)
  }
}
