/**
 * Missing keys: versions for keys that have no value, so that WATCH notices a value that came and
 * went. Expiry, eviction, invalidation and the purge of a tombstone leave nothing in the store.
 *
 * The primary gives a missing key a version when a client watches it. The next value of the key
 * ends this version. So does a new term of the slot, because another member may have had a value
 * in between. A version that is forgotten never returns, so an error can only abort a transaction.
 *
 * Only the hash of a key is kept. The versions are in two generations. When the young one is full,
 * it replaces the old one.
 */
import { compareStamps, type Stamp, type Version, ZERO_STAMP } from '../model/version.ts'
import { KEPT_MISSING_KEYS } from './options.ts'

interface Missing {
  readonly version: Version
  readonly term: Stamp
}

export class MissingKeys {
  /** True until the first missing key is watched, so that writes can skip this table. */
  isUnused = true
  readonly #hashOf: (key: Buffer) => number
  /**
   * The newer generation of versions, by the hash of the key. The hash is a signed integer, which
   * V8 does not allocate on the heap.
   */
  #young = new Map<number, Missing>()
  #old = new Map<number, Missing>()

  constructor(hashOf: (key: Buffer) => number) {
    this.#hashOf = hashOf
  }

  /**
   * Returns the version that `watch` gave a key, or `null` if the key has had a value or its slot a
   * new term since then.
   */
  versionOf(key: Buffer, term: Stamp | null): Version | null {
    return this.#versionAt(this.#hashOf(key) | 0, term)
  }

  #versionAt(hash: number, term: Stamp | null): Version | null {
    const missing = this.#young.get(hash) ?? this.#old.get(hash)
    return missing !== undefined && compareStamps(missing.term, term ?? ZERO_STAMP) === 0 ? missing.version : null
  }

  /**
   * Returns the version of a key that has no value. If the key has no version yet, it gets the one
   * in `unused`.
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

  /**
   * Ends the version of the missing key with this hash, because the key gets a value. Allocates
   * nothing.
   */
  created(hash: number): void {
    this.#young.delete(hash | 0)
    this.#old.delete(hash | 0)
  }
}
